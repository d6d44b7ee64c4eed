/**
 * The server's wall clock, estimated with Cristian's algorithm. All processes use it for timers and schedules, because
 * the clock of one machine may be hours off. The server stamps each message with its time, so a process that writes a
 * message and reads it back knows that time to within one round trip.
 */
import type { Clock } from '../../../timing/clock.ts';
import { atEndOfTurn } from '../../../timing/waiting.ts';

export class ServerClock implements Clock {
  readonly #clock: Clock;
  /** The server's time minus this process's monotonic time. */
  #offsetMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Adjusts the estimated offset by the smallest amount that makes it consistent with a new measurement.
   * @param storedMs the timestamp of a message that was sent after `sentMs` and acknowledged before `ackedMs`
   */
  measure(storedMs: number, sentMs: number, ackedMs: number): void {
    const min = storedMs - ackedMs;
    const max = storedMs - sentMs;
    this.#offsetMs = Math.min(Math.max(this.#offsetMs ?? (min + max) / 2, min), max);
  }

  now(): number {
    return this.#offsetMs === undefined ? this.#clock.now() : this.#offsetMs + this.#clock.elapsed();
  }

  elapsed(): number {
    return this.#clock.elapsed();
  }

  after(delayMs: number, run: () => void): object {
    return this.#clock.after(delayMs, run);
  }

  cancel(timer: object): void {
    this.#clock.cancel(timer);
  }

  soon(run: () => void): void {
    this.#clock.soon(run);
  }

  immediate(run: () => void): void {
    atEndOfTurn(this.#clock, run);
  }
}
