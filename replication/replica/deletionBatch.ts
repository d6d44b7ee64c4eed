/**
 * Debounces local deletions, so that the mass-deletion guard evaluates one `rm -r` as a whole. Its first part would look
 * harmless on its own. Trade-off: every deletion reaches the other replicas two seconds later.
 */
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import type { ChangeDate } from '../messages/lifetime.ts';

/** A batch is complete once no file has been deleted for this long. */
const deletionPauseMs = 2_000;
/** Maximum age of a batch, so that an application that keeps deleting files cannot delay all deletions forever. */
const batchAgeMaxMs = 60_000;

export class DeletionBatch {
  /** The missing paths, with the dates at which they were first found missing. */
  readonly dates = new Map<string, ChangeDate>();
  /** When the current series of deletions began, on the monotonic clock. A long series spans several batches. */
  seriesStartMs = 0;
  readonly #clock: Clock;
  readonly #timer: Timeout;
  readonly #requestScan: () => void;
  #firstMs = Number.NEGATIVE_INFINITY;
  #lastMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, requestScan: () => void) {
    this.#clock = clock;
    this.#timer = new Timeout(clock);
    this.#requestScan = requestScan;
  }

  /** The time until the batch is complete, or 0 if it is complete or empty. */
  get remainingMs(): number {
    const endMs = Math.min(this.#lastMs + deletionPauseMs, this.#firstMs + batchAgeMaxMs);
    return this.dates.size === 0 ? 0 : Math.max(0, endMs - this.#clock.elapsed());
  }

  add(paths: Iterable<string>, dateChange: (path: string) => ChangeDate): void {
    const newPaths = [...paths].filter((path) => !this.dates.has(path));
    if (newPaths.length === 0) return;
    const nowMs = this.#clock.elapsed();
    if (this.dates.size === 0) {
      const wasCutShort = this.#lastMs + deletionPauseMs > this.#firstMs + batchAgeMaxMs;
      if (!wasCutShort || nowMs > this.#lastMs + batchAgeMaxMs) this.seriesStartMs = nowMs;
      this.#firstMs = nowMs;
    }
    this.#lastMs = nowMs;
    for (const path of newPaths) this.dates.set(path, dateChange(path));
  }

  scheduleScan(): void {
    this.#timer.start(this.remainingMs, this.#requestScan);
  }
}
