/**
 * A single-writer log on a stream of the broker, through which SQLite tables are replicated to every validator (a node
 * that can lead the cluster). It stores the changes in one order, and splits large entries and snapshots into several
 * messages. A lease decides which node writes (actors/delivery/storage/primary.ts).
 *
 * Each append is a compare-and-set on the last sequence number of the whole stream. A condition on one subject is not
 * enough, because nats-server 2.9.10 to 2.9.20 check it too early and may accept two writers. The writer periodically
 * appends a snapshot of all tables and removes the entries before it. After a failed write, the tables are reconciled
 * with the log (tables.ts), so this module does not have to resolve lost acknowledgements.
 *
 * Any read may be answered by a replica that lags, such as a deposed leader, so "message not found" does not mark the
 * end of the log. `readState` accounts for every sequence number up to the one on which the next append depends. A
 * writer therefore either knows the newest entry or fails its compare-and-set.
 *
 * An entry is split into *parts*, and a snapshot into *pieces*, which a *manifest* message then lists. A location's
 * `at` is a sequence number in the stream, and its `position` is a text that stays valid if the stream is recreated.
 *
 * Stored format, in the stream `delivery`:
 * - `delivery.log`: a flag byte (1 begins an entry, 2 ends it), then the CBOR `[version, [[what, cells], …]]`. `what`
 *   is a command name in version 2, and SQL in version 1, which is only read (`sqlEntries.ts`). After the first entry
 *   of version 2, `meta` contains `log_commands`.
 * - `delivery.copy`: pieces of the SQLite file.
 * - `delivery.copied`: `{at, first, pieces, position}`.
 * - The header `Isochron-Position` holds an entry's position. If it is missing, only sequence numbers are compared.
 */
import { concatBytes, fromUtf8, utf8 } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { type Broker, type StoredMessage, type Stream, type StreamState, undefinedIfMissing } from '../broker.ts';
import { readUntilCurrent } from '../distributed/provenRead.ts';
import { readNextMessage, removeAll } from '../distributed/readAll.ts';
import {
  BrokenLogError,
  type ChangeLog,
  type LogEntry,
  type LogLocation,
  type LogSnapshot,
  type LogState,
} from './tables.ts';

/** The message that completes a snapshot. */
interface SnapshotManifest extends LogLocation {
  /** The sequence number of the first piece. */
  readonly first: number;
  readonly pieces: number;
  /** The sequence numbers of all pieces. Releases up to 0.2 omit them. */
  readonly numbers?: readonly number[];
}

/** The newest part of an entry, and the newest manifest. */
interface NewestMessages {
  readonly part: StoredMessage | undefined;
  readonly manifest: StoredMessage | undefined;
}

/** Maximum size of one part of an entry. It leaves space for headers within the server's message limit of 1 MiB. */
const partBytes = 786_432;
const timeoutMs = 5_000;
/** A read fetches this many messages individually, which is faster than creating a consumer. */
const singleFetchesMax = 20;

/** An entry may span several messages, and these flags mark its first and last one. */
const firstPartFlag = 1;
const lastPartFlag = 2;
const positionHeader = 'Isochron-Position';

export interface BrokerChangeLogOptions {
  readonly broker: Broker;
  readonly clock: Clock;
  /** The stream's name, which is also the first token of its subjects. It must consist of letters. */
  readonly name: string;
}

export class BrokerChangeLog implements ChangeLog {
  readonly #broker: Broker;
  readonly #clock: Clock;
  readonly #name: string;
  readonly #stream: Stream;
  readonly #subjects: Readonly<Record<'part' | 'piece' | 'manifest', string>>;
  /** The stream's last sequence number, as far as this writer knows. It is undefined until `readState` has run. */
  #lastSeq: number | undefined;
  #lastPublish: Promise<unknown> = Promise.resolve();

  private constructor({ broker, clock, name }: BrokerChangeLogOptions) {
    this.#broker = broker;
    this.#clock = clock;
    this.#name = name;
    this.#stream = broker.stream(name, timeoutMs);
    this.#subjects = { part: `${name}.log`, piece: `${name}.copy`, manifest: `${name}.copied` };
  }

  /** @throws BrokerError if the servers have no quorum */
  static async open(options: BrokerChangeLogOptions): Promise<BrokerChangeLog> {
    const log = new BrokerChangeLog(options);
    await log.#ensureStreamState();
    return log;
  }

  /** Returns the stream's state, after creating the stream if it is missing. */
  async #ensureStreamState(): Promise<StreamState> {
    const state = await this.#stream.state().catch(undefinedIfMissing);
    if (state !== undefined) return state;
    await this.#createStream();
    return this.#stream.state();
  }

  /** Creates the stream, or adds the replicas that an existing stream lacks. */
  #createStream(): Promise<void> {
    const name = this.#name;
    return this.#broker.createStream({ name, subject: `${name}.>`, acceptsMajority: true, timeoutMs });
  }

  /** Whether the stream has all its replicas, and they are online. Adds the replicas that it was created without. */
  async isReplicated(): Promise<boolean> {
    await this.#createStream();
    return (await this.#stream.state()).isFullyReplicated === true;
  }

  /** Reads the state of the log. Afterwards, this node may write until another node does. */
  async readState(): Promise<LogState> {
    const { lastSeq } = await this.#ensureStreamState();
    const { manifest, part } = await this.#findNewestMessages(lastSeq);
    const snapshot = manifest && this.#snapshotOf(manifest);
    const snapshotSeq = snapshot?.at ?? 0;
    const entry = part && part.seq > snapshotSeq ? await this.#findLastCompleteEntry(part, snapshotSeq) : undefined;
    const newest = entry ?? snapshot;
    this.#lastSeq = lastSeq;
    return { ...(snapshot && { copy: snapshot }), ...(newest && { newest }) };
  }

  /**
   * Reads the newest messages, and then every later message up to `lastSeq` that the manifest does not explain. Usually
   * there is none. If a lagging replica has replied, this finds the messages that it lacks.
   */
  async #findNewestMessages(lastSeq: number): Promise<NewestMessages> {
    let manifest = await this.#stream.last(this.#subjects.manifest);
    let part = await this.#stream.last(this.#subjects.part);
    const snapshotSeqs = new Set(manifest && [...(parseManifest(manifest).numbers ?? []), manifest.seq]);
    for (let seq = (part?.seq ?? 0) + 1; seq <= lastSeq; seq++) {
      if (snapshotSeqs.has(seq)) continue;
      const message = await readNextMessage(this.#stream, this.#clock, seq - 1, lastSeq);
      if (message === undefined) break;
      if (message.subject === this.#subjects.part) part = message;
      if (message.subject === this.#subjects.manifest && message.seq > (manifest?.seq ?? 0)) manifest = message;
      seq = message.seq;
    }
    return { manifest, part };
  }

  /** Returns the last complete entry. A writer may have died in the middle of the next one. */
  async #findLastCompleteEntry(lastPart: StoredMessage, after: number): Promise<LogLocation | undefined> {
    if (hasFlag(lastPart, lastPartFlag)) return locationOf(lastPart);
    let lastEntry: LogLocation | undefined;
    for await (const entry of this.read(after, lastPart.seq)) lastEntry = entry;
    return lastEntry;
  }

  /**
   * Returns the entry's sequence number.
   * @throws if another node has written since `readState`, or the outcome is unknown
   */
  async append(entry: Uint8Array, position?: string): Promise<number> {
    let seq = 0;
    for (let from = 0; from === 0 || from < entry.length; from += partBytes) {
      const flags = (from === 0 ? firstPartFlag : 0) | (from + partBytes >= entry.length ? lastPartFlag : 0);
      const part = concatBytes(Uint8Array.of(flags), entry.subarray(from, from + partBytes));
      seq = await this.#publish(this.#subjects.part, part, position);
    }
    return seq;
  }

  /** Yields the complete entries after a sequence number. A lagging replica cannot end it before `knownSeq`. */
  async *read(after: number, knownSeq = 0): AsyncIterable<LogEntry> {
    // This is undefined between entries, so that an entry whose first part a snapshot has removed is skipped.
    let parts: Uint8Array[] | undefined;
    // The location of a restored snapshot lies between two sequence numbers.
    const messages = this.#readMessages(this.#subjects.part, Math.max(0, Math.floor(after)), Math.floor(knownSeq));
    for await (const message of messages) {
      // Discard the parts of an unfinished entry, whose writer died before it sent the last part.
      if (hasFlag(message, firstPartFlag)) parts = [];
      parts?.push(message.data.subarray(1));
      if (parts === undefined || !hasFlag(message, lastPartFlag)) continue;
      yield { ...locationOf(message), bytes: concatBytes(...parts) };
      parts = undefined;
    }
  }

  /**
   * Stores a snapshot and removes what it replaces.
   * @throws as `append` does
   */
  async writeSnapshot({ at, position, pieces }: LogSnapshot): Promise<void> {
    const previousManifest = await this.#stream.last(this.#subjects.manifest);
    const numbers: number[] = [];
    for await (const piece of pieces()) numbers.push(await this.#publish(this.#subjects.piece, piece));
    const manifest: SnapshotManifest = { at, position, first: numbers[0] ?? 0, pieces: numbers.length, numbers };
    await this.#publish(this.#subjects.manifest, utf8(JSON.stringify(manifest)));
    // Keep the last entry, because `readState` begins its search for newer messages there.
    const { firstSeq } = await this.#ensureStreamState();
    await removeAll(this.#stream, [
      ...consecutiveNumbers(firstSeq, Math.floor(at) - firstSeq),
      ...(previousManifest === undefined ? [] : [...listPieceSeqs(previousManifest), previousManifest.seq]),
    ]);
  }

  /**
   * Deletes the stream and its files, in which replaced data would stay readable for a long time. The next `readState`
   * recreates it.
   */
  async remove(): Promise<void> {
    this.#lastSeq = undefined;
    await this.#broker.deleteStream(this.#name);
  }

  /** Appends are serialised, because each one is conditional on the sequence number of the previous one. */
  #publish(subject: string, data: Uint8Array, position?: string): Promise<number> {
    const publish = async (): Promise<number> => {
      const lastSeq = this.#lastSeq;
      if (lastSeq === undefined)
        throw new Error('cannot append to the change log: another node may have written to it since it was read');
      this.#lastSeq = undefined;
      const headers = position === undefined ? undefined : { [positionHeader]: position };
      const seq = await this.#stream.append({ subject, data, headers }, { lastSeq });
      this.#lastSeq = seq;
      return seq;
    };
    const published = this.#lastPublish.then(publish);
    // The caller receives the error, which must not block later appends.
    this.#lastPublish = published.catch(() => undefined);
    return published;
  }

  #snapshotOf(manifest: StoredMessage): LogSnapshot {
    const { at, position } = parseManifest(manifest);
    return { at, position, pieces: () => this.#readPieces(manifest) };
  }

  async *#readPieces(manifest: StoredMessage): AsyncIterable<Uint8Array> {
    const { first, pieces } = parseManifest(manifest);
    let piecesLeft = pieces;
    for await (const { data, seq } of this.#readMessages(this.#subjects.piece, first - 1, manifest.seq)) {
      // Later pieces belong to a newer snapshot, whose writer is removing this one.
      if (seq > manifest.seq) break;
      yield data;
      piecesLeft -= 1;
      if (piecesLeft === 0) return;
    }
    throw new BrokenLogError(`its snapshot is incomplete: ${piecesLeft} pieces are missing`);
  }

  /**
   * Yields the messages of a subject after a sequence number.
   * @throws BrokerError if they keep ending before `knownSeq`
   */
  async *#readMessages(subject: string, after: number, knownSeq: number): AsyncIterable<StoredMessage> {
    let seq = after;
    const isCurrent = (reply: StoredMessage | undefined): boolean => reply !== undefined || seq >= knownSeq;
    for (let fetchCount = 1; ; fetchCount++) {
      const message = await readUntilCurrent(this.#clock, () => this.#stream.next(seq, subject), isCurrent);
      if (message === undefined) return;
      yield message;
      seq = message.seq;
      if (fetchCount !== singleFetchesMax) continue;
      for await (const consumed of this.#consume(subject, seq)) {
        yield consumed;
        seq = consumed.seq;
      }
    }
  }

  /** Yields the stored messages of a subject from a consumer. It ends early if the consumer's replica lags. */
  async *#consume(subject: string, after: number): AsyncIterable<StoredMessage> {
    const endSeq = (await this.#stream.last(subject))?.seq ?? 0;
    if (endSeq <= after) return;
    const controller = new AbortController();
    const silence = new Timeout(this.#clock);
    const awaitNext = (): void => silence.start(timeoutMs, () => controller.abort());
    try {
      awaitNext();
      for await (const message of this.#stream.follow({ from: after + 1, filter: subject }, controller.signal)) {
        silence.cancel();
        yield message;
        if (message.seq >= endSeq) return;
        awaitNext();
      }
    } finally {
      silence.cancel();
    }
  }
}

const hasFlag = ({ data }: StoredMessage, flag: number): boolean => ((data[0] ?? 0) & flag) !== 0;

const locationOf = (part: StoredMessage): LogLocation => ({ at: part.seq, position: part.header(positionHeader) });

const parseManifest = ({ data }: StoredMessage): SnapshotManifest => JSON.parse(fromUtf8(data)) as SnapshotManifest;

const consecutiveNumbers = (first: number, count: number): readonly number[] =>
  Array.from({ length: Math.max(0, count) }, (_, at) => first + at);

const listPieceSeqs = (manifest: StoredMessage): readonly number[] => {
  const { first, numbers, pieces } = parseManifest(manifest);
  return numbers ?? consecutiveNumbers(first, pieces);
};
