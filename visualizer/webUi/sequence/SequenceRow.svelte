<script lang="ts">
/** One row of the cluster's sequence diagram: a message, folded routine messages, a silence or a state change. */
import { countText, durationText, preciseTimeText } from '../text.ts';
import type { DiagramRow } from './lifelines.ts';
import type { MessageRow, RoutineRow } from './rows.ts';

interface Props extends DiagramRow {
  /** The position of each node's lane, and of all lanes, in pixels. */
  readonly lanes: ReadonlyMap<string, number>;
  readonly laneXs: readonly number[];
  readonly nowMs: number;
}
const { row, lifelines, lanes, laneXs, nowMs }: Props = $props();

/** Nodes without a lane of their own share the last one. */
const xOf = (node: string): number => lanes.get(node) ?? laneXs.at(-1) ?? 0;
const middleX = $derived(((laneXs[0] ?? 0) + (laneXs.at(-1) ?? 0)) / 2);

const silentXs = $derived([...lifelines].flatMap(([node, lifeline]) => (lifeline === 'silent' ? xOf(node) : [])));

/** Returns the lanes that a message reaches. A broadcast passes a silent node, because it is probably down. */
const targetsOf = (message: MessageRow | RoutineRow): readonly number[] => {
  if (message.kind === 'message' && message.to !== undefined) return [...new Set(message.to.map(xOf))];
  return laneXs.filter((x) => x !== xOf(message.from) && !silentXs.includes(x));
};

const routineText = ({ counts, atMs, untilMs }: RoutineRow): string => {
  const parts = (['heartbeat', 'beacon'] as const).flatMap((name) =>
    counts[name] === undefined ? [] : countText(counts[name], name),
  );
  return `${parts.join(', ')}${untilMs - atMs < 1_000 ? '' : ` in ${durationText(untilMs - atMs)}`}`;
};
</script>

<div class="row {row.kind}" data-row={row.kind}>
  <time>{preciseTimeText(row.atMs)}</time>
  {#each lifelines as [node, lifeline] (node)}
    {#if lanes.has(node)}
      <i class="bar {lifeline}" style:left="{xOf(node)}px"></i>
    {/if}
  {/each}
  {#if row.kind === 'message' || row.kind === 'routine'}
    {@const start = xOf(row.from)}
    {@const targets = targetsOf(row)}
    {@const left = Math.min(start, ...targets)}
    {@const right = Math.max(start, ...targets)}
    {@const to = row.kind === 'message' ? row.to : undefined}
    {@const pointsLeft = to === undefined ? start > middleX : left < start}
    <i class="shaft" style:left="{left}px" style:width="{right - left}px"></i>
    <i class="origin" style:left="{start}px"></i>
    {#each targets as x (x)}
      {#if silentXs.includes(x)}
        <i class="lost" style:left="{x}px" aria-hidden="true">✕</i>
      {:else}
        <i class="head" class:leftward={x < start} style:left="{x}px"></i>
      {/if}
    {/each}
    <span class="label" class:before={pointsLeft} style:left="{start}px">
      {#if row.kind === 'message'}
        <strong>{row.label}</strong> <span class="dim">{row.detail}</span>
      {:else}
        {routineText(row)}
      {/if}
    </span>
    <span class="unseen">from {row.from} to {to?.join(', ') ?? 'all nodes'}</span>
  {:else if row.kind === 'state'}
    {@const x = xOf(row.node)}
    <span class="unseen">{row.node}:</span>
    <span class="change" style:left="{x}px">
      <strong class:leading={row.state === 'leading'} class:bad={row.state === 'crashed'}>{row.state}</strong>
      <span class="cause" class:before={x > middleX}>{row.cause}</span>
    </span>
  {:else if row.kind === 'silence'}
    <span class="label" class:before={xOf(row.node) > middleX} style:left="{xOf(row.node)}px">
      <strong>silence</strong>
      no heartbeat from {row.node} for {durationText((row.untilMs ?? nowMs) - row.sinceMs)}
    </span>
  {:else}
    <span class="text" style:left="{middleX}px">{row.text}</span>
  {/if}
</div>

<style>
.row {
  --ground: var(--raised);
  position: relative;
  height: 100%;
  font-size: 13px;
  white-space: nowrap;
}

.row > * {
  position: absolute;
}

time {
  top: 6px;
  left: 16px;
  color: var(--dim);
  font-size: 12px;
}

strong {
  font-weight: 600;
}

.bar {
  top: 0;
  bottom: 0;
  width: 5px;
  background: var(--leads);
  translate: -50% 0;
}

.bar.silent {
  width: 3px;
  background: repeating-linear-gradient(var(--away) 0 4px, var(--raised) 4px 8px);
}

.message {
  color: var(--accent);
}

.routine {
  color: var(--dim);
}

.shaft {
  top: 23px;
  border-top: 1.5px solid currentcolor;
}

.routine .shaft {
  border-top-style: dashed;
}

.origin {
  top: 19px;
  width: 9px;
  height: 9px;
  border-radius: 50%;
  background: currentcolor;
  translate: -50% 0;
}

.head {
  top: 19px;
  width: 10px;
  height: 9px;
  background: currentcolor;
  clip-path: polygon(0 0, 100% 50%, 0 100%);
  translate: -100% 0;
}

.head.leftward {
  scale: -1 1;
  translate: 0 0;
}

.lost {
  top: 15px;
  background: var(--raised);
  color: var(--bad);
  font-size: 18px;
  line-height: 17px;
  font-style: normal;
  font-weight: 700;
  translate: -50% 0;
}

.label {
  top: 2px;
  padding: 0 4px;
  background: var(--ground);
  line-height: 17px;
  translate: 12px 0;
}

.label.before {
  translate: calc(-100% - 12px) 0;
}

.silence {
  --ground: color-mix(in srgb, var(--bad) 8%, var(--raised));
  background: color-mix(in srgb, var(--bad) 8%, transparent);
  color: var(--bad);
}

.silence .label {
  top: 7px;
}

.change {
  top: 5px;
  translate: -50% 0;
}

.change strong {
  display: block;
  padding: 0 10px;
  border: 1px solid var(--strong-line);
  border-radius: 11px;
  background: var(--raised);
}

.change .leading {
  border-color: var(--active);
  background: var(--accent-ground);
  color: var(--accent);
}

.cause {
  position: absolute;
  top: 1px;
  left: 100%;
  margin: 0 4px;
  padding: 0 4px;
  background: var(--ground);
  color: var(--dim);
  font-size: 12px;
}

.cause.before {
  right: 100%;
  left: auto;
}

.note {
  background: var(--sunken);
}

.text {
  top: 6px;
  color: var(--dim);
  font-size: 12px;
  translate: -50% 0;
}
</style>
