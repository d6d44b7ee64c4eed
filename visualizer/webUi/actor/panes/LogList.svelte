<script lang="ts">
/** Shows the log of an actor or its node, and scrolls to the time of the selected step. */
import type { LogLine } from '../../../../cluster/status/view.ts';
import { poll } from '../../poll.ts';
import type { ActorDataSource } from '../../source.ts';
import { eventFieldsText, preciseTimeText } from '../../text.ts';
import Rows from '../Rows.svelte';

interface Props {
  readonly source: ActorDataSource;
  readonly id: string;
  /** The time of the selected step, or undefined while the view is live. */
  readonly atMs: number | undefined;
  readonly onselect?: (atMs: number) => void;
}
const { source, id, atMs, onselect = () => {} }: Props = $props();

const refreshMs = 2_000;
const linesMax = 2_000;

interface Line {
  readonly number: number;
  readonly timeMs: number;
  readonly level: string;
  readonly action: string;
  readonly fields: string;
}

let showsWholeNode = $state.raw(false);
let isScrolledUp = $state(false);
let lines = $state.raw<readonly Line[]>();

const node = $derived(id.split('/', 1)[0] ?? id);
const selected = $derived(atMs === undefined ? undefined : lines?.findLast(({ timeMs }) => timeMs <= atMs));

const parseLine = ({ timeMs, text }: LogLine, number: number): Line => {
  try {
    const { time: _, level, node: _node, actor, action, ...fields } = JSON.parse(text);
    const fieldsText = eventFieldsText(
      { type: '', ...(showsWholeNode && actor !== undefined && { actor }), ...fields },
      1_000,
    );
    return { number, timeMs, level: String(level), action: String(action), fields: fieldsText };
  } catch {
    // A crashing process writes plain text instead of JSON.
    return { number, timeMs, level: 'error', action: '', fields: text };
  }
};

$effect(() => {
  const logSourceId = showsWholeNode ? node : id;
  lines = undefined;
  let loadedLines: readonly Line[] = [];
  return poll(refreshMs, async (signal) => {
    // The last millisecond is read again, because more lines may have been written in it.
    const sinceMs = loadedLines.at(-1)?.timeMs ?? 0;
    const newLines = (await source.logs?.(logSourceId, sinceMs)) ?? [];
    if (signal.aborted) return;
    const earlierLines = loadedLines.filter(({ timeMs }) => timeMs < sinceMs);
    const nextNumber = (earlierLines.at(-1)?.number ?? 0) + 1;
    const allLines = [...earlierLines, ...newLines.map((line, index) => parseLine(line, nextNumber + index))];
    // Old lines are not dropped while the user is scrolled up.
    loadedLines = isScrolledUp ? allLines : allLines.slice(-linesMax);
    lines = loadedLines;
  });
});
</script>

<label><input type="checkbox" bind:checked={showsWholeNode}> Show all actors on {node}</label>
{#if lines?.length === 0}
  <p class="dim">
    No log entries in the last hour. Logs are available only for nodes that <code>isochron up</code> runs on this
    machine.
  </p>
{/if}
<Rows
  rows={lines ?? []}
  rowHeight={24}
  keyOf={({ number }) => number}
  {selected}
  label="Log entries"
  bind:isScrolledUp
  onselect={(line) => onselect(line.timeMs)}
>
  {#snippet row({
    timeMs,
    level,
    action,
    fields,
  }: Line)}
    <button
      class="quiet clip"
      tabindex="-1"
      class:chosen={selected?.timeMs === timeMs}
      title={fields}
      onclick={() => onselect(timeMs)}
    >
      <time class="dim">{preciseTimeText(timeMs)}</time>
      <strong class={{ error: 'bad', warn: 'warn' }[level] ?? ''}>{action}</strong>
      <span class="dim">{fields}</span>
    </button>
  {/snippet}
</Rows>

<style>
label {
  display: flex;
  gap: 6px;
  align-items: center;
  margin: 0 6px 6px;
  color: var(--dim);
}

button {
  display: block;
  width: 100%;
  padding: 1px 6px;
  border: 0;
  text-align: left;
}

time,
span {
  font-size: 12.5px;
}

strong {
  font-weight: 500;
}

.chosen {
  background: var(--accent-ground);
}
</style>
