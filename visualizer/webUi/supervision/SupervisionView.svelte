<script lang="ts">
/** The page of a node, an application or a supervisor: its live supervision tree, as in Erlang's observer. */
import { askVerb } from '../../../bus/askVerb.ts';
import LogList from '../actor/panes/LogList.svelte';
import { Preview } from '../commands/preview.svelte.ts';
import type { Router } from '../router.svelte.ts';
import type { Connection } from '../session.svelte.ts';
import { countText, durationSummary } from '../text.ts';
import ControlDialog from '../tree/ControlDialog.svelte';
import type { ActorRow } from '../tree/rows.ts';
import BranchDetails from './BranchDetails.svelte';
import { type Branch, exitText, flattenBranches, hasCrashed, hostId, isSupervisor, processTreeOf } from './branches.ts';
import ExitStack from './ExitStack.svelte';
import { consequencesOf, type Prediction } from './prediction.ts';
import TreeDiagram from './TreeDiagram.svelte';

interface Props {
  readonly router: Router;
  readonly connection: Connection;
  readonly id: string;
  readonly rows: readonly ActorRow[];
}
const { router, connection, id, rows }: Props = $props();
const { bus, source, watch } = $derived(connection);

const crashesMax = 20;

let filterText = $state('');
let pane = $state.raw<'Crashes' | 'Log'>('Crashes');
let dialogActor = $state.raw<ActorRow>();

const selectedId = $derived(router.selected);
const select = (next: string | undefined): void => location.replace(router.treeHref(id, next));

const processTree = $derived(watch.view && processTreeOf(watch.view, id));
const branchesById = $derived(
  new Map((processTree === undefined ? [] : flattenBranches(processTree)).map((branch) => [branch.id, branch])),
);
const root = $derived(branchesById.get(id));
const branches = $derived(root === undefined ? [] : flattenBranches(root));
const selected = $derived(branchesById.get(selectedId ?? ''));
/** The branch that the side panel describes. */
const subject = $derived(selected ?? root);
const subjectRow = $derived(rows.find((row) => row.id === subject?.id));
const ancestorsOf = ({ parentId }: Pick<Branch, 'parentId'>): readonly string[] =>
  parentId === undefined ? [] : [...ancestorsOf(branchesById.get(parentId) ?? { parentId: undefined }), parentId];
const crashes = $derived(
  branches.filter(hasCrashed).sort((a, b) => (a.crashedAgoMs ?? a.uptimeMs) - (b.crashedAgoMs ?? b.uptimeMs)),
);
const liveness = $derived(watch.livenessOf(id));

// The prediction depends on the remaining budgets, so it is requested again after every poll.
const predictionRequest = new Preview<string | undefined, Prediction>(() => selected?.id);
const { shown, errorMessage: predictionError } = $derived(predictionRequest.state);
const prediction = $derived(shown?.result);
$effect(() => {
  const controller = selected && subjectRow?.controller;
  if (controller === undefined) predictionRequest.discard();
  else void predictionRequest.load((id = '') => askVerb(bus, controller, 'supervisor.explain', { id }));
});

const canOpen = (branchId: string): boolean =>
  branchId !== id && rows.some((row) => row.id === branchId && row.hasChart);
const open = (branchId: string): void => {
  if (canOpen(branchId)) router.open('actors', branchId);
};
const outcomeOf = ({ status, uptimeMs, crashedAgoMs }: Branch): string => {
  if (status === 'running') return `restarted ${durationSummary(crashedAgoMs ?? uptimeMs)} ago`;
  return crashedAgoMs === undefined ? status : `crashed ${durationSummary(crashedAgoMs)} ago, now ${status}`;
};
const nameOf = (branchId: string): string => branchId.slice(branchId.lastIndexOf('/') + 1);

const paneTitles: readonly (typeof pane)[] = $derived(source.logs === undefined ? ['Crashes'] : ['Crashes', 'Log']);
</script>

<article>
  <header>
    <nav aria-label="Supervisors above this one">
      {#each root === undefined ? [] : ancestorsOf(root) as ancestorId (ancestorId)}
        <a href={router.treeHref(ancestorId)}>{nameOf(ancestorId)}</a> <span class="dim" aria-hidden="true">›</span>
      {/each}
    </nav>
    <h1 class="clip" title={id}>{root?.name ?? id}</h1>
    {#if liveness.kind === 'down'}
      <span class="clip {liveness.isFailure ? 'bad' : 'warn'}" role="status">{liveness.text}</span>
    {:else if root !== undefined}
      {@const present = branches.filter(({ status }) => status !== 'removed')}
      {@const supervisorCount = present.filter(isSupervisor).length}
      <span class="dim clip">
        {countText(supervisorCount, 'supervisor')},
        {countText(present.length - supervisorCount, id === hostId ? 'worker' : 'actor')}
      </span>
    {/if}
    <span class="space"></span>
    <input type="search" aria-label="Filter the tree" placeholder="Filter by name or state" bind:value={filterText}>
  </header>
  <div class="main">
    {#if root === undefined}
      <section class="panel empty">
        <h2>{id} is not running</h2>
        <p>Its supervision tree will appear when it responds.</p>
      </section>
    {:else}
      <TreeDiagram
        {root}
        {filterText}
        {selectedId}
        consequences={consequencesOf(prediction)}
        onselect={select}
        onopen={open}
      />
      <p class="legend">
        <span>Children start from top to bottom. Select one to see what its crash would restart.</span>
        <span class="space"></span>
        <span><i></i> Restart budget</span>
        <span><i class="crashed"></i> Crashed</span>
        <span><i class="restarted"></i> Restarted</span>
      </p>
    {/if}
  </div>
  <aside>
    {#if subject !== undefined}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
      <section class="details" aria-label="Details" tabindex="0">
        <div class="title">
          <h2 class="clip" title={subject.id}>{subject.name}</h2>
          <span class="space"></span>
          {#if canOpen(subject.id)}
            <a class="button" href={router.href('actors', subject.id)}>Open</a>
          {/if}
          {#if bus.role === 'operator' && subjectRow?.controller !== undefined}
            <button aria-label="Control {subject.id}" onclick={() => (dialogActor = subjectRow)}>Control…</button>
          {/if}
        </div>
        <BranchDetails branch={subject} {prediction}><ExitStack {bus} branch={subject} /></BranchDetails>
        {#if predictionError !== undefined}
          <p class="bad" role="alert">The effect of a crash is unknown: {predictionError}</p>
        {/if}
      </section>
    {/if}
    <nav class="tabs" aria-label="History">
      {#each paneTitles as title (title)}
        <button class="quiet" aria-pressed={pane === title} onclick={() => (pane = title)}>{title}</button>
      {/each}
    </nav>
    {#if pane === 'Log'}
      <div class="log">
        {#key subject?.id}
          <LogList {source} id={subject?.id ?? id} atMs={undefined} />
        {/key}
      </div>
    {:else}
      <ol class="crashes" aria-label="The last crash of each child">
        {#each crashes.slice(0, crashesMax) as crash (crash.id)}
          <li>
            <button class="quiet" onclick={() => select(crash.id)}>
              <strong>{crash.name}</strong>
              <span class="dim">{outcomeOf(crash)}</span>
              <span class="bad reason" class:clamp={crash.id !== selectedId}>{exitText(crash)}</span>
            </button>
          </li>
        {:else}
          <li class="dim none">No recent crashes.</li>
        {/each}
        {#if crashes.length > crashesMax}
          <li class="dim none">and {crashes.length - crashesMax} more</li>
        {/if}
      </ol>
    {/if}
  </aside>
</article>

{#if dialogActor !== undefined}
  <ControlDialog {bus} {rows} actor={dialogActor} onclose={() => (dialogActor = undefined)} />
{/if}

<style>
article {
  display: grid;
  grid-template: auto minmax(0, 1fr) / minmax(0, 1fr) minmax(300px, 25%);
  height: 100%;
}

header {
  display: flex;
  grid-column: 1 / -1;
  gap: 10px;
  align-items: center;
  padding: 8px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

header nav {
  display: flex;
  gap: 10px;
}

header nav:not(:has(a)) {
  display: none;
}

a {
  text-decoration: none;
}

.main,
aside {
  display: flex;
  flex-direction: column;
  min-height: 0;
}

.legend {
  display: flex;
  flex-wrap: wrap;
  gap: 4px 16px;
  margin: 0;
  padding: 6px 16px;
  border-top: 1px solid var(--line);
  background: var(--raised);
  color: var(--dim);
  font-size: 12px;
}

i {
  display: inline-block;
  width: 5px;
  height: 10px;
  margin-right: 3px;
  border-radius: 2px;
  background: var(--follows);
}

.crashed {
  width: 10px;
  background: var(--away);
}

.restarted {
  width: 10px;
  background: var(--alone);
}

aside {
  border-left: 1px solid var(--line);
  background: var(--raised);
}

.details {
  flex: 0 0 58%;
  overflow: auto;
  padding: 10px 16px 16px;
  border-bottom: 1px solid var(--line);
}

.title {
  display: flex;
  gap: 6px;
  align-items: center;
  min-height: 30px;
}

.title h2 {
  font-size: 16px;
}

.title a {
  color: inherit;
}

.tabs {
  align-self: stretch;
  margin: 8px 12px;
}

.tabs button {
  flex: 1;
}

.log,
.crashes {
  display: flex;
  flex: 1;
  flex-direction: column;
  overflow: auto;
  min-height: 0;
  padding: 0 6px;
}

.crashes button {
  width: 100%;
  text-align: left;
  overflow-wrap: anywhere;
}

.reason:not(.clamp) {
  display: block;
}

.none {
  padding: 4px 10px;
}

@media (max-width: 860px) {
  article {
    grid-template: auto 62vh 560px / minmax(0, 1fr);
    height: auto;
  }

  header {
    flex-wrap: wrap;
  }

  aside {
    border-top: 1px solid var(--line);
    border-left: 0;
  }
}
</style>
