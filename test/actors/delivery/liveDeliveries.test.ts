/** The supervised actors that show recent deliveries, in virtual time. */
import { expect, test } from 'vitest';
import { liveDeliveriesMax, liveDeliveryName } from '../../../actors/delivery/liveDeliveries.ts';
import { flattenTree } from '../../../cluster/actorRouting.ts';
import { DeliveryCluster } from '../../support/delivery/deliveries.ts';

const minuteMs = 60_000;

const start = async () => {
  const site = await DeliveryCluster.start();
  const { backup, deliveries, clients } = await site.holders(['alice', 'bob']);
  const idOf = (delivery = ''): string => `${site.server.name}/${liveDeliveryName(delivery)}`;
  const states = async (): Promise<Record<string, string>> => {
    const actors = flattenTree(await site.ask('supervisor.tree', {})).filter(({ actor }) => actor === 'delivery');
    return Object.fromEntries(actors.map(({ id, state }) => [id, state]));
  };
  return { site, backup, client: clients[0]!, alice: idOf(deliveries[0]), bob: idOf(deliveries[1]), idOf, states };
};

test('each delivery has an actor that follows it from PENDING to CONFIRMED', async () => {
  const { site, backup, client, alice, bob, states } = await start();
  expect(await states()).toEqual({ [alice]: 'PENDING', [bob]: 'PENDING' });
  await site.settled(client.request(backup));
  expect(await states()).toEqual({ [alice]: 'DELIVERED', [bob]: 'PENDING' });
  await site.settled(client.receive(backup, () => undefined));
  expect(await states()).toEqual({ [alice]: 'CONFIRMED', [bob]: 'PENDING' });
});

test('a killed actor restarts in the stored state, including earlier attempts', { tags: 'slow' }, async () => {
  const { site, backup, client, alice } = await start();
  await site.settled(client.request(backup));
  await site.cluster.clock.advance(6.5 * minuteMs);
  await site.settled(client.request(backup));
  const expected = { value: 'DELIVERED', context: { retryCount: 1, lastError: 'not confirmed within 5 minutes' } };
  expect(await site.ask('actor.snapshot', { id: alice })).toMatchObject(expected);
  await site.ask('supervisor.kill', { id: alice });
  await site.cluster.clock.advance(5_000);
  expect(await site.ask('actor.snapshot', { id: alice })).toMatchObject(expected);
});

test('a share is delivered even while the supervisor of these actors is stopped', async () => {
  const { site, backup, client, states } = await start();
  await site.ask('supervisor.stop', { id: `${site.server.name}/recentDeliveries` });
  const { deliveryId } = await site.settled(client.receive(backup, () => undefined));
  expect(await site.look(deliveryId)).toMatchObject({ status: 'CONFIRMED' });
  expect(await states()).toEqual({});
});

test('the actor of a finished delivery is removed, and those of unfinished ones return after a node restart', {
  tags: 'slow',
}, async () => {
  const { site, backup, client, bob, states } = await start();
  await site.settled(client.receive(backup, () => undefined));
  await site.cluster.clock.advance(3 * minuteMs);
  expect(await states()).toEqual({ [bob]: 'PENDING' });
  site.cluster.crash(site.server.name);
  site.cluster.start(site.server.name);
  await site.cluster.clock.advance(2 * minuteMs);
  expect(await states()).toEqual({ [bob]: 'PENDING' });
});

test('removing a holder fails the actor of its delivery at once', async () => {
  const { site, bob, states } = await start();
  await site.ask('delivery.remove', { client_id: 'bob' });
  expect(await states()).toMatchObject({ [bob]: 'FAILED' });
});

test('the number of actors is limited, and new deliveries replace those that have been idle', async () => {
  const { site, idOf, states } = await start();
  for (let count = 0; count < liveDeliveriesMax; count++) await site.share('a secret', 2, ['alice', 'bob']);
  expect(Object.keys(await states())).toHaveLength(liveDeliveriesMax);
  await site.cluster.clock.advance(10_000);
  const { deliveries } = await site.share('the newest secret', 2, ['alice', 'bob']);
  const ids = Object.keys(await states());
  expect(ids).toHaveLength(liveDeliveriesMax);
  expect(ids).toEqual(expect.arrayContaining(deliveries.map(({ delivery_id }) => idOf(delivery_id))));
});
