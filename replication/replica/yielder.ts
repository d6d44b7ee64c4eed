/** Cooperative multitasking for scans and transfers, which share one thread with the other actors. */

import { setMaxListeners } from 'node:events';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';

/** Default interval at which long loops yield to the event loop, in ms. */
const yieldIntervalMs = 25;

/** Cooperative yielding for long loops that must not block the event loop. */
export class Yielder {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #intervalMs: number;
  #lastYieldMs: number;

  /** @param intervalMs maximum time between yields */
  constructor(clock: Clock, signal: AbortSignal, intervalMs = yieldIntervalMs) {
    // All the files of a batch may wait on this signal at once, which is not a leak.
    setMaxListeners(0, signal);
    this.#clock = clock;
    this.#signal = signal;
    this.#intervalMs = intervalMs;
    this.#lastYieldMs = clock.elapsed();
  }

  /**
   * Yields if the interval has elapsed. Call it after each unit of work.
   * @throws the signal's abort reason
   */
  async yieldIfDue(): Promise<void> {
    this.#signal.throwIfAborted();
    if (this.#clock.elapsed() - this.#lastYieldMs < this.#intervalMs) return;
    await delay(this.#clock, 0, this.#signal);
    this.#lastYieldMs = this.#clock.elapsed();
  }
}
