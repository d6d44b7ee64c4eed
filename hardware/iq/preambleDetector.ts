/**
 * Finds legacy preambles in IQ samples. A fast autocorrelation finds short training fields, and the slower search for
 * the long field (`estimate.ts`) runs only at those positions.
 *
 * Samples are grouped into *blocks* of 16, the period of the short training field. A *window* is eight consecutive
 * blocks.
 */

import { BlockAutocorrelator, blocksPerWindow, dcBlocks, samplesPerBlock } from './autocorrelator.ts';
import {
  ChannelEstimator,
  type EstimateFailure,
  estimateSamplesMin,
  type Preamble,
  searchSamples,
} from './estimate.ts';
import { isCarrier, lacksQuadrature } from './impairments.ts';
import { fftSize, patternSigns } from './preamble.ts';

/** Number of samples processed at once. They fit in the CPU cache, and memory use is independent of the input size. */
const sliceSamples = 8192;
/**
 * Minimum squared correlation for a window to be examined (0.4 before squaring). Preambles reach it down to −2 dB.
 * Noise reaches it once an hour at 20 Msps, but then fails the search for the long field.
 */
const squaredCorrelationMin = 0.16;
/**
 * Neighbouring windows share most of their samples, so one probe can rule out this many windows on each side. Two
 * blocks away, a preamble keeps about three quarters of its correlation, and the probe asks for less than half.
 */
const probeOffset = 2;
const windowsPerProbe = 2 * probeOffset + 1;
const probeCorrelationMin = squaredCorrelationMin / 5;
/**
 * Number of blocks between the first window above the threshold and the window that lies entirely in the short field.
 */
const risingEdgeBlocks = 10;
/** Number of windows after the best one that are still above the threshold. */
const fallingEdgeBlocks = blocksPerWindow - 2;

/** Number of blocks retained for the next window: the window's blocks, and those that give its DC offset. */
const retainedBlocks = dcBlocks;

/** The reason why a candidate was not a usable preamble. */
export type RejectReason = EstimateFailure | 'carrier' | 'without Q';

export class PreambleDetector {
  readonly #estimator: ChannelEstimator;
  /** Number of samples that must follow a correlation peak before the preamble can be analysed. */
  readonly #lookaheadSamples: number;
  readonly #iq: Float32Array;
  readonly #autocorrelator: BlockAutocorrelator;
  readonly #onReject: (reason: RejectReason) => void;
  #sampleCount = 0;
  /** Index in the stream of the first sample in the buffer. */
  #bufferStart = 0;
  /** The next block that a window may end with. */
  #nextBlock = blocksPerWindow;

  /** @param onReject called for every candidate that is not a usable preamble */
  constructor(trainingPattern: Uint8Array, onReject: (reason: RejectReason) => void) {
    this.#estimator = new ChannelEstimator(patternSigns(trainingPattern));
    this.#lookaheadSamples = estimateSamplesMin + this.#estimator.patternSamples;
    const retainedSamples = this.#lookaheadSamples + (retainedBlocks + risingEdgeBlocks + 1) * samplesPerBlock;
    this.#iq = new Float32Array(2 * (sliceSamples + retainedSamples));
    this.#autocorrelator = new BlockAutocorrelator(Math.ceil((sliceSamples + retainedSamples) / samplesPerBlock));
    this.#onReject = onReject;
  }

  /** Restarts detection at this stream index. */
  restart(firstSample: number): void {
    this.#sampleCount = 0;
    this.#bufferStart = firstSample;
    this.#nextBlock = blocksPerWindow;
    this.#autocorrelator.clear();
  }

  /** Processes the next contiguous samples. Yields each preamble as soon as later samples cannot change it. */
  *push(iq: Float32Array): Generator<Preamble, void> {
    for (let from = 0; from < iq.length; from += 2 * sliceSamples) {
      const slice = iq.subarray(from, from + 2 * sliceSamples);
      this.#iq.set(slice, 2 * this.#sampleCount);
      this.#sampleCount += slice.length / 2;
      this.#autocorrelator.measure(this.#iq, this.#sampleCount);
      yield* this.#findPreambles(false);
      this.#compact();
    }
  }

  /** Examines the remaining samples at the end of the stream or before a gap. */
  *finish(): Generator<Preamble, void> {
    yield* this.#findPreambles(true);
  }

  *#findPreambles(isEndOfStream: boolean): Generator<Preamble, void> {
    for (; this.#nextBlock < this.#autocorrelator.count; this.#nextBlock++) {
      this.#skipNoise();
      if (!(this.#autocorrelator.squaredCorrelation(this.#nextBlock) >= squaredCorrelationMin)) continue;
      if (
        !isEndOfStream &&
        this.#sampleCount < (this.#nextBlock + risingEdgeBlocks) * samplesPerBlock + this.#lookaheadSamples
      )
        return;
      const peakBlock = this.#findPeakWindow();
      if (peakBlock > this.#nextBlock && peakBlock === this.#nextBlock + risingEdgeBlocks - 1) {
        // The correlation is still rising at the end of the searched range, so continue the search for its peak from
        // there.
        this.#nextBlock = peakBlock - 1;
        continue;
      }
      const preamble = this.#examineCandidate(peakBlock);
      if (preamble !== undefined) yield preamble;
    }
  }

  /** Skips groups of windows whose middle one shows no trace of a short training field. */
  #skipNoise(): void {
    const autocorrelator = this.#autocorrelator;
    const end = autocorrelator.count - windowsPerProbe;
    let block = this.#nextBlock;
    while (block < end && autocorrelator.squaredCorrelation(block + probeOffset) < probeCorrelationMin)
      block += windowsPerProbe;
    this.#nextBlock = block;
  }

  /**
   * Returns the window with the highest correlation. It lies entirely in the short field, provided that the window
   * ending with `#nextBlock` is the first one that overlaps the field.
   */
  #findPeakWindow(): number {
    let bestBlock = this.#nextBlock;
    let maxCorrelation = 0;
    const end = Math.min(this.#nextBlock + risingEdgeBlocks, this.#autocorrelator.count);
    for (let block = this.#nextBlock; block < end; block++) {
      const correlation = this.#autocorrelator.squaredCorrelation(block);
      if (correlation <= maxCorrelation) continue;
      bestBlock = block;
      maxCorrelation = correlation;
    }
    return bestBlock;
  }

  #examineCandidate(block: number): Preamble | undefined {
    const end = (block + 1) * samplesPerBlock;
    const result = this.#analyse(block, end);
    if (typeof result === 'string') {
      this.#onReject(result);
      this.#nextBlock = block + fallingEdgeBlocks;
      return undefined;
    }
    // Skip windows that would find this preamble again.
    this.#nextBlock = Math.floor((result.startSample + 2 * fftSize) / samplesPerBlock) + blocksPerWindow;
    return { ...result, startSample: this.#bufferStart + result.startSample };
  }

  #analyse(block: number, end: number): Preamble | RejectReason {
    const received = { iq: this.#iq, dc: this.#autocorrelator.dcOffset(block) };
    if (isCarrier(received, end)) return 'carrier';
    if (lacksQuadrature(this.#iq, end)) return 'without Q';
    if (end + searchSamples > this.#sampleCount) return 'cut';
    return this.#estimator.estimate(received, end, this.#sampleCount, this.#autocorrelator.phaseRotation(block));
  }

  /** Drops all samples and blocks that the window ending with `#nextBlock` does not need. */
  #compact(): void {
    const blockCount = Math.min(this.#nextBlock, this.#autocorrelator.count) - retainedBlocks;
    if (blockCount <= 0) return;
    this.#iq.copyWithin(0, 2 * blockCount * samplesPerBlock, 2 * this.#sampleCount);
    this.#sampleCount -= blockCount * samplesPerBlock;
    this.#bufferStart += blockCount * samplesPerBlock;
    this.#nextBlock -= blockCount;
    this.#autocorrelator.dropFirst(blockCount);
  }
}
