/** Which claim on a singleton may commit, and when an event counts as stored. */
import { expect, test } from 'vitest';
import { inboxStream } from '../../../../storage/distributed/singleton/singletonRecord.ts';
import { SingletonStore } from '../../../../storage/distributed/singleton/singletonStore.ts';
import { memoryNetwork, unobserved } from '../../../support/durable/memoryBroker.ts';

const address = { cluster: 'local', name: 'auditor' };
const record = { entries: {}, handled: 0 };
const event = Uint8Array.of(1);

const setUp = async () => {
  const network = memoryNetwork();
  const { clock, random, connect, settled } = network;
  const broker = connect();
  const listeners = { onAcquired: () => {}, onLost: () => {}, onCommitted: () => {}, observer: unobserved };
  const open = () =>
    settled(SingletonStore.open({ ...listeners, broker, address, processName: 'a', capacity: 1, clock, random }));
  const store = await open();
  await clock.runUntil(() => store.isHeld, 1_000);
  return { ...network, broker, open, store, claim: await settled(store.claim()) };
};

test('a claim ends with its term, even if the same process gets the lease again', async () => {
  const { clock, broker, store, claim, settled } = await setUp();
  broker.link = 'down';
  await clock.runUntil(() => !store.isHeld, 3_000);
  // A renewal could still continue the term for half a second.
  await clock.advance(500);
  broker.link = 'majority';
  await clock.runUntil(() => store.isHeld, 5_000);
  expect(claim.isHeld).toBe(false);
  await expect(settled(claim.commit(record))).rejects.toMatchObject({ code: 'LEASE_LOST' });
  expect((await settled(store.claim())).fence?.number).toBeGreaterThan(claim.fence!.number);
});

test('a new claim fences the previous one before it has committed anything', async () => {
  const { store, claim, settled } = await setUp();
  await settled(store.claim());
  await expect(settled(claim.commit(record))).rejects.toMatchObject({ code: 'LEASE_LOST' });
});

test('after the inbox is lost, nothing is committed or accepted, even after a restart', async () => {
  const { clock, server, open, store, claim, settled } = await setUp();
  await settled(store.enqueue(event));
  server.streams.delete(inboxStream(address));
  await clock.runUntil(() => !store.isHeld, 10_000);
  expect(claim.isHeld).toBe(false);
  await expect(settled(claim.commit(record))).rejects.toMatchObject({ code: 'LEASE_LOST' });
  await settled(store.close());
  expect(await settled((await open()).enqueue(event))).toBe('lost');
  expect(server.streams.has(inboxStream(address))).toBe(false);
});

test('a full inbox refuses new events instead of dropping old ones', async () => {
  const { server, store, settled } = await setUp();
  const outcomes = await settled(Promise.all(Array.from({ length: 70 }, () => store.enqueue(event))));
  expect(outcomes.at(-1)).toBe('overflow');
  expect(server.log(inboxStream(address)).state()).toMatchObject({
    firstSeq: 1,
    messages: outcomes.indexOf('overflow'),
  });
});
