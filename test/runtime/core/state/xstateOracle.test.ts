/** Generated machines behave as on plain XState, although Isochron restarts after every step. test/long has more. */
// @module-tag slow
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { openStore } from '../../../../storage/sqlite/store.ts';
import { compareWithXState, muteWarnings } from '../../../support/durable/xstateOracle.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

beforeEach(muteWarnings);

const seedsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => first + index);

const batchSize = 20;
const firstSeeds = seedsFrom(0, 10).map((batch) => batch * batchSize);

test.each(firstSeeds)(
  '20 machines from seed %i agree with plain XState as durable actors, keyed actors and singletons',
  async (firstSeed) => {
    let steps = 0;
    for (const seed of seedsFrom(firstSeed, batchSize)) steps += await compareWithXState(seed);
    expect(steps).toBeGreaterThan(150);
  },
);

test('12 machines agree with plain XState on SQLite', async () => {
  const store = openStore(join(temporaryDirectory(), 'oracle.db'));
  try {
    let steps = 0;
    for (const seed of seedsFrom(200, 12)) steps += await compareWithXState(seed, store);
    expect(steps).toBeGreaterThan(100);
  } finally {
    store.close();
  }
});
