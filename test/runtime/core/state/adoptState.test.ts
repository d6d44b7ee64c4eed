/** The state of a plain durable actor or local singleton follows the system to a new name. */
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { actor, createSystem, createVirtualWorld, defineActor, singleton } from '../../../../index.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';

const till = defineActor({
  name: 'till',
  durable: { version: 1 },
  machine: createMachine({
    context: { sum: 0 },
    initial: 'open',
    states: {
      open: { on: { add: { actions: assign({ sum: ({ context }) => context.sum + 1 }) }, close: 'closed' } },
      closed: { type: 'final' },
    },
  }),
});

describe.each([
  ['a plain actor', actor],
  ['a singleton', singleton],
] as const)('%s', (_, childOf) => {
  const setUp = () => {
    const store = createMemoryStore();
    /** Runs a system for one event, and returns the actor's state after it. */
    const run = async (name: string, type = 'add', options: { restart?: 'permanent' } = {}) => {
      const { world, clock } = createVirtualWorld({ name });
      const children = [childOf(till, options)];
      const system = await createSystem({ children, world: { ...world, store }, attributeErrors: false });
      void system.actor(till).send({ type });
      await clock.advance(0);
      const view = options.restart === undefined ? await system.actor(till).snapshot() : undefined;
      await Promise.all([system.stop(), clock.advance(1_000)]);
      return { sum: view?.context.sum, status: view?.status };
    };
    /** Stores a state as release 0.10 left it under a former name. */
    const leave = (name: string, sum: number): void =>
      store.put(`actor.${name}/till`, {
        version: 1,
        state: { value: 'open', context: { sum }, history: {}, delayed: [], invoked: [] },
      });
    return { store, run, leave };
  };

  test('keeps its state under each new name, where earlier releases look for it', async () => {
    const { store, run } = setUp();
    for (const [index, name] of ['a', 'b', 'c', 'a'].entries()) {
      expect((await run(name)).sum).toBe(index + 1);
      expect(store.keys('actor.')).toEqual([`actor.${name}/till`]);
    }
  });

  test('stays finished under a new name', async () => {
    const { run } = setUp();
    await run('a', 'close');
    expect(await run('b')).toEqual({ sum: 0, status: 'done' });
  });

  test('refuses to guess among several former names, and continues from the one that was chosen', async () => {
    const { store, run, leave } = setUp();
    leave('a', 10);
    leave('b', 20);
    const before = store.image();
    await expect(run('c')).rejects.toThrow("starting once with name: 'a' or name: 'b'");
    expect(store.image()).toEqual(before);
    expect([(await run('b')).sum, (await run('c')).sum, (await run('d')).sum]).toEqual([21, 22, 23]);
    expect(store.get('actor.a/till')).toMatchObject({ state: { context: { sum: 10 } } });
  });

  test('does not return to a state that was not chosen after its own was deleted', async () => {
    const { run, leave } = setUp();
    leave('a', 10);
    leave('b', 20);
    await run('b', 'close', { restart: 'permanent' });
    expect((await run('c')).sum).toBe(1);
  });
});
