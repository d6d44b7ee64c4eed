/**
 * Corrects stored timers for clock skew. Timers in a record are wall-clock times, and the writer's clock may have been
 * hours off. Each write therefore carries the writer's time, the server stores its own time beside it, and the next
 * reader corrects the timers by the difference.
 */
import type { Clock } from '../../timing/clock.ts';
import type { MessageHeaders, StoredMessage } from '../broker.ts';
import { dueHeader } from './layout.ts';
import { originalStoredMs } from './space/secureErasure.ts';

/** The writer's wall-clock time, in Unix milliseconds. */
const clockHeader = 'Isochron-Clock';
/**
 * This header holds the writer's id and the offset between its wall clock and its monotonic clock. A process that reads
 * its own record uses only this header, so that a jump of the server's clock cannot shift its timers.
 */
const clockOffsetHeader = 'Isochron-Own-Clock';

/** The parts of a message that tell when it was written. */
export type Timestamp = Pick<StoredMessage, 'header' | 'storedMs'>;

/** Copies a message's timestamps, so that its payload can be garbage-collected. */
export const copyTimestamp = (message: StoredMessage): Timestamp => {
  const headers: MessageHeaders = Object.fromEntries(
    [clockHeader, clockOffsetHeader].map((name) => [name, message.header(name) ?? '']),
  );
  return { storedMs: originalStoredMs(message), header: (name) => headers[name] || undefined };
};

export class ClockSkewCorrector {
  readonly #clock: Clock;
  readonly #claimId: string;

  constructor(clock: Clock, claimId: string) {
    this.#clock = clock;
    this.#claimId = claimId;
  }

  /** @param aheadMs how far the clock that set the timers was ahead of this one */
  clockHeaders(aheadMs = 0): MessageHeaders {
    const nowMs = this.#clock.now() + aheadMs;
    return {
      [clockHeader]: String(Math.round(nowMs)),
      [clockOffsetHeader]: `${this.#claimId} ${Math.round(nowMs - this.#clock.elapsed())}`,
    };
  }

  recordHeaders(dueMs: number | undefined, aheadMs = 0): MessageHeaders | undefined {
    return dueMs === undefined ? undefined : { [dueHeader]: String(Math.ceil(dueMs)), ...this.clockHeaders(aheadMs) };
  }

  /**
   * Returns how far the writer's clock was ahead of this clock. Returns 0 without clock headers, as in records of
   * release 0.3.
   */
  writerClockAheadMs(message: Timestamp): number {
    const [writer, writerOffsetMs] = message.header(clockOffsetHeader)?.split(' ') ?? [];
    if (writer === this.#claimId) return Number(writerOffsetMs) - (this.#clock.now() - this.#clock.elapsed());
    const aheadMs = Number(message.header(clockHeader)) - originalStoredMs(message);
    return Number.isFinite(aheadMs) ? aheadMs : 0;
  }
}
