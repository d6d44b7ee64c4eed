/** Runs random consensus histories with four validators (docs/ledger.md). */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { playRounds } from '../support/cluster/ledgerRounds.ts';
import { scaled } from './scale.ts';

const first = Number(process.env.ISOCHRON_SEED ?? 1);
const runs = Number(process.env.ISOCHRON_RUNS ?? scaled(300));

test(`${runs} random histories have no fork or double vote, and always make progress`, async () => {
  let blocks = 0;
  for (let seed = first; seed < first + runs; seed++) {
    blocks += await playRounds(seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}`, { cause });
    });
    // Node.js frees the abort signals of a history only between turns of the event loop.
    await setImmediate();
  }
  process.stdout.write(`seeds ${first} to ${first + runs - 1}: ${blocks} blocks\n`);
  expect(blocks).toBeGreaterThan(runs);
});
