/** Every method of the sync API, called through `isochron/ledger` as an application would. */
import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  createBlockchainWithGaps,
  createTestSyncManager,
  encodeDelta,
  honest,
  KeyValueState,
  liar,
  SyncBlockValidator,
  type SyncManager,
  type SyncPeerRequest,
  SyncPerformanceMonitor,
  SyncProgressTracker,
  SyncStateValidator,
  SyncTestFramework,
  simulateNetworkPartitionScenario,
  TestChain,
  type TestSyncManager,
} from '../../../../ledger.ts';
import { blockAt } from '../../../../simulation/ledger/testChain.ts';

const height = 300;
const chain = new TestChain().extend(height);
let sync: TestSyncManager;
/** Advances virtual time until the promise settles. */
const soon = async <T>(work: Promise<T>): Promise<T> => {
  let isDone = false;
  const noted = work.finally(() => {
    isDone = true;
  });
  noted.catch(() => {});
  await sync.clock.runUntil(() => isDone, 60_000, 'the result');
  return noted;
};

beforeAll(async () => {
  const config = { strategySwitchThreshold: 5, blockBatchSize: 50 };
  sync = await createTestSyncManager(chain, { peers: { a: honest(chain), b: honest(chain) }, config });
});
afterAll(() => sync.close());

describe('SyncManager', () => {
  test('startSync reaches the target height and then the tip, as getSyncStatus reports', async () => {
    await soon(sync.manager.startSync(100));
    expect(await sync.manager.getSyncStatus()).toMatchObject({ height: 100 });
    await sync.settle(height);
    expect(await sync.manager.getSyncStatus()).toMatchObject({ state: 'inStep', height, reason: null, peers: 2 });
  });

  test.each<readonly [string, (manager: SyncManager) => unknown]>([
    ['targetHeight', (manager) => manager.startSync(Number.NaN)],
    ['strategy', (manager) => manager.startSync(5, 'quick' as 'fast')],
    ['fromHeight', (manager) => manager.syncBlocks(-1, 5)],
    ['height', (manager) => manager.syncSingleBlock(1.5)],
    ['height', (manager) => manager.downloadStateSnapshot('ten' as unknown as number)],
    ['peer', async (manager) => manager.addSyncPeer('')],
    ['want', async (manager) => manager.answer('a', { want: 'nonsense' } as unknown as SyncPeerRequest)],
    ['from', async (manager) => manager.answer('a', { want: 'headers', from: Number.NaN, to: 3 })],
  ])('an invalid %s is rejected immediately, naming the field', async (field, call) => {
    await expect(call(sync.manager)).rejects.toMatchObject({ code: 'SYNC_ARGUMENT_INVALID', details: { field } });
  });

  test('stopSync stops the sync, and startSync resumes it', async () => {
    await soon(sync.manager.stopSync());
    expect(await sync.manager.getSyncStatus()).toMatchObject({ state: 'stopped' });
    await soon(sync.manager.startSync());
  });

  test('syncBlocks and syncSingleBlock return blocks that verifyBlockChain accepts', async () => {
    const blocks = await soon(sync.manager.syncBlocks(7, 12));
    expect(blocks.map(({ header }) => header.height)).toEqual([7, 8, 9, 10, 11, 12]);
    expect(sync.manager.verifyBlockChain(blocks)).toBe(true);
    expect(sync.manager.verifyBlockChain(blocks.toSpliced(2, 1))).toBe(false);
    expect(await soon(sync.manager.syncSingleBlock(9))).toEqual(blocks[2]);
  });

  test('state can be synced to a height or downloaded as a snapshot, and then verified', async () => {
    chain.extend(20);
    await soon(sync.manager.syncStateToHeight(310));
    expect([7, 310, 311].map((at) => sync.manager.verifyStateConsistency(at))).toEqual([true, true, false]);
    const other = await createTestSyncManager(chain, { peers: { a: honest(chain) }, clock: sync.clock, seed: 2 });
    expect(await soon(other.manager.downloadStateSnapshot(5))).toBe(false);
    expect(await soon(other.manager.downloadStateSnapshot(height))).toBe(true);
    expect(other.manager.verifyStateConsistency(height)).toBe(true);
    await other.close();
  });

  test('getSyncPeers reflects addSyncPeer and removeSyncPeer', () => {
    sync.manager.addSyncPeer('c');
    expect(sync.manager.getSyncPeers()).toEqual(['a', 'b', 'c']);
    sync.manager.removeSyncPeer('c');
    expect(sync.manager.getSyncPeers()).toEqual(['a', 'b']);
  });

  test('a removed peer stays excluded even if it is discovered, and a ban survives a restart', async () => {
    const peers = { a: honest(chain), gone: honest(chain), liar: liar(chain, 'garbage') };
    const before = await createTestSyncManager(chain, { peers, clock: sync.clock });
    before.manager.removeSyncPeer('gone');
    await before.settle(chain.blocks.height);
    await before.close();
    const after = await createTestSyncManager(chain, { peers, clock: sync.clock, store: before.store });
    await after.settle(chain.blocks.height);
    expect(after.manager.getSyncPeers()).toEqual(['a', 'liar']);
    expect(new Set(after.network.asked.map(({ peer }) => peer))).toEqual(new Set(['a']));
    after.manager.addSyncPeer('gone');
    expect(after.manager.getSyncPeers()).toContain('gone');
    await after.close();
  });

  test.each([
    ['all peers', { maxDownloadBandwidth: 100_000 }],
    ['each peer', { maxPeerBandwidth: 50_000 }],
  ])('a bandwidth limit for %s applies from the first byte', async (_, limit) => {
    const long = new TestChain({ hasState: false }).extend(200, () => new Uint8Array(10_000));
    const config = { ...limit, blockBatchSize: 10 };
    const slow = await createTestSyncManager(long, { peers: { a: honest(long), b: honest(long) }, config });
    expect(await slow.settle(200)).toBeGreaterThan(20_000);
    await slow.close();
  });

  test('getSyncProgress and estimateSyncCompletion report a finished sync', async () => {
    await soon(sync.manager.startSync());
    expect(sync.manager.getSyncProgress()).toMatchObject({
      currentHeight: 320,
      remainingBlocks: 0,
      syncPercentage: 100,
    });
    expect(sync.manager.estimateSyncCompletion()).toBe(0);
  });

  test('handleFallingBehind catches up, and handleSyncCompletion rejects a missing height', async () => {
    chain.extend(10);
    expect(await soon(sync.manager.handleFallingBehind(330))).toBe(true);
    expect(await soon(sync.manager.handleFallingBehind(330))).toBe(false);
    expect(() => sync.manager.handleSyncCompletion(331)).toThrow('only 330 of 331 blocks are stored');
  });
});

describe('SyncPeerManager', () => {
  test('peers are discovered, scored, selected and rotated', async () => {
    const { peers } = sync.manager.context;
    expect(await peers.discoverSyncPeers()).toEqual(['a', 'b']);
    peers.recordPeerPerformance('a', { bytes: 9e9, durationMs: 1, isUseful: true });
    expect(peers.evaluatePeerQuality('a').score).toBeGreaterThan(peers.evaluatePeerQuality('b').score);
    expect(peers.selectOptimalPeers(1)).toEqual(['a']);
    peers.rotateSyncPeers();
    expect(peers.active).toEqual(['a', 'b']);
  });

  test('peer bandwidth, reliability and health are reported, and a banned peer is not selected', () => {
    const { peers } = sync.manager.context;
    expect([peers.getPeerBandwidth('a'), peers.getPeerReliability('a')]).toEqual([expect.any(Number), 1]);
    expect([peers.getPeerBandwidth('nobody'), peers.checkPeerHealth('a')]).toEqual([undefined, 'healthy']);
    peers.blacklistUnreliablePeer('b', 'bad_blocks');
    expect([peers.checkPeerHealth('b'), peers.selectOptimalPeers(9)]).toEqual(['banned', ['a']]);
  });
});

test('DownloadCoordinator assigns a range, reassigns it after a failure, and keeps statistics', async () => {
  const other = await createTestSyncManager(chain, {
    peers: { a: honest(chain), b: honest(chain) },
    clock: sync.clock,
  });
  await other.settle(330);
  const { downloads } = other.manager.context;
  downloads.begin(20);
  const task = downloads.assignBlockRange('a', { from: 1, to: 10 });
  expect(downloads.reassignFailedDownload(task)).toBe('b');
  downloads.balanceDownloadLoad();
  expect(downloads.getDownloadProgress()).toMatchObject({ active: 1, doneBlocks: 0 });
  await other.clock.advance(100);
  downloads.finish(task, 1_000);
  expect(downloads.estimateCompletionTime()).toBe(100);
  expect(downloads.getDownloadStatistics()).toMatchObject({ active: 0, doneBlocks: 10, reassigned: 1 });
  await other.close();
});

describe('validators', () => {
  const validator = new SyncBlockValidator(chain.chain, chain.sets.lookup);
  const [one, two, four] = createBlockchainWithGaps([1, 2, 4]);
  const reasonOf = (result: { readonly isValid: boolean; readonly reason?: string }) => result.reason ?? result.isValid;

  test('SyncBlockValidator accepts valid blocks and gives the reason for invalid ones', () => {
    if (one === undefined || two === undefined || four === undefined) return expect.fail();
    const damaged = { ...two, payload: new Uint8Array(two.payload.length) };
    expect([two, damaged].map((block) => reasonOf(validator.validateBlockStructure(block)))).toEqual([
      true,
      'wrong_payload',
    ]);
    const last = blockAt(chain, chain.blocks.height);
    const { proof } = chain.proven();
    expect([last, two].map((block) => reasonOf(validator.validateBlockSignatures(block, proof)))).toEqual([
      true,
      'wrong_height',
    ]);
    expect([one, four].map((parent) => reasonOf(validator.validateConsensusRules(two, parent)))).toEqual([
      true,
      'wrong_hash',
    ]);
    expect(reasonOf(validator.validateConsensusRules(two, undefined))).toBe('wrong_origin');
    expect(validator.validateBlockSequence([one, damaged]).map(reasonOf)).toEqual([true, 'wrong_payload']);
    expect(
      [
        [one, two],
        [one, two, four],
      ].map((row) => reasonOf(validator.validateBlockChain(row))),
    ).toEqual([true, 'missing_block']);
    expect(reasonOf(validator.fastValidateBlock(damaged))).toBe('wrong_payload');
    const headers = [one, two, four].map(({ header }) => header);
    expect(validator.validateBlockHeadersOnly(headers).map(reasonOf)).toEqual([true, true, 'missing_block']);
  });

  test('SyncStateValidator checks roots, transitions, snapshots, chunks and deltas', () => {
    if (one === undefined || two === undefined) return expect.fail();
    const states = new SyncStateValidator();
    const state = new KeyValueState();
    expect(reasonOf(states.validateStateTransition(state, one))).toBe(true);
    expect(reasonOf(states.validateStateTransition(state, two))).toBe('wrong_state');
    state.apply(new Map([['key-1', Uint8Array.of(0, 0, 1)]]));
    expect([one, two].map((block) => reasonOf(states.validateStateRoot(block, state.root)))).toEqual([
      true,
      'wrong_state',
    ]);
    const whole = state.chunk(0, 1e9);
    expect([[whole], []].map((chunks) => reasonOf(states.validateSnapshot(one, chunks)))).toEqual([true, 'incomplete']);
    expect([one, two].map((block) => reasonOf(states.validateSnapshotIntegrity(block, whole)))).toEqual([
      true,
      'wrong_state',
    ]);
    const delta = new Map([['key-2', Uint8Array.of(0, 0, 2)]]);
    expect([two, one].map(({ header }) => reasonOf(states.validateStateDelta(delta, state, header)))).toEqual([
      true,
      'wrong_state',
    ]);
    expect(encodeDelta(delta)).toEqual(two.payload);
  });
});

test('SyncProgressTracker reports the rate, the remaining time and the trend', () => {
  let now = 0;
  const tracker = new SyncProgressTracker({ elapsed: () => now });
  tracker.start(0, 1_000);
  for (const at of [10, 20, 30, 40, 100, 200, 300, 400]) {
    now += 1_000;
    tracker.updateProgress(at);
  }
  expect([tracker.calculateDownloadRate(), tracker.estimateCompletionTime()]).toEqual([50, 12_000]);
  expect(tracker.getProgressTrend()).toBe('faster');
  now += 10_000;
  expect([tracker.calculateDownloadRate(), tracker.getProgressTrend()]).toEqual([0, 'stalled']);
});

test('SyncPerformanceMonitor records each of its seven measurements as a metric', () => {
  const seen: string[] = [];
  const monitor = new SyncPerformanceMonitor({
    count: (name) => void seen.push(name),
    gauge: (name) => void seen.push(name),
    histogram: (name) => ({ observe: () => void seen.push(name) }),
  });
  monitor.recordBlockDownloadTime(5, 10);
  monitor.recordBlockValidationTime(5, 10);
  monitor.recordStateApplicationTime(5, 10);
  monitor.recordBandwidthUsage(1_000);
  monitor.recordPeerLatency(3);
  monitor.recordSyncError('NO_SYNC_PEER');
  monitor.recordPeerFailure('a', 'silent');
  const blocks = new Array<string>(3).fill('ledger_block_seconds');
  const others = ['downloaded_bytes_total', 'peer_latency_seconds', 'sync_errors_total', 'peer_failures_total'];
  expect(seen).toEqual([...blocks, ...others.map((name) => `ledger_${name}`)]);
});

describe('SyncTestFramework', () => {
  const framework = new SyncTestFramework();

  test('runs scenarios for each strategy, many peers, a partition and a large chain', { tags: 'slow' }, async () => {
    expect((await framework.testFastSyncScenario(100, 3_000)).requests).toBeLessThan(80);
    expect(await framework.testIncrementalSyncScenario(30)).toMatchObject({ blocks: 30, usefulShare: 1 });
    expect(await framework.testParallelSyncPerformance(8)).toMatchObject({ usefulShare: 1, banned: [] });
    expect((await framework.testNetworkPartitionRecovery(30_000)).banned).toEqual([]);
    expect(await framework.benchmarkSyncStrategies([50])).toHaveLength(3);
    expect(await framework.testLargeScaleSync(2_000, 12)).toMatchObject({ blocks: 2_000, usefulShare: 1 });
  });

  test('unreliable peers are tolerated, and malicious ones are banned at little cost', { tags: 'slow' }, async () => {
    expect((await framework.testPeerFailureRecovery(0.3)).banned).toEqual([]);
    const lies = ['corrupt', 'badHeaders', 'highHead', 'fewVotes', 'garbage'] as const;
    const { banned, usefulShare } = await framework.testMaliciousPeerDetection(lies);
    expect(banned.toSorted()).toEqual(lies.toSorted());
    expect(usefulShare).toBeGreaterThan(0.8);
  });

  test('simulateNetworkPartitionScenario cuts off all peers temporarily', async () => {
    const cut = await createTestSyncManager(chain, { peers: { a: liar(chain, 'silent') }, clock: sync.clock });
    const before = sync.clock.now();
    await simulateNetworkPartitionScenario(5_000)(cut);
    expect([sync.clock.now() - before, cut.network.cut.size]).toEqual([5_000, 0]);
    await cut.close();
  });
});

test('docs/errors.md explains every ledger error code', () => {
  const textOf = (path: string) => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8');
  const [, table = ''] = textOf('docs/errors.md').split('\n## Ledger\n');
  const documented = [...(table.split('\n## ')[0]?.matchAll(/^\|([^|]*)\|/gm) ?? [])].flatMap(([, cell = '']) =>
    [...cell.matchAll(/`([A-Z_]+)…?`/g)].map(([, code]) => code),
  );
  const folders = ['actors/ledger', 'protocol/ledger'];
  const files = folders.flatMap((folder) =>
    readdirSync(new URL(`../../../../${folder}`, import.meta.url), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => `${folder}/${name}`),
  );
  const thrown = files.flatMap((path) => [...textOf(path).matchAll(/super\('([A-Z_]+)'/g)].map(([, code]) => code));
  const machineText = textOf('machines/sync.ts') + textOf('machines/syncStrategy.ts');
  const ofMachines = [...machineText.matchAll(/'([A-Z]+(?:_[A-Z]+)*)'/g)].map(([, code]) => code);
  expect(thrown.length).toBeGreaterThan(10);
  expect(new Set(documented)).toEqual(new Set([...thrown, ...ofMachines, 'STORE_']));
});
