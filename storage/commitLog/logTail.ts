/**
 * An in-memory copy of a log's tail: the entries that no checkpoint has copied to the record stream yet. The newest
 * entry's `savedIndex` is the last entry before the tail.
 */
import { BrokerError, type StoredMessage, type Stream, undefinedIfMissing } from '../broker.ts';
import { decodeOrSalvageEntry, emptyLogEntry, type StoredEntry, tryDecodeStoredEntry } from './logEntry.ts';

/**
 * Reads a log's newest entry. If the last message is damaged or is not a log entry, the log is replayed to reconstruct
 * the entry.
 * @param source where to read the last message, such as a view of the stream that rules out stale replies
 */
export const readNewestEntry = async (
  stream: Stream,
  subject: string,
  source: Pick<Stream, 'last'> = stream,
): Promise<StoredEntry> => {
  const message = await source.last(subject).catch(undefinedIfMissing);
  if (message === undefined) return emptyLogEntry;
  const newestEntry = tryDecodeStoredEntry(message);
  if (newestEntry !== undefined) return newestEntry;
  let last = emptyLogEntry;
  let first: StoredEntry | undefined;
  for (let seq = 0; seq < message.seq; ) {
    const next = await stream.next(seq, subject);
    if (next === undefined || next.seq > message.seq)
      throw new BrokerError('unavailable', `the commit log ${subject} changed while it was read`);
    const entry = decodeOrSalvageEntry(next, last);
    first ??= entry;
    last = entry ?? last;
    seq = next.seq;
  }
  // The damaged entry may have recorded a checkpoint, so treat the entries that were already purged as checkpointed.
  if (last.damage !== undefined && first !== undefined && first.index - 1 > last.savedIndex)
    last = { ...last, savedIndex: first.index - 1, savedSeq: first.seq - 1 };
  // Use the last message's sequence number even if it is not a log entry, because the next compare-and-set expects that
  // number.
  return { ...last, seq: message.seq };
};

export interface LoggedChange {
  /** The new record, or undefined if the record was deleted. */
  readonly data: Uint8Array | undefined;
  readonly dueMs: number | undefined;
  readonly entry: StoredEntry;
}

/** Up to this many entries are fetched one by one, which is faster than starting a scan. */
const singleFetchesMax = 4;
/** The estimated storage overhead of one message, for its subject and headers. */
export const messageOverheadBytes = 250;

export class LogTail {
  /** The newest change of each record by its token (the encoded actor key), oldest first. */
  readonly changes = new Map<string, LoggedChange>();
  newestEntry = emptyLogEntry;
  /** The space that the entries of the tail take on the server. */
  bytes = 0;
  readonly #stream: Stream;
  readonly #subject: string;
  readonly #entries: StoredEntry[] = [];

  constructor(stream: Stream, subject: string) {
    this.#stream = stream;
    this.#subject = subject;
  }

  get decodeErrors(): readonly Error[] {
    return this.#entries.flatMap(({ damage }) => damage ?? []);
  }

  /** The entry that ends the older half of the tail. */
  get middle(): StoredEntry {
    return this.#entries[(this.#entries.length - 1) >> 1] ?? this.newestEntry;
  }

  /** Adds the next entry. */
  add(entry: StoredEntry): void {
    this.newestEntry = entry;
    this.#entries.push(entry);
    this.bytes += entry.bytes + messageOverheadBytes;
    for (const [token, data, dueMs] of entry.changes) {
      this.changes.delete(token);
      this.changes.set(token, { data: data ?? undefined, dueMs: dueMs ?? undefined, entry });
    }
    this.#dropUpTo(entry.savedIndex);
  }

  /** Discards the entries, so that the next refresh reads the whole tail. */
  clear(): void {
    this.newestEntry = emptyLogEntry;
    this.#dropUpTo(Number.POSITIVE_INFINITY);
  }

  #dropUpTo(index: number): void {
    const firstKeptIndex = this.#entries.findIndex((entry) => entry.index > index);
    for (const entry of this.#entries.splice(0, firstKeptIndex < 0 ? this.#entries.length : firstKeptIndex)) {
      this.bytes -= entry.bytes + messageOverheadBytes;
      for (const [token] of entry.changes) if (this.changes.get(token)?.entry === entry) this.changes.delete(token);
    }
  }

  /** Catches up with the leader. Calls must not overlap. @throws BrokerError */
  async refresh(source?: Pick<Stream, 'last'>): Promise<void> {
    for (let previous = emptyLogEntry; ; ) {
      const newestEntry = await readNewestEntry(this.#stream, this.#subject, source);
      if (await this.#catchUp(newestEntry)) return;
      // A concurrent checkpoint may have purged the missing entries, so retry. If `savedIndex` has not advanced, no
      // checkpoint explains the gap.
      if (newestEntry.savedIndex === previous.savedIndex && previous !== emptyLogEntry) throw this.#incompleteError();
      previous = newestEntry;
    }
  }

  /** Reads the tail that ends with the given entry. @throws BrokerError */
  async load(newestEntry: StoredEntry): Promise<void> {
    if (!(await this.#catchUp(newestEntry))) throw this.#incompleteError();
  }

  #incompleteError(): BrokerError {
    return new BrokerError('unavailable', `entries are missing from the commit log ${this.#subject}`);
  }

  /** Reads and adds the entries up to `newestEntry`. Returns false, and changes nothing, if an entry is missing. */
  async #catchUp(newestEntry: StoredEntry): Promise<boolean> {
    const previousEntry = this.newestEntry;
    if (newestEntry.seq === previousEntry.seq && newestEntry.index === previousEntry.index) return true;
    // Keep the cached entries only if the new entry continues them. A recreated or rolled-back log moves backwards.
    const isContinuation =
      newestEntry.seq > previousEntry.seq &&
      newestEntry.index > previousEntry.index &&
      previousEntry.index >= newestEntry.savedIndex;
    const start = isContinuation
      ? previousEntry
      : { ...emptyLogEntry, index: newestEntry.savedIndex, seq: newestEntry.savedSeq };
    const entriesBetween = await this.#readBetween(start, newestEntry);
    if (entriesBetween === undefined) return false;
    if (!isContinuation) this.#dropUpTo(Number.POSITIVE_INFINITY);
    for (const entry of [...entriesBetween, newestEntry]) this.add(entry);
    return true;
  }

  /** Returns the entries between these two, without either of them, or undefined if one is missing. */
  async #readBetween(start: StoredEntry, newestEntry: StoredEntry): Promise<StoredEntry[] | undefined> {
    const entries: StoredEntry[] = [];
    const last = () => entries.at(-1) ?? start;
    const missingCount = (): number => newestEntry.index - last().index - 1;
    // Returns whether the message was the next entry.
    const addIfNext = (message: StoredMessage): boolean => {
      const entry = missingCount() > 0 && message.seq > last().seq ? decodeOrSalvageEntry(message, last()) : undefined;
      if (entry?.index !== last().index + 1) return false;
      entries.push(entry);
      return true;
    };
    if (missingCount() > singleFetchesMax)
      await this.#stream.scan({ from: start.seq + 1, filter: this.#subject }, addIfNext);
    // A lagging replica may have served the scan, so the leader supplies the rest.
    for (let after = last().seq; missingCount() > 0; ) {
      const next = await this.#stream.next(after, this.#subject);
      if (next === undefined) return undefined;
      // Skip messages that are not log entries. An entry with an unexpected index means that an earlier entry is
      // missing.
      if (!addIfNext(next) && decodeOrSalvageEntry(next, last()) !== undefined) return undefined;
      after = next.seq;
    }
    return entries;
  }
}
