/**
 * Limits concurrent wake-ups. After a start, thousands of actors may be due at once, and their reads would time out.
 * Actors that their timers leave with a task cannot be evicted, so wake-ups also slow down while memory is short.
 */
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { Fifo } from '../../base/fifo.ts';
import type { MemoryBudget } from './memoryBudget.ts';

const concurrentWakesMax = 128;
/** Wake-ups never stop completely, because the busy actors may be waiting for one of them. */
const throttledIntervalMs = 100;

/** It never rejects. */
type WakeStep = () => Promise<void> | void;

export class WakeQueue {
  readonly #clock: Clock;
  readonly #budget: Pick<MemoryBudget, 'isOverrun'>;
  readonly #steps = new Fifo<WakeStep>();
  #runningCount = 0;

  constructor(clock: Clock, budget: Pick<MemoryBudget, 'isOverrun'>) {
    this.#clock = clock;
    this.#budget = budget;
  }

  add(step: WakeStep): void {
    this.#steps.put(step);
    this.#startSteps();
  }

  #startSteps(): void {
    while (this.#runningCount < (this.#budget.isOverrun ? 1 : concurrentWakesMax)) {
      const step = this.#steps.take();
      if (step === undefined) return;
      void this.#run(step);
    }
  }

  async #run(step: WakeStep): Promise<void> {
    this.#runningCount++;
    await step();
    if (this.#budget.isOverrun) await delay(this.#clock, throttledIntervalMs);
    this.#runningCount--;
    this.#startSteps();
  }
}
