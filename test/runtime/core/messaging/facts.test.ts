/** Tests facts, the retained values that the actors of one node share. */

import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, fact, hears } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { FactBoard } from '../../../../runtime/core/messaging/facts.ts';
import { runInstance, testWorld } from '../../../support/runtime/runtime.ts';

const level = fact<number>('test.level');

test('a late subscriber receives the retained value and every later one', () => {
  const board = new FactBoard();
  expect(board.get(level)).toBeUndefined();
  board.state(level, 1);
  board.state(level, 2);
  const heard: number[] = [];
  const stop = board.hear(level, (value) => heard.push(value));
  board.state(level, 3);
  stop();
  board.state(level, 4);
  expect(heard).toEqual([2, 3]);
  expect(board.get(level)).toBe(4);
});

test.each([
  ['dates', new Date(1), new Date(2)],
  ['maps', new Map([['a', 1]]), new Map([['a', 2]])],
  ['sets', new Set([1]), new Set([2])],
  ['kinds of container', [], {}],
  ['keys', { a: undefined }, { b: 1 }],
])('values with different %s are both published', (_, first, second) => {
  const anything = fact<unknown>('test.anything');
  const board = new FactBoard();
  const received: unknown[] = [];
  board.hear(anything, (value) => received.push(value));
  board.state(anything, first);
  board.state(anything, second);
  expect(received).toEqual([first, second]);
});

test('a shallowly equal value is not published again', () => {
  const place = fact<{ readonly x: number; readonly y: number } | null>('test.place');
  const board = new FactBoard();
  const heard: unknown[] = [];
  board.hear(place, (value) => heard.push(value));
  board.state(place, { x: 1, y: 2 });
  board.state(place, { x: 1, y: 2 });
  board.state(place, null);
  board.state(place, null);
  board.state(place, { x: 1, y: 3 });
  expect(heard).toEqual([{ x: 1, y: 2 }, null, { x: 1, y: 3 }]);
});

test('a fact can define its own equality', () => {
  const rough = fact<number>('test.rough', { same: (a, b) => Math.round(a) === Math.round(b) });
  const board = new FactBoard();
  const heard: number[] = [];
  board.hear(rough, (value) => heard.push(value));
  for (const value of [1, 1.2, 2, 2.4]) board.state(rough, value);
  expect(heard).toEqual([1, 2]);
});

test('facts with different names are independent', () => {
  const board = new FactBoard();
  const heard: number[] = [];
  board.hear(fact<number>('test.other'), (value) => heard.push(value));
  board.state(level, 1);
  expect(heard).toEqual([]);
});

// ── Between actors ──────────────────────────────────────────────────────────

type Counted = { type: 'count' } | { type: 'crash' };

/** Publishes its count as a fact, and crashes on `crash`. */
const counter = anyDefinition(
  defineActor({
    name: 'counter',
    machine: setup({
      types: { context: {} as { count: number }, events: {} as Counted },
      guards: {
        impossible: () => {
          throw new Error('boom');
        },
      },
    }).createMachine({
      context: () => ({ count: 0 }),
      on: {
        count: { actions: assign({ count: ({ context }) => context.count + 1 }) },
        crash: { guard: 'impossible' },
      },
    }),
    input: () => undefined,
    effects: () => ({}),
    states: (state) => [state(level, ({ context }) => (context.count === 0 ? undefined : context.count))],
  }),
);

const createListener = (name = 'listener') => {
  const heard: number[] = [];
  const listener = anyDefinition(
    defineActor({
      name,
      machine: setup({ types: { events: {} as { type: 'level'; value: number } } }).createMachine({
        on: { level: { actions: ({ event }) => void heard.push(event.value) } },
      }),
      input: () => undefined,
      effects: () => ({}),
      hears: () => [hears(level, (value) => ({ type: 'level' as const, value }))],
    }),
  );
  return { heard, listener };
};

test('a fact reaches other actors asynchronously, never during the transition that published it', async () => {
  const world = testWorld();
  const { heard, listener } = createListener();
  const publisher = runInstance(world, counter).instance;
  runInstance(world, listener).instance.start();
  publisher.start();
  publisher.deliver({ type: 'count' });
  publisher.deliver({ type: 'count' });
  expect(world.facts.get(level)).toBe(2);
  expect(heard).toEqual([]);
  await world.clock.settle();
  expect(heard).toEqual([1, 2]);
});

test('an actor that starts later receives a fact published earlier', async () => {
  const world = testWorld();
  const { heard, listener } = createListener();
  const publisher = runInstance(world, counter).instance;
  publisher.start();
  publisher.deliver({ type: 'count' });
  await world.clock.settle();
  runInstance(world, listener).instance.start();
  await world.clock.settle();
  expect(heard).toEqual([1]);
});

test('undefined and unchanged values are not published', async () => {
  const world = testWorld();
  const { heard, listener } = createListener();
  runInstance(world, listener).instance.start();
  const publisher = runInstance(world, counter).instance;
  publisher.start();
  expect(world.facts.get(level)).toBeUndefined();
  publisher.deliver({ type: 'count' });
  publisher.deliver({ type: 'unknown' });
  await world.clock.settle();
  expect(heard).toEqual([1]);
});

test('the fact of a crashed actor is retained until its next incarnation publishes a new value', async () => {
  const world = testWorld();
  const { heard, listener } = createListener();
  runInstance(world, listener).instance.start();
  const first = runInstance(world, counter);
  first.instance.start();
  for (let i = 0; i < 3; i++) first.instance.deliver({ type: 'count' });
  first.instance.deliver({ type: 'crash' });
  expect(first.exits).toHaveLength(1);
  expect(world.facts.get(level)).toBe(3);
  const second = runInstance(world, counter).instance;
  second.start();
  expect(world.facts.get(level)).toBe(3);
  second.deliver({ type: 'count' });
  await world.clock.settle();
  expect(world.facts.get(level)).toBe(1);
  expect(heard).toEqual([1, 2, 3, 1]);
});

test('a fact in flight to a stopped actor is dropped, and the subscription is released', async () => {
  const world = testWorld();
  const { heard, listener } = createListener();
  const subscriber = runInstance(world, listener);
  subscriber.instance.start();
  world.facts.state(level, 1);
  subscriber.instance.stop();
  world.facts.state(level, 2);
  await world.clock.settle();
  expect(heard).toEqual([]);
  expect(subscriber.exits).toEqual([{ type: 'shutdown' }]);
  expect(subscriber.instance.held.subscriptions).toBe(0);
});

test('an error in a subscriber crashes the subscriber, not the publisher', async () => {
  const world = testWorld();
  const broken = anyDefinition(
    defineActor({
      name: 'broken',
      machine: setup({}).createMachine({}),
      input: () => undefined,
      effects: () => ({}),
      hears: () => [
        hears(level, () => {
          throw new Error('cannot read it');
        }),
      ],
    }),
  );
  const { heard, listener } = createListener();
  const breaking = runInstance(world, broken);
  breaking.instance.start();
  runInstance(world, listener).instance.start();
  const publisher = runInstance(world, counter);
  publisher.instance.start();
  publisher.instance.deliver({ type: 'count' });
  expect(publisher.exits).toEqual([]);
  await world.clock.settle();
  expect(breaking.exits).toMatchObject([{ type: 'error', code: 'CRASH', message: 'cannot read it' }]);
  expect(heard).toEqual([1]);
});

test('an orphaned fact takes its `orphaned` value, or keeps its last value', () => {
  const place = fact<{ readonly x: number; readonly y: number }>('test.place');
  const head = fact<string | null>('test.head', { orphaned: () => null });
  const board = new FactBoard();
  const heard: (string | null)[] = [];
  board.hear(head, (value) => heard.push(value));
  board.orphan(head);
  board.state(head, 'validator-1');
  board.state(place, { x: 1, y: 2 });
  board.orphan(head);
  board.orphan(place);
  expect(heard).toEqual(['validator-1', null]);
  expect(board.get(place)).toEqual({ x: 1, y: 2 });
});
