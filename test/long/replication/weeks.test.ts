/** Many seeds of the simulation of alternating computers on slow links. `LONG_SCALE=20` runs 1,000 seeds. */
import { expect, it } from 'vitest';
import { simulateWeeks } from '../../support/replication/simulatedWeeks.ts';
import { scaled } from '../scale.ts';

it.each(Array.from({ length: scaled(50) }, (_, index) => index + 1))(
  'files cross slow links, and old versions last for their retention period: seed %i',
  async (seed) => {
    expect((await simulateWeeks(seed)).violations).toEqual([]);
  },
);

it.each([7, 16, 25])('real disk writes do not affect the virtual duration: seed %i', async (seed) => {
  expect(await simulateWeeks(seed)).toEqual(await simulateWeeks(seed));
});
