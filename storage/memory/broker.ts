/**
 * The broker port in memory, for deterministic simulation on a virtual clock. Each simulated process has one connection
 * to a shared `MemoryBrokerServer`, whose faults are those of a JetStream cluster. One contract suite runs on this
 * implementation and on a real server.
 */
import type { BusClock } from '../../bus/bus.ts';
import { sleep } from '../../bus/waiting.ts';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import {
  type AppendCondition,
  type Broker,
  BrokerError,
  type BrokerFailure,
  type BucketOptions,
  type IncomingMessage,
  type NewMessage,
  type ReplicaView,
  type ScanOptions,
  type StorageUsage,
  type StoredMessage,
  type Stream,
  type StreamConfig,
  type StreamState,
  type Subscription,
} from '../broker.ts';
import type { LinkState, MemoryBrokerServer, Reply } from './brokerServer.ts';
import { LoggedMessage, matchesFilter, type StreamLog } from './streamLog.ts';

/** The clock of the connection's process. Input waits for `whenAwake` while the process is paused. */
type ProcessClock = Pick<BusClock, 'after' | 'cancel'> & { whenAwake(run: () => void): void };

interface Packet {
  readonly arrivalMs: number;
  readonly messages: (() => void)[];
}

type Verdict<T> = { readonly value: T } | { readonly error: BrokerError };
type Operation<T> = (settle: (verdict: Verdict<T>) => void) => void;

/** These match the JetStream implementation. */
const requestTimeoutMs = 2_000;
const openTimeoutMs = 30_000;
const scanTimeoutMs = 10_000;
const maxPayload = 1_048_576;
/** How often a consumer that cannot reach its stream tries again. */
const reconnectMs = 500;
const noData = new Uint8Array();

const captureVerdict = <T>(run: () => T): Verdict<T> => {
  try {
    return { value: run() };
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    return { error };
  }
};

export class MemoryBroker implements Broker {
  readonly maxPayload = maxPayload;
  readonly mayBeClustered = true;
  readonly server: MemoryBrokerServer;
  readonly clock: ProcessClock;
  /** Until this time on the server's monotonic clock, appends wait in a queue on their way to the stream's leader. */
  appendsHeldUntilMs = 0;
  readonly #unsubscribers = new Set<() => void>();
  readonly #reconnectListeners = new Set<() => void>();
  /** The newest packet in each direction that has not arrived yet. */
  readonly #inFlight: Record<'up' | 'down', Packet | undefined> = { up: undefined, down: undefined };
  #link: LinkState = 'majority';
  #isClosed = false;

  constructor(server: MemoryBrokerServer, clock: ProcessClock) {
    this.server = server;
    this.clock = clock;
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
    return this.#link === 'majority' && !this.#isClosed;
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
    // A message cannot overtake the previous one, so it shares that one's packet.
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
    if (!this.#isClosed) this.#transmit('up', () => (isReplayed || this.#link !== 'down') && arrive());
  }

  #sendToClient(arrive: () => void): void {
    this.#transmit('down', () => this.#link !== 'down' && !this.#isClosed && this.clock.whenAwake(arrive));
  }

  /** Starts an exchange with the server, and rejects if no verdict is back in time. */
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
    this.#sendToServer(() => {
      // Core subscribers see an append whether or not the stream accepts it.
      if (published) server.route(this.#link, published.subject, published.data, published.headers);
      if (this.#link !== 'majority' || server.happens(server.faults.lostRequestRate)) return;
      const run = (): void =>
        operation((verdict) => server.happens(server.faults.lostAckRate) || perhapsLate(() => settle(verdict)));
      const heldMs = published ? this.appendsHeldUntilMs - server.elapsed() : 0;
      if (heldMs > 0) server.clock.after(heldMs, run);
      else perhapsLate(run);
    });
  }

  call<T>(timeoutMs: number, operation: Operation<T>, published?: NewMessage): Promise<T> {
    return this.#exchange(timeoutMs, (settle) =>
      this.submit(operation, (verdict) => this.#link === 'majority' && settle(verdict), published),
    );
  }

  #manage<T>(operation: () => T, timeoutMs = requestTimeoutMs): Promise<T> {
    return this.call(timeoutMs, (settle) => settle(captureVerdict(operation)));
  }

  stream(name: string, timeoutMs = requestTimeoutMs): Stream {
    return new MemoryStream(this, name, timeoutMs);
  }

  createStream(config: StreamConfig, update = false): Promise<void> {
    return this.#manage(() => this.server.create(config, update), openTimeoutMs);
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
    this.#sendToServer(() => this.server.route(this.#link, subject, data));
  }

  subscribe(filter: string, receive: (message: IncomingMessage) => void): Subscription {
    let isOpen = true;
    let remove = (): void => {};
    const deliver = (message: Omit<IncomingMessage, 'respond'>, reply: Reply | undefined): void => {
      const respond = (data: Uint8Array = noData): void => this.#sendToServer(() => reply?.(data, this.#link));
      this.#sendToClient(() => isOpen && receive({ ...message, respond }));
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
        const reply: Reply = (value, side) => side === this.#link && settle({ value });
        if (!this.server.route(this.#link, subject, data, {}, reply))
          settle({ error: new BrokerError('unavailable', `no responders: ${subject}`) });
      }),
    );
  }

  readAck(data: Uint8Array): number {
    const ack = JSON.parse(fromUtf8(data)) as { value: number } | { kind: BrokerFailure; message: string };
    if ('kind' in ack) throw new BrokerError(ack.kind, ack.message);
    return ack.value;
  }

  onReconnect(listener: () => void): () => void {
    this.#reconnectListeners.add(listener);
    return () => this.#reconnectListeners.delete(listener);
  }
}

class MemoryStream implements Stream {
  readonly #broker: MemoryBroker;
  readonly #name: string;
  readonly #timeoutMs: number;

  constructor(broker: MemoryBroker, name: string, timeoutMs: number) {
    this.#broker = broker;
    this.#name = name;
    this.#timeoutMs = timeoutMs;
  }

  /** @throws BrokerError `rejected` if the message is too large to send */
  #appendOperation(message: NewMessage, condition: AppendCondition): Operation<number> {
    const { server } = this.#broker;
    if (message.data.length > maxPayload) throw new BrokerError('rejected', 'the payload exceeds max_payload');
    return (settle) => {
      if (server.leaderless.has(this.#name)) return;
      const log = server.streams.get(this.#name);
      // An append is an ordinary request on its subject, so a missing stream looks like a missing subscriber.
      if (log === undefined || !log.subjects.some((filter) => matchesFilter(filter, message.subject)))
        return settle({ error: new BrokerError('unavailable', 'no stream accepted the message') });
      if (!server.hasSpace(log, message.data.length))
        return settle({ error: new BrokerError('full', 'insufficient resources') });
      const checked = captureVerdict(() => server.log(this.#name).check(message.subject, condition));
      if ('error' in checked) return settle(checked);
      const append = (): void => settle({ value: checked.value ?? log.append(message, condition.id) });
      const raceMs = condition.lastSubjectSeq ? server.faults.overwriteRaceMs : 0;
      if (raceMs === 0) append();
      else server.clock.after(raceMs, append);
    };
  }

  async append(message: NewMessage, condition: AppendCondition = {}): Promise<number> {
    return this.#broker.call(this.#timeoutMs, this.#appendOperation(message, condition), message);
  }

  appendAndNotify(message: NewMessage, condition: AppendCondition, ackSubject: string): void {
    const notify = (verdict: Verdict<number>): void => {
      const ack = 'error' in verdict ? { kind: verdict.error.kind, message: verdict.error.message } : verdict;
      this.#broker.server.route('majority', ackSubject, utf8(JSON.stringify(ack)));
    };
    this.#broker.submit(this.#appendOperation(message, condition), notify, message);
  }

  #query<T>(run: (log: StreamLog) => T, timeoutMs = this.#timeoutMs): Promise<T> {
    const { server } = this.#broker;
    return this.#broker.call(timeoutMs, (settle) => {
      if (!server.leaderless.has(this.#name)) settle(captureVerdict(() => run(server.log(this.#name))));
    });
  }

  #read<T>(run: (log: StreamLog) => T): Promise<T> {
    return this.#query(() => run(this.#broker.server.responder(this.#name)));
  }

  get(seq: number): Promise<StoredMessage | undefined> {
    return this.#read((log) => log.get(seq));
  }

  last(subject: string): Promise<StoredMessage | undefined> {
    return this.#read((log) => log.last(subject));
  }

  async lastOfEach(subjects: readonly string[]): Promise<ReplicaView | undefined> {
    if (!this.#broker.provesReads) return undefined;
    return this.#read((log) => {
      const found = subjects.flatMap((subject) => log.last(subject) ?? []);
      const messages = new Map(found.map((message) => [message.subject, message]));
      return { messages, lastSeq: found.length === 0 ? 0 : log.state().lastSeq };
    });
  }

  next(after: number, filter: string): Promise<StoredMessage | undefined> {
    return this.#read((log) => log.next(after, filter));
  }

  state(filter?: string): Promise<StreamState> {
    const { faults, cutOffLeaders } = this.#broker.server;
    return this.#read((log) => ({
      ...log.state(filter),
      maxBytes: log.config.maxBytes ?? faults.streamBytesMax,
      hasAbsentReplica: cutOffLeaders.has(log.config.name),
    }));
  }

  async readIndex(): Promise<number> {
    return this.#broker.provesReads ? this.#query((log) => log.state().lastSeq) : 0;
  }

  remove(seq: number): Promise<boolean> {
    return this.#query((log) => log.remove(seq));
  }

  purge(filter: string, upTo: number): Promise<void> {
    return this.#query((log) => log.purge(filter, upTo));
  }

  async scan({ from, filter, headersOnly }: ScanOptions, visit: (message: StoredMessage) => void): Promise<void> {
    const { faults } = this.#broker.server;
    for (const message of await this.#query((log) => log.replicated(faults.followerLagMs, from, filter), scanTimeoutMs))
      visit(headersOnly ? withoutData(message) : message);
  }

  /** Like an ordered consumer, it continues after an outage without a gap. */
  async *follow({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    const broker = this.#broker;
    const { server, clock } = broker;
    const log = await this.#query((found) => found);
    for (let after = from - 1; !signal.aborted; ) {
      const message = log.next(after, filter);
      if (message === undefined) {
        await waitForAppend(log, signal);
        continue;
      }
      const lagMs = message.appendedMs + server.faults.followerLagMs - server.elapsed();
      const delayMs = server.faults.latencyMs * server.random.fraction() + Math.min(Math.max(0, lagMs), reconnectMs);
      await sleep(clock, broker.reachesStreams ? delayMs : reconnectMs);
      if (signal.aborted || !broker.reachesStreams || lagMs > reconnectMs) continue;
      after = message.seq;
      yield message;
    }
  }
}

const withoutData = (message: LoggedMessage): StoredMessage => {
  const { seq, subject, storedMs, appendedMs } = message;
  return new LoggedMessage(seq, { subject, data: noData, headers: message.headers() }, storedMs, appendedMs);
};

const waitForAppend = (log: StreamLog, signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    const wake = (): void => {
      log.waiting.delete(wake);
      signal.removeEventListener('abort', wake);
      resolve();
    };
    log.waiting.add(wake);
    signal.addEventListener('abort', wake);
  });
