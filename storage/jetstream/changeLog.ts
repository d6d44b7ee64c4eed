/**
 * A single-writer log on a JetStream stream, for tables that every validator replicates. Such tables need all changes
 * in one order, whereas a shard (storage/distributed/ownership/shard.ts) keeps only the last version of each record. A
 * lease decides which node writes (actors/delivery/storage/primary.ts).
 *
 * Each append is a compare-and-set on the last sequence number of the whole stream. A condition on one subject is not
 * enough, because nats-server 2.9.10 to 2.9.20 check it too early and may accept two writers. The writer periodically
 * appends a snapshot of all tables and removes the entries before it. After a failed write, the tables are reconciled
 * with the log (storage/replicatedTables/tables.ts), so this module does not have to resolve lost acknowledgements.
 *
 * Stored format, in the stream `delivery`:
 * - `delivery.log`: a flag byte (1 begins an entry, 2 ends it), then the CBOR `[version, [[what, cells], …]]`. `what`
 *   is SQL in version 1 and a command name in version 2. Version 2 is written once every validator has announced that
 *   it knows the commands, and `meta` then contains `log_commands`.
 * - `delivery.copy`: pieces of the SQLite file.
 * - `delivery.copied`: `{at, first, pieces, position}`.
 * - The header `Isochron-Position` holds an entry's position. If it is missing, only sequence numbers are compared.
 */
import {
  DeliverPolicy,
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  jetstream,
  jetstreamManager,
  type StoredMsg,
  type StreamInfo,
  type StreamState,
} from '@nats-io/jetstream';
import { headers, type MsgHdrs, type NatsConnection } from 'nats';
import { concatBytes } from '../../protocol/bytes.ts';
import type { ChangeLog, LogEntry, LogLocation, LogSnapshot, LogState } from '../replicatedTables/tables.ts';
import { deleteMessages, isStreamMissing } from './jetStream.ts';
import { fetchLeaderInfo } from './leaderInfo.ts';
import { raiseReplicas } from './replicas.ts';

/** The message that completes a snapshot. */
interface SnapshotManifest extends LogLocation {
  /** The sequence number of the first piece. */
  readonly first: number;
  readonly pieces: number;
  /** The sequence numbers of all pieces. Releases up to 0.2 omit them. */
  readonly numbers?: readonly number[];
}

interface LogMessage extends Pick<StoredMsg, 'seq' | 'data'> {
  readonly header: MsgHdrs | undefined;
}

/** Maximum size of one part of an entry. It leaves space for headers within the server's message limit of 1 MiB. */
const partBytes = 786_432;
const timeoutMs = 5_000;
const fetchOptions = { max_messages: 200, expires: timeoutMs };
const singleFetchesMax = 20;

/** An entry may span several messages, and these flags mark its first and last one. */
const firstPartFlag = 1;
const lastPartFlag = 2;
const positionHeader = 'Isochron-Position';

export interface JetStreamLogOptions {
  readonly connection: NatsConnection;
  /** The stream's name, which is also the first token of its subjects. It must consist of letters. */
  readonly name: string;
  /** The number of servers that store the stream. */
  readonly replicas: number;
}

export class JetStreamLog implements ChangeLog {
  readonly #connection: NatsConnection;
  readonly #js: JetStreamClient;
  readonly #manager: JetStreamManager;
  readonly #name: string;
  readonly #replicas: number;
  /** The stream's last sequence number, as far as this writer knows. It is undefined until `readState` has run. */
  #lastSeq: number | undefined;
  #lastPublish: Promise<unknown> = Promise.resolve();

  constructor({ connection, name, replicas }: JetStreamLogOptions, manager: JetStreamManager) {
    this.#connection = connection;
    this.#js = jetstream(connection, { timeout: timeoutMs });
    this.#manager = manager;
    this.#name = name;
    this.#replicas = replicas;
  }

  /** @throws if JetStream has no quorum */
  static async open(options: JetStreamLogOptions): Promise<JetStreamLog> {
    const log = new JetStreamLog(options, await jetstreamManager(options.connection, { timeout: timeoutMs }));
    await log.#ensureStreamState();
    return log;
  }

  /** Creates the stream when it is missing. */
  async #ensureStreamState(): Promise<StreamState> {
    const info = await fetchLeaderInfo(this.#connection, this.#manager, this.#name).catch((error: unknown) => {
      if (!isStreamMissing(error)) throw error;
      return this.#createStream(this.#replicas);
    });
    return info.state;
  }

  /**
   * Creates the stream. If a server is down, it uses fewer replicas, but at least a majority. `isReplicated` adds the
   * rest later.
   */
  async #createStream(replicas: number): Promise<StreamInfo> {
    const config = { name: this.#name, subjects: [`${this.#name}.>`], num_replicas: replicas, allow_direct: false };
    return this.#manager.streams.add(config).catch((error: unknown) => {
      const canDropReplica = replicas - 1 > this.#replicas / 2;
      if (!isPlacementError(error) || !canDropReplica) throw error;
      return this.#createStream(replicas - 1);
    });
  }

  /**
   * Whether the stream has all its replicas, and they are online. Adds replicas that `#createStream` had to leave out.
   */
  async isReplicated(): Promise<boolean> {
    await raiseReplicas(this.#manager, this.#name, { replicas: this.#replicas });
    const { cluster } = await fetchLeaderInfo(this.#connection, this.#manager, this.#name);
    const followers = cluster?.replicas?.filter(({ current, offline }) => current && !offline) ?? [];
    return followers.length + 1 >= this.#replicas;
  }

  /** Reads the state of the log. Afterwards, this node may write until another node does. */
  async readState(): Promise<LogState> {
    const { last_seq } = await this.#ensureStreamState();
    const manifest = await this.#fetchLast('copied');
    const last = await this.#fetchLast('log');
    this.#lastSeq = last_seq;
    const storedManifest = manifest?.json<SnapshotManifest>();
    const snapshot = storedManifest && {
      ...storedManifest,
      pieces: () => this.#readPieces(storedManifest.first, storedManifest.pieces),
    };
    const isEntryNewer = last !== undefined && last.seq > (snapshot?.at ?? 0);
    const newest = isEntryNewer ? await this.#findLastCompleteEntry(last, snapshot?.at ?? 0) : snapshot;
    return { ...(snapshot && { copy: snapshot }), ...(newest && { newest }) };
  }

  /**
   * Returns the entry's sequence number.
   * @throws if another node has written since `readState`, or the outcome is unknown
   */
  async append(entry: Uint8Array, position?: string): Promise<number> {
    let last = 0;
    for (let from = 0; from === 0 || from < entry.length; from += partBytes) {
      const flags = (from === 0 ? firstPartFlag : 0) | (from + partBytes >= entry.length ? lastPartFlag : 0);
      last = await this.#publish(
        'log',
        concatBytes(Uint8Array.of(flags), entry.subarray(from, from + partBytes)),
        position,
      );
    }
    return last;
  }

  async *read(after: number): AsyncIterable<LogEntry> {
    let parts: Uint8Array[] = [];
    for await (const message of this.#readMessages('log', Math.max(0, Math.floor(after)) + 1)) {
      const { seq, data } = message;
      const flags = data[0] ?? 0;
      // Discard the parts of an unfinished entry, whose writer died before it sent the last part.
      if (flags & firstPartFlag) parts = [];
      parts.push(data.subarray(1));
      if (flags & lastPartFlag) yield { at: seq, position: readPositionHeader(message), bytes: concatBytes(...parts) };
    }
  }

  /**
   * Stores a snapshot and removes what it replaces.
   * @throws as `append` does
   */
  async writeSnapshot({ at, position, pieces }: LogSnapshot): Promise<void> {
    const previousManifest = await this.#fetchLast('copied');
    const numbers: number[] = [];
    for await (const piece of pieces()) numbers.push(await this.#publish('copy', piece));
    const manifest: SnapshotManifest = { at, position, first: numbers[0] ?? 0, pieces: numbers.length, numbers };
    await this.#publish('copied', JSON.stringify(manifest));
    // Keep the last entry, because releases up to 0.2 use it for the compare-and-set of their next append.
    const { first_seq } = await this.#ensureStreamState();
    const replacedSeqs = consecutiveNumbers(first_seq, Math.floor(at) - first_seq);
    await deleteMessages(this.#manager, this.#name, [
      ...replacedSeqs,
      ...(previousManifest === undefined ? [] : [...listPieceSeqs(previousManifest), previousManifest.seq]),
    ]);
  }

  /**
   * Deletes the stream and its files, in which replaced data would stay readable for a long time. The next `readState`
   * recreates it.
   */
  async remove(): Promise<void> {
    this.#lastSeq = undefined;
    await this.#manager.streams.delete(this.#name);
  }

  /** Appends are serialised, because each one is conditional on the sequence number of the previous one. */
  #publish(kind: string, data: Uint8Array | string, position?: string): Promise<number> {
    const publish = async (): Promise<number> => {
      const lastSequence = this.#lastSeq;
      if (lastSequence === undefined)
        throw new Error('cannot append to the change log: another node may have written to it since it was read');
      this.#lastSeq = undefined;
      const entryHeaders = headers();
      if (position !== undefined) entryHeaders.set(positionHeader, position);
      const { seq } = await this.#js.publish(this.#subject(kind), data, {
        headers: entryHeaders,
        expect: { lastSequence },
      });
      this.#lastSeq = seq;
      return seq;
    };
    const published = this.#lastPublish.then(publish);
    // The caller receives the error, which must not block later appends.
    this.#lastPublish = published.catch(() => undefined);
    return published;
  }

  /** Returns the last complete entry. A writer may have died in the middle of the next one. */
  async #findLastCompleteEntry(last: StoredMsg, after: number): Promise<LogLocation | undefined> {
    if ((last.data[0] ?? 0) & lastPartFlag) return { at: last.seq, position: readPositionHeader(last) };
    let lastEntry: LogLocation | undefined;
    for await (const entry of this.read(after)) lastEntry = entry;
    return lastEntry;
  }

  async *#readPieces(first: number, count: number): AsyncIterable<Uint8Array> {
    let piecesLeft = count;
    for await (const { data } of this.#readMessages('copy', first)) {
      yield data;
      piecesLeft -= 1;
      if (piecesLeft === 0) return;
    }
    throw new Error(`the change log's snapshot is incomplete: ${piecesLeft} pieces are missing`);
  }

  /**
   * Yields the messages from `from` to the current end. The first few are fetched individually, which is faster than
   * creating a consumer.
   */
  async *#readMessages(kind: string, from: number): AsyncIterable<LogMessage> {
    let seq = from;
    for (let count = 0; count < singleFetchesMax; count++) {
      const next = { seq, next_by_subj: this.#subject(kind) };
      const message = await this.#manager.streams.getMessage(this.#name, next);
      if (message === null) return;
      yield message;
      seq = message.seq + 1;
    }
    const end = (await this.#fetchLast(kind))?.seq ?? 0;
    if (end < seq) return;
    for await (const message of this.#fetchInBatches(kind, seq)) {
      yield message;
      if (message.seq >= end) return;
    }
    throw new Error('the change log ended before its last known message');
  }

  async *#fetchInBatches(kind: string, from: number): AsyncIterable<LogMessage> {
    const options = {
      filter_subjects: this.#subject(kind),
      deliver_policy: DeliverPolicy.StartSequence,
      opt_start_seq: from,
    };
    const consumer = await this.#js.consumers.get(this.#name, options);
    try {
      for (let count = 1; count > 0; ) {
        count = 0;
        for await (const message of await consumer.fetch(fetchOptions)) {
          yield { seq: message.seq, data: message.data, header: message.headers };
          count += 1;
        }
      }
    } finally {
      // If the deletion fails, the server removes the idle consumer later.
      await consumer.delete().catch(() => false);
    }
  }

  async #fetchLast(kind: string): Promise<StoredMsg | undefined> {
    return (await this.#manager.streams.getMessage(this.#name, { last_by_subj: this.#subject(kind) })) ?? undefined;
  }

  #subject(kind: string): string {
    return `${this.#name}.${kind}`;
  }
}

/** "No suitable peers for placement", which older servers report as "insufficient resources". */
const placementErrorCodes: ReadonlySet<number> = new Set([10_005, 10_023]);
const isPlacementError = (error: unknown): boolean =>
  error instanceof JetStreamApiError && placementErrorCodes.has(error.code);

const consecutiveNumbers = (first: number, count: number): readonly number[] =>
  Array.from({ length: Math.max(0, count) }, (_, at) => first + at);

const listPieceSeqs = (manifest: StoredMsg): readonly number[] => {
  const { first, numbers, pieces } = manifest.json<SnapshotManifest>();
  return numbers ?? consecutiveNumbers(first, pieces);
};

const readPositionHeader = ({ header }: LogMessage): string | undefined => header?.get(positionHeader) || undefined;
