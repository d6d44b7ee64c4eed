<script lang="ts">
/** The application shell of the web UI: session, navigation and the current view. */
import ActorView from './actor/ActorView.svelte';
import { PageAddress, type PageView } from './address.svelte.ts';
import FolderPage from './folders/FolderPage.svelte';
import { Folders } from './folders/folders.svelte.ts';
import KeyboardHelp from './KeyboardHelp.svelte';
import KeysView from './keys/KeysView.svelte';
import LoginForm from './LoginForm.svelte';
import MembersView from './members/MembersView.svelte';
import type { AdminSession } from './members/members.svelte.ts';
import ClusterView from './overview/ClusterView.svelte';
import { DismissedNotices } from './overview/dismissed.svelte.ts';
import { MailboxHistory } from './overview/mailboxes.ts';
import ProgramsView from './programs/ProgramsView.svelte';
import { Programs } from './programs/programs.svelte.ts';
import Search from './Search.svelte';
import { Session } from './session.svelte.ts';
import { durationSummary } from './text.ts';
import { ThemeChoice } from './theme.svelte.ts';
import { buildActorRows } from './tree/rows.ts';
import TreeView from './tree/TreeView.svelte';

const address = new PageAddress();
const session = new Session();
const programs = new Programs();
let isSearching = $state(false);
let isLoggingIn = $state(false);
let showsKeyboardHelp = $state(false);
let folders = $state.raw<Folders>();
let administrator = $state.raw<AdminSession>();

const tabs: readonly { readonly view: PageView; readonly title: string }[] = [
  { view: 'cluster', title: 'Cluster' },
  { view: 'actors', title: 'Actors' },
  { view: 'members', title: 'Members' },
  { view: 'programs', title: 'Applications' },
];

/** For synced folders and servers, the Applications tab is added only while an application is reporting. */
const folderTabs: typeof tabs = [
  { view: 'folders', title: 'Folders' },
  { view: 'conflicts', title: 'Conflicts' },
  { view: 'versions', title: 'Versions' },
];
const programTabs: typeof tabs = [{ view: 'programs', title: 'Applications' }];
const serverTabs: typeof tabs = [{ view: 'actors', title: 'Actors' }];
const shownTabs = $derived.by(() => {
  if (session.about?.cluster !== null) return tabs;
  if (session.about.server !== undefined) return programs.isEmpty ? serverTabs : [...serverTabs, ...programTabs];
  if (!session.about.hasFolders) return programTabs;
  return programs.isEmpty ? folderTabs : [...folderTabs, ...programTabs];
});
const view = $derived(
  session.about?.cluster !== null || shownTabs.some((tab) => tab.view === address.view)
    ? address.view
    : (shownTabs[0]?.view ?? 'programs'),
);
/** The connection that feeds the current view. */
const connection = $derived.by(() => {
  if (view !== 'programs') return session.connected?.watch.connection;
  return programs.refusal === '' ? programs.connection : undefined;
});
const notice = $derived.by(() => {
  if (view !== 'programs' && session.errorMessage !== '') return session.errorMessage;
  if (connection?.isLost !== true) return folders?.errorMessage ?? '';
  const peer = view === 'programs' ? 'web UI server' : 'cluster';
  return `The connection to the ${peer} was lost. Reconnecting… The data shown is ${durationSummary(connection.silentMs)} old.`;
});

const conflicts = $derived(folders?.all.reduce((sum, { status }) => sum + (status?.conflicts ?? 0), 0) ?? 0);

// These are derived separately, so that navigating does not trigger a new login.
const seed = $derived(address.login?.seed);
const role = $derived(address.login?.role);
$effect(() => {
  const isServed = session.about?.cluster != null || session.about?.server !== undefined;
  if (isServed && seed !== undefined && role !== undefined) void session.logIn({ role, seed });
});
$effect(() => {
  if (session.about?.hasFolders !== true || seed === undefined || role === undefined) return;
  const newFolders = new Folders({ role, seed });
  folders = newFolders;
  return () => newFolders.close();
});
$effect(() => {
  const subject = session.about?.cluster ?? folders?.all.map(({ name }) => name).join(', ');
  document.title = [address.actor, subject, 'Isochron'].filter(Boolean).join(' · ');
});

const theme = new ThemeChoice();
$effect.pre(() => {
  document.documentElement.dataset.theme = theme.now;
});

const useAdministrator = (next: AdminSession | undefined): void => {
  administrator = next;
  // Only operators may publish a membership change.
  if (next !== undefined && session.connected?.bus.role !== 'operator')
    void session.logIn({ role: 'operator', seed: next.operatorSeed });
};

/** Whether the user is paused on an earlier step, which a program restart must not discard. */
let isPaused = $state(false);
// When a program restarts, the view follows the open actor into the new run.
$effect(() => {
  const next = address.actor === undefined || isPaused ? undefined : programs.nextRunOf(address.actor);
  if (next !== undefined) location.replace(address.to('programs', next));
});

const mailboxes = new MailboxHistory();
const dismissed = new DismissedNotices();
const clusterRows = $derived.by(() => {
  const clusterView = session.connected?.watch.view;
  if (clusterView === undefined) return [];
  const rows = buildActorRows(clusterView, mailboxes.earlier);
  mailboxes.remember(clusterView.atMs, rows);
  return dismissed.applyTo(rows);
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
    <a class="brand" href={address.to(shownTabs[0]?.view ?? 'cluster')}>
      <svg viewBox="0 0 16 16" width="18" height="18" aria-hidden="true">
        <circle cx="8" cy="8" r="6.5" />
        <path d="M8 4v4l3 2" />
      </svg>
      <span class="clip">{session.about?.cluster ?? session.about?.server ?? 'Isochron'}</span>
    </a>
    <nav aria-label="Views">
      {#each shownTabs as tab (tab.view)}
        <a href={address.to(tab.view)} aria-current={view === tab.view ? 'page' : undefined}
          >{tab.title}
          {#if tab.view === 'conflicts' && conflicts > 0}
            <span class="badge">{conflicts}</span>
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
    {#if session.connected && session.about?.cluster != null}
      <button onclick={() => (isLoggingIn = true)} title="Your current role. Click to log in with another key.">
        {session.connected.bus.role}
      </button>
    {/if}
    <button class="quiet" onclick={() => theme.change()} aria-label="Switch to {theme.other} theme">
      {theme.now === 'dark' ? '☀' : '☾'}
    </button>
    {#if address.actor === undefined}
      <h1 class="unseen">{shownTabs.find((tab) => tab.view === view)?.title}</h1>
    {/if}
  </header>

  {#if notice !== ''}
    <p class="banner" role="status">{notice}</p>
  {/if}

  <main class:old={connection?.isLost}>
    {#if view === 'programs' && address.actor !== undefined}
      <ActorView {address} source={programs} id={address.actor} rows={programs.rows} theme={theme.now} bind:isPaused />
    {:else if view === 'programs'}
      <ProgramsView {address} {programs} />
    {:else if session.about?.hasFolders}
      {#if folders === undefined}
        <p class="dim wait">Open the full URL printed by <code>isochron viz</code>. It includes the access key.</p>
      {:else if view === 'folders' || view === 'conflicts' || view === 'versions'}
        <FolderPage {address} {folders} {view} />
      {/if}
    {:else if session.connected === undefined}
      {#if session.about !== undefined && (address.login === undefined || session.errorMessage !== '')}
        <LoginForm onlogin={(login) => session.logIn(login)} />
      {:else if session.errorMessage === ''}
        <p class="dim wait">Connecting…</p>
      {/if}
    {:else if address.actor !== undefined}
      {#key address.actor}
        {#if clusterRows.some(({ id, hasKeys }) => hasKeys && id === address.actor)}
          <KeysView {address} bus={session.connected.bus} id={address.actor} />
        {:else}
          <ActorView
            {address}
            source={session.connected.source}
            id={address.actor}
            rows={clusterRows}
            theme={theme.now}
          />
        {/if}
      {/key}
    {:else if view === 'members' && session.about?.systemKey != null && session.about.cluster != null}
      <MembersView
        bus={session.connected.bus}
        expected={{ cluster: session.about.cluster, systemKey: session.about.systemKey }}
        {administrator}
        onadministrator={useAdministrator}
      />
    {:else if view === 'actors'}
      <TreeView
        {address}
        bus={session.connected.bus}
        watch={session.connected.watch}
        rows={clusterRows}
        isCluster={session.about?.cluster != null}
        ondismiss={dismissed.add}
      />
    {:else}
      <ClusterView
        {address}
        bus={session.connected.bus}
        watch={session.connected.watch}
        rows={clusterRows}
        ondismiss={dismissed.add}
      />
    {/if}
  </main>
</div>

{#if isSearching && canSearch}
  <Search
    rows={[...clusterRows, ...programs.rows]}
    onselect={(id) => address.open(clusterRows.some((row) => row.id === id) ? 'actors' : 'programs', id)}
    onclose={() => (isSearching = false)}
  />
{/if}
{#if isLoggingIn && session.connected}
  <dialog
    class="panel"
    {@attach (dialog: HTMLDialogElement) => dialog.showModal()}
    onclose={() => (isLoggingIn = false)}
  >
    <LoginForm
      oncancel={() => (isLoggingIn = false)}
      onlogin={(login) => {
        isLoggingIn = false;
        void session.logIn(login);
      }}
    />
  </dialog>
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

.banner {
  margin: 0;
  padding: 6px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--sunken);
  color: var(--warn);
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
    width: 100%;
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
