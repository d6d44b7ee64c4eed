/**
 * Hedged requests (Dean and Barroso, "The Tail at Scale"). A request to a server that has just failed gets no reply,
 * and a scan's requests have long timeouts, so waiting for those would prolong every failover.
 */
import type { Clock } from '../../timing/clock.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import { isBrokerFailure, type StoredMessage } from '../broker.ts';
import { requestTimeoutMs } from './jetStream.ts';

/** The interval between the attempts of a read while its stream is electing a leader. */
const electionHedgeMs = 400;
/**
 * A scan is hedged if no message has arrived after this time. A healthy server delivers the first message much sooner.
 */
const scanHedgeMs = 250;
/** Reading from the leader takes one round trip for each message, so only short scans are hedged. */
const hedgedScanMax = { messages: 256, bytes: 4_000_000 };

/** The interval between the attempts of a setup request. It is long, so that a slow server gets little extra load. */
const setupHedgeMs = 4_000;

/** Repeats a request at an interval, without cancelling earlier attempts, and settles with the first to settle. */
const hedge = <T>(clock: Clock, intervalMs: number, request: () => Promise<T>): Promise<T> => {
  let timer: object;
  return new Promise<T>((resolve, reject) => {
    const attempt = (): void => {
      timer = clock.after(intervalMs, attempt);
      request().then(resolve, reject);
    };
    attempt();
  }).finally(() => clock.cancel(timer));
};

/**
 * Runs an idempotent step of creating or configuring a stream. Even a cluster that reports itself healthy can lose the
 * reply, especially just after its start, and waiting for the timeout would use up the application's time to start.
 */
export const hedgedSetup = <T>(clock: Clock, step: () => Promise<T>): Promise<T> => hedge(clock, setupHedgeMs, step);

/**
 * The reads of one connection. After a read has failed, the stream's reads are hedged more often until one succeeds, so
 * that a new leader is found soon after its election. A stream that is merely slow gets no extra load.
 */
export class HedgedReads {
  readonly #clock: Clock;
  readonly #failingStreams = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * @param timeoutMs the timeout of each attempt
   * @param isDirect whether each attempt goes to a random replica, which may be cut off while the stream is healthy
   */
  async run<T>(stream: string, timeoutMs: number, read: () => Promise<T>, isDirect = false): Promise<T> {
    const intervalMs = isDirect || this.#failingStreams.has(stream) ? electionHedgeMs : requestTimeoutMs;
    try {
      const reply = await (timeoutMs > intervalMs ? hedge(this.#clock, intervalMs, read) : read());
      this.#failingStreams.delete(stream);
      return reply;
    } catch (error) {
      if (isBrokerFailure(error, 'timeout', 'unavailable')) this.#failingStreams.add(stream);
      throw error;
    }
  }
}

export interface ScanSources {
  /**
   * Scans with a consumer. This is fast, but needs the metadata leader, and the consumer may land on an unreachable
   * server.
   */
  readonly consume: (visit: (message: StoredMessage) => void, signal: AbortSignal) => Promise<void>;
  /** Fetches the messages one by one. This is slow, but needs only the stream's leader. */
  readonly fetch: () => AsyncIterable<StoredMessage>;
}

/** Visits the messages from a consumer, or from the leader if the consumer fails or is slow to start. */
export const hedgedScan = async (
  clock: Clock,
  { consume, fetch }: ScanSources,
  visit: (message: StoredMessage) => void,
): Promise<void> => {
  const consumerAbort = new AbortController();
  let isFallbackNeeded = true;
  const fetchAll = async (): Promise<readonly StoredMessage[] | undefined> => {
    const messages: StoredMessage[] = [];
    let bytes = 0;
    for await (const message of fetch()) {
      bytes += message.data.length;
      if (!isFallbackNeeded || messages.push(message) > hedgedScanMax.messages || bytes > hedgedScanMax.bytes)
        return undefined;
    }
    return messages;
  };
  const receive = (message: StoredMessage): void => {
    isFallbackNeeded = false;
    if (!consumerAbort.signal.aborted) visit(message);
  };
  const consumerScan = consume(receive, consumerAbort.signal).then(() => {
    isFallbackNeeded = false;
  });
  const runFallback = async (): Promise<void> => {
    // If this fallback fails, ignore its error and return the consumer's result or error.
    const messages = isFallbackNeeded ? await fetchAll().catch(() => undefined) : undefined;
    if (messages === undefined || !isFallbackNeeded) return consumerScan;
    consumerAbort.abort();
    for (const message of messages) visit(message);
  };
  await settlesWithin(clock, scanHedgeMs, consumerScan);
  const fallbackScan = runFallback();
  // Finish as soon as the consumer succeeds. If it fails or was aborted, the fallback decides the outcome.
  await Promise.race([
    fallbackScan,
    consumerScan.then(
      () => (consumerAbort.signal.aborted ? fallbackScan : undefined),
      () => fallbackScan,
    ),
  ]);
};
