/**
 * Every member learns within seconds which others are reachable, and is not misled by replayed or forged heartbeats.
 */
import { expect, test } from 'vitest';
import { presenceFact } from '../../../actors/facts.ts';
import { peerTable } from '../../../actors/membership/peerTable.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import type { PresenceStatus } from '../../../protocol/membership/verbs.ts';
import { decodeNkeySeed } from '../../../protocol/nkeys.ts';
import { signMessage } from '../../../protocol/wire.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { ask, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const [first, second, device] = ['validator-1', 'validator-2', 'device-1'] as const;
/** Long enough for a few ping rounds. */
const soonMs = 9_000;

const connected = (cluster: SimulatedCluster, node: string) => cluster.facts(node).get(presenceFact)?.connected;
const stateOf = async (cluster: SimulatedCluster, observer: string, name: string) => {
  const { members } = await ask<PresenceStatus>(cluster, observer, 'presence.status', {});
  return members.find((member) => member.name === name)?.state;
};
const counted = (cluster: SimulatedCluster, node: string, metric: string, reason: string) =>
  cluster
    .metrics(node)
    .filter(({ name, labels }) => name === metric && labels.reason === reason)
    .reduce((sum, { value }) => sum + value, 0);

test('members detect each other at startup, a crash within seconds, and a restart immediately', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({}, soonMs);
  expect(connected(cluster, first)).toEqual([device, second]);
  expect(connected(cluster, device)).toEqual([first, second]);
  cluster.crash(second);
  await cluster.clock.advance(soonMs);
  expect([connected(cluster, first), connected(cluster, device)]).toEqual([[device], [first]]);
  expect(await stateOf(cluster, first, second)).toBe('gone');
  const shown = cluster
    .metrics(first)
    .flatMap(({ name, value }) => (name.startsWith('members_') ? [[name, value]] : []));
  expect(Object.fromEntries(shown)).toEqual({ members_connected: 1, members_away: 1 });
  cluster.start(second);
  await cluster.clock.advance(100);
  expect(connected(cluster, first)).toEqual([device, second]);
});

test('a disconnected node sees no members, and sees all of them again after it reconnects', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({}, soonMs);
  const back = cluster.disconnect(first);
  await cluster.clock.advance(soonMs);
  expect([connected(cluster, first), connected(cluster, second)]).toEqual([[], [device]]);
  back();
  await cluster.clock.advance(soonMs);
  expect([connected(cluster, first), connected(cluster, second)]).toEqual([
    [device, second],
    [device, first],
  ]);
});

test('a lagging member is busy, an unresponsive one is hung, and a killed one is gone', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({}, soonMs);
  cluster.clockOf(second)?.stall(2_500);
  // A member reports its lag only until its next heartbeat.
  const isBusy = () => peerTable.of(cluster.world(first)).get(second)?.state === 'busy';
  await cluster.clock.runUntil(isBusy, soonMs, 'the lag to be reported');
  expect(await stateOf(cluster, first, second)).toBe('busy');
  expect(connected(cluster, first)).toContain(second);
  const answers = cluster.network.cut([second], [first, device]);
  await cluster.clock.advance(2 * soonMs);
  expect(await stateOf(cluster, first, second)).toBe('hung');
  expect(connected(cluster, first)).toEqual([device]);
  // By then its server should have closed the idle connection, although some servers miss that and still list it.
  await cluster.clock.advance(80_000);
  expect(await stateOf(cluster, first, second)).toBe('gone');
  answers();
  await cluster.clock.advance(3 * soonMs);
  expect(await stateOf(cluster, first, second)).toBe('here');
  cluster.crash(second);
  await cluster.clock.advance(soonMs);
  expect(await stateOf(cluster, first, second)).toBe('gone');
});

const heartbeatOf = (
  cluster: SimulatedCluster,
  name: string,
  change: { count?: number; byMs?: number; seed?: string },
) => {
  const node = cluster.member(name);
  const timestampMs = Math.floor(cluster.clock.now()) + (change.byMs ?? 0);
  const here = { from: node.mac, count: change.count ?? timestampMs, timestampMs, lateMs: 0, missing: [] };
  const signer = createSigner(decodeNkeySeed(change.seed ?? node.member.seed));
  return signMessage({ type: 'presence', ...here }, 'sim', signer.sign);
};

test('replayed, misdated or forged heartbeats do not make a dead member appear alive', async () => {
  const cluster = await startSimulatedCluster({}, soonMs);
  const recorded = heartbeatOf(cluster, second, {});
  cluster.inject(second, 'presence.here', recorded);
  cluster.crash(second);
  await cluster.clock.advance(soonMs);
  const wrong = [
    recorded,
    heartbeatOf(cluster, second, { byMs: 6 * 60_000 }),
    heartbeatOf(cluster, second, { byMs: -6 * 60_000, count: Number.MAX_SAFE_INTEGER }),
    heartbeatOf(cluster, second, { seed: cluster.material.admin.seed }),
  ];
  for (const bytes of wrong) cluster.inject(second, 'presence.here', bytes);
  cluster.inject(device, 'presence.here', heartbeatOf(cluster, second, {}));
  await cluster.clock.advance(100);
  expect(connected(cluster, first)).toEqual([device]);
  const refused = ['replayed', 'not_fresh', 'bad_signature', 'wrong_sender'].map((reason) =>
    counted(cluster, first, 'messages_refused_total', reason),
  );
  expect(refused).toEqual([1, 2, 1, 1]);
});

test('heartbeats from non-members are counted and silently ignored', async () => {
  const cluster = await startSimulatedCluster({}, soonMs);
  const stranger = cluster.connect('client-7', 'client');
  stranger.say('presence.here', heartbeatOf(cluster, second, {}));
  await cluster.clock.advance(100);
  expect(counted(cluster, first, 'presence_ignored_total', 'not_a_member')).toBe(1);
  expect(counted(cluster, first, 'messages_refused_total', 'not_a_member')).toBe(0);
});

test('a restarted node remembers when a member went down, using one small store entry', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({}, soonMs);
  cluster.crash(second);
  await cluster.clock.advance(70_000);
  const seen = () => ask<PresenceStatus>(cluster, first, 'presence.status', {});
  const sinceMs = (await seen()).members.find(({ name }) => name === second)?.sinceMs;
  expect(cluster.store(first).keys('presence.')).toEqual(['presence.seen']);
  cluster.crash(first);
  cluster.start(first);
  await cluster.clock.advance(soonMs);
  const again = (await seen()).members.find(({ name }) => name === second);
  expect(again).toMatchObject({ state: 'gone', sinceMs: Math.round(sinceMs ?? 0) });
});
