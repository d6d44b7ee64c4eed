/**
 * A stream leader that was cut off and replaced answers reads again when it returns, until it receives its successor's
 * first heartbeat. The client takes whichever reply arrives first, so a read may return outdated data during that time.
 * This file is the fallback for servers that cannot give the proofs of `provenRead.ts`, and it depends on timing.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { Broker, StoredMessage, Stream } from '../broker.ts';
import { dueHeader } from './layout.ts';
import { outdatedError } from './provenRead.ts';

/** The heartbeat interval of a stream leader. */
export const stepDownMs = 1_000;
/** An isolated leader steps down by itself within 20 seconds. */
export const deposedMaxMs = 22_000;

/** From this share of its limit onwards, a log is trimmed without waiting for an absent replica. */
const urgentFill = 3 / 4;
/** The number of recently written records whose sequence numbers are remembered. */
const recentSeqsMax = 256;

interface ReadContext {
  readonly broker: Pick<Broker, 'provesReads'>;
  readonly clock: Clock;
}

/** Waits until a deposed leader has stepped down, before a read that looks outdated is repeated. */
export const outwaitDeposedLeader = async ({ broker, clock }: ReadContext): Promise<void> => {
  if (!broker.provesReads) await delay(clock, stepDownMs);
};

/** Accepts a result that is older than what the caller has already seen only after a deposed leader has stepped down. */
export const rereadIfOutdated = async <T>(
  context: ReadContext,
  read: () => Promise<T>,
  isOutdated: (result: T) => boolean,
): Promise<T> => {
  const result = await read();
  if (!isOutdated(result)) return result;
  await outwaitDeposedLeader(context);
  return read();
};

/** Protects the checkpointed records of one shard where reads cannot be proven. */
export class UnprovenRecords {
  readonly #stream: Stream;
  readonly #context: ReadContext;
  readonly #checkCurrent: () => Promise<unknown>;
  #failedChecks = 0;
  #urgentCount = 0;
  /** When a replica of the record stream was first seen to be absent. */
  #absentSinceMs: number | undefined;

  /** @param checkCurrent rejects if the server lacks a checkpoint that it has acknowledged */
  constructor(stream: Stream, context: ReadContext, checkCurrent: () => Promise<unknown>) {
    this.#stream = stream;
    this.#context = context;
    this.#checkCurrent = checkCurrent;
  }

  async read(subject: string, knownSeq = 0): Promise<StoredMessage | undefined> {
    const failedChecks = this.#failedChecks;
    const read = () => this.#stream.last(subject);
    const message = await rereadIfOutdated(this.#context, read, (candidate) => (candidate?.seq ?? 0) < knownSeq);
    await this.#checkCurrent().catch((error: unknown) => {
      this.#failedChecks++;
      throw error;
    });
    // The stream may have been restored between the read and its own check.
    if (this.#failedChecks > failedChecks) throw outdatedError();
    return message;
  }

  /** Runs a checkpoint for which another operation is waiting. */
  withoutWaiting(checkpoint: () => Promise<void>): Promise<void> {
    this.#urgentCount++;
    return checkpoint().finally(() => this.#urgentCount--);
  }

  /** An absent replica may be a deposed leader. Until it has stepped down, changes stay in the log and take precedence. */
  async awaitStepDown(savedSeq: number, log: { readonly fill: number }, isWanted: () => boolean): Promise<void> {
    const { broker, clock } = this.#context;
    while (!broker.provesReads && isWanted() && this.#urgentCount === 0 && log.fill < urgentFill) {
      const { hasAbsentReplica, lastSeq } = await this.#stream.state();
      if (hasAbsentReplica !== true && lastSeq >= savedSeq) {
        this.#absentSinceMs = undefined;
        return;
      }
      this.#absentSinceMs ??= clock.elapsed();
      if (clock.elapsed() >= this.#absentSinceMs + deposedMaxMs) return;
      await delay(clock, stepDownMs / 2);
    }
  }
}

/**
 * Protects a shard of the stream-per-shard layout. Its reads are checked where that is free, and for records with a due
 * time, because their outbox events and tasks take effect before any write could reveal that they are outdated.
 */
export class UnprovenStream {
  readonly #stream: Stream;
  readonly #onOutdated: () => Promise<unknown>;
  /** The sequence numbers of the records that were written last, by subject and oldest first. */
  readonly #recentSeqs = new Map<string, number>();

  constructor(stream: Stream, onOutdated: () => Promise<unknown>) {
    this.#stream = stream;
    this.#onOutdated = onOutdated;
  }

  /** @param seq undefined for a deletion, whose tombstone a compaction may remove */
  noteWritten(subject: string, seq: number | undefined): void {
    this.#recentSeqs.delete(subject);
    if (seq !== undefined) this.#recentSeqs.set(subject, seq);
    if (this.#recentSeqs.size > recentSeqsMax) this.#recentSeqs.delete(this.#recentSeqs.keys().next().value ?? '');
  }

  /** @param lastSeq the owner's last write */
  async read(subject: string, lastSeq: number): Promise<StoredMessage | undefined> {
    const stream = this.#stream;
    const writtenSeq = this.#recentSeqs.get(subject);
    const message = await stream.last(subject);
    if (writtenSeq !== undefined) {
      if ((message?.seq ?? 0) >= writtenSeq) return message;
    } else if (message?.header(dueHeader) === undefined) return message;
    else if ((await stream.state()).lastSeq >= lastSeq && (await stream.last(subject))?.seq === message.seq)
      return message;
    await this.#onOutdated();
    throw outdatedError();
  }
}
