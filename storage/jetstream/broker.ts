/** The broker port on a NATS connection with JetStream. It translates messages and errors, and holds no protocol. */
import {
  type Consumer,
  type ConsumerMessages,
  DiscardPolicy,
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  type JsMsg,
  jetstream,
  jetstreamManager,
  PubHeaders,
  type StoredMsg,
} from '@nats-io/jetstream';
import { errors, type Msg, type MsgHdrs, type NatsConnection, headers as natsHeaders, TimeoutError } from 'nats';
import type { BusClock } from '../../bus/bus.ts';
import { mayHaveHeader } from '../../bus/nats/natsPrivate.ts';
import { coalesced, sleep } from '../../bus/waiting.ts';
import {
  type AppendCondition,
  type Broker,
  BrokerError,
  type BrokerFailure,
  type BucketOptions,
  type IncomingMessage,
  isBrokerFailure,
  type MessageHeaders,
  type NewMessage,
  type ScanOptions,
  type StoredMessage,
  type Stream,
  type StreamConfig,
  type StreamState,
  type Subscription,
  undefinedIfMissing,
} from '../broker.ts';
import { retry } from '../retry.ts';
import { AccountSpace } from './accountSpace.ts';
import { type JetStreamAccess, type JetStreamSettings, jetStreamOptions } from './connection.ts';
import { HedgedReads, hedgedScan } from './hedging.ts';
import {
  ignoreMissing,
  isMessageLimitReached,
  isOutOfSpace,
  isStreamMissing,
  isWriteConflict,
  openTimeoutMs,
  requestTimeoutMs,
} from './jetStream.ts';
import { fetchLeaderInfo, hasAbsentReplica } from './leaderInfo.ts';
import { confirmingMissing } from './missingStreams.ts';
import { bucketConfig, Provisioner, type StreamPlan } from './provisioning.ts';
import { QuorumWatch } from './quorumWatch.ts';
import { isConsumerLimit, messageWithRemedy, openError } from './refusals.ts';
import { readStream, sequenceOf, storedMsOf } from './streamReader.ts';

const nanosPerMs = 1e6;
/** The server's default. It rejects a stream whose deduplication window is longer than its maximum age. */
const duplicateWindowMs = 120_000;
/** The replies to a scan's requests may be queued behind many messages. */
const scanTimeoutMs = 10_000;
const followBatchSize = 64;
/** The server removes the consumer of a dead process after this time, so that it stops counting against limits. */
const followIdleMs = 30_000;
const pollMs = 100;
/** A consumer lives on one server. After two missed heartbeats, it is replaced. */
const followHeartbeatMs = 1_000;
const electionPollMs = 500;
/** `JSClusterNotAvailErr` in `server/errors.json`: the server knows no metadata leader. */
const leaderlessCode = 10_008;
/** `JSStreamDuplicateMessageConflict` in `server/errors.json`: a message with the same id is still in flight. */
const idInFlightCode = 10_158;

/** `JSStreamSubjectOverlapErr` in `server/errors.json`. */
const overlapCode = 10_065;

const noStreamText = 'no stream accepted the message, because it is electing a leader or was deleted';

const classifyFailure = (error: unknown): BrokerFailure => {
  if (error instanceof TimeoutError) return 'timeout';
  if (error instanceof errors.InvalidArgumentError) return 'rejected';
  if (!(error instanceof JetStreamApiError)) return 'unavailable';
  if (isWriteConflict(error) || error.code === overlapCode) return 'conflict';
  if (isStreamMissing(error)) return 'missing';
  if (isMessageLimitReached(error)) return 'overflow';
  const mayPass = error.status >= 500 || error.code === idInFlightCode;
  if (isOutOfSpace(error)) return 'full';
  return mayPass ? 'unavailable' : 'rejected';
};

const throwBrokerError = (error: unknown): never => {
  throw error instanceof BrokerError ? error : new BrokerError(classifyFailure(error), messageWithRemedy(error), error);
};

/** nats.js reports "jetstream is not enabled" whenever nothing responds, which is normal during an election. */
const translateAppend = (error: unknown): never => {
  if (error instanceof Error && error.name === 'JetStreamNotEnabled')
    throw new BrokerError('unavailable', noStreamText, error);
  return throwBrokerError(error);
};

const ageLimits = (maxAgeMs: number | undefined) =>
  maxAgeMs !== undefined && {
    max_age: Number.isFinite(maxAgeMs) ? Math.round(maxAgeMs) * nanosPerMs : 0,
    duplicate_window: Math.min(Math.round(maxAgeMs), duplicateWindowMs) * nanosPerMs,
  };

/** `JSAccountResourcesExceededErr` in `server/errors.json`. */
const accountFullCode = 10_002;

/** Encodes the verdict on a write that was never sent, as the server would. */
const encodeRejectionAck = (error: unknown): Uint8Array => {
  const kind = error instanceof BrokerError ? error.kind : classifyFailure(error);
  const codes = { code: kind === 'unavailable' ? 503 : 400, err_code: kind === 'full' ? accountFullCode : 0 };
  return Buffer.from(JSON.stringify({ error: { ...codes, description: messageWithRemedy(error) } }));
};

const toNatsHeaders = (given: MessageHeaders = {}): MsgHdrs => {
  const headers = natsHeaders();
  for (const name in given) headers.set(name, given[name] ?? '');
  return headers;
};

const headersOf = (headers: MsgHdrs | undefined): MessageHeaders =>
  Object.fromEntries(headers?.keys().map((name) => [name, headers.get(name)]) ?? []);

const fromLeaderReply = (message: StoredMsg | null): StoredMessage | undefined =>
  message === null ? undefined : toStoredMessage(message, message.header, message.time.getTime());

const toStoredMessage = (
  { seq, subject, data }: StoredMsg | JsMsg,
  headers: MsgHdrs | undefined,
  storedMs: number,
): StoredMessage => ({
  seq,
  subject,
  data,
  storedMs,
  header: (name) => headers?.get(name) || undefined,
  headers: () => headersOf(headers),
});

/** A scan visits up to millions of messages, so everything except the payload is parsed only on demand. */
class DeliveredMessage implements StoredMessage, IncomingMessage {
  readonly #message: Msg;

  constructor(message: Msg) {
    this.#message = message;
  }

  get seq(): number {
    return sequenceOf(this.#message);
  }

  get subject(): string {
    return this.#message.subject;
  }

  get data(): Uint8Array {
    return this.#message.data;
  }

  get storedMs(): number {
    return storedMsOf(this.#message);
  }

  header(name: string): string | undefined {
    return (mayHaveHeader(this.#message, name) && this.#message.headers?.get(name)) || undefined;
  }

  headers(): MessageHeaders {
    return headersOf(this.#message.headers);
  }

  respond(data?: Uint8Array): void {
    try {
      this.#message.respond(data);
    } catch (error) {
      // After the connection has closed, the requester times out and retries with the next owner.
      if (!(error instanceof errors.ClosedConnectionError)) throw error;
    }
  }
}

interface Clients {
  readonly js: JetStreamClient;
  readonly manager: Promise<JetStreamManager>;
}

type Timers = Pick<BusClock, 'after' | 'cancel' | 'elapsed'>;

export class JetStreamBroker implements Broker {
  readonly connection: NatsConnection;
  readonly clock: Timers;
  readonly quorum: QuorumWatch;
  readonly space: AccountSpace;
  readonly reads: HedgedReads;
  readonly #settings: JetStreamSettings;
  readonly #provisioner: Provisioner;
  readonly #clients = new Map<number, Clients>();
  #reconnectListeners: Set<() => void> | undefined;

  constructor(connection: NatsConnection, access: JetStreamSettings, clock: Timers) {
    this.connection = connection;
    this.clock = clock;
    this.#settings = access;
    this.#provisioner = new Provisioner(connection, access, clock);
    const { manager } = this.clients(requestTimeoutMs);
    this.quorum = new QuorumWatch({ connection, manager, clock, onChange: access.onQuorumChange });
    this.space = new AccountSpace(connection, manager, clock, access.replicas);
    this.reads = new HedgedReads(clock);
    this.onReconnect(() => this.quorum.reconnected());
  }

  get maxPayload(): number {
    return this.connection.info?.max_payload ?? Number.POSITIVE_INFINITY;
  }

  get fencesSubjects(): boolean {
    const { cluster, version = '' } = this.connection.info ?? {};
    return cluster === undefined || !/^2\.\d\./.test(version);
  }

  get credentials(): object | undefined {
    return this.#settings.credentials;
  }

  /** nats.js fixes the timeout when a client is created, so there is one pair of clients for each timeout. */
  clients(timeout: number): Clients {
    const clients = this.#clients.get(timeout) ?? {
      js: jetstream(this.connection, jetStreamOptions(this.#settings, timeout)),
      manager: jetstreamManager(this.connection, jetStreamOptions(this.#settings, timeout)),
    };
    this.#clients.set(timeout, clients);
    return clients;
  }

  stream(name: string, timeoutMs = requestTimeoutMs): Stream {
    this.#provisioner.track(name);
    return new JetStreamStream(this, name, timeoutMs);
  }

  async createStream(config: StreamConfig, update = false): Promise<void> {
    const { name, subject, maxPerSubject, maxMessages, maxBytes, maxAgeMs, rejectsOverflow } = config;
    const limits = {
      subjects: [subject],
      ...(maxPerSubject !== undefined && { max_msgs_per_subject: maxPerSubject }),
      ...(maxMessages !== undefined && { max_msgs: maxMessages }),
      ...(maxBytes !== undefined && { max_bytes: maxBytes }),
      ...ageLimits(maxAgeMs),
    };
    const plan = { config: { name, ...limits, ...(rejectsOverflow && { discard: DiscardPolicy.New }) } };
    const updates = update ? limits : undefined;
    await this.#ensureStream({ ...plan, updates, share: config.share, maxBytes: this.#settings.maxBytes }).catch(
      throwBrokerError,
    );
  }

  async createBucket(name: string, { maxAgeMs, timeoutMs }: BucketOptions = {}): Promise<void> {
    const config = { ...bucketConfig(name), ...ageLimits(maxAgeMs) };
    await this.#ensureStream({ config, timeoutMs, maxBytes: this.#settings.maxBytes }).catch(throwBrokerError);
  }

  /** A process may start on a server that is cut off. The request is then repeated on the next server. */
  async #ensureStream(plan: StreamPlan): Promise<void> {
    if (this.#settings.replicas > 1) this.quorum.add(plan.config.name);
    const endMs = this.clock.elapsed() + (plan.timeoutMs ?? openTimeoutMs);
    for (; this.clock.elapsed() + electionPollMs < endMs; await sleep(this.clock, electionPollMs)) {
      let stopListening = (): void => {};
      const reconnected = new Promise<false>((resolve) => {
        stopListening = this.onReconnect(() => resolve(false));
      });
      try {
        if (await Promise.race([this.#provisioner.ensure(plan).then(() => true), reconnected])) return;
      } catch (error) {
        if (!(error instanceof JetStreamApiError && error.code === leaderlessCode)) throw error;
      } finally {
        stopListening();
      }
    }
    await this.#provisioner.ensure(plan);
  }

  /** Returns the subject to publish to. Leaf nodes forward key-value writes only if they name the domain. */
  routeOf(subject: string): string {
    const { domain } = this.#settings;
    return domain !== undefined && subject.startsWith('$KV.') ? `$JS.${domain}.API.${subject}` : subject;
  }

  async editSubjects(name: string, edit: (subjects: readonly string[]) => readonly string[]): Promise<boolean> {
    const { streams } = await this.clients(openTimeoutMs).manager;
    const { config } = await streams.info(name).catch(throwBrokerError);
    const subjects = [...edit(config.subjects)];
    if (subjects.join(' ') === config.subjects.join(' ')) return false;
    await streams.update(name, { subjects }).catch(throwBrokerError);
    return true;
  }

  async deleteStream(name: string): Promise<void> {
    const { streams } = await this.clients(openTimeoutMs).manager;
    await streams.delete(name).catch(throwBrokerError).catch(undefinedIfMissing);
  }

  /** Dozens of streams may be missing at once, so concurrent calls share a listing. */
  readonly streamNames = coalesced(() => this.#listStreams());

  /** Whether JetStream may run on several servers, which a leaf node does not reveal about another domain. */
  get mayBeClustered(): boolean {
    return Boolean(this.connection.info?.cluster) || this.#settings.domain !== undefined;
  }

  async #listStreams(): Promise<readonly string[]> {
    const { streams } = await this.clients(requestTimeoutMs).manager;
    const names: string[] = [];
    try {
      for await (const name of streams.names()) names.push(name);
    } catch (error) {
      throwBrokerError(error);
    }
    return names;
  }

  publish(subject: string, data: Uint8Array): void {
    if (!this.connection.isClosed()) this.connection.publish(subject, data);
  }

  subscribe(subject: string, receive: (message: IncomingMessage) => void): Subscription {
    return this.connection.subscribe(subject, {
      callback: (error, message) => {
        if (error === null) receive(new DeliveredMessage(message));
      },
    });
  }

  async request(subject: string, data: Uint8Array, timeout: number): Promise<Uint8Array> {
    return (await this.connection.request(subject, data, { timeout }).catch(throwBrokerError)).data;
  }

  readAck(data: Uint8Array): number {
    // An empty message is the server's "no responders" status.
    if (data.length === 0) throw new BrokerError('unavailable', noStreamText);
    const { seq = 0, error } = JSON.parse(Buffer.from(data).toString()) as {
      readonly seq?: number;
      readonly error?: ConstructorParameters<typeof JetStreamApiError>[0];
    };
    if (error !== undefined) throwBrokerError(new JetStreamApiError(error));
    this.quorum.committed();
    return seq;
  }

  onReconnect(listener: () => void): () => void {
    const listeners = this.#reconnectListeners ?? new Set();
    if (this.#reconnectListeners === undefined) void this.#watchStatus(listeners);
    this.#reconnectListeners = listeners.add(listener);
    return () => listeners.delete(listener);
  }

  async #watchStatus(listeners: ReadonlySet<() => void>): Promise<void> {
    for await (const { type } of this.connection.status())
      if (type === 'reconnect') for (const listener of listeners) listener();
  }
}

class JetStreamStream implements Stream {
  readonly #broker: JetStreamBroker;
  readonly #name: string;
  readonly #clients: Clients;
  readonly #timeoutMs: number;

  constructor(broker: JetStreamBroker, name: string, timeoutMs: number) {
    this.#broker = broker;
    this.#name = name;
    this.#clients = broker.clients(timeoutMs);
    this.#timeoutMs = timeoutMs;
  }

  get #isClustered(): boolean {
    return Boolean(this.#broker.connection.info?.cluster);
  }

  async append({ subject, data, headers }: NewMessage, condition: AppendCondition = {}): Promise<number> {
    const { lastSeq, lastSubjectSeq, id } = condition;
    const expect = {
      ...(lastSeq !== undefined && { lastSequence: lastSeq }),
      ...(lastSubjectSeq !== undefined && { lastSubjectSequence: lastSubjectSeq }),
    };
    const options = { headers: toNatsHeaders(headers), expect, ...(id !== undefined && { msgID: id }) };
    const admitting = this.#broker.space.admit(data.length);
    if (admitting !== undefined) await admitting;
    const { seq } = await this.#clients.js.publish(this.#broker.routeOf(subject), data, options).catch(translateAppend);
    // While the first message with this id is in flight and may still be lost, nats-server 2.10.14 to 2.10.29
    // acknowledge the second one with the sequence number 0.
    if (seq === 0) throw new BrokerError('unavailable', 'a message with the same id is still in flight');
    this.#broker.quorum.committed();
    return seq;
  }

  appendAndNotify(
    { subject, data, headers }: NewMessage,
    { lastSeq, lastSubjectSeq }: AppendCondition,
    reply: string,
  ): void {
    const all = toNatsHeaders(headers);
    if (lastSeq !== undefined) all.set(PubHeaders.ExpectedLastSeqHdr, String(lastSeq));
    if (lastSubjectSeq !== undefined) all.set(PubHeaders.ExpectedLastSubjectSequenceHdr, String(lastSubjectSeq));
    const send = (): void =>
      this.#broker.connection.publish(this.#broker.routeOf(subject), data, { headers: all, reply });
    const refuse = (error: unknown): void => this.#broker.publish(reply, encodeRejectionAck(error));
    try {
      const admitting = this.#broker.space.admit(data.length);
      if (admitting === undefined) send();
      else admitting.then(send).catch(refuse);
    } catch (error) {
      throwBrokerError(error);
    }
  }

  get(seq: number): Promise<StoredMessage | undefined> {
    return this.#read({ seq });
  }

  last(subject: string): Promise<StoredMessage | undefined> {
    return this.#read({ last_by_subj: subject });
  }

  next(after: number, filter: string): Promise<StoredMessage | undefined> {
    const query = { seq: after + 1, next_by_subj: filter };
    return this.#read(query);
  }

  async #read(query: Parameters<JetStreamManager['streams']['getMessage']>[1]): Promise<StoredMessage | undefined> {
    const { streams } = await this.#clients.manager;
    return fromLeaderReply(await this.#query(() => streams.getMessage(this.#name, query)));
  }

  async #query<T>(request: () => Promise<T>): Promise<T> {
    const { clock, quorum, reads } = this.#broker;
    const attempt = () => request().catch(throwBrokerError);
    const read = () => (this.#isClustered ? reads.run(this.#name, this.#timeoutMs, attempt) : attempt());
    const isListed = async () => (await this.#broker.streamNames()).includes(this.#name);
    const reply = await (this.#broker.mayBeClustered ? confirmingMissing(clock, read, isListed) : read());
    if (quorum.isInDoubt)
      throw new BrokerError('unavailable', 'the NATS server cannot reach a quorum, so its data may be outdated');
    return reply;
  }

  async state(filter?: string): Promise<StreamState> {
    const manager = await this.#clients.manager;
    const options = filter === undefined ? {} : { subjects_filter: filter };
    const read = () => fetchLeaderInfo(this.#broker.connection, manager, this.#name, options);
    const info = await this.#query(read);
    const { state, config } = info;
    const { first_seq: firstSeq, last_seq: lastSeq, messages, num_subjects: subjectCount = 0, subjects = {} } = state;
    const maxBytes = config.max_bytes > 0 ? config.max_bytes : undefined;
    return {
      firstSeq,
      lastSeq,
      messages,
      bytes: state.bytes,
      maxBytes,
      hasAbsentReplica: hasAbsentReplica(info),
      subjectCount,
      subjects,
    };
  }

  async scan(options: ScanOptions, visit: (message: StoredMessage) => void): Promise<void> {
    const { connection, clock } = this.#broker;
    const manager = await this.#broker.clients(scanTimeoutMs).manager;
    const reading = { ...options, connection, manager, clock, stream: this.#name };
    const consume = (receive: typeof visit, signal?: AbortSignal): Promise<void> =>
      readStream({ ...reading, signal, visit: (message) => receive(new DeliveredMessage(message)) });
    const fetch = () => this.#fetchEach(options, Number.POSITIVE_INFINITY);
    try {
      await (this.#isClustered ? hedgedScan(clock, { consume, fetch }, visit) : consume(visit));
    } catch (error) {
      if (!isConsumerLimit(error)) throwBrokerError(error);
      for await (const message of this.#fetchEach(options, (await this.state()).lastSeq)) visit(message);
    }
  }

  /** Reads one message at a time from the leader. This is slow, but works when the account has no consumer to spare. */
  async *#fetchEach({ from, filter = '>' }: ScanOptions, lastSeq: number): AsyncGenerator<StoredMessage> {
    for (let after = from - 1; after < lastSeq; ) {
      const message = await this.next(after, filter);
      if (message === undefined) return;
      yield message;
      after = message.seq;
    }
  }

  async *#poll({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    for (let next = from; !signal.aborted; await sleep(this.#broker.clock, pollMs))
      for await (const message of this.#fetchEach({ from: next, filter }, Number.POSITIVE_INFINITY)) {
        if (signal.aborted) return;
        yield message;
        next = message.seq + 1;
      }
  }

  async *follow({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    for (let next = from; !signal.aborted; )
      for await (const message of this.#consume({ from: next, filter }, signal)) {
        next = message.seq + 1;
        yield message;
      }
  }

  /**
   * Ends when the consumer's server falls silent, and after a reconnect. In both cases, nats.js would wait for half a
   * minute if its first attempt to find the consumer failed.
   */
  async *#consume({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    const options = { opt_start_seq: from, ...(filter !== undefined && { filter_subjects: filter }) };
    const consumer = await this.#clients.js.consumers
      .get(this.#name, { ...options, inactive_threshold: followIdleMs })
      .catch((error: unknown) => (isConsumerLimit(error) ? undefined : throwBrokerError(error)));
    if (consumer === undefined) return yield* this.#poll({ from, filter }, signal);
    const messages = await consumer
      .consume({ max_messages: followBatchSize, idle_heartbeat: followHeartbeatMs })
      .catch(throwBrokerError);
    const stop = (): void => messages.stop();
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    void stopWhenSilent(messages);
    const stopListening = this.#broker.onReconnect(stop);
    try {
      for await (const message of messages) yield toStoredMessage(message, message.headers, message.time.getTime());
    } catch (error) {
      throwBrokerError(error);
    } finally {
      signal.removeEventListener('abort', stop);
      stopListening();
      stop();
      this.#deleteConsumer(consumer);
    }
  }

  /** The server removes an idle consumer too, but after an election that can take minutes. */
  #deleteConsumer(consumer: Consumer): void {
    const { clock, connection } = this.#broker;
    const options = { clock, withinMs: followIdleMs, isWanted: () => !connection.isClosed() };
    const isTransient = (error: unknown): boolean => isBrokerFailure(error, 'timeout', 'unavailable');
    retry(() => consumer.delete().catch(throwBrokerError), { ...options, isTransient }).catch(() => undefined);
  }

  async remove(seq: number, overwrite = false): Promise<boolean> {
    const { streams } = await this.#clients.manager;
    return streams.deleteMessage(this.#name, seq, overwrite).catch(ignoreMissing).catch(throwBrokerError);
  }

  async stepDown(): Promise<void> {
    const { apiPrefix } = (await this.#clients.manager).getOptions();
    await this.#broker.request(`${apiPrefix}.STREAM.LEADER.STEPDOWN.${this.#name}`, new Uint8Array(), this.#timeoutMs);
  }

  async purge(filter: string, upTo: number): Promise<void> {
    // The server takes the sequence number 1 to mean that there is no limit.
    if (upTo < 1) return;
    const { streams } = await this.#clients.manager;
    await streams.purge(this.#name, { filter, seq: upTo + 1 }).catch(throwBrokerError);
  }
}

const stopWhenSilent = async (messages: ConsumerMessages): Promise<void> => {
  for await (const { type } of messages.status()) if (type === 'heartbeats_missed') messages.stop();
};

const brokers = new WeakMap<NatsConnection, JetStreamBroker>();

/** Waits for the connection, and returns the one broker that all of its users share. */
export const openBroker = async (access: JetStreamAccess, clock: Timers): Promise<Broker> => {
  const connection = await access.open();
  const broker = brokers.get(connection) ?? new JetStreamBroker(connection, access, clock);
  brokers.set(connection, broker);
  return broker;
};

/** Turns a failure to create streams into the error that a start reports. */
export const explainOpenFailure = (error: unknown): unknown =>
  error instanceof BrokerError ? openError(error.cause ?? error) : error;
