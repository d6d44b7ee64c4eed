/**
 * Group commit: all changes that reach a shard while its previous write is in flight are appended to its log as one
 * entry, with a compare-and-set on the log's subject.
 *
 * A change writes one actor's record, whereas an update sets the log's own metadata, such as its owner. The tail is the
 * entries that no checkpoint has copied to the record stream yet. Entries are numbered by `index`. Each one names the
 * last entry that was checkpointed (`savedIndex` and `savedSeq`) and the last one with a change (`changedIndex`).
 */
import type { Clock } from '../../timing/clock.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import type { RecordChange } from '../actorStorage.ts';
import { BrokerError, isBrokerFailure, type StreamState } from '../broker.ts';
import type { ClockSkewCorrector } from '../distributed/recordTime.ts';
import type { Watermark } from '../distributed/watermarks.ts';
import type { FencedWriter } from '../distributed/writer.ts';
import { expandPageChanges } from '../tokens.ts';
import type { CommitLimiter } from './commitLimiter.ts';
import { encodeEntry, type LogEntry, type StoredEntry, summaryHeaders } from './logEntry.ts';
import type { LogTail } from './logTail.ts';

export interface LogWriterOptions {
  readonly writer: FencedWriter;
  readonly subject: string;
  readonly clock: Clock;
  readonly time: ClockSkewCorrector;
  readonly maxPayload: number;
  readonly limiter: CommitLimiter;
  /** How many of the 32 hash slots of actor keys the shard holds. The tail's size limit grows with it. */
  readonly hashSlotCount: number;
  /** Returns the position of the last checkpoint in the record stream, which each entry repeats. */
  readonly lastCheckpoint: () => Watermark;
  readonly onAppended: (entry: StoredEntry) => void;
}

/** The fields of the log that an entry can set. */
type LogUpdate = Partial<
  Pick<
    LogEntry,
    | 'owner'
    | 'noLease'
    | 'savedIndex'
    | 'savedSeq'
    | 'shardCount'
    | 'dueIndex'
    | 'keepMs'
    | 'deployment'
    | 'rollout'
    | 'tombstones'
  >
>;

interface QueuedWrite<T> {
  readonly value: T;
  readonly resolve: (seq: number) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Once the log's tail reaches either limit, commits wait for a checkpoint. This bounds what a new owner has to replay.
 */
export const tailLimits = { bytesPerSlot: 1_000_000, entries: 1_024 } as const;
/** Maximum size of an entry with several changes, as a fraction of the tail's size limit. */
const entrySizeFractionMax = 1 / 4;
/**
 * A stream's size limit is divided among at least this many logs, to leave space for definitions that are added later.
 */
const assumedLogCountMin = 32;
/** The part of the server's maximum payload that is reserved for message headers. */
const headerBytes = 1_000;
/** Maximum encoded size of a change, excluding its record and its key (token), which is also in a header. */
const changeOverheadBytes = 20;
/**
 * Maximum number of changes per entry. A header lists their tokens, and must stay below the server's limit of 64 kB.
 */
const changesMax = 256;

const encodedBytes = (change: RecordChange): number =>
  expandPageChanges(change).reduce(
    (sum, { token, data }) => sum + changeOverheadBytes + 2 * token.length + (data?.length ?? 0),
    0,
  );

/** A deleted actor may leave a small record behind, whose write frees space all the same. */
const isDeletion = ({ data, erases }: RecordChange): boolean => data === undefined || erases === true;

export class LogWriter {
  readonly #options: LogWriterOptions;
  readonly #tail: LogTail;
  readonly #changes: QueuedWrite<RecordChange>[] = [];
  readonly #updates: QueuedWrite<LogUpdate>[] = [];
  #newestEntry: StoredEntry;
  #isWriting = false;
  #tailBytesMax: number;
  /** The error of a checkpoint that found the store full, until a later one has trimmed the log. */
  #checkpointError: BrokerError | undefined;

  constructor(options: LogWriterOptions, newestEntry: StoredEntry, tail: LogTail) {
    this.#options = options;
    this.#newestEntry = newestEntry;
    this.#tail = tail;
    this.#tailBytesMax = tailLimits.bytesPerSlot * options.hashSlotCount;
  }

  get newestEntry(): StoredEntry {
    return this.#newestEntry;
  }

  /** The tail's size as a fraction of its limit. At 1 or more, commits wait for a checkpoint. */
  get fill(): number {
    const { index, savedIndex, changedIndex } = this.#newestEntry;
    if (changedIndex <= savedIndex) return 0;
    return Math.max(this.#tail.bytes / this.#tailBytesMax, (index - savedIndex) / tailLimits.entries);
  }

  /**
   * Limits the tail so that all logs together use at most half of the stream's size limit. A full stream could not be
   * trimmed, because a checkpoint appends an entry before it purges.
   */
  applySizeLimit({ maxBytes = Number.POSITIVE_INFINITY, subjectCount }: StreamState): void {
    const bytesPerLog = maxBytes / 2 / Math.max(assumedLogCountMin, subjectCount);
    this.#tailBytesMax = Math.min(tailLimits.bytesPerSlot * this.#options.hashSlotCount, bytesPerLog);
  }

  /** Resolves with the sequence number of the entry that holds the change. @throws as `FencedWriter.write` does */
  commit(change: RecordChange): Promise<number> {
    if (encodedBytes(change) + headerBytes > this.#options.maxPayload)
      return Promise.reject(new BrokerError('rejected', "the record exceeds the server's max_payload"));
    // A nearly full stream admits one commit at a time, so waiting for the next failure would hold up all the others.
    if (this.#checkpointError !== undefined && this.#isFull && !isDeletion(change))
      return Promise.reject(this.#checkpointError);
    return this.#enqueue(this.#changes, change);
  }

  /**
   * Appends an entry that sets the log's metadata. An empty update serves to confirm that this writer still owns the
   * log.
   */
  update(update: LogUpdate = {}): Promise<number> {
    return this.#enqueue(this.#updates, update);
  }

  /** Rejects the changes that are waiting for a checkpoint, because it has failed. */
  rejectBlockedCommits(error: unknown): void {
    if (!this.#isFull) return;
    if (isBrokerFailure(error, 'full')) this.#checkpointError = error;
    for (const queued of this.#changes.splice(0)) {
      if (isDeletion(queued.value)) this.#changes.push(queued);
      else queued.reject(error);
    }
    this.#schedule();
  }

  /** Stops writing, and makes the queued writes fail. */
  end(): void {
    this.#options.writer.end();
    this.#schedule();
  }

  get #isFull(): boolean {
    // Once the writer has stopped, report the log as not full, so that queued changes fail instead of waiting for a
    // checkpoint.
    return this.fill >= 1 && !this.#options.writer.hasEnded;
  }

  #enqueue<T>(queue: QueuedWrite<T>[], value: T): Promise<number> {
    return new Promise((resolve, reject) => {
      queue.push({ value, resolve, reject });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isWriting || this.#updates.length + this.#changes.length === 0) return;
    this.#isWriting = true;
    atEndOfTurn(this.#options.clock, () => {
      // Metadata updates bypass the limiter, which delays commits only so that they form larger batches.
      if (this.#updates.length > 0) void this.#writeNext();
      else this.#options.limiter.run(() => this.#writeNext());
    });
  }

  /** Writes the queued updates, and as many changes as fit, as one entry. */
  async #writeNext(): Promise<void> {
    const updates = this.#updates.splice(0);
    const changes = this.#takeChanges();
    const queued = [...updates, ...changes];
    try {
      if (queued.length === 0) return;
      const seq = await this.#append(
        Object.assign({}, ...updates.map(({ value }) => value)),
        changes.map(({ value }) => value),
      );
      for (const { resolve } of queued) resolve(seq);
    } catch (error) {
      for (const { reject } of queued) reject(error);
    } finally {
      this.#isWriting = false;
    }
    this.#schedule();
  }

  /** Removes as many changes from the queue as fit into the next entry. */
  #takeChanges(): readonly QueuedWrite<RecordChange>[] {
    const isFull = this.#isFull;
    let bytesLeft = Math.min(this.#tailBytesMax * entrySizeFractionMax, this.#options.maxPayload - headerBytes);
    let rowCount = 0;
    const firstExcessIndex = this.#changes.findIndex(({ value }) => {
      rowCount += 1 + (value.pages?.size ?? 0);
      bytesLeft -= encodedBytes(value);
      // Deletions never wait for a checkpoint, which may need the space that they free.
      return bytesLeft < 0 || rowCount > changesMax || (isFull && !isDeletion(value));
    });
    if (firstExcessIndex < 0) return this.#changes.splice(0);
    // An oversized change is written alone, unless it has to wait for a checkpoint.
    const countMin = isFull ? 0 : 1;
    return this.#changes.splice(0, Math.max(countMin, firstExcessIndex));
  }

  /** Appends an entry with these changes, and with the previous entry's metadata as modified by `update`. */
  async #append(update: LogUpdate, changes: readonly RecordChange[]): Promise<number> {
    const { writer, subject, time, clock, onAppended } = this.#options;
    const newestEntry = this.#newestEntry;
    const index = newestEntry.index + 1;
    const rows = changes.flatMap(expandPageChanges);
    const {
      owner,
      noLease,
      savedIndex,
      savedSeq,
      shardCount,
      dueIndex,
      keepMs,
      deployment,
      rollout,
      tombstones,
      usesTombstones,
    } = {
      ...newestEntry,
      ...update,
    };
    const checkpointPosition = savedIndex > newestEntry.savedIndex ? { savedIndex, savedSeq } : newestEntry;
    // If no logged change awaits a checkpoint, mark all earlier entries as checkpointed, so that they can be purged.
    const isFullyCheckpointed = checkpointPosition.savedIndex >= newestEntry.changedIndex;
    const entry: LogEntry = {
      index,
      owner,
      savedIndex: isFullyCheckpointed ? newestEntry.index : checkpointPosition.savedIndex,
      savedSeq: isFullyCheckpointed ? newestEntry.seq : checkpointPosition.savedSeq,
      checkpoint: this.#options.lastCheckpoint(),
      shardCount,
      ...(noLease && { noLease }),
      ...(dueIndex && { dueIndex }),
      ...(keepMs !== undefined && { keepMs }),
      ...(deployment !== undefined && { deployment }),
      ...(rollout && { rollout }),
      ...(tombstones && { tombstones }),
      ...(usesTombstones && { usesTombstones }),
      changedIndex: changes.length > 0 ? index : newestEntry.changedIndex,
      deletedIndex: changes.some(isDeletion) || rows.some(isDeletion) ? index : newestEntry.deletedIndex,
      changes: rows.map(({ token, data = null, dueMs = null }) => [token, data, dueMs && Math.ceil(dueMs)]),
    };
    const headers = changes.some(({ dueMs }) => dueMs !== undefined) ? time.clockHeaders() : undefined;
    const data = encodeEntry(entry);
    // The server acknowledges a write on one subject, so it can notify only one waiting process.
    const waiter = changes.length === 1 ? changes[0]?.waiter : undefined;
    const seq = await writer.write({ subject, data, headers: { ...headers, ...summaryHeaders(entry) } }, waiter);
    const timestamp = { storedMs: clock.now(), header: (name: string) => headers?.[name] };
    this.#newestEntry = { ...entry, seq, bytes: data.length, timestamp };
    if (entry.savedIndex > newestEntry.savedIndex) this.#checkpointError = undefined;
    onAppended(this.#newestEntry);
    return seq;
  }
}
