/**
 * Guards against stale reads from a deposed leader. A stream leader that was partitioned and replaced answers reads
 * again when it returns, until it receives its successor's first heartbeat. The client takes whichever reply arrives
 * first, so a read may return outdated data during that time. This file is the fallback for servers that cannot give
 * the proofs of `provenRead.ts`, and it depends on timing.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { Broker, StoredMessage, Stream } from '../broker.ts';
import { dueHeader } from './layout.ts';
import { outdatedError } from './provenRead.ts';

/**
 * A deposed leader steps down within this time after it reconnects, because its successor sends a heartbeat every
 * second.
 */
export const leaderStepDownMs = 1_000;
/** Maximum time for which a partitioned leader may still act as leader: the server's 20 seconds, plus a margin. */
export const staleLeaderMaxMs = 22_000;

/** Once a log has reached this fraction of its size limit, it is trimmed without waiting for an unreachable replica. */
const forcedTrimFillRatio = 3 / 4;
/** The number of recently written records whose sequence numbers are remembered. */
const recentSeqsMax = 256;

interface ReadContext {
  readonly broker: Pick<Broker, 'provesReads'>;
  readonly clock: Clock;
}

/** Waits until a deposed leader has stepped down, before a read that looks outdated is repeated. */
export const waitForLeaderStepDown = async ({ broker, clock }: ReadContext): Promise<void> => {
  if (!broker.provesReads) await delay(clock, leaderStepDownMs);
};

/** Reads a value. If it looks outdated, waits for any deposed leader to step down and returns a second read. */
export const rereadIfOutdated = async <T>(
  context: ReadContext,
  read: () => Promise<T>,
  isOutdated: (result: T) => boolean,
): Promise<T> => {
  const result = await read();
  if (!isOutdated(result)) return result;
  await waitForLeaderStepDown(context);
  return read();
};

/** Guards a shard's checkpointed records against stale reads, on servers that cannot prove that a read is current. */
export class StaleRecordGuard {
  readonly #stream: Stream;
  readonly #context: ReadContext;
  readonly #checkCurrent: () => Promise<unknown>;
  #failedChecks = 0;
  #urgentCheckpointCount = 0;
  /** When a replica of the record stream was first seen to be absent. */
  #absentSinceMs: number | undefined;

  /** @param checkCurrent rejects if the server lacks a checkpoint that it has acknowledged */
  constructor(stream: Stream, context: ReadContext, checkCurrent: () => Promise<unknown>) {
    this.#stream = stream;
    this.#context = context;
    this.#checkCurrent = checkCurrent;
  }

  /** Reads a subject's last message. It is read again if it is older than `knownSeq`, which an earlier access saw. */
  async read(subject: string, knownSeq = 0): Promise<StoredMessage | undefined> {
    const failedChecks = this.#failedChecks;
    const read = () => this.#stream.last(subject);
    const message = await rereadIfOutdated(this.#context, read, (candidate) => (candidate?.seq ?? 0) < knownSeq);
    await this.#checkCurrent().catch((error: unknown) => {
      this.#failedChecks++;
      throw error;
    });
    // Reject the read if a concurrent check failed: it may have seen a rolled-back stream that has since been restored.
    if (this.#failedChecks > failedChecks) throw outdatedError();
    return message;
  }

  /**
   * Runs a checkpoint during which `awaitStepDown` does not wait, because another operation is blocked on the
   * checkpoint.
   */
  runUrgently(checkpoint: () => Promise<void>): Promise<void> {
    this.#urgentCheckpointCount++;
    return checkpoint().finally(() => this.#urgentCheckpointCount--);
  }

  /**
   * Delays the trimming of the log while a replica is unreachable. That replica may be a deposed leader with stale
   * records, which are harmless as long as readers find the newer versions in the log.
   * @param savedSeq the end of the checkpoint, which has copied the log's changes to the record stream
   * @param log its `fill` is the log's size as a fraction of its limit
   */
  async awaitStepDown(savedSeq: number, log: { readonly fill: number }, isWanted: () => boolean): Promise<void> {
    const { broker, clock } = this.#context;
    while (!broker.provesReads && isWanted() && this.#urgentCheckpointCount === 0 && log.fill < forcedTrimFillRatio) {
      const { hasAbsentReplica, lastSeq } = await this.#stream.state();
      if (hasAbsentReplica !== true && lastSeq >= savedSeq) {
        this.#absentSinceMs = undefined;
        return;
      }
      this.#absentSinceMs ??= clock.elapsed();
      if (clock.elapsed() >= this.#absentSinceMs + staleLeaderMaxMs) return;
      await delay(clock, leaderStepDownMs / 2);
    }
  }
}

interface RecordWrite {
  readonly seq: number;
  /** A deleted record may have no message at all, because a compaction removes its tombstone. */
  readonly isDeletion: boolean;
}

/**
 * Guards a shard of the stream-per-shard layout against stale reads. Recently written records are compared with their
 * cached sequence numbers. Records with a due time are verified with extra reads, because their outbox events and tasks
 * run before any write could reveal that they are stale.
 */
export class StaleStreamGuard {
  readonly #stream: Stream;
  readonly #onOutdated: () => Promise<unknown>;
  /** The most recent writes of records, by subject and oldest first. */
  readonly #recentWrites = new Map<string, RecordWrite>();

  constructor(stream: Stream, onOutdated: () => Promise<unknown>) {
    this.#stream = stream;
    this.#onOutdated = onOutdated;
  }

  noteWritten(subject: string, write: RecordWrite): void {
    this.#recentWrites.delete(subject);
    this.#recentWrites.set(subject, write);
    if (this.#recentWrites.size > recentSeqsMax)
      this.#recentWrites.delete(this.#recentWrites.keys().next().value ?? '');
  }

  /**
   * Reads a subject's last message, and throws if it turns out to be stale.
   * @param lastSeq the sequence number of the owner's last write
   */
  async read(subject: string, lastSeq: number): Promise<StoredMessage | undefined> {
    const stream = this.#stream;
    const write = this.#recentWrites.get(subject);
    const message = await stream.last(subject);
    if (write === undefined) {
      if (message?.header(dueHeader) === undefined) return message;
      const hasLastWrite = (await stream.state()).lastSeq >= lastSeq;
      if (hasLastWrite && (await stream.last(subject))?.seq === message.seq) return message;
    } else if (message === undefined ? write.isDeletion : message.seq >= write.seq) return message;
    await this.#onOutdated();
    throw outdatedError();
  }
}
