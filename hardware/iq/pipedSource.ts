import type { Readable } from 'node:stream';
import { type SampleBlock, type SampleSource, SourceError, type Tuning } from '../ports.ts';
import type { Datatype } from './datatypes.ts';

interface PipedOptions {
  readonly input: Readable;
  readonly datatype: Datatype;
  readonly rateHz: number;
  readonly centerHz: number;
}

/**
 * Reads samples that another process writes to a pipe, such as `hackrf_transfer -r -`. This supports live 20 MHz
 * receivers. If this process is too slow, the writer drops samples, which cannot be detected here.
 */
export class PipedSource implements SampleSource {
  readonly #options: PipedOptions;
  readonly #tuning: Tuning;
  #position = 0;
  #isClosed = false;

  constructor(options: PipedOptions) {
    this.#options = options;
    this.#tuning = { centerHz: options.centerHz, rateHz: options.rateHz, gainDb: undefined };
  }

  async open(): Promise<Tuning> {
    return this.#tuning;
  }

  /** Has no effect, because the writing process controls the receiver. */
  async tune(): Promise<Tuning> {
    return this.#tuning;
  }

  async *stream(signal: AbortSignal): AsyncGenerator<SampleBlock, void> {
    const { input } = this.#options;
    const stop = (): void => void this.close();
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    try {
      let partialSample: Uint8Array = new Uint8Array();
      for await (const chunk of input) {
        const bytes = Buffer.concat([partialSample, chunk]);
        const alignedBytes = bytes.length - (bytes.length % this.#options.datatype.bytesPerSample);
        partialSample = bytes.subarray(alignedBytes);
        if (alignedBytes > 0) yield this.#toBlock(bytes.subarray(0, alignedBytes));
      }
    } catch (error) {
      if (!this.#isClosed) throw new SourceError('SOURCE_LOST', `the sample stream failed: ${String(error)}`);
    } finally {
      signal.removeEventListener('abort', stop);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#options.input.destroy();
  }

  #toBlock(bytes: Uint8Array): SampleBlock {
    const iq = this.#options.datatype.decode(bytes);
    const firstSample = this.#position;
    this.#position += iq.length / 2;
    const { centerHz, rateHz } = this.#tuning;
    return { iq, centerHz, rateHz, firstSample, droppedBefore: 0 };
  }
}
