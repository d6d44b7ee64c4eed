/**
 * Reads and writes one shard's records (actor states) in the record stream, which has one subject for each record. The
 * writes come from checkpoints, which copy committed changes out of the shard's log.
 *
 * The log's fence does not cover these subjects, and a former owner's checkpoint may arrive at any time. Each write is
 * therefore a compare-and-set on a message that existed before the writer last proved its ownership. A later owner
 * replaces that message before it trims the log, after which the stale write fails.
 *
 * A compare-and-set on an empty subject would not be safe, because the subject is empty again after a compaction, and a
 * stale write would bring the record back. A new record therefore starts as an empty placeholder, which readers ignore.
 */
import {
  BrokerError,
  isBrokerFailure,
  type MessageHeaders,
  type Replacement,
  type StoredMessage,
  type Stream,
} from '../broker.ts';
import { inParallel } from '../distributed/readAll.ts';
import { indexHeader } from '../distributed/recordTime.ts';
import { tombstoneHeaders } from '../distributed/space/tombstones.ts';
import type { LoggedChange } from './logTail.ts';

export interface RecordVersion {
  readonly subject: string;
  /** The encoded record, or undefined if it was deleted. */
  readonly data: Uint8Array | undefined;
  readonly headers: () => MessageHeaders;
  /** Whether the log holds this version until the checkpoint ends. Only then may it be part of an atomic batch. */
  readonly isLogged?: boolean;
}

/** A version to write, with the sequence number of the message that it replaces. */
interface Write {
  readonly version: RecordVersion;
  readonly baseSeq: number;
}

/** Limits a checkpoint's concurrent writes, because commits share the connection and would queue up behind them. */
const concurrentWrites = { perSlot: 4, max: 32 };
/** The number of records whose sequence number is remembered, which saves a read in their next checkpoint. */
const cachedSeqsPerSlot = 1_024;
/**
 * Maximum attempts of a conflicting write. A few suffice, because each cause is transient: a stale cached sequence
 * number, a former owner's late write, or a secure erasure.
 */
const attemptsMax = 4;
/** An atomic batch has a fixed cost of several flushes. By default, a server accepts up to 1,000 messages in one. */
const atomicBatchLimits = { messagesMin: 8, messagesMax: 1_000, bytes: 1_000_000 };
/** One conflict fails a whole batch, so single writes follow after this many attempts. */
const batchedAttempts = 2;
const emptyPayload = new Uint8Array();

/** The assumed maximum size of a remnant: the small record that a deleted actor may leave behind. */
const remnantBytesMax = 4_000;

/**
 * Whether a change deletes a record, or may be the remnant of a deleted actor. Mistaking another small record for one
 * is harmless, because the log keeps every change until it is checkpointed.
 */
export const freesSpace = ({ data, entry }: LoggedChange): boolean =>
  data === undefined || (entry.deletedIndex === entry.index && data.length <= remnantBytesMax);

/** Reads a record, and must never return a stale version, because a commit based on it would overwrite newer state. */
type ReadCurrent = (subject: string, knownSeq?: number) => Promise<StoredMessage | undefined>;

/**
 * Runs the items in consecutive batches. Unlike in a sliding window, the requests of a batch share one socket write.
 */
const runInBatches = async <T>(
  items: readonly T[],
  size: number,
  run: (item: T) => Promise<unknown>,
): Promise<void> => {
  for (let offset = 0; offset < items.length; offset += size)
    await inParallel(items.slice(offset, offset + size), size, run);
};

function* splitIntoAtomicBatches(writes: readonly Write[]): Generator<readonly Write[]> {
  let batch: Write[] = [];
  let bytes = 0;
  for (const write of writes) {
    bytes += write.version.data?.length ?? 0;
    if (batch.push(write) < atomicBatchLimits.messagesMax && bytes < atomicBatchLimits.bytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  yield batch;
}

const toReplacement = ({ version: { subject, data, headers }, baseSeq }: Write): Replacement => ({
  subject,
  data: data ?? emptyPayload,
  headers: { ...headers(), ...(data === undefined && tombstoneHeaders) },
  lastSubjectSeq: baseSeq,
});

const toPlaceholder = ({ version }: Write): Write => ({
  version: { ...version, data: emptyPayload, headers: () => ({}) },
  baseSeq: 0,
});

const needsPlaceholder = ({ version, baseSeq }: Write): boolean => baseSeq === 0 && version.data !== undefined;

const ignoreConflict = (error: unknown): void => {
  if (!isBrokerFailure(error, 'conflict')) throw error;
};

export class RecordStream {
  readonly #stream: Stream;
  readonly #concurrentWrites: number;
  readonly #cachedSeqsMax: number;
  readonly #readCurrent: ReadCurrent;
  /**
   * The last known sequence number of each subject. A stale number is harmless: the compare-and-set fails and is
   * retried.
   */
  readonly #cachedSeqs = new Map<string, number>();
  readonly #handledDeletions = new WeakSet<LoggedChange>();
  /** A failed checkpoint is repeated with single writes, because a full or slow store may fail every batch. */
  #hasLastSaveFailed = false;

  constructor(stream: Stream, hashSlotCount: number, readCurrent: ReadCurrent) {
    this.#readCurrent = readCurrent;
    this.#stream = stream;
    this.#concurrentWrites = Math.min(concurrentWrites.max, concurrentWrites.perSlot * hashSlotCount);
    this.#cachedSeqsMax = cachedSeqsPerSlot * hashSlotCount;
  }

  async get(subject: string): Promise<StoredMessage | undefined> {
    const message = await this.#readCurrent(subject, this.#cachedSeqs.get(subject));
    this.#cacheSeq(subject, message?.seq ?? 0);
    return message?.data.length === 0 ? undefined : message;
  }

  /** Caches that a record does not exist, so that its first checkpoint need not read the subject. */
  cacheAsAbsent(subject: string): void {
    this.#cacheSeq(subject, 0);
  }

  /**
   * Stores committed versions.
   * @param confirmOwnership rejects unless this process still owns the shard
   * @throws BrokerError, after which any of the versions may or may not be stored
   */
  async save(versions: readonly RecordVersion[], confirmOwnership: () => Promise<unknown>): Promise<void> {
    const mayBatch = !this.#hasLastSaveFailed && versions.length >= atomicBatchLimits.messagesMin;
    const batchedAttemptCount = mayBatch ? batchedAttempts : 0;
    this.#hasLastSaveFailed = true;
    for (let unsavedVersions = versions, attempt = 1; unsavedVersions.length > 0; attempt++) {
      if (attempt > batchedAttemptCount + attemptsMax)
        throw new BrokerError('conflict', 'another process keeps rewriting these records');
      const isBatched = attempt <= batchedAttemptCount;
      const writes = await this.#ensureBaseMessages(unsavedVersions, isBatched);
      await confirmOwnership();
      const storedSeqs = await this.#write(writes, isBatched);
      for (const { subject, data } of unsavedVersions) {
        const seq = storedSeqs.get(subject);
        if (seq !== undefined && data !== undefined) this.#cacheSeq(subject, seq);
      }
      unsavedVersions = unsavedVersions.filter(({ subject }) => !storedSeqs.has(subject));
    }
    this.#hasLastSaveFailed = false;
  }

  /**
   * Frees the space of deleted records without writing. The log keeps each deletion until its tombstone is stored. This
   * needs no fence, because it removes only versions that precede a committed deletion.
   */
  async removeDeleted(changesBySubject: ReadonlyMap<string, LoggedChange>): Promise<void> {
    const deletions = [...changesBySubject].filter(
      ([, change]) => freesSpace(change) && !this.#handledDeletions.has(change),
    );
    await runInBatches(deletions, this.#concurrentWrites, async ([subject, change]) => {
      const stored = await this.get(subject);
      this.#cachedSeqs.delete(subject);
      if (stored && Number(stored.header(indexHeader) ?? 0) < change.entry.index) await this.#stream.remove(stored.seq);
      this.#handledDeletions.add(change);
    });
  }

  /**
   * Finds the message that each version replaces. On an empty subject, a new record gets a placeholder, and a deleted
   * one the number 0. A version whose placeholder conflicts is left out.
   */
  async #ensureBaseMessages(versions: readonly RecordVersion[], isBatched: boolean): Promise<readonly Write[]> {
    const writes: Write[] = [];
    await runInBatches(versions, this.#concurrentWrites, async (version) => {
      const cachedSeq = this.#cachedSeqs.get(version.subject);
      this.#cachedSeqs.delete(version.subject);
      writes.push({ version, baseSeq: cachedSeq ?? (await this.#stream.last(version.subject))?.seq ?? 0 });
    });
    const placeholderSeqs = await this.#write(writes.filter(needsPlaceholder).map(toPlaceholder), isBatched);
    return writes.flatMap((write) => {
      const baseSeq = needsPlaceholder(write) ? placeholderSeqs.get(write.version.subject) : write.baseSeq;
      return baseSeq === undefined ? [] : { ...write, baseSeq };
    });
  }

  /** Returns the new sequence numbers by subject, without the writes that a conflict has prevented. */
  async #write(writes: readonly Write[], isBatched: boolean): Promise<ReadonlyMap<string, number>> {
    const storedSeqs = new Map<string, number>();
    const isBatchable = ({ version }: Write): boolean => isBatched && version.isLogged === true;
    const singleWrites = writes.filter((write) => !isBatchable(write));
    const writeBatch = async (batch: readonly Write[]): Promise<void> => {
      const isWorthwhile = batch.length >= atomicBatchLimits.messagesMin;
      const firstSeq = isWorthwhile ? await this.#stream.replaceAll(batch.map(toReplacement)) : undefined;
      if (firstSeq === undefined) singleWrites.push(...batch);
      else for (const [index, { version }] of batch.entries()) storedSeqs.set(version.subject, firstSeq + index);
    };
    const writeSingle = async (write: Write): Promise<void> => {
      const { lastSubjectSeq, ...message } = toReplacement(write);
      storedSeqs.set(message.subject, await this.#stream.append(message, { lastSubjectSeq }));
    };
    for (const batch of splitIntoAtomicBatches(writes.filter(isBatchable)))
      await writeBatch(batch).catch(ignoreConflict);
    await runInBatches(singleWrites, this.#concurrentWrites, (write) => writeSingle(write).catch(ignoreConflict));
    return storedSeqs;
  }

  #cacheSeq(subject: string, seq: number): void {
    this.#cachedSeqs.delete(subject);
    this.#cachedSeqs.set(subject, seq);
    if (this.#cachedSeqs.size > this.#cachedSeqsMax)
      this.#cachedSeqs.delete(this.#cachedSeqs.keys().next().value ?? '');
  }
}
