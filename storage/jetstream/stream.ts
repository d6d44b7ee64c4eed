/**
 * Implements `Stream` on JetStream. In a cluster, it repeats slow reads (`hedging.ts`), and rejects replies while the
 * server has no quorum (`quorumWatch.ts`), because they may be stale. A direct read may be answered by any replica,
 * whereas other reads go to the stream's leader.
 */
import {
  type Consumer,
  type ConsumerMessages,
  type JetStreamClient,
  type JetStreamManager,
  PubHeaders,
  type StreamInfo,
} from '@nats-io/jetstream';
import type { Msg, NatsConnection } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import {
  type AppendCondition,
  type Broker,
  BrokerError,
  isBrokerFailure,
  type NewMessage,
  type Replacement,
  type ReplicaView,
  type ScanOptions,
  type StoredMessage,
  type Stream,
  type StreamState,
} from '../broker.ts';
import { retry } from '../retry.ts';
import type { AccountSpace } from './accountSpace.ts';
import { type AtomicBatches, discardStagedBatches } from './atomicBatches.ts';
import { encodeRejectionAck, throwAppendError, throwBrokerError } from './brokerErrors.ts';
import { readDirect } from './directReads.ts';
import { type HedgedReads, hedgedScan } from './hedging.ts';
import { ignoreMissing } from './jetStream.ts';
import { countCurrentReplicas, fetchLeaderInfo, hasAbsentReplica, longestFollowerSilenceMs } from './leaderInfo.ts';
import { DeliveredMessage, fromLeaderReply, toNatsHeaders, toStoredMessage } from './messages.ts';
import { readConfirmingAbsence } from './missingStreams.ts';
import { readStreamPaced } from './pacedScan.ts';
import type { QuorumWatch } from './quorumWatch.ts';
import { fetchConfirmedInfo } from './readIndex.ts';
import { isConsumerLimit, isDenied } from './refusals.ts';
import { allowedBatchSize, readStream } from './streamReader.ts';

/** A long timeout, because the replies to a scan's requests may be queued behind many scanned messages. */
const scanTimeoutMs = 10_000;
const consumerBatchSize = 64;
/** The server removes the consumer of a dead process after this time, so that it stops counting against limits. */
const consumerIdleTimeoutMs = 30_000;
const pollMs = 100;
const unusedSubject = 'isochron.unused';
/**
 * The heartbeat interval of a consumer. After two missed heartbeats, its server counts as failed and it is recreated.
 */
const consumerHeartbeatMs = 1_000;

export interface Clients {
  readonly js: JetStreamClient;
  readonly manager: Promise<JetStreamManager>;
}

/** What a stream needs from its broker. */
export interface StreamHost extends Pick<Broker, 'publish' | 'request' | 'streamNames' | 'onReconnect'> {
  readonly connection: NatsConnection;
  readonly clock: Clock;
  readonly quorum: QuorumWatch;
  readonly space: AccountSpace;
  readonly reads: HedgedReads;
  /** Undefined unless the server saves flushes with atomic batches. */
  readonly batches: AtomicBatches | undefined;
  /** The intended number of replicas of each stream. */
  readonly replicas: number;
  readonly mayBeClustered: boolean;
  /** Whether direct reads are available, and report how far their replica has got. */
  readonly provesReads: boolean;
  onDirectReadsDenied(): void;
  /** Runs `fetch`, and shares its result among concurrent calls for the same stream. */
  readIndex(stream: string, fetch: () => Promise<number>): Promise<number>;
  /** Whether this user may purge streams. It is true until the server denies a purge. */
  mayPurge: boolean;
  clients(timeoutMs: number): Clients;
  toPublishSubject(subject: string): string;
}

export class JetStreamStream implements Stream {
  readonly #broker: StreamHost;
  readonly #name: string;
  readonly #clients: Clients;
  readonly #timeoutMs: number;

  constructor(broker: StreamHost, name: string, timeoutMs: number) {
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
    const admission = this.#broker.space.admit(data.length);
    if (admission !== undefined) await admission;
    const { seq } = await this.#clients.js
      .publish(this.#broker.toPublishSubject(subject), data, options)
      .catch(throwAppendError);
    // While the first message with this id is in flight and may still be lost, nats-server 2.10.14 to 2.10.29
    // acknowledge the second one with the sequence number 0.
    if (seq === 0) throw new BrokerError('unavailable', 'a message with the same id is still in flight');
    this.#broker.quorum.committed();
    return seq;
  }

  async replaceAll(replacements: readonly Replacement[]): Promise<number | undefined> {
    return this.#broker.batches?.publish(this.#name, replacements);
  }

  async discardFailedBatches(): Promise<void> {
    await discardStagedBatches(await this.#clients.manager, this.#name).catch(throwBrokerError);
  }

  /** Appends without waiting. The acknowledgement or the error is published on the subject `reply`. */
  appendAndNotify(
    { subject, data, headers }: NewMessage,
    { lastSeq, lastSubjectSeq }: AppendCondition,
    reply: string,
  ): void {
    const natsHeaders = toNatsHeaders(headers);
    if (lastSeq !== undefined) natsHeaders.set(PubHeaders.ExpectedLastSeqHdr, String(lastSeq));
    if (lastSubjectSeq !== undefined)
      natsHeaders.set(PubHeaders.ExpectedLastSubjectSequenceHdr, String(lastSubjectSeq));
    const send = (): void =>
      this.#broker.connection.publish(this.#broker.toPublishSubject(subject), data, { headers: natsHeaders, reply });
    const refuse = (error: unknown): void => this.#broker.publish(reply, encodeRejectionAck(error));
    try {
      const admission = this.#broker.space.admit(data.length);
      if (admission === undefined) send();
      else admission.then(send).catch(refuse);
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

  /** Reads each subject's last message from one replica. Returns undefined if direct reads are not available. */
  async lastPerSubject(subjects: readonly string[]): Promise<ReplicaView | undefined> {
    if (!this.#broker.provesReads) return undefined;
    const manager = await this.#clients.manager;
    const apiSubject = `${manager.getOptions().apiPrefix}.DIRECT.GET.${this.#name}`;
    const read = () =>
      readDirect(this.#broker.connection, apiSubject, subjects, this.#timeoutMs).catch((error: unknown) => {
        if (!isDenied(error)) throw error;
        this.#broker.onDirectReadsDenied();
        return undefined;
      });
    try {
      return await this.#query(read, { isDirect: true });
    } catch (error) {
      // No reply may mean that direct gets are disabled, as on streams created by releases up to 0.5, so check the
      // configuration.
      if (!isBrokerFailure(error, 'unavailable', 'timeout')) throw error;
      const { config } = await this.#query(() => manager.streams.info(this.#name));
      if (config.allow_direct) throw error;
      return undefined;
    }
  }

  /** Returns the first message after a sequence number whose subject matches the filter. */
  next(after: number, filter: string): Promise<StoredMessage | undefined> {
    const query = { seq: after + 1, next_by_subj: filter };
    return this.#read(query);
  }

  async #read(query: Parameters<JetStreamManager['streams']['getMessage']>[1]): Promise<StoredMessage | undefined> {
    const { streams } = await this.#clients.manager;
    return fromLeaderReply(await this.#query(() => streams.getMessage(this.#name, query)));
  }

  /** Runs a request that is safe to repeat, with the safeguards for clusters that the file header describes. */
  async #query<T>(request: () => Promise<T>, { isDirect = false } = {}): Promise<T> {
    const { clock, quorum, reads } = this.#broker;
    const attempt = () => request().catch(throwBrokerError);
    const read = () => (this.#isClustered ? reads.run(this.#name, this.#timeoutMs, attempt, isDirect) : attempt());
    const isListed = async () => (await this.#broker.streamNames()).includes(this.#name);
    const reply = await (this.#broker.mayBeClustered ? readConfirmingAbsence(clock, read, isListed) : read());
    if (quorum.mayReadsBeStale)
      throw new BrokerError('unavailable', 'the NATS server cannot reach a quorum, so its data may be outdated');
    return reply;
  }

  /**
   * Returns a sequence number that covers every write acknowledged so far (Raft's ReadIndex), or 0 if that is
   * unnecessary or unsupported.
   */
  async readIndex(): Promise<number> {
    const broker = this.#broker;
    if (!broker.mayBeClustered || !broker.provesReads) return 0;
    const access = { startRound: () => this.#replicateNoOp(), fetchInfo: () => this.#fetchInfo() };
    return broker.readIndex(this.#name, async () => (await fetchConfirmedInfo(broker.clock, access)).state.last_seq);
  }

  /**
   * Makes the leader contact its followers, with a purge that matches nothing. The purge is replicated, but needs no
   * space.
   */
  async #replicateNoOp(): Promise<void> {
    if (!this.#broker.mayPurge) return;
    await this.#query(() => this.purge(unusedSubject, 1)).catch((error: unknown) => {
      if (error instanceof BrokerError && isDenied(error.cause)) this.#broker.mayPurge = false;
      else throw error;
    });
  }

  async #fetchInfo(filter?: string): Promise<StreamInfo> {
    const manager = await this.#clients.manager;
    const options = filter === undefined ? {} : { subjects_filter: filter };
    return this.#query(() => fetchLeaderInfo(this.#broker.connection, manager, this.#name, options));
  }

  async state(filter?: string): Promise<StreamState> {
    const info = await this.#fetchInfo(filter);
    const { state, config } = info;
    const { first_seq: firstSeq, last_seq: lastSeq, messages, num_subjects: subjectCount = 0, subjects = {} } = state;
    const maxBytes = config.max_bytes > 0 ? config.max_bytes : undefined;
    const isLeaderCurrent = this.#broker.provesReads || config.num_replicas <= 1;
    return {
      firstSeq,
      lastSeq,
      messages,
      bytes: state.bytes,
      maxBytes,
      hasAbsentReplica: hasAbsentReplica(info),
      isFullyReplicated: countCurrentReplicas(info) >= this.#broker.replicas,
      followerSilenceMs: isLeaderCurrent ? longestFollowerSilenceMs(info) : undefined,
      serverTimeMs: info.ts === undefined ? undefined : Date.parse(info.ts),
      subjectCount,
      subjects,
    };
  }

  /** Visits the messages that are stored now. It may end early or repeat a message. */
  async scan(options: ScanOptions, visit: (message: StoredMessage) => void): Promise<void> {
    const { connection, clock } = this.#broker;
    const manager = await this.#broker.clients(scanTimeoutMs).manager;
    const scanSettings = { ...options, connection, manager, clock, stream: this.#name };
    const { whenReady } = options;
    const consume = (receive: typeof visit, signal?: AbortSignal): Promise<void> => {
      const settings = { ...scanSettings, signal, visit: (message: Msg) => receive(new DeliveredMessage(message)) };
      return whenReady === undefined ? readStream(settings) : readStreamPaced({ ...settings, whenReady });
    };
    const fetch = () => this.#fetchEach(options, Number.POSITIVE_INFINITY);
    try {
      await (this.#isClustered ? hedgedScan(clock, { consume, fetch }, visit) : consume(visit));
    } catch (error) {
      if (!isConsumerLimit(error)) throwBrokerError(error);
      for await (const message of this.#fetchEach(options, (await this.state()).lastSeq)) {
        visit(message);
        await whenReady?.();
      }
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

  /** Yields stored and new messages by polling the leader, for an account that has no consumer to spare. */
  async *#poll({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    for (let next = from; !signal.aborted; await delay(this.#broker.clock, pollMs))
      for await (const message of this.#fetchEach({ from: next, filter }, Number.POSITIVE_INFINITY)) {
        if (signal.aborted) return;
        yield message;
        next = message.seq + 1;
      }
  }

  /** Yields the stored messages, and then new ones, until the signal aborts. */
  async *follow({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    for (let next = from; !signal.aborted; )
      for await (const message of this.#consume({ from: next, filter }, signal)) {
        next = message.seq + 1;
        yield message;
      }
  }

  /**
   * Yields the messages of one consumer, until its server falls silent or the client reconnects. The caller then
   * creates a new consumer, because the recovery in nats.js can take half a minute.
   */
  async *#consume({ from, filter }: ScanOptions, signal: AbortSignal): AsyncGenerator<StoredMessage> {
    const options = { opt_start_seq: from, ...(filter !== undefined && { filter_subjects: filter }) };
    const consumer = await this.#clients.js.consumers
      .get(this.#name, { ...options, inactive_threshold: consumerIdleTimeoutMs })
      .catch((error: unknown) => (isConsumerLimit(error) ? undefined : throwBrokerError(error)));
    if (consumer === undefined) return yield* this.#poll({ from, filter }, signal);
    const { config } = await consumer.info(true).catch(throwBrokerError);
    const messages = await consumer
      .consume({ max_messages: allowedBatchSize(config, consumerBatchSize), idle_heartbeat: consumerHeartbeatMs })
      .catch(throwBrokerError);
    const stop = (): void => messages.stop();
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    void stopOnMissedHeartbeats(messages);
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

  /**
   * Frees the consumer early. A failure needs no report, because the server also removes a consumer that has been idle
   * for `consumerIdleTimeoutMs`, although after an election that can take minutes.
   */
  #deleteConsumer(consumer: Consumer): void {
    const { clock, connection } = this.#broker;
    const options = { clock, withinMs: consumerIdleTimeoutMs, isWanted: () => !connection.isClosed() };
    const isTransient = (error: unknown): boolean => isBrokerFailure(error, 'timeout', 'unavailable');
    retry(() => consumer.delete().catch(throwBrokerError), { ...options, isTransient }).catch(() => undefined);
  }

  /** Returns false if the message was already gone. With `overwrite`, the server also overwrites its bytes on disk. */
  async remove(seq: number, overwrite = false): Promise<boolean> {
    const { streams } = await this.#clients.manager;
    return streams.deleteMessage(this.#name, seq, overwrite).catch(ignoreMissing).catch(throwBrokerError);
  }

  /** Asks the stream's leader to hand over to another replica. */
  async stepDown(): Promise<void> {
    const { apiPrefix } = (await this.#clients.manager).getOptions();
    await this.#broker.request(`${apiPrefix}.STREAM.LEADER.STEPDOWN.${this.#name}`, new Uint8Array(), this.#timeoutMs);
  }

  async purge(filter: string, upTo: number): Promise<void> {
    // There is nothing to purge, and the server would interpret the resulting `seq: 1` as "purge everything".
    if (upTo < 1) return;
    const { streams } = await this.#clients.manager;
    await streams.purge(this.#name, { filter, seq: upTo + 1 }).catch(throwBrokerError);
  }
}

const stopOnMissedHeartbeats = async (messages: ConsumerMessages): Promise<void> => {
  for await (const { type } of messages.status()) if (type === 'heartbeats_missed') messages.stop();
};
