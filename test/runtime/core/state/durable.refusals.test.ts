/** Durable state that cannot be restored or stored, and invalid definitions. */

import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { DefinitionError, defineActor, type StoreValue } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import {
  type CourierDurable,
  type CourierRestore,
  courier,
  courierDurable,
  onStore,
  startIncarnation,
} from '../../../support/delivery/courier.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';

const stateKey = 'actor.node-1/courier';

describe('an unusable state', () => {
  const stored = (state: Readonly<Record<string, StoreValue>>, version: number | null = 1) => ({
    version,
    state: {
      value: { awake: 'sending' },
      context: { parcels: [], notes: [] },
      history: {},
      delayed: [],
      invoked: [],
      ...state,
    },
  });
  const durable = (options: Partial<CourierDurable>): CourierDurable => ({ ...courierDurable, ...options });
  const broken = () => {
    throw new Error('no');
  };
  const cases: [string, StoreValue, CourierDurable, string][] = [
    [
      'of another version, without a migration',
      stored({}),
      durable({ version: 2 }),
      'of version 1, not 2, and the definition has no `migrate`',
    ],
    ['of a later version', stored({}, 3), courierDurable, 'of the later version 3, not 1: roll back'],
    ['whose migration throws', stored({}), durable({ version: 2, migrate: broken }), 'its migration failed: no'],
    ['without a version', stored({}, null), courierDurable, 'has no version'],
    [
      'with a state that no longer exists',
      stored({ value: { awake: 'flying' } }),
      courierDurable,
      'no state {"awake":"flying"}',
    ],
    ['with an incomplete state value', stored({ value: 'awake' }), courierDurable, 'no state "awake"'],
    [
      'with a missing parallel region',
      stored({ value: { awake: { waiting: { patience: 'on' } } } }),
      courierDurable,
      'no state {',
    ],
    [
      'whose value is a history state',
      stored({ value: { awake: 'last' } }),
      courierDurable,
      'no state {"awake":"last"}',
    ],
    ['whose state is not an object', { version: 1, state: 7 }, courierDurable, 'is not a state'],
    [
      'with a timer that has no duration',
      stored({ delayed: [{ id: 'a', event: { type: 'b' } }] }),
      courierDurable,
      'no list of',
    ],
    ['that is not an object', 'nonsense', courierDurable, 'has no version'],
  ];

  test.each(cases)('is kept, and the actor does not start: an entry %s', (_name, entry, options, why) => {
    const world = testWorld();
    world.world.store.put(stateKey, entry);
    expect(() => startIncarnation(world, courier([], options))).toThrow(why);
    expect([world.world.store.keys(''), world.world.store.get(stateKey)]).toEqual([[stateKey], entry]);
  });

  test.each(cases)("is logged, counted and set aside with 'restart': an entry %s", (_name, entry, options, why) => {
    const world = testWorld();
    const { store } = world.world;
    store.put(stateKey, entry);
    const { exits, starts, state } = startIncarnation(world, courier([], { ...options, unreadable: 'restart' }));
    expect([state(), starts(), exits]).toEqual(['awake.idle', 1, []]);
    expect(world.logged('restore_failed')).toMatchObject([{ level: 'warn', fields: { key: `${stateKey}.rejected` } }]);
    expect(world.logged('restore_failed')[0]?.fields.why).toContain(why);
    expect(world.counted('restore_failures_total')).toBe(1);
    expect(store.get(`${stateKey}.rejected`)).toMatchObject({ why: expect.stringContaining(why), stored: entry });
    expect(store.get(stateKey)).toMatchObject({ version: options.version, state: { value: { awake: 'idle' } } });
  });

  test('an entry that a torn write has damaged is set aside with `restart`', () => {
    const first = testWorld();
    const torn = createMemoryStore();
    startIncarnation(onStore(first, torn), courier()).send('send');
    const world = testWorld();
    const { state } = startIncarnation(
      onStore(world, createMemoryStore({ image: torn.crash('tear') })),
      courier([], durable({ unreadable: 'restart' })),
    );
    expect(state()).toBe('awake.idle');
    expect(world.logged('restore_failed')[0]?.fields.why).toBe('the stored state is damaged');
  });

  test('unless a migration makes it usable in the new version', () => {
    const world = testWorld();
    world.world.store.put(stateKey, stored({ value: { awake: 'flying' } }));
    const migrate: CourierDurable['migrate'] = (old, from) => ({
      ...old,
      value: { awake: 'sending' },
      context: { from },
    });
    const { context, state } = startIncarnation(world, courier([], durable({ version: 2, migrate })));
    expect(state()).toBe('awake.sending');
    expect(context()).toEqual({ from: 1, parcels: [], notes: [] });
    expect(world.world.store.get(stateKey)).toMatchObject({ version: 2 });
  });
});

describe('a state that cannot be stored', () => {
  test.each([
    ['a function', () => {}, 'context.parcels[0].x is a function'],
    ['an instance of a class', /a/, 'context.parcels[0].x is an instance of RegExp'],
    ['a symbol in a set', new Set([Symbol('a')]), 'context.parcels[0].x[0] is a symbol'],
  ])('%s in the context crashes the actor, and the error names its path', (_name, x, message) => {
    const world = testWorld();
    const { exits, instance, send } = startIncarnation(world, courier());
    send('send');
    instance.deliver({ type: 'take', parcel: { x } });
    expect(exits).toMatchObject([
      { type: 'error', code: 'DEFINITION_INVALID', message: expect.stringContaining(message), at: { event: 'take' } },
    ]);
    expect(startIncarnation(world, courier()).state()).toBe('awake.sending');
  });

  test('a cycle in the context crashes the actor', () => {
    const cycle: { self?: object } = {};
    cycle.self = cycle;
    const { exits, instance } = startIncarnation(testWorld(), courier());
    instance.deliver({ type: 'take', parcel: cycle });
    expect(exits).toMatchObject([{ code: 'DEFINITION_INVALID', message: expect.stringContaining('deep') }]);
  });

  test('an initial context that is not plain data fails the start', () => {
    const machine = setup({ types: { context: {} as { peers: WeakSet<object> } } }).createMachine({
      context: () => ({ peers: new WeakSet() }),
    });
    const definition = anyDefinition(
      defineActor({ name: 'a', machine, input: () => undefined, effects: () => ({}), durable: { version: 1 } }),
    );
    const { exits, starts } = startIncarnation(testWorld(), definition);
    expect(starts()).toBe(0);
    expect(exits).toMatchObject([
      { message: 'a: durable state cannot be stored: context.peers is an instance of WeakSet' },
    ]);
  });

  test('a full disk is logged once and does not stop the actor, which retries with each change', () => {
    const world = testWorld();
    const store = createMemoryStore({ bytesMax: 450 });
    const { exits, instance, send } = startIncarnation(onStore(world, store), courier());
    const take = (parcel: unknown) => instance.deliver({ type: 'take', parcel });
    take('x'.repeat(1_000));
    take('y');
    send('send');
    expect(exits).toEqual([]);
    expect(world.logged('store_failed')).toMatchObject([{ level: 'error', fields: { code: 'STORE_FULL' } }]);
    expect(world.counted('store_failures_total')).toBe(3);
    expect(store.get(stateKey)).toMatchObject({ state: { value: { awake: 'idle' } } });
  });
});

describe('a definition', () => {
  const machine = setup({ delays: { long: 1 } }).createMachine({ after: { 50: {} }, on: { later: {} } });
  const define = (survives: { durable?: CourierDurable; restore?: CourierRestore }) => () =>
    defineActor({ name: 'a', machine, input: () => undefined, effects: () => ({}), ...survives });

  test.each([
    [{ durable: { version: 0 } }, 'durable.version must be a whole number, 1 or more'],
    [{ durable: { version: 1.5 } }, 'durable.version must be a whole number, 1 or more'],
    [
      { durable: { version: 1, idempotent: [] } as CourierDurable },
      'durable.idempotent belongs in `restore`, next to `durable`',
    ],
    [{ restore: { delays: { short: 'restart' } } }, "restore.delays 'short' is neither a delay nor an event"],
    [
      { restore: { delays: { long: 'never' as never } } },
      'restore.delays long must be one of deadline, remaining, restart',
    ],
    [{ restore: { idempotent: ['work'] } }, "restore.idempotent 'work' is not invoked by its machine"],
  ] as [Parameters<typeof define>[0], string][])(
    'is rejected if its options do not match its machine: %o',
    (survives, message) => {
      expect(define(survives)).toThrow(DefinitionError);
      expect(define(survives)).toThrow(message);
    },
  );

  test('may name an event whose transition is empty', () => {
    const later = { operable: ['later'], defers: ['later'], every: { later: '0 7 * * 1' } } as const;
    const definition = defineActor({
      name: 'a',
      machine,
      durable: { version: 1 },
      restore: { delays: { later: 'deadline' } },
      ...later,
    });
    expect(definition.operable).toEqual(['later']);
  });

  test('may name delays of its machine, numbers and events', () => {
    expect(define({ restore: { delays: { long: 'deadline', 50: 'remaining' } } })).not.toThrow();
  });
});
