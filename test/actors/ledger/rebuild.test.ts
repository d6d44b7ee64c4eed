/** A sole validator has the only copy of the ledger, so one lost record must not cost it the others. */
import { expect, test } from 'vitest';
import type { BlockSummary, LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import { SimulatedCluster } from '../../../simulation/cluster.ts';
import { ask } from '../../support/cluster/tokens.ts';

const node = 'validator-1';

const addBlock = async (cluster: SimulatedCluster, tokenByte: string): Promise<BlockSummary> => {
  await ask(cluster, node, 'mat.revoke', { matId: tokenByte.repeat(16) });
  await cluster.clock.advance(6_000);
  return ask<BlockSummary>(cluster, node, 'ledger.show', {});
};

const startCluster = async (): Promise<SimulatedCluster> => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', devices: 0, validators: 1, ledger: true });
  cluster.startAll();
  await cluster.clock.advance(8_000);
  return cluster;
};

const restartWithout = async (cluster: SimulatedCluster, keys: readonly string[]): Promise<void> => {
  for (const key of keys) cluster.store(node).delete(key);
  cluster.crash(node);
  cluster.start(node);
  await cluster.clock.advance(5_000);
};

test('a sole validator continues its chain after losing any one record, or several redundant ones', {
  tags: 'slow',
}, async () => {
  const intactCluster = await startCluster();
  await addBlock(intactCluster, 'ab');
  const keys = intactCluster.store(node).keys('ledger.');
  expect(keys).toContain('ledger.last');
  const stateKeys = intactCluster.store(node).keys('ledger.state.');
  const losses = [
    ...keys.map((key) => [key]),
    ['ledger.last', 'ledger.proven'],
    ['ledger.last', ...stateKeys],
    ['ledger.last', 'ledger.proven', ...stateKeys],
    ['ledger.last', ...intactCluster.store(node).keys('ledger.blocks.')],
  ];
  for (const lostKeys of losses) {
    const cluster = await startCluster();
    const { height, hash } = await addBlock(cluster, 'ab');
    await restartWithout(cluster, lostKeys);
    await addBlock(cluster, 'cd');
    const nextBlock = await ask(cluster, node, 'ledger.show', { height: height + 1 }).catch(String);
    expect.soft(nextBlock, lostKeys.join()).toMatchObject({ parent: hash });
  }
});

test('a sole validator that lost both its state and its blocks still starts', { tags: 'slow' }, async () => {
  const cluster = await startCluster();
  await addBlock(cluster, 'ab');
  const store = cluster.store(node);
  await restartWithout(cluster, [...store.keys('ledger.state.'), ...store.keys('ledger.blocks.')]);
  await addBlock(cluster, 'cd');
  expect(await ask<LedgerStatus>(cluster, node, 'ledger.status', {})).toMatchObject({ state: 'inStep', votes: true });
});
