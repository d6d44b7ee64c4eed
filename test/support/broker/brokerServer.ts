/**
 * The server side of the in-memory broker: the streams, the subscriptions and the faults that all connections share.
 */

import type { BusRandom } from '../../../bus/bus.ts';
import { BrokerError, type IncomingMessage, type StreamConfig } from '../../../storage/broker.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Routes } from './network.ts';
import { matchesFilter, overlaps, type StreamHost, StreamLog } from './streamLog.ts';

/** Each field may be changed at any time. Rates are probabilities from 0 to 1 for each stream operation. */
export interface BrokerFaults {
  /** The maximum one-way delay. Messages of one connection stay in order. */
  latencyMs: number;
  /** The operation never reaches the stream. */
  lostRequestRate: number;
  /** The operation takes effect, but its reply is lost. */
  lostAckRate: number;
  /** The operation or its reply is held back for up to `lateMs`, and later ones overtake it, as during an election. */
  lateRate: number;
  lateMs: number;
  /** How far the follower that serves scans and consumers is behind the leader, at most 60,000 ms. */
  followerLagMs: number;
  /** Every append fails with `full`. */
  isFull: boolean;
  /**
   * The account's storage limit. An append that would exceed it fails with `full`, so smaller ones may still succeed.
   */
  accountBytesMax: number;
  /** The server's `max_file_store`, which clients cannot see. Appends fail with `full` once it has been exceeded. */
  serverBytesMax: number;
  /** The size limit of every stream, as in an account that requires one. An append beyond it fails with `full`. */
  streamBytesMax: number | undefined;
  /**
   * The time between checking `lastSubjectSeq` and overwriting the subject. On a replicated nats-server before 2.9.21,
   * all overwrites that arrive within that time succeed.
   */
  overwriteRaceMs: number;
  /** The power fails during an atomic batch, after the replaced messages are deleted and before the new ones are synced. */
  tornBatchRate: number;
}

export const noFaults: Readonly<BrokerFaults> = {
  latencyMs: 1,
  lostRequestRate: 0,
  lostAckRate: 0,
  lateRate: 0,
  lateMs: 4_000,
  followerLagMs: 0,
  isFull: false,
  accountBytesMax: Number.POSITIVE_INFINITY,
  serverBytesMax: Number.POSITIVE_INFINITY,
  streamBytesMax: undefined,
  overwriteRaceMs: 0,
  tornBatchRate: 0,
};

/**
 * - `majority`: everything works.
 * - `minority`: core messages flow only among the connections on this side, and stream operations time out.
 * - `down`: nothing flows, and the server has not noticed that the connection is broken.
 */
export type LinkState = 'majority' | 'minority' | 'down';

/** Where a message starts or ends. Without a `serverNumber`, that is on the streams' leader. */
export interface Endpoint {
  readonly link: LinkState;
  readonly serverNumber?: number;
}

export interface Subscriber {
  readonly filter: string;
  readonly connection: Endpoint;
  readonly deliver: (message: Omit<IncomingMessage, 'respond'>, reply: Reply | undefined) => void;
}

/** Carries a response back to the requester. */
export type Reply = (data: Uint8Array, responder: Endpoint) => void;

/** Both leaders of a stream reply to a read, and the client takes the first reply. */
const deposedReplyRate = 0.5;

export class MemoryBrokerServer implements StreamHost {
  readonly faults: BrokerFaults = { ...noFaults };
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'fraction'>;
  readonly routes: Routes;
  readonly streams = new Map<string, StreamLog>();
  /** The streams that are electing a leader. Their operations time out. */
  readonly leaderless = new Set<string>();
  /** The outdated copies of leaders that have been replaced without knowing it yet. */
  readonly cutOffLeaders = new Map<string, StreamLog>();
  /** The replaced leaders that are reachable again, and answer reads from their outdated copies. */
  readonly deposed = new Map<string, StreamLog>();
  deposedReplies = 0;
  /** The number of messages that have been stored, and the flushes that a single server would have needed for them. */
  readonly disk = { writes: 0, flushes: 0 };
  /** Until this time on the monotonic clock, the disk stalls. Appends wait, but reads and core messages do not. */
  stalledUntilMs = 0;
  /** Set this to false to emulate a cluster, or a nats-server before 2.15. */
  acceptsBatches = true;
  /** The data of failed atomic batches, which the server keeps on its disk, by stream. */
  readonly stagedBatches = new Map<string, Uint8Array[]>();
  /** Set this to false to emulate a nats-server before 2.12. */
  provesReads = true;
  /** Tests must set this field before any simulated process starts. */
  shardCount: number | undefined;
  fileBytes: number | undefined;
  /** Observes every message that a stream stores. */
  onAppend: StreamHost['onAppend'];
  readonly #exactSubscribers = new Map<string, Set<Subscriber>>();
  readonly #wildcardSubscribers = new Set<Subscriber>();
  #offsetMs = 0;

  constructor(clock: MemoryBrokerServer['clock'], random: MemoryBrokerServer['random']) {
    this.clock = clock;
    this.random = random;
    this.routes = new Routes(clock);
  }

  now(): number {
    return this.clock.now() + this.#offsetMs;
  }

  elapsed(): number {
    return this.clock.elapsed();
  }

  /** Makes the server's wall clock jump. */
  stepClock(byMs: number): void {
    this.#offsetMs += byMs;
  }

  /** Kills all servers, which recover their streams from disk at once. */
  crash(): void {
    for (const log of this.streams.values()) log.recover();
  }

  happens(rate: number): boolean {
    return rate > 0 && this.random.fraction() < rate;
  }

  /** @throws BrokerError `missing` */
  log(name: string): StreamLog {
    const log = this.streams.get(name);
    if (log === undefined) throw new BrokerError('missing', `the stream ${name} does not exist`);
    log.expire();
    return log;
  }

  /** Returns the copy whose reply to a read arrives first. @throws BrokerError `missing` */
  responder(name: string): StreamLog {
    const deposed = this.deposed.get(name);
    if (deposed === undefined || !this.happens(deposedReplyRate)) return this.log(name);
    this.deposedReplies++;
    return deposed;
  }

  get usedBytes(): number {
    let bytes = 0;
    for (const log of this.streams.values()) bytes += log.bytes;
    return bytes;
  }

  /** Like nats-server, this check does not subtract the size of the message that an append would replace. */
  hasSpace(log: StreamLog, bytes: number): boolean {
    const { isFull, accountBytesMax, serverBytesMax, streamBytesMax = Number.POSITIVE_INFINITY } = this.faults;
    if (isFull || log.bytes + bytes > streamBytesMax) return false;
    if (Number.isFinite(serverBytesMax) && this.usedBytes > serverBytesMax) return false;
    return !Number.isFinite(accountBytesMax) || this.usedBytes + bytes <= accountBytesMax;
  }

  create(config: StreamConfig, update: boolean): void {
    const log = this.streams.get(config.name);
    if (log === undefined) this.#checkOverlap(config.name, [config.subject]);
    if (log === undefined) this.streams.set(config.name, new StreamLog(config, this));
    else if (update) log.config = { ...log.config, ...config };
  }

  /** @throws BrokerError `missing` or `conflict` */
  setSubjects(name: string, subjects: readonly string[]): void {
    this.#checkOverlap(name, subjects);
    this.log(name).subjects = subjects;
  }

  #checkOverlap(name: string, subjects: readonly string[]): void {
    for (const [other, log] of this.streams)
      if (other !== name && log.subjects.some((taken) => subjects.some((subject) => overlaps(subject, taken))))
        throw new BrokerError('conflict', 'subjects overlap with an existing stream');
  }

  /** Returns a function that removes the subscriber. */
  subscribe(subscriber: Subscriber): () => void {
    const { filter } = subscriber;
    const set = /[*>]/.test(filter) ? this.#wildcardSubscribers : (this.#exactSubscribers.get(filter) ?? new Set());
    if (set !== this.#wildcardSubscribers) this.#exactSubscribers.set(filter, set);
    set.add(subscriber);
    return () => set.delete(subscriber);
  }

  /** Delivers a core message to the subscribers that it can reach, and returns whether the sender's server knows any. */
  route(
    { link: side, serverNumber: from = this.routes.leader }: Endpoint,
    subject: string,
    data: Uint8Array,
    headers: Record<string, string> = {},
    reply?: Reply,
  ): boolean {
    const message = { subject, data, header: (name: string) => headers[name] };
    let isWanted = false;
    const offer = ({ connection, deliver }: Subscriber): void => {
      const { link, serverNumber: to = this.routes.leader } = connection;
      isWanted ||= (link === side || link === 'down') && !this.routes.isClosed(from, to);
      if (link === side) this.routes.link(from, to).carry(() => deliver(message, reply));
    };
    for (const subscriber of this.#exactSubscribers.get(subject) ?? []) offer(subscriber);
    for (const subscriber of this.#wildcardSubscribers)
      if (matchesFilter(subscriber.filter, subject)) offer(subscriber);
    return isWanted;
  }
}
