/** Computes the ticks of a time axis. */
import { timeOfDay } from '../text.ts';

const secondMs = 1_000;
const minuteMs = 60_000;
const tickIntervalsMs = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600].map((seconds) => seconds * secondMs);
/** The minimum distance between ticks, in pixels, so that labels do not overlap. */
const tickSpacingMin = 92;

export interface Axis {
  readonly startMs: number;
  readonly endMs: number;
}

export interface Tick {
  readonly atMs: number;
  /** The position along the axis, from 0 to 1. */
  readonly fraction: number;
  readonly text: string;
}

/** Places ticks at round seconds or minutes, far enough apart for their labels. */
export const computeTicks = ({ startMs, endMs }: Axis, width: number): readonly Tick[] => {
  const lengthMs = endMs - startMs;
  const stepMs = tickIntervalsMs.find((step) => (step / lengthMs) * width >= tickSpacingMin) ?? lengthMs;
  const first = Math.ceil(startMs / stepMs) * stepMs;
  const count = Math.max(0, Math.floor((endMs - first) / stepMs) + 1);
  return Array.from({ length: count }, (_, i) => {
    const atMs = first + i * stepMs;
    const text = timeOfDay(atMs);
    return { atMs, fraction: (atMs - startMs) / lengthMs, text: stepMs < minuteMs ? text : text.slice(0, -3) };
  });
};
