/** The health checks that a node reports on `/readyz` and to `status` and `doctor`, in a simulated cluster. */
// @module-tag slow
import { expect, test } from 'vitest';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { runNodeChecks } from '../../cluster/host/nodeHealth.ts';
import { signSnapshot } from '../../protocol/membership/sign.ts';
import { nextSnapshot, withoutMember } from '../../protocol/membership/successor.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import type { SimulatedCluster } from '../../simulation/index.ts';
import { startSimulatedCluster } from '../support/cluster/tokens.ts';

const settledMs = 9_000;

/** Returns the reasons of the failing checks, by check name. */
const unready = (cluster: SimulatedCluster, node: string): Readonly<Record<string, string | undefined>> =>
  Object.fromEntries(
    runNodeChecks(cluster.world(node), cluster.system(node), {}).flatMap(({ name, ready, reason }) =>
      ready ? [] : [[name, reason]],
    ),
  );

test('the minority side of a partition reports that it cannot issue tokens, and the majority is ready', async () => {
  const cluster = await startSimulatedCluster({ seed: 11, validators: 3, devices: 1, threshold: 2 }, settledMs);
  for (const node of cluster.nodes) expect(unready(cluster, node), node).toEqual({});
  const heal = cluster.network.partition(['validator-1', 'device-1'], ['validator-2', 'validator-3']);
  await cluster.clock.advance(3 * settledMs);
  expect(unready(cluster, 'validator-1')).toEqual({
    signing: 'no tokens can be issued: 2 validators must sign together, and only 1 of 3 are available',
  });
  expect(unready(cluster, 'validator-2')).toEqual({});
  heal();
  await cluster.clock.advance(3 * settledMs);
  expect(unready(cluster, 'validator-1')).toEqual({});
});

test('a full disk is reported only by the affected node, until a write succeeds', async () => {
  const cluster = await startSimulatedCluster({ seed: 12 }, settledMs);
  const free = cluster.fillDisk('validator-1');
  await cluster.clock.advance(70_000);
  expect(unready(cluster, 'validator-1')).toEqual({ disk: expect.stringContaining('the disk is full') });
  expect(unready(cluster, 'device-1')).toEqual({});
  free();
  await cluster.clock.advance(70_000);
  expect(unready(cluster, 'validator-1')).toEqual({});
});

test('a removed member reports its removal, but not the failures that follow from it', async () => {
  const cluster = await startSimulatedCluster({ seed: 13 }, settledMs);
  const present = currentSnapshot(cluster.world('validator-1'))?.snapshot;
  if (present === undefined) throw new Error('validator-1 holds no membership');
  const fields = nextSnapshot(present, cluster.clock.now(), withoutMember(present, 'device-1'));
  const envelope = signSnapshot(fields, cluster.material.adminProof, nkeySigner(cluster.material.admin.seed));
  const answer = cluster.ask('validator-1', 'membership.push', { envelope, by: 'test' });
  await cluster.clock.advance(settledMs);
  await answer;
  expect(unready(cluster, 'device-1')).toEqual({
    member: `unconfigured: membership snapshot ${fields.seq} does not list this node with these keys`,
  });
});

test('a validator reports that its signer is stopped', async () => {
  const cluster = await startSimulatedCluster({ seed: 14, validators: 2, threshold: 2 }, settledMs);
  cluster.system('validator-2').supervisor('validator-2/identity').command('command.stop', 'signer');
  await cluster.clock.advance(1_000);
  expect(unready(cluster, 'validator-2')).toEqual({ signing: 'cannot sign tokens: validator-2/signer is stopped' });
});

test.each([
  ['validator-1', 'validator-1/identity', 'keyRotation', 'keys are not rotated'],
  ['device-1', 'device-1', 'identity', 'keys are not rotated'],
  ['device-1', 'device-1', 'membership', 'membership changes are not applied'],
])('%s stays ready but warns when %s has stopped %s', async (node, supervisor, actor, effect) => {
  const cluster = await startSimulatedCluster({ seed: 15 }, settledMs);
  const warnings = () =>
    runNodeChecks(cluster.world(node), cluster.system(node), {}).filter(({ name }) => name.startsWith('actor '));
  expect(warnings()).toEqual([]);
  cluster.system(node).supervisor(supervisor).command('command.stop', actor);
  await cluster.clock.advance(1_000);
  expect(warnings()).toMatchObject([
    { ready: true, reason: `${effect}: ${node}/${actor} is stopped`, fix: { command: ['start', `${node}/${actor}`] } },
  ]);
});
