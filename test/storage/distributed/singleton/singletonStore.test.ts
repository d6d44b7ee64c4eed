/** The inbox of a singleton on the in-memory broker. */
import { expect, test } from 'vitest';
import { inboxStream } from '../../../../storage/distributed/singleton/singletonRecord.ts';
import { SingletonStore } from '../../../../storage/distributed/singleton/singletonStore.ts';
import { memoryNetwork, unobserved } from '../../../support/durable/memoryBroker.ts';

const address = { cluster: 'local', name: 'auditor' };
const numbers = Array.from({ length: 20 }, (_, number) => number);

const open = async () => {
  const network = memoryNetwork();
  const { clock, random, connect, settled } = network;
  const listeners = { onAcquired: () => {}, onLost: () => {}, onCommitted: () => {}, observer: unobserved };
  const options = { ...listeners, broker: connect(), address, processName: 'a', capacity: 100, clock, random };
  const store = await settled(SingletonStore.open(options));
  const enqueueAll = () => settled(Promise.all(numbers.map((number) => store.enqueue(Uint8Array.of(number)))));
  return { ...network, store, enqueueAll };
};

test("a process's events stay in order when some appends have to be retried", async () => {
  const { clock, server, enqueueAll } = await open();
  // The first integrity check needs many requests in a row, and could use up the first event's timeout.
  await clock.advance(6_000);
  Object.assign(server.faults, { lostRequestRate: 0.1, lostAckRate: 0.1 });
  expect((await enqueueAll()).every(Number.isInteger)).toBe(true);
  const stored = server.log(inboxStream(address)).replicated(0, 1);
  expect(stored.map(({ data }) => data[0])).toEqual(numbers);
});

test('during an outage, all queued events time out together, and later events are stored', async () => {
  const { clock, server, enqueueAll } = await open();
  server.faults.lostRequestRate = 1;
  expect(new Set(await enqueueAll())).toEqual(new Set(['unknown']));
  expect(clock.elapsed()).toBeLessThan(23_000);
  server.faults.lostRequestRate = 0;
  expect((await enqueueAll()).every(Number.isInteger)).toBe(true);
});

test('a restore can replace a record that cannot be decoded', async () => {
  const { clock, server, settled, store } = await open();
  const subject = '$KV.isochron-local-actors.auditor.state';
  server.log('KV_isochron-local-actors').append({ subject, data: Uint8Array.of(0x1c) });
  await clock.advance(1_000);
  const record = { handled: 0, entries: { state: Uint8Array.of(1) } };
  const claim = await settled(store.claim('replace'));
  await settled(claim.commit(record));
  // A restore that ends before its commit leaves the record as it is.
  await settled(store.claim('replace'));
  expect((await settled(store.claim())).record).toMatchObject(record);
});
