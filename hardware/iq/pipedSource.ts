import { errorText } from '../../protocol/errors.ts';
import { type SampleBlock, SourceError, type Tuning } from '../ports.ts';
import { AlignmentSearch, SampleSplitter } from './alignment.ts';
import type { Datatype } from './datatypes.ts';
import type { GatedSource, SampleGate, SampleSpan } from './sampleGate.ts';

interface PipedOptions {
  /** Opens the byte stream, and destroys it when the signal aborts. Each chunk may overwrite the previous one. */
  readonly open: (signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>;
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
export class PipedSource implements GatedSource {
  readonly #options: PipedOptions;
  readonly #tuning: Tuning;
  readonly #closing = new AbortController();
  readonly #search: AlignmentSearch | undefined;
  #input: Promise<AsyncIterable<Uint8Array>> | undefined;
  #reusedIq = new Float32Array();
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

  async *stream(signal: AbortSignal, mayReuseBuffer = false, gate?: SampleGate): AsyncGenerator<SampleBlock, void> {
    const splitter = new SampleSplitter(this.#options.datatype.bytesPerSample);
    const input = await this.#openInput(signal);
    const stop = (): void => this.#closing.abort();
    signal.addEventListener('abort', stop, { once: true });
    if (signal.aborted) stop();
    try {
      let droppedBefore = 0;
      for await (const chunk of input) {
        const bytes = splitter.split(chunk);
        if (bytes.length === 0) continue;
        const span = this.#advance(bytes, droppedBefore);
        const isDecoded = gate?.(span) ?? true;
        this.#search?.inspect(bytes, isDecoded);
        if (isDecoded) yield this.#decode(bytes, span, mayReuseBuffer);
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
  async #openInput(signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const stop = (): void => this.#closing.abort();
    signal.addEventListener('abort', stop, { once: true });
    try {
      this.#input ??= this.#options.open(this.#closing.signal);
      return await this.#input;
    } finally {
      signal.removeEventListener('abort', stop);
    }
  }

  #advance(bytes: Uint8Array, droppedBefore: number): SampleSpan {
    const sampleCount = bytes.length / this.#options.datatype.bytesPerSample;
    const firstSample = this.#position + droppedBefore;
    this.#position = firstSample + sampleCount;
    const { centerHz, rateHz } = this.#tuning;
    return { centerHz, rateHz, firstSample, droppedBefore, sampleCount };
  }

  #decode(bytes: Uint8Array, { sampleCount, ...position }: SampleSpan, mayReuseBuffer: boolean): SampleBlock {
    if (mayReuseBuffer && this.#reusedIq.length < 2 * sampleCount) this.#reusedIq = new Float32Array(2 * sampleCount);
    const output = mayReuseBuffer ? this.#reusedIq.subarray(0, 2 * sampleCount) : undefined;
    return { iq: this.#options.datatype.decode(bytes, output), ...position };
  }
}
