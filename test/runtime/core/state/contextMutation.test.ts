/** An action changes the context in place, so that XState keeps its snapshot. The change must still be stored. */
// @module-tag slow
import { describe, expect, test, vi } from 'vitest';
import { type AnyEventObject, type AnyStateMachine, assign, createMachine, enqueueActions, forwardTo } from 'xstate';
import { actor, defineActor, keyed, singleton } from '../../../../index.ts';
import { DurableState } from '../../../../runtime/core/state/durable.ts';
import { createDeployment, type StorageKind, takeoverMs } from '../../../support/durable/deployment.ts';

const kinds = { actor, keyed, singleton };

const push = ({ context, event }: { context: { items?: unknown[] }; event: AnyEventObject }): void => {
  context.items?.push(event.item);
};

const createContext = () => ({
  items: [],
  cache: 0,
  others: [new Date(0), new Map([[1, new Set([2])]]), Buffer.from('a'), Uint8Array.of(1), 1n, 0.1, { a: undefined }],
});

const createCart = (add: unknown): AnyStateMachine =>
  createMachine({
    context: createContext,
    after: { 3600000: {} },
    on: { add: { actions: add as never }, look: { actions: () => {} }, refused: { guard: () => false, actions: push } },
  });

const forms = {
  'a plain action': { machine: createCart(push) },
  enqueueActions: { machine: createCart(enqueueActions(push)) },
  'an action beside an `assign` to an unstored field': {
    machine: createCart([push, assign({ cache: ({ event }) => event.item })]),
    except: ['cache'],
  },
  'a child machine': {
    machine: createMachine({
      context: { items: [] },
      invoke: {
        id: 'cart',
        src: createMachine({
          context: createContext,
          on: {
            add: { actions: push },
            read: {
              actions: enqueueActions(({ context, enqueue }) => enqueue.sendParent({ type: 'items', ...context })),
            },
          },
        }),
      },
      on: {
        add: { actions: forwardTo('cart') },
        look: { actions: forwardTo('cart') },
        read: { actions: forwardTo('cart') },
        items: { actions: assign({ items: ({ event }) => [...event.items] }) },
      },
    }),
  },
} as Record<string, { machine: AnyStateMachine; except?: string[] }>;

describe.each<[keyof typeof kinds, StorageKind]>([
  ['actor', 'a local store'],
  ['keyed', 'a local store'],
  ['keyed', 'a broker'],
  ['singleton', 'a local store'],
  ['singleton', 'a broker'],
])('%s on %s', (kind, storage) => {
  const deploy = ({ machine, except = [] }: (typeof forms)[string]) => {
    const cart = defineActor({ name: 'cart', machine, durable: { version: 1, except } });
    const { start, settle, clock } = createDeployment(storage);
    const open = async () => {
      const process = await start([kinds[kind](cart)]);
      const ref = kind === 'keyed' ? process.system.actor(cart, 'a') : process.system.actor(cart);
      return { ...process, ref, send: (event: AnyEventObject) => settle(ref.send(event)) };
    };
    return { open, settle, clock };
  };

  test.each(Object.entries(forms))('a change by %s survives a stop and a kill', async (_name, form) => {
    const { open, settle, clock } = deploy(form);
    const first = await open();
    for (const item of [1, 2, 3]) await first.send({ type: 'add', item });
    await first.stop();

    const second = await open();
    for (const item of [4, 5]) await second.send({ type: 'add', item });
    second.kill();

    const third = await open();
    await clock.advance(takeoverMs);
    await third.send({ type: 'read' });
    expect((await settle(third.ref.snapshot())).context.items).toEqual([1, 2, 3, 4, 5]);
    await third.stop();
  });

  test.each(Object.entries(forms))('after a change by %s, events that change nothing save nothing', async (_, form) => {
    const { open, clock } = deploy(form);
    const { send, stop } = await open();
    await send({ type: 'add', item: 1 });
    await clock.advance(100);
    const save = vi.spyOn(DurableState.prototype, 'save');
    const compare = vi.spyOn(DurableState.prototype, 'hasStoredContextsOf');
    for (const type of ['unknown', 'refused']) await send({ type });
    const comparisonsForIgnoredEvents = compare.mock.calls.length;
    await send({ type: 'look' });
    const counts = [comparisonsForIgnoredEvents, compare.mock.calls.length, save.mock.calls.length];
    vi.restoreAllMocks();
    expect(counts).toEqual([0, 1, 0]);
    await stop();
  });
});

describe('a constant in `assign`', () => {
  type Collection = { createEmpty: () => object; add: (items: never, item: string) => unknown };
  const collections: Record<string, Collection> = {
    array: { createEmpty: () => [], add: (items: string[], item) => items.push(item) },
    object: { createEmpty: () => ({}), add: (items: object, item) => Object.assign(items, { [item]: true }) },
    map: { createEmpty: () => new Map(), add: (items: Map<string, boolean>, item) => items.set(item, true) },
    set: { createEmpty: () => new Set(), add: (items: Set<string>, item) => items.add(item) },
  };

  const open = async (config: object, implementations?: object) => {
    const machine: AnyStateMachine = createMachine(config as never, implementations as never);
    const cart = defineActor({ name: 'cart', machine, durable: { version: 1 } });
    const { start, settle } = createDeployment('a local store');
    const { system } = await start([keyed(cart)]);
    return async (key: string, ...events: AnyEventObject[]) => {
      for (const event of events) await settle(system.actor(cart, key).send(event));
      return (await settle(system.actor(cart, key).snapshot())).context;
    };
  };

  test.each(Object.entries(collections))('an empty %s is not shared', async (_name, { createEmpty, add }) => {
    const clear = assign({ items: createEmpty() });
    const addItem = ({ context, event }: { context: { items: never }; event: AnyEventObject }) =>
      add(context.items, event.item);
    const on = { inline: { actions: clear }, named: { actions: 'clear' }, add: { actions: addItem } };
    const send = await open({ context: { items: null }, on }, { actions: { clear } });
    for (const type of ['inline', 'named']) {
      for (const key of ['a', 'b']) {
        const expected = createEmpty();
        add(expected as never, key);
        expect((await send(key, { type }, { type: 'add', item: key })).items).toEqual(expected);
      }
    }
  });
});
