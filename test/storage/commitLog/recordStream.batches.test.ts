/** Checkpoints use atomic batches, and survive a power cut during one. */
import { expect, test } from 'vitest';
import { delay } from '../../../timing/waiting.ts';
import { checkpointedMs, numberedTokens, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const tokens = numberedTokens(100);

test.each([
  [true, 0, 30],
  [false, 200, 230],
])('if batches are supported (%s), 100 new records cost %i to %i flushes', (acceptsBatches, min, max) =>
  onMemoryBroker(1, async (network) => {
    network.server.acceptsBatches = acceptsBatches;
    const { commit } = await joinStorage(network);
    await Promise.all(tokens.map((token) => commit(token, 'new')));
    await delay(network.clock, checkpointedMs);
    expect(network.server.disk.flushes).toBeGreaterThan(min);
    expect(network.server.disk.flushes).toBeLessThan(max);
  }),
);

test('a power cut during every batch loses no record, in a checkpoint or in an erasure', () =>
  onMemoryBroker(1, async (network) => {
    network.server.fileBytes = 2_000;
    const { commit, scan } = await joinStorage(network);
    for (const text of ['old', 'new']) {
      await Promise.all(tokens.map((token) => commit(token, text)));
      await delay(network.clock, checkpointedMs);
      network.server.faults.tornBatchRate = 1;
    }
    await commit('erased', undefined, { erases: true });
    await delay(network.clock, checkpointedMs);
    expect(await scan()).toEqual(Object.fromEntries(tokens.map((token) => [token, 'new'])));
  }));
