/** The effects of fast sync, called one at a time, so that a test can cancel or restart between any two of them. */
import { expect, test } from 'vitest';
import { createContext } from '../../../../../actors/ledger/sync/context.ts';
import { defineFastSync } from '../../../../../actors/ledger/sync/strategies/fastSync.ts';
import { SyncRun } from '../../../../../actors/ledger/sync/syncRun.ts';
import { honest, KeyValueMachine, TestChain } from '../../../../../ledger.ts';
import { createTestNetwork } from '../../../../../simulation/ledger/testChain.ts';
import { TestNode } from '../../../../support/cluster/testNode.ts';
import { settled } from '../../../../support/cluster/tokens.ts';

const { signal } = new AbortController();
const chainOf = (height: number) => new TestChain({ validators: 1 }).extend(height);
const [shorter, longer] = [chainOf(2), chainOf(3)];
const heights = { height: 2, targetHeight: 9 };

const setUp = (activeStrategy: SyncRun['activeStrategy'] = null, hasState = true) => {
  const node = new TestNode();
  const sent: unknown[] = [];
  Object.assign(node.world, { actor: (name: string) => ({ send: (event: object) => sent.push([name, event]) }) });
  const link = createTestNetwork(node.clock, { a: honest(longer), b: honest(shorter) });
  const state = hasState ? new KeyValueMachine(node.store) : undefined;
  const run = new SyncRun(createContext({ chain: 'test', validators: longer.validators, link, state }, node.world));
  run.activeStrategy = activeStrategy;
  const finish = <T>(work: T | Promise<T>) => settled<T>(node, Promise.resolve(work));
  return { node, run, link, sent, finish, ...node.load(defineFastSync(() => run)) };
};

test.each([
  ['fast', [['parallelSync', { type: 'strategy.start', ...heights }]]],
  [null, []],
  ['incremental', []],
] as const)('at the handover, parallelSync starts only if the attempt is still active: %s', (strategy, expected) => {
  const { run, effects, sent } = setUp();
  run.activeStrategy = strategy;
  effects.startCatchUp(heights);
  expect(sent).toEqual(expected);
});

test('a restart fails the attempt that it interrupts, and results are reported in the name of fast sync', () => {
  const { effects, sent } = setUp('fast');
  effects.reportResult({ code: null });
  expect(sent).toEqual(['CRASH', null].map((code) => ['sync', { type: 'strategy.ended', strategy: 'fast', code }]));
});

test('snapshots are used only if the state can be restored', () => {
  expect([true, false].map((hasState) => setUp(null, hasState).snapshot.context.supportsSnapshots)).toEqual([
    true,
    false,
  ]);
});

const listOffers = async () => {
  const sync = setUp();
  await sync.finish(sync.run.pollPeers(null, signal));
  const { offers, ...position } = await sync.finish(sync.effects.listOffers(undefined, signal));
  expect(position).toEqual({ height: 0, isNextBlockPruned: false });
  expect(offers).toMatchObject([
    { height: 3, peers: ['a'] },
    { height: 2, peers: ['b'] },
  ]);
  const download = (index: number) =>
    sync.finish(sync.effects.downloadSnapshot({ offer: offers[index] ?? null }, signal));
  return { ...sync, download };
};

test('the chosen snapshot is downloaded, verified and installed', async () => {
  const { node, run, effects, download } = await listOffers();
  expect(await download(1)).toEqual({ isComplete: true });
  expect(node.events.at(-1)).toEqual({ type: 'chunk.staged', downloadedPercent: 100 });
  expect(await effects.verifySnapshot(undefined, signal)).toEqual({ isValid: true });
  expect(await effects.installSnapshot(undefined, signal)).toEqual({ height: 2 });
  expect(run.context.state?.root).toEqual(shorter.state?.root);
});

test('staged chunks that were damaged before a second attempt fail the verification, and can be discarded', async () => {
  const { node, effects, download } = await listOffers();
  await download(0);
  for (const key of node.store.keys('ledger.staged.')) node.store.put(key, new Uint8Array());
  await download(0);
  expect(await effects.verifySnapshot(undefined, signal)).toEqual({ isValid: false });
  effects.discardChunks(undefined);
  expect(node.store.keys('ledger.staged.')).toEqual([]);
});

test('a peer that disappears after its offer is listed last from then on', async () => {
  const { run, link, effects, download } = await listOffers();
  link.peers.set('a', () => ({ bytes: new Uint8Array() }));
  expect(await download(0)).toEqual({ isComplete: false });
  effects.demoteOfferingPeers(undefined);
  expect(['a', 'b'].map((peer) => run.context.peers.undelivered(peer))).toEqual([1, 0]);
});

test('nothing is downloaded without a proven offer, or installed without a download', async () => {
  const { effects, download } = await listOffers();
  await expect(download(2)).rejects.toThrow('needs an offer');
  await expect(effects.installSnapshot(undefined, signal)).rejects.toThrow('needs a snapshot');
});
