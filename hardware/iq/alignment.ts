/**
 * Splits a byte stream into samples, and recovers the sample boundaries if they are lost. A pipe's writer that dies in
 * the middle of a sample and is replaced at once leaves no end of file, so only the signal itself shows the loss.
 */
import type { Datatype } from './datatypes.ts';
import { isCleanPilot } from './estimate.ts';
import { PreambleDetector } from './preambleDetector.ts';

/**
 * The search begins after this many seconds of samples without a clean pilot. It is repeated once as many seconds have
 * been decoded, so that a silent peer raises the CPU time by the same fraction however many samples are discarded.
 */
const searchDelaySeconds = 2;
/** Discarded samples may have contained pilots, so the search begins only if this many seconds were decoded in vain. */
const decodedSecondsMin = 0.2;
/** Each alternative alignment is tried on this many seconds of samples. */
const trialSeconds = 0.5;
/** An alternative alignment is adopted once it has yielded this many clean pilots. */
const pilotsMin = 3;

/** Returns the whole samples in each chunk of a stream, and retains an incomplete sample for the next chunk. */
export class SampleSplitter {
  readonly #bytesPerSample: number;
  #remainder: Uint8Array = new Uint8Array();
  #bytesToSkip = 0;

  constructor(bytesPerSample: number) {
    this.#bytesPerSample = bytesPerSample;
  }

  /** Discards bytes before the next sample. */
  skip(bytes: number): void {
    this.#bytesToSkip += bytes;
  }

  split(chunk: Uint8Array): Uint8Array {
    const isAligned = this.#remainder.length === 0 && this.#bytesToSkip === 0;
    if (isAligned && chunk.length % this.#bytesPerSample === 0) return chunk;
    const bytes = this.#remainder.length === 0 ? chunk : Buffer.concat([this.#remainder, chunk]);
    const start = Math.min(this.#bytesToSkip, bytes.length);
    const end = bytes.length - ((bytes.length - start) % this.#bytesPerSample);
    this.#bytesToSkip -= start;
    // The remainder is copied, because the next chunk may overwrite this one.
    this.#remainder = new Uint8Array(bytes.subarray(end));
    return bytes.subarray(start, end);
  }
}

interface Trial {
  readonly skippedBytes: number;
  readonly splitter: SampleSplitter;
  readonly detector: PreambleDetector;
  pilots: number;
}

/**
 * Tries the other alignments on a copy of the stream. The stream itself changes only when pilots prove an alternative
 * right, so a radio whose peer is merely silent never loses its alignment.
 */
export class AlignmentSearch {
  readonly #datatype: Datatype;
  readonly #rateHz: number;
  readonly #trainingPattern: Uint8Array;
  #trial: Trial | undefined;
  /** Seconds of samples since the current trial or delay began. */
  #seconds = 0;
  /** The part of `#seconds` that the stream's reader has decoded. */
  #decodedSeconds = 0;
  /** Whether there has been a search since the last clean pilot. */
  #hasSearched = false;

  constructor(datatype: Datatype, rateHz: number, trainingPattern: Uint8Array) {
    this.#datatype = datatype;
    this.#rateHz = rateHz;
    this.#trainingPattern = trainingPattern;
  }

  /** Postpones the search, because the current alignment is right. */
  confirm(): void {
    this.#begin(0);
    this.#hasSearched = false;
  }

  /**
   * Examines the next whole samples of the stream, before they are decoded or discarded. A trial also uses discarded
   * samples, so that the alignment is right again when samples are next needed.
   */
  inspect(bytes: Uint8Array, isDecoded: boolean): void {
    const { bytesPerSample } = this.#datatype;
    // Higher offsets come first, because weak little-endian samples also decode if they are read one byte too early.
    if (this.#isNextStepDue) this.#begin((this.#trial?.skippedBytes ?? bytesPerSample) - 1);
    const seconds = bytes.length / bytesPerSample / this.#rateHz;
    this.#seconds += seconds;
    if (isDecoded) this.#decodedSeconds += seconds;
    const trial = this.#trial;
    if (trial === undefined) return;
    // The bytes are copied, because decoding may swap them in place.
    const iq = this.#datatype.decode(trial.splitter.split(new Uint8Array(bytes)));
    for (const preamble of trial.detector.push(iq)) if (isCleanPilot(preamble)) trial.pilots++;
  }

  /** Returns the number of bytes that the stream must skip now, which is 0 unless the search has succeeded. */
  takeCorrection(): number {
    const trial = this.#trial;
    if (trial === undefined || trial.pilots < pilotsMin) return 0;
    this.confirm();
    return trial.skippedBytes;
  }

  get #isNextStepDue(): boolean {
    if (this.#trial !== undefined) return this.#seconds >= trialSeconds;
    if (this.#hasSearched) return this.#decodedSeconds >= searchDelaySeconds;
    return this.#seconds >= searchDelaySeconds && this.#decodedSeconds >= decodedSecondsMin;
  }

  /** Begins the trial of an alignment, or the delay if `skippedBytes` is 0. */
  #begin(skippedBytes: number): void {
    this.#seconds = 0;
    this.#decodedSeconds = 0;
    this.#trial = undefined;
    if (skippedBytes === 0) return;
    this.#hasSearched = true;
    const splitter = new SampleSplitter(this.#datatype.bytesPerSample);
    splitter.skip(skippedBytes);
    const detector = new PreambleDetector(this.#trainingPattern, () => {});
    this.#trial = { skippedBytes, splitter, detector, pilots: 0 };
  }
}
