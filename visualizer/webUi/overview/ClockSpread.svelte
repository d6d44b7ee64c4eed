<script lang="ts">
/** Plots the range of the nodes' clock offsets over time. */
import type { ClockOffsetRange } from '../../../cluster/status/timeline.ts';
import { withSign } from '../text.ts';
import { type Axis, computeTicks } from './axis.ts';

interface Props {
  readonly spreads: readonly ClockOffsetRange[];
  readonly axis: Axis;
}
const { spreads, axis }: Props = $props();

let width = $state(600);
let height = $state(120);
/** The space for the axis labels, in pixels. */
const marginLeft = 56;
const marginBottom = 20;
const labelWidth = 50;
/** The minimum range of the vertical axis, which keeps noise from looking significant. */
const rangeMinMs = 2;

const visibleSpreads = $derived(spreads.filter(({ atMs }) => atMs >= axis.startMs));
const rangeMs = $derived(
  roundUpToNiceNumber(Math.max(rangeMinMs, ...visibleSpreads.map(({ from, to }) => Math.max(-from, to)))),
);
const x = $derived(
  (atMs: number) =>
    marginLeft + ((atMs - axis.startMs) / (axis.endMs - axis.startMs)) * Math.max(1, width - marginLeft),
);
const y = $derived((ms: number) => ((rangeMs - ms) / (2 * rangeMs)) * (height - marginBottom - 8) + 4);
const pathPoints = (edge: (spread: ClockOffsetRange) => number, samples: readonly ClockOffsetRange[]): string =>
  samples.map((spread) => `${x(spread.atMs).toFixed(1)} ${y(edge(spread)).toFixed(1)}`).join('L');
const areaPath = $derived(
  visibleSpreads.length < 2
    ? ''
    : `M${pathPoints(({ to }) => to, visibleSpreads)}L${pathPoints(({ from }) => from, visibleSpreads.toReversed())}Z`,
);
</script>

<script lang="ts" module>
/** Rounds up to 1, 2 or 5 times a power of ten. */
const roundUpToNiceNumber = (value: number): number => {
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5].find((factor) => factor * power >= value) ?? 10) * power;
};
</script>

<div class="graph" bind:clientWidth={width} bind:clientHeight={height}>
  <svg {width} {height} role="img" aria-label="Range of the nodes' clock offsets from the leader, over time">
    {#each computeTicks(axis, width - marginLeft) as { atMs, text } (atMs)}
      <path d="M{x(atMs)} 0V{height - marginBottom}" />
      {#if x(atMs) < width - labelWidth}
        <text x={x(atMs)} y={height - 4}>{text}</text>
      {/if}
    {/each}
    {#each [rangeMs, 0, -rangeMs] as ms (ms)}
      <path d="M{marginLeft} {y(ms)}H{width}" />
      <text x={marginLeft - 8} y={y(ms) + 4} class="end">{withSign(ms)} ms</text>
    {/each}
    <path class="area" d={areaPath} />
  </svg>
</div>

<style>
.graph {
  position: relative;
  overflow: hidden;
  flex: 1;
  min-height: 110px;
}

svg {
  position: absolute;
}

path {
  fill: none;
  stroke: var(--line);
}

.area {
  fill: var(--active);
  fill-opacity: 0.25;
  stroke: var(--active);
  stroke-linejoin: round;
}

text {
  fill: var(--dim);
  font-size: 11px;
}

.end {
  text-anchor: end;
}
</style>
