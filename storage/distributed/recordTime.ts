/**
 * Corrects stored timers for clock skew. Timers in a record are wall-clock times, and the writer's clock may have been
 * hours off. Each write therefore carries the writer's time, the server stores its own time beside it, and the next
 * reader corrects the timers by the difference.
 *
 * A shard's clock follows the leader of the stream that it commits to. Another stream may be led by a server with a
 * different clock, so a message that is written to such a stream states the difference itself.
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

/** In a checkpoint, this header holds how far the clock that set the timers was ahead of the shard's clock. */
const aheadHeader = 'Isochron-Ahead';
/** The index of the log entry that a checkpointed record comes from. A migrated record has none. */
export const indexHeader = 'Isochron-Index';

/** The parts of a message that tell when it was written. */
export type Timestamp = Pick<StoredMessage, 'header' | 'storedMs'>;

/** Copies a message's timestamps, so that its payload can be garbage-collected. */
export const copyTimestamp = (message: StoredMessage): Timestamp => {
  const headers: MessageHeaders = Object.fromEntries(
    [clockHeader, clockOffsetHeader, aheadHeader, indexHeader].map((name) => [name, message.header(name) ?? '']),
  );
  return { storedMs: originalStoredMs(message), header: (name) => headers[name] || undefined };
};

/** Updates a write's time when it is resent. Otherwise, its delay would count as clock skew and postpone its timers. */
export const withAdvancedClock = (headers: MessageHeaders, delayMs: number): MessageHeaders =>
  headers[clockHeader] === undefined
    ? headers
    : { ...headers, [clockHeader]: String(Math.round(Number(headers[clockHeader]) + delayMs)) };

/** Writes and interprets the clock headers for one period of a shard's ownership, which `claimId` identifies. */
export class ClockSkewCorrector {
  readonly #clock: Clock;
  readonly #claimId: string;

  constructor(clock: Clock, claimId: string) {
    this.#clock = clock;
    this.#claimId = claimId;
  }

  /** The headers that state the writer's current time. `aheadMs` is added to this clock's time. */
  clockHeaders(aheadMs = 0): MessageHeaders {
    const nowMs = this.#clock.now() + aheadMs;
    return {
      [clockHeader]: String(Math.round(nowMs)),
      [clockOffsetHeader]: `${this.#claimId} ${Math.round(nowMs - this.#clock.elapsed())}`,
    };
  }

  /**
   * The headers of a message that a checkpoint writes to the record stream.
   * @param aheadMs how far the clock that set the timers was ahead of this one
   */
  checkpointHeaders(dueMs?: number, aheadMs = 0): MessageHeaders {
    return {
      ...(dueMs !== undefined && { [dueHeader]: String(Math.ceil(dueMs)) }),
      ...this.clockHeaders(aheadMs),
      [aheadHeader]: String(Math.round(aheadMs)),
    };
  }

  /** The wall clock minus the monotonic clock. It changes when the clock jumps. */
  get offsetMs(): number {
    return this.#clock.now() - this.#clock.elapsed();
  }

  /**
   * Returns how far the writer's clock was ahead of this clock. Returns 0 without clock headers, as in records of
   * release 0.3.
   */
  writerClockAheadMs(message: Timestamp): number {
    const [writer, writerOffsetMs] = message.header(clockOffsetHeader)?.split(' ') ?? [];
    if (writer === this.#claimId) return Number(writerOffsetMs) - this.offsetMs;
    const writtenMs = Number(message.header(clockHeader));
    // Checkpoints of releases up to 0.6 state no difference. Their writers followed the shard's clock too.
    const statedMs = message.header(aheadHeader) ?? (message.header(indexHeader) && 0);
    const aheadMs = statedMs === undefined ? writtenMs - originalStoredMs(message) : Number(statedMs);
    // A write cannot lie in the future. If it seems to, the server's clock has been set back since.
    return Number.isFinite(writtenMs) ? Math.max(aheadMs, writtenMs - this.#clock.now()) : 0;
  }
}
