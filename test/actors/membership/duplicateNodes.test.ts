/** Duplicate nodes are detected within seconds and one of them stops. A restart is never mistaken for a duplicate. */
import { expect, test } from 'vitest';
import { duplicateDetector, duplicateStopReason } from '../../../actors/membership/duplicateNodes.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { ask, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const soonMs = 8_000;
const copy = 'copied card';

const machinesSeenBy = (cluster: SimulatedCluster, node: string, name = 'device-1') =>
  duplicateDetector
    .of(cluster.world(node))
    .findDuplicates(name)
    .map(({ isStopped, place }) => `${place}${isStopped ? ' stopped' : ''}`)
    .sort();

test('every validator detects a cloned disk, the clone stops, and the original keeps running', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ validators: 3, devices: 3 }, 20_000);
  cluster.startCopy('device-1', copy);
  await cluster.clock.advance(soonMs);
  for (const node of cluster.nodes.filter((name) => name.startsWith('validator')))
    expect(machinesSeenBy(cluster, node), node).toEqual([`${copy} stopped`, 'device-1']);
  expect(duplicateStopReason(cluster.world(copy))).toContain(
    'device-1 is also running as device-1 and it connected first',
  );
  const runningActors = (machine: string) =>
    cluster.tree(machine)?.children.flatMap(({ id, status }) => (status === 'running' ? [id] : []));
  expect(runningActors(copy)).toEqual(['device-1/membership', 'device-1/presence']);
  expect(duplicateStopReason(cluster.world('device-1'))).toBeUndefined();
  // Requests to device-1 reach the active machine.
  for (let asked = 0; asked < 5; asked++)
    expect(await ask(cluster, 'device-1', 'membership.status', {})).toMatchObject({ state: 'healthy' });

  cluster.system('validator-2').supervisor('validator-2').command('command.stop', 'presence');
  await cluster.clock.advance(1_000);
  expect(duplicateDetector.of(cluster.world('validator-2')).listDuplicates(), 'after presence was stopped').toEqual([]);
  cluster.stopCopy(copy);
  await cluster.clock.advance(60_000);
  for (const node of cluster.nodes)
    expect(duplicateDetector.of(cluster.world(node)).listDuplicates(), node).toEqual([]);
});

test('a stopped duplicate waits for an operator even after the other machine has gone, and then resumes', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ validators: 3, devices: 3 }, 20_000);
  cluster.startCopy('device-1', copy);
  await cluster.clock.advance(40_000);
  cluster.crash('device-1');
  await cluster.clock.advance(60_000);
  expect(duplicateStopReason(cluster.world(copy))).toContain('it connected first');
  expect(duplicateStopReason(cluster.world(copy))).toContain('has disconnected, so restart this machine');
  const resume = { id: 'device-1/membership', event: { type: 'operator.verify' }, by: 'test' };
  await ask(cluster, 'device-1', 'actor.send', resume);
  await cluster.clock.advance(soonMs);
  expect(await ask(cluster, 'device-1', 'membership.status', {})).toMatchObject({ state: 'healthy' });
  expect(cluster.isSynchronized(copy)).toBe(true);
});

test('a machine that starts shortly before the old one stops takes over automatically', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 2, devices: 1 }, 20_000);
  cluster.startCopy('device-1', copy);
  await cluster.clock.advance(soonMs);
  expect(duplicateStopReason(cluster.world(copy))).toContain('it connected first');
  cluster.crash('device-1');
  await cluster.clock.advance(60_000);
  expect(cluster.isSynchronized(copy)).toBe(true);
});

test('a laptop that resumes from sleep stops, and its replacement keeps running', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 2, devices: 1 }, 20_000);
  const wake = cluster.disconnect('device-1');
  await cluster.clock.advance(soonMs);
  cluster.startCopy('device-1', copy);
  await cluster.clock.advance(soonMs);
  wake();
  await cluster.clock.advance(soonMs);
  expect(duplicateStopReason(cluster.world(copy))).toBeUndefined();
  expect(duplicateStopReason(cluster.world('device-1'))).toContain(`${copy} is also running as device-1`);
});

test('duplicates without a start ID cause no extra pings', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 2, devices: 1 }, 20_000);
  cluster.crash('device-1');
  let asked = 0;
  const answer = () => {
    // Fail here, because an endless ping loop would hang the test.
    if (++asked > 100) throw new Error('asked without end');
    return { lateMs: 0 };
  };
  for (let machine = 0; machine < 2; machine++) cluster.connect('device-1').answer('presence.ping', answer);
  await cluster.clock.advance(20_000);
  expect(asked).toBeGreaterThan(0);
  expect(asked).toBeLessThan(50);
});

test('a device that reports a fake duplicate cannot stop a node', async () => {
  const cluster = await startSimulatedCluster({ validators: 3, devices: 2 }, 20_000);
  const [place, start] = ['made up', 'f'.repeat(16)];
  const liar = cluster.connect('device-2');
  const machines = [{ start, place, upMs: 1e9, isMeant: true, isStopped: false }];
  for (let asked = 0; asked < 3; asked++) {
    void liar.ask('validator-1', 'presence.ping', { machines }).catch(() => undefined);
    await cluster.clock.advance(soonMs / 2);
  }
  expect(duplicateStopReason(cluster.world('validator-1'))).toBeUndefined();
});

test('restarts, stalls, wrong clocks and late messages are never mistaken for a duplicate', {
  tags: 'slow',
}, async () => {
  const network = { loss: 0.05, delayMs: 1, jitterMs: 900, duplication: 0.2 };
  const cluster = await startSimulatedCluster({ validators: 3, devices: 3, network }, 20_000);
  const names = ['device-1', 'validator-2', 'device-3'];
  for (let round = 0; round < 30; round++) {
    const name = names[round % names.length] ?? '';
    if (round % 5 === 0) cluster.clockOf(name)?.stall(4_000);
    if (round % 3 === 0) cluster.stepClock(name, 3_600_000 * (round % 2 === 0 ? 1 : -1));
    cluster.crash(name);
    cluster.start(name);
    await cluster.clock.advance(100 + 370 * (round % 7));
    for (const node of cluster.nodes)
      expect(duplicateDetector.of(cluster.world(node)).listDuplicates(), node).toEqual([]);
  }
});

test('a cloned device is found within seconds even if heartbeats are minutes apart', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ parameters: { epochDurationMs: 3_600_000 } }, 20_000);
  cluster.startCopy('device-1', copy);
  await cluster.clock.advance(soonMs);
  expect(duplicateStopReason(cluster.world(copy))).toContain('it connected first');
});

test('the devices find the clone of a sole validator', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 1, devices: 3 }, 20_000);
  cluster.startCopy('validator-1', copy);
  await cluster.clock.advance(2 * soonMs);
  expect(duplicateStopReason(cluster.world(copy))).toContain('it connected first');
  expect(duplicateStopReason(cluster.world('validator-1'))).toBeUndefined();
});
