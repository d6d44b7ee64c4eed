/** A deduplication table drops the senders that will never retry, and no others. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../../index.ts';
import { DeduplicationTable } from '../../../../runtime/durable/activation/deduplication.ts';
import { newSendersPerSweep, SenderSweep } from '../../../../runtime/durable/activation/senderSweep.ts';
import { encodeRecord } from '../../../../runtime/durable/record.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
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
    await settle(owner.commit('a', '', { data }));
    server.create({ name: 'isochron-local-actor-auditor', subject: 'inbox' }, false);
    server.log('isochron-local-actor-auditor').append({ subject: 'inbox', data: new Uint8Array() }, 'in-inbox.1');
  } else world.store.put('keyed.order.a', data);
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
