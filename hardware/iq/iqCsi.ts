/**
 * Converts IQ samples into CSI frames, one per legacy preamble. A fast autocorrelation finds short training fields, and
 * the slower search for the long field (`estimate.ts`) runs only at those positions.
 */

import { iqCsiOptions } from '../../protocol/libraryOptions.ts';
import { warnAboutUnknownOptions } from '../../protocol/optionNames.ts';
import { channelOf, pcTimeOf } from '../csi/records.ts';
import {
  type CaptureCounts,
  type CsiFrame,
  type CsiSource,
  frameDefaults,
  type SampleBlock,
  type SampleSource,
} from '../ports.ts';
import {
  ChannelEstimator,
  type EstimateFailure,
  estimateSamplesMin,
  isCarrier,
  isReal,
  type Preamble,
  searchSamples,
} from './estimate.ts';
import { patternSigns, shortPeriod, symbolTones, usedTones } from './preamble.ts';

export interface IqCsiOptions {
  /**
   * Training pattern of the pilot plan. If it is set, `details.pattern` reports how well each frame matches it, from 0
   * to 1.
   */
  readonly trainingPattern?: Uint8Array;
  /** Minimum correlation, 0…1. Preambles below it are counted as `distorted` and yield no frame. Default: 0. */
  readonly correlationMin?: number;
}

/**
 * Estimates the channel from every legacy frame in the samples. The first call to `frames` opens the source, and
 * `close` closes it.
 *
 * `counts.bytes` counts 8 bytes per sample, and `counts.others` counts periodic signals that are not preambles.
 * `counts.damaged` counts each `gap`, and preambles that were `weak`, `distorted`, `cut` (by a gap or the end of the
 * stream) or `without Q`.
 */
export const iqCsi = (source: SampleSource, options: IqCsiOptions = {}): CsiSource => {
  warnAboutUnknownOptions('iqCsi', options, iqCsiOptions);
  return new IqCsiSource(source, options);
};

class IqCsiSource implements CsiSource {
  readonly format = 'iq';
  readonly counts: CaptureCounts = { bytes: 0, frames: 0, others: 0, damaged: {} };
  readonly #source: SampleSource;
  readonly #detector: PreambleDetector;
  readonly #correlationMin: number;

  constructor(source: SampleSource, { trainingPattern = new Uint8Array(), correlationMin = 0 }: IqCsiOptions) {
    this.#source = source;
    this.#correlationMin = correlationMin;
    this.#detector = new PreambleDetector(trainingPattern, (reason) => this.#reject(reason));
  }

  get remarks(): readonly string[] {
    return this.#source.remarks ?? [];
  }

  async *frames(signal: AbortSignal): AsyncGenerator<CsiFrame, void> {
    await this.#source.open(signal);
    let last: SampleBlock | undefined;
    for await (const block of this.#source.stream(signal, true)) {
      if (!isContiguous(block, last)) {
        if (last !== undefined) {
          yield* this.#toFrames(this.#detector.finish(), last);
          this.#countDamage('gap');
        }
        this.#detector.restart(block.firstSample);
      }
      this.counts.bytes += bytesPerSample * (block.iq.length / 2);
      yield* this.#toFrames(this.#detector.push(block.iq), block);
      last = block;
    }
    if (last !== undefined) yield* this.#toFrames(this.#detector.finish(), last);
  }

  async close(): Promise<void> {
    await this.#source.close();
  }

  *#toFrames(found: Iterable<Preamble>, block: SampleBlock): Generator<CsiFrame, void> {
    for (const each of found) {
      if (each.correlation < this.#correlationMin) {
        this.#countDamage('distorted');
        continue;
      }
      this.counts.frames += 1;
      yield toFrame(each, block);
    }
  }

  #reject(reason: RejectReason): void {
    if (reason === 'carrier' || reason === 'other') this.counts.others += 1;
    else this.#countDamage(reason);
  }

  #countDamage(reason: string): void {
    this.counts.damaged[reason] = (this.counts.damaged[reason] ?? 0) + 1;
  }
}

const isContiguous = (block: SampleBlock, last: SampleBlock | undefined): boolean =>
  last !== undefined &&
  block.droppedBefore === 0 &&
  block.firstSample === last.firstSample + last.iq.length / 2 &&
  block.rateHz === last.rateHz &&
  block.centerHz === last.centerHz;

/** Minimum pattern match for the cluster's own pilots. Other frames average 0.12 and reach 0.5 once in a million. */
const patternMatchMin = 0.5;

/** Whether a frame is a pilot with the training pattern of its source. */
export const isOwnPilot = ({ details }: CsiFrame): boolean => Number(details.pattern ?? 0) >= patternMatchMin;

const bytesPerSample = 2 * Float32Array.BYTES_PER_ELEMENT;
const usPerSecond = 1e6;

const dbOf = (power: number): number => 10 * Math.log10(power);
const roundTo = (value: number, digits: number): number => Number(value.toFixed(digits));

const toFrame = (
  { at, rotation, csi, snrDb, power, correlation, pattern }: Preamble,
  { rateHz, centerHz, firstSample, unixUs }: SampleBlock,
): CsiFrame => ({
  ...frameDefaults,
  format: 'iq',
  timeUs: (at * usPerSecond) / rateHz,
  snrDb,
  cfoHz: (rotation * rateHz) / (2 * Math.PI),
  channel: channelOf(centerHz / 1e6),
  bandwidthMhz: rateHz / 1e6,
  tones: usedTones,
  csi,
  details: {
    sample: at,
    centerHz,
    powerDbfs: roundTo(dbOf(power), 1),
    correlation: roundTo(correlation, 3),
    ...(pattern === undefined ? {} : { pattern: roundTo(pattern, 3) }),
    ...(unixUs === undefined ? {} : pcTimeOf(unixUs + ((at - firstSample) * usPerSecond) / rateHz)),
  },
});

// ── Autocorrelation ──────────────────────────────────────────────────────────

const cellSamples = shortPeriod;
/**
 * Number of cells per window. The short field covers at least nine whole cells, and the first serves only as a
 * reference.
 */
const windowCells = 8;

/**
 * Autocorrelation with a lag of 16 samples (Schmidl & Cox 1997), which is high in the short training field and low in
 * noise and data. Sums are computed per cell of 16 samples, and a window adds up 8 cells. Unlike a sliding sum, this
 * cannot drift after a strong signal or get stuck at NaN.
 */
class AutocorrelationCells {
  /** Correlation of each cell with the one before: Σ conj(before) · now, real and imaginary part. */
  readonly #correlation: Float64Array;
  readonly #energy: Float64Array;
  #count = 0;

  constructor(capacity: number) {
    this.#correlation = new Float64Array(2 * capacity);
    this.#energy = new Float64Array(capacity);
  }

  get count(): number {
    return this.#count;
  }

  /** Computes the sums for all complete cells in the first `samples` complex samples. */
  measure(iq: Float32Array, samples: number): void {
    const completeCells = Math.floor(samples / cellSamples);
    for (let cell = this.#count; cell < completeCells; cell++) {
      const from = 2 * cellSamples * cell;
      let re = 0;
      let im = 0;
      let energy = 0;
      // The first cell has no predecessor. It is compared with itself, and no window begins there.
      const lag = cell === 0 ? 0 : 2 * cellSamples;
      for (let at = from; at < from + 2 * cellSamples; at += 2) {
        const i = iq[at] as number;
        const q = iq[at + 1] as number;
        const before = iq[at - lag] as number;
        const beforeQ = iq[at - lag + 1] as number;
        re += before * i + beforeQ * q;
        im += before * q - beforeQ * i;
        energy += i * i + q * q;
      }
      this.#correlation[2 * cell] = re;
      this.#correlation[2 * cell + 1] = im;
      this.#energy[cell] = energy;
    }
    this.#count = completeCells;
  }

  /** Squared correlation of the window that ends with `cell`, 0…1. */
  squaredCorrelation(cell: number): number {
    let re = 0;
    let im = 0;
    let energy = 0;
    for (let each = cell - windowCells + 1; each <= cell; each++) {
      re += this.#correlation[2 * each] as number;
      im += this.#correlation[2 * each + 1] as number;
      energy += this.#energy[each] as number;
    }
    const before = energy - (this.#energy[cell] as number) + (this.#energy[cell - windowCells] as number);
    const power = energy * before;
    return power > 0 ? (re * re + im * im) / power : 0;
  }

  /** Phase rotation per sample in the window that ends with `cell`, radians. */
  turn(cell: number): number {
    let re = 0;
    let im = 0;
    for (let each = cell - windowCells + 1; each <= cell; each++) {
      re += this.#correlation[2 * each] as number;
      im += this.#correlation[2 * each + 1] as number;
    }
    return Math.atan2(im, re) / shortPeriod;
  }

  /** Removes the first `cells` cells. */
  forget(cells: number): void {
    this.#correlation.copyWithin(0, 2 * cells, 2 * this.#count);
    this.#energy.copyWithin(0, cells, this.#count);
    this.#count -= cells;
  }

  clear(): void {
    this.#count = 0;
  }
}

// ── Preambles ────────────────────────────────────────────────────────────────

/** Number of samples processed at once. They fit in the CPU cache, and memory use is independent of the block size. */
const sliceSamples = 8192;
/**
 * Minimum squared correlation for a window to be examined (0.4 before squaring). Preambles reach it down to −2 dB.
 * Noise reaches it once an hour at 20 Msps, but then fails the search for the long field.
 */
const squaredCorrelationMin = 0.16;
/**
 * Number of cells between the first window above the threshold and the window that lies entirely in the short field.
 */
const riseCells = 10;
/** Number of windows after the best one that are still above the threshold. */
const fallCells = windowCells - 2;

/** Number of cells retained for the next window: the window's cells plus one reference cell. */
const retainedCells = windowCells + 1;

/** The reason why a candidate was not a usable preamble. */
type RejectReason = EstimateFailure | 'carrier' | 'without Q';

class PreambleDetector {
  readonly #estimator: ChannelEstimator;
  /** Samples needed after the best window before it is examined. */
  readonly #lookaheadSamples: number;
  readonly #iq: Float32Array;
  readonly #cells: AutocorrelationCells;
  readonly #reject: (reason: RejectReason) => void;
  #sampleCount = 0;
  /** Index in the stream of the first sample in the buffer. */
  #bufferStart = 0;
  /** The next cell that a window may end with. */
  #nextCell = windowCells;

  /** @param onReject called for every candidate that is not a usable preamble */
  constructor(trainingPattern: Uint8Array, onReject: (reason: RejectReason) => void) {
    this.#estimator = new ChannelEstimator(patternSigns(trainingPattern));
    this.#lookaheadSamples = estimateSamplesMin + this.#estimator.patternSamples;
    const retainedSamples = this.#lookaheadSamples + (retainedCells + riseCells + 1) * cellSamples;
    this.#iq = new Float32Array(2 * (sliceSamples + retainedSamples));
    this.#cells = new AutocorrelationCells(Math.ceil((sliceSamples + retainedSamples) / cellSamples));
    this.#reject = onReject;
  }

  /** Restarts detection at this stream index. */
  restart(firstSample: number): void {
    this.#sampleCount = 0;
    this.#bufferStart = firstSample;
    this.#nextCell = windowCells;
    this.#cells.clear();
  }

  /** Processes the next contiguous samples. Yields each preamble as soon as later samples cannot change it. */
  *push(iq: Float32Array): Generator<Preamble, void> {
    for (let from = 0; from < iq.length; from += 2 * sliceSamples) {
      const slice = iq.subarray(from, from + 2 * sliceSamples);
      this.#iq.set(slice, 2 * this.#sampleCount);
      this.#sampleCount += slice.length / 2;
      this.#cells.measure(this.#iq, this.#sampleCount);
      yield* this.#findPreambles(false);
      this.#compact();
    }
  }

  /** Examines the remaining samples at the end of the stream or before a gap. */
  *finish(): Generator<Preamble, void> {
    yield* this.#findPreambles(true);
  }

  *#findPreambles(isLast: boolean): Generator<Preamble, void> {
    for (; this.#nextCell < this.#cells.count; this.#nextCell++) {
      if (!(this.#cells.squaredCorrelation(this.#nextCell) >= squaredCorrelationMin)) continue;
      if (!isLast && this.#sampleCount < (this.#nextCell + riseCells) * cellSamples + this.#lookaheadSamples) return;
      const best = this.#bestWindow();
      if (best > this.#nextCell && best === this.#nextCell + riseCells - 1) {
        // The correlation is still rising, so the short field may begin later.
        this.#nextCell = best - 1;
        continue;
      }
      const found = this.#examine(best);
      if (found !== undefined) yield found;
    }
  }

  /**
   * Returns the window with the highest correlation. It lies entirely in the short field, provided that `#next` is the
   * first window that overlaps the field.
   */
  #bestWindow(): number {
    let best = this.#nextCell;
    let maxCorrelation = 0;
    const end = Math.min(this.#nextCell + riseCells, this.#cells.count);
    for (let cell = this.#nextCell; cell < end; cell++) {
      const correlation = this.#cells.squaredCorrelation(cell);
      if (correlation <= maxCorrelation) continue;
      best = cell;
      maxCorrelation = correlation;
    }
    return best;
  }

  #examine(cell: number): Preamble | undefined {
    const end = (cell + 1) * cellSamples;
    const found = this.#analyse(cell, end);
    if (typeof found === 'string') {
      this.#reject(found);
      this.#nextCell = cell + fallCells;
      return undefined;
    }
    // Skip windows that would find this preamble again.
    this.#nextCell = Math.floor((found.at + 2 * symbolTones) / cellSamples) + windowCells;
    return { ...found, at: this.#bufferStart + found.at };
  }

  #analyse(cell: number, end: number): Preamble | RejectReason {
    if (isCarrier(this.#iq, end)) return 'carrier';
    if (isReal(this.#iq, end)) return 'without Q';
    if (end + searchSamples > this.#sampleCount) return 'cut';
    return this.#estimator.estimate(this.#iq, end, this.#sampleCount, this.#cells.turn(cell));
  }

  /** Drops all samples and cells that the window ending with `#next` does not need. */
  #compact(): void {
    const cells = Math.min(this.#nextCell, this.#cells.count) - retainedCells;
    if (cells <= 0) return;
    this.#iq.copyWithin(0, 2 * cells * cellSamples, 2 * this.#sampleCount);
    this.#sampleCount -= cells * cellSamples;
    this.#bufferStart += cells * cellSamples;
    this.#nextCell -= cells;
    this.#cells.forget(cells);
  }
}
