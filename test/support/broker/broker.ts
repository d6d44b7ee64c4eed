/**
 * The broker port in memory, for deterministic simulation on a virtual clock. Each simulated process has one connection
 * to a shared `MemoryBrokerServer`, whose faults are those of a JetStream cluster. One contract suite runs on this
 * implementation and on a real server.
 */

import { fromUtf8 } from '../../../protocol/bytes.ts';
import {
  type Broker,
  BrokerError,
  type BrokerFailure,
  type BucketOptions,
  type IncomingMessage,
  type NewMessage,
  type StorageUsage,
  type Stream,
  type StreamConfig,
  type Subscription,
} from '../../../storage/broker.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { LinkState, MemoryBrokerServer, Reply } from './brokerServer.ts';
import { Link } from './network.ts';
import { captureVerdict, MemoryStream, maxPayload, noData, type Operation, type Verdict } from './stream.ts';

/** The clock of the connection's process. Input waits for `whenAwake` while the process is paused. */
type ProcessClock = Clock & { whenAwake(run: () => void): void };

interface Packet {
  readonly arrivalMs: number;
  readonly messages: (() => void)[];
}

/** These constants have the same values as in the JetStream implementation. */
const requestTimeoutMs = 2_000;
const openTimeoutMs = 30_000;

export class MemoryBroker implements Broker {
  readonly maxPayload = maxPayload;
  readonly mayBeClustered = true;
  readonly server: MemoryBrokerServer;
  readonly clock: ProcessClock;
  /** Until this time on the server's monotonic clock, appends wait in a queue on their way to the stream's leader. */
  appendsHeldUntilMs = 0;
  /** Whether the connection misses the core messages of others, as it does behind a broken route between two servers. */
  missesMessages = false;
  /** The server to which the process is connected. */
  serverNumber = 0;
  /** Lets a test move the connection to another server. */
  onPeerUnreachable: (() => void) | undefined;
  /** The two directions of the connection. */
  readonly uplink: Link;
  readonly downlink: Link;
  readonly #unsubscribers = new Set<() => void>();
  readonly #reconnectListeners = new Set<() => void>();
  /** The newest packet in each direction that has not arrived yet. */
  readonly #inFlight: Record<'up' | 'down', Packet | undefined> = { up: undefined, down: undefined };
  #link: LinkState = 'majority';
  #isClosed = false;

  constructor(server: MemoryBrokerServer, clock: ProcessClock) {
    this.server = server;
    this.clock = clock;
    this.uplink = new Link(server.clock);
    this.downlink = new Link(server.clock);
  }

  get fencesSubjects(): boolean {
    return this.server.faults.overwriteRaceMs === 0;
  }

  get provesReads(): boolean {
    return this.server.provesReads;
  }

  get shardCount(): number | undefined {
    return this.server.shardCount;
  }

  get fileBytes(): number | undefined {
    return this.server.fileBytes;
  }

  get link(): LinkState {
    return this.#link;
  }

  set link(link: LinkState) {
    const hasReconnected = this.#link === 'down' && link !== 'down';
    this.#link = link;
    if (hasReconnected)
      this.#sendToClient(() => {
        for (const listener of this.#reconnectListeners) listener();
      });
  }

  get reachesStreams(): boolean {
    const { routes } = this.server;
    const isCut = this.uplink.isCut || this.downlink.isCut || !routes.connects(this.serverNumber, routes.leader);
    return this.#link === 'majority' && !this.#isClosed && !isCut;
  }

  /** Ends the connection, as the death of its process does. Messages that have already been sent still arrive. */
  close(): void {
    this.#sendToServer(() => {
      for (const remove of this.#unsubscribers) remove();
    }, true);
    this.#isClosed = true;
  }

  #transmit(direction: 'up' | 'down', arrive: () => void): void {
    const { clock, faults, random } = this.server;
    const nowMs = clock.elapsed();
    const arrivalMs = Math.ceil(nowMs + faults.latencyMs * random.fraction());
    const last = this.#inFlight[direction];
    // A message cannot overtake the previous one, so it joins the previous message's packet.
    if (last !== undefined && last.arrivalMs >= arrivalMs) {
      last.messages.push(arrive);
      return;
    }
    const packet = { arrivalMs, messages: [arrive] };
    this.#inFlight[direction] = packet;
    clock.after(arrivalMs - nowMs, () => {
      if (this.#inFlight[direction] === packet) this.#inFlight[direction] = undefined;
      for (const message of packet.messages) message();
    });
  }

  /** @param isReplayed whether the message survives an outage, as subscriptions do */
  #sendToServer(arrive: () => void, isReplayed = false): void {
    if (this.#isClosed) return;
    this.#transmit('up', () => {
      if (isReplayed && (this.#link === 'down' || this.uplink.isCut)) arrive();
      else if (this.#link !== 'down') this.uplink.carry(arrive);
    });
  }

  #sendToClient(arrive: () => void): void {
    const receive = () => this.#link !== 'down' && !this.#isClosed && this.clock.whenAwake(arrive);
    this.#transmit('down', () => this.downlink.carry(receive));
  }

  /** Starts an exchange with the server, and rejects if neither a result nor an error arrives in time. */
  #exchange<T>(timeoutMs: number, start: Operation<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let hasEnded = false;
      const timer = this.clock.after(timeoutMs, () => {
        hasEnded = true;
        reject(new BrokerError('timeout', 'timeout'));
      });
      start((verdict) =>
        this.#sendToClient(() => {
          if (hasEnded) return;
          hasEnded = true;
          this.clock.cancel(timer);
          if ('error' in verdict) reject(verdict.error);
          else resolve(verdict.value);
        }),
      );
    });
  }

  /** Sends an operation to a stream's leader, subject to the faults. */
  submit<T>(operation: Operation<T>, settle: (verdict: Verdict<T>) => void, published?: NewMessage): void {
    const { server } = this;
    const perhapsLate = (run: () => void): void => {
      if (!server.happens(server.faults.lateRate)) run();
      else server.clock.after(server.faults.lateMs * server.random.fraction(), run);
    };
    const reachLeader = (): void => {
      if (this.#link !== 'majority' || server.happens(server.faults.lostRequestRate)) return;
      const run = (): void =>
        operation((verdict) => server.happens(server.faults.lostAckRate) || perhapsLate(() => settle(verdict)));
      const heldMs = published ? Math.max(this.appendsHeldUntilMs, server.stalledUntilMs) - server.elapsed() : 0;
      if (heldMs > 0) server.clock.after(heldMs, run);
      else perhapsLate(run);
    };
    this.#sendToServer(() => {
      // Core subscribers see an append whether or not the stream accepts it.
      if (published) server.route(this, published.subject, published.data, published.headers);
      server.routes.link(this.serverNumber, server.routes.leader).carry(reachLeader);
    });
  }

  call<T>(timeoutMs: number, operation: Operation<T>, published?: NewMessage): Promise<T> {
    return this.#exchange(timeoutMs, (settle) => {
      const reply = (verdict: Verdict<T>) => this.#link === 'majority' && this.#replyFrom(() => settle(verdict));
      this.submit(operation, reply, published);
    });
  }

  /** Carries a reply to this connection's server. */
  #replyFrom(arrive: () => void, serverNumber = this.server.routes.leader): void {
    this.server.routes.link(serverNumber, this.serverNumber).carry(arrive);
  }

  #manage<T>(operation: () => T, timeoutMs = requestTimeoutMs): Promise<T> {
    return this.call(timeoutMs, (settle) => settle(captureVerdict(operation)));
  }

  stream(name: string, timeoutMs = requestTimeoutMs): Stream {
    return new MemoryStream(this, name, timeoutMs);
  }

  createStream(config: StreamConfig, update = false): Promise<void> {
    return this.#manage(() => this.server.create(config, update), config.timeoutMs ?? openTimeoutMs);
  }

  createBucket(name: string, { maxAgeMs, timeoutMs = openTimeoutMs }: BucketOptions = {}): Promise<void> {
    const config = { name: `KV_${name}`, subject: `$KV.${name}.>`, maxPerSubject: 1, ...(maxAgeMs && { maxAgeMs }) };
    return this.#manage(() => this.server.create(config, false), timeoutMs);
  }

  async editSubjects(name: string, edit: (subjects: readonly string[]) => readonly string[]): Promise<boolean> {
    const current = await this.#manage(() => this.server.log(name).subjects);
    const subjects = edit(current);
    if (subjects.join(' ') === current.join(' ')) return false;
    await this.#manage(() => this.server.setSubjects(name, subjects));
    return true;
  }

  deleteStream(name: string): Promise<void> {
    return this.#manage(() => void this.server.streams.delete(name));
  }

  accountUsage(): Promise<StorageUsage> {
    return this.#manage(() => ({ bytes: this.server.usedBytes, maxBytes: this.server.faults.accountBytesMax }));
  }

  streamNames(): Promise<readonly string[]> {
    return this.#manage(() => [...this.server.streams.keys()]);
  }

  publish(subject: string, data: Uint8Array): void {
    this.#sendToServer(() => this.server.route(this, subject, data));
  }

  subscribe(filter: string, receive: (message: IncomingMessage) => void): Subscription {
    let isOpen = true;
    let remove = (): void => {};
    const deliver = (message: Omit<IncomingMessage, 'respond'>, reply: Reply | undefined): void => {
      const respond = (data: Uint8Array = noData): void => this.#sendToServer(() => reply?.(data, this));
      this.#sendToClient(() => isOpen && !this.missesMessages && receive({ ...message, respond }));
    };
    this.#sendToServer(() => {
      remove = this.server.subscribe({ filter, connection: this, deliver });
      this.#unsubscribers.add(remove);
    }, true);
    const leave = (then?: () => void): void =>
      this.#sendToServer(() => {
        remove();
        this.#unsubscribers.delete(remove);
        then?.();
      }, true);
    return {
      unsubscribe: () => {
        isOpen = false;
        leave();
      },
      drain: () => new Promise((resolve) => leave(() => this.#sendToClient(resolve))),
    };
  }

  request(subject: string, data: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    return this.#exchange(timeoutMs, (settle) =>
      this.#sendToServer(() => {
        const reply: Reply = (value, { link, serverNumber }) =>
          link === this.#link && this.#replyFrom(() => settle({ value }), serverNumber);
        if (!this.server.route(this, subject, data, {}, reply))
          settle({ error: new BrokerError('unavailable', `no responders: ${subject}`) });
      }),
    );
  }

  readAck(data: Uint8Array): number {
    const ack = JSON.parse(fromUtf8(data)) as { value: number } | { kind: BrokerFailure; message: string };
    if ('kind' in ack) throw new BrokerError(ack.kind, ack.message);
    return ack.value;
  }

  peerUnreachable(): void {
    this.onPeerUnreachable?.();
  }

  onReconnect(listener: () => void): () => void {
    this.#reconnectListeners.add(listener);
    return () => this.#reconnectListeners.delete(listener);
  }
}
