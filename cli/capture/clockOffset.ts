/** Estimates the clock offset between two recordings of one link, by cross-correlating their amplitudes. */
import type { ReceivedFrame } from './recording.ts';

/** The maximum clock offset between two recordings. */
const shiftSecondsMax = 5;
/** The step size of the search for the clock offset. */
const shiftStepSeconds = 0.05;
/** How many seconds of the recordings are compared. A longer span would be slower but no more accurate. */
const correlationSpanSeconds = 60;
/** Minimum number of time steps that both recordings have. A few steps can correlate well by chance. */
const commonStepsMin = 20;
/** Minimum correlation of a peak. */
const peakCorrelationMin = 0.3;
/** Shifts that are at least this far from the best one are its rivals, rather than part of its peak. */
const peakWidthSeconds = 1;
/** A peak is clear if its mismatch (1 − correlation) is at most this fraction of that of its best rival. */
const peakMismatchRatioMax = 0.7;

type Series = ReadonlyMap<number, Float64Array>;

/** Returns the amplitudes per time step with their mean removed, which leaves only the variation. */
export const amplitudeDeviations = async (
  frames: AsyncIterable<ReceivedFrame>,
  startSeconds: number,
): Promise<Series> => {
  const series = new Map<number, Float64Array>();
  for await (const { seconds, values } of frames) {
    if (seconds >= startSeconds + correlationSpanSeconds) break;
    if (seconds >= startSeconds - shiftSecondsMax)
      series.set(Math.round((seconds - startSeconds) / shiftStepSeconds), values);
  }
  const steps = [...series.values()];
  const mean = Float64Array.from(
    steps[0] ?? [],
    (_, i) => steps.reduce((sum, values) => sum + (values[i] ?? 0), 0) / steps.length,
  );
  return new Map([...series].map(([step, values]) => [step, values.map((value, i) => value - (mean[i] ?? 0))]));
};

/** Returns the normalised cross-correlation of two series when `b` is shifted by `shift` time steps. */
const correlation = (a: Series, b: Series, shift: number): number => {
  let dotProduct = 0;
  let energyA = 0;
  let energyB = 0;
  let commonSteps = 0;
  for (const [step, values] of a) {
    const shiftedValues = b.get(step + shift);
    if (shiftedValues === undefined) continue;
    commonSteps++;
    for (let i = 0; i < Math.min(values.length, shiftedValues.length); i++) {
      dotProduct += (values[i] ?? 0) * (shiftedValues[i] ?? 0);
      energyA += (values[i] ?? 0) ** 2;
      energyB += (shiftedValues[i] ?? 0) ** 2;
    }
  }
  return commonSteps < commonStepsMin || energyA * energyB === 0 ? 0 : dotProduct / Math.sqrt(energyA * energyB);
};

/**
 * Returns the lag of the second recording in seconds, or undefined if the correlation has no clear peak. In a room with
 * little movement, every shift fits about equally well.
 */
export const estimateLag = (a: Series, b: Series): number | undefined => {
  const steps = Math.round(shiftSecondsMax / shiftStepSeconds);
  const peakSteps = Math.round(peakWidthSeconds / shiftStepSeconds);
  // The search extends beyond the largest offset, so that a slope at its edge is not mistaken for a peak.
  const shifts = Array.from({ length: 2 * (steps + peakSteps) + 1 }, (_, i) => i - steps - peakSteps);
  const candidates = shifts.map((shift) => ({ shift, score: correlation(a, b, shift) }));
  const [best] = candidates.sort((x, y) => y.score - x.score);
  if (best === undefined || best.score < peakCorrelationMin || Math.abs(best.shift) > steps) return undefined;
  const rival = candidates.find(({ shift }) => Math.abs(shift - best.shift) >= peakSteps);
  const isClear = 1 - best.score < peakMismatchRatioMax * (1 - (rival?.score ?? 0));
  return isClear ? best.shift * shiftStepSeconds : undefined;
};
