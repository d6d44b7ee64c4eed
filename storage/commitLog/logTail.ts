/**
 * The entries of a shard's log, and the tail of that log: the changes that are not in the record stream yet. The current
 * version of a record is the one in the tail, or else the one in the record stream.
 */
import { z } from 'zod';
import { decodeCbor } from '../../bus/codec.ts';
import { BrokerError, type StoredMessage, type Stream, undefinedIfMissing } from '../broker.ts';
import { encodePlain } from '../cborWriter.ts';
import type { Timestamp } from '../shared/recordTime.ts';
import { writeIdHeader } from '../shared/writer.ts';

/** Release 0.5 could write a due time that is not finite, which counts as none. */
const dueTimeSchema = z.number().nullable().catch(null);

/** A malformed record becomes a byte that is not valid CBOR, so that only its own actor is unreadable. */
const recordSchema = z
  .custom<Uint8Array>((data) => data instanceof Uint8Array)
  .nullable()
  .catch(Uint8Array.of(0x1c));

const entrySchema = z.object({
  /** The entries of a shard are numbered from 1, so that a reader notices a missing one. */
  index: z.number(),
  /** The id of the owning process. It is empty after a graceful release. */
  owner: z.string(),
  /** The record stream reflects all entries up to this index and this sequence number. */
  savedIndex: z.number(),
  savedSeq: z.number(),
  /** The watermark of the last checkpoint in the record stream. Release 0.5 omits it. */
  checkpoint: z.tuple([z.number(), z.number()]).readonly().optional(),
  /** The index of the last entry with a change, and of the last one with a deletion. */
  changedIndex: z.number(),
  deletedIndex: z.number(),
  /** Each change is the token, the record (null if it is deleted) and its due time. */
  changes: z.array(z.tuple([z.string(), recordSchema, dueTimeSchema])),
});
export type LogEntry = z.infer<typeof entrySchema>;

export const encodeEntry = (entry: LogEntry): Uint8Array => encodePlain(entry);
export const decodeEntry = (data: Uint8Array): LogEntry => entrySchema.parse(decodeCbor(data));

export interface StoredEntry extends LogEntry {
  readonly seq: number;
  readonly bytes: number;
  readonly timestamp: Timestamp;
}

/** Returns undefined for a stray message, which another client has published on the log's subject. */
const storedEntryOf = (message: StoredMessage): StoredEntry | undefined => {
  const { seq, data, subject } = message;
  try {
    return { ...decodeEntry(data), seq, bytes: data.length, timestamp: message };
  } catch (error) {
    if (message.header(writeIdHeader) === undefined) return undefined;
    // Skipping an owner's entry would silently roll back records whose keys are unknown.
    throw new BrokerError('unavailable', `the entry ${seq} of the commit log ${subject} is damaged`, error);
  }
};

/** The head of an empty log. */
const origin: StoredEntry = {
  ...{ index: 0, owner: '', savedIndex: 0, savedSeq: 0, changedIndex: 0, deletedIndex: 0, changes: [] },
  ...{ seq: 0, bytes: 0, timestamp: { storedMs: 0, header: () => undefined } },
};

export const readHead = async (
  stream: Stream,
  subject: string,
  source: Pick<Stream, 'last'> = stream,
): Promise<StoredEntry> => {
  const message = await source.last(subject).catch(undefinedIfMissing);
  if (message === undefined) return origin;
  const head = storedEntryOf(message);
  if (head !== undefined) return head;
  let last = origin;
  for (let seq = 0; seq < message.seq; ) {
    const next = await stream.next(seq, subject);
    if (next === undefined || next.seq > message.seq)
      throw new BrokerError('unavailable', `the commit log ${subject} changed while it was read`);
    last = storedEntryOf(next) ?? last;
    seq = next.seq;
  }
  // The next compare-and-set must name the stray message.
  return { ...last, seq: message.seq };
};

export interface LoggedChange {
  /** It is undefined if the record was deleted. */
  readonly data: Uint8Array | undefined;
  readonly dueMs: number | undefined;
  readonly entry: StoredEntry;
}

/** Up to this many entries are fetched one by one, which is faster than starting a scan. */
const fetchedMax = 4;
/** About this much is stored for the subject and the headers of an entry. */
const messageBytes = 250;

export class LogTail {
  /** The newest change of each record, oldest first. */
  readonly changes = new Map<string, LoggedChange>();
  head = origin;
  /** The space that the entries of the tail take on the server. */
  bytes = 0;
  readonly #stream: Stream;
  readonly #subject: string;
  readonly #entries: StoredEntry[] = [];

  constructor(stream: Stream, subject: string) {
    this.#stream = stream;
    this.#subject = subject;
  }

  /** Adds the entry that follows the head. */
  add(entry: StoredEntry): void {
    this.head = entry;
    this.#entries.push(entry);
    this.bytes += entry.bytes + messageBytes;
    for (const [token, data, dueMs] of entry.changes) {
      this.changes.delete(token);
      this.changes.set(token, { data: data ?? undefined, dueMs: dueMs ?? undefined, entry });
    }
    this.#dropUpTo(entry.savedIndex);
  }

  /** Discards the entries, so that the next refresh reads the whole tail. */
  clear(): void {
    this.head = origin;
    this.#dropUpTo(Number.POSITIVE_INFINITY);
  }

  #dropUpTo(index: number): void {
    const kept = this.#entries.findIndex((entry) => entry.index > index);
    for (const entry of this.#entries.splice(0, kept < 0 ? this.#entries.length : kept)) {
      this.bytes -= entry.bytes + messageBytes;
      for (const [token] of entry.changes) if (this.changes.get(token)?.entry === entry) this.changes.delete(token);
    }
  }

  /** Catches up with the leader. Calls must not overlap. @throws BrokerError */
  async refresh(source?: Pick<Stream, 'last'>): Promise<void> {
    for (let previous = origin; ; ) {
      const head = await readHead(this.#stream, this.#subject, source);
      if (await this.#catchUp(head)) return;
      // A checkpoint removes entries only after it has logged that they are saved.
      if (head.savedIndex === previous.savedIndex && previous !== origin) throw this.#incomplete();
      previous = head;
    }
  }

  /** Reads the tail that ends with the given entry. @throws BrokerError */
  async load(head: StoredEntry): Promise<void> {
    if (!(await this.#catchUp(head))) throw this.#incomplete();
  }

  #incomplete(): BrokerError {
    return new BrokerError('unavailable', `entries are missing from the commit log ${this.#subject}`);
  }

  /** Returns false, and changes nothing, if an entry is missing. */
  async #catchUp(head: StoredEntry): Promise<boolean> {
    const known = this.head;
    if (head.seq === known.seq && head.index === known.index) return true;
    // The log moves backwards if its stream has been recreated or rolled back.
    const continues = head.seq > known.seq && head.index > known.index && known.index >= head.savedIndex;
    const start = continues ? known : { index: head.savedIndex, seq: head.savedSeq };
    const between = await this.#readBetween(start, head);
    if (between === undefined) return false;
    if (!continues) this.#dropUpTo(Number.POSITIVE_INFINITY);
    for (const entry of [...between, head]) this.add(entry);
    return true;
  }

  async #readBetween(start: Pick<StoredEntry, 'index' | 'seq'>, head: StoredEntry): Promise<StoredEntry[] | undefined> {
    const entries: StoredEntry[] = [];
    const last = () => entries.at(-1) ?? start;
    const missing = (): number => head.index - last().index - 1;
    const accept = (message: StoredMessage | undefined): boolean => {
      const entry = message && missing() > 0 ? storedEntryOf(message) : undefined;
      return entry?.index === last().index + 1 && entries.push(entry) > 0;
    };
    if (missing() > fetchedMax) await this.#stream.scan({ from: start.seq + 1, filter: this.#subject }, accept);
    // A lagging replica may have served the scan, so the leader supplies the rest.
    for (let after = last().seq; missing() > 0; ) {
      const next = await this.#stream.next(after, this.#subject);
      if (next === undefined || (!accept(next) && storedEntryOf(next) !== undefined)) return undefined;
      after = next.seq;
    }
    return entries;
  }
}
