<script lang="ts">
/** A virtualised, filterable and sortable table of actors. */
import { untrack } from 'svelte';
import { MediaQuery } from 'svelte/reactivity';
import { shortStateText } from '../../chart/wording.ts';
import type { Router, ViewName } from '../router.svelte.ts';
import StateName from '../StateName.svelte';
import { countText, cpuText, durationSummary, fileSizeText, formatNumber } from '../text.ts';
import { type ActorRow, filterAndSortRows, hasProblemStatus, severityOf } from './rows.ts';

interface Props {
  readonly router: Router;
  /** The view that the links open. */
  readonly view: ViewName;
  readonly rows: readonly ActorRow[];
  /** If this is omitted, the control buttons are hidden. */
  readonly oncontrol?: ((row: ActorRow) => void) | undefined;
}
const { router, view, rows: allRows, oncontrol }: Props = $props();

/** On a phone, the state gets its own line below the name. */
const isPhone = new MediaQuery('max-width: 500px');
const rowHeight = $derived(isPhone.current ? 48 : 32);
/** The number of extra rows rendered above and below the visible ones, for smooth scrolling. */
const overscanRows = 10;
/** The minimum number of visible rows. */
const visibleRowsMin = 4;
/** The sampling interval for message rates. */
const rateIntervalMs = 2_000;
let filter = $state('');
let sortBy = $state.raw<(row: ActorRow) => number>();
let scrollTop = $state(0);
let height = $state(600);
let expandedGroups = $state.raw<ReadonlySet<string>>(new Set());

const actors = $derived(allRows.filter(({ isGroup }) => isGroup !== true));
const warningCount = $derived(actors.filter((row) => severityOf(row) > 1).length);
const restartedCount = $derived(actors.filter((row) => severityOf(row) === 1).length);
/** The label of each rank of `ActorProblem`, for screens too narrow for its text. */
const problemLabels = { 1: 'restarted', 2: 'warning', 3: 'blocked', 4: 'down' };
const problemTones = { 1: 'dim', 2: 'warn', 3: 'bad', 4: 'bad' };
const rows = $derived(filterAndSortRows(allRows, { text: filter, expandedGroups, sortBy }));
const firstRenderedIndex = $derived(Math.max(0, Math.floor(scrollTop / rowHeight) - overscanRows));
const renderedRows = $derived(
  rows.slice(firstRenderedIndex, Math.ceil((scrollTop + height) / rowHeight) + overscanRows),
);
const rowsBelow = $derived(rows.length - firstRenderedIndex - renderedRows.length);

/** The recent number of messages per second, by actor id. */
let rates = $state.raw<ReadonlyMap<string, number>>(new Map());
$effect(() => {
  let previousCounts = new Map<string, number>();
  const sampleRates = (): void => {
    const messageCounts = new Map(actors.map(({ id, messages }) => [id, messages]));
    rates = new Map(
      [...messageCounts].map(([id, count]) => [
        id,
        ((count - (previousCounts.get(id) ?? count)) * 1_000) / rateIntervalMs,
      ]),
    );
    previousCounts = messageCounts;
  };
  untrack(sampleRates);
  const timer = setInterval(sampleRates, rateIntervalMs);
  return () => clearInterval(timer);
});
const rateOf = ({ id }: ActorRow): number => rates.get(id) ?? 0;

interface Column {
  readonly title: string;
  readonly hint: string;
  readonly value: (row: ActorRow) => number;
  readonly text: (amount: number) => string;
}
const rateColumn: Column = {
  title: 'Rate',
  hint: 'Messages received per second',
  value: rateOf,
  text: (rate) => `${rate.toFixed(rate < 10 ? 1 : 0)}/s`,
};
const clusterColumns: readonly Column[] = [
  { title: 'Uptime', hint: 'Time since the last start', value: (row) => row.uptimeMs, text: durationSummary },
  rateColumn,
  { title: 'Mailbox', hint: 'Queued messages', value: (row) => row.mailbox, text: formatNumber },
  {
    title: 'Restarts',
    hint: 'Restarts by the supervisor. For a node, this includes the restarts of its actors.',
    value: (row) => row.restarts,
    text: formatNumber,
  },
  {
    title: 'Memory',
    hint: "The process's resident memory",
    value: (row) => row.usage?.memoryBytes ?? 0,
    text: fileSizeText,
  },
  {
    title: 'CPU',
    hint: "The process's CPU use, where 100% is one core",
    value: (row) => row.usage?.cpuPercent ?? 0,
    text: cpuText,
  },
];
const programColumns: readonly Column[] = [
  rateColumn,
  { title: 'Messages', hint: 'Messages received in total', value: (row) => row.messages, text: formatNumber },
];
const columns = $derived(view === 'programs' ? programColumns : clusterColumns);
const toggleGroup = (id: string): void => {
  expandedGroups = new Set(
    expandedGroups.has(id) ? [...expandedGroups].filter((groupId) => groupId !== id) : [...expandedGroups, id],
  );
};

const cellText = (amount: number, format: Column['text']): string => (amount === 0 ? '–' : format(amount));
</script>

<div class="tools">
  <input type="search" aria-label="Filter actors" placeholder="Filter by name, state or status" bind:value={filter}>
  <span class="dim" role="status">
    {filter.trim() === '' ? countText(actors.length, 'actor') : `${rows.length} of ${actors.length}`}
  </span>
  {#if warningCount + restartedCount > 0}
    <button class:warn={warningCount > 0} aria-pressed={sortBy === severityOf} onclick={() => (sortBy = severityOf)}>
      {warningCount > 0 ? countText(warningCount, 'warning') : `${restartedCount} restarted`}
    </button>
  {/if}
  {#if sortBy !== undefined}
    <button onclick={() => (sortBy = undefined)}>Show tree</button>
  {/if}
</div>

<section
  class="panel scroll"
  aria-label="Actors"
  style:min-height="{Math.min(visibleRowsMin, rows.length + (isPhone.current ? 0 : 1)) * rowHeight}px"
  bind:clientHeight={height}
  onscroll={(event) => (scrollTop = event.currentTarget.scrollTop)}
>
  <table class:flat={sortBy !== undefined} aria-rowcount={rows.length + 1}>
    <thead>
      <tr>
        <th scope="col" class="name">Actor</th>
        {#each columns as { title, hint, value } (title)}
          <th scope="col" class="number {title.toLowerCase()}" aria-sort={sortBy === value ? 'descending' : 'none'}>
            <button class="quiet" title={hint} onclick={() => (sortBy = value)}>{title}</button>
          </th>
        {/each}
        <th scope="col" class="state">State</th>
        {#if oncontrol !== undefined}
          <th scope="col" class="act"><span class="unseen">Control</span></th>
        {/if}
      </tr>
    </thead>
    <tbody>
      {#if firstRenderedIndex > 0}
        <tr style:height="{firstRenderedIndex * rowHeight}px"></tr>
      {/if}
      {#each renderedRows as row, index (row.id)}
        <tr
          aria-rowindex={firstRenderedIndex + index + 2}
          data-actor={row.id}
          style:--indent="{12 + (sortBy === undefined ? row.depth : 0) * 18}px"
          class:top={sortBy === undefined && row.depth === 0}
        >
          <th scope="row">
            {#if row.isGroup}
              <button class="quiet fold" aria-expanded={expandedGroups.has(row.id)} onclick={() => toggleGroup(row.id)}>
                {expandedGroups.has(row.id) ? '▾' : '▸'}
                {row.name}
              </button>
            {:else if row.hasChart}
              <a href={router.href(view, row.id)}>{sortBy === undefined ? row.name : row.title}</a>
            {:else}
              {row.name}
            {/if}
            {#if row.status !== 'running' && !row.isGroup}
              <span class={hasProblemStatus(row) ? 'bad' : 'dim'}>{row.status}</span>
            {:else if row.problem !== undefined}
              <span class="label {row.problem.rank > 1 ? 'warn' : 'dim'}">{problemLabels[row.problem.rank]}</span>
            {/if}
          </th>
          {#each columns as { title, value, text } (title)}
            <td class="number {title.toLowerCase()}" class:none={value(row) === 0}>
              {row.isGroup ? '' : cellText(value(row), text)}
            </td>
          {/each}
          <td class="state" title={row.lastExit && `Last exit: ${row.lastExit}`}>
            <div>
              <span class="clip" title={row.state}>
                {#if view === 'programs' && row.depth === 0}
                  {row.state}
                {:else}
                  {@const value = row.value ?? row.state}
                  <StateName value={row.problem === undefined ? value : shortStateText(value)} />
                {/if}
              </span>
              {#if row.problem !== undefined}
                {@const { rank, text } = row.problem}
                <span class="clip trouble {problemTones[rank]}" class:labelled={row.status === 'running'} title={text}
                  >{text}</span
                >
              {/if}
            </div>
          </td>
          {#if oncontrol !== undefined}
            <td class="act">
              {#if row.controller !== undefined}
                <button class="quiet" aria-label="Control {row.id}" onclick={() => oncontrol(row)}>⋯</button>
              {/if}
            </td>
          {/if}
        </tr>
      {/each}
      {#if rowsBelow > 0}
        <tr style:height="{rowsBelow * rowHeight}px"></tr>
      {/if}
    </tbody>
  </table>
</section>

<style>
/* The table is as tall as its rows, up to the height of the window. */
.scroll {
  flex: 0 1 auto;
  overflow-y: auto;
}

table {
  border-collapse: separate;
  border-spacing: 0;
  table-layout: fixed;
}

th,
td {
  overflow: hidden;
  height: 32px;
  padding: 0 12px;
  border-bottom: 1px solid var(--line);
  text-overflow: ellipsis;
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
  border: 0;
  font-size: 12px;
}

[aria-sort="descending"] button {
  color: var(--accent);
}

.name {
  width: 280px;
}

/* The row of a node or a program, which heads its actors. */
.top {
  background: color-mix(in srgb, var(--ink) 3%, transparent);
}

tbody th {
  padding-left: var(--indent);
  font-weight: 400;
}

.top th {
  font-weight: 600;
}

tr:last-child > * {
  border-bottom: 0;
}

/* Sorted tables show full ids, which need a wider column. */
.flat .name {
  width: 40%;
}

.number {
  width: 92px;
}

.none,
.fold {
  color: var(--dim);
}

.state {
  padding-left: 28px;
}

.state div {
  display: flex;
  gap: 12px;
}
/* A problem takes the space that the state leaves. */
.state .trouble {
  flex: 1 1 0;
  min-width: 40%;
}
.state div > :empty,
.label {
  display: none;
}

.fold {
  margin-left: -10px;
}

.act {
  width: 48px;
  padding: 0 4px;
}

.act button {
  padding: 0 8px;
}

@media (max-width: 900px) {
  .name {
    width: 200px;
  }

  .uptime,
  .messages,
  .cpu,
  .rate {
    display: none;
  }
}

@media (max-width: 500px) {
  thead,
  .number,
  .labelled {
    display: none;
  }
  table,
  tbody {
    display: block;
  }
  tr {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-content: center;
    height: 48px;
    border-bottom: 1px solid var(--line);
  }
  th,
  td {
    height: auto;
    border: 0;
  }
  .label {
    display: inline;
    margin-left: 4px;
    font-size: 12px;
    font-weight: 400;
  }
  .state {
    grid-row: 2;
    padding: 0 0 0 var(--indent);
    font-size: 13px;
  }
  .act {
    grid-area: 1 / 2 / 3;
    align-self: center;
  }
  .act button {
    padding: 10px 12px;
  }
}
</style>
