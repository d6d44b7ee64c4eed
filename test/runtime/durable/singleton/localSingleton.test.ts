/** A singleton without NATS behaves like a plain durable actor wherever the outbox is not involved. */

import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import {
  type AnyDefinition,
  action,
  actor,
  type ChildDefinition,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  StartDeclinedError,
  singleton,
} from '../../../../index.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const durable = { version: 1 };

const open = async (child: ChildDefinition, store = createMemoryStore()) => {
  const { world, clock } = createVirtualWorld();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
  const system = await createSystem({ tree, world: { ...world, store }, attributeErrors: false });
  onTestFinished(async () => void (await system.stop()));
  return { system, clock };
};

test('a damaged state is refused if the definition says so', async () => {
  const clerk = defineActor({
    name: 'clerk',
    machine: createMachine({}),
    durable: { version: 1, unreadable: 'refuse' },
  });
  const store = createMemoryStore({ image: new Map([['actor.node-1/clerk', new Uint8Array(9)]]) });
  await expect(open(singleton(clerk), store)).rejects.toThrow('does not start without its state');
  expect(store.image().get('actor.node-1/clerk')).toEqual(new Uint8Array(9));
});

test('a singleton may decline to start', async () => {
  const effects = () => {
    throw new StartDeclinedError('not needed');
  };
  const idle = defineActor({ name: 'idle', machine: createMachine({}), durable, effects });
  const statusOf = async (child: ChildDefinition) => (await open(child)).system.tree().children[0]?.status;
  expect(await statusOf(singleton(idle))).toBe(await statusOf(actor(idle)));
});

const sender = (events: readonly object[]): AnyDefinition =>
  defineActor({
    name: 'sender',
    durable,
    machine: setup({ actions: { send: action() } }).createMachine({
      initial: 'open',
      states: {
        open: { on: { go: { actions: 'send' }, end: { target: 'done', actions: 'send' } } },
        done: { type: 'final' },
      },
    }),
    effects: ({ self }) => ({
      send: () => {
        for (const event of events) void self.send({ type: 'note', ...event });
      },
    }),
  }) as unknown as AnyDefinition;

test('a singleton exits although its final action has sent an event to itself', async () => {
  const { system, clock } = await open(singleton(sender([{}]), { restart: 'transient' }));
  void system.actor('sender').send({ type: 'end' });
  await clock.advance(1_000);
  expect(system.tree().children[0]?.status).not.toBe('running');
});

test('an event whose outbox is too large becomes a dead letter', async () => {
  const large = { text: 'x'.repeat(600_000) };
  const { system, clock } = await open(singleton(sender([large, large])));
  void system.actor('sender').send({ type: 'go' });
  await clock.advance(1_000);
  expect(system.deadLetters().letters).toMatchObject([{ event: { type: 'go' }, reason: 'crashed' }]);
});

test('a singleton in a thread handles the events that it has accepted before it stops', async () => {
  const { noter } = await import(new URL('../../../support/runtime/noter.mjs', import.meta.url).href);
  const child = singleton({ ...noter, durable }, { isolation: 'thread' });
  const system = await createSystem({
    tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] }),
    store: ':memory:',
  });
  for (let index = 0; index < 20; index++) void system.actor(noter.name).send({ type: 'unknown' });
  await system.stop();
  expect(system.deadLetters().letters).toEqual([]);
});

const fragile = defineActor({
  name: 'fragile',
  durable,
  machine: createMachine({
    context: { count: 0 },
    on: {
      add: { actions: assign({ count: ({ context }) => context.count + 1 }) },
      fail: {
        actions: () => {
          throw new Error('a bug');
        },
      },
    },
  }),
});

/** Returns a singleton that is waiting for its supervisor, because it could not start again after a crash. */
const openCrashed = async () => {
  let startCount = 0;
  const effects = () => {
    if (++startCount === 2) throw new Error('a failed start');
    return {};
  };
  const { system, clock } = await open(singleton({ ...fragile, effects }, { backoff: { minMs: 5_000 } }));
  const ref = system.actor(fragile);
  expect(ref.send({ type: 'add' })).toBe(true);
  expect(await wasHandled(ref.send({ type: 'fail' }))).toBe(false);
  while (startCount < 2) await clock.advance(100);
  return { system, clock, ref };
};

test('an event that waits in the mailbox is acknowledged only once its effect is stored', async () => {
  const { clock, ref } = await openCrashed();
  const add = { type: 'add' };
  const results: boolean[] = [];
  for (const event of [add, add, { type: 'fail' }])
    void wasHandled(ref.send(event)).then((result) => results.push(result));
  await clock.advance(1);
  expect(results).toEqual([]);
  await clock.advance(60_000);
  expect(results).toEqual([true, true, false]);
  expect((await ref.snapshot()).context.count).toBe(3);
});

test('a sender learns that its waiting event was not stored before the system stopped', async () => {
  const { system, ref } = await openCrashed();
  const result = ref.send({ type: 'add' });
  await system.stop();
  await expect(result).rejects.toMatchObject({ code: 'SEND_FAILED', details: { reason: 'stopped' } });
});
