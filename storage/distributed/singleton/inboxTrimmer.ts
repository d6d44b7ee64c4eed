/**
 * Removes handled events from a singleton's inbox in batches, because they count against its capacity and its size
 * limit.
 */
import type { Stream } from '../../broker.ts';
import { type RetryOptions, retry } from '../../retry.ts';
import { removeAll } from '../readAll.ts';

export const trimBatchSize = 64;
/**
 * Trimming also starts after this many bytes, because a few large events could fill the store before a batch is
 * complete.
 */
const trimBatchBytes = 16_000;

export class InboxTrimmer {
  readonly #inbox: Stream;
  readonly #retryOptions: RetryOptions;
  #handledSeq = 0;
  #trimmedSeq = 0;
  #deliveredBytes = 0;
  #handledBytes = 0;
  #isTrimming = false;

  constructor(inbox: Stream, retryOptions: RetryOptions) {
    this.#inbox = inbox;
    this.#retryOptions = retryOptions;
  }

  /**
   * Resets the counters after a takeover. All stored bytes count as untrimmed, because earlier owners may have left
   * events.
   */
  reset(storedBytes: number): void {
    this.#handledSeq = 0;
    this.#trimmedSeq = 0;
    this.#deliveredBytes = storedBytes;
  }

  noteDelivered(bytes: number): void {
    this.#deliveredBytes += bytes;
  }

  noteCommitted(handledSeq: number): void {
    if (handledSeq === this.#handledSeq) return;
    this.#handledSeq = handledSeq;
    this.#handledBytes += this.#deliveredBytes;
    this.#deliveredBytes = 0;
    if (!this.#isTrimming) void this.#trim();
  }

  async #trim(): Promise<void> {
    const removeHandled = async (): Promise<void> => {
      const handledSeq = this.#handledSeq;
      this.#handledBytes = 0;
      const { firstSeq } = await this.#inbox.state();
      await removeAll(
        this.#inbox,
        Array.from({ length: Math.max(0, handledSeq + 1 - firstSeq) }, (_, index) => firstSeq + index),
      );
      this.#trimmedSeq = handledSeq;
    };
    this.#isTrimming = true;
    try {
      while (this.#handledSeq - this.#trimmedSeq >= trimBatchSize || this.#handledBytes >= trimBatchBytes)
        await retry(removeHandled, this.#retryOptions);
    } catch {
      // The retry loop has reported the error, and the next owner trims the inbox.
    }
    this.#isTrimming = false;
  }
}
