/**
 * Phase sanitisation: removes the receiver's timing offset (a linear slope across tones) and its oscillator phase (a
 * constant). The remaining phase describes the channel.
 */
import type { CsiFrame } from '../ports.ts';
import { measuredTones } from './measured.ts';

interface ToneValue {
  readonly tone: number;
  readonly real: number;
  readonly imaginary: number;
}

/** Median distance between neighbouring tones: an Intel 5300 measures every second or fourth tone. */
const medianToneSpacing = (steps: readonly number[]): number => {
  const sorted = steps.toSorted((a, b) => a - b);
  return sorted[sorted.length >> 1] ?? 1;
};

/** Phase step from tone to tone, radians, averaged over all neighbours and weighted by their strength. */
const estimatePhaseSlope = (tones: readonly ToneValue[]): number => {
  const steps = tones.slice(1).map(({ tone }, i) => tone - (tones[i]?.tone ?? 0));
  const step = medianToneSpacing(steps);
  let real = 0;
  let imaginary = 0;
  for (const [i, { real: re, imaginary: im }] of tones.slice(1).entries()) {
    const { real: previousRe, imaginary: previousIm } = tones[i] ?? { real: 0, imaginary: 0 };
    if (steps[i] !== step) continue;
    real += previousRe * re + previousIm * im;
    imaginary += previousRe * im - previousIm * re;
  }
  return step === 0 ? 0 : Math.atan2(imaginary, real) / step;
};

const residualPhase = ({ tone, real, imaginary }: ToneValue, slope: number, offset: number): number => {
  const angle = Math.atan2(imaginary, real) - slope * tone - offset;
  return angle - 2 * Math.PI * Math.round(angle / (2 * Math.PI));
};

const estimatePhaseOffset = (tones: readonly ToneValue[], slope: number): number => {
  let realSum = 0;
  let imaginarySum = 0;
  for (const { tone, real, imaginary } of tones) {
    const cos = Math.cos(slope * tone);
    const sin = Math.sin(slope * tone);
    realSum += real * cos + imaginary * sin;
    imaginarySum += imaginary * cos - real * sin;
  }
  return Math.atan2(imaginarySum, realSum);
};

/** Returns the residual slope after the coarse estimate, from a weighted least-squares fit. */
const residualSlope = (tones: readonly ToneValue[], slope: number): number => {
  const offset = estimatePhaseOffset(tones, slope);
  let weight = 0;
  let sumTone = 0;
  let sumPhase = 0;
  let sumSquare = 0;
  let sumProduct = 0;
  for (const point of tones) {
    const power = point.real ** 2 + point.imaginary ** 2;
    const phase = residualPhase(point, slope, offset);
    weight += power;
    sumTone += power * point.tone;
    sumPhase += power * phase;
    sumSquare += power * point.tone ** 2;
    sumProduct += power * point.tone * phase;
  }
  const determinant = weight * sumSquare - sumTone ** 2;
  return determinant === 0 ? 0 : (weight * sumProduct - sumTone * sumPhase) / determinant;
};

/** Returns the values of a frame, rotated so that their phases have zero slope and zero mean. */
export const sanitisePhases = (frame: CsiFrame): Float64Array => {
  const { csi, tones } = frame;
  const measuredMask = measuredTones(frame);
  const correctedCsi = Float64Array.from(csi);
  for (let pairStart = 0; pairStart < csi.length / 2; pairStart += tones.length) {
    const pairTones = Array.from(tones, (tone, i) => {
      const index = pairStart + i;
      return { index, tone, real: csi[2 * index] ?? 0, imaginary: csi[2 * index + 1] ?? 0 };
    });
    const usedTones = pairTones
      .filter(({ index }) => measuredMask[index - pairStart] === 1)
      .sort((a, b) => a.tone - b.tone);
    const coarseSlope = estimatePhaseSlope(usedTones);
    const slope = coarseSlope + residualSlope(usedTones, coarseSlope);
    const offset = estimatePhaseOffset(usedTones, slope);
    for (const { index, tone, real, imaginary } of pairTones) {
      const cos = Math.cos(slope * tone + offset);
      const sin = Math.sin(slope * tone + offset);
      correctedCsi[2 * index] = real * cos + imaginary * sin;
      correctedCsi[2 * index + 1] = imaginary * cos - real * sin;
    }
  }
  return correctedCsi;
};
