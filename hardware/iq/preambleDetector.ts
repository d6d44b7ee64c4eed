/**
 * Finds legacy preambles in IQ samples. A fast autocorrelation finds short training fields, and the slower search for
 * the long field (`estimate.ts`) runs only at those positions.
 *
 * Samples are grouped into *blocks* of 16, the period of the short training field. A *window* is eight consecutive
 * blocks.
 */

import {
  ChannelEstimator,
  type EstimateFailure,
  estimateSamplesMin,
  isCarrier,
  lacksQuadrature,
  type Preamble,
  searchSamples,
} from './estimate.ts';
import { patternSigns, shortPeriod, symbolTones } from './preamble.ts';

const cellSamples = shortPeriod;
/**
 * Number of 16-sample blocks in a correlation window. The short training field spans at least nine whole blocks, and
 * each block is correlated with its predecessor, which gives eight pairs.
 */
const windowCells = 8;

/**
 * Autocorrelation with a lag of 16 samples (Schmidl & Cox 1997), which is high in the short training field and low in
 * noise and data. Sums are computed per block of 16 samples, and a window adds up 8 blocks. Unlike a sliding sum, this
 * cannot drift after a strong signal or get stuck at NaN.
 */
class AutocorrelationCells {
  /** The complex correlation of each block with the previous block, as alternating real and imaginary parts. */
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

  /** Computes the sums for all complete blocks in the first `samples` complex samples. */
  measure(iq: Float32Array, samples: number): void {
    const completeCells = Math.floor(samples / cellSamples);
    for (let cell = this.#count; cell < completeCells; cell++) {
      const from = 2 * cellSamples * cell;
      let re = 0;
      let im = 0;
      let energy = 0;
      // The first block has no predecessor. It is compared with itself, and no window begins there.
      const lag = cell === 0 ? 0 : 2 * cellSamples;
      for (let index = from; index < from + 2 * cellSamples; index += 2) {
        const i = iq[index] as number;
        const q = iq[index + 1] as number;
        const previousI = iq[index - lag] as number;
        const previousQ = iq[index - lag + 1] as number;
        re += previousI * i + previousQ * q;
        im += previousI * q - previousQ * i;
        energy += i * i + q * q;
      }
      this.#correlation[2 * cell] = re;
      this.#correlation[2 * cell + 1] = im;
      this.#energy[cell] = energy;
    }
    this.#count = completeCells;
  }

  /** Squared correlation of the window that ends with the given block, 0…1. */
  squaredCorrelation(cell: number): number {
    let re = 0;
    let im = 0;
    let energy = 0;
    for (let index = cell - windowCells + 1; index <= cell; index++) {
      re += this.#correlation[2 * index] as number;
      im += this.#correlation[2 * index + 1] as number;
      energy += this.#energy[index] as number;
    }
    const laggedEnergy = energy - (this.#energy[cell] as number) + (this.#energy[cell - windowCells] as number);
    const power = energy * laggedEnergy;
    return power > 0 ? (re * re + im * im) / power : 0;
  }

  /** Phase rotation per sample in the window that ends with the given block, radians. */
  phaseRotation(cell: number): number {
    let re = 0;
    let im = 0;
    for (let index = cell - windowCells + 1; index <= cell; index++) {
      re += this.#correlation[2 * index] as number;
      im += this.#correlation[2 * index + 1] as number;
    }
    return Math.atan2(im, re) / shortPeriod;
  }

  /** Removes the given number of leading blocks. */
  dropFirst(cells: number): void {
    this.#correlation.copyWithin(0, 2 * cells, 2 * this.#count);
    this.#energy.copyWithin(0, cells, this.#count);
    this.#count -= cells;
  }

  clear(): void {
    this.#count = 0;
  }
}

// ── Preambles ────────────────────────────────────────────────────────────────

/** Number of samples processed at once. They fit in the CPU cache, and memory use is independent of the input size. */
const sliceSamples = 8192;
/**
 * Minimum squared correlation for a window to be examined (0.4 before squaring). Preambles reach it down to −2 dB.
 * Noise reaches it once an hour at 20 Msps, but then fails the search for the long field.
 */
const squaredCorrelationMin = 0.16;
/** Number of 16-sample blocks that the correlation takes to rise from the detection threshold to its peak. */
const riseCells = 10;
/** Number of 16-sample blocks for which the correlation stays above the detection threshold after its peak. */
const fallCells = windowCells - 2;

/** Number of blocks retained for the next window: the window's blocks plus one reference block. */
const retainedCells = windowCells + 1;

/** The reason why a candidate was not a usable preamble. */
export type RejectReason = EstimateFailure | 'carrier' | 'without Q';

export class PreambleDetector {
  readonly #estimator: ChannelEstimator;
  /** Number of samples that must follow a correlation peak before the preamble can be analysed. */
  readonly #lookaheadSamples: number;
  readonly #iq: Float32Array;
  readonly #cells: AutocorrelationCells;
  readonly #onReject: (reason: RejectReason) => void;
  #sampleCount = 0;
  /** Index in the stream of the first sample in the buffer. */
  #bufferStart = 0;
  /** The index of the block at which the next correlation window ends. */
  #nextCell = windowCells;

  /** @param onReject called for every candidate that is not a usable preamble */
  constructor(trainingPattern: Uint8Array, onReject: (reason: RejectReason) => void) {
    this.#estimator = new ChannelEstimator(patternSigns(trainingPattern));
    this.#lookaheadSamples = estimateSamplesMin + this.#estimator.patternSamples;
    const retainedSamples = this.#lookaheadSamples + (retainedCells + riseCells + 1) * cellSamples;
    this.#iq = new Float32Array(2 * (sliceSamples + retainedSamples));
    this.#cells = new AutocorrelationCells(Math.ceil((sliceSamples + retainedSamples) / cellSamples));
    this.#onReject = onReject;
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

  *#findPreambles(isEndOfStream: boolean): Generator<Preamble, void> {
    for (; this.#nextCell < this.#cells.count; this.#nextCell++) {
      if (!(this.#cells.squaredCorrelation(this.#nextCell) >= squaredCorrelationMin)) continue;
      if (!isEndOfStream && this.#sampleCount < (this.#nextCell + riseCells) * cellSamples + this.#lookaheadSamples)
        return;
      const bestCell = this.#findBestWindow();
      if (bestCell > this.#nextCell && bestCell === this.#nextCell + riseCells - 1) {
        // The correlation is still rising at the end of the searched range, so continue the search for its peak from
        // there.
        this.#nextCell = bestCell - 1;
        continue;
      }
      const preamble = this.#examineCandidate(bestCell);
      if (preamble !== undefined) yield preamble;
    }
  }

  /** Returns the index of the block with the highest correlation, searching forward from `#nextCell`. */
  #findBestWindow(): number {
    let bestCell = this.#nextCell;
    let maxCorrelation = 0;
    const end = Math.min(this.#nextCell + riseCells, this.#cells.count);
    for (let cell = this.#nextCell; cell < end; cell++) {
      const correlation = this.#cells.squaredCorrelation(cell);
      if (correlation <= maxCorrelation) continue;
      bestCell = cell;
      maxCorrelation = correlation;
    }
    return bestCell;
  }

  #examineCandidate(cell: number): Preamble | undefined {
    const end = (cell + 1) * cellSamples;
    const result = this.#analyse(cell, end);
    if (typeof result === 'string') {
      this.#onReject(result);
      this.#nextCell = cell + fallCells;
      return undefined;
    }
    // Skip windows that would find this preamble again.
    this.#nextCell = Math.floor((result.startSample + 2 * symbolTones) / cellSamples) + windowCells;
    return { ...result, startSample: this.#bufferStart + result.startSample };
  }

  #analyse(cell: number, end: number): Preamble | RejectReason {
    if (isCarrier(this.#iq, end)) return 'carrier';
    if (lacksQuadrature(this.#iq, end)) return 'without Q';
    if (end + searchSamples > this.#sampleCount) return 'cut';
    return this.#estimator.estimate(this.#iq, end, this.#sampleCount, this.#cells.phaseRotation(cell));
  }

  /** Drops all samples and blocks that the window ending with `#nextCell` does not need. */
  #compact(): void {
    const cells = Math.min(this.#nextCell, this.#cells.count) - retainedCells;
    if (cells <= 0) return;
    this.#iq.copyWithin(0, 2 * cells * cellSamples, 2 * this.#sampleCount);
    this.#sampleCount -= cells * cellSamples;
    this.#bufferStart += cells * cellSamples;
    this.#nextCell -= cells;
    this.#cells.dropFirst(cells);
  }
}
