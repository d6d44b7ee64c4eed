/** Sync continues after a torn write, and after an operator has stopped and started one of its actors. */
import { expect, test } from 'vitest';
import { BlockStore } from '../../../../actors/ledger/blockStore.ts';
import { dropLedger, findLedgerCorruption } from '../../../../actors/ledger/sync/context.ts';
import { createTestSyncManager, honest, KeyValueMachine, TestChain } from '../../../../ledger.ts';
import { originOf } from '../../../../protocol/ledger/block.ts';
import type { LedgerStatus } from '../../../../protocol/ledger/verbs.ts';
import { SimulatedCluster } from '../../../../simulation/index.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { ask } from '../../../support/cluster/tokens.ts';

const node = 'validator-1';

const startCluster = async (): Promise<SimulatedCluster> => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', devices: 0, validators: 2, ledger: true });
  cluster.startAll();
  await cluster.clock.advance(8_000);
  return cluster;
};
const status = (cluster: SimulatedCluster) => ask<LedgerStatus>(cluster, node, 'ledger.status', {});

test('a validator that lost its chain tip but not its state fetches the ledger again', { tags: 'slow' }, async () => {
  const cluster = await startCluster();
  await ask(cluster, node, 'mat.revoke', { matId: 'ab'.repeat(16) });
  await cluster.clock.advance(8_000);
  expect(await status(cluster)).toMatchObject({ height: 2 });
  cluster.store(node).delete('ledger.last');
  cluster.crash(node);
  cluster.start(node);
  await cluster.clock.advance(5_000);
  expect(await status(cluster)).toMatchObject({ state: 'inStep', votes: true });
});

test('a torn chain tip counts as damage until the whole ledger is deleted', async () => {
  const chain = new TestChain({ validators: 1 }).extend(2);
  const original = createMemoryStore();
  const { manager, settle } = await createTestSyncManager(chain, { peers: { a: honest(chain) }, store: original });
  await settle(2);
  const { context } = manager;
  const findDamage = (image: ReturnType<typeof original.image>) => {
    const store = createMemoryStore({ image });
    return findLedgerCorruption({
      store,
      state: new KeyValueMachine(store),
      blocks: new BlockStore(store, originOf(chain.chain)),
    });
  };
  expect(findDamage(original.image())).toBeUndefined();

  original.put('ledger.last', original.get('ledger.last')!);
  const tornImage = original.crash('tear');
  // Each image is what a crash at that point of the deletion would leave.
  const images = [tornImage];
  const store = createMemoryStore({ image: tornImage, onWrite: (): void => void images.push(store.image()) });
  dropLedger({ store, log: context.log }, 'test');
  expect(new Set(images.slice(0, -1).map(findDamage))).toEqual(new Set(['the chain tip is missing']));
  expect(findDamage(store.image())).toBeUndefined();
});

test.each([
  ['fast', 'parallelSync'],
  ['fast', 'fastSync'],
  ['incremental', 'incrementalSync'],
])('%s sync continues when the stopped %s is started again', { tags: 'slow' }, async (strategy, actor) => {
  const cluster = await startCluster();
  await ask(cluster, node, 'ledger.stop', {});
  cluster.store(node).delete(cluster.store(node).keys('ledger.state.')[0] ?? '');
  cluster.crash(node);
  cluster.start(node);
  await cluster.clock.advance(1_000);
  const id = `${node}/${actor}`;
  await ask(cluster, node, 'supervisor.stop', { id });
  await ask(cluster, node, 'ledger.start', { strategy });
  await cluster.clock.advance(2_000);
  expect(await status(cluster)).toMatchObject({ state: 'syncing', strategy, height: 0 });
  await ask(cluster, node, 'supervisor.start', { id });
  await cluster.clock.advance(3_000);
  expect(await status(cluster)).toMatchObject({ state: 'inStep', votes: true });
});
