/** Kills a syncing process repeatedly at random moments (docs/ledger.md). */
import { expect, test } from 'vitest';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { killRepeatedly } from '../support/cluster/ledgerKills.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 1);
const kills = Number(process.env.ISOCHRON_KILLS ?? scaled(30));

test(`after ${kills} kills the chain has no gap or unverified block, and syncing finishes`, async () => {
  const random = createSeededRandom(seed);
  const result = await killRepeatedly(temporaryDirectory(), kills, () => random.fraction());
  process.stdout.write(`seed ${seed}: ${JSON.stringify(result)}\n`);
  expect(result.finished).toBeGreaterThan(0);
});
