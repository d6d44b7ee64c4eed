/** A singleton handles its restored events once, and before the later events of their senders. */
// @module-tag slow
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import { createClock, createSystem, defineSupervisor, singleton } from '../../../../index.ts';
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { auditor } from '../../../support/durable/simulation/bank.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const numbers = Array.from({ length: 50 }, (_, index) => index + 1);
const audit = (number: number) => ({ type: 'audit', id: String(number) });
const children = [singleton(auditor), singleton(counter)];
const settings = { replaces: false, random: createSeededRandom(1) };

/** The last event is only in its sender's outbox, and the one before it is also in the inbox. */
async function* backup(): AsyncGenerator<StoredItem> {
  const inbox = numbers
    .slice(0, -1)
    .map((number) => ({ id: `s.${number}`, data: encodeEntry('', 'event', audit(number)) }));
  const outbox = numbers.slice(-2).map((number) => ['auditor', 's', number, encodeCbor(audit(number))]);
  const entries = { 'actor.counter.outbox': encodeEntry('', 'actor.counter.outbox', outbox) };
  yield { kind: 'singleton', actor: 'auditor', name: '', data: encodeCbor({ entries: {}, inbox }) };
  yield { kind: 'singleton', actor: 'counter', name: '', data: encodeCbor({ entries, inbox: [] }) };
}

test('the order is kept on a broker', async () => {
  const { clock, settle, start, connect } = createDeployment();
  await settle(
    restoreItems(backup, { ...settings, location: 'nats://memory', broker: connect(), clock: clock.clockOf() }),
  );
  const { system } = await start(children);
  await clock.advance(5_000);
  expect((await settle(system.actor(auditor).snapshot())).context.journal).toEqual(numbers.map(String));
});

test('the order is kept in SQLite', async () => {
  const store = join(temporaryDirectory(), 'app.db');
  await restoreItems(backup, { ...settings, location: store, clock: createClock() });
  const system = await createSystem({
    store,
    tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }),
  });
  onTestFinished(async () => void (await system.stop()));
  const journal = async () => (await system.actor(auditor).snapshot()).context.journal;
  await expect.poll(journal).toHaveLength(numbers.length);
  expect(await journal()).toEqual(numbers.map(String));
});
