/**
 * Converts between cluster time and epochs, which are numbered intervals of equal length. Epoch 0 starts at
 * `genesisMs`.
 */

/** The two values that determine when every epoch starts. */
interface EpochSchedule {
  readonly genesisMs: number;
  readonly epochDurationMs: number;
}

/** Returns the epoch that contains a cluster time, or 0 for a time before genesis. */
export const epochAt = (clusterMs: number, { genesisMs, epochDurationMs }: EpochSchedule): number =>
  Math.max(0, Math.floor((clusterMs - genesisMs) / epochDurationMs));

export const epochStart = (epoch: number, { genesisMs, epochDurationMs }: EpochSchedule): number =>
  genesisMs + epoch * epochDurationMs;

/** Returns the epochs that are accepted during `epoch`: the epoch itself and its non-negative neighbours. */
export const epochsAround = (epoch: number, tolerance: number): number[] => {
  const first = Math.max(0, epoch - tolerance);
  return Array.from({ length: epoch + tolerance - first + 1 }, (_, i) => first + i);
};
