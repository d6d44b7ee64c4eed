/** The cluster's ledger: its contents, consensus, and its behaviour without a quorum. */
import { expect, test } from 'vitest';
import { clockFact } from '../../../actors/facts.ts';
import type { BlockSummary, LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import { SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import type { Store } from '../../../storage/store.ts';
import { ask } from '../../support/cluster/tokens.ts';

/** Long enough for a cluster to elect a leader and begin an epoch. */
const settledMs = 15_000;

const running = async (options: Partial<SimulationOptions> = {}): Promise<SimulatedCluster> => {
  const chosen = { seed: 1, preset: 'lab', devices: 0, validators: 4, ledger: true, ...options } as const;
  const cluster = await SimulatedCluster.create(chosen);
  cluster.startAll();
  await cluster.clock.advance(settledMs);
  return cluster;
};
const status = (cluster: SimulatedCluster, node: string) => ask<LedgerStatus>(cluster, node, 'ledger.status', {});
const show = (cluster: SimulatedCluster, node: string, height?: number) =>
  ask<BlockSummary>(cluster, node, 'ledger.show', height === undefined ? {} : { height });
const statuses = async (cluster: SimulatedCluster, nodes = cluster.nodes): Promise<readonly LedgerStatus[]> => {
  const all: LedgerStatus[] = [];
  for (const node of nodes) all.push(await status(cluster, node));
  return all;
};
const leaderOf = (cluster: SimulatedCluster): string => cluster.facts('validator-1').get(clockFact)?.head ?? '';

test('all validators finalise the block that the leader proposes', { tags: 'slow' }, async () => {
  const cluster = await running();
  const all = await statuses(cluster);
  expect(new Set(all.map(({ hash, state }) => `${hash} ${state}`)).size).toBe(1);
  expect(all[0]).toMatchObject({ state: 'inStep', height: 1, votes: true });
  const { entries, proposer } = await show(cluster, 'validator-1');
  expect(proposer).toBe(leaderOf(cluster));
  expect(entries.map(({ key }) => key)).toEqual([
    'config',
    'epoch',
    'head',
    'membership',
    'membership.envelope',
    'validators',
  ]);
});

test('an idle cluster writes no blocks, and a validator that was down catches up', { tags: 'slow' }, async () => {
  const cluster = await running();
  const leader = leaderOf(cluster);
  const absent = cluster.nodes.find((node) => node !== leader) ?? '';
  cluster.crash(absent);
  await ask(cluster, leader, 'mat.revoke', { matId: 'ab'.repeat(16) });
  await cluster.clock.advance(8_000);
  expect((await status(cluster, leader)).height).toBe(2);
  cluster.start(absent);
  await cluster.clock.advance(15_000);
  expect(await status(cluster, absent)).toMatchObject({ state: 'inStep', height: 2, votes: true });
  expect((await show(cluster, absent)).entries).toContainEqual({
    key: `revoked.${'ab'.repeat(16)}`,
    value: expect.any(String),
  });
});

test.each([2, 3])(
  'with %i validators, losing one stalls the ledger but not the clock',
  { tags: 'slow' },
  async (validators) => {
    const cluster = await running({ validators });
    cluster.crash('validator-2');
    await cluster.clock.advance(30_000);
    const before = cluster.epochNow('validator-1');
    const { height } = await status(cluster, 'validator-1');
    await cluster.clock.advance(30_000);
    expect(await status(cluster, 'validator-1')).toMatchObject({ height });
    expect(cluster.epochNow('validator-1')).toBe(before + 6);
    expect(cluster.facts('validator-1').get(clockFact)?.synchronized).toBe(true);
    cluster.start('validator-2');
    await cluster.clock.advance(30_000);
    expect(new Set((await statuses(cluster)).map(({ hash }) => hash)).size).toBe(1);
    expect((await status(cluster, 'validator-1')).height).toBeGreaterThan(height);
  },
);

test('an operator can stop and start the sync, and a missing block is reported', async () => {
  const cluster = await running({ validators: 1 });
  await ask(cluster, 'validator-1', 'ledger.stop', {});
  expect(await status(cluster, 'validator-1')).toMatchObject({ state: 'stopped', votes: false, height: 1 });
  await ask(cluster, 'validator-1', 'ledger.start', {});
  await cluster.clock.advance(1_000);
  expect(await status(cluster, 'validator-1')).toMatchObject({ state: 'inStep', votes: true });
  await expect(show(cluster, 'validator-1', 7)).rejects.toMatchObject({ code: 'BLOCK_NOT_FOUND' });
});

test.each([
  ['a damaged ledger', (store: Store) => store.keys('ledger.state.').slice(0, 2)],
  ['an empty disk', (store: Store) => store.keys('')],
])('a validator starts despite %s, and fetches the ledger from the others', { tags: 'slow' }, async (_, lost) => {
  const cluster = await running();
  const [name = ''] = cluster.nodes;
  const before = await status(cluster, name);
  const store = cluster.store(name);
  for (const key of lost(store)) store.delete(key);
  cluster.crash(name);
  cluster.start(name);
  await cluster.clock.advance(15_000);
  await ask(cluster, 'validator-2', 'mat.revoke', { matId: 'cd'.repeat(16) });
  await cluster.clock.advance(10_000);
  const { state, height, hash } = await status(cluster, name);
  expect([state, height > before.height]).toEqual(['inStep', true]);
  expect(hash).toBe((await status(cluster, 'validator-2')).hash);
});

test('a stalled validator does not block the other three, and catches up afterwards', { tags: 'slow' }, async () => {
  const cluster = await running();
  const leader = leaderOf(cluster);
  const stalled = cluster.nodes.find((node) => node !== leader) ?? '';
  const { height } = await status(cluster, leader);
  cluster.clockOf(stalled)?.stall(20_000);
  await ask(cluster, leader, 'mat.revoke', { matId: 'ab'.repeat(16) });
  await cluster.clock.advance(15_000);
  const after = await status(cluster, leader);
  expect(after.height).toBeGreaterThan(height);
  await cluster.clock.advance(20_000);
  expect(await status(cluster, stalled)).toMatchObject({ state: 'inStep', height: after.height, hash: after.hash });
});

test('clocks that are hours off or jump do not affect consensus', { tags: 'slow' }, async () => {
  const cluster = await running();
  const [first = '', second = ''] = cluster.nodes;
  cluster.crash(first);
  cluster.setClock(first, -5 * 3_600_000);
  cluster.start(first);
  cluster.stepClock(second, 3 * 3_600_000);
  await cluster.clock.advance(15_000);
  const before = await status(cluster, first);
  await ask(cluster, second, 'mat.revoke', { matId: 'ef'.repeat(16) });
  await cluster.clock.advance(10_000);
  const all = await statuses(cluster);
  expect(new Set(all.map(({ hash, state }) => `${hash} ${state}`)).size).toBe(1);
  expect(all[0]).toMatchObject({ state: 'inStep', votes: true });
  expect(all[0]?.height).toBeGreaterThan(before.height);
});
