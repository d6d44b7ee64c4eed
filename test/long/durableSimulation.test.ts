/**
 * Runs the durable-actor simulation for a range of seeds. A single seed also prints its trace.
 *
 * `SEEDS=1-500 npm run test:long -- --mode built durableSimulation`
 */
import { test } from 'vitest';
import { simulateBugs } from '../support/durable/simulation/bugs/simulate.ts';
import { simulateDeployments } from '../support/durable/simulation/deployments/simulate.ts';
import { simulate } from '../support/durable/simulation/simulate.ts';
import { simulateDeliveryLog } from '../support/storage/deliveryLogSimulation.ts';
import { simulateLease } from '../support/storage/leaseSimulation.ts';
import { simulateLinks } from '../support/storage/linkSimulation.ts';
import { simulateYear } from '../support/storage/yearSimulation.ts';
import { selectSeeds } from './seeds.ts';

const { starts, expectNoViolations } = selectSeeds(250);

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
