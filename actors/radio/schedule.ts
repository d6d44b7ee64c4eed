/** The schedule of measurement windows, the intervals of cluster time in which all nodes measure their radio channels. */
import type { MeasurementWindow } from '../../machines/sampler.ts';

/** Each epoch has several windows, so that it still gets a measurement if one of them fails. */
const windowsPerEpoch = 5;

interface EpochSchedule {
  readonly genesisMs: number;
  readonly epochDurationMs: number;
}

interface MeasurementPlan {
  readonly measurementWindowMs: number;
  readonly pilotPlan: { readonly frameDurationMs: number };
}

/** Returns the time between window starts in ms. It is a whole number of frames, and at least one window long. */
export const windowSpacingMs = (
  { measurementWindowMs, pilotPlan }: MeasurementPlan,
  epochDurationMs: number,
): number => {
  const minSpacingMs = Math.max(measurementWindowMs, epochDurationMs / windowsPerEpoch);
  return Math.ceil(minSpacingMs / pilotPlan.frameDurationMs) * pilotPlan.frameDurationMs;
};

/** Returns the first window that begins at or after `clusterMs` and ends within its epoch. */
export const nextWindow = (clusterMs: number, plan: MeasurementPlan, schedule: EpochSchedule): MeasurementWindow => {
  const { genesisMs, epochDurationMs } = schedule;
  const spacingMs = windowSpacingMs(plan, epochDurationMs);
  const epoch = Math.max(0, Math.floor((clusterMs - genesisMs) / epochDurationMs));
  const epochStartMs = genesisMs + epoch * epochDurationMs;
  const window = Math.max(0, Math.ceil((clusterMs - epochStartMs) / spacingMs));
  const startMs = epochStartMs + window * spacingMs;
  const endMs = startMs + plan.measurementWindowMs;
  const fitsInEpoch = window === 0 || endMs <= epochStartMs + epochDurationMs;
  if (fitsInEpoch) return { epoch, window, startMs, endMs };
  const nextEpochStartMs = epochStartMs + epochDurationMs;
  return { epoch: epoch + 1, window: 0, startMs: nextEpochStartMs, endMs: nextEpochStartMs + plan.measurementWindowMs };
};
