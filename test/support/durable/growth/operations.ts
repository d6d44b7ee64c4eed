/** The public operations whose cost must not depend on the size of the store, and the bulk work that must take turns. */

import { expect } from 'vitest';
import { wasHandled } from '../sends.ts';
import { dayMs, keepMs, keysOf, type Shop } from './shop.ts';

/** Stores `size` unrelated actors, timers and dead letters, and as many older steps in the history of `meter`. */
export const fillStore = async (shop: Shop, size: number, noteBytes: number): Promise<void> => {
  const { order, invoice, sendToAll, settle } = shop;
  await sendToAll(order, keysOf('unrelated', size), { type: 'add', note: 'n'.repeat(noteBytes) });
  await sendToAll(invoice, keysOf('waiting', size), { type: 'remind', delayMs: 300 * dayMs });
  await sendToAll(order, keysOf('unrelated', size), { type: 'fail' });
  for (let step = 0; step < size; step++) await settle(shop.system.actor(order, 'meter').send({ type: 'add' }));
  await sendToAll(order, keysOf('flagged', 5), { type: 'flag' });
};

/** Each operation gets a key that is new, so that it can run twice. It checks its own result. */
type Operation = (shop: Shop, key: string) => Promise<unknown>;

const expectSent = async (
  { system, order, settle }: Shop,
  key: string,
  event: { type: string; [field: string]: unknown },
) => expect(await settle(wasHandled(system.actor(order, key).send(event)))).toBe(event.type !== 'fail');

export const operations: Readonly<Record<string, Operation>> = {
  'an event to a new actor': (shop, key) => expectSent(shop, key, { type: 'add' }),
  'an event to a stored actor': (shop) => expectSent(shop, 'unrelated-1', { type: 'add' }),
  'an event to a singleton': async ({ system, agenda, settle }) =>
    expect(await settle(system.actor(agenda).send({ type: 'add' }))).toBe(true),
  'a request with an id': async ({ system, order, settle }, id) =>
    expect(await settle(system.actor(order, 'unrelated-2').request({ type: 'add' }, { id }))).toMatchObject({
      outcome: 'handled',
    }),
  'peek and snapshot': async ({ system, order, settle }) => {
    expect((await settle(system.peek(order, 'unrelated-3')))?.context.count).toBe(1);
    expect((await settle(system.actor(order, 'unrelated-3').snapshot())).context.count).toBe(1);
  },
  'the last steps of a history': async ({ system, order, settle }) =>
    expect(await settle(system.history(order, 'meter', { limit: 10 }))).toHaveLength(10),
  'a page of keys': async ({ system, order, settle }) =>
    expect((await settle(system.keys(order, { limit: 10 }))).actors).toHaveLength(10),
  'a query by state': async ({ system, order, settle }) =>
    expect((await settle(system.keys(order, { state: 'flagged' }))).total).toBe(5),
  'a failed event': (shop, key) => expectSent(shop, key, { type: 'fail' }),
  'a page of dead letters': async ({ system, order, settle }) =>
    expect((await settle(system.deadLettersOf(order).list({ limit: 5 }))).letters).toHaveLength(5),
  'a deletion': async (shop, key) => {
    await expectSent(shop, key, { type: 'add' });
    expect(await shop.settle(shop.system.forget(shop.order, key))).toBe(true);
  },
  'a timer': async (shop, key) => {
    const { ring } = shop.counts;
    await expectSent(shop, key, { type: 'remind', delayMs: 90_000 });
    await shop.clock.runUntil(() => shop.counts.ring > ring, 100_000, 'the timer');
  },
  'the expiry of an actor': async (shop, key) => {
    await expectSent(shop, key, { type: 'close' });
    await shop.clock.advance(4 * keepMs);
    expect(await shop.settle(shop.system.peek(shop.order, key))).toBeUndefined();
  },
  'a job': async ({ system, receipt, settle }, id) =>
    expect(await settle(system.pool(receipt).run({}, { id }))).toBe('printed'),
  'a failing job': async ({ system, receipt, settle }, id) => {
    await expect(settle(system.pool(receipt).run({ fails: true }, { id }))).rejects.toThrow('the printer is down');
    expect(await settle(system.pool(receipt).statusOf(id))).toMatchObject({ state: 'failed' });
  },
  'the expiry of a job from an outbox': async (shop, id) => {
    await expectSent(shop, id, { type: 'print', id });
    await shop.clock.advance(140_000);
    expect(await shop.settle(shop.system.pool(shop.receipt).statusOf(id))).toEqual({ state: 'unknown' });
  },
  'a restart': (shop) => shop.restart(),
};

/** The costs that grow on a broker, which offers no cheaper way. */
export const exemptOnBroker: Readonly<Record<string, string>> = {
  'a deletion': 'secure erasure rewrites the record stream, because the server keeps deleted bytes in its files',
  'a page of dead letters': 'the server counts the letters of one definition only by listing their subjects',
};

/** Prepares bulk work of some size, resets the meter, and waits until all of it is done. */
type BulkWork = (shop: Shop, size: number) => Promise<unknown>;

const awaitCount = async ({ clock, counts }: Shop, type: 'add' | 'ring', count: number): Promise<void> => {
  await clock.runUntil(() => counts[type] >= count, 300_000, `${count} events of the type ${type}`);
  await clock.advance(3_000);
  expect(counts[type]).toBe(count);
};

const fireAfterDowntime = async (shop: Shop, size: number): Promise<void> => {
  await shop.restart(2 * dayMs, () => shop.meter.reset());
  await awaitCount(shop, 'ring', size);
};

export const bulkWork: Readonly<Record<string, BulkWork>> = {
  'an import into two definitions': async (shop, size) => {
    const importInto = (definition: Shop['order']) =>
      shop.sendToAll(definition, keysOf('new', size / 2), { type: 'add' });
    await importInto(shop.order);
    await importInto(shop.invoice);
    await awaitCount(shop, 'add', size);
  },
  'a fan-out from a keyed actor': async (shop, size) => {
    await shop.sendToAll(shop.invoice, ['campaign'], { type: 'tell', keys: keysOf('reader', size) });
    await awaitCount(shop, 'add', size);
  },
  'a fan-out from a singleton': async (shop, size) => {
    await shop.settle(shop.system.actor(shop.agenda).send({ type: 'tell', keys: keysOf('reader', size) }));
    await awaitCount(shop, 'add', size);
  },
  'the overdue timers of many actors': async (shop, size) => {
    await shop.sendToAll(shop.invoice, keysOf('due', size), { type: 'remind', delayMs: dayMs });
    await fireAfterDowntime(shop, size);
    expect(shop.countResidents()).toBe(0);
  },
  'the overdue timers of many actors, which start tasks': async (shop, size) => {
    await shop.sendToAll(shop.invoice, keysOf('due', size), { type: 'snooze' });
    await fireAfterDowntime(shop, size);
  },
  'the overdue timers of one actor': async (shop, size) => {
    await shop.sendToAll(shop.invoice, ['due'], { type: 'remind', delayMs: dayMs, count: size });
    await fireAfterDowntime(shop, size);
  },
  'the overdue timers of a singleton': async (shop, size) => {
    await shop.settle(shop.system.actor(shop.agenda).send({ type: 'remind', delayMs: dayMs, count: size }));
    await fireAfterDowntime(shop, size);
  },
  'the simultaneous timers of many actors': async (shop, size) => {
    await shop.sendToAll(shop.invoice, keysOf('due', size), { type: 'remind', atMs: shop.meter.clock.now() + 90_000 });
    await awaitCount(shop, 'ring', size);
  },
};
