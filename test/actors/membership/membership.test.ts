/** Membership changes in a simulated cluster: during a partition, after it heals, and with a node that missed them. */
import { afterEach, expect, test } from 'vitest';
import { membersFact } from '../../../actors/facts.ts';
import { currentSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import {
  compareSnapshots,
  nextSnapshot,
  withoutMember,
  withRevokedMember,
} from '../../../protocol/membership/successor.ts';
import type { Snapshot, SnapshotFields } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

let cluster: SimulatedCluster;
afterEach(() => expect(cluster.failures).toEqual([]));

const verified = (envelope: unknown): Snapshot =>
  verifySnapshot(envelope, { systemKey: cluster.material.system.publicKey, clusterId: 'sim' });

const heldBy = (node: string): Snapshot => {
  const held = currentSnapshot(cluster.world(node));
  if (held === undefined) throw new Error(`${node} holds nothing`);
  return held.snapshot;
};

const push = async (node: string, change: (present: Snapshot) => Partial<SnapshotFields>): Promise<Snapshot> => {
  const present = heldBy(node);
  const fields = nextSnapshot(present, cluster.clock.now(), change(present));
  const envelope = signSnapshot(fields, cluster.material.adminProof, nkeySigner(cluster.material.admin.seed));
  const answer = cluster.ask(node, 'membership.push', { envelope, by: 'test' });
  await cluster.clock.advance(2_000);
  expect(await answer).toMatchObject({ taken: true, seq: fields.seq });
  return verified(envelope);
};

test('after a partition all nodes converge within one pull, none regresses, and none trusts a revoked key', {
  tags: 'slow',
}, async () => {
  cluster = await startSimulatedCluster({ seed: 7, validators: 3, devices: 4 }, 5_000);
  const heal = cluster.network.partition(
    ['validator-1', 'device-1', 'device-2'],
    ['validator-2', 'validator-3', 'device-3', 'device-4'],
  );
  const revoking = await push('validator-1', (present) => withRevokedMember(present, 'device-4'));
  const removing = await push('validator-2', (present) => withoutMember(present, 'device-2'));
  cluster.crash('device-1');
  expect(heldBy('device-2').hash).toEqual(revoking.hash);
  expect(heldBy('device-3').hash).toEqual(removing.hash);
  const before = cluster.nodes.filter((name) => cluster.isRunning(name)).map(heldBy);
  heal();
  cluster.start('device-1');
  await cluster.clock.advance(30_000);
  for (const name of cluster.nodes) expect(heldBy(name).hash, name).toEqual(revoking.hash);
  for (const old of before) expect(compareSnapshots(revoking, old)).toBeGreaterThanOrEqual(0);
  for (const name of cluster.nodes)
    expect(cluster.system(name).facts.get(membersFact)?.byName('device-4')?.name, name).toBeUndefined();
});

test('a node that is stalled or has a full disk during a change adopts the new membership afterwards', {
  tags: 'slow',
}, async () => {
  cluster = await startSimulatedCluster({ seed: 9, validators: 3, devices: 2 });
  cluster.clockOf('validator-2')?.stall(20_000);
  const makeRoom = cluster.fillDisk('device-1');
  const next = await push('validator-1', (present) => withRevokedMember(present, 'device-2'));
  await cluster.clock.advance(15_000);
  const late = ['validator-2', 'device-1'];
  expect(late.map((name) => heldBy(name).seq)).toEqual([1, 1]);
  makeRoom();
  await cluster.clock.advance(30_000);
  expect(late.map((name) => heldBy(name).hash)).toEqual([next.hash, next.hash]);
});

test('a node is healthy while it reaches most members, degraded otherwise, and unconfigured once removed', async () => {
  cluster = await SimulatedCluster.create({ seed: 8, preset: 'lab' });
  cluster.startAll();
  const statusOf = async (node: string) => {
    await cluster.clock.advance(8_000);
    const answer = cluster.ask(node, 'membership.status');
    await cluster.clock.advance(100);
    return answer;
  };
  expect(await statusOf('validator-1')).toMatchObject({ state: 'healthy', online: 3, members: 3, reason: null });
  cluster.crash('validator-2');
  expect(await statusOf('validator-1')).toMatchObject({ state: 'healthy', online: 2, absent: ['validator-2'] });
  cluster.crash('device-1');
  const alone = { state: 'degraded', online: 1, reason: 'this node can reach only 1 of 3 members, including itself' };
  expect(await statusOf('validator-1')).toMatchObject(alone);
  cluster.start('device-1');
  expect(await statusOf('validator-1')).toMatchObject({ state: 'healthy', online: 2 });
  await push('validator-1', (present) => withoutMember(present, 'device-1'));
  const outside = { state: 'unconfigured', reason: 'members: snapshot 2 does not list this node with these keys' };
  expect(await statusOf('device-1')).toMatchObject(outside);
  expect(await statusOf('validator-1')).toMatchObject({ state: 'degraded', online: 1, members: 2 });
});
