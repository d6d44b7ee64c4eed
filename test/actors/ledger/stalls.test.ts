/** A ledger resumes after a stall of any length, whatever has piled up or expired in the meantime. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { clusterNow, leaderFact } from '../../../actors/facts.ts';
import { currentSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import type { BusCore } from '../../../bus/core.ts';
import { LedgerMonitor } from '../../../cluster/checks/ledger.ts';
import { runMonitors } from '../../../cluster/checks/monitor.ts';
import { KeyValueMachine } from '../../../ledger.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import type { BlockSummary, LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import { issueAdminProof } from '../../../protocol/material.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import type { SimulatedCluster, SimulationOptions } from '../../../simulation/index.ts';
import { SimulatedOperator } from '../../../simulation/operator.ts';
import { ask, settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const first = 'validator-1';
const dayMs = 86_400_000;
const retryingMs = 120_000;
/** Longer than the year for which an administrator is authorised. */
const longStallMs = 400 * dayMs;

const start = (validators: number, options: Partial<SimulationOptions> = {}) =>
  startSimulatedCluster({ ledger: true, devices: 0, threshold: 1, validators, ...options }, 8_000);
const status = (cluster: SimulatedCluster, node = first) => ask<LedgerStatus>(cluster, node, 'ledger.status', {});
const leaderOf = (cluster: SimulatedCluster): string => cluster.facts(first).get(leaderFact)!.name;
const recordedRevocations = (cluster: SimulatedCluster) => new KeyValueMachine(cluster.store(first)).keys('revoked.');

/** Expects a new revocation to be in the chain of every validator within two epochs. */
const expectGrowth = async (cluster: SimulatedCluster): Promise<void> => {
  const matId = String((await status(cluster)).height).padStart(32, 'f');
  await ask(cluster, first, 'mat.revoke', { matId });
  await cluster.clock.advance(2 * cluster.parameters.epochDurationMs);
  expect(recordedRevocations(cluster)).toContain(`revoked.${matId}`);
  const { hash } = await status(cluster);
  for (const node of cluster.nodes) expect(await status(cluster, node)).toMatchObject({ hash, votes: true });
};

/** Switches every validator off, runs `whileOff`, and starts them again. */
const powerCycle = async (cluster: SimulatedCluster, whileOff: () => unknown): Promise<void> => {
  for (const node of cluster.nodes) cluster.crash(node);
  await whileOff();
  cluster.startAll();
  await cluster.clock.advance(20_000);
};

/** Cuts the power at the moment when every validator has locked on a block that none has committed. */
const cutPowerWhileLocked = async (cluster: SimulatedCluster): Promise<void> => {
  const { height } = await status(cluster);
  const stop = cluster.onStep(({ name }) => {
    if (name === 'write:ledger.last') for (const node of cluster.nodes) cluster.crash(node, 'lose');
    return false;
  });
  await ask(cluster, first, 'mat.revoke', { matId: 'ab'.repeat(16) });
  await cluster.clock.advance(6_000);
  stop();
  expect([height, cluster.nodes.some((node) => cluster.isRunning(node))]).toEqual([1, false]);
};

const revokeMany = (cluster: SimulatedCluster, count: number): void => {
  const epoch = cluster.epochNow(first);
  const entries = Array.from({ length: count }, (_, id) => ({ matId: fromHex(String(id).padStart(32, 'a')), epoch }));
  for (const node of cluster.nodes) {
    const list = revocations.of(cluster.world(node));
    list.merge(entries, epoch);
    list.save();
  }
};

describe.each([1, 2, 3, 4])('with %i validators', (validators) => {
  test.each([
    ['after a power cut of more than a year', (cluster: SimulatedCluster) => cluster.clock.advance(longStallMs)],
    [
      'after the cluster time has jumped forward by days',
      (cluster: SimulatedCluster) => {
        for (const node of cluster.nodes) cluster.setClock(node, 9 * dayMs);
      },
    ],
  ])('a locked block is committed %s', async (_, whileOff) => {
    const cluster = await start(validators);
    await cutPowerWhileLocked(cluster);
    await powerCycle(cluster, () => whileOff(cluster));
    const { entries, timeMs } = await ask<BlockSummary>(cluster, first, 'ledger.show', { height: 2 });
    expect(entries.map(({ key }) => key)).toContain(`revoked.${'ab'.repeat(16)}`);
    expect(clusterNow(cluster.world(first)) - timeMs).toBeGreaterThan(8 * dayMs);
    await expectGrowth(cluster);
  });

  test('the ledger resumes after its quorum was suspended for a month while the rest kept trying', async () => {
    const cluster = await start(validators);
    const [runningNode = '', ...others] = cluster.nodes.toReversed();
    for (const node of others) cluster.clockOf(node)?.suspend(30 * dayMs + retryingMs);
    await ask(cluster, runningNode, 'mat.revoke', { matId: 'ab'.repeat(16) });
    await cluster.clock.advance(retryingMs);
    cluster.clockOf(runningNode)?.suspend(30 * dayMs);
    await cluster.clock.advance(30 * dayMs + 30_000);
    await expectGrowth(cluster);
  });

  test('the ledger resumes when the validators have lost their terms and votes', async () => {
    const cluster = await start(validators);
    for (let restart = 0; restart < 3; restart++) await powerCycle(cluster, () => {});
    for (const node of cluster.nodes)
      for (const key of ['election.term', 'ledger.votes', ...cluster.store(node).keys('epoch')])
        cluster.store(node).delete(key);
    await powerCycle(cluster, () => {});
    await expectGrowth(cluster);
  });
});

test('a backlog of revocations is recorded in several blocks, and deleted in several after it expires', async () => {
  const cluster = await start(1, { parameters: { epochTolerance: 4 } });
  revokeMany(cluster, 13_000);
  await cluster.clock.advance(20_000);
  expect.soft(recordedRevocations(cluster).length).toBe(13_000);
  await powerCycle(cluster, () => cluster.clock.advance(dayMs));
  await expectGrowth(cluster);
  await expectGrowth(cluster);
  expect(recordedRevocations(cluster).length).toBeLessThan(3);
});

test('a leader that lacks a revocation that the others still retain does not stall the ledger', async () => {
  const cluster = await start(2);
  const leader = leaderOf(cluster);
  await expectGrowth(cluster);
  // This is what a leader with a new disk knows, because gossip skips revocations that are about to expire.
  cluster.onStep(({ name }) => name.startsWith('gossip'));
  revocations.of(cluster.world(leader)).inMemory.forget(Number.MAX_SAFE_INTEGER);
  const { height } = await status(cluster);
  await settled(cluster, new SimulatedOperator(cluster).changeMembership());
  await cluster.clock.advance(5_000);
  expect((await status(cluster)).height).toBeGreaterThan(height);
});

test('a recovery whose authorisation expired during a stall finishes when it is authorised again', async () => {
  const cluster = await start(2);
  const operator = new SimulatedOperator(cluster);
  cluster.crash('validator-2');
  cluster.replaceDisk('validator-2');
  operator.replaceKeys('validator-2');
  cluster.start('validator-2');
  await cluster.clock.advance(10_000);
  const stopDropping = cluster.onStep(({ name }) => name === 'ledger.round:commit');
  await settled(cluster, operator.recoverLedger());
  await cluster.clock.advance(5_000);
  expect(await status(cluster)).toMatchObject({ nextSet: { needsRecovery: true } });
  stopDropping();
  await powerCycle(cluster, () => cluster.clock.advance(longStallMs));
  expect(await status(cluster)).toMatchObject({ nextSet: { needsRecovery: true } });
  const { admin, system } = cluster.material;
  const nowMs = Math.floor(clusterNow(cluster.world(first)));
  const fromNs = BigInt(nowMs) * 1_000_000n;
  const adminProof = issueAdminProof({ cluster: 'sim', admin: admin.publicKey, fromNs }, system);
  Object.assign(cluster.material, { adminProof });
  const renewed = nextSnapshot(currentSnapshot(cluster.world(first))!.snapshot, nowMs, {});
  await ask(cluster, first, 'membership.push', { envelope: signSnapshot(renewed, adminProof, nkeySigner(admin.seed)) });
  await cluster.clock.advance(10_000);
  await settled(cluster, operator.recoverLedger());
  await cluster.clock.advance(10_000);
  await expectGrowth(cluster);
});

test('a validator that missed a membership which has since expired votes again after a renewal', async () => {
  const cluster = await start(2);
  const { admin, system } = cluster.material;
  const leader = leaderOf(cluster);
  const follower = cluster.nodes.find((node) => node !== leader)!;
  cluster.crash(follower);
  const renew = (): Promise<unknown> => {
    const nowMs = Math.floor(clusterNow(cluster.world(leader)));
    const proof = issueAdminProof(
      { cluster: 'sim', admin: admin.publicKey, fromNs: BigInt(nowMs) * 1_000_000n },
      system,
    );
    const snapshot = nextSnapshot(currentSnapshot(cluster.world(leader))!.snapshot, nowMs, {});
    return ask(cluster, leader, 'membership.push', { envelope: signSnapshot(snapshot, proof, nkeySigner(admin.seed)) });
  };
  await renew();
  await powerCycle(cluster, () => cluster.clock.advance(longStallMs));
  expect(await status(cluster)).toMatchObject({ height: 1 });
  const world = cluster.world(leader);
  const bus = world.bus as BusCore;
  const monitor = new LedgerMonitor({ world, system: cluster.system(leader), askOwnNode: bus.askOwnNode.bind(bus) });
  const { checks } = runMonitors([monitor], world.clock);
  await cluster.clock.advance(30_000);
  expect(checks()).toMatchObject([{ status: 'failed', fix: { command: ['membership', 'renew'] } }]);
  await renew();
  await cluster.clock.advance(10_000);
  await expectGrowth(cluster);
});

test.each([
  [2, ['membership', 'apply']],
  [1, ['ledger', 'recover']],
])('after one of %i validators has got new keys, the health check advises %j', async (validators, command) => {
  const cluster = await start(validators);
  cluster.crash(first);
  new SimulatedOperator(cluster).replaceKeys(first);
  cluster.start(first);
  await cluster.clock.advance(10_000);
  const world = cluster.world(first);
  const bus = world.bus as BusCore;
  const monitor = new LedgerMonitor({ world, system: cluster.system(first), askOwnNode: bus.askOwnNode.bind(bus) });
  const { checks } = runMonitors([monitor], world.clock);
  await cluster.clock.advance(15_000);
  expect(checks()).toMatchObject([{ needsRecovery: true, fix: { command } }]);
});

test('a validator with a new disk catches up although its only peer has lost old blocks', async () => {
  const cluster = await start(2);
  revokeMany(cluster, 300);
  for (let block = 0; block < 3; block++) await expectGrowth(cluster);
  const keys = cluster.store(first).keys('ledger.blocks.');
  expect(keys.length).toBeGreaterThan(2);
  cluster.store(first).delete(keys[1]!);
  await powerCycle(cluster, () => cluster.replaceDisk('validator-2'));
  await cluster.clock.advance(180_000);
  await expectGrowth(cluster);
});
