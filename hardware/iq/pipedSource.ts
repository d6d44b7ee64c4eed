import type { Readable } from 'node:stream';
import { errorText } from '../../protocol/errors.ts';
import { type SampleBlock, type SampleSource, SourceError, type Tuning } from '../ports.ts';
import { AlignmentSearch, SampleSplitter } from './alignment.ts';
import type { Datatype } from './datatypes.ts';

interface PipedOptions {
  /** Opens the byte stream, and destroys it when the signal aborts. */
  readonly open: (signal: AbortSignal) => Promise<Readable>;
  readonly datatype: Datatype;
  readonly rateHz: number;
  readonly centerHz: number;
  /** If it is set, the cluster's pilots are used to recover lost sample boundaries. */
  readonly trainingPattern?: Uint8Array | undefined;
}

/**
 * Reads samples that another process writes to a byte stream, such as `hackrf_transfer -r -`. This supports live
 * 20 MHz receivers. If this process is too slow, the writer drops samples, which cannot be detected here.
 */
export class PipedSource implements SampleSource {
  readonly #options: PipedOptions;
  readonly #tuning: Tuning;
  readonly #closing = new AbortController();
  readonly #search: AlignmentSearch | undefined;
  #input: Promise<Readable> | undefined;
  #position = 0;

  constructor(options: PipedOptions) {
    this.#options = options;
    this.#tuning = { centerHz: options.centerHz, rateHz: options.rateHz, gainDb: undefined };
    const { datatype, rateHz, trainingPattern } = options;
    this.#search = trainingPattern && new AlignmentSearch(datatype, rateHz, trainingPattern);
  }

  /** Reports that the latest block contained a clean pilot. Without such reports, other alignments are tried. */
  confirmAlignment(): void {
    this.#search?.confirm();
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
    const splitter = new SampleSplitter(this.#options.datatype.bytesPerSample);
    const input = await this.#openInput(signal);
    const stop = (): void => this.#closing.abort();
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    try {
      let droppedBefore = 0;
      let block: SampleBlock | undefined;
      for await (const chunk of input) {
        const bytes = splitter.split(chunk);
        if (bytes.length === 0) continue;
        this.#search?.inspect(bytes);
        block = this.#toBlock(bytes, droppedBefore, mayReuseBuffer ? block?.iq : undefined);
        yield block;
        const skippedBytes = this.#search?.takeCorrection() ?? 0;
        splitter.skip(skippedBytes);
        droppedBefore = skippedBytes === 0 ? 0 : 1;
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

  #toBlock(bytes: Uint8Array, droppedBefore: number, output: Float32Array | undefined): SampleBlock {
    const iq = this.#options.datatype.decode(bytes, output);
    const firstSample = this.#position + droppedBefore;
    this.#position = firstSample + iq.length / 2;
    const { centerHz, rateHz } = this.#tuning;
    return { iq, centerHz, rateHz, firstSample, droppedBefore };
  }
}
