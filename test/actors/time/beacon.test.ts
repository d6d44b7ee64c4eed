import { expect, test } from 'vitest';
import { clockFact } from '../../../actors/facts.ts';
import { beaconMachine } from '../../../machines/beacon.ts';
import type { Beacon } from '../../../protocol/messages.ts';
import { decodeMessage } from '../../../protocol/wire.ts';
import { SimulatedCluster } from '../../../simulation/cluster.ts';
import { drive } from '../../support/runtime/machine.ts';

test('a node that is not the leader sends no beacons', () => {
  const machine = drive(beaconMachine, undefined);
  machine.send({ type: 'leadership.lost' });
  expect(machine.state()).toBe('standby');
  expect(machine.effects()).toEqual([]);
});

test('the leader broadcasts in its term, and restarts the broadcast in a new term', () => {
  const machine = drive(beaconMachine, undefined);
  machine.send({ type: 'leadership.won', term: 258 });
  machine.send({ type: 'leadership.won', term: 258 });
  machine.send({ type: 'leadership.won', term: 514 });
  expect(machine.calls).toEqual([
    { effect: 'broadcastBeacons', params: { term: 258 } },
    { effect: 'broadcastBeacons', params: { term: 514 } },
  ]);
});

test('a node that loses leadership stops broadcasting', () => {
  const machine = drive(beaconMachine, undefined);
  machine.send({ type: 'leadership.won', term: 258 });
  machine.send({ type: 'beacon.sent', beacon: { beaconSeq: 1 } as Beacon });
  machine.send({ type: 'leadership.lost' });
  expect(machine.state()).toBe('standby');
  expect(machine.context()).toMatchObject({ term: 258, sent: 1, last: { beaconSeq: 1 } });
});

test('a restarted beacon actor continues with the next sequence number of its term', async () => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab' });
  cluster.startAll();
  await cluster.clock.advance(30_000);
  const head = cluster.facts('device-1').get(clockFact)?.head ?? '';
  const sequence: number[] = [];
  cluster.listen(({ subject, data, to }) => {
    if (to !== 'device-1' || !subject.endsWith('.beacon.beacon')) return;
    const { term, beaconSeq } = decodeMessage(data) as Beacon;
    expect(term).toBe(cluster.facts(head).get(clockFact)?.term);
    sequence.push(beaconSeq);
  });
  await cluster.clock.advance(3_000);
  const killed = cluster.killActor(head, 'beacon');
  await cluster.clock.advance(3_000);
  expect(await killed).toBe(true);
  expect(sequence.length).toBeGreaterThan(5);
  expect(sequence).toEqual(sequence.map((_, i) => (sequence[0] ?? 0) + i));
});
