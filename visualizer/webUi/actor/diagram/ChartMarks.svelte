<script lang="ts">
/** Overlays on the diagram: enlarged state names when zoomed out, the guards taken, and running timers. */
import type { ReportedTransition } from '../../../chart/activity.ts';
import { isTaken } from '../../../chart/activity.ts';
import { rectsOverlap } from '../../../chart/geometry.ts';
import type { PlacedBox, PlacedLink } from '../../../chart/layOut.ts';
import { dateTimeText, durationSummary } from '../../text.ts';
import type { RunningTimer } from '../timeline/timers.ts';

interface Props {
  readonly boxes: readonly PlacedBox[];
  readonly links: readonly PlacedLink[];
  readonly guards: readonly (ReportedTransition & { readonly text: string })[];
  readonly active: readonly string[];
  readonly timers: readonly RunningTimer[];
  readonly scale: number;
  /** Whether the diagram is zoomed out too far for its own text to be legible. */
  readonly isZoomedOut: boolean;
}
const { boxes, links, guards, active, timers, scale, isZoomedOut }: Props = $props();

/** The preferred and the minimum font size on screen, in pixels. */
const preferredFontSize = 12;
const fontSizeMin = 9;
/** The average character width, relative to the font size. */
const charWidth = 0.62;
const inset = 12;
const nameWidthFactorMax = 2;

const allNames = $derived(
  boxes.flatMap(({ box, x, y, width, height }) => {
    const { state } = box;
    if (!isZoomedOut || state === undefined || state.path === '' || state.key === '') return [];
    const isParent = box.children.length > 0;
    // A parent's name must fit in its header.
    const sizeMax = isParent ? box.header * 0.8 : height * 0.8;
    const fittingSize = (width - inset) / (state.key.length * charWidth);
    const size = Math.min(preferredFontSize / scale, Math.max(fittingSize, fontSizeMin / scale), sizeMax);
    // A name may be wider than its box, because an overhanging name is more useful than a truncated one.
    const lengthMax = Math.floor((nameWidthFactorMax * width) / (size * charWidth));
    const name = state.key.length > lengthMax ? `${state.key.slice(0, lengthMax - 1)}…` : state.key;
    const position = isParent
      ? { x: x + inset, y: y + size, anchor: 'start' }
      : { x: x + width / 2, y: y + height / 2 + size * 0.35, anchor: 'middle' };
    const textWidth = name.length * size * charWidth;
    const area = {
      x: position.x - (isParent ? 0 : textWidth / 2),
      y: position.y - size,
      width: textWidth,
      height: size,
    };
    return [{ ...position, size, path: state.path, name, area }];
  }),
);
/** A name that would cover another is omitted. Active states take precedence. */
const names = $derived.by(() => {
  const shown: typeof allNames = [];
  for (const name of allNames.toSorted((a, b) => Number(active.includes(b.path)) - Number(active.includes(a.path))))
    if (!shown.some(({ area }) => rectsOverlap(area, name.area))) shown.push(name);
  return shown;
});

const guardLabels = $derived(
  guards.flatMap(({ text, ...taken }) => {
    const link = links.find((candidate) => isTaken(candidate, [taken]));
    // The label of an edge with a single transition already shows the guard.
    const label = link !== undefined && link.transitions.length > 1 ? link.route.label : undefined;
    return label === undefined ? [] : [{ text, x: label.x + label.width / 2, y: label.y + label.height }];
  }),
);
const placedTimers = $derived(
  timers.flatMap((timer) => {
    const position = boxes.find(({ box }) => box.state?.path === timer.path);
    return position === undefined || timer.path === '' ? [] : [{ timer, position }];
  }),
);
/** A timer with less time remaining shows a countdown. Other timers show the time of day at which they fire. */
const countdownMsMax = 60_000;
const countdownText = (ms: number): string =>
  ms < countdownMsMax ? `${(ms / 1_000).toFixed(1)} s` : durationSummary(ms);
/** Shows the deadline or the remaining time if they are known, and otherwise the elapsed time. */
const timerText = ({ dueMs, remainingMs = 0, elapsedMs, isElapsedLowerBound }: RunningTimer): string => {
  if (dueMs === undefined) return `${isElapsedLowerBound ? '>' : '+'}${countdownText(elapsedMs)}`;
  return remainingMs < countdownMsMax ? countdownText(remainingMs) : `due ${dateTimeText(dueMs)}`;
};
</script>

<svg class="names" width="1" height="1" aria-hidden="true">
  {#each names as { x, y, anchor, size, path, name } (path)}
    <text {x} {y} text-anchor={anchor} font-size={size} class:active={active.includes(path)}>{name}</text>
  {/each}
</svg>
{#each guardLabels as { text, x, y } (`${x} ${y}`)}
  <span class="guard" title="The guard that selected this transition" style:left={`${x}px`} style:top={`${y}px`}
    >{text}</span
  >
{/each}
{#each placedTimers as { position, timer } (timer.key)}
  <div
    class="timer"
    title="after {timer.name}"
    style:left={`${position.x}px`}
    style:top={`${position.y}px`}
    style:width={`${position.width}px`}
    style:height={`${position.height}px`}
  >
    <span class="line">
      {#if timer.remainingFraction !== undefined}
        <i style:transform={`scaleX(${timer.remainingFraction})`}></i>
      {/if}
    </span>
    <span class="text">{timerText(timer)}</span>
  </div>
{/each}

<style>
svg.names {
  top: 0;
  left: 0;
  pointer-events: none;
}

text {
  fill: var(--ink);
  font-weight: 600;
}

.active {
  fill: var(--accent);
}

.guard {
  position: absolute;
  padding: 0 6px;
  border: 1px solid var(--active);
  border-radius: 8px;
  background: var(--accent-ground);
  color: var(--accent);
  font-size: 12px;
  line-height: 16px;
  white-space: nowrap;
  pointer-events: none;
  translate: -50% 0;
}

.timer {
  position: absolute;
  pointer-events: none;
}

.line {
  position: absolute;
  inset: auto 8px 1px;
  overflow: hidden;
  height: 3px;
  border-radius: 2px;
}

i {
  display: block;
  height: 100%;
  background: var(--warn);
  transform-origin: 0 0;
  transition: transform 0.1s linear;
}

/* The time overhangs a corner, because edges attach to the middle of a state. */
.text {
  position: absolute;
  top: -10px;
  left: calc(100% - 18px);
  padding: 0 5px;
  border: 1px solid var(--warn);
  border-radius: 8px;
  background: var(--raised);
  color: var(--warn);
  font-size: 12px;
  line-height: 14px;
  white-space: nowrap;
}
</style>
