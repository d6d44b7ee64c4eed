<script lang="ts">
import { untrack } from 'svelte';
import type { PageAddress, PageView } from '../address.svelte.ts';
import { number, roundedDuration } from '../text.ts';
import { type ActorRow, chosen, isBad, urgencyOf } from './rows.ts';

interface Props {
  readonly address: PageAddress;
  /** The view that its links lead to. */
  readonly view: PageView;
  readonly rows: readonly ActorRow[];
  /** Without it nobody may stop or restart them. */
  readonly oncontrol?: ((row: ActorRow) => void) | undefined;
}
const { address, view, rows: all, oncontrol }: Props = $props();

const rowHeight = 32;
/** Rows drawn above and below those that are seen, for quick scrolling. */
const spare = 10;
/** However little room there is. */
const rowsSeenMin = 4;
/** Messages are counted anew so often, ms. */
const countMs = 2_000;
let filter = $state('');
let order = $state.raw<(row: ActorRow) => number>();
let scrolled = $state(0);
let height = $state(600);
let opened = $state.raw<ReadonlySet<string>>(new Set());

const actors = $derived(all.filter(({ isFold }) => isFold !== true));
const troubled = $derived(actors.filter((row) => urgencyOf(row) > 0).length);
const rows = $derived(chosen(all, { text: filter, opened, order }));
const first = $derived(Math.max(0, Math.floor(scrolled / rowHeight) - spare));
const seen = $derived(rows.slice(first, Math.ceil((scrolled + height) / rowHeight) + spare));
const after = $derived(rows.length - first - seen.length);

/** Messages that each actor got in a second, lately. */
let rates = $state.raw<ReadonlyMap<string, number>>(new Map());
$effect(() => {
  let before = new Map<string, number>();
  const count = (): void => {
    const now = new Map(actors.map(({ id, messages }) => [id, messages]));
    rates = new Map([...now].map(([id, sum]) => [id, ((sum - (before.get(id) ?? sum)) * 1_000) / countMs]));
    before = now;
  };
  untrack(count);
  const timer = setInterval(count, countMs);
  return () => clearInterval(timer);
});
const rateOf = ({ id }: ActorRow): number => rates.get(id) ?? 0;

interface Column {
  readonly title: string;
  readonly hint: string;
  readonly value: (row: ActorRow) => number;
  readonly text: (amount: number) => string;
}
const busy: Column = {
  title: 'Per second',
  hint: 'Messages that it gets now',
  value: rateOf,
  text: (rate) => rate.toFixed(rate < 10 ? 1 : 0),
};
const ofTree: readonly Column[] = [
  { title: 'Up', hint: 'Time since its last start', value: (row) => row.uptimeMs, text: roundedDuration },
  busy,
  { title: 'Waiting', hint: 'Messages in its mailbox', value: (row) => row.mailbox, text: number },
  {
    title: 'Restarts',
    hint: 'How often its supervisor has started it again',
    value: (row) => row.restarts,
    text: number,
  },
];
const ofPrograms: readonly Column[] = [
  busy,
  { title: 'Messages', hint: 'All that it has got', value: (row) => row.messages, text: number },
];
const columns = $derived(view === 'programs' ? ofPrograms : ofTree);
const toggle = (id: string): void => {
  opened = new Set(opened.has(id) ? [...opened].filter((one) => one !== id) : [...opened, id]);
};
</script>

<div class="tools">
  <input type="search" aria-label="Filter actors" placeholder="Filter by name, state or status" bind:value={filter}>
  <span class="dim" role="status">
    {filter.trim() === '' ? `${actors.length} actors` : `${rows.length} of ${actors.length}`}
  </span>
  {#if troubled > 0 || order === urgencyOf}
    <button class="warn" aria-pressed={order === urgencyOf} onclick={() => (order = urgencyOf)}>
      {troubled}
      in trouble
    </button>
  {/if}
  {#if order !== undefined}
    <button onclick={() => (order = undefined)}>Back to the tree</button>
  {/if}
</div>

<section
  class="panel scroll"
  aria-label="Actors"
  style:min-height="{Math.min(rowsSeenMin, rows.length + 1) * rowHeight}px"
  bind:clientHeight={height}
  onscroll={(event) => (scrolled = event.currentTarget.scrollTop)}
>
  <table class:flat={order !== undefined} aria-rowcount={rows.length + 1}>
    <thead>
      <tr>
        <th scope="col" class="name">Actor</th>
        {#each columns as { title, hint, value } (title)}
          <th scope="col" class="number {title.toLowerCase()}" aria-sort={order === value ? 'descending' : 'none'}>
            <button class="quiet" title={hint} onclick={() => (order = value)}>{title}</button>
          </th>
        {/each}
        <th scope="col" class="state">State</th>
        {#if oncontrol !== undefined}
          <th scope="col" class="act"><span class="unseen">Control</span></th>
        {/if}
      </tr>
    </thead>
    <tbody>
      {#if first > 0}
        <tr style:height="{first * rowHeight}px"></tr>
      {/if}
      {#each seen as row, at (row.id)}
        <tr aria-rowindex={first + at + 2} data-actor={row.id} class:top={order === undefined && row.depth === 0}>
          <th scope="row" style:padding-left="{12 + (order === undefined ? row.depth : 0) * 18}px">
            {#if row.isFold}
              <button class="quiet fold" aria-expanded={opened.has(row.id)} onclick={() => toggle(row.id)}>
                {opened.has(row.id) ? '▾' : '▸'}
                {row.name}
              </button>
            {:else if row.hasChart}
              <a href={address.to(view, row.id)}>{order === undefined ? row.name : row.title}</a>
            {:else}
              {row.name}
            {/if}
            {#if row.status !== 'running' && !row.isFold}
              <span class={isBad(row) ? 'bad' : 'dim'}>{row.status}</span>
            {/if}
          </th>
          {#each columns as { title, value, text } (title)}
            <td class="number {title.toLowerCase()}" class:none={value(row) === 0}>
              {row.isFold ? '' : value(row) === 0 ? '–' : text(value(row))}
            </td>
          {/each}
          <td class="state" title={row.lastExit && `Last end: ${row.lastExit}`}>
            {row.state}
            {#if row.trouble !== undefined}
              <span class={row.trouble.rank > 2 ? 'bad' : 'warn'}>{row.trouble.text}</span>
            {/if}
          </td>
          {#if oncontrol !== undefined}
            <td class="act">
              {#if row.keeper !== undefined}
                <button class="quiet" aria-label="Control {row.id}" onclick={() => oncontrol(row)}>⋯</button>
              {/if}
            </td>
          {/if}
        </tr>
      {/each}
      {#if after > 0}
        <tr style:height="{after * rowHeight}px"></tr>
      {/if}
    </tbody>
  </table>
</section>

<style>
/* As high as its rows, and never higher than the window. */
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

/* A node or a program, above its actors. */
.top {
  background: color-mix(in srgb, var(--ink) 3%, transparent);
}

tbody th {
  font-weight: 400;
}

.top th {
  font-weight: 600;
}

tr:last-child > * {
  border-bottom: 0;
}

/* Whole names instead of a tree. */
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

.state span {
  margin-left: 8px;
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

  .up,
  .messages,
  .second {
    display: none;
  }
}

@media (max-width: 500px) {
  .name {
    width: 52%;
  }

  .number {
    display: none;
  }

  .state {
    padding-left: 12px;
  }
}
</style>
