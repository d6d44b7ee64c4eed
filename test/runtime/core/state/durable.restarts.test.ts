/** Durable actors across process restarts: spawned machines, upgrades and rollbacks. */
import { expect, test, vi } from 'vitest';
import { type AnyStateMachine, assign, sendParent, sendTo, setup, spawnChild } from 'xstate';
import {
  actor,
  createSystem,
  createVirtualWorld,
  type DurableOptions,
  defineActor,
  defineSupervisor,
  type PersistedState,
  task,
} from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';

/** Runs one system after another on the same store. */
const onOneStore = () => {
  const { world, clock } = createVirtualWorld();
  const run = async (machine: AnyStateMachine, durable: DurableOptions, events: readonly string[], waitMs = 0) => {
    const effects = () => ({ work: () => new Promise(() => {}) });
    const hasWork = 'work' in (machine.implementations.actors as object);
    const definition = anyDefinition(
      defineActor({ name: 'one', machine, durable, restore: { idempotent: [] }, ...(hasWork && { effects }) } as never),
    );
    const tree = defineSupervisor({
      name: 'app',
      strategy: 'one_for_one',
      children: [actor(definition, { shutdown: 'kill' })],
    });
    const system = await createSystem({ tree, world, attributeErrors: false });
    for (const type of events) system.actor('one').send({ type });
    await clock.advance(waitMs);
    const { context } = await system.actor('one').snapshot();
    await system.stop();
    return context as { readonly n: number };
  };
  return { run, world };
};

const child = setup({
  actors: { work: task() },
  actions: { tell: sendParent(({ context }) => ({ type: 'said', ...(context as object) })) },
}).createMachine({
  context: { ticks: 0 },
  initial: 'idle',
  on: { tick: { actions: [assign({ ticks: ({ context }) => context.ticks + 1 }), 'tell'] } },
  states: {
    idle: { on: { wait: 'waiting', work: 'working' } },
    waiting: { after: { 1000: { target: 'idle', actions: [assign({ ticks: 100 }), 'tell'] } } },
    working: { invoke: { src: 'work', onError: { target: 'idle', actions: [assign({ ticks: 50 }), 'tell'] } } },
  },
});
const parent = setup({ actors: { child, work: task() } }).createMachine({
  context: { n: 0 },
  on: {
    make: { actions: spawnChild('child', { id: 'kid' }) },
    said: { actions: assign({ n: ({ event }) => event.ticks }) },
    '*': { actions: sendTo('kid', ({ event }) => event) },
  },
});

test('a spawned machine resumes with its state and timers, and is notified of its interrupted task', async () => {
  const { run } = onOneStore();
  await run(parent, { version: 1 }, ['make', 'tick', 'tick']);
  expect((await run(parent, { version: 1 }, ['tick'])).n).toBe(3);
  await run(parent, { version: 1 }, ['wait'], 400);
  expect((await run(parent, { version: 1 }, [], 1_000)).n).toBe(100);
  await run(parent, { version: 1 }, ['work']);
  expect((await run(parent, { version: 1 }, [])).n).toBe(50);
});

const counter = setup({}).createMachine({
  context: { n: 0 },
  on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
});

test('a version that returns after a rollback resumes from its own state', async () => {
  const { run, world } = onOneStore();
  const second = { version: 2, migrate: (old: PersistedState) => old };
  await run(counter, { version: 1 }, ['add', 'add']);
  expect((await run(counter, second, ['add'])).n).toBe(3);
  expect((await run(counter, { version: 1, unreadable: 'restart' }, ['add'])).n).toBe(1);
  expect((await run(counter, second, ['add'])).n).toBe(4);
  expect((await run(counter, second, [])).n).toBe(4);
  expect(world.store.get('actor.node-1/one.rejected')).toMatchObject({ stored: { version: 1 } });
});

test('an actor does not start without its state, which stays unchanged', async () => {
  const { run, world } = onOneStore();
  await run(counter, { version: 2 }, ['add']);
  const before = world.store.get('actor.node-1/one');
  const refused = run(counter, { version: 1 }, []);
  await expect(refused).rejects.toMatchObject({ code: 'START_FAILED', reason: { code: 'STATE_UNREADABLE' } });
  expect(world.store.get('actor.node-1/one')).toEqual(before);
  const other = setup({}).createMachine({ initial: 'a', context: { n: 0 }, states: { a: {} } });
  await expect(run(other, { version: 2 }, [])).rejects.toMatchObject({ code: 'START_FAILED' });
  expect((await run(counter, { version: 2 }, ['add'])).n).toBe(2);
});

test('restore.renew applies the new input, and changes to excluded fields cause no write', async () => {
  const { clock, world, store } = createVirtualWorld();
  const load = setup({
    types: {
      input: {} as string,
      context: {} as { readonly url: string; readonly done: number; readonly now: number },
      events: {} as { type: 'step' | 'finish' },
    },
    actions: {
      step: assign({ now: ({ context }) => context.now + 1 }),
      finish: assign({ done: ({ context }) => context.done + context.now, now: 0 }),
    },
  }).createMachine({
    context: ({ input }) => ({ url: input, done: 0, now: 0 }),
    on: { step: { actions: 'step' }, finish: { actions: 'finish' } },
  });
  const open = async (url: string) => {
    const loader = defineActor({
      name: 'loader',
      machine: load,
      input: () => url,
      durable: { version: 1, except: ['now'] },
      restore: { renew: (context, input) => ({ ...context, url: input }) },
    });
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(loader)] });
    const system = await createSystem({ tree, world, attributeErrors: false });
    return { system, ref: system.actor(loader) };
  };
  const first = await open('http://old');
  const put = vi.spyOn(store, 'put');
  for (const type of ['step', 'step', 'finish', 'step'] as const) first.ref.send({ type });
  expect(put).toHaveBeenCalledTimes(1);
  expect((await first.ref.snapshot()).context).toEqual({ url: 'http://old', done: 2, now: 1 });
  const stopped = first.system.stop();
  await clock.advance(10);
  await stopped;
  const second = await open('http://new');
  expect((await second.ref.snapshot()).context).toEqual({ url: 'http://new', done: 2, now: 0 });
});
