/**
 * A congestion window, which limits the bytes in flight in one direction. It starts at one part, and grows to what the
 * link carries in two seconds. Other requests therefore never queue behind much data, and a failure loses little.
 */
import type { Clock } from '../../timing/clock.ts';
import { partBytes } from '../messages/content.ts';

const targetDelayMs = 2_000;
const windowBytesMax = 96 * partBytes;
/** An idle window starts small again, because a laptop may have moved to another network. */
const idleRestartMs = 5_000;

export const isTimeout = (error: unknown): boolean => error instanceof Error && error.name === 'TimeoutError';

interface Waiter {
  readonly bytes: number;
  /** Receives the bytes in flight, including the waiter's own. */
  readonly resolve: (queuedBytes: number) => void;
  readonly reject: (error: unknown) => void;
}

export class TransferWindow {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #waiters: Waiter[] = [];
  #limitBytes = partBytes;
  #bytesInFlight = 0;
  #lastActiveMs = 0;

  constructor(clock: Pick<Clock, 'elapsed'>) {
    this.#clock = clock;
  }

  /** Whether the link is slow, or has not shown yet that it is fast. */
  get isNarrow(): boolean {
    return this.#limitBytes < 2 * partBytes || this.#isIdle;
  }

  /** The bytes in flight that may delay replies for a long time. */
  get slowBytes(): number {
    return this.isNarrow ? this.#bytesInFlight : 0;
  }

  get #isIdle(): boolean {
    return this.#bytesInFlight === 0 && this.#clock.elapsed() > this.#lastActiveMs + idleRestartMs;
  }

  /**
   * Runs a request once the window has space for its bytes.
   * @param beforeStart may throw to withdraw the request when its turn has come
   */
  async run<T>(bytes: number, request: () => Promise<T>, beforeStart?: () => void): Promise<T> {
    if (this.#isIdle) this.#limitBytes = partBytes;
    const queuedBytes = await new Promise<number>((resolve, reject) => {
      this.#waiters.push({ bytes, resolve, reject });
      this.#admit();
    });
    const startMs = this.#clock.elapsed();
    try {
      beforeStart?.();
      const result = await request();
      this.#adapt(bytes, queuedBytes, this.#clock.elapsed() - startMs);
      return result;
    } catch (error) {
      if (isTimeout(error)) {
        this.#limitBytes = partBytes;
        // The queued requests would otherwise time out one after another.
        for (const { reject } of this.#waiters.splice(0)) reject(error);
      }
      throw error;
    } finally {
      this.#bytesInFlight -= bytes;
      this.#lastActiveMs = this.#clock.elapsed();
      this.#admit();
    }
  }

  #admit(): void {
    for (let next = this.#waiters[0]; next !== undefined; next = this.#waiters[0]) {
      if (this.#bytesInFlight > 0 && this.#bytesInFlight + next.bytes > this.#limitBytes) return;
      this.#waiters.shift();
      this.#bytesInFlight += next.bytes;
      next.resolve(this.#bytesInFlight);
    }
  }

  /** A quick reply never shrinks the window, because a small request measures the latency rather than the rate. */
  #adapt(bytes: number, queuedBytes: number, durationMs: number): void {
    const capacityBytes = (queuedBytes * targetDelayMs) / Math.max(1, durationMs);
    const floorBytes = durationMs > targetDelayMs ? partBytes : this.#limitBytes;
    this.#limitBytes = Math.max(floorBytes, Math.min(capacityBytes, this.#limitBytes + bytes, windowBytesMax));
  }
}
