/**
 * Analyses one preamble: start of the long training field, carrier frequency offset, channel response on 52 tones, and
 * SNR. Works on a copy of the few hundred samples around a candidate.
 *
 * An 802.11 preamble has a *short* training field, which is used for detection, followed by a *long* one with two known
 * symbols. The *best window* is the position where the detector's autocorrelation peaked. A *tone* is an OFDM
 * subcarrier.
 */
import {
  fftIndex,
  longGuardSamples,
  longSymbol,
  longTrainingSigns,
  shortPeriod,
  symbolGuardSamples,
  fftSize,
  toFrequencyDomain,
  toTimeDomain,
  usedTones,
} from './preamble.ts';

/**
 * The FFT window starts in the middle of the guard interval, this many samples before the symbol on the strongest path.
 * Weaker paths can then be early or late by the same amount without inter-symbol interference.
 */
const longFftAdvanceSamples = longGuardSamples / 2;
const patternFftAdvanceSamples = symbolGuardSamples / 2;
const patternSymbolSamples = symbolGuardSamples + fftSize;

/**
 * Where the search for the long training field starts, in samples after the autocorrelation peak. The field usually
 * starts 32 to 48 samples after the peak, but noise or a truncated preamble can make it appear earlier.
 */
const searchStartOffset = -4;
/** Samples needed for an estimate without a training pattern. */
export const estimateSamplesMin = searchStartOffset + 3 * fftSize;
/** Samples needed to search for the long field. */
export const searchSamples = searchStartOffset + 2 * fftSize;

/** Minimum SNR of an estimate (3 dB). Pure noise reaches it with a probability of 10⁻⁸. */
const snrMin = 2;
/** Upper limit for the SNR, which would be infinite without noise. */
const snrDbMax = 100;
/**
 * Minimum correlation between neighbouring tones. A real channel with echoes up to 0.8 µs reaches 0.9, or less with
 * noise. Other signals with the same period (a carrier, a short training field) reach about 1/7 by chance.
 */
const smoothnessMin = 0.35;
/**
 * Minimum power ratio between the two long symbols. It rules out the training fields of later standards, which have
 * only one symbol.
 */
const symbolPowerRatioMin = 0.25;

export interface Preamble {
  /** First sample of the first long training symbol on the strongest path. */
  readonly startSample: number;
  /** Phase rotation of the carrier per sample, radians. */
  readonly rotation: number;
  /** The channel response for each of `usedTones`, as alternating real and imaginary parts. */
  readonly csi: Float64Array;
  readonly snrDb: number;
  /** The mean signal power, where 1 is full scale. */
  readonly power: number;
  /**
   * Correlation between the received long field and the one that was sent, 0…1. Strong echoes lower it, so it measures
   * how flat the channel is, not whether this is a frame.
   */
  readonly correlation: number;
  /**
   * How well the symbols after the preamble match the training pattern, from 0 to 1. It is undefined if there is
   * nothing to compare.
   */
  readonly pattern: number | undefined;
}

/**
 * Why no estimate was made: the signal is not a preamble (`other`), its SNR is too low (`weak`), or it is truncated
 * (`cut`).
 */
export type EstimateFailure = 'other' | 'weak' | 'cut';

/** Copies samples from `from` on into `output`, and undoes a phase shift of `radiansPerSample` per sample. */
const derotate = (
  iq: Float32Array,
  from: number,
  output: Float64Array,
  samples: number,
  radiansPerSample: number,
): void => {
  const stepRe = Math.cos(radiansPerSample);
  const stepIm = -Math.sin(radiansPerSample);
  let re = 1;
  let im = 0;
  for (let n = 0; n < samples; n++) {
    const i = iq[2 * (from + n)] ?? 0;
    const q = iq[2 * (from + n) + 1] ?? 0;
    output[2 * n] = i * re - q * im;
    output[2 * n + 1] = i * im + q * re;
    const nextRe = re * stepRe - im * stepIm;
    im = re * stepIm + im * stepRe;
    re = nextRe;
  }
};

/** Returns the complex autocorrelation Σ conj(s[n]) · s[n + lag], and the energy Σ |s[n]|². */
const autocorrelation = (iq: Float32Array | Float64Array, from: number, samples: number, lag: number) => {
  let re = 0;
  let im = 0;
  let energy = 0;
  for (let index = 2 * from; index < 2 * (from + samples); index += 2) {
    const earlyRe = iq[index] ?? 0;
    const earlyIm = iq[index + 1] ?? 0;
    const lateRe = iq[index + 2 * lag] ?? 0;
    const lateIm = iq[index + 2 * lag + 1] ?? 0;
    re += earlyRe * lateRe + earlyIm * lateIm;
    im += earlyRe * lateIm - earlyIm * lateRe;
    energy += earlyRe * earlyRe + earlyIm * earlyIm;
  }
  return { re, im, energy };
};

/** Number of samples used to distinguish a short training field from an unmodulated carrier. */
const carrierTestSamples = 112;
/**
 * A signal counts as a carrier if its correlation at lag 8 is at least this fraction of its correlation at lag 16. For
 * a short field, the ratio is nearly 0.
 */
const carrierRatioMin = 0.85;

/**
 * Whether the signal before `end` is a carrier, such as the DC offset of the receiver. Much faster than a search for
 * the long field.
 */
export const isCarrier = (iq: Float32Array, end: number): boolean => {
  const from = end - carrierTestSamples - shortPeriod;
  const halfPeriod = autocorrelation(iq, from, carrierTestSamples, shortPeriod / 2);
  const fullPeriod = autocorrelation(iq, from, carrierTestSamples, shortPeriod);
  return Math.hypot(halfPeriod.re, halfPeriod.im) > carrierRatioMin * Math.hypot(fullPeriod.re, fullPeriod.im);
};

/** Whether Q is missing. Without Q, the tones on both sides of the carrier overlap and cannot be separated. */
export const lacksQuadrature = (iq: Float32Array, end: number): boolean => {
  for (let index = 2 * (end - carrierTestSamples) + 1; index < 2 * end; index += 2) if (iq[index] !== 0) return false;
  return true;
};

/** Index of the strongest path. */
const strongestPath = (impulseResponse: Float64Array): number => {
  let strongestIndex = 0;
  let maxPower = -1;
  for (let n = 0; n < fftSize; n++) {
    const power = (impulseResponse[2 * n] as number) ** 2 + (impulseResponse[2 * n + 1] as number) ** 2;
    if (power <= maxPower) continue;
    strongestIndex = n;
    maxPower = power;
  }
  return strongestIndex;
};

/** Returns the squared correlation between the known long training symbol and the samples that begin at `from`. */
const correlateWithLongSymbol = (iq: Float64Array, from: number): number => {
  let re = 0;
  let im = 0;
  for (let n = 0; n < 2 * fftSize; n += 2) {
    const expectedRe = longSymbol[n] as number;
    const expectedIm = longSymbol[n + 1] as number;
    const sampleRe = iq[2 * from + n] as number;
    const sampleIm = iq[2 * from + n + 1] as number;
    re += expectedRe * sampleRe + expectedIm * sampleIm;
    im += expectedRe * sampleIm - expectedIm * sampleRe;
  }
  return re * re + im * im;
};

/** 64th roots of unity. If a window begins `n` samples early, root `k · n` corrects the phase of tone `k`. */
const rootsOfUnity = Float64Array.from({ length: 2 * fftSize }, (_, i) => {
  const angle = (2 * Math.PI * (i >> 1)) / fftSize;
  return i % 2 === 0 ? Math.cos(angle) : Math.sin(angle);
});

/** Finds the long training field after a short one, and estimates the channel. Reuses its buffers for a stream. */
export class ChannelEstimator {
  readonly #pattern: readonly Int8Array[];
  readonly #scratch: Float64Array;
  readonly #firstSymbol = new Float64Array(2 * fftSize);
  readonly #secondSymbol = new Float64Array(2 * fftSize);
  /** Length of the training pattern after the long field, in samples. */
  readonly patternSamples: number;

  constructor(pattern: readonly Int8Array[]) {
    this.#pattern = pattern;
    this.patternSamples = pattern.length * patternSymbolSamples;
    this.#scratch = new Float64Array(2 * (longFftAdvanceSamples + 2 * fftSize + this.patternSamples));
  }

  /**
   * @param end end of the best window in the short training field, as an index of `iq`
   * @param samples number of samples in `iq`; at least `searchSamples` after `end`
   * @param radiansPerSample phase rotation per sample, measured in the short field
   */
  estimate(iq: Float32Array, end: number, samples: number, radiansPerSample: number): Preamble | EstimateFailure {
    const start = this.#findLongField(iq, end, radiansPerSample);
    if (start + 2 * fftSize > samples) return 'cut';
    const fineRotation = this.#refineRotation(iq, start, radiansPerSample);
    const followingSymbols = Math.floor((samples - start - 2 * fftSize) / patternSymbolSamples);
    const symbols = Math.min(this.#pattern.length, followingSymbols);
    const sampleCount = longFftAdvanceSamples + 2 * fftSize + patternSymbolSamples * symbols;
    derotate(iq, start - longFftAdvanceSamples, this.#scratch, sampleCount, fineRotation);
    const csi = new Float64Array(2 * usedTones.length);
    const snr = this.#estimateResponse(csi);
    const firstPower = correlateWithLongSymbol(this.#scratch, longFftAdvanceSamples);
    const secondPower = correlateWithLongSymbol(this.#scratch, longFftAdvanceSamples + fftSize);
    if (
      smoothness(csi) < smoothnessMin ||
      Math.min(firstPower, secondPower) < symbolPowerRatioMin * Math.max(firstPower, secondPower)
    )
      return 'other';
    if (snr < snrMin) return 'weak';
    const { energy } = autocorrelation(this.#scratch, longFftAdvanceSamples, 2 * fftSize, 0);
    return {
      startSample: start,
      rotation: fineRotation,
      csi,
      snrDb: Math.min(10 * Math.log10(snr), snrDbMax),
      power: energy / (2 * fftSize),
      correlation: Math.sqrt((firstPower + secondPower) / (energy * fftSize)),
      pattern: symbols > 0 ? this.#matchPattern(csi, symbols) : undefined,
    };
  }

  /**
   * Refines the phase rotation using both long symbols. This is four times as precise, because they are four times as
   * far apart as short symbols.
   */
  #refineRotation(iq: Float32Array, start: number, radiansPerSample: number): number {
    derotate(iq, start - longFftAdvanceSamples, this.#scratch, 2 * fftSize, radiansPerSample);
    const { re, im } = autocorrelation(this.#scratch, 0, fftSize, fftSize);
    return radiansPerSample + Math.atan2(im, re) / fftSize;
  }

  /**
   * Finds the start of the long field. The field has a period of 64 samples, so any window in it contains the whole
   * symbol, cyclically shifted. The strongest path in the impulse response gives the shift.
   */
  #findLongField(iq: Float32Array, end: number, radiansPerSample: number): number {
    derotate(iq, end + searchStartOffset + fftSize, this.#scratch, fftSize, radiansPerSample);
    toFrequencyDomain(this.#firstSymbol, this.#scratch.subarray(0, 2 * fftSize));
    this.#secondSymbol.fill(0);
    for (let i = 0; i < usedTones.length; i++) {
      const index = 2 * fftIndex(usedTones[i] as number);
      this.#secondSymbol[index] = (longTrainingSigns[i] as number) * (this.#firstSymbol[index] as number);
      this.#secondSymbol[index + 1] = (longTrainingSigns[i] as number) * (this.#firstSymbol[index + 1] as number);
    }
    toTimeDomain(this.#firstSymbol, this.#secondSymbol);
    return end + searchStartOffset + strongestPath(this.#firstSymbol);
  }

  /** Least squares estimate: the mean of both symbols, corrected by the signs that were sent. Returns the SNR. */
  #estimateResponse(csi: Float64Array): number {
    toFrequencyDomain(this.#firstSymbol, this.#scratch.subarray(0, 2 * fftSize));
    toFrequencyDomain(this.#secondSymbol, this.#scratch.subarray(2 * fftSize, 4 * fftSize));
    let sum = 0;
    let differencePower = 0;
    for (let i = 0; i < usedTones.length; i++) {
      const tone = usedTones[i] as number;
      const index = 2 * fftIndex(tone);
      const firstRe = this.#firstSymbol[index] as number;
      const firstIm = this.#firstSymbol[index + 1] as number;
      const secondRe = this.#secondSymbol[index] as number;
      const secondIm = this.#secondSymbol[index + 1] as number;
      sum += (firstRe + secondRe) ** 2 + (firstIm + secondIm) ** 2;
      differencePower += (firstRe - secondRe) ** 2 + (firstIm - secondIm) ** 2;
      const rootIndex = 2 * fftIndex((tone * longFftAdvanceSamples) % fftSize);
      const re = rootsOfUnity[rootIndex] as number;
      const im = rootsOfUnity[rootIndex + 1] as number;
      const scale = (longTrainingSigns[i] as number) / 2;
      csi[2 * i] = scale * ((firstRe + secondRe) * re - (firstIm + secondIm) * im);
      csi[2 * i + 1] = scale * ((firstRe + secondRe) * im + (firstIm + secondIm) * re);
    }
    return sum / differencePower - 1;
  }

  /**
   * Returns how well the symbols match the training pattern. Each symbol is compared separately, so that a small
   * carrier offset does not cancel the sum.
   */
  #matchPattern(csi: Float64Array, symbols: number): number {
    let sum = 0;
    let expectedEnergy = 0;
    let receivedEnergy = 0;
    for (let symbol = 0; symbol < symbols; symbol++) {
      const from =
        2 * (longFftAdvanceSamples + 2 * fftSize + patternSymbolSamples * symbol + patternFftAdvanceSamples);
      toFrequencyDomain(this.#firstSymbol, this.#scratch.subarray(from, from + 2 * fftSize));
      let re = 0;
      let im = 0;
      for (let i = 0; i < usedTones.length; i++) {
        const tone = usedTones[i] as number;
        const index = 2 * fftIndex(tone);
        const rootIndex = 2 * fftIndex((tone * patternFftAdvanceSamples) % fftSize);
        const cos = rootsOfUnity[rootIndex] as number;
        const sin = rootsOfUnity[rootIndex + 1] as number;
        const rawRe = this.#firstSymbol[index] as number;
        const rawIm = this.#firstSymbol[index + 1] as number;
        const receivedRe = rawRe * cos - rawIm * sin;
        const receivedIm = rawRe * sin + rawIm * cos;
        const sign = this.#pattern[symbol]?.[i] ?? 0;
        const expectedRe = sign * (csi[2 * i] as number);
        const expectedIm = sign * (csi[2 * i + 1] as number);
        re += expectedRe * receivedRe + expectedIm * receivedIm;
        im += expectedRe * receivedIm - expectedIm * receivedRe;
        expectedEnergy += expectedRe * expectedRe + expectedIm * expectedIm;
        receivedEnergy += receivedRe * receivedRe + receivedIm * receivedIm;
      }
      sum += Math.hypot(re, im);
    }
    return sum / Math.sqrt(expectedEnergy * receivedEnergy);
  }
}

/** Correlation between neighbouring tones, 0…1. */
const smoothness = (csi: Float64Array): number => {
  const { re, im, energy } = autocorrelation(csi, 0, usedTones.length - 1, 1);
  return energy > 0 ? Math.hypot(re, im) / energy : 0;
};
