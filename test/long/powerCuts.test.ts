/** Real power cuts at random moments lose nothing and need no operator. `ISOCHRON_SEED` selects other moments. */
import { setTimeout } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { FieldSite } from '../support/cluster/fieldSite.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 1);
const cutCount = Number(process.env.ISOCHRON_RUNS ?? scaled(3));

test.each([2, 3])(
  `${cutCount} power cuts of one node or all, with %i validators (seed ${seed})`,
  {
    tags: ['network-namespaces', 'loop-devices', 'nats-2-10'],
  },
  async (validators) => {
    const random = createSeededRandom(seed + validators);
    const site = await FieldSite.start(validators);
    for (let cut = 1; cut <= cutCount; cut++) {
      await setTimeout(random.fraction() * 3_000);
      const index = Math.floor(random.fraction() * site.machines.length);
      const machines = random.fraction() < 0.5 ? site.machines : site.machines.slice(index, index + 1);
      await site.cutPower(machines);
      await setTimeout(random.fraction() * 3_000);
      for (const machine of machines) machine.boot({ hasClock: random.fraction() < 0.5 });
      const startMs = performance.now();
      await site.works();
      const names = machines.map(({ name }) => name).join(', ');
      process.stderr.write(`cut ${cut} (${names}): working after ${Math.round(performance.now() - startMs)} ms\n`);
      expect(site.losses(), `cut ${cut} of ${names}`).toEqual([]);
    }
  },
);
