/**
 * The broker port: the few operations of NATS and JetStream that durable actors and replicated tables rely on.
 * `jetstream/broker.ts` implements it on a real server and `test/support/broker/broker.ts` in memory with injectable
 * faults, so the same ownership and failover code runs in production and in deterministic simulation.
 *
 * A deposed leader is a stream leader that was replaced during a network partition, but still answers reads with stale
 * data. A proven read shows that its result is not stale (`distributed/provenRead.ts`).
 */
import { IsochronError } from '../protocol/errors.ts';

export type MessageHeaders = Readonly<Record<string, string>>;

export interface NewMessage {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers?: MessageHeaders | undefined;
}

export interface StoredMessage {
  readonly seq: number;
  readonly subject: string;
  readonly data: Uint8Array;
  /** The server's time when it stored the message, in Unix milliseconds. */
  readonly storedMs: number;
  header(name: string): string | undefined;
  headers(): MessageHeaders;
}

/** The header in which a stored message carries the `id` of its `AppendCondition`. */
export const messageIdHeader = 'Nats-Msg-Id';

export interface AppendCondition {
  /** Compare-and-set on the last sequence number of the stream. */
  readonly lastSeq?: number;
  /** Compare-and-set on the last sequence number of the subject, or 0 if the subject must be empty. */
  readonly lastSubjectSeq?: number;
  /** Deduplicates the message: for two minutes, appends with the same id return the first sequence number. */
  readonly id?: string;
}

/** A message that takes the place of its subject's last message, by compare-and-set. */
export interface Replacement extends NewMessage {
  readonly lastSubjectSeq: number;
}

export interface StreamState {
  readonly firstSeq: number;
  readonly lastSeq: number;
  readonly messages: number;
  readonly bytes: number;
  /** The stream's size limit, if it has one. */
  readonly maxBytes?: number | undefined;
  /** Whether the leader has lost contact with a replica, which may be a deposed leader. */
  readonly hasAbsentReplica?: boolean;
  /** Whether the stream has the intended number of replicas, and all of them are online and current. */
  readonly isFullyReplicated?: boolean;
  /**
   * The longest time since a follower last responded to the leader, or 0 without followers. Undefined in a cluster
   * without proven reads, where even a current leader may reply with outdated data.
   */
  readonly followerSilenceMs?: number | undefined;
  /** The server's wall clock when it replied. Servers before 2.10 do not report it. */
  readonly serverTimeMs?: number | undefined;
  readonly subjectCount: number;
  /** The number of messages by subject. It is empty unless a filter was given. */
  readonly subjects: Readonly<Record<string, number>>;
}

/** The result of reading several subjects atomically from one replica of a stream. */
export interface ReplicaView {
  /** The last message of each requested subject that has one. */
  readonly messages: ReadonlyMap<string, StoredMessage>;
  /** The last sequence number that the replica had stored, or 0 if none of the subjects has a message. */
  readonly lastSeq: number;
}

export interface ScanOptions {
  readonly from: number;
  readonly filter?: string | undefined;
  readonly headersOnly?: boolean | undefined;
  /** Makes `scan` fetch small batches, and await this function's result before it fetches the next one. */
  readonly whenReady?: (() => Promise<void>) | undefined;
}

/**
 * An append-only log. `scan` and `follow` may be served by a replica that lags; all other operations go to the
 * stream's leader. Every operation rejects with a `BrokerError`.
 */
export interface Stream {
  /** Stores a message, and returns its sequence number. */
  append(message: NewMessage, condition?: AppendCondition): Promise<number>;
  /**
   * Stores messages on distinct subjects as one atomic batch. They get consecutive sequence numbers, of which the first
   * is returned. Undefined means that batches are unavailable, so the caller must append each message.
   *
   * A power cut during the call can leave a subject with neither its old nor its new message. Use it only for data that
   * is also stored elsewhere.
   */
  replaceAll(replacements: readonly Replacement[]): Promise<number | undefined>;
  /** Deletes the copies of failed batches, which the server keeps on its disk. Batches in progress may be refused. */
  discardFailedBatches(): Promise<void>;
  /**
   * Appends without waiting. The server publishes its acknowledgement or error on `ackSubject`, and `Broker.readAck`
   * decodes it.
   */
  appendAndNotify(message: NewMessage, condition: Omit<AppendCondition, 'id'>, ackSubject: string): void;
  get(seq: number): Promise<StoredMessage | undefined>;
  last(subject: string): Promise<StoredMessage | undefined>;
  /**
   * Reads the last message of each subject from any one replica. Returns undefined if the server or the stream does not
   * support such reads (see `provesReads` and `allowsProvenReads`).
   */
  lastPerSubject(subjects: readonly string[]): Promise<ReplicaView | undefined>;
  /** Returns the first message after a sequence number whose subject matches the filter. */
  next(after: number, filter: string): Promise<StoredMessage | undefined>;
  /** With a subject filter, the result also counts the messages of each matching subject. */
  state(filter?: string): Promise<StreamState>;
  /**
   * Returns a sequence number that covers every write acknowledged before this call (Raft's ReadIndex). A replica that
   * has reached this number is current. Returns 0 on a single server, which is never stale, and if `provesReads` is
   * false.
   */
  readIndex(): Promise<number>;
  /** Visits the stored messages in order, but may stop early or repeat a message. Use `readAll` for a complete read. */
  scan(options: ScanOptions, visit: (message: StoredMessage) => void): Promise<void>;
  /** Yields stored messages, and then new ones, until the signal aborts. */
  follow(options: ScanOptions, signal: AbortSignal): AsyncIterable<StoredMessage>;
  /** Returns false if the message was already gone. With `overwrite`, the server also overwrites its bytes on disk. */
  remove(seq: number, overwrite?: boolean): Promise<boolean>;
  /**
   * Removes the messages that match the filter, up to and including a sequence number. Safe only if
   * `Broker.fencesSubjects` is true.
   */
  purge(filter: string, upTo: number): Promise<void>;
  /** Asks the stream's leader to hand over to another replica. A broker whose replicas cannot diverge omits it. */
  stepDown?(): Promise<void>;
}

export interface StreamConfig {
  readonly name: string;
  readonly subject: string;
  readonly maxPerSubject?: number;
  /** Enables proven reads with `lastPerSubject` (direct gets), even if the stream already exists. */
  readonly allowsProvenReads?: boolean;
  readonly maxMessages?: number;
  readonly maxBytes?: number;
  /** The fraction of the account's storage to reserve, if the account requires a size for every stream. */
  readonly share?: number;
  readonly maxAgeMs?: number;
  /** Whether a stream with `maxMessages` rejects new messages, instead of discarding the oldest. */
  readonly rejectsOverflow?: boolean;
  /** Whether a new stream with `maxBytes` gets small files, which are cheap to rewrite, until its server restarts. */
  readonly hasSmallFiles?: boolean;
  /**
   * Whether a majority of the configured replicas suffices to create the stream while a server is down. The other
   * replicas are added later.
   */
  readonly acceptsMajority?: boolean;
  /** The timeout for creating the stream. */
  readonly timeoutMs?: number;
}

export interface BucketOptions extends Pick<StreamConfig, 'allowsProvenReads'> {
  readonly maxAgeMs?: number;
  /** The timeout for opening the bucket. */
  readonly timeoutMs?: number;
}

export interface IncomingMessage {
  readonly subject: string;
  readonly data: Uint8Array;
  header(name: string): string | undefined;
  respond(data?: Uint8Array): void;
}

export interface Subscription {
  unsubscribe(): void;
  /** Unsubscribes after the messages that are already in flight have been delivered. */
  drain(): Promise<void>;
}

export interface StorageUsage {
  readonly bytes: number;
  readonly maxBytes: number;
}

export interface Broker {
  /** The size limit of one message, in bytes. */
  readonly maxPayload: number;
  /**
   * Whether the compare-and-set on a subject is atomic, and a partial purge is safe. Neither can be relied on in a
   * cluster of nats-server before 2.10.
   */
  readonly fencesSubjects: boolean;
  /** Whether proven reads are available: the server supports `Stream.lastPerSubject`, and this user may call it. */
  readonly provesReads: boolean;
  /** Whether more than one server may answer a read. */
  readonly mayBeClustered: boolean;
  /** Overrides the default shard count. Simulations use a low count, so that even a few actors have to share shards. */
  readonly shardCount?: number | undefined;
  /**
   * Overrides the assumed size of the server's message files. Simulations use small files to make compactions cheap.
   */
  readonly fileBytes?: number | undefined;
  /** The connection options, as plain data with which another thread can open a connection of its own. */
  readonly credentials?: object | undefined;
  /** Returns a handle without contacting the server. */
  stream(name: string, timeoutMs?: number): Stream;
  /** Creates a stream unless it exists. With `update`, an existing stream takes on the given limits. */
  createStream(config: StreamConfig, update?: boolean): Promise<void>;
  /** Creates the stream of a key-value bucket unless it exists. `distributed/bucket.ts` reads and writes it. */
  createBucket(name: string, options?: BucketOptions): Promise<void>;
  /**
   * Changes the subjects on which a stream listens, and returns whether they differed. Concurrent changes may be lost.
   * @throws BrokerError `conflict` if a subject overlaps those of another stream
   */
  editSubjects(name: string, edit: (subjects: readonly string[]) => readonly string[]): Promise<boolean>;
  /** Deletes a stream if it exists. */
  deleteStream(name: string): Promise<void>;
  /** Returns the account's used and allowed storage for each replica. The limit is infinite if there is none. */
  accountUsage(): Promise<StorageUsage>;
  streamNames(): Promise<readonly string[]>;
  /** Publishes at most once. Subscribers in this process receive the message too, by way of the server. */
  publish(subject: string, data: Uint8Array): void;
  subscribe(subject: string, receive: (message: IncomingMessage) => void): Subscription;
  /** @throws BrokerError `unavailable` if nothing is subscribed, or `timeout` */
  request(subject: string, data: Uint8Array, timeoutMs: number): Promise<Uint8Array>;
  /**
   * Decodes the server's reply to `appendAndNotify`, and returns the sequence number of the stored message.
   * @throws BrokerError as `append` does
   */
  readAck(data: Uint8Array): number;
  /** Reports that a peer reaches the store but not this process. The broker may then try another server. */
  peerUnreachable(): void;
  /** Calls the listener after each reconnect, and returns a function that removes it. */
  onReconnect(listener: () => void): () => void;
}

/**
 * - `conflict`: the condition of an append did not hold, or the subjects of two streams would overlap.
 * - `missing`: the stream does not exist.
 * - `overflow`: the stream has reached its message limit.
 * - `full`: the server or the account is out of space.
 * - `rejected`: the request is invalid, so a retry cannot succeed.
 * - `unavailable`: no server or no leader could serve the request.
 * - `timeout`: there was no reply, so the outcome is unknown.
 */
export type BrokerFailure = 'conflict' | 'missing' | 'overflow' | 'full' | 'rejected' | 'unavailable' | 'timeout';

export class BrokerError extends IsochronError {
  readonly kind: BrokerFailure;

  constructor(kind: BrokerFailure, message: string, cause?: unknown) {
    super('STORAGE_FAILED', kind === 'rejected' ? 400 : 503, message, { cause, details: { kind } });
    this.kind = kind;
  }
}

export const isBrokerFailure = (error: unknown, ...kinds: readonly BrokerFailure[]): error is BrokerError =>
  error instanceof BrokerError && kinds.includes(error.kind);

/** A rejection handler for reads: a stream that has not been created yet holds nothing. */
export const undefinedIfMissing = (error: unknown): undefined => {
  if (!isBrokerFailure(error, 'missing')) throw error;
};
