/**
 * The server's wall clock, estimated with Cristian's algorithm. All processes use it for timers and schedules, because
 * the clock of one machine may be hours off. The server stamps each message with its time, so a process that writes a
 * message and reads it back knows that time to within one round trip.
 */
import type { Clock } from '../../../timing/clock.ts';
import { atEndOfTurn } from '../../../timing/waiting.ts';
import type { Stream } from '../../broker.ts';
import { outdatedError, readUntilCurrent } from '../provenRead.ts';
import { hasLeaderLease } from './leaderLease.ts';

export class ServerClock implements Clock {
  readonly #clock: Clock;
  /** The server's time minus this process's monotonic time. */
  #offsetMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Times a write, and adjusts the estimate by the smallest amount that makes it consistent with the write's timestamp.
   * Every claim of a shard needs this measurement, because an owner with a wrong estimate shifts the timers it inherits.
   * @returns the sequence number of the write
   * @throws BrokerError
   */
  async measure(stream: Stream, write: () => Promise<number>): Promise<number> {
    const sentMs = this.elapsed();
    const seq = await write();
    const ackedMs = this.elapsed();
    // If the message has been replaced, a later one gives a less precise time. Only a stale replica has neither.
    const read = async () => (await stream.get(seq)) ?? stream.next(seq - 1, '>');
    const message = await readUntilCurrent(this, read, (result) => result !== undefined);
    if (message === undefined) throw outdatedError();
    this.#adjust(message.storedMs, sentMs, message.seq === seq ? ackedMs : this.elapsed());
    return seq;
  }

  /**
   * Measures without a write, and returns whether that was possible. Only the current leader's time counts, because
   * it stamps the messages.
   * @throws BrokerError
   */
  async measureByRead(stream: Stream): Promise<boolean> {
    const sentMs = this.elapsed();
    const state = await stream.state();
    if (state.serverTimeMs === undefined || !hasLeaderLease(state)) return false;
    this.#adjust(state.serverTimeMs, sentMs, this.elapsed());
    return true;
  }

  #adjust(serverTimeMs: number, sentMs: number, repliedMs: number): void {
    this.#offsetMs = Math.min(Math.max(this.now() - this.elapsed(), serverTimeMs - repliedMs), serverTimeMs - sentMs);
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
