/**
 * The workload of the pool benchmark. It is a fixed amount of computation, so a busy machine slows all implementations
 * equally.
 */
import { createHash } from 'node:crypto';

export const compute = (rounds: number): string => {
  let digest = '';
  for (let round = 0; round < rounds; round++) digest = createHash('sha256').update(digest).digest('hex');
  return digest;
};

const trials = 20;
const roundsPerTrial = 2_000;

/** Returns the number of rounds that take one millisecond on this machine, based on the fastest of several trials. */
export const calibrateRoundsPerMs = (): number => {
  const durationsMs = Array.from({ length: trials }, () => {
    const startMs = performance.now();
    compute(roundsPerTrial);
    return performance.now() - startMs;
  });
  return Math.max(1, Math.round(roundsPerTrial / Math.min(...durationsMs)));
};

export default compute;
