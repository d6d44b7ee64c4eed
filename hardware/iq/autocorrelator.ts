/**
 * Autocorrelation with a lag of 16 samples (Schmidl & Cox 1997), which is high in the short training field and low in
 * noise and data. Sums are computed per *block* of 16 samples, and a *window* adds up eight blocks. Unlike a sliding
 * sum, this cannot drift after a strong signal or get stuck at NaN.
 *
 * Each window's mean is subtracted, so that a receiver's DC offset neither looks like a preamble nor hides one.
 */
import { shortPeriod } from './preamble.ts';
import type { Complex } from './signal.ts';

export const samplesPerBlock = shortPeriod;
/**
 * Number of blocks in a correlation window. The short training field spans at least nine whole blocks, and each block
 * is correlated with its predecessor, which gives eight pairs.
 */
export const blocksPerWindow = 8;
const samplesPerWindow = samplesPerBlock * blocksPerWindow;

/** Number of blocks from which the DC offset is estimated: a window, and 512 samples before it. */
export const dcBlocks = blocksPerWindow + 32;
/** Blocks that are 30 dB weaker than a preamble count as equally quiet. */
const quietPowerRatio = 1e-3;
/** A window whose variation is this small relative to its mean is constant, apart from rounding errors. */
const variationMin = 1e-9;

/** Offsets of the values that are stored for each block. */
const correlationRe = 0;
const correlationIm = 1;
const energy = 2;
const sumRe = 3;
const sumIm = 4;
const valuesPerBlock = 5;

export class BlockAutocorrelator {
  readonly #sums: Float64Array;
  #count = 0;
  /** The complex correlation of the window that `squaredCorrelation` has examined last. */
  readonly #lastCorrelation = new Float64Array(2);

  /** @param capacity the maximum number of blocks */
  constructor(capacity: number) {
    this.#sums = new Float64Array(valuesPerBlock * capacity);
  }

  get count(): number {
    return this.#count;
  }

  /** Computes the sums for all complete blocks in the first `samples` complex samples. */
  measure(iq: Float32Array, samples: number): void {
    const sums = this.#sums;
    const completeBlocks = Math.floor(samples / samplesPerBlock);
    for (let block = this.#count; block < completeBlocks; block++) {
      const from = 2 * samplesPerBlock * block;
      let re = 0;
      let im = 0;
      let power = 0;
      let sumI = 0;
      let sumQ = 0;
      // The first block has no predecessor. It is compared with itself, and no window begins there.
      const lag = block === 0 ? 0 : 2 * samplesPerBlock;
      const end = from + 2 * samplesPerBlock;
      // This loop runs for every sample. With `| 0`, V8 omits the overflow check of each index.
      for (let index = from; index < end; index = (index + 2) | 0) {
        const i = iq[index] as number;
        const q = iq[(index + 1) | 0] as number;
        const previousI = iq[(index - lag) | 0] as number;
        const previousQ = iq[(index - lag + 1) | 0] as number;
        re += previousI * i + previousQ * q;
        im += previousI * q - previousQ * i;
        power += i * i + q * q;
        sumI += i;
        sumQ += q;
      }
      const offset = valuesPerBlock * block;
      sums[offset + correlationRe] = re;
      sums[offset + correlationIm] = im;
      sums[offset + energy] = power;
      sums[offset + sumRe] = sumI;
      sums[offset + sumIm] = sumQ;
    }
    this.#count = completeBlocks;
  }

  /** Squared correlation of the window that ends with `block`, 0…1. */
  squaredCorrelation(block: number): number {
    const sums = this.#sums;
    const before = valuesPerBlock * (block - blocksPerWindow);
    const last = valuesPerBlock * block;
    let re = 0;
    let im = 0;
    let power = 0;
    let sumI = 0;
    let sumQ = 0;
    for (let offset = before + valuesPerBlock; offset <= last; offset += valuesPerBlock) {
      re += sums[offset + correlationRe] as number;
      im += sums[offset + correlationIm] as number;
      power += sums[offset + energy] as number;
      sumI += sums[offset + sumRe] as number;
      sumQ += sums[offset + sumIm] as number;
    }
    const laggedPower = power - (sums[last + energy] as number) + (sums[before + energy] as number);
    const laggedI = sumI - (sums[last + sumRe] as number) + (sums[before + sumRe] as number);
    const laggedQ = sumQ - (sums[last + sumIm] as number) + (sums[before + sumIm] as number);
    re -= (laggedI * sumI + laggedQ * sumQ) / samplesPerWindow;
    im -= (laggedI * sumQ - laggedQ * sumI) / samplesPerWindow;
    const variation = power - (sumI * sumI + sumQ * sumQ) / samplesPerWindow;
    const laggedVariation = laggedPower - (laggedI * laggedI + laggedQ * laggedQ) / samplesPerWindow;
    this.#lastCorrelation[0] = re;
    this.#lastCorrelation[1] = im;
    const isVarying = variation > variationMin * power && laggedVariation > variationMin * laggedPower;
    return isVarying ? (re * re + im * im) / (variation * laggedVariation) : 0;
  }

  /** Phase rotation per sample in the window that ends with `block`, radians. */
  phaseRotation(block: number): number {
    this.squaredCorrelation(block);
    return Math.atan2(this.#lastCorrelation[1] as number, this.#lastCorrelation[0] as number) / shortPeriod;
  }

  /**
   * Estimates the DC offset at the window that ends with `block`. Blocks are weighted by their inverse variance, so the
   * silence before a preamble decides if there is any. A preamble has no mean of its own only while its carrier offset
   * is small. The estimate is local, because the offset changes with the receiver's gain.
   */
  dcOffset(block: number): Complex {
    const varianceMin = quietPowerRatio * this.#variance(block);
    let re = 0;
    let im = 0;
    let totalWeight = 0;
    for (let index = Math.max(0, block - dcBlocks + 1); index <= block; index++) {
      const weight = 1 / (this.#variance(index) + varianceMin);
      if (!(weight > 0 && Number.isFinite(weight))) continue;
      re += weight * (this.#sums[valuesPerBlock * index + sumRe] as number);
      im += weight * (this.#sums[valuesPerBlock * index + sumIm] as number);
      totalWeight += weight * samplesPerBlock;
    }
    return totalWeight > 0 ? { re: re / totalWeight, im: im / totalWeight } : { re: 0, im: 0 };
  }

  #variance(block: number): number {
    const offset = valuesPerBlock * block;
    const meanEnergy = (this.#sums[offset + sumRe] as number) ** 2 + (this.#sums[offset + sumIm] as number) ** 2;
    return Math.max(0, (this.#sums[offset + energy] as number) - meanEnergy / samplesPerBlock);
  }

  /** Removes the first `blockCount` blocks. */
  dropFirst(blockCount: number): void {
    this.#sums.copyWithin(0, valuesPerBlock * blockCount, valuesPerBlock * this.#count);
    this.#count -= blockCount;
  }

  clear(): void {
    this.#count = 0;
  }
}
