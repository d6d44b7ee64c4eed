/** Identifies the actors that block the main event loop, by timing each dispatch (the handling of one event). */

import type { Clock } from '../../timing/clock.ts';
import { busyThresholdMs } from '../clock/busyThreshold.ts';
import type { Log } from '../world/world.ts';

/** Each combination of actor and event is logged at most once in this period. */
const logIntervalMs = 10_000;
/** Maximum number of actor and event combinations that are tracked for rate limiting. */
const rateLimitKeysMax = 1_000;

/**
 * Logs inline actors that block the event loop, as the watchdog does for threads and processes. It reads the clock
 * twice per dispatch, so it is enabled only for systems with a logger.
 */
export class SlowDispatchMonitor {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #lastLoggedMs = new Map<string, number>();
  /**
   * The total duration of all slow dispatches so far. Measurements exclude it, so that an outer dispatch is not blamed
   * for a slow dispatch nested inside it.
   */
  #reportedBlockedMs = 0;

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /** Marks the start of a dispatch. Pass the result to `ends`. */
  begins(): number {
    return this.#clock.elapsed() - this.#reportedBlockedMs;
  }

  /** Marks the end of a dispatch, and logs the dispatch if it blocked the event loop for too long. */
  ends(startMs: number, actor: string, state: string, event: { readonly type: string } | undefined): void {
    const blockedMs = this.#clock.elapsed() - this.#reportedBlockedMs - startMs;
    if (blockedMs <= busyThresholdMs) return;
    this.#reportedBlockedMs += blockedMs;
    const logFields = { actor, state, event: event?.type ?? '' };
    const reason = `${actor} ${logFields.event}`.trimEnd();
    const nowMs = this.#clock.elapsed();
    if (nowMs - (this.#lastLoggedMs.get(reason) ?? -Infinity) < logIntervalMs) return;
    if (this.#lastLoggedMs.size >= rateLimitKeysMax) this.#lastLoggedMs.clear();
    this.#lastLoggedMs.set(reason, nowMs);
    this.#log.warn('loop_busy', { reason, ...logFields, lateMs: Math.round(blockedMs) });
  }
}
