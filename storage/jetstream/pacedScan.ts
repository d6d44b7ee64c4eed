/**
 * Scans a stream with a pull consumer, at the pace of its reader. A push consumer (`streamReader.ts`) may have tens of
 * megabytes in flight, which take memory and delay the acknowledgements of commits on the same connection. Here, the next
 * batch is requested only when the reader has finished the previous one.
 */
import { createInbox, type Msg } from 'nats';
import { settlesWithin } from '../../timing/waiting.ts';
import { inboxPrefixOf } from './connection.ts';
import {
  allowedBatchSize,
  consumerStartTimeoutsMs,
  nanosPerMs,
  parseAckSubject,
  type ReadStreamOptions,
  readStream,
  scanConsumerConfig,
  silenceTimeoutMs,
} from './streamReader.ts';

export interface PacedScanOptions extends ReadStreamOptions {
  /** Resolves when the reader is ready for more messages. */
  readonly whenReady: () => Promise<void>;
}

const batchMessagesMax = 2_000;
const batchBytesMax = 1_000_000;
/** The server ends a request that it cannot fill after this time. */
const pullExpiryMs = 1_000;

/**
 * Visits the messages that the stream holds now. After lost messages or a lost consumer, it continues with a new
 * consumer for as long as it makes progress. It may therefore repeat messages, and may end early.
 */
export const readStreamPaced = async (options: PacedScanOptions): Promise<void> => {
  const startTimeoutsMs = options.connection.info?.cluster ? [...consumerStartTimeoutsMs] : [];
  for (let { from } = options; !options.signal?.aborted; ) {
    const attempt = new PullAttempt({ ...options, from });
    const outcome = await attempt.run(startTimeoutsMs[0]);
    if (outcome === 'complete') return;
    if (outcome === 'notStarted') startTimeoutsMs.shift();
    else if (attempt.nextSeq > from) from = attempt.nextSeq;
    // The server ignores the requests of a user who may not pull, for whom a push consumer still works.
    else if (outcome === 'silent') return readStream({ ...options, from });
    else if (outcome === 'refused') return;
  }
};

/** `lossy` means that messages were lost in transit, and `refused` that the server sent a status instead of any. */
type Outcome = 'complete' | 'notStarted' | 'lossy' | 'refused' | 'silent';

/** How one request ended: with the status that the server sent, with all the messages that were wanted, or not at all. */
type PullEnd = { readonly status: string } | 'filled' | 'silent';

/** One attempt with one consumer. */
class PullAttempt {
  /** All messages before this sequence number have been visited. */
  nextSeq: number;
  readonly #options: PacedScanOptions;
  readonly #inbox: string;
  #pullCount = 0;
  #receivedCount = 0;
  /** The value of `#receivedCount` at which the current request is filled. */
  #wantedCount = 0;
  #lastMessage: Msg | undefined;
  #failure: { readonly error: unknown } | undefined;
  #endPull: (end: PullEnd) => void = () => {};

  constructor(options: PacedScanOptions) {
    this.#options = options;
    this.#inbox = createInbox(inboxPrefixOf(options.connection));
    this.nextSeq = options.from;
  }

  async run(startTimeoutMs: number | undefined): Promise<Outcome> {
    const { clock, connection, manager, stream } = this.#options;
    const creation = manager.consumers.add(stream, scanConsumerConfig(this.#options));
    // Abandon a consumer that is slow to start. The server removes it once it has been inactive.
    if (startTimeoutMs !== undefined && !(await settlesWithin(clock, startTimeoutMs, creation))) return 'notStarted';
    const { name, config, num_pending: expectedCount } = await creation;
    const subject = `${manager.getOptions().apiPrefix}.CONSUMER.MSG.NEXT.${stream}.${name}`;
    const subscription = connection.subscribe(`${this.#inbox}.*`, { callback: (_, message) => this.#receive(message) });
    try {
      return await this.#pullAll(subject, expectedCount, allowedBatchSize(config, batchMessagesMax));
    } finally {
      subscription.unsubscribe();
      // If the deletion fails, the server removes the inactive consumer later.
      void manager.consumers.delete(stream, name).catch(() => undefined);
    }
  }

  async #pullAll(subject: string, expectedCount: number, batchSize: number): Promise<Outcome> {
    const { signal, whenReady } = this.#options;
    let bytesMax = batchBytesMax;
    while (this.#receivedCount < expectedCount && !signal?.aborted) {
      const previousCount = this.#receivedCount;
      const end = await this.#pull(subject, Math.min(batchSize, expectedCount - previousCount), bytesMax);
      if (this.#failure !== undefined) throw this.#failure.error;
      if (this.#lastMessage === undefined || this.#receivedCount === previousCount) {
        if (typeof end === 'string') return 'silent';
        if (!end.status.includes('MaxBytes')) return 'refused';
        // The next message is larger than a whole batch.
        bytesMax *= 2;
        continue;
      }
      const { streamSeq, consumerSeq } = parseAckSubject(this.#lastMessage);
      if (consumerSeq !== this.#receivedCount) return 'lossy';
      this.nextSeq = streamSeq + 1;
      if (end === 'silent') return end;
      await whenReady();
    }
    return 'complete';
  }

  #pull(subject: string, batch: number, bytesMax: number): Promise<PullEnd> {
    const { clock, connection } = this.#options;
    const request = JSON.stringify({ batch, max_bytes: bytesMax, expires: pullExpiryMs * nanosPerMs });
    this.#wantedCount = this.#receivedCount + batch;
    // Each request has its own reply subject, so that a late status cannot end a later request.
    connection.publish(subject, request, { reply: `${this.#inbox}.${++this.#pullCount}` });
    return new Promise((resolve) => {
      const startSilenceTimer = (count: number): object =>
        clock.after(silenceTimeoutMs, () => {
          if (this.#receivedCount === count) resolve('silent');
          else timer = startSilenceTimer(this.#receivedCount);
        });
      let timer = startSilenceTimer(this.#receivedCount);
      this.#endPull = (end) => {
        clock.cancel(timer);
        resolve(end);
      };
    });
  }

  /** An error is saved for later, because throwing from a subscription callback would stop the whole connection. */
  #receive(message: Msg): void {
    // Only stored messages have a reply subject.
    if (!message.reply) {
      if (message.subject === `${this.#inbox}.${this.#pullCount}`)
        this.#endPull({ status: message.headers?.description ?? '' });
      return;
    }
    this.#lastMessage = message;
    try {
      if (this.#failure === undefined) this.#options.visit(message);
    } catch (error) {
      this.#failure = { error };
    }
    if (++this.#receivedCount >= this.#wantedCount) this.#endPull('filled');
  }
}
