import { expect, test } from 'vitest';
import { clockFact } from '../../../actors/facts.ts';
import type { Beacon } from '../../../protocol/messages.ts';
import { decodeMessage } from '../../../protocol/wire.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';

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
