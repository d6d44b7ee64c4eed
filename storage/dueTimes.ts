/**
 * The rules that all stores share for due times, at which actors must next be activated.
 *
 * A *queue position* is a special due time. It says that the actor has work to do as soon as a worker is free, and orders
 * it among other such actors. Positions are times between 1971 and 1979, which neither a correct nor an unset clock
 * shows.
 */

/** The due times above `afterMs`, up to and including `untilMs`. */
export interface DueRange {
  /** Undefined in a first scan, which also returns all queue positions. */
  readonly afterMs: number | undefined;
  readonly untilMs: number;
}

export const allDueTimes: DueRange = { afterMs: undefined, untilMs: Number.POSITIVE_INFINITY };

export const dueScanIntervalMs = 30_000;
/** How far ahead a scan reads. Two intervals ensure that no due time is missed if the next scan is late. */
export const dueLookAheadMs = 2 * dueScanIntervalMs;

/** After a long downtime, overdue times are read in batches of about this size. */
export const dueBatchSize = 1_000;

export const queuePositions = { min: 5e10, max: 3e11 } as const;

export const isQueuePosition = (dueMs: number): boolean => dueMs >= queuePositions.min && dueMs <= queuePositions.max;

export const isInRange = (dueMs: number, { afterMs, untilMs }: DueRange): boolean =>
  afterMs === undefined ? dueMs <= untilMs || isQueuePosition(dueMs) : dueMs > afterMs && dueMs <= untilMs;

/** Converts a due time from a clock that was ahead by `aheadMs`. Queue positions and 0 (at once) depend on no clock. */
export const correctDueMs = (dueMs: number, aheadMs: number): number =>
  dueMs === 0 || isQueuePosition(dueMs) ? dueMs : dueMs - aheadMs;
