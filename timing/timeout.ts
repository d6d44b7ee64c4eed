/** A restartable timer. */
import type { Clock, Timer } from './clock.ts';

/** Holds at most one pending timer, so that its owner needs no handle and can cancel it at any time. */
export class Timeout {
  readonly #clock: Pick<Clock, 'after' | 'cancel'>;
  #timer: Timer | undefined;

  constructor(clock: Pick<Clock, 'after' | 'cancel'>) {
    this.#clock = clock;
  }

  get isPending(): boolean {
    return this.#timer !== undefined;
  }

  /** Calls `run` after `delayMs`, replacing any pending call. */
  start(delayMs: number, run: () => void): void {
    this.cancel();
    this.#timer = this.#clock.after(delayMs, () => {
      this.#timer = undefined;
      run();
    });
  }

  cancel(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer);
    this.#timer = undefined;
  }
}
