/**
 * Flow control and failure detection for a replica's connection. One 128 kB message occupies a 64 kbit/s link for 17
 * seconds, and every reply and pong queues behind it, so fixed timeouts would mistake a slow link for a dead one.
 *
 * Trade-off: a client cannot see how much of a message has left its machine. If the link dies during a slow upload,
 * that is noticed only after the time that the message would need at `bytesPerMsMin`.
 */
import { TimeoutError } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { partBytes } from '../messages/content.ts';
import { isTimeout, TransferWindow } from './transferWindow.ts';

/** 16 kbit/s. */
const bytesPerMsMin = 2;
/** The interval at which the connection calls `isDeadAtPing`. */
const pingIntervalMs = 3_000;
/** A connection without bulk data is dead after this much silence. */
const silenceMsMax = 6_000;
/** A slow download may be silent for this much longer, while TCP retransmits a lost packet. */
const retransmissionMsMax = 15_000;

/** The message size for a link or server that keeps dropping the connection during a full part. */
const smallMessageBytes = 16_384;
/** Small messages cannot be shared between versions, so full parts are retried after this time. */
const smallMessagesMs = 3_600_000;
/** A message that fails sooner than this was not too large. */
const slowFailureMs = 4_000;
const slowFailuresMax = 2;

export class AdaptiveLink {
  readonly receiving: TransferWindow;
  readonly #sending: TransferWindow;
  readonly clock: Clock;
  readonly #pendingRequests = new Set<() => void>();
  #unsizedReadCount = 0;
  #receivedBytes = 0;
  #silentMs = 0;
  /** The number of consecutive large messages that were in flight for seconds and then failed. */
  #slowFailures = 0;
  #lastSlowFailureMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
    this.receiving = new TransferWindow(clock);
    this.#sending = new TransferWindow(clock);
  }

  /** Smaller messages restart an upload, so each of its finished parts is worth one more attempt. */
  messageBytesMax(finishedParts = 0): number {
    const hasFailedRecently = this.clock.elapsed() < this.#lastSlowFailureMs + smallMessagesMs;
    return hasFailedRecently && this.#slowFailures >= slowFailuresMax + finishedParts
      ? smallMessageBytes
      : Number.POSITIVE_INFINITY;
  }

  /** Whether replies may be queued behind bulk data. */
  get isCongested(): boolean {
    return this.#sending.slowBytes + this.receiving.slowBytes + this.#unsizedReadCount > 0;
  }

  /** Sends a message within the send window. */
  send<T>(bytes: number, publish: () => Promise<T>, beforeStart?: () => void): Promise<T> {
    return this.#sending.run(bytes, bytes > smallMessageBytes ? () => this.#sendLarge(publish) : publish, beforeStart);
  }

  async #sendLarge<T>(publish: () => Promise<T>): Promise<T> {
    const startMs = this.clock.elapsed();
    try {
      const result = await publish();
      this.#slowFailures = 0;
      return result;
    } catch (error) {
      const nowMs = this.clock.elapsed();
      // Messages that were in flight together count as one failure.
      if (isTimeout(error) && nowMs >= startMs + slowFailureMs && startMs >= this.#lastSlowFailureMs) {
        this.#slowFailures++;
        this.#lastSlowFailureMs = nowMs;
      }
      throw error;
    }
  }

  /** Reads a message of unknown size, for which the receive window cannot account. */
  async receiveUnsized<T>(read: () => Promise<T>): Promise<T> {
    this.#unsizedReadCount++;
    try {
      return await read();
    } finally {
      this.#unsizedReadCount--;
    }
  }

  /**
   * Waits for a reply, without counting the time that it or its request spends in transit. The connection is ordered, so
   * a first pong proves that the server has the request, and a second pong that no reply is on its way.
   * @throws TimeoutError
   */
  awaitReply<T>(reply: Promise<T>, timeoutMs: number, ping: () => Promise<void>): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = new Timeout(this.clock);
      const release = (): void => {
        timer.cancel();
        this.#pendingRequests.delete(fail);
      };
      const fail = (): void => {
        release();
        reject(Object.assign(new TimeoutError(), { message: 'the NATS server did not reply' }));
      };
      const waitAndPing = (next: () => void): void => {
        if (this.#pendingRequests.has(fail)) timer.start(timeoutMs / 2, () => void ping().then(next, fail));
      };
      this.#pendingRequests.add(fail);
      // The extra timer lets a reply win that has arrived together with the pong.
      waitAndPing(() => waitAndPing(() => timer.start(0, fail)));
      reply.finally(release).then(resolve, reject);
    });
  }

  /**
   * Whether the connection has been silent for too long. Pings are counted instead of time, so that a blocked event
   * loop does not look like silence.
   */
  isDeadAtPing(receivedBytes: number): boolean {
    this.#silentMs = receivedBytes === this.#receivedBytes ? this.#silentMs + pingIntervalMs : 0;
    this.#receivedBytes = receivedBytes;
    const uploadMs = Math.min(this.#sending.slowBytes, partBytes) / bytesPerMsMin;
    const downloadMs = this.receiving.slowBytes + this.#unsizedReadCount > 0 ? retransmissionMsMax : 0;
    return this.#silentMs >= silenceMsMax + Math.max(uploadMs, downloadMs);
  }

  /** Fails the pending requests, whose replies were lost with the connection. */
  disconnected(): void {
    this.#silentMs = 0;
    for (const fail of this.#pendingRequests) fail();
  }
}
