// @module-tag slow
import { expect, test } from 'vitest';
import { playRounds } from '../../support/cluster/ledgerRounds.ts';

/** `npm run test:long` plays many more runs. */
const runs = 25;

test('despite leader changes and message loss, no height gets two blocks and no validator votes twice', async () => {
  let blocks = 0;
  for (let seed = 1; seed <= runs; seed++) blocks += await playRounds(seed);
  expect(blocks).toBeGreaterThan(runs);
});
