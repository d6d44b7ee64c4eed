/**
 * Runs the durable-actor simulation for a range of seeds. A single seed also prints its trace.
 *
 * `SEEDS=1-500 npm run test:long -- --mode built durableSimulation`
 */
import { expect, onTestFinished, test } from 'vitest';
import { simulateBugs } from '../support/durable/simulation/bugs/simulate.ts';
import { simulateDeployments } from '../support/durable/simulation/deployments/simulate.ts';
import { simulate } from '../support/durable/simulation/simulate.ts';
import { simulateDeliveryLog } from '../support/storage/deliveryLogSimulation.ts';
import { simulateLease } from '../support/storage/leaseSimulation.ts';
import { simulateLinks } from '../support/storage/linkSimulation.ts';
import { simulateYear } from '../support/storage/yearSimulation.ts';
import { scaled } from './scale.ts';

const [first = 1, last = first] = (process.env.SEEDS ?? `1-${scaled(250)}`).split('-').map(Number);
const seedsPerTest = 250;
const starts = Array.from({ length: 1 + (last - first) / seedsPerTest }, (_, index) => first + index * seedsPerTest);

type Workload = (seed: number, onTrace?: (line: string) => void) => Promise<readonly string[]>;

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

test.each(starts)('the bank stays safe under faults and recovers, from seed %i', (start) =>
  expectNoViolations(async (...run) => (await simulate(...run)).violations, start),
);

test.each(starts)("a bug in an actor's code neither loses nor repeats work, from seed %i", (start) =>
  expectNoViolations(simulateBugs, start),
);

test.each(starts)('deployments change nothing but timing, from seed %i', (start) =>
  expectNoViolations(simulateDeployments, start),
);

test.each(starts)('a lease has one holder, which stops writing when idle, from seed %i', (start) =>
  expectNoViolations(simulateLease, start),
);

test.each(starts)('ownership settles and snapshots are fresh whichever link fails, from seed %i', (start) =>
  expectNoViolations(simulateLinks, start),
);

test.each(starts)('overlapping operations keep the delivery log intact, from seed %i', (start) =>
  expectNoViolations(simulateDeliveryLog, start),
);

test.each(starts)('a year of weekly deployments leaves no garbage, from seed %i', (start) =>
  expectNoViolations(simulateYear, start),
);
