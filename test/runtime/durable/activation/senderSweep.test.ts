/** A deduplication table drops the senders that will never retry, and no others. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../../index.ts';
import { DeduplicationTable } from '../../../../runtime/durable/activation/deduplication.ts';
import { newSendersPerSweep, SenderSweep } from '../../../../runtime/durable/activation/senderSweep.ts';
import { findPendingSenders } from '../../../../runtime/durable/admin/pendingSenders.ts';
import { encodeRecord } from '../../../../runtime/durable/record.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

const outboxKey = 'actor.order/a.outbox';
const outbox = encodeEntry('order', outboxKey, [['auditor', 'in-outbox', 1, new Uint8Array()]]);
const data = encodeRecord({ key: 'a', senders: {}, entries: { [outboxKey]: outbox } });

test.each(storageKinds)('a sweep of %s keeps the senders in outboxes and inboxes', async (kind) => {
  const { clock, server, settle, connect } = createDeployment(kind);
  const { world } = createVirtualWorld({ name: 'one', clock });
  const isShared = kind === 'a broker';
  server.shardCount = 1;
  if (isShared) {
    const owner = await settle(joinStorage({ clock, random: createSeededRandom(1), connect }));
    await settle(owner.commit('a', '', { data, dueMs: 0 }));
    server.create({ name: 'isochron-local-actor-auditor', subject: 'inbox' }, false);
    server.log('isochron-local-actor-auditor').append({ subject: 'inbox', data: new Uint8Array() }, 'in-inbox.1');
  } else world.store.putAll({ 'keyed.order.a': data, 'keyed-due.order.a': 0 });
  const needed = isShared ? ['in-outbox', 'in-inbox'] : ['in-outbox'];
  const gone = Array.from({ length: newSendersPerSweep }, (_, index) => `gone-${index}`);
  const table = new DeduplicationTable(undefined);
  table.recordHandled([...needed, ...gone, 'active'].map((from) => ({ from, number: 1 })));
  const sweep = new SenderSweep({ ...world, ...(isShared && { broker: connect() }) }, 'node/order');
  while (table.size > newSendersPerSweep) {
    table.recordHandled([{ from: 'active', number: 2 }], sweep.takeSettled('auditor', table));
    await clock.advance(100);
  }
  expect(table.origins().map(({ from }) => from)).toEqual([...needed, 'active']);
});

test('the due index of a broker reveals an outbox before and after its checkpoint, until it is empty', async () => {
  const { clock, server, settle, connect } = createDeployment('a broker');
  const world = { ...createVirtualWorld({ name: 'one', clock }).world, broker: connect() };
  server.shardCount = 1;
  const owner = await settle(joinStorage({ clock, random: createSeededRandom(1), connect }));
  for (const _round of [1, 2])
    for (const hasOutbox of [true, false]) {
      // A record that is not due is not read, whatever it holds.
      await settle(owner.commit('a', '', { data, dueMs: hasOutbox ? 0 : undefined }));
      for (const waitMs of [0, 20_000]) {
        await clock.advance(waitMs);
        expect([...(await settle(findPendingSenders(world)))]).toEqual(hasOutbox ? ['in-outbox'] : []);
      }
    }
});

test('the due index of a SQLite file reveals the outboxes of every definition, among many actors that are due', async () => {
  const { clock, settle } = createDeployment('a local store');
  const store = openApplicationStore(':memory:');
  const fillers = Array.from({ length: 1_200 }, (_, index) => [`keyed-due.order.${index}`, 0]);
  store.putAll(Object.fromEntries(fillers));
  for (const name of ['order', 'order-line', 'zone']) {
    const key = `actor.${name}/z.outbox`;
    const entries = { [key]: encodeEntry(name, key, [['auditor', name, 1, new Uint8Array()]]) };
    store.putAll({ [`keyed.${name}.z`]: encodeRecord({ key: 'z', senders: {}, entries }), [`keyed-due.${name}.z`]: 0 });
  }
  store.put('actor.one/auditor.outbox', [['order/a', 'singleton', 1, new Uint8Array()]]);
  const world = { ...createVirtualWorld({ name: 'one', clock }).world, store };
  expect(await settle(findPendingSenders(world))).toEqual(new Set(['order', 'order-line', 'zone', 'singleton']));
  store.close();
});
