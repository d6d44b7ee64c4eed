/** A cluster with a node whose hardware clock is far off. Epochs and terms never decrease, and all nodes converge. */
import { expect, test } from 'vitest';
import { clockFact, leaderFact } from '../../../actors/facts.ts';
import { termOf } from '../../../protocol/messages.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const hourMs = 3_600_000;

const expectAgreement = (cluster: SimulatedCluster): void => {
  const clocks = cluster.nodes.map((node) => cluster.facts(node).get(clockFact));
  for (const clock of clocks) expect(clock?.synchronized).toBe(true);
  expect(new Set(clocks.map((clock) => clock?.head)).size).toBe(1);
  expect(new Set(cluster.nodes.map((node) => cluster.epochNow(node))).size).toBe(1);
};

/** Sends a request and advances virtual time for the reply. */
const ask = async (cluster: SimulatedCluster, ...request: Parameters<SimulatedCluster['ask']>): Promise<unknown> => {
  const reply = cluster.ask(...request);
  await cluster.clock.advance(50);
  return reply;
};

test('a validator that led alone with a clock an hour ahead moves the others forward when it leads them', {
  tags: 'slow',
}, async () => {
  const cluster = await SimulatedCluster.create({ seed: 11, preset: 'field' });
  cluster.setClock('validator-2', hourMs);
  cluster.start('validator-2');
  await cluster.clock.advance(10 * 60_000);
  const alone = cluster.epochNow('validator-2');
  expect(alone).toBeGreaterThan(hourMs / cluster.parameters.epochDurationMs);
  cluster.crash('validator-2');
  cluster.start('validator-1');
  cluster.start('device-1');
  await cluster.clock.advance(10 * 60_000);
  cluster.start('validator-2');
  await cluster.clock.advance(2 * cluster.parameters.holdDownMs + 60_000);
  expect(cluster.facts('validator-1').get(leaderFact)?.name).toBe('validator-2');
  expectAgreement(cluster);
  expect(cluster.epochNow('device-1')).toBeGreaterThanOrEqual(alone);
});

test('a cluster that ran on a fast clock keeps its epoch after restarting with correct clocks', {
  tags: 'slow',
}, async () => {
  const cluster = await SimulatedCluster.create({ seed: 12, preset: 'field' });
  cluster.setClock('validator-2', hourMs);
  cluster.startAll();
  await cluster.clock.advance(5 * 60_000);
  expectAgreement(cluster);
  const before = cluster.epochNow('device-1');
  for (const node of cluster.nodes) cluster.crash(node);
  cluster.setClock('validator-2', 0);
  cluster.startAll();
  await cluster.clock.advance(5 * 60_000);
  expectAgreement(cluster);
  expect(cluster.epochNow('device-1')).toBeGreaterThanOrEqual(before);
});

test('a leader that meets a newer leader with a different time adopts it without waiting for a timeout', async () => {
  const cluster = await SimulatedCluster.create({ seed: 13, preset: 'field' });
  cluster.setClock('validator-2', hourMs);
  cluster.start('validator-2');
  cluster.network.partition(['validator-2'], ['validator-1', 'device-1']);
  cluster.start('validator-1');
  cluster.start('device-1');
  await cluster.clock.advance(2 * cluster.parameters.holdDownMs);
  cluster.network.heal();
  const heads = () => new Set(['validator-1', 'validator-2'].map((node) => cluster.facts(node).get(leaderFact)?.name));
  await cluster.clock.runUntil(() => heads().size === 1, 60_000, 'one head');
  await cluster.clock.advance(2 * cluster.parameters.beaconIntervalMs);
  const [head] = heads();
  for (const node of cluster.nodes) expect([node, cluster.facts(node).get(clockFact)?.head]).toEqual([node, head]);
});

test('stopping the election actor stops beacons, and stopping the epoch actor stops serving requests', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ seed: 14 });
  const head = cluster.facts('device-1').get(clockFact)?.head ?? '';
  const other = head === 'validator-1' ? 'validator-2' : 'validator-1';
  await ask(cluster, head, 'supervisor.stop', { id: `${head}/election` });
  expect(cluster.facts(head).get(leaderFact)).toBeNull();
  await cluster.clock.advance(20_000);
  expect(cluster.facts('device-1').get(clockFact)).toMatchObject({ head: other, synchronized: true });
  await ask(cluster, head, 'supervisor.stop', { id: `${head}/epoch` });
  for (let i = 0; i < 20; i++) expect(await ask(cluster, 'any', 'epoch.get')).toMatchObject({ synchronized: true });
});

test('after a partition, a leader claims a term above any that the other side has seen', async () => {
  const cluster = await startSimulatedCluster({ seed: 15 });
  const head = cluster.facts('device-1').get(clockFact)?.head ?? '';
  const other = head === 'validator-1' ? 'validator-2' : 'validator-1';
  cluster.network.partition([head], [other, 'device-1']);
  await cluster.clock.advance(10_000);
  expect(cluster.facts('device-1').get(clockFact)?.head).toBe(other);
  cluster.crash(other);
  cluster.network.heal();
  await cluster.clock.advance(10_000);
  expect(cluster.facts('device-1').get(clockFact)).toMatchObject({ head, synchronized: true });
});

test('a node that returns after many elections with its clock a month behind soon synchronises', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ seed: 16 });
  cluster.crash('device-1');
  for (let elections = 0; elections < 20; elections++) {
    const head = ['validator-1', 'validator-2'].find((node) => cluster.facts(node).get(leaderFact)?.self) ?? '';
    await ask(cluster, head, 'actor.send', { id: `${head}/election`, event: { type: 'operator.stepDown' } });
    await cluster.clock.advance(10_000);
  }
  cluster.setClock('device-1', -30 * 86_400_000);
  cluster.start('device-1');
  await cluster.clock.advance(30_000);
  expect(cluster.isSynchronized('device-1')).toBe(true);
});

test('a device that lost its epoch record but not its term accepts the leader after a large term jump', async () => {
  const cluster = await startSimulatedCluster({ seed: 16 });
  for (const node of ['validator-1', 'validator-2']) {
    cluster.store(node).put('election.term', { term: termOf(60, 1), atMs: cluster.clock.now(), credit: 0 });
    cluster.crash(node);
    cluster.start(node);
  }
  await cluster.clock.advance(10_000);
  expect(cluster.facts('device-1').get(clockFact)).toMatchObject({ synchronized: true });
  cluster.store('device-1').delete('epoch.record');
  cluster.crash('device-1');
  cluster.start('device-1');
  await cluster.clock.advance(2 * cluster.parameters.beaconTimeoutMs);
  const refused = cluster.metrics('device-1').filter(({ name }) => name === 'messages_refused_total');
  expect(refused.map(({ labels }) => labels.reason)).not.toContain('implausible_term');
  expect(cluster.facts('device-1').get(clockFact)).toMatchObject({ synchronized: true });
});
