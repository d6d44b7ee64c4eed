/** Recognises signals that only resemble a preamble, and the damage that a receiver does to a real one. */
import { fftIndex, longTrainingSigns, shortPeriod, usedTones } from './preamble.ts';
import { autocorrelation, derotate, type ReceivedSamples } from './signal.ts';

// ── Carriers and real-valued samples ──

/** Number of samples used to distinguish a short training field from an unmodulated carrier. */
const carrierTestSamples = 112;
/**
 * A signal counts as a carrier if its correlation at lag 8 is at least this fraction of its correlation at lag 16. For
 * a short field, the ratio is nearly 0.
 */
const carrierRatioMin = 0.85;

const carrierScratch = new Float64Array(2 * (carrierTestSamples + shortPeriod));

/** Whether the signal before `end` is a carrier. This test is much faster than a search for the long field. */
export const isCarrier = (received: ReceivedSamples, end: number): boolean => {
  const samples = carrierTestSamples + shortPeriod;
  derotate(received, end - samples, carrierScratch, samples, 0);
  const halfPeriod = autocorrelation(carrierScratch, 0, carrierTestSamples, shortPeriod / 2);
  const fullPeriod = autocorrelation(carrierScratch, 0, carrierTestSamples, shortPeriod);
  return Math.hypot(halfPeriod.re, halfPeriod.im) > carrierRatioMin * Math.hypot(fullPeriod.re, fullPeriod.im);
};

/** Whether Q is missing. Without Q, the tones on both sides of the carrier overlap and cannot be separated. */
export const lacksQuadrature = (iq: Float32Array, end: number): boolean => {
  for (let index = 2 * (end - carrierTestSamples) + 1; index < 2 * end; index += 2) if (iq[index] !== 0) return false;
  return true;
};

// ── Clipping ──

/** A value counts as being at the converter's limit if it is at least this fraction of the largest value. */
const limitTolerance = 0.98;
/** With this fraction of the values at full scale, the distortion is about 20 dB below the signal. */
const clippedFractionMin = 0.04;
/**
 * The same threshold for a limit other than full scale, such as that of a 12-bit converter in 16-bit samples. It is
 * higher, because a weak signal has few distinct values, and reaches its largest one often.
 */
const clippedFractionMinElsewhere = 0.12;
/** The lowest limit that is considered. It is just below the limit of 12 bits in 16-bit samples. */
const limitMin = 0.06;

/** Returns the fraction of the I and Q values that the receiver has clipped, or 0 if the distortion is negligible. */
export const clippedFraction = (iq: Float32Array, from: number, samples: number): number => {
  const end = 2 * (from + samples);
  let limit = 0;
  for (let index = 2 * from; index < end; index++) limit = Math.max(limit, Math.abs(iq[index] as number));
  if (!(limit >= limitMin)) return 0;
  let count = 0;
  for (let index = 2 * from; index < end; index++) if (Math.abs(iq[index] as number) >= limitTolerance * limit) count++;
  const fraction = count / (2 * samples);
  const isFullScale = limit >= limitTolerance && limit <= 1;
  return fraction >= (isFullScale ? clippedFractionMin : clippedFractionMinElsewhere) ? fraction : 0;
};

// ── Large carrier offsets ──

/** The short field repeats every 16 samples, so it cannot distinguish carrier offsets that are four tones apart. */
const ambiguityTones = 4;
/** Every other offset that the samples can represent, in tones. */
const toneShifts = Array.from({ length: 16 }, (_, i) => ambiguityTones * (i - 8)).filter((shift) => shift !== 0);
/** A match this good cannot be a sidelobe of another offset, so the search is skipped. */
const certainMatch = 0.75;
/** The minimum match for a shifted symbol. Noise reaches it once in 400,000 trials. */
const shiftedMatchMin = 0.5;
/** The minimum match for a mirrored symbol. It is above the sidelobes that an ordinary symbol has when mirrored. */
const mirroredMatchMin = 0.65;

/**
 * Returns how well a spectrum matches the long training symbol, from 0 to 1. It compares neighbouring tones, which
 * makes it independent of the timing and nearly independent of the channel.
 * @param direction −1 for a mirrored spectrum
 */
const matchLongSymbol = (spectrum: Float64Array, shift: number, direction: 1 | -1): number => {
  let re = 0;
  let im = 0;
  let energy = 0;
  let previousRe = 0;
  let previousIm = 0;
  for (let i = 0; i < usedTones.length; i++) {
    const index = 2 * fftIndex(direction * (usedTones[i] as number) + shift);
    const toneRe = (longTrainingSigns[i] as number) * (spectrum[index] as number);
    const toneIm = (longTrainingSigns[i] as number) * (spectrum[index + 1] as number);
    re += previousRe * toneRe + previousIm * toneIm;
    im += previousRe * toneIm - previousIm * toneRe;
    energy += toneRe * toneRe + toneIm * toneIm;
    previousRe = toneRe;
    previousIm = toneIm;
  }
  return energy > 0 ? Math.sqrt(re * re + im * im) / energy : 0;
};

/**
 * Returns the part of the carrier offset that the short field cannot measure, in tones. Returns `mirrored` if I and Q
 * have been swapped, because a mirrored symbol can pass for a shifted one.
 * @param spectrum one period of the long field, after the offset measured in the short field has been removed
 */
export const findToneShift = (spectrum: Float64Array): number | 'mirrored' => {
  const unshiftedMatch = matchLongSymbol(spectrum, 0, 1);
  if (unshiftedMatch >= certainMatch) return 0;
  let bestShift = 0;
  let bestMatch = Math.max(unshiftedMatch, shiftedMatchMin);
  for (const shift of toneShifts) {
    const match = matchLongSymbol(spectrum, shift, 1);
    if (match <= bestMatch) continue;
    bestShift = shift;
    bestMatch = match;
  }
  if (bestMatch >= certainMatch) return bestShift;
  const mirroredMatch = Math.max(...[0, ...toneShifts].map((shift) => matchLongSymbol(spectrum, shift, -1)));
  return mirroredMatch > Math.max(bestMatch, mirroredMatchMin) ? 'mirrored' : bestShift;
};
