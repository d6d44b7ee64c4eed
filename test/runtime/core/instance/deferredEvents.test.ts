/** Tests deferred, unhandled and invalid events. */
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import {
  action,
  actor,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  task,
} from '../../../../index.ts';
import { atOnce } from '../../../support/web/programs.ts';

const machine = setup({
  types: {
    context: {} as { readonly got: readonly number[] },
    events: {} as { type: 'load'; id: number } | { type: 'fail' } | { type: 'other' },
  },
  actors: { load: task<number, number>() },
  actions: { fail: action(), keep: assign({ got: ({ context }, id: number) => [...context.got, id] }) },
}).createMachine({
  context: { got: [] },
  initial: 'idle',
  on: { fail: { actions: 'fail' } },
  states: {
    idle: { on: { load: 'loading', other: {} } },
    loading: {
      invoke: {
        src: 'load',
        input: ({ event }) => (event.type === 'load' ? event.id : 0),
        onDone: { target: 'idle', actions: { type: 'keep', params: ({ event }) => event.output } },
      },
    },
  },
});

const start = async (more: { defers?: readonly ('load' | 'other')[]; accepts?: z.ZodType } = {}) => {
  const loader = defineActor({
    name: 'loader',
    machine,
    ...more,
    effects: ({ clock }) => ({
      fail: () => {
        throw new Error('boom');
      },
      load: (id) => new Promise<number>((resolve) => void clock.after(50, () => resolve(id))),
    }),
  });
  const { world, clock } = createVirtualWorld();
  const tree = defineSupervisor({
    name: 'app',
    strategy: 'one_for_one',
    children: [actor(loader, { backoff: atOnce })],
  });
  const system = await createSystem({ tree, world, attributeErrors: false });
  const ref = system.actor(loader);
  const load = (...ids: readonly number[]) => ids.map((id) => ref.send({ type: 'load', id }));
  const got = async () => (await ref.snapshot()).context.got;
  return { system, ref, clock, load, got };
};

test('`send` returns false for an event that no state handles', async () => {
  const { system, ref, clock, load, got } = await start();
  expect(load(1, 2, 3)).toEqual([true, false, false]);
  await clock.advance(200);
  expect(await got()).toEqual([1]);
  const again = { type: 'load', id: 4 } as const;
  expect([ref.send({ type: 'load', id: 2 }), ref.send(again)]).toEqual([true, false]);
  await clock.advance(200);
  expect(ref.send(again)).toBe(true);
  expect(system.deadLetters().total).toBe(0);
});

test('deferred events are delivered in order once a state handles them', async () => {
  const { ref, clock, load, got } = await start({ defers: ['load'] });
  expect(load(1, 2, 3)).toEqual([true, true, true]);
  expect(ref.send({ type: 'other' })).toBe(false);
  await clock.advance(200);
  expect(await got()).toEqual([1, 2, 3]);
});

test('up to 1,024 events are deferred and then delivered together', async () => {
  const events = {} as { type: 'open' | 'count' };
  const door = defineActor({
    name: 'door',
    machine: setup({ types: { context: {} as { count: number }, events } }).createMachine({
      context: { count: 0 },
      initial: 'closed',
      states: {
        closed: { on: { open: 'open' } },
        open: { on: { count: { actions: assign({ count: ({ context }) => context.count + 1 }) } } },
      },
    }),
    defers: ['count'],
  });
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(door)] });
  const system = await createSystem({ tree, world: createVirtualWorld().world, attributeErrors: false });
  const ref = system.actor(door);
  const taken = Array.from({ length: 1_100 }, () => ref.send({ type: 'count' }));
  expect(taken.filter((is) => is === true)).toHaveLength(1_024);
  ref.send({ type: 'open' });
  expect((await ref.snapshot()).context.count).toBe(1_024);
});

test('deferred events survive a restart', async () => {
  const { ref, clock, load, got } = await start({ defers: ['load'] });
  load(1, 2, 3);
  ref.send({ type: 'fail' });
  await clock.advance(200);
  expect(await got()).toEqual([2, 3]);
});

test('an event that fails the schema becomes a dead letter and never reaches the machine', async () => {
  const accepts = z.object({ type: z.literal('load'), id: z.coerce.number() });
  const { system, clock, load, got } = await start({ accepts });
  expect(load('no number' as never, '7' as never)).toEqual([false, true]);
  await clock.advance(100);
  expect(await got()).toEqual([7]);
  expect(system.deadLetters().letters).toMatchObject([{ event: { id: 'no number' }, reason: 'invalid' }]);
});

test('`defers` may list only events of the machine', () => {
  expect(() =>
    defineActor({ name: 'loader', machine, defers: ['lod'] as never, effects: () => ({}) as never }),
  ).toThrow("'lod' is not an event of its machine");
});
