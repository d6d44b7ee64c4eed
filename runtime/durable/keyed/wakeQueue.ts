/** Limits concurrent wake-ups. After a start, thousands of actors may be due at once, and their reads would time out. */
import { Fifo } from '../../base/fifo.ts';

const concurrentWakesMax = 128;

/** It never rejects. */
type WakeStep = () => Promise<void> | void;

export class WakeQueue {
  readonly #steps = new Fifo<WakeStep>();
  #runningCount = 0;

  add(step: WakeStep): void {
    this.#steps.put(step);
    if (this.#runningCount < concurrentWakesMax) void this.#runSteps();
  }

  async #runSteps(): Promise<void> {
    this.#runningCount++;
    for (let step = this.#steps.take(); step !== undefined; step = this.#steps.take()) await step();
    this.#runningCount--;
  }
}
