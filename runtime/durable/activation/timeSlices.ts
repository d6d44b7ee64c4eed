/**
 * Cooperative scheduling for the activations of one definition. One commit can release the next batches of thousands of
 * actors, and running them all in the same event-loop turn would block timers, heartbeats and health checks for seconds.
 */

import type { Clock } from '../../../timing/clock.ts';
import { Fifo } from '../../base/fifo.ts';

/** Once the activations have run for this long in one event-loop turn, further batches wait for the next turn. */
const sliceMs = 50;

export class TimeSlices {
  readonly #clock: Pick<Clock, 'elapsed' | 'immediate'>;
  readonly #waiters = new Fifo<() => void>();
  /** When the current slice ends. Undefined until an activation runs in the current event-loop turn. */
  #sliceEndMs: number | undefined;

  constructor(clock: Pick<Clock, 'elapsed' | 'immediate'>) {
    this.#clock = clock;
  }

  /** Returns undefined if the caller may run now, and otherwise a promise that resolves in a later turn. */
  enter(): Promise<void> | undefined {
    // A virtual clock has no `immediate` and does not advance while an actor runs, so it needs no time slicing.
    if (this.#clock.immediate === undefined || (this.#waiters.size === 0 && this.#hasTimeLeft())) return undefined;
    return new Promise((resolve) => this.#waiters.put(resolve));
  }

  #hasTimeLeft(): boolean {
    const nowMs = this.#clock.elapsed();
    if (this.#sliceEndMs === undefined) {
      this.#sliceEndMs = nowMs + sliceMs;
      this.#clock.immediate?.(() => void this.#runNextSlice());
    }
    return nowMs < this.#sliceEndMs;
  }

  async #runNextSlice(): Promise<void> {
    this.#sliceEndMs = undefined;
    while (this.#waiters.size > 0 && this.#hasTimeLeft()) {
      this.#waiters.take()?.();
      // Yield, so that the resumed activation runs before the time is checked again.
      await undefined;
    }
  }
}
