/** The clock interface. `runtime/clock/` implements it in real and in virtual time. */

/** A handle for a pending timer. Only the `Clock` that created it can cancel it. */
export type Timer = object;

/**
 * The source of time and timers. Use it instead of `Date` and `setTimeout`, so that your code also runs in virtual
 * time.
 */
export interface Clock {
  /** Returns the wall-clock time in Unix milliseconds, possibly with a fraction. It jumps when the clock is set. */
  now(): number;
  /** Returns monotonic milliseconds since an arbitrary origin. */
  elapsed(): number;
  /**
   * Calls `run` once after `delayMs`.
   * @throws RangeError if `delayMs` is not a finite number ≥ 0, because a NaN delay would fire immediately and cause a
   * busy loop
   */
  after(delayMs: number, run: () => void): Timer;
  /** Cancels a timer that `after` returned. */
  cancel(timer: Timer): void;
  /** Calls `run` after the current synchronous code and before any later timer. */
  soon(run: () => void): void;
  /** @internal Use `atEndOfTurn` (timing/waiting.ts). */
  immediate?(run: () => void): void;
}
