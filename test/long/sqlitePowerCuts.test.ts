/** Power cuts and failing flushes lose nothing that an application on SQLite knew. `ISOCHRON_SEED` is the first seed. */
import { expect, test } from 'vitest';
import { simulatePowerCuts } from '../support/durable/powerCuts/simulate.ts';
import { scaled } from './scale.ts';

const firstSeed = Number(process.env.ISOCHRON_SEED ?? 3);
const seeds = Array.from({ length: Number(process.env.ISOCHRON_RUNS ?? scaled(6)) }, (_, index) => firstSeed + index);

test.each(seeds)('a power cut loses nothing that was known (seed %i)', { tags: ['cc', 'procfs'] }, async (seed) => {
  expect((await simulatePowerCuts(seed)).losses).toEqual([]);
});
