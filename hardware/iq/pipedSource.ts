import type { Readable } from 'node:stream';
import { errorText } from '../../protocol/errors.ts';
import { type SampleBlock, type SampleSource, SourceError, type Tuning } from '../ports.ts';
import type { Datatype } from './datatypes.ts';

interface PipedOptions {
  /** Opens the byte stream, and destroys it when the signal aborts. */
  readonly open: (signal: AbortSignal) => Promise<Readable>;
  readonly datatype: Datatype;
  readonly rateHz: number;
  readonly centerHz: number;
}

/**
 * Reads samples that another process writes to a byte stream, such as `hackrf_transfer -r -`. This supports live
 * 20 MHz receivers. If this process is too slow, the writer drops samples, which cannot be detected here.
 */
export class PipedSource implements SampleSource {
  readonly #options: PipedOptions;
  readonly #tuning: Tuning;
  readonly #closing = new AbortController();
  #input: Promise<Readable> | undefined;
  #position = 0;

  constructor(options: PipedOptions) {
    this.#options = options;
    this.#tuning = { centerHz: options.centerHz, rateHz: options.rateHz, gainDb: undefined };
  }

  async open(signal: AbortSignal): Promise<Tuning> {
    await this.#openInput(signal);
    return this.#tuning;
  }

  /** Has no effect, because the writing process controls the receiver. */
  async tune(): Promise<Tuning> {
    return this.#tuning;
  }

  async *stream(signal: AbortSignal, mayReuseBuffer = false): AsyncGenerator<SampleBlock, void> {
    const { bytesPerSample } = this.#options.datatype;
    const input = await this.#openInput(signal);
    const stop = (): void => this.#closing.abort();
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    try {
      let partialSample: Uint8Array = new Uint8Array();
      let block: SampleBlock | undefined;
      for await (const chunk of input) {
        const bytes: Uint8Array = partialSample.length === 0 ? chunk : Buffer.concat([partialSample, chunk]);
        const alignedBytes = bytes.length - (bytes.length % bytesPerSample);
        partialSample = bytes.subarray(alignedBytes);
        if (alignedBytes === 0) continue;
        block = this.#toBlock(bytes.subarray(0, alignedBytes), mayReuseBuffer ? block?.iq : undefined);
        yield block;
      }
    } catch (error) {
      if (!this.#closing.signal.aborted)
        throw new SourceError('SOURCE_LOST', `the sample stream failed: ${errorText(error)}`);
    } finally {
      signal.removeEventListener('abort', stop);
    }
  }

  async close(): Promise<void> {
    this.#closing.abort();
  }

  /** Opens the stream once. The signal cancels only the opening, and `close` ends the stream. */
  async #openInput(signal: AbortSignal): Promise<Readable> {
    const stop = (): void => this.#closing.abort();
    signal.addEventListener('abort', stop, { once: true });
    try {
      // The stream retains an error that occurs before it is read, so this listener only prevents a crash.
      this.#input ??= this.#options.open(this.#closing.signal).then((input) => input.on('error', () => {}));
      return await this.#input;
    } finally {
      signal.removeEventListener('abort', stop);
    }
  }

  #toBlock(bytes: Uint8Array, output: Float32Array | undefined): SampleBlock {
    const iq = this.#options.datatype.decode(bytes, output);
    const firstSample = this.#position;
    this.#position += iq.length / 2;
    const { centerHz, rateHz } = this.#tuning;
    return { iq, centerHz, rateHz, firstSample, droppedBefore: 0 };
  }
}
