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
import { BrokerError, isBrokerFailure, type MessageHeaders, type StoredMessage, type Stream } from '../broker.ts';
import { inParallel } from '../distributed/readAll.ts';
import { indexHeader } from '../distributed/recordTime.ts';
import { tombstoneHeaders } from '../distributed/space/tombstones.ts';
import type { LoggedChange } from './logTail.ts';

export interface RecordVersion {
  readonly subject: string;
  /** The encoded record, or undefined if it was deleted. */
  readonly data: Uint8Array | undefined;
  readonly headers: () => MessageHeaders;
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
    for (let unsavedVersions = versions, attempt = 1; unsavedVersions.length > 0; attempt++) {
      if (attempt > attemptsMax) throw new BrokerError('conflict', 'another process keeps rewriting these records');
      const baseSeqs = new Map<RecordVersion, number>();
      const conflicts: RecordVersion[] = [];
      const withConflictTracking = (step: (version: RecordVersion) => Promise<unknown>) => (version: RecordVersion) =>
        step(version).catch((error: unknown) => {
          if (!isBrokerFailure(error, 'conflict')) throw error;
          conflicts.push(version);
        });
      const prepare = async (version: RecordVersion) => baseSeqs.set(version, await this.#ensureBaseMessage(version));
      const replace = (version: RecordVersion) => this.#replace(version, baseSeqs.get(version) ?? 0);
      await runInBatches(unsavedVersions, this.#concurrentWrites, withConflictTracking(prepare));
      await confirmOwnership();
      await runInBatches([...baseSeqs.keys()], this.#concurrentWrites, withConflictTracking(replace));
      unsavedVersions = conflicts;
    }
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
   * Returns the sequence number of the message to replace. If the subject is empty, it writes a placeholder for a new
   * record, and returns 0 for a deleted one.
   */
  async #ensureBaseMessage({ subject, data }: RecordVersion): Promise<number> {
    const cachedSeq = this.#cachedSeqs.get(subject);
    this.#cachedSeqs.delete(subject);
    const seq = cachedSeq ?? (await this.#stream.last(subject))?.seq ?? 0;
    return seq > 0 || data === undefined
      ? seq
      : this.#stream.append({ subject, data: emptyPayload }, { lastSubjectSeq: 0 });
  }

  async #replace({ subject, data, headers }: RecordVersion, baseSeq: number): Promise<void> {
    const message = {
      subject,
      data: data ?? emptyPayload,
      headers: { ...headers(), ...(data === undefined && tombstoneHeaders) },
    };
    const seq = await this.#stream.append(message, { lastSubjectSeq: baseSeq });
    if (data !== undefined) this.#cacheSeq(subject, seq);
  }

  #cacheSeq(subject: string, seq: number): void {
    this.#cachedSeqs.delete(subject);
    this.#cachedSeqs.set(subject, seq);
    if (this.#cachedSeqs.size > this.#cachedSeqsMax)
      this.#cachedSeqs.delete(this.#cachedSeqs.keys().next().value ?? '');
  }
}
