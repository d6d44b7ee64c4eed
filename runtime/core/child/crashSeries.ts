/**
 * Detects a crash loop, including one that is too slow to exhaust a supervisor's restart budget. All times are
 * monotonic.
 */
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { describeExit, type ExitReason } from './exitReason.ts';

/** A series of this many crashes is a loop. */
const loopCrashesMin = 5;
/** Crashes that are further apart than this are unrelated. */
const gapMaxMs = 600_000;
/** A loop has ended once the actor has not crashed for this long, and for twice the last interval between crashes. */
const recoveryMinMs = 60_000;

export interface CrashSeries {
  readonly count: number;
  readonly firstMs: number;
  readonly lastMs: number;
  /** When the actor counts as recovered, unless it crashes again. */
  readonly recoveredMs: number;
  readonly reason: ExitReason;
  readonly key?: string;
  /** Whether the child has never got as far as running. A successful start then ends the series. */
  readonly hasOnlyFailedStarts: boolean;
}

export const isLoop = (series: CrashSeries, nowMs: number): boolean =>
  series.count >= loopCrashesMin && nowMs < series.recoveredMs;

/** Adds a crash to a series, or begins a new one. */
export const withCrash = (
  series: CrashSeries | undefined,
  reason: ExitReason,
  nowMs: number,
  isFailedStart = false,
): CrashSeries => {
  const isContinued = series !== undefined && nowMs - series.lastMs <= gapMaxMs;
  const { count, firstMs, lastMs } = isContinued ? series : { count: 0, firstMs: nowMs, lastMs: nowMs };
  const recoveredMs = nowMs + Math.max(recoveryMinMs, 2 * (nowMs - lastMs));
  const hasOnlyFailedStarts = isFailedStart && (!isContinued || series.hasOnlyFailedStarts);
  return { count: count + 1, firstMs, lastMs: nowMs, recoveredMs, reason, hasOnlyFailedStarts };
};

/** Returns the field of a tree node, if the series is a loop now. */
export const describeLoop = (series: CrashSeries | undefined, nowMs: number): Pick<TreeNode, 'crashLoop'> => {
  if (series === undefined || !isLoop(series, nowMs)) return {};
  const { count, firstMs, reason, key } = series;
  const durationMs = Math.round(nowMs - firstMs);
  return { crashLoop: { count, durationMs, detail: describeExit(reason), ...(key !== undefined && { key }) } };
};
