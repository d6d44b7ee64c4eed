<script lang="ts">
/** The application shell of the web UI: session, navigation and the current view. */
import { readOnlyAdvice } from './accessText.ts';
import ActorPage from './actor/ActorPage.svelte';
import ActorView from './actor/ActorView.svelte';
import FolderPage from './folders/FolderPage.svelte';
import { Folders } from './folders/folders.svelte.ts';
import KeyboardHelp from './KeyboardHelp.svelte';
import MembersView from './members/MembersView.svelte';
import type { AdminSession } from './members/members.svelte.ts';
import ClusterView from './overview/ClusterView.svelte';
import { DismissedNotices } from './overview/dismissed.svelte.ts';
import { MailboxHistory } from './overview/mailboxes.ts';
import ProgramsView from './programs/ProgramsView.svelte';
import { Programs } from './programs/programs.svelte.ts';
import { Router, type ViewName } from './router.svelte.ts';
import Search from './Search.svelte';
import { searchScope } from './searchScope.svelte.ts';
import ClusterSequence from './sequence/ClusterSequence.svelte';
import { Session } from './session.svelte.ts';
import { durationSummary, keyText } from './text.ts';
import { ThemeChoice } from './theme.svelte.ts';
import { buildActorRows } from './tree/rows.ts';
import TreeView from './tree/TreeView.svelte';

const router = new Router();
const session = new Session();
const programs = new Programs();
let isSearching = $state(false);
let showsKeyboardHelp = $state(false);
let folders = $state.raw<Folders>();
let administrator = $state.raw<AdminSession>();

const clusterTabs: readonly { readonly view: ViewName; readonly title: string }[] = [
  { view: 'cluster', title: 'Cluster' },
  { view: 'actors', title: 'Actors' },
  { view: 'sequence', title: 'Sequence' },
  { view: 'members', title: 'Members' },
  { view: 'programs', title: 'Applications' },
];

/** For synced folders and servers, the Applications tab is added only while an application is reporting. */
const folderTabs: typeof clusterTabs = [
  { view: 'folders', title: 'Folders' },
  { view: 'conflicts', title: 'Conflicts' },
  { view: 'versions', title: 'Versions' },
];
const programTabs: typeof clusterTabs = [{ view: 'programs', title: 'Applications' }];
const serverTabs: typeof clusterTabs = [{ view: 'actors', title: 'Actors' }];
const shownTabs = $derived.by(() => {
  if (session.serverInfo?.cluster !== null) return clusterTabs;
  if (session.serverInfo.server !== undefined) return programs.isEmpty ? serverTabs : [...serverTabs, ...programTabs];
  if (!session.serverInfo.hasFolders) return programTabs;
  return programs.isEmpty ? folderTabs : [...folderTabs, ...programTabs];
});
const view = $derived(
  session.serverInfo?.cluster !== null || shownTabs.some((tab) => tab.view === router.view)
    ? router.view
    : (shownTabs[0]?.view ?? 'programs'),
);
/** The connection that feeds the current view. */
const connection = $derived.by(() => {
  if (view !== 'programs') return session.connected?.watch.connection;
  return programs.accessError === '' ? programs.connection : undefined;
});
const notice = $derived.by(() => {
  const problem = view === 'programs' && session.serverInfo !== undefined ? '' : session.errorMessage;
  if (connection?.isLost !== true) return problem || (folders?.errorMessage ?? '');
  const peer = view === 'programs' ? 'web UI server' : session.serverInfo?.cluster ? 'cluster' : 'application';
  const cause = problem || `The connection to the ${peer} was lost. Reconnecting…`;
  return `${cause} The data shown is ${durationSummary(connection.silentMs)} old.`;
});

const ageNotice = $derived(view === 'programs' ? '' : (session.connected?.watch.ageNotice ?? ''));

const conflictCount = $derived(folders?.all.reduce((sum, { status }) => sum + (status?.conflicts ?? 0), 0) ?? 0);

$effect(() => {
  if (session.serverInfo?.hasFolders && session.serverInfo.role !== null) folders ??= new Folders();
});
$effect(() => {
  const subject = session.serverInfo?.cluster ?? folders?.all.map(({ name }) => name).join(', ');
  document.title = [keyText(router.actor ?? ''), subject, 'Isochron'].filter(Boolean).join(' · ');
});

$effect(() => {
  const watch = session.connected?.watch;
  const listsAllActors = isSearching || (view === 'actors' && router.actor === undefined);
  if (watch !== undefined) watch.devices = { summarizesDevices: !listsAllActors, focus: router.actor?.split('/')[0] };
});

const theme = new ThemeChoice();
$effect.pre(() => {
  document.documentElement.dataset.theme = theme.current;
});

/** Whether the user is paused on an earlier step, which a program restart must not discard. */
let isPaused = $state(false);
// When a program restarts, the view follows the open actor into the new run.
$effect(() => {
  const next = router.actor === undefined || isPaused ? undefined : programs.nextRunOf(router.actor);
  if (next !== undefined) location.replace(router.href('programs', next));
});

const mailboxHistory = new MailboxHistory();
const dismissedNotices = new DismissedNotices();
const clusterRows = $derived.by(() => {
  const clusterView = session.connected?.watch.view;
  if (clusterView === undefined) return [];
  const rows = buildActorRows(clusterView, mailboxHistory.baseline);
  mailboxHistory.record(clusterView.atMs, rows);
  return dismissedNotices.applyTo(rows);
});
const canSearch = $derived(clusterRows.length > 0 || !programs.isEmpty);

const isTyping = (target: EventTarget | null): boolean =>
  target instanceof HTMLElement && target.matches('input, textarea, select, [contenteditable]');

const onkeydown = (event: KeyboardEvent): void => {
  if (event.key === '?' && !isTyping(event.target)) showsKeyboardHelp = true;
  const isShortcut =
    (event.key === 'k' && (event.ctrlKey || event.metaKey)) || (event.key === '/' && !isTyping(event.target));
  if (!isShortcut) return;
  event.preventDefault();
  isSearching = true;
};
</script>

<svelte:window {onkeydown} />

<div class="page">
  <header>
    <a class="brand" href={router.href(shownTabs[0]?.view ?? 'cluster')}>
      <svg viewBox="0 0 16 16" width="18" height="18" aria-hidden="true">
        <circle cx="8" cy="8" r="6.5" />
        <path d="M8 4v4l3 2" />
      </svg>
      <span class="clip">{session.serverInfo?.cluster ?? session.serverInfo?.server ?? 'Isochron'}</span>
    </a>
    <nav aria-label="Views">
      {#each shownTabs as tab (tab.view)}
        <a href={router.href(tab.view)} aria-current={view === tab.view ? 'page' : undefined}
          >{tab.title}
          {#if tab.view === 'conflicts' && conflictCount > 0}
            <span class="badge">{conflictCount}</span>
          {/if}</a
        >
      {/each}
    </nav>
    <span class="space"></span>
    {#if canSearch}
      <button class="search" onclick={() => (isSearching = true)} aria-label="Search">
        <svg viewBox="0 0 16 16" width="14" height="14" aria-hidden="true">
          <circle cx="7" cy="7" r="4.5" />
          <path d="m10.5 10.5 4 4" />
        </svg>
        <span>Search <kbd>/</kbd></span>
      </button>
    {/if}
    {#if session.connected}
      <button popovertarget="role">{session.connected.bus.role}</button>
      <p id="role" class="panel" popover>
        {session.connected.bus.role === 'viewer'
          ? readOnlyAdvice
          : 'Anyone on this machine who has this address can send events and stop actors, until you stop isochron viz.'}
      </p>
    {/if}
    <button class="quiet" onclick={() => theme.toggle()} aria-label="Switch to {theme.opposite} theme">
      {theme.current === 'dark' ? '☀' : '☾'}
    </button>
    {#if router.actor === undefined}
      <h1 class="unseen">{shownTabs.find((tab) => tab.view === view)?.title}</h1>
    {/if}
  </header>

  {#if notice !== ''}
    <p class="banner" role="status">{notice}</p>
  {/if}

  <main class:old={connection?.isLost}>
    {#if view === 'programs' && router.actor !== undefined}
      <ActorView
        {router}
        source={programs}
        id={router.actor}
        rows={programs.rows}
        theme={theme.current}
        bind:isPaused
      />
    {:else if view === 'programs'}
      <ProgramsView {router} {programs} />
    {:else if session.serverInfo?.hasFolders}
      {#if folders !== undefined && (view === 'folders' || view === 'conflicts' || view === 'versions')}
        <FolderPage {router} {folders} {view} />
      {/if}
    {:else if session.connected === undefined}
      {#if session.errorMessage === ''}
        <p class="dim wait">Connecting…</p>
      {/if}
    {:else if router.actor !== undefined}
      {#key router.actor}
        <ActorPage {router} connection={session.connected} id={router.actor} rows={clusterRows} theme={theme.current} />
      {/key}
    {:else if view === 'members' &&
      session.serverInfo?.site &&
      session.serverInfo.systemKey &&
      session.serverInfo.cluster}
      <MembersView
        bus={session.connected.bus}
        clusterIdentity={{ cluster: session.serverInfo.cluster, systemKey: session.serverInfo.systemKey }}
        site={session.serverInfo.site}
        {administrator}
        onadministrator={(next) => (administrator = next)}
      />
    {:else if view === 'sequence' && session.connected.messages !== undefined}
      <div class="view">
        <section class="panel sequence" aria-label="Sequence diagram of the cluster">
          <ClusterSequence {router} watch={session.connected.watch} messages={session.connected.messages} />
        </section>
      </div>
    {:else if view === 'actors'}
      <TreeView
        {router}
        bus={session.connected.bus}
        watch={session.connected.watch}
        rows={clusterRows}
        isCluster={session.serverInfo?.cluster != null}
        ondismiss={dismissedNotices.add}
      />
    {:else}
      <ClusterView
        {router}
        bus={session.connected.bus}
        watch={session.connected.watch}
        rows={clusterRows}
        ondismiss={dismissedNotices.add}
      />
    {/if}
  </main>
  {#if ageNotice !== ''}
    <p class="age dim">{ageNotice}</p>
  {/if}
</div>

{#if isSearching && canSearch}
  <Search
    rows={[...clusterRows, ...programs.rows]}
    findInView={searchScope.find}
    onselect={(id) => router.open(clusterRows.some((row) => row.id === id) ? 'actors' : 'programs', id)}
    onclose={() => (isSearching = false)}
  />
{/if}
{#if showsKeyboardHelp}
  <KeyboardHelp onclose={() => (showsKeyboardHelp = false)} />
{/if}

<style>
.page {
  display: flex;
  flex-direction: column;
  height: 100%;
}

header {
  display: flex;
  gap: 8px;
  align-items: center;
  padding: 8px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

.brand {
  display: flex;
  gap: 8px;
  align-items: center;
  margin-right: 12px;
  color: var(--ink);
  font-weight: 600;
  text-decoration: none;
}

.brand span {
  max-width: 24ch;
}

.brand svg,
.search svg {
  flex: none;
  fill: none;
  stroke: var(--active);
  stroke-width: 2;
  stroke-linecap: round;
}

.search svg {
  display: none;
  stroke: currentcolor;
}

nav {
  display: flex;
  gap: 4px;
}

nav a {
  padding: 4px 10px;
  border-radius: 6px;
  color: var(--dim);
  font-weight: 500;
  text-decoration: none;
}

nav a:hover {
  color: var(--ink);
}

nav a[aria-current] {
  background: var(--accent-ground);
  color: var(--accent);
}

.badge {
  margin-left: 2px;
  padding: 0 6px;
  border-radius: 9px;
  background: var(--warn);
  color: var(--raised);
  font-size: 12px;
}

#role {
  inset: 48px 16px auto auto;
  max-width: 360px;
  margin: 0;
  padding: 12px;
  color: inherit;
}

.banner {
  margin: 0;
  padding: 6px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--sunken);
  color: var(--warn);
}

.age {
  margin: 0;
  padding: 4px 16px;
  border-top: 1px solid var(--line);
}

/* Stale data is shown in greyscale, which keeps the text readable. */
main.old {
  filter: grayscale(1);
}

main {
  flex: 1;
  min-height: 0;
  overflow: auto;
}

.sequence {
  overflow: hidden;
  height: 100%;
}

.wait {
  padding: 24px;
}

@media (max-width: 600px) {
  header {
    flex-wrap: wrap;
    padding: 8px;
  }

  nav {
    order: 1;
    overflow-x: auto;
    gap: 0;
    width: 100%;
  }

  nav a {
    padding-inline: 6px;
    font-size: 13px;
  }

  .search span {
    display: none;
  }

  .search svg {
    display: block;
    height: 20px;
  }
}
</style>
