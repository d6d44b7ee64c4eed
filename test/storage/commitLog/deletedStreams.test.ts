/** An operator can restore a stream only while it is missing, so no definition that shares it may recreate it. */
import { expect, test } from 'vitest';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const { logs, records } = shardNames({ cluster: 'local', name: 'order' }, 0);
const gapsMs = Array.from({ length: 20 }, (_, index) => 10_000 + 100 * index);

test.each(gapsMs)('the record stream stays missing if it is deleted %i ms after the commit log', async (gapMs) => {
  const network = memoryNetwork();
  const { server, clock, settled } = network;
  server.shardCount = 1;
  server.faults.latencyMs = 60;
  const orders = await settled(joinStorage(network));
  // This definition has no watermarks of its own, so its claims try to create the missing streams.
  const invoices = await settled(joinStorage(network, { name: 'invoice' }));
  await settled(orders.commit('a', 'paid'));
  await clock.advance(20_000);
  const copies = [logs, records].map(({ name }) => [name, server.log(name)] as const);

  server.streams.delete(logs.name);
  await clock.advance(gapMs);
  server.streams.delete(records.name);
  await clock.advance(5_000);
  expect([...server.streams.keys()]).not.toContain(records.name);

  for (const [name, copy] of copies) server.streams.set(name, copy);
  expect(await settled(orders.read('a'))).toBe('paid');
  await settled(invoices.commit('b', 'sent'));
  expect(await settled(invoices.read('b'))).toBe('sent');
});
