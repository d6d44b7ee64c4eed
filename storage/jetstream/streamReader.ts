/**
 * Scans a stream with a push consumer. This is several times faster than the client's iterators, because it creates no
 * objects or promises for each message. The receiver must keep up with the server.
 */
import { AckPolicy, DeliverPolicy, type JetStreamManager } from '@nats-io/jetstream';
import { createInbox, type Msg, type NatsConnection, TimeoutError } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import { inboxPrefixOf } from './connection.ts';

export interface ReadStreamOptions {
  readonly connection: NatsConnection;
  /** The manager needs a long timeout, because its replies may be queued behind many messages. */
  readonly manager: JetStreamManager;
  readonly clock: Clock;
  readonly stream: string;
  /** The sequence number of the first message. */
  readonly from: number;
  readonly visit: (message: Msg) => void;
  readonly filter?: string | undefined;
  readonly headersOnly?: boolean | undefined;
  /** Aborting this signal prevents further attempts of the scan. */
  readonly signal?: AbortSignal | undefined;
}

/** The interval of the server's idle heartbeats. They end a scan whose last messages were removed after it began. */
const idleHeartbeatMs = 250;
/** After this much silence, the server counts as unreachable. */
export const silenceTimeoutMs = 5_000;
/** A cluster may place a consumer on an unreachable server. After each of these waits, another placement is tried. */
export const consumerStartTimeoutsMs: readonly number[] = [1_000, 1_000, 2_000, 2_000];
export const nanosPerMs = 1e6;

/** The settings of a temporary consumer that delivers each message once. */
export const scanConsumerConfig = ({ from, filter, headersOnly = false }: ReadStreamOptions) => ({
  deliver_policy: DeliverPolicy.StartSequence,
  opt_start_seq: from,
  ack_policy: AckPolicy.None,
  inactive_threshold: silenceTimeoutMs * nanosPerMs,
  mem_storage: true,
  num_replicas: 1,
  headers_only: headersOnly,
  ...(filter !== undefined && { filter_subject: filter }),
});

/** A server refuses a pull that exceeds its `max_request_batch`, which it reports as each consumer's `max_batch`. */
export const allowedBatchSize = (config: { readonly max_batch?: number }, wantedSize: number): number =>
  Math.min(wantedSize, config.max_batch || wantedSize);

/**
 * The maximum number of concurrent scans on one connection. All other traffic, including heartbeats, is queued behind
 * them.
 */
const concurrentScansMax = 3;
/** Scans are assigned to the queues in turn. `count` is their number so far, and `lastScans` ends each queue. */
interface ScanQueues {
  count: number;
  readonly lastScans: Promise<unknown>[];
}
const scanQueuesByConnection = new WeakMap<NatsConnection, ScanQueues>();

/**
 * Visits all messages that the stream holds now, and repeats the scan if some were lost in transit.
 * @throws TimeoutError
 */
export const readStream = (options: ReadStreamOptions): Promise<void> => {
  const queues = scanQueuesByConnection.get(options.connection) ?? { count: 0, lastScans: [] };
  scanQueuesByConnection.set(options.connection, queues);
  const queueIndex = queues.count++ % concurrentScansMax;
  const read = Promise.resolve(queues.lastScans[queueIndex]).then(() => scanUntilComplete(options));
  // The caller receives the error, which must not block the next scan in this queue.
  queues.lastScans[queueIndex] = read.catch(() => undefined);
  return read;
};

const scanUntilComplete = async (options: ReadStreamOptions): Promise<void> => {
  const remainingTimeoutsMs = options.connection.info?.cluster ? [...consumerStartTimeoutsMs] : [];
  let isComplete = false;
  while (!isComplete && !options.signal?.aborted)
    isComplete = await new ScanAttempt(options).run(remainingTimeoutsMs.shift());
};

/** One attempt with one consumer. The server pushes messages for as long as this process responds to flow control. */
class ScanAttempt {
  readonly #options: ReadStreamOptions;
  readonly #inbox: string;
  /** The number of messages that have arrived. `#expectedCount` is the number that existed when the scan began. */
  #receivedCount = 0;
  #expectedCount = Number.POSITIVE_INFINITY;
  #hasRecentActivity = false;
  #failure: { readonly error: unknown } | undefined;
  #finish: (isComplete: boolean) => void = () => {};

  constructor(options: ReadStreamOptions) {
    this.#options = options;
    this.#inbox = createInbox(inboxPrefixOf(options.connection));
  }

  /** Returns false if some messages were lost, or if the consumer showed no sign of life within `startTimeoutMs`. */
  async run(startTimeoutMs: number | undefined): Promise<boolean> {
    const { clock, connection, manager, stream } = this.#options;
    const subscription = connection.subscribe(this.#inbox, { callback: (_, message) => this.#receive(message) });
    try {
      const consumerCreation = manager.consumers.add(stream, {
        deliver_subject: this.#inbox,
        flow_control: true,
        idle_heartbeat: idleHeartbeatMs * nanosPerMs,
        ...scanConsumerConfig(this.#options),
      });
      // Abandon a consumer that is slow to start. The server removes it once it has been inactive.
      if (
        startTimeoutMs !== undefined &&
        !(await settlesWithin(clock, startTimeoutMs, consumerCreation)) &&
        !this.#hasRecentActivity
      )
        return false;
      const { name, delivered, num_pending: pendingCount } = await consumerCreation;
      this.#hasRecentActivity = true;
      // The total includes the messages that the server sent before it confirmed the consumer.
      const expectedCount = delivered.consumer_seq + pendingCount;
      const isComplete = this.#receivedCount >= expectedCount || (await this.#awaitRemaining(expectedCount));
      // If the deletion fails, the server removes the inactive consumer later.
      void manager.consumers.delete(stream, name).catch(() => undefined);
      if (this.#failure !== undefined) throw this.#failure.error;
      return isComplete;
    } finally {
      subscription.unsubscribe();
    }
  }

  /** Waits for the expected messages, or until the server has no more. Resolves with false if some were lost. */
  #awaitRemaining(expectedCount: number): Promise<boolean> {
    const { clock } = this.#options;
    this.#expectedCount = expectedCount;
    return new Promise((resolve, reject) => {
      const startInactivityTimer = (): object =>
        clock.after(silenceTimeoutMs, () => {
          if (!this.#hasRecentActivity) return reject(new TimeoutError());
          this.#hasRecentActivity = false;
          timer = startInactivityTimer();
        });
      let timer = startInactivityTimer();
      this.#finish = (isComplete) => {
        clock.cancel(timer);
        resolve(isComplete);
      };
    });
  }

  #receive(message: Msg): void {
    this.#hasRecentActivity = true;
    if (message.subject === this.#inbox) this.#handleControl(message);
    else {
      this.#visit(message);
      if (++this.#receivedCount >= this.#expectedCount)
        this.#finish(consumerSequenceOf(message) === this.#receivedCount);
    }
  }

  /**
   * Calls the visitor and saves its error for `run`. Throwing from a subscription callback would stop the whole
   * connection.
   */
  #visit(message: Msg): void {
    try {
      if (this.#failure === undefined) this.#options.visit(message);
    } catch (error) {
      this.#failure = { error };
    }
  }

  /** Handles a flow-control request or an idle heartbeat. */
  #handleControl(message: Msg): void {
    const flowControlSubject = message.headers?.get('Nats-Consumer-Stalled');
    if (message.reply) message.respond();
    else if (flowControlSubject) this.#options.connection.publish(flowControlSubject);
    else if (this.#expectedCount < Number.POSITIVE_INFINITY)
      this.#finish(Number(message.headers?.get('Nats-Last-Consumer')) === this.#receivedCount);
  }
}

/**
 * Parses the reply subject `$JS.ACK.….<stream sequence>.<consumer sequence>.<time>.<pending>`. Newer servers append one
 * more token.
 */
export const parseAckSubject = ({ reply = '' }: Msg) => {
  const parts = reply.split('.');
  const hasExtraToken = parts.length === 12;
  const [streamSeq = 0, consumerSeq = 0, storedNs = 0] = parts.slice(hasExtraToken ? -5 : -4).map(Number);
  return { streamSeq, consumerSeq, storedNs };
};

/** Returns the message's position among those delivered to its consumer, starting at 1. */
const consumerSequenceOf = (message: Msg): number => parseAckSubject(message).consumerSeq;

export const sequenceOf = (message: Msg): number => parseAckSubject(message).streamSeq;

/** Returns when the server stored the message, in Unix milliseconds. */
export const storedMsOf = (message: Msg): number => parseAckSubject(message).storedNs / nanosPerMs;
