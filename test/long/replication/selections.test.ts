/** Many seeds of the simulation of selections. `LONG_SCALE=20` runs 1,000 seeds. */
import { expect, it } from 'vitest';
import { simulateSelections } from '../../support/replication/simulatedSelections.ts';
import { scaled } from '../scale.ts';

it.each(Array.from({ length: scaled(50) }, (_, index) => index + 1))(
  'nothing outside a selection is published, and nothing leaves it silently: seed %i',
  async (seed) => {
    expect((await simulateSelections(seed)).violations).toEqual([]);
  },
);
