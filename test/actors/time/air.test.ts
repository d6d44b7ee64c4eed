import { expect, test } from 'vitest';
import { clockFact, clusterNow, udpBeaconFact } from '../../../actors/facts.ts';
import { airMachine, type ReceivedBeacon } from '../../../machines/air.ts';
import { type Beacon, termOf } from '../../../protocol/messages.ts';
import { encodeMessage } from '../../../protocol/wire.ts';
import { SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import { drive } from '../../support/runtime/machine.ts';

const timing = { beaconIntervalMs: 1_000, beaconTimeoutMs: 3_000 };
const caught = (beaconSeq: number, timestampMs: number, atMs: number, term = termOf(1, 2)) =>
  ({
    type: 'beacon.received',
    received: {
      leader: 'validator-2',
      beacon: { term, beaconSeq, timestampMs } as Beacon,
      atMs,
    } satisfies ReceivedBeacon,
  }) as const;

// ── Statechart ──

test('one beacon is unverified, and a second one an interval later verifies both', () => {
  const machine = drive(airMachine, timing);
  machine.send(caught(1, 50_000, 10));
  expect(machine.state()).toBe('unverified');
  machine.send(caught(2, 51_000, 1_015));
  expect(machine.state()).toBe('verified');
});

test('a lost beacon does not prevent verification by the next one', () => {
  const machine = drive(airMachine, timing);
  machine.send(caught(1, 50_000, 10));
  machine.send(caught(3, 52_000, 2_010));
  expect(machine.state()).toBe('verified');
});

test.each([
  ['that arrives too early', caught(2, 51_000, 110)],
  ['that arrives too late', caught(2, 51_000, 1_900)],
  ['from another term', caught(2, 51_000, 1_010, termOf(2, 1))],
  ['sent right after the first', caught(2, 50_010, 20)],
])('a second beacon %s does not verify the first', (_what, second) => {
  const machine = drive(airMachine, timing);
  machine.send(caught(1, 50_000, 10));
  machine.send(second);
  expect(machine.state()).toBe('unverified');
});

test('a timeout resets verification', async () => {
  const machine = drive(airMachine, timing);
  machine.send(caught(1, 50_000, 10));
  machine.send(caught(2, 51_000, 1_010));
  await machine.clock.advance(3_000);
  expect(machine.state()).toBe('noSignal');
  machine.send(caught(9, 58_000, 8_010));
  expect(machine.state()).toBe('unverified');
});

// ── Simulated cluster ──

const start = async (options: Partial<SimulationOptions> = {}): Promise<SimulatedCluster> => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', air: true, ...options });
  cluster.startAll();
  return cluster;
};
const clockOf = (cluster: SimulatedCluster, node: string): number =>
  clusterNow({ clock: cluster.clockOf(node) ?? cluster.clock.clockOf(), facts: cluster.facts(node) });
const counted = (cluster: SimulatedCluster, node: string, name: string, label: string): number =>
  cluster
    .metrics(node)
    .filter((sample) => sample.name === name && Object.values(sample.labels).includes(label))
    .reduce((sum, { value }) => sum + value, 0);

test('a device without a server synchronises from UDP beacons, whatever its own clock shows', {
  tags: 'slow',
}, async () => {
  const cluster = await start();
  cluster.crash('device-1');
  cluster.setClock('device-1', -7 * 3_600_000);
  await cluster.clock.advance(20_000);
  cluster.start('device-1');
  cluster.disconnect('device-1');
  await cluster.clock.advance(5_000);
  expect(cluster.isSynchronized('device-1')).toBe(true);
  const head = cluster.facts('device-1').get(clockFact)?.head ?? '';
  expect(cluster.epochNow('device-1')).toBe(cluster.epochNow(head));
  expect(Math.abs(clockOf(cluster, 'device-1') - clockOf(cluster, head))).toBeLessThan(1);
});

test('a device stays synchronised for minutes despite clock drift, loss and delay', { tags: 'slow' }, async () => {
  const cluster = await start({
    driftPpm: 100,
    network: { loss: 0.1, delayMs: 1, jitterMs: 10, duplication: 0.05 },
  });
  cluster.disconnect('device-1');
  await cluster.clock.advance(180_000);
  const head = cluster.facts('device-1').get(clockFact)?.head ?? '';
  expect(cluster.epochNow('device-1')).toBeGreaterThan(30);
  expect(Math.abs(clockOf(cluster, 'device-1') - clockOf(cluster, head))).toBeLessThan(20);
});

test('a device without a server follows a new leader', { tags: 'slow' }, async () => {
  const cluster = await start();
  cluster.disconnect('device-1');
  await cluster.clock.advance(20_000);
  const first = cluster.facts('device-1').get(clockFact)?.head ?? '';
  cluster.crash(first);
  await cluster.clock.advance(10_000);
  const { head, synchronized } = cluster.facts('device-1').get(clockFact) ?? {};
  expect(synchronized).toBe(true);
  expect(head).not.toBe(first);
});

test('with no server left, a starting device synchronises, and stays so when its leader fails', {
  tags: 'slow',
}, async () => {
  const cluster = await start({ validators: 3 });
  await cluster.clock.advance(40_000);
  cluster.crash('device-1');
  for (const node of ['validator-1', 'validator-2', 'validator-3']) cluster.disconnect(node);
  await cluster.clock.advance(60_000);
  cluster.start('device-1');
  cluster.disconnect('device-1');
  for (const left of [3, 2, 1]) {
    await cluster.clock.advance(10_000);
    const { head = null, synchronized } = cluster.facts('device-1').get(clockFact) ?? {};
    expect([left, synchronized]).toEqual([left, true]);
    expect(cluster.epochNow('device-1')).toBe(cluster.epochNow(head ?? ''));
    cluster.crash(head ?? '');
  }
});

test('with no server left, a device that is cut off from its leader soon follows another', {
  tags: 'slow',
}, async () => {
  const cluster = await start();
  await cluster.clock.advance(40_000);
  for (const node of cluster.nodes) cluster.disconnect(node);
  await cluster.clock.advance(20_000);
  const lost = cluster.facts('device-1').get(clockFact)?.head ?? '';
  cluster.network.partition(['device-1'], [lost]);
  await cluster.clock.advance(30_000);
  const { head, synchronized } = cluster.facts('device-1').get(clockFact) ?? {};
  expect(synchronized).toBe(true);
  expect(head).not.toBe(lost);
});

test('a burst of replayed beacons does not synchronise a device', async () => {
  const cluster = await start();
  cluster.crash('device-1');
  const recorded: Uint8Array[] = [];
  cluster.listen(({ subject, data }) => {
    if (subject.endsWith('.beacon.beacon')) recorded.push(new Uint8Array(data));
  });
  await cluster.clock.advance(15_000);
  for (const node of ['validator-1', 'validator-2']) cluster.crash(node);
  await cluster.clock.advance(600_000);
  cluster.start('device-1');
  cluster.disconnect('device-1');
  const attacker = cluster.radio('thief');
  for (const datagram of recorded) attacker.broadcast(datagram);
  await cluster.clock.advance(1_000);
  expect(recorded.length).toBeGreaterThan(3);
  expect(counted(cluster, 'device-1', 'air_beacons_total', 'caught')).toBe(recorded.length);
  expect(cluster.isSynchronized('device-1')).toBe(false);
  expect(cluster.epochNow('device-1')).toBe(0);
});

test('invalid datagrams are rejected by reason and do no harm', async () => {
  const cluster = await start();
  cluster.disconnect('device-1');
  await cluster.clock.advance(20_000);
  const stranger = cluster.radio('stranger');
  stranger.broadcast(Uint8Array.of(1, 2, 3));
  const last = cluster.facts('device-1').get(udpBeaconFact)?.beacon;
  if (last === undefined) throw new Error('no beacon was caught');
  stranger.broadcast(encodeMessage({ ...last, beaconSeq: last.beaconSeq + 1 }));
  await cluster.clock.advance(2_000);
  expect(counted(cluster, 'device-1', 'messages_refused_total', 'wire_truncated')).toBe(1);
  expect(counted(cluster, 'device-1', 'messages_refused_total', 'bad_signature')).toBe(1);
  expect(cluster.isSynchronized('device-1')).toBe(true);
});

test('a node that receives beacons from the server ignores datagrams', async () => {
  const cluster = await start();
  await cluster.clock.advance(20_000);
  expect(cluster.facts('device-1').get(udpBeaconFact)).toBeUndefined();
  expect(counted(cluster, 'device-1', 'air_beacons_total', 'caught')).toBe(0);
  const head = cluster.facts('device-1').get(clockFact)?.head ?? '';
  expect(counted(cluster, head, 'air_beacons_total', 'said')).toBeGreaterThan(5);
});

test('a device falls back to UDP while its server delivers no beacons', { tags: 'slow' }, async () => {
  const cluster = await start();
  await cluster.clock.advance(20_000);
  const heal = ['validator-1', 'validator-2'].map((node) => cluster.betray(node, 'silence'));
  await cluster.clock.advance(4 * cluster.parameters.beaconTimeoutMs);
  for (let i = 0; i < 20; i++) {
    await cluster.clock.advance(1_000);
    expect(cluster.isSynchronized('device-1')).toBe(true);
  }
  const heard = counted(cluster, 'device-1', 'air_beacons_total', 'caught');
  expect(heard).toBeGreaterThan(20);
  for (const lift of heal) lift();
  await cluster.clock.advance(2 * cluster.parameters.beaconTimeoutMs);
  const later = counted(cluster, 'device-1', 'air_beacons_total', 'caught');
  await cluster.clock.advance(20_000);
  expect(counted(cluster, 'device-1', 'air_beacons_total', 'caught')).toBe(later);
  expect(cluster.isSynchronized('device-1')).toBe(true);
});
