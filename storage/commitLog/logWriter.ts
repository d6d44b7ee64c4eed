/**
 * Group commit: all changes that reach a shard while its previous write is in flight are appended to its log as one
 * entry, with a compare-and-set on the log's subject.
 */
import type { Clock } from '../../timing/clock.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import type { RecordChange } from '../actorStorage.ts';
import { BrokerError, type StreamState } from '../broker.ts';
import type { RecordTime } from '../distributed/recordTime.ts';
import type { Watermark } from '../distributed/watermarks.ts';
import type { FencedWriter } from '../distributed/writer.ts';
import { withPages } from '../tokens.ts';
import type { CommitLimiter } from './commitLimiter.ts';
import { encodeEntry, type LogEntry, type StoredEntry, summaryHeaders } from './logEntry.ts';
import type { LogTail } from './logTail.ts';

export interface LogWriterOptions {
  readonly writer: FencedWriter;
  readonly subject: string;
  readonly clock: Clock;
  readonly time: RecordTime;
  readonly maxPayload: number;
  readonly limiter: CommitLimiter;
  readonly hashSlotCount: number;
  readonly lastCheckpoint: () => Watermark;
  readonly onAppended: (entry: StoredEntry) => void;
}

/** The fields of the log that an entry can set. */
type LogUpdate = Partial<
  Pick<LogEntry, 'owner' | 'savedIndex' | 'savedSeq' | 'shardCount' | 'dueIndex' | 'keepMs' | 'tombstones'>
>;

interface Queued<T> {
  readonly value: T;
  readonly resolve: (seq: number) => void;
  readonly reject: (error: unknown) => void;
}

/** Changes wait while the tail is this long, which bounds the log and the time of a takeover. */
export const tailLimits = { bytesPerSlot: 1_000_000, entries: 1_024 } as const;
/** One entry takes at most this share of the tail's limit, unless it holds a single change. */
const entryShare = 1 / 4;
/** A stream with a size limit is assumed to hold this many logs, even before other definitions have added theirs. */
const logsMin = 32;
/** The room for headers, in the log and in the record stream. */
const headerBytes = 1_000;
/** The encoding of a change adds at most this much to its record and the two copies of its token. */
const changeBytes = 20;
/** The server limits the headers of a message to 64 kB, which this many tokens never reach. */
const changesMax = 256;

const encodedBytes = (change: RecordChange): number =>
  withPages(change).reduce((sum, { token, data }) => sum + changeBytes + 2 * token.length + (data?.length ?? 0), 0);

export class LogWriter {
  readonly #options: LogWriterOptions;
  readonly #tail: LogTail;
  readonly #changes: Queued<RecordChange>[] = [];
  readonly #updates: Queued<LogUpdate>[] = [];
  #head: StoredEntry;
  #isWriting = false;
  #tailBytesMax: number;

  constructor(options: LogWriterOptions, head: StoredEntry, tail: LogTail) {
    this.#options = options;
    this.#head = head;
    this.#tail = tail;
    this.#tailBytesMax = tailLimits.bytesPerSlot * options.hashSlotCount;
  }

  get head(): StoredEntry {
    return this.#head;
  }

  /** How much of its limit the tail has reached. From 1 onwards, changes wait for a checkpoint. */
  get fill(): number {
    const { index, savedIndex, changedIndex } = this.#head;
    if (changedIndex <= savedIndex) return 0;
    return Math.max(this.#tail.bytes / this.#tailBytesMax, (index - savedIndex) / tailLimits.entries);
  }

  /** A checkpoint has to append before it can purge, so the logs must never fill a stream that has a size limit. */
  fitInto({ maxBytes = Number.POSITIVE_INFINITY, subjectCount }: StreamState): void {
    const streamShareBytes = maxBytes / 2 / Math.max(logsMin, subjectCount);
    this.#tailBytesMax = Math.min(tailLimits.bytesPerSlot * this.#options.hashSlotCount, streamShareBytes);
  }

  /** Resolves with the sequence number of the entry that holds the change. @throws as `FencedWriter.write` does */
  commit(change: RecordChange): Promise<number> {
    if (encodedBytes(change) + headerBytes <= this.#options.maxPayload) return this.#enqueue(this.#changes, change);
    return Promise.reject(new BrokerError('rejected', "the record exceeds the server's max_payload"));
  }

  /** Appends an entry that is sent after this call, so its success also proves that this writer was not fenced. */
  update(update: LogUpdate = {}): Promise<number> {
    return this.#enqueue(this.#updates, update);
  }

  /** Rejects the changes that are waiting for a checkpoint, because it has failed. */
  rejectBlocked(error: unknown): void {
    if (!this.#isFull) return;
    for (const queued of this.#changes.splice(0)) {
      if (queued.value.data === undefined) this.#changes.push(queued);
      else queued.reject(error);
    }
    this.#schedule();
  }

  end(): void {
    this.#options.writer.end();
    this.#schedule();
  }

  get #isFull(): boolean {
    // An ended writer rejects every change at once.
    return this.fill >= 1 && !this.#options.writer.hasEnded;
  }

  #enqueue<T>(queue: Queued<T>[], value: T): Promise<number> {
    return new Promise((resolve, reject) => {
      queue.push({ value, resolve, reject });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isWriting || this.#updates.length + this.#changes.length === 0) return;
    this.#isWriting = true;
    atEndOfTurn(this.#options.clock, () => {
      // Claims and checkpoints gain nothing from waiting.
      if (this.#updates.length > 0) void this.#writeNext();
      else this.#options.limiter.run(() => this.#writeNext());
    });
  }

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

  #takeChanges(): readonly Queued<RecordChange>[] {
    const isFull = this.#isFull;
    let bytesLeft = Math.min(this.#tailBytesMax * entryShare, this.#options.maxPayload - headerBytes);
    let rowCount = 0;
    const firstExcessIndex = this.#changes.findIndex(({ value }) => {
      rowCount += 1 + (value.pages?.size ?? 0);
      bytesLeft -= encodedBytes(value);
      // Deletions never wait for a checkpoint, which may need the space that they free.
      return bytesLeft < 0 || rowCount > changesMax || (isFull && value.data !== undefined);
    });
    return this.#changes.splice(
      0,
      firstExcessIndex < 0 ? this.#changes.length : Math.max(isFull ? 0 : 1, firstExcessIndex),
    );
  }

  async #append(update: LogUpdate, changes: readonly RecordChange[]): Promise<number> {
    const { writer, subject, time, clock, onAppended } = this.#options;
    const head = this.#head;
    const index = head.index + 1;
    const rows = changes.flatMap(withPages);
    const { owner, savedIndex, savedSeq, shardCount, dueIndex, keepMs, tombstones } = { ...head, ...update };
    const savedPosition = savedIndex > head.savedIndex ? { savedIndex, savedSeq } : head;
    // Entries without changes need no checkpoint.
    const isAllSaved = savedPosition.savedIndex >= head.changedIndex;
    const entry: LogEntry = {
      index,
      owner,
      savedIndex: isAllSaved ? head.index : savedPosition.savedIndex,
      savedSeq: isAllSaved ? head.seq : savedPosition.savedSeq,
      checkpoint: this.#options.lastCheckpoint(),
      shardCount,
      ...(dueIndex && { dueIndex }),
      ...(keepMs !== undefined && { keepMs }),
      ...(tombstones && { tombstones }),
      changedIndex: changes.length > 0 ? index : head.changedIndex,
      deletedIndex: rows.some(({ data }) => data === undefined) ? index : head.deletedIndex,
      changes: rows.map(({ token, data = null, dueMs = null }) => [token, data, dueMs && Math.ceil(dueMs)]),
    };
    const headers = changes.some(({ dueMs }) => dueMs !== undefined) ? time.clockHeaders() : undefined;
    const data = encodeEntry(entry);
    // The server acknowledges a write on one subject, so it can notify only one waiting process.
    const waiter = changes.length === 1 ? changes[0]?.waiter : undefined;
    const seq = await writer.write({ subject, data, headers: { ...headers, ...summaryHeaders(entry) } }, waiter);
    const timestamp = { storedMs: clock.now(), header: (name: string) => headers?.[name] };
    this.#head = { ...entry, seq, bytes: data.length, timestamp };
    onAppended(this.#head);
    return seq;
  }
}
