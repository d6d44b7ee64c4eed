/** Long keys that start with `==`, which release 0.5 stored unescaped, keep their actors and reach no other. */
import { expect, test, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { KeyedUnit } from '../../../../runtime/durable/keyed/keyedUnit.ts';
import { readLocalItems } from '../../../../storage/embedded/storedItems.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

const add = { actions: assign({ count: ({ context }) => context.count + 1 }) as never };
const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    after: { 60000: add },
    on: { add, fail: { actions: () => JSON.parse('fails') } },
  }),
});
const children = [keyed(counter, { historyMs: 3_600_000 })];
const stem = `==${'a'.repeat(115)}`;

test('an actor under a token that no subject can hold moves with its timer, history and dead letters', async () => {
  const { start, settle, clock } = createDeployment('a local store');
  const key = `${stem}..b`;
  const started = vi.spyOn(KeyedUnit.prototype, 'start');
  const old = await start(children);
  const actors = (started.mock.contexts[0] as KeyedUnit).byKey;
  started.mockRestore();
  // Release 0.5 passed the key as the token. The padding moves the first steps into a history segment.
  for (const type of ['add', 'add', 'fail']) await settle(actors.post(key, key, { type, padding: 'x'.repeat(9_000) }));
  const history = await settle(actors.reading.history(key, {}));
  await old.stop();

  const { system, store } = await start(children);
  expect(store.keys('').filter((name) => name.includes(key))).toEqual([]);
  expect(await settle(system.history(counter, key))).toEqual(history);
  expect((await settle(system.deadLettersOf(counter).list({ key }))).total).toBe(1);
  await clock.advance(60_000);
  expect((await settle(system.peek(counter, key)))?.context.count).toBe(3);
});

test.each(storageKinds)('on %s, keys with dots and wildcards are separate actors', async (kind) => {
  const { start, settle } = createDeployment(kind);
  const keys = ['b', stem, ...['.b', '.of.b', '.*', '.>', '.'].map((end) => stem + end)].sort();
  const first = await start(children);
  for (const key of keys) await settle(first.system.actor(counter, key).send({ type: 'add' }));
  await first.stop();

  const { system, store } = await start(children);
  expect((await settle(system.keys(counter))).actors.map(({ key }) => key)).toEqual(keys);
  for (const key of keys) expect((await settle(system.peek(counter, key)))?.context.count).toBe(1);
  const backedUp = new Set();
  for await (const { name } of readLocalItems(store)) backedUp.add(name);
  expect(backedUp.size).toBe(kind === 'a broker' ? 0 : keys.length);
});
