/**
 * Runs the change feed's simulation for a range of seeds. A single seed also prints its trace.
 *
 * `SEEDS=1-500 npm run test:long -- --mode built long/changeFeed.test -t broker`
 */
import { describe, test } from 'vitest';
import { feedStores, simulate } from '../support/durable/feed/simulate.ts';
import { selectSeeds } from './seeds.ts';

const { starts, expectNoViolations } = selectSeeds(2_000);

describe.each(feedStores)('on %s', (kind) => {
  test.each(starts)("a consumer's table follows the store through faults and restores, from seed %i", (start) =>
    expectNoViolations(async (...run) => (await simulate(kind, ...run)).violations, start),
  );
});
