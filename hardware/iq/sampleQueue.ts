/** Buffers the bytes from a live receiver in blocks of a limited size. */

/** Block size: 8 ms at 2 Msps. It is even, so that I and Q stay together. */
export const queueBlockBytes = 32_768;
/**
 * Queue capacity in blocks. This is a quarter of a second at 2 Msps, enough to cover a busy event loop. Older samples
 * are of no use.
 */
const blocksMax = 32;

interface QueuedBlock {
  readonly bytes: Uint8Array;
  /** Bytes lost since the last block. */
  readonly droppedBytes: number;
}

/**
 * A bounded queue of sample blocks. A live receiver has no backpressure, so the queue drops and counts blocks when the
 * reader is too slow. Otherwise the server would drop samples silently.
 */
export class SampleQueue {
  #currentBlock = new Uint8Array(queueBlockBytes);
  #filledBytes = 0;
  #blocks: QueuedBlock[] = [];
  #droppedBytes = 0;
  #onArrival: (() => void) | undefined;

  push(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length; ) {
      const part = bytes.subarray(from, from + queueBlockBytes - this.#filledBytes);
      this.#currentBlock.set(part, this.#filledBytes);
      this.#filledBytes += part.length;
      from += part.length;
      if (this.#filledBytes === queueBlockBytes) this.#enqueueBlock();
    }
    this.#onArrival?.();
  }

  #enqueueBlock(): void {
    this.#filledBytes = 0;
    if (this.#blocks.length >= blocksMax) {
      this.#droppedBytes += queueBlockBytes;
      return;
    }
    this.#blocks.push({ bytes: this.#currentBlock, droppedBytes: this.#droppedBytes });
    this.#droppedBytes = 0;
    this.#currentBlock = new Uint8Array(queueBlockBytes);
  }

  /** Drops all buffered bytes, except for a half sample whose other half has not arrived yet. */
  drop(): void {
    const oddBytes = this.#filledBytes % 2;
    this.#currentBlock[0] = this.#currentBlock[this.#filledBytes - oddBytes] ?? 0;
    this.#discard(this.#filledBytes - oddBytes);
    this.#filledBytes = oddBytes;
  }

  /** Realigns to a sample boundary after a reconnect, during which `missedBytes` were lost. */
  restart(missedBytes: number): void {
    this.#discard(this.#filledBytes - (this.#filledBytes % 2) + missedBytes);
    this.#filledBytes = 0;
  }

  #discard(bytes: number): void {
    for (const block of this.#blocks) this.#droppedBytes += block.bytes.length + block.droppedBytes;
    this.#droppedBytes += bytes;
    this.#blocks = [];
  }

  /** Returns the oldest samples. An incomplete block is returned too, because the time of arrival maps the clock. */
  shift(): QueuedBlock | undefined {
    const wholeBytes = this.#filledBytes - (this.#filledBytes % 2);
    if (this.#blocks.length > 0 || wholeBytes === 0) return this.#blocks.shift();
    const block = { bytes: this.#currentBlock.slice(0, wholeBytes), droppedBytes: this.#droppedBytes };
    this.#currentBlock.copyWithin(0, wholeBytes, this.#filledBytes);
    this.#filledBytes -= wholeBytes;
    this.#droppedBytes = 0;
    return block;
  }

  /** Sets the function to call when bytes have arrived. */
  onArrival(listener: (() => void) | undefined): void {
    this.#onArrival = listener;
  }
}
