/**
 * The time limits that keep a retried call to a durable actor from being handled twice. The receiver's deduplication
 * entry for a call, its *evidence*, must outlive every retry of that call:
 *
 * - A sender sends a call only within `retryWindowMs` of its first attempt, even if it was paused in between.
 * - A receiver keeps the evidence until it is certainly `evidenceLifetimeMs` old, even if the actor is deleted.
 *
 * Each side measures a duration on its own clock, so their clocks need not agree. Outbox events are retried without a
 * limit, and `senderSweep.ts` decides about their evidence.
 */
import type { Ownership } from '../../../storage/actorStorage.ts';
import type { Clock } from '../../../timing/clock.ts';

const retryWindowMs = 30_000;
/** The time beyond the retry window covers the last attempt's way to the receiver. */
export const evidenceLifetimeMs = 2 * retryWindowMs;

export class RetryWindow {
  readonly #clock: Clock;
  #openedAtMs = 0;
  #openedElapsedMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The wall clock counts too, because the monotonic clock stops while a computer is suspended. */
  get hasClosed(): boolean {
    if (this.#openedElapsedMs === undefined) return false;
    return (
      Math.max(this.#clock.elapsed() - this.#openedElapsedMs, this.#clock.now() - this.#openedAtMs) > retryWindowMs
    );
  }

  /** Returns whether an attempt may be sent. Call it at the last moment, because the first call opens the window. */
  admitAttempt(): boolean {
    if (this.#openedElapsedMs !== undefined) return !this.hasClosed;
    this.#openedElapsedMs = this.#clock.elapsed();
    this.#openedAtMs = this.#clock.now();
    return true;
  }
}

const clockJumpMinMs = 1_000;

/** Dates evidence, and tells its age without trusting the clock of an earlier owner or a clock that has jumped. */
export class EvidenceClock {
  readonly #clock: Clock;
  /** The wall clock minus the monotonic clock at the last reading. It starts as NaN, which counts as a jump. */
  #offsetMs = Number.NaN;
  /** The monotonic time since which this process has seen the wall clock run without a jump. */
  #steadySinceMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.now();
  }

  now(): number {
    const nowMs = this.#clock.now();
    const elapsedMs = this.#clock.elapsed();
    if (!(Math.abs(nowMs - elapsedMs - this.#offsetMs) < clockJumpMinMs)) this.#steadySinceMs = elapsedMs;
    this.#offsetMs = nowMs - elapsedMs;
    return nowMs;
  }

  /**
   * Returns a lower bound for the age of a timestamp. Either it is from the steady period and can be trusted, or it is
   * older than that period.
   */
  minimumAgeMs(atMs: number): number {
    const ageMs = this.now() - atMs;
    const steadyMs = this.#clock.elapsed() - this.#steadySinceMs;
    return ageMs < -clockJumpMinMs ? steadyMs : Math.min(Math.max(ageMs, 0), steadyMs);
  }
}

const evidenceClocks = new WeakMap<Ownership, EvidenceClock>();

/** Returns the clock that all records of one ownership period share. */
export const evidenceClockOf = (ownership: Ownership): EvidenceClock => {
  let clock = evidenceClocks.get(ownership);
  if (clock === undefined) {
    clock = new EvidenceClock(ownership.clock);
    evidenceClocks.set(ownership, clock);
  }
  return clock;
};
