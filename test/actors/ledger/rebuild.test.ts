/** A sole validator has the only copy of the ledger, so one lost record must not cost it the others. */
import { expect, test } from 'vitest';
import type { BlockSummary, LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { SimulatedOperator } from '../../../simulation/operator.ts';
import { ask, settled } from '../../support/cluster/tokens.ts';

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
    ['ledger.last', 'ledger.proven', ...intactCluster.store(node).keys('ledger.blocks.')],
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

const status = (cluster: SimulatedCluster) => ask<LedgerStatus>(cluster, node, 'ledger.status', {});

/** Expects the ledger to stay stopped, with its remains untouched, until an operator accepts the loss. */
const expectStopUntilAccepted = async (cluster: SimulatedCluster): Promise<void> => {
  const remains = cluster.store(node).keys('ledger.');
  await ask(cluster, node, 'ledger.start', {});
  await ask(cluster, node, 'mat.revoke', { matId: 'cd'.repeat(16) });
  await restartWithout(cluster, []);
  expect(await status(cluster)).toMatchObject({ state: 'waiting', reason: 'LEDGER_LOST', votes: false });
  expect(cluster.store(node).keys('ledger.')).toEqual(remains);
  await ask(cluster, node, 'ledger.start', { acceptLoss: true });
  const { height } = await addBlock(cluster, 'ef');
  await restartWithout(cluster, []);
  expect((await addBlock(cluster, '12')).height).toBeGreaterThan(height);
};

test.each([
  ['its state and its blocks', ['ledger.state.', 'ledger.blocks.']],
  ['everything but its state', ['ledger.last', 'ledger.proven', 'ledger.blocks.', 'ledger.votes']],
])('a sole validator that lost %s stops until an operator accepts the loss', { tags: 'slow' }, async (_, prefixes) => {
  const cluster = await startCluster();
  await addBlock(cluster, 'ab');
  await restartWithout(
    cluster,
    prefixes.flatMap((prefix) => cluster.store(node).keys(prefix)),
  );
  await expectStopUntilAccepted(cluster);
});

test('a sole validator that lost its validator set stops instead of stalling', { tags: 'slow' }, async () => {
  const cluster = await startCluster();
  const operator = new SimulatedOperator(cluster);
  cluster.crash(node);
  operator.replaceKeys(node);
  cluster.start(node);
  await cluster.clock.advance(8_000);
  await settled(cluster, operator.recoverLedger());
  await cluster.clock.advance(8_000);
  await addBlock(cluster, 'ab');
  await restartWithout(cluster, ['ledger.set.1']);
  await expectStopUntilAccepted(cluster);
});

test('accepting a loss leaves an intact ledger alone', { tags: 'slow' }, async () => {
  const cluster = await startCluster();
  const { hash } = await addBlock(cluster, 'ab');
  await ask(cluster, node, 'ledger.start', { acceptLoss: true });
  expect(await addBlock(cluster, 'cd')).toMatchObject({ parent: hash });
});
