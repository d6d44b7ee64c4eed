<script lang="ts">
/** Lists the instances of a keyed actor with their states. Neither listing nor opening one activates it. */
import { untrack } from 'svelte';
import { SvelteSet } from 'svelte/reactivity';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { unfinishedJobStates } from '../../../protocol/supervisor/workText.ts';
import { flattenStates, readStatechart, type State } from '../../chart/statechart.ts';
import { uiErrorText } from '../commands/outcome.ts';
import { poll } from '../poll.ts';
import type { Router } from '../router.svelte.ts';
import { countText, dateTimeText, durationSummary, formatNumber, valueText } from '../text.ts';
import DeadLetterList from './DeadLetterList.svelte';
import { type KeyedActorClient, type KeysQuery, nameOf } from './keys.ts';
import LanePanel from './LanePanel.svelte';
import Pager from './Pager.svelte';
import { PagedList, pageSize } from './pagedList.svelte.ts';
import WorkCell from './WorkCell.svelte';

interface Props {
  readonly router: Router;
  readonly client: KeyedActorClient;
}
const { router, client }: Props = $props();

/** The number of records that the process has read, while a query is waiting for its scan. */
let scannedCount = $state<number>();
const list = new PagedList('keys', (_: KeysQuery, after, signal) => {
  const onProgress = (readCount: number): void => {
    signal.throwIfAborted();
    scannedCount = readCount;
  };
  return client.find({ ...query, after }, onProgress).finally(() => (scannedCount = undefined));
});
const page = $derived(list.shown?.page);
const isPool = $derived(list.latest?.page.jobStates !== undefined);
const noun = $derived(isPool ? 'job' : 'actor');

// ── States ──────────────────────────────────────────────────────────────────

let states = $state.raw<readonly State[]>([]);
$effect(() => {
  client.definition().then(
    ({ actor, definition }) => (states = flattenStates(readStatechart(definition, actor).root)),
    // Without a statechart, there are no states to filter by.
    () => (states = []),
  );
});
/** The number of actors in each state, in statechart order. The selected state keeps its tab when it becomes empty. */
const counts = $derived.by((): readonly (readonly [path: string, count: number])[] => {
  const { state } = list.filter;
  const counted = Object.entries({ ...(state && { [state]: 0 }), ...(page?.jobStates ?? page?.states) });
  return counted.sort(([a], [b]) => statePaths.indexOf(a) - statePaths.indexOf(b));
});
const statePaths = $derived([...(isPool ? unfinishedJobStates : []), ...states.flatMap(({ path }) => path || [])]);

// ── Actors ──────────────────────────────────────────────────────────────────

const searchText = $derived(list.filter.search?.trim() ?? '');
/** Search text that names a state filters by that state instead of by key, and takes precedence over the tab. */
const searchedState = $derived(statePaths.find((path) => `.${path}`.endsWith(`.${searchText}`)));
const query: KeysQuery = $derived({
  ...list.filter,
  state: searchedState ?? list.filter.state,
  search: (searchedState === undefined && searchText) || undefined,
  limit: pageSize,
});
// A restored search can turn out to name a state once the statechart has loaded.
$effect(() => {
  if (searchedState !== undefined) untrack(() => list.reload());
});

/** The process counts without filters, so the counts of one filter's choices hold only while no other filter is set. */
const showsCounts = (filter: keyof KeysQuery): boolean =>
  list.total !== undefined &&
  (['state', 'status', 'abandoned', 'search', 'lane'] as const).every((name) => name === filter || !query[name]);
/** A job that has failed or was cancelled has the status `done` too. */
const jobStatusLabels: Readonly<Record<string, string>> = { active: 'unfinished', done: 'finished' };

const rows = $derived(page?.actors ?? []);
const fields = $derived([...new Set(rows.flatMap((row) => Object.keys(row.fields)))]);
const hasWork = $derived(rows.some(({ work }) => work?.length));
const cancelJob = (key: string): Promise<void> => client.cancelJob(key).finally(() => list.reload());

const selectState = (state: string | undefined): void => list.filterBy({ state, ...(searchedState && { search: '' }) });
const sortModes = {
  key: { next: 'oldest', ariaSort: 'none', arrow: '' },
  oldest: { next: 'newest', ariaSort: 'ascending', arrow: '↑' },
  newest: { next: undefined, ariaSort: 'descending', arrow: '↓' },
} as const;
const sortMode = $derived(sortModes[query.order ?? 'key']);
const cycleSortOrder = (): void => list.filterBy({ order: sortMode.next });
/** Opens the typed key if it exists, or else the only match. The rows on screen may belong to earlier search text. */
const openMatch = async (text: string): Promise<void> => {
  const isKey = lane === undefined && (await client.exists(text));
  const keys = isKey ? [text] : (await client.find(query, () => {})).keys;
  if (keys.length === 1 && text === searchText) router.open('actors', `${client.id}/${keys[0]}`);
};
const onkeydown = ({ key }: KeyboardEvent): void => {
  if (key === 'Enter' && searchText) openMatch(searchText).catch((error) => (list.errorMessage = uiErrorText(error)));
};

// ── Lanes ───────────────────────────────────────────────────────────────────

const { lane } = $derived(router);
const hasLanes = $derived(rows.some((row) => row.lane !== undefined));
/** Typed text is trimmed, whereas a link names its lane exactly. */
let laneText = $state('');
$effect.pre(() => {
  if (lane !== list.filter.lane) list.filterBy({ lane });
  if (lane !== untrack(() => laneText.trim())) laneText = lane ?? '';
});

const pausedLanesRefreshMs = 3_000;
const pausedLanes = new SvelteSet<string>();
/** Each lane takes a request, so only those that have unfinished jobs on this page are checked. */
const checkPausedLanes = async (signal: AbortSignal): Promise<void> => {
  for (const name of new Set(rows.flatMap((row) => (row.status === 'active' && row.lane) || []))) {
    signal.throwIfAborted();
    if ((await client.laneStatus(name)).isPaused) pausedLanes.add(name);
    else pausedLanes.delete(name);
  }
};
// The panel of a selected lane shows its status, and the list reports a process that cannot be reached.
$effect(() =>
  hasLanes && lane === undefined
    ? poll(pausedLanesRefreshMs, checkPausedLanes, (error) => error && pausedLanes.clear())
    : undefined,
);
</script>

<div class="view">
  <header class="tools">
    <h1>{client.id}</h1>
    {#if counts.length > 0}
      <nav class="tabs" aria-label="States">
        <button class="quiet" aria-pressed={query.state === undefined} onclick={() => selectState(undefined)}>
          All
        </button>
        {#each counts as [path, actorCount] (path)}
          <button class="quiet" aria-pressed={query.state === path} onclick={() => selectState(path)}>
            {path}
            {#if showsCounts('state')}
              <span class="number">{formatNumber(actorCount)}</span>
            {/if}
          </button>
        {/each}
      </nav>
    {/if}
  </header>
  <div class="tools">
    <input
      type="search"
      aria-label="Key"
      placeholder="Search by key or state"
      title="Press Enter to open the match"
      maxlength="128"
      bind:value={() => list.filter.search ?? '', (search) => list.filterBy({ search })}
      {onkeydown}
    >
    {#if isPool || lane !== undefined}
      <input
        type="search"
        aria-label="Lane"
        placeholder="Exact name of a lane"
        maxlength="128"
        bind:value={laneText}
        oninput={({ currentTarget }) => location.replace(router.laneHref(client.id, currentTarget.value.trim()))}
      >
    {/if}
    {#if page?.statuses !== undefined}
      <!-- Svelte would write an undefined value back on mounting, and so restart the list. -->
      <select
        aria-label="Status"
        bind:value={() => query.status ?? '', (status) => list.filterBy({ status: status || undefined })}
      >
        <option value="">Any status</option>
        {#each Object.entries(page.statuses) as [name, actorCount] (name)}
          {@const label = (isPool && jobStatusLabels[name]) || name}
          <option value={name}>{showsCounts('status') ? `${label} (${formatNumber(actorCount)})` : label}</option>
        {/each}
      </select>
    {/if}
    {#if list.total !== undefined}
      <span class="dim" role="status">{countText(list.total, noun)}</span>
    {/if}
    {#if page?.statuses?.unreadable && showsCounts('status')}
      <span class="bad">{formatNumber(page.statuses.unreadable)} unreadable</span>
    {/if}
    {#if page?.abandoned || query.abandoned}
      <label class="bad">
        <input
          type="checkbox"
          bind:checked={() => !!query.abandoned, (isOn) => list.filterBy({ abandoned: isOn || undefined })}
        >
        {showsCounts('abandoned') ? formatNumber(page?.abandoned ?? 0) : 'Only'}
        with abandoned work
      </label>
    {/if}
    <span class="space"></span>
    <Pager {list} rowCount={rows.length} />
  </div>
  {#if lane !== undefined}
    {#key lane}
      <LanePanel {client} {lane} onchange={() => list.reload()} />
    {/key}
  {/if}
  {#if list.errorMessage !== ''}
    <p class="bad" role="alert">The {noun}s could not be read: {list.errorMessage}</p>
  {/if}
  {#if scannedCount !== undefined}
    <p class="dim" role="status">Indexing the stored actors: {formatNumber(scannedCount)} read so far…</p>
  {/if}
  <div class="lists">
    {#if list.total === 0 && Object.values(page?.statuses ?? {}).every((count) => count === 0) && !query.state}
      {@const call = isPool ? "submit(input, { id: 'an-id' })" : "send({ type: '…' })"}
      {@const name = client.id.split('/')[1]}
      <section class="panel empty">
        <h2>No {noun}s</h2>
        <p>{isPool ? 'Jobs that have an id are listed here' : 'The first event sent to a key creates its actor'}:</p>
        <pre>system.{isPool ? `pool(${name})` : `actor(${name}, 'a-key')`}.{call};</pre>
      </section>
    {:else if list.total !== undefined || rows.length > 0}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
      <section class="panel sideways" tabindex="0" aria-label="Keys">
        <table>
          <thead>
            <tr>
              <th scope="col">Key</th>
              {#if hasLanes}
                <th scope="col">Lane</th>
              {/if}
              <th scope="col">State</th>
              {#if hasWork}
                <th scope="col">{isPool ? 'Details' : 'Pending'}</th>
              {/if}
              {#each fields as field (field)}
                <th scope="col">{field}</th>
              {/each}
              <th scope="col" class="number" aria-sort={sortMode.ariaSort}>
                <button class="quiet" title="Sort by oldest first, newest first, or key" onclick={cycleSortOrder}>
                  Last event {sortMode.arrow}
                </button>
              </th>
              <td class="rest dim">
                {#if rows.length > 0 && fields.length === 0 && !hasWork}
                  List context fields in <code>durable.index</code> to show them here.
                {/if}
              </td>
            </tr>
          </thead>
          <tbody>
            {#each rows as row (row.key)}
              {@const { key, value, fields: fieldValues, atMs, status: actorStatus, abandoned, work } = row}
              <tr>
                <th scope="row"><a href={router.href('actors', `${client.id}/${key}`)}>{row.id ?? key}</a></th>
                {#if hasLanes}
                  <td>
                    {#if row.lane !== undefined}
                      <a href={router.laneHref(client.id, row.lane)}>{row.lane}</a>
                      {#if lane === undefined && actorStatus === 'active' && pausedLanes.has(row.lane)}
                        <span class="warn">paused</span>
                      {/if}
                    {/if}
                  </td>
                {/if}
                <td>
                  {value == null ? 'unreadable' : stateText(isPool ? work?.[0]?.state : value)}
                  {#if actorStatus === 'unreadable' && value != null}
                    <span class="bad">unreadable</span>
                  {:else if abandoned}
                    <span class="bad">abandoned work</span>
                  {/if}
                </td>
                {#if hasWork}
                  <td>
                    {#if work?.[0] !== undefined}
                      <WorkCell
                        item={work[0]}
                        jobName={nameOf(row)}
                        cancelJob={client.mayControl ? cancelJob : undefined}
                      />
                    {/if}
                  </td>
                {/if}
                {#each fields as field (field)}
                  <td>{Object.hasOwn(fieldValues, field) ? valueText(fieldValues[field]) : '–'}</td>
                {/each}
                <td class="number" title={atMs === undefined ? undefined : dateTimeText(atMs)}>
                  {atMs === undefined ? '–' : `${durationSummary(Date.now() - atMs)} ago`}
                </td>
                <td class="rest"></td>
              </tr>
            {/each}
          </tbody>
        </table>
        {#if rows.length === 0}
          <p class="dim">No {noun}s match this filter.</p>
        {/if}
      </section>
    {:else if list.errorMessage === '' && scannedCount === undefined}
      <p class="dim">Loading the actors…</p>
    {/if}
    <DeadLetterList {router} {client} {isPool} {lane} onchange={() => list.reload()} />
  </div>
</div>

<style>
h1 {
  font-size: 16px;
}

.tabs {
  flex: 0 1 auto;
  overflow-x: auto;
}

.tabs .number {
  margin-left: 4px;
  color: var(--dim);
  font-weight: 400;
}

.lists {
  display: flex;
  flex: 1;
  gap: 12px;
  align-items: flex-start;
  min-height: 0;
}

section:not(.empty) {
  flex: 1;
  overflow: auto;
  max-height: 100%;
}

@media (max-width: 1200px) {
  .lists {
    flex-direction: column;
    align-items: stretch;
  }

  section:not(.empty) {
    flex: 0 1 auto;
    min-height: 120px;
  }
}

th,
td {
  height: 32px;
  padding: 0 16px;
  white-space: nowrap;
}

thead th {
  position: sticky;
  z-index: 1;
  top: 0;
  background: var(--raised);
}

thead button {
  padding: 2px 0;
  font-size: 12px;
}

th:first-child {
  max-width: 40vw;
  overflow: hidden;
  text-overflow: ellipsis;
}

.rest {
  width: 100%;
  font-size: 12px;
}

@media (max-width: 600px) {
  .rest {
    display: none;
  }
}

p {
  margin: 0;
}

.sideways > p {
  padding: 12px 16px;
}
</style>
