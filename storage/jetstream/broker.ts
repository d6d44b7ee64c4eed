/**
 * The broker port on a NATS connection with JetStream: it creates streams, and sends and receives messages.
 *
 * A proven read is a direct get that also reports how current its replica is (`distributed/provenRead.ts`).
 */
import { DiscardPolicy, JetStreamApiError, jetstream, jetstreamManager } from '@nats-io/jetstream';
import type { NatsConnection, ServerInfo } from 'nats';
import { hasFix, isAtLeast, serverProblems } from '../../bus/nats/versions.ts';
import type { Clock } from '../../timing/clock.ts';
import { coalesced } from '../../timing/promises.ts';
import { delay } from '../../timing/waiting.ts';
import {
  type Broker,
  BrokerError,
  type BucketOptions,
  type IncomingMessage,
  type Stream,
  type StreamConfig,
  type Subscription,
  undefinedIfMissing,
} from '../broker.ts';
import { AccountSpace } from './accountSpace.ts';
import { AtomicBatches, batchVersionMin } from './atomicBatches.ts';
import { noStreamText, throwBrokerError } from './brokerErrors.ts';
import { type JetStreamAccess, type JetStreamSettings, jetStreamOptions } from './connection.ts';
import { HedgedReads, hedgedSetup } from './hedging.ts';
import { openTimeoutMs, requestTimeoutMs } from './jetStream.ts';
import { DeliveredMessage } from './messages.ts';
import { bucketConfig, Provisioner, type StreamPlan } from './provisioning.ts';
import { QuorumWatch } from './quorumWatch.ts';
import { toStorageOpenError } from './refusals.ts';
import { type Clients, JetStreamStream, type StreamHost } from './stream.ts';

const nanosPerMs = 1e6;
/** The server's default deduplication window. It is shortened to a stream's maximum age, as the server requires. */
const duplicateWindowMs = 120_000;
const electionPollMs = 500;
/** `JSClusterNotAvailErr` in `server/errors.json`: the server knows no metadata leader. */
const leaderlessCode = 10_008;
const toMaxAgeConfig = (maxAgeMs: number | undefined) =>
  maxAgeMs !== undefined && {
    max_age: Number.isFinite(maxAgeMs) ? Math.round(maxAgeMs) * nanosPerMs : 0,
    duplicate_window: Math.min(Math.round(maxAgeMs), duplicateWindowMs) * nanosPerMs,
  };

export class JetStreamBroker implements Broker, StreamHost {
  readonly connection: NatsConnection;
  readonly clock: Clock;
  readonly quorum: QuorumWatch;
  readonly space: AccountSpace;
  readonly reads: HedgedReads;
  mayPurge = true;
  readonly #settings: JetStreamSettings;
  readonly #provisioner: Provisioner;
  readonly #batches: AtomicBatches;
  readonly #clients = new Map<number, Clients>();
  readonly #readIndexes = new Map<string, () => Promise<number>>();
  /**
   * Whether the server supported proven reads when this broker was created. Streams are configured for such reads only
   * when they are opened, so a server upgrade takes effect after this process restarts.
   */
  readonly #hadProvenReadsAtStart: boolean;
  #lastServer: ServerInfo | undefined;
  #areDirectReadsDenied = false;
  #reconnectListeners: Set<() => void> | undefined;

  constructor(connection: NatsConnection, access: JetStreamSettings, clock: Clock) {
    this.connection = connection;
    this.clock = clock;
    this.#settings = access;
    this.#hadProvenReadsAtStart = this.#serverSupportsProvenReads;
    this.#provisioner = new Provisioner(connection, access, clock);
    const { js, manager } = this.clients(requestTimeoutMs);
    this.#batches = new AtomicBatches({ connection, clock, js, manager });
    this.quorum = new QuorumWatch({ connection, manager, clock, onChange: access.onQuorumChange });
    this.space = new AccountSpace(connection, manager, clock, access.replicas);
    this.reads = new HedgedReads(clock);
    this.onReconnect(() => this.quorum.reconnected());
  }

  /**
   * The server's `INFO`. The last value is cached, because nats.js clears it during a reconnect, when the checks
   * against stale reads matter most.
   */
  get #server(): ServerInfo | undefined {
    this.#lastServer = this.connection.info ?? this.#lastServer;
    return this.#lastServer;
  }

  get #serverSupportsProvenReads(): boolean {
    return hasFix(this.#server?.version ?? '0', serverProblems.staleRead);
  }

  get maxPayload(): number {
    return this.#server?.max_payload ?? Number.POSITIVE_INFINITY;
  }

  /** Whether a compare-and-set on one subject is atomic. It is not in a cluster of nats-server before 2.10. */
  get fencesSubjects(): boolean {
    const { cluster, version = '' } = this.#server ?? {};
    return cluster === undefined || version === '' || hasFix(version, serverProblems.noCommitLog);
  }

  /** A cluster shares flushes without batches, and some of its servers may be too old for a stream that allows them. */
  get batches(): AtomicBatches | undefined {
    return !this.mayBeClustered && isAtLeast(this.#server?.version ?? '0', batchVersionMin) ? this.#batches : undefined;
  }

  /** Whether the server supports proven reads, and this user is permitted to make them. */
  get provesReads(): boolean {
    return this.#hadProvenReadsAtStart && !this.#areDirectReadsDenied && this.#serverSupportsProvenReads;
  }

  /** Fetches a stream's read index, which covers all acknowledged writes. Concurrent calls share one fetch. */
  readIndex(stream: string, fetch: () => Promise<number>): Promise<number> {
    const sharedFetch = this.#readIndexes.get(stream) ?? coalesced(fetch);
    this.#readIndexes.set(stream, sharedFetch);
    return sharedFetch();
  }

  onDirectReadsDenied(): void {
    this.#areDirectReadsDenied = true;
    this.#warnOfStaleReadRisk();
  }

  #warnOfStaleReadRisk(): void {
    const { replicas, onServerRisk } = this.#settings;
    if (replicas === 1 || this.provesReads) return;
    const permission = this.#areDirectReadsDenied ? ' with the permission to publish to $JS.API.DIRECT.GET.>' : '';
    onServerRisk?.({
      version: this.#server?.version ?? '',
      needs: serverProblems.staleRead.fixedIn + permission,
      risk: serverProblems.staleRead.risk,
    });
  }

  get replicas(): number {
    return this.#settings.replicas;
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

  /** Creates a stream unless it exists. With `update`, an existing stream takes on the given limits. */
  async createStream(config: StreamConfig, update = false): Promise<void> {
    const { name, subject, maxPerSubject, maxMessages, maxBytes, maxAgeMs, rejectsOverflow } = config;
    if (config.allowsProvenReads) this.#warnOfStaleReadRisk();
    const directReads = config.allowsProvenReads && this.provesReads ? { allow_direct: true } : undefined;
    const limits = {
      ...directReads,
      subjects: [subject],
      ...(maxPerSubject !== undefined && { max_msgs_per_subject: maxPerSubject }),
      ...(maxMessages !== undefined && { max_msgs: maxMessages }),
      ...(maxBytes !== undefined && { max_bytes: maxBytes }),
      ...toMaxAgeConfig(maxAgeMs),
    };
    const plan = { config: { name, ...limits, ...(rejectsOverflow && { discard: DiscardPolicy.New }) } };
    const updates = update ? limits : directReads;
    const { acceptsMajority, hasSmallFiles, share, timeoutMs } = config;
    const options = { updates, acceptsMajority, hasSmallFiles, share, timeoutMs, maxBytes: this.#settings.maxBytes };
    await this.#ensureStream({ ...plan, ...options }).catch(throwBrokerError);
  }

  async createBucket(name: string, { maxAgeMs, timeoutMs, allowsProvenReads }: BucketOptions = {}): Promise<void> {
    const config = { ...bucketConfig(name), ...toMaxAgeConfig(maxAgeMs) };
    const updates = allowsProvenReads && this.provesReads && this.mayBeClustered ? { allow_direct: true } : undefined;
    await this.#ensureStream({ config, updates, timeoutMs, maxBytes: this.#settings.maxBytes }).catch(throwBrokerError);
  }

  /**
   * Creates or updates a stream. It retries during elections and after a reconnect, because the first server may lack a
   * quorum.
   */
  async #ensureStream(plan: StreamPlan): Promise<void> {
    if (this.#settings.replicas > 1) this.quorum.add(plan.config.name);
    const endMs = this.clock.elapsed() + (plan.timeoutMs ?? openTimeoutMs);
    for (; this.clock.elapsed() + electionPollMs < endMs; await delay(this.clock, electionPollMs)) {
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
  toPublishSubject(subject: string): string {
    const { domain } = this.#settings;
    return domain !== undefined && subject.startsWith('$KV.') ? `$JS.${domain}.API.${subject}` : subject;
  }

  /** Changes the subjects on which a stream listens, and returns whether they differed. */
  async editSubjects(name: string, edit: (subjects: readonly string[]) => readonly string[]): Promise<boolean> {
    const { streams } = await this.clients(openTimeoutMs).manager;
    let hasChanged = false;
    // Each attempt reads the subjects again, so that it keeps those that another process has added meanwhile.
    await hedgedSetup(this.clock, async () => {
      const { config } = await streams.info(name);
      const subjects = [...edit(config.subjects)];
      if (subjects.join(' ') === config.subjects.join(' ')) return;
      hasChanged = true;
      await streams.update(name, { subjects });
    }).catch(throwBrokerError);
    return hasChanged;
  }

  async deleteStream(name: string): Promise<void> {
    const { streams } = await this.clients(openTimeoutMs).manager;
    await streams.delete(name).catch(throwBrokerError).catch(undefinedIfMissing);
  }

  readonly accountUsage = coalesced(() => this.space.fetchUsage().catch(throwBrokerError));

  /**
   * Lists all streams. Concurrent calls share one request, because dozens of reads may check for a missing stream at
   * once.
   */
  readonly streamNames = coalesced(() => this.#listStreams());

  /**
   * Whether JetStream may run on several servers. This is assumed for a remote domain, whose topology is not visible.
   */
  get mayBeClustered(): boolean {
    return Boolean(this.#server?.cluster) || this.#settings.domain !== undefined;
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

  /** Decodes the server's reply to an append. Returns the message's sequence number, or throws the server's error. */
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

  peerUnreachable(): void {
    this.quorum.peerUnreachable();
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

const brokers = new WeakMap<NatsConnection, JetStreamBroker>();

/**
 * Waits for the connection, and returns the one broker that all of its users share. The broker prefers the connection's
 * clock, because the timers of an actor's clock stop when that actor exits.
 */
export const openBroker = async (access: JetStreamAccess, clock: Clock): Promise<Broker> => {
  const connection = await access.open();
  const broker = brokers.get(connection) ?? new JetStreamBroker(connection, access, access.clock ?? clock);
  brokers.set(connection, broker);
  return broker;
};

/** Turns a failure to create streams into the error that a start reports. */
export const explainOpenFailure = (error: unknown): unknown =>
  error instanceof BrokerError ? toStorageOpenError(error.cause ?? error) : error;
