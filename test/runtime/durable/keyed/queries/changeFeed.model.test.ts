/**
 * Checks the change feed's invariants in generated histories with faults, deployments and restores.
 * `test/long/changeFeed.test.ts` runs more seeds, and prints the trace of a single one.
 */
import { describe, expect, test } from 'vitest';
import { feedStores, simulate } from '../../../../support/durable/feed/simulate.ts';

const seeds = Array.from({ length: 10 }, (_, index) => index + 1);
const quickCount = 2;

describe.each(feedStores)('on %s', (kind) => {
  const name = "a consumer's table follows the store through faults and restores, with seed %i";
  const check = async (seed: number) => expect((await simulate(kind, seed)).violations).toEqual([]);
  test.each(seeds.slice(0, quickCount))(name, check);
  test.each(seeds.slice(quickCount))(name, { tags: 'slow' }, check);
});
