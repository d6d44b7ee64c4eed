<script lang="ts">
/** Lists the instances of a keyed actor with their states. Listing does not activate them, but opening one does. */
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { activePaths } from '../../chart/activity.ts';
import { flattenStates, readStatechart, type State } from '../../chart/statechart.ts';
import type { BrowserBus } from '../bus.ts';
import { poll } from '../poll.ts';
import type { Router } from '../router.svelte.ts';
import { countText, dateTimeText, durationSummary, formatNumber, valueText } from '../text.ts';
import DeadLetterList from './DeadLetterList.svelte';
import { KeyedActorClient, type KeysQuery, type KeysReply, type ListedKey } from './keys.ts';
import WorkCell from './WorkCell.svelte';

interface Props {
  readonly router: Router;
  readonly bus: BrowserBus;
  readonly id: string;
}
const { router, bus, id }: Props = $props();
const source = $derived(new KeyedActorClient(bus, id));

const rowsMax = 100;
const refreshMs = 3_000;

let searchText = $state('');
let selectedState = $state<string>();
let status = $state<KeysQuery['status']>();
let order = $state<KeysQuery['order']>();
/** The pagination cursors: where each previous page ended. */
let cursors = $state.raw<readonly string[]>([]);
let page = $state.raw<KeysReply>();
/** The number of records that the process has read, while a query is waiting for its scan. */
let scannedCount = $state<number>();
let errorMessage = $state('');

// ── States ──────────────────────────────────────────────────────────────────

let states = $state.raw<readonly State[]>([]);
$effect(() => {
  source.definition().then(
    ({ actor, definition }) => (states = flattenStates(readStatechart(definition, actor).root)),
    // Without a statechart, there are no states to filter by.
    () => (states = []),
  );
});
/** The number of actors in each state, in statechart order. */
const counts = $derived.by((): readonly (readonly [path: string, count: number])[] => {
  if (page?.jobStates !== undefined) return Object.entries(page.jobStates);
  const order = new Map(states.map(({ path }, index) => [path, index]));
  return Object.entries(page?.states ?? {}).sort(([a], [b]) => (order.get(a) ?? 0) - (order.get(b) ?? 0));
});

// ── Actors ──────────────────────────────────────────────────────────────────

/** Search text that names a state filters by that state instead of by key. */
const searchedState = $derived(states.find(({ path, key }) => path !== '' && [path, key].includes(searchText.trim())));
const query = $derived<KeysQuery>({
  state: selectedState ?? searchedState?.path,
  search: searchedState === undefined && searchText.trim() !== '' ? searchText.trim() : undefined,
  status,
  order,
  after: cursors.at(-1),
  limit: rowsMax,
});
$effect(() => {
  const client = source;
  const sentQuery = query;
  const superseded = new AbortController();
  const { signal } = superseded;
  const refresh = async (): Promise<void> => {
    const reply = await client.find(sentQuery, (readCount) => {
      signal.throwIfAborted();
      scannedCount = readCount;
    });
    if (!signal.aborted) page = reply;
  };
  const stopPolling = poll(refreshMs, refresh, (message) => {
    if (signal.aborted) return;
    errorMessage = message;
    scannedCount = undefined;
  });
  return () => {
    superseded.abort();
    stopPolling();
  };
});

const rows = $derived<readonly ListedKey[]>(page?.actors ?? []);
const fields = $derived(Object.keys(rows[0]?.fields ?? {}));
const nextCursor = $derived(page?.next);
const isPool = $derived(page?.jobStates !== undefined);
const hasWork = $derived(rows.some(({ work }) => work?.length));
const cancelJob = async (key: string): Promise<void> => {
  await source.cancelJob(key);
  page = await source.find(query, (readCount) => (scannedCount = readCount));
};
/** Lists the actors that are invoked in a state. */
const invokedActorsText = (value: unknown): string => {
  const active = new Set(activePaths(value));
  return states.flatMap(({ path, invokes }) => (active.has(path) ? invokes : [])).join(', ');
};

const selectState = (path: string | undefined): void => {
  selectedState = path;
  cursors = [];
};
const sortModes = {
  key: { next: 'oldest', ariaSort: 'none', arrow: '' },
  oldest: { next: 'newest', ariaSort: 'ascending', arrow: '↑' },
  newest: { next: undefined, ariaSort: 'descending', arrow: '↓' },
} as const;
const sortMode = $derived(sortModes[order ?? 'key']);
const cycleSortOrder = (): void => {
  order = sortMode.next;
  cursors = [];
};
const onkeydown = ({ key }: KeyboardEvent): void => {
  if (key === 'Enter' && searchText !== '' && searchedState === undefined) router.open('actors', `${id}/${searchText}`);
};
</script>

<div class="view">
  <header>
    <h1>{id}</h1>
    {#if counts.length > 0}
      <nav class="tabs" aria-label="States">
        <button class="quiet" aria-pressed={selectedState === undefined} onclick={() => selectState(undefined)}>
          All
        </button>
        {#each counts as [path, actorCount] (path)}
          <button class="quiet" aria-pressed={selectedState === path} onclick={() => selectState(path)}>
            {path}
            <span class="number">{formatNumber(actorCount)}</span>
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
      title="Press Enter to open the actor with this key"
      bind:value={searchText}
      oninput={() => (cursors = [])}
      {onkeydown}
    >
    {#if page?.statuses !== undefined}
      <select aria-label="Status" bind:value={status} onchange={() => (cursors = [])}>
        <option value={undefined}>Any status</option>
        {#each Object.entries(page.statuses) as [name, actorCount] (name)}
          <option value={name}>{name} ({formatNumber(actorCount)})</option>
        {/each}
      </select>
    {/if}
    {#if page !== undefined}
      <span class="dim" role="status">{countText(page.total, isPool ? 'job' : 'actor')}</span>
    {/if}
    {#if page?.statuses?.unreadable}
      <span class="bad">{formatNumber(page.statuses.unreadable)} unreadable</span>
    {/if}
    {#if page?.abandoned}
      <span class="bad">{formatNumber(page.abandoned)} with abandoned work</span>
    {/if}
    <span class="space"></span>
    {#if page !== undefined && (cursors.length > 0 || page.total > rows.length)}
      <span class="dim">
        {formatNumber(cursors.length * rowsMax + 1)}–{formatNumber(cursors.length * rowsMax + rows.length)}
      </span>
      <button disabled={cursors.length === 0} onclick={() => (cursors = cursors.slice(0, -1))}>Previous</button>
      <button disabled={nextCursor === undefined} onclick={() => (cursors = [...cursors, nextCursor ?? ''])}>
        Next
      </button>
    {/if}
  </div>
  {#if errorMessage !== ''}
    <p class="bad" role="alert">{errorMessage}</p>
  {/if}
  {#if scannedCount !== undefined}
    <p class="dim" role="status">Indexing the stored actors: {formatNumber(scannedCount)} read so far…</p>
  {/if}
  <div class="lists">
    {#if page?.total === 0 && (query.state ?? query.search ?? status) === undefined}
      <section class="panel empty">
        <h2>No actors yet</h2>
        <p>A keyed actor is created by the first event sent to its key:</p>
        <pre>system.actor({id.slice(id.lastIndexOf('/') + 1)}, 'a-key').send({'{'} type: '…' {'}'});</pre>
      </section>
    {:else if page !== undefined}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
      <section class="panel sideways" tabindex="0" aria-label="Keys">
        <table>
          <thead>
            <tr>
              <th scope="col">Key</th>
              {#if page.actors !== undefined}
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
              {/if}
              <td class="rest dim">
                {#if page.actors !== undefined && rows.length > 0 && fields.length === 0 && !hasWork}
                  List context fields in <code>durable.index</code> to show them here.
                {/if}
              </td>
            </tr>
          </thead>
          <tbody>
            {#each rows as { key, value, fields: fieldValues, atMs, status: actorStatus, abandoned, work } (key)}
              {@const invokedActors = work === undefined ? invokedActorsText(value) : ''}
              <tr>
                <th scope="row"><a href={router.href('actors', `${id}/${key}`)}>{key}</a></th>
                {#if page.actors !== undefined}
                  <td>
                    {value == null ? 'unreadable' : stateText(isPool ? work?.[0]?.state : value)}
                    {#if actorStatus === 'unreadable' && value != null}
                      <span class="bad">unreadable</span>
                    {:else if abandoned}
                      <span class="bad">abandoned work</span>
                    {:else if invokedActors !== ''}
                      <span class="tag">invokes {invokedActors}</span>
                    {/if}
                  </td>
                  {#if hasWork}
                    <td>
                      {#if work?.[0] !== undefined}
                        <WorkCell item={work[0]} cancelJob={bus.role === 'operator' ? cancelJob : undefined} />
                      {/if}
                    </td>
                  {/if}
                  {#each fields as field (field)}
                    <td>{valueText(fieldValues[field])}</td>
                  {/each}
                  <td class="number" title={atMs === undefined ? undefined : dateTimeText(atMs)}>
                    {atMs === undefined ? '–' : `${durationSummary(Date.now() - atMs)} ago`}
                  </td>
                {/if}
                <td class="rest"></td>
              </tr>
            {/each}
          </tbody>
        </table>
        {#if rows.length === 0}
          <p class="dim">No actors match this key or state.</p>
        {/if}
      </section>
    {:else if errorMessage === '' && scannedCount === undefined}
      <p class="dim">Loading the actors…</p>
    {/if}
    <DeadLetterList {router} {source} mayControl={bus.role === 'operator'} />
  </div>
</div>

<style>
header {
  display: flex;
  flex-wrap: wrap;
  gap: 8px 16px;
  align-items: center;
}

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
.tag {
  margin-left: 8px;
}

p {
  margin: 0;
}

section > p {
  padding: 12px 16px;
}
</style>
