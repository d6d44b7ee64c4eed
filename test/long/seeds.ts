/** Runs a simulation for the seeds that `SEEDS=first-last` selects. A single seed also prints its trace. */
import { expect, onTestFinished } from 'vitest';
import { scaled } from './scale.ts';

const seedsPerTest = 250;

type Workload = (seed: number, onTrace?: (line: string) => void) => Promise<readonly string[]>;

/** Returns the first seed of each test, and a function that runs one test's seeds. */
export const selectSeeds = (defaultCount: number) => {
  const [first = 1, last = first] = (process.env.SEEDS ?? `1-${scaled(defaultCount)}`).split('-').map(Number);
  const starts = Array.from({ length: 1 + (last - first) / seedsPerTest }, (_, index) => first + index * seedsPerTest);
  const expectNoViolations = async (workload: Workload, start: number): Promise<void> => {
    // Faults create thousands of errors, and only a single seed needs their stack traces.
    const { stackTraceLimit } = Error;
    if (first !== last) Error.stackTraceLimit = 0;
    onTestFinished(() => void Object.assign(Error, { stackTraceLimit }));
    const trace: string[] = [];
    for (let seed = start; seed <= Math.min(last, start + seedsPerTest - 1); seed++) {
      const onTrace = first === last ? (line: string) => trace.push(line) : undefined;
      const violations = await workload(seed, onTrace).catch((error: Error) => [error.stack]);
      expect.soft(violations, `seed ${seed}`).toEqual([]);
    }
    if (trace.length > 0) process.stdout.write(`${trace.join('\n')}\n`);
  };
  return { starts, expectNoViolations };
};
