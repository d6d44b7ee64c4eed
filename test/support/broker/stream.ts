/** The stream port of the in-memory broker. */

import { utf8 } from '../../../protocol/bytes.ts';
import {
  type AppendCondition,
  type Broker,
  BrokerError,
  type NewMessage,
  type Replacement,
  type ReplicaView,
  type ScanOptions,
  type StoredMessage,
  type Stream,
  type StreamState,
} from '../../../storage/broker.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import type { MemoryBrokerServer } from './brokerServer.ts';
import { serverNumbers } from './network.ts';
import { LoggedMessage, matchesFilter, type StreamLog } from './streamLog.ts';

export type Verdict<T> = { readonly value: T } | { readonly error: BrokerError };
export type Operation<T> = (settle: (verdict: Verdict<T>) => void) => void;

/** What a stream needs from its connection. */
interface Connection extends Pick<Broker, 'provesReads'> {
  readonly server: MemoryBrokerServer;
  readonly clock: Clock;
  readonly reachesStreams: boolean;
  submit<T>(operation: Operation<T>, settle: (verdict: Verdict<T>) => void, published?: NewMessage): void;
  call<T>(timeoutMs: number, operation: Operation<T>, published?: NewMessage): Promise<T>;
}

/** These constants have the same values as in the JetStream implementation. */
const scanTimeoutMs = 10_000;
export const maxPayload = 1_048_576;
/** How often a consumer that cannot reach its stream tries again. */
const reconnectMs = 500;
/** A leader that has been replaced has had no contact with its followers for at least this long. */
const electionTimeoutMs = 4_000;
export const noData = new Uint8Array();

export const captureVerdict = <T>(run: () => T): Verdict<T> => {
  try {
    return { value: run() };
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    return { error };
  }
};

export class MemoryStream implements Stream {
  readonly #broker: Connection;
  readonly #name: string;
  readonly #timeoutMs: number;

  constructor(broker: Connection, name: string, timeoutMs: number) {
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
      const append = (): void => settle({ value: checked.value ?? this.#store(log, [message], condition.id) });
      const raceMs = condition.lastSubjectSeq ? server.faults.overwriteRaceMs : 0;
      if (raceMs === 0) append();
      else server.clock.after(raceMs, append);
    };
  }

  /** Stores messages with one flush, and returns the first sequence number. */
  #store(log: StreamLog, messages: readonly NewMessage[], id?: string): number {
    const { disk } = this.#broker.server;
    disk.writes += messages.length;
    disk.flushes++;
    return Math.min(...messages.map((message) => log.append(message, id)));
  }

  async replaceAll(replacements: readonly Replacement[]): Promise<number | undefined> {
    const { server } = this.#broker;
    if (!server.acceptsBatches) return undefined;
    const commit = (): number | undefined => {
      const log = server.streams.get(this.#name);
      if (log === undefined) throw new BrokerError('unavailable', 'no stream accepted the message');
      const bytes = replacements.reduce((sum, { data }) => sum + data.length, 0);
      if (!server.hasSpace(log, bytes)) {
        const stagedData = [...(server.stagedBatches.get(this.#name) ?? []), ...replacements.map(({ data }) => data)];
        server.stagedBatches.set(this.#name, stagedData);
        return undefined;
      }
      for (const { subject, lastSubjectSeq } of replacements) log.check(subject, { lastSubjectSeq });
      if (!server.happens(server.faults.tornBatchRate)) return this.#store(log, replacements);
      for (const { lastSubjectSeq } of replacements) log.remove(lastSubjectSeq);
      server.crash();
      throw new BrokerError('timeout', 'timeout');
    };
    const operation: Operation<number | undefined> = (settle) => {
      if (!server.leaderless.has(this.#name)) settle(captureVerdict(commit));
    };
    return this.#broker.call(this.#timeoutMs, operation, replacements.at(-1));
  }

  discardFailedBatches(): Promise<void> {
    return this.#query(() => void this.#broker.server.stagedBatches.delete(this.#name));
  }

  async append(message: NewMessage, condition: AppendCondition = {}): Promise<number> {
    return this.#broker.call(this.#timeoutMs, this.#appendOperation(message, condition), message);
  }

  appendAndNotify(message: NewMessage, condition: AppendCondition, ackSubject: string): void {
    const notify = (verdict: Verdict<number>): void => {
      const ack = 'error' in verdict ? { kind: verdict.error.kind, message: verdict.error.message } : verdict;
      this.#broker.server.route({ link: 'majority' }, ackSubject, utf8(JSON.stringify(ack)));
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

  async lastPerSubject(subjects: readonly string[]): Promise<ReplicaView | undefined> {
    if (!this.#broker.provesReads) return undefined;
    return this.#read((log) => {
      const lastMessages = subjects.flatMap((subject) => log.last(subject) ?? []);
      const messages = new Map(lastMessages.map((message) => [message.subject, message]));
      return { messages, lastSeq: lastMessages.length === 0 ? 0 : log.state().lastSeq };
    });
  }

  next(after: number, filter: string): Promise<StoredMessage | undefined> {
    return this.#read((log) => log.next(after, filter));
  }

  state(filter?: string): Promise<StreamState> {
    const { faults, cutOffLeaders, routes } = this.#broker.server;
    const hasAbsentReplica = (): boolean =>
      cutOffLeaders.has(this.#name) || serverNumbers.some((number) => !routes.connects(number, routes.leader));
    return this.#read((log) => ({
      ...log.state(filter),
      maxBytes: log.config.maxBytes ?? faults.streamBytesMax,
      hasAbsentReplica: hasAbsentReplica(),
      isFullyReplicated: !hasAbsentReplica(),
      ...(this.#broker.provesReads && {
        followerSilenceMs: hasAbsentReplica() ? electionTimeoutMs : 0,
        serverTimeMs: this.#broker.server.now(),
      }),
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
    const log = await this.#query((streamLog) => streamLog);
    for (let after = from - 1; !signal.aborted; ) {
      const message = log.next(after, filter);
      if (message === undefined) {
        await waitForAppend(log, signal);
        continue;
      }
      const lagMs = message.appendedMs + server.faults.followerLagMs - server.elapsed();
      const delayMs = server.faults.latencyMs * server.random.fraction() + Math.min(Math.max(0, lagMs), reconnectMs);
      await delay(clock, broker.reachesStreams ? delayMs : reconnectMs);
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
