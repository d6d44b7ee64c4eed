/** Many seeds of the simulation of edits, removals and restores. `LONG_SCALE=10` runs 1,000 seeds. */
import { expect, it } from 'vitest';
import { simulateUsers } from '../../support/replication/simulatedUsers.ts';
import { scaled } from '../scale.ts';

it.each(Array.from({ length: scaled(100) }, (_, index) => index + 1))(
  'nothing is lost, and every restore is exact or announced as incomplete: seed %i',
  async (seed) => {
    expect((await simulateUsers(seed)).violations).toEqual([]);
  },
);
