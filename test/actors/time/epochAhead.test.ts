/** Tests a validator that stored a high epoch under release 0.6, and then follows a leader whose epoch is lower. */
// @module-tag slow
import { expect, test } from 'vitest';
import { clockFact, leaderFact } from '../../../actors/facts.ts';
import { currentSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import type { EpochRecord } from '../../../machines/epoch.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { ask } from '../../support/cluster/tokens.ts';

const hourMs = 3_600_000;
const fast = 'validator-1';
const leader = 'validator-2';

/** Returns a cluster in which the lower-priority validator has just synchronised with a leader that is `byMs` behind. */
const rejoinAhead = async (byMs: number, membershipLifetimeMs?: number): Promise<SimulatedCluster> => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field' });
  cluster.start(fast);
  await cluster.clock.advance(30_000);
  if (membershipLifetimeMs !== undefined) await expireMembership(cluster, membershipLifetimeMs);
  const epoch = cluster.epochNow(fast) + Math.ceil(byMs / cluster.parameters.epochDurationMs);
  const { term, seq } = cluster.store(fast).get('epoch.record') as EpochRecord;
  cluster.store(fast).put('epoch.record', { epoch, term, seq });
  cluster.crash(fast);
  // In a cold start of both validators, the leader would begin with the later time.
  for (const node of [leader, 'device-1']) cluster.start(node);
  await cluster.clock.runUntil(() => cluster.isSynchronized('device-1'), 60_000, 'a leader');
  cluster.start(fast);
  await cluster.clock.runUntil(() => cluster.isSynchronized(fast), 60_000, 'synchronisation');
  expect(cluster.facts(fast).get(clockFact)?.head).toBe(leader);
  expect(cluster.epochNow(fast)).toBeGreaterThan(cluster.epochNow(leader) + 1);
  return cluster;
};

/** Gives the fast validator a membership that expires `lifetimeMs` from now in real time. */
const expireMembership = async (cluster: SimulatedCluster, lifetimeMs: number): Promise<void> => {
  const { admin, adminProof } = cluster.material;
  const next = nextSnapshot(currentSnapshot(cluster.world(fast))!.snapshot, 0, {});
  const expiresAtNs = BigInt(Math.floor(cluster.clock.now() + lifetimeMs)) * 1_000_000n;
  const envelope = signSnapshot({ ...next, expiresAtNs }, adminProof, nkeySigner(admin.seed));
  await ask(cluster, fast, 'membership.push', { envelope });
  expect(currentSnapshot(cluster.world(fast))?.snapshot.expiresAtNs).toBe(expiresAtNs);
};

const epochsOf = (cluster: SimulatedCluster): readonly number[] => cluster.nodes.map((node) => cluster.epochNow(node));

test.each([
  ['two minutes', 120_000, undefined],
  ['23 hours', 23 * hourMs, undefined],
  ['a third of the membership lifetime', hourMs, 3 * hourMs],
])('a validator that is ahead by %s moves the cluster forward, and then yields', async (_, byMs, lifetimeMs) => {
  const cluster = await rejoinAhead(byMs, lifetimeMs);
  const { electionTimeoutMs, beaconIntervalMs, holdDownMs } = cluster.parameters;
  const epoch = cluster.epochNow(fast);
  await cluster.clock.advance(electionTimeoutMs + beaconIntervalMs);
  expect(epochsOf(cluster)).toEqual([epoch, epoch, epoch]);
  await cluster.clock.advance(3 * holdDownMs);
  const restored = cluster.facts(fast).get(leaderFact);
  expect(restored?.name).toBe(leader);
  await cluster.clock.advance(5 * 60_000);
  expect(cluster.facts(fast).get(leaderFact)).toEqual(restored);
  expect(new Set(epochsOf(cluster)).size).toBe(1);
});

test.each([
  ['more than a day', 25 * hourMs, undefined],
  ['more than half of the membership lifetime', hourMs, 1.5 * hourMs],
])('a validator that is ahead by %s leaves the cluster time unchanged', async (_, byMs, lifetimeMs) => {
  const cluster = await rejoinAhead(byMs, lifetimeMs);
  const [epoch, head] = [cluster.epochNow(leader), cluster.facts(leader).get(leaderFact)];
  await cluster.clock.advance(4 * cluster.parameters.epochDurationMs);
  expect(cluster.facts(leader).get(leaderFact)).toEqual(head);
  expect(cluster.epochNow(leader)).toBe(epoch + 4);
});
