import { expect, test } from 'vitest';
import { askVerb } from '../../bus/askVerb.ts';
import { watchEpoch } from '../../client/epochWatch.ts';
import { settled, startSimulatedCluster } from '../support/cluster/tokens.ts';

test('a subscriber learns of epochs, a failover and an outage, until it unsubscribes', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ devices: 0 }, 6_000);
  const { clock } = cluster;
  const bus = cluster.connect('operator', 'operator');
  const updates: string[] = [];
  const source = { bus, clock, fetchEpoch: () => askVerb(bus, 'any', 'epoch.get', {}) };
  const subscribing = watchEpoch(source, ({ epoch, clusterHead, synchronized }) => {
    updates.push(`${epoch} ${clusterHead} ${synchronized}`);
  });
  const unsubscribe = await settled<() => void>(cluster, subscribing);
  await clock.advance(5_100);
  cluster.crash('validator-2');
  await clock.advance(3_000);
  const restartServer = cluster.stopServer();
  await clock.advance(2_000);
  unsubscribe();
  restartServer();
  await clock.advance(6_000);
  expect(updates).toEqual(['1 validator-2 true', '2 validator-2 true', '2 validator-1 true', '2 validator-1 false']);
});
