/**
 * Cooperative scheduling for the durable actors of one process. One commit can release the next batches of thousands of
 * actors, and thousands of timers can be due together. Running them all in the same event-loop turn would block the
 * application, heartbeats and health checks for seconds.
 */

import type { Clock } from '../../../timing/clock.ts';
import { Fifo } from '../../base/fifo.ts';
import { areTimersFake } from '../../clock/realTimers.ts';
import type { TimeSlicing } from '../../core/instance/scope.ts';

/** A turn can contain the end of one slice, the commit of its work and the whole of the next slice. */
const defaultSliceMs = 15;

type SliceClock = Pick<Clock, 'elapsed' | 'immediate'>;

export class TimeSlices implements TimeSlicing {
  readonly #clock: SliceClock;
  readonly #sliceMs: number;
  readonly #newWork = new Fifo<() => void>();
  readonly #startedWork = new Fifo<() => void>();
  /** When the current slice ends. Undefined until some work runs in the current event-loop turn. */
  #sliceEndMs: number | undefined;
  #lastServed = this.#newWork;

  constructor(clock: SliceClock, sliceMs = defaultSliceMs) {
    this.#clock = clock;
    this.#sliceMs = sliceMs;
  }

  /** Returns undefined if new work may run now, and otherwise a promise that resolves in a later turn. */
  enter(): Promise<void> | undefined {
    return this.#waitIn(this.#newWork);
  }

  /** Like `enter`, for work that already occupies memory or is already late. It does not queue behind new work. */
  resume(): Promise<void> | undefined {
    return this.#waitIn(this.#startedWork);
  }

  #waitIn(queue: Fifo<() => void>): Promise<void> | undefined {
    if (queue.size === 0 && this.hasTimeLeft()) return undefined;
    return new Promise((resolve) => queue.put(resolve));
  }

  /** Virtual time and fake timers do not advance while an actor runs, so they need no time slicing. */
  hasTimeLeft(): boolean {
    if (this.#clock.immediate === undefined) return true;
    const nowMs = this.#clock.elapsed();
    if (this.#sliceEndMs === undefined) {
      this.#sliceEndMs = nowMs + this.#sliceMs;
      this.#clock.immediate(() => void this.#runNextSlice());
    }
    return nowMs < this.#sliceEndMs || areTimersFake();
  }

  async #runNextSlice(): Promise<void> {
    this.#sliceEndMs = undefined;
    while (this.#newWork.size + this.#startedWork.size > 0 && this.hasTimeLeft()) {
      // The queues alternate, so that neither can starve the other.
      this.#lastServed = this.#lastServed === this.#newWork ? this.#startedWork : this.#newWork;
      this.#lastServed.take()?.();
      // Yield, so that the resumed work runs before the time is checked again.
      await undefined;
    }
  }
}

const slicesByClock = new WeakMap<SliceClock, TimeSlices>();

/** Returns the instance that all definitions of a process share, because they share its event loop. */
export const getTimeSlices = (clock: SliceClock): TimeSlices => {
  const slices = slicesByClock.get(clock) ?? new TimeSlices(clock);
  slicesByClock.set(clock, slices);
  return slices;
};
