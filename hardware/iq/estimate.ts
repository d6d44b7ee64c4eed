/**
 * Analyses one preamble: start of the long training field, carrier frequency offset, channel response on 52 tones, and
 * SNR. Works on a copy of the few hundred samples around a candidate.
 *
 * An 802.11 preamble has a *short* training field, which is used for detection, followed by a *long* one with two known
 * symbols. The *best window* is the position where the detector's autocorrelation peaked. A *tone* is an OFDM
 * subcarrier.
 */
import { clippedFraction, findToneShift } from './impairments.ts';
import {
  fftIndex,
  fftSize,
  longGuardSamples,
  longSymbol,
  longTrainingSigns,
  signatureBytes,
  signatureSymbols,
  symbolGuardSamples,
  toFrequencyDomain,
  toTimeDomain,
  usedTones,
} from './preamble.ts';
import { autocorrelation, type Complex, derotate, type ReceivedSamples } from './signal.ts';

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
/**
 * A pilot has a signature if the symbols after the training pattern reach this fraction of the pattern's level. At the
 * lowest usable SNR, noise alone reaches about 0.45.
 */
const signatureLevelMin = 0.65;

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
  /**
   * The bits of the symbols after the training pattern. It is undefined if silence follows the pattern, and empty if
   * the samples end there.
   */
  readonly signature: Uint8Array | undefined;
  /** The fraction of the long field's values that the receiver has clipped, or 0 if clipping is negligible. */
  readonly clipped: number;
}

/** A clean pilot reaches this fraction of the pattern match that its SNR allows. */
const cleanMatchRatioMin = 0.95;

/**
 * Whether a preamble is one of the cluster's pilots, with no damage other than noise. This proves that the samples are
 * decoded correctly. A mere match does not, because a pilot partly survives if I and Q are one sample apart.
 */
export const isCleanPilot = ({ pattern = 0, snrDb }: Preamble): boolean => {
  // The channel estimate averages two symbols, so a pattern symbol has twice its noise.
  const noise = 10 ** (-snrDb / 10);
  return pattern >= cleanMatchRatioMin / Math.sqrt((1 + noise) * (1 + 2 * noise));
};

/**
 * Why no estimate was made: the signal is not a preamble (`other`), its SNR is too low (`weak`), it is truncated
 * (`cut`), or its spectrum is mirrored.
 */
export type EstimateFailure = 'other' | 'weak' | 'cut' | 'I and Q swapped';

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
  /** The result of `#demodulate`, for each of `usedTones`. */
  readonly #softBits = new Float64Array(2 * usedTones.length);
  /** Number of symbols that follow the long field in a pilot with a signature. */
  readonly #pilotSymbols: number;
  /** Length of those symbols in samples. */
  readonly patternSamples: number;

  constructor(pattern: readonly Int8Array[]) {
    this.#pattern = pattern;
    this.#pilotSymbols = pattern.length === 0 ? 0 : pattern.length + signatureSymbols;
    this.patternSamples = this.#pilotSymbols * patternSymbolSamples;
    this.#scratch = new Float64Array(2 * (longFftAdvanceSamples + 2 * fftSize + this.patternSamples));
  }

  /**
   * @param end end of the best window in the short training field, as a sample index
   * @param samples number of valid samples; at least `searchSamples` after `end`
   * @param shortFieldRotation phase rotation per sample, measured in the short field
   */
  estimate(
    received: ReceivedSamples,
    end: number,
    samples: number,
    shortFieldRotation: number,
  ): Preamble | EstimateFailure {
    const longField = this.#findLongField(received, end, shortFieldRotation);
    if (longField === 'mirrored') return 'I and Q swapped';
    const { start, toneShift } = longField;
    if (start + 2 * fftSize > samples) return 'cut';
    const coarseRotation = shortFieldRotation + (2 * Math.PI * toneShift) / fftSize;
    const fineRotation = this.#refineRotation(received, start, coarseRotation);
    const followingSymbols = Math.floor((samples - start - 2 * fftSize) / patternSymbolSamples);
    const symbols = Math.min(this.#pilotSymbols, followingSymbols);
    const sampleCount = longFftAdvanceSamples + 2 * fftSize + patternSymbolSamples * symbols;
    derotate(received, start - longFftAdvanceSamples, this.#scratch, sampleCount, fineRotation);
    const csi = new Float64Array(2 * usedTones.length);
    const snr = this.#estimateResponse(csi);
    const firstPower = correlateWithLongSymbol(this.#scratch, longFftAdvanceSamples);
    const secondPower = correlateWithLongSymbol(this.#scratch, longFftAdvanceSamples + fftSize);
    if (smoothness(csi) < smoothnessMin) return 'other';
    if (Math.min(firstPower, secondPower) < symbolPowerRatioMin * Math.max(firstPower, secondPower)) return 'other';
    if (snr < snrMin) return 'weak';
    const { energy } = autocorrelation(this.#scratch, longFftAdvanceSamples, 2 * fftSize, 0);
    return {
      startSample: start,
      rotation: fineRotation,
      csi,
      snrDb: Math.min(10 * Math.log10(snr), snrDbMax),
      power: energy / (2 * fftSize),
      correlation: Math.sqrt((firstPower + secondPower) / (energy * fftSize)),
      clipped: clippedFraction(received.iq, start, 2 * fftSize),
      ...this.#readPilotSymbols(csi, symbols),
    };
  }

  /**
   * Refines the phase rotation using both long symbols. This is four times as precise, because they are four times as
   * far apart as short symbols.
   */
  #refineRotation(received: ReceivedSamples, start: number, radiansPerSample: number): number {
    derotate(received, start - longFftAdvanceSamples, this.#scratch, 2 * fftSize, radiansPerSample);
    const { re, im } = autocorrelation(this.#scratch, 0, fftSize, fftSize);
    return radiansPerSample + Math.atan2(im, re) / fftSize;
  }

  /**
   * Finds the start of the long field. The field has a period of 64 samples, so any window in it contains the whole
   * symbol, cyclically shifted. The strongest path in the impulse response gives the shift. Also returns the
   * remaining carrier offset in tones.
   */
  #findLongField(received: ReceivedSamples, end: number, radiansPerSample: number) {
    const spectrum = this.#firstSymbol;
    derotate(received, end + searchStartOffset + fftSize, this.#scratch, fftSize, radiansPerSample);
    toFrequencyDomain(spectrum, this.#scratch.subarray(0, 2 * fftSize));
    const toneShift = findToneShift(spectrum);
    if (toneShift === 'mirrored') return toneShift;
    this.#secondSymbol.fill(0);
    for (let i = 0; i < usedTones.length; i++) {
      const index = 2 * fftIndex(usedTones[i] as number);
      const shiftedIndex = 2 * fftIndex((usedTones[i] as number) + toneShift);
      this.#secondSymbol[index] = (longTrainingSigns[i] as number) * (spectrum[shiftedIndex] as number);
      this.#secondSymbol[index + 1] = (longTrainingSigns[i] as number) * (spectrum[shiftedIndex + 1] as number);
    }
    toTimeDomain(this.#firstSymbol, this.#secondSymbol);
    return { start: end + searchStartOffset + strongestPath(this.#firstSymbol), toneShift };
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
   * Compares the symbols after the preamble with the training pattern, and reads the signature. Each symbol is compared
   * separately, so that a small carrier offset does not cancel the sum.
   */
  #readPilotSymbols(csi: Float64Array, symbols: number): Pick<Preamble, 'pattern' | 'signature'> {
    if (symbols === 0) return { pattern: undefined, signature: undefined };
    const patternSymbols = Math.min(symbols, this.#pattern.length);
    let sum = 0;
    let receivedEnergy = 0;
    let re = 0;
    let im = 0;
    for (let symbol = 0; symbol < patternSymbols; symbol++) {
      receivedEnergy += this.#demodulate(csi, symbol);
      const signs = this.#pattern[symbol] as Int8Array;
      re = 0;
      im = 0;
      for (let i = 0; i < usedTones.length; i++) {
        re += (signs[i] as number) * (this.#softBits[2 * i] as number);
        im += (signs[i] as number) * (this.#softBits[2 * i + 1] as number);
      }
      sum += Math.hypot(re, im);
    }
    const expectedEnergy = patternSymbols * autocorrelation(csi, 0, usedTones.length, 0).energy;
    return {
      pattern: sum / Math.sqrt(expectedEnergy * receivedEnergy),
      signature: symbols < this.#pilotSymbols ? new Uint8Array() : this.#readSignature(csi, { re, im }),
    };
  }

  /** @param reference the correlation of the last pattern symbol, which gives the expected phase and level */
  #readSignature(csi: Float64Array, reference: Complex): Uint8Array | undefined {
    const bits = new Uint8Array(signatureBytes);
    let level = 0;
    for (let symbol = 0; symbol < signatureSymbols; symbol++) {
      this.#demodulate(csi, this.#pattern.length + symbol);
      for (let i = 0; i < usedTones.length; i++) {
        const value =
          reference.re * (this.#softBits[2 * i] as number) + reference.im * (this.#softBits[2 * i + 1] as number);
        const bit = symbol * usedTones.length + i;
        if (value < 0) bits[bit >> 3] = (bits[bit >> 3] as number) | (0x80 >> (bit & 7));
        level += Math.abs(value) / signatureSymbols;
      }
    }
    return level >= signatureLevelMin * (reference.re ** 2 + reference.im ** 2) ? bits : undefined;
  }

  /**
   * Multiplies each tone of a symbol after the long field by the conjugate of the channel, and stores the products in
   * `#softBits`. Returns the energy of the symbol.
   */
  #demodulate(csi: Float64Array, symbol: number): number {
    const from = 2 * (longFftAdvanceSamples + 2 * fftSize + patternSymbolSamples * symbol + patternFftAdvanceSamples);
    toFrequencyDomain(this.#firstSymbol, this.#scratch.subarray(from, from + 2 * fftSize));
    let energy = 0;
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
      const channelRe = csi[2 * i] as number;
      const channelIm = csi[2 * i + 1] as number;
      this.#softBits[2 * i] = channelRe * receivedRe + channelIm * receivedIm;
      this.#softBits[2 * i + 1] = channelRe * receivedIm - channelIm * receivedRe;
      energy += receivedRe * receivedRe + receivedIm * receivedIm;
    }
    return energy;
  }
}

/** Correlation between neighbouring tones, 0…1. */
const smoothness = (csi: Float64Array): number => {
  const { re, im, energy } = autocorrelation(csi, 0, usedTones.length - 1, 1);
  return energy > 0 ? Math.hypot(re, im) / energy : 0;
};
