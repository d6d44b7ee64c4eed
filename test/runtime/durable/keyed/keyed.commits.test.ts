/** What events that share a commit cost, and that they do not affect each other. */

import { expect, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

type Event = { readonly type: 'add'; readonly item: unknown } | { readonly type: 'spoil' | 'grow' | 'leak' | 'wait' };

const list = defineActor({
  name: 'list',
  durable: { version: 1 },
  machine: setup({ types: { context: {} as { items: unknown[] }, events: {} as Event } }).createMachine({
    context: () => ({ items: [] }),
    initial: 'open',
    states: { open: { on: { wait: 'waiting' } }, waiting: { after: { 60000: 'open' } } },
    on: {
      add: { actions: assign({ items: ({ context, event }) => [...context.items, event.item] }) },
      grow: { actions: assign({ items: ({ context }) => [...context.items, 'x'.repeat(1_000_001)] }) },
      leak: { actions: assign({ items: ({ context }) => [...context.items, () => {}] }) },
      spoil: {
        actions: ({ context: { items } }) => {
          for (const item of items) if (item instanceof Uint8Array) item.fill(0);
          items.push('spoilt');
          throw new Error('halfway');
        },
      },
    },
  }),
});

test.each([
  ['spoil', 2],
  ['spoil', new Uint8Array([2])],
  ['grow', 2],
  ['leak', 2],
] as const)('the event %s fails alone after %s was added in the same commit', async (type, item) => {
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(list)]);
  const events: Event[] = [1, structuredClone(item), 3].map((one) => ({ type: 'add', item: one }));
  const sent = events.toSpliced(2, 0, { type }).map((event) => wasHandled(system.actor(list, 'a').send(event)));
  expect(await settle(Promise.all(sent))).toEqual([true, true, false, true]);
  expect((await system.peek(list, 'a'))?.context.items).toEqual([1, item, 3]);
});

test('the events of one turn share one write, which reads nothing and clears only a due time that was set', async () => {
  const { start, settle, clock } = createDeployment('a local store');
  const { system, store } = await start([keyed(list, { idleMs: 100_000 })]);
  const sendBoth = (event: Event) => Promise.all(['a', 'b'].map((key) => system.actor(list, key).send(event)));
  await settle(sendBoth({ type: 'add', item: 1 }));
  const [get, putAll] = [vi.spyOn(store, 'get'), vi.spyOn(store, 'putAll')];
  await settle(sendBoth({ type: 'add', item: 2 }));
  expect([get.mock.calls, putAll.mock.calls.map(([entries]) => Object.keys(entries))]).toEqual([
    [],
    [['keyed.list.a', 'keyed.list.b']],
  ]);
  await settle(system.actor(list, 'a').send({ type: 'wait' }));
  expect(store.get('keyed-due.list.a')).toBeTypeOf('number');
  await clock.advance(61_000);
  expect(store.get('keyed-due.list.a')).toBeNull();
});
