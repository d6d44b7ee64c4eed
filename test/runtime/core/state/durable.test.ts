/** The parts of a machine from which a later incarnation or process resumes. */

import { describe, expect, test, vi } from 'vitest';
import { createMachine, fromPromise, setup } from 'xstate';
import { type AnyDefinition, defineActor, fact } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { Instance } from '../../../../runtime/core/instance/instance.ts';
import { restoredDelayMs } from '../../../../runtime/core/state/restore.ts';
import { MemoStore } from '../../../../runtime/world/memory.ts';
import { courier, type Run, startIncarnation } from '../../../support/delivery/courier.ts';
import { runInstance, testWorld } from '../../../support/runtime/runtime.ts';

describe('a durable actor resumes', () => {
  test('with its state and context after a crash, a kill and a stop', async () => {
    for (const end of ['crash', 'kill', 'stop'] as const) {
      const world = testWorld();
      const before = startIncarnation(world, courier());
      before.instance.deliver({ type: 'take', parcel: { to: 'a', bytes: new Uint8Array([1, 2]), at: 3n } });
      before.send('send');
      before.instance[end](new Error('boom'));
      await world.clock.settle();
      const after = startIncarnation(world, courier());
      expect(after.state()).toBe('awake.sending');
      expect(after.context()).toEqual({ parcels: [{ to: 'a', bytes: new Uint8Array([1, 2]), at: 3n }], notes: [] });
      expect(after.starts()).toBe(1);
      expect(world.counted('restore_failures_total')).toBe(0);
    }
  });

  test('with the state from before the event that crashed it', () => {
    const world = testWorld();
    const before = startIncarnation(world, courier());
    before.send('send', 'fail');
    expect(before.exits).toMatchObject([{ type: 'error', at: { state: 'awake.sending', event: 'fail' } }]);
    expect(startIncarnation(world, courier()).state()).toBe('awake.sending');
  });

  test('with its history states', () => {
    const world = testWorld();
    const before = startIncarnation(world, courier());
    before.send('send', 'rest');
    before.instance.kill();
    const after = startIncarnation(world, courier());
    expect(after.state()).toBe('resting');
    after.send('wake');
    expect(after.state()).toBe('awake.sending');
  });

  test('from the initial state after it has finished, unless its result is stored', () => {
    const world = testWorld();
    const before = startIncarnation(world, courier());
    before.send('send', 'finish');
    expect(before.exits).toEqual([{ type: 'normal' }]);
    expect(world.world.store.keys('actor.')).toEqual([]);
    expect(startIncarnation(world, courier()).state()).toBe('awake.idle');
  });

  test('with the result of a promise actor', async () => {
    const world = testWorld();
    const charge = fromPromise(async () => 'receipt');
    const machine = createMachine({
      initial: 'charging',
      states: { charging: { invoke: { src: charge, onDone: 'paid' } }, paid: {} },
    });
    const definition = anyDefinition(
      defineActor({
        name: 'order',
        machine,
        effects: () => ({}),
        durable: { version: 1 },
        restore: { idempotent: [] },
      }),
    );
    const before = startIncarnation(world, definition);
    await vi.waitFor(() => expect(before.state()).toBe('paid'));
    before.instance.kill();
    expect(startIncarnation(world, definition).state()).toBe('paid');
  });

  test('from one write for each dispatch that changed its state', () => {
    const world = testWorld();
    const put = vi.spyOn(world.world.store, 'put');
    const { send } = startIncarnation(world, courier());
    expect(put).toHaveBeenCalledTimes(1);
    send('nothing', 'wake', 'nothing');
    expect(put).toHaveBeenCalledTimes(1);
    send('send');
    expect(put).toHaveBeenCalledTimes(2);
    send('rest', 'wake');
    expect(put).toHaveBeenCalledTimes(4);
  });
});

describe('a timer after a restore', () => {
  /**
   * Kills the actor 400 ms into its delays and restores it `downMs` later. Returns the expired delays at several later
   * times.
   */
  const afterDown = async (downMs: number) => {
    const world = testWorld();
    const before = startIncarnation(world, courier());
    before.send('wait');
    await world.clock.advance(400);
    before.instance.kill();
    await world.clock.advance(downMs);
    const after = startIncarnation(world, courier());
    const seen: Record<number, string[]> = {};
    for (const ms of [0, 100, 300, 599, 600, 999, 1_000]) {
      await world.clock.advance(ms - (Object.keys(seen).map(Number).at(-1) ?? 0));
      seen[ms] = after.tags().sort();
    }
    return seen;
  };

  test('fires at its original time (deadline), after its remainder (remaining), or after its full delay (restart)', async () => {
    expect(await afterDown(500)).toEqual({
      0: [],
      100: ['appointment'],
      300: ['appointment'],
      599: ['appointment'],
      600: ['appointment', 'patience'],
      999: ['appointment', 'patience'],
      1000: ['appointment', 'patience', 'warmUp'],
    });
  });

  test('fires at once if its deadline has passed', async () => {
    expect((await afterDown(10_000))[0]).toEqual(['appointment']);
  });

  test('keeps its deadline and its full delay across repeated restores', async () => {
    const world = testWorld();
    startIncarnation(world, courier()).send('wait');
    for (const _ of [1, 2, 3]) {
      await world.clock.advance(200);
      const { instance } = startIncarnation(world, courier());
      await world.clock.advance(100);
      instance.kill();
    }
    const after = startIncarnation(world, courier());
    await world.clock.advance(99);
    expect(after.tags()).toEqual([]);
    await world.clock.advance(1);
    expect(after.tags()).toEqual(['appointment']);
    await world.clock.advance(900);
    expect(after.tags().sort()).toEqual(['appointment', 'patience', 'warmUp']);
  });

  test('is cancelled when its state is exited, and restarts when the state is entered again', async () => {
    const world = testWorld();
    const before = startIncarnation(world, courier());
    before.send('wait');
    await world.clock.advance(900);
    before.instance.kill();
    const after = startIncarnation(world, courier());
    after.send('wait');
    await world.clock.advance(999);
    expect(after.tags()).toEqual([]);
    expect(after.instance.held.timers).toBe(3);
    after.send('rest');
    expect(after.instance.held.timers).toBe(0);
    expect(world.pending()).toBe(0);
  });

  test('never waits longer than its full delay, even if the wall clock was set back', () => {
    const delayed = { id: 'a', event: { type: 'xstate.after.a.b' }, delayMs: 100, dueMs: 5_000, leftMs: 30 };
    const wait = (nowMs: number) => restoredDelayMs(delayed, { a: 'deadline' }, nowMs);
    expect([wait(0), wait(4_980), wait(5_000), wait(9_000)]).toEqual([100, 20, 0, -4_000]);
    expect(restoredDelayMs(delayed, { a: 'remaining' }, 0)).toBe(30);
    expect(restoredDelayMs(delayed, {}, 0)).toBe(100);
  });
});

describe('an interrupted task', () => {
  test('runs again with the same input if it is idempotent, and delivers its result as usual', async () => {
    const world = testWorld();
    const runs: Run[] = [];
    const before = startIncarnation(world, courier(runs));
    before.instance.deliver({ type: 'take', parcel: 1 });
    before.send('look');
    before.instance.kill();
    const after = startIncarnation(world, courier(runs));
    expect(runs.map(({ effect, input }) => [effect, input])).toEqual([
      ['look', { parcels: 1 }],
      ['look', { parcels: 1 }],
    ]);
    expect(after.instance.held.effects).toBe(1);
    runs[0]?.resolve('late');
    runs[1]?.resolve('found');
    await world.clock.settle();
    expect(after.state()).toBe('awake.idle');
    expect(after.context().notes).toEqual(['found']);
  });

  test('does not run again if it is not idempotent, and its machine receives an error', async () => {
    const world = testWorld();
    const runs: Run[] = [];
    const before = startIncarnation(world, courier(runs));
    before.send('pay');
    await world.clock.advance(0);
    before.instance.kill();
    const after = startIncarnation(world, courier(runs));
    expect(runs).toHaveLength(1);
    expect(after.state()).toBe('awake.unsure');
    expect(after.context().notes).toEqual([
      "InterruptedError: 'pay' was interrupted when its actor ended, so its outcome is unknown",
    ]);
  });
});

describe('a state kept in memory', () => {
  /** A definition without `durable`. `plain` also removes `restore`. */
  const inMemory = (runs: Run[] = []): AnyDefinition => {
    const { durable: _durable, ...rest } = courier(runs);
    return rest;
  };
  const plain = (): AnyDefinition => {
    const { restore: _restore, ...rest } = inMemory();
    return rest;
  };

  test('is the last good state, from which the next incarnation resumes without a store', async () => {
    const world = testWorld();
    const first = runInstance(world, plain(), undefined, { keep: true });
    first.instance.start();
    first.instance.deliver({ type: 'wait' });
    await world.clock.advance(600);
    first.instance.deliver({ type: 'fail' });
    const restore = first.instance.persist();
    expect(restore).toMatchObject({ delayed: [{ leftMs: 400 }, { leftMs: 400 }, { leftMs: 400 }] });
    const second = runInstance(world, plain(), undefined, { restore });
    second.instance.start();
    expect(second.instance.view().state).toContain('awake.waiting');
    await world.clock.advance(1_000);
    expect([...second.instance.look().tags].sort()).toEqual(['appointment', 'patience', 'warmUp']);
    expect(world.world.store.keys('')).toEqual([]);
  });

  test('follows the `restore` options for timers and idempotent tasks', async () => {
    const world = testWorld();
    const runs: Run[] = [];
    const first = runInstance(world, inMemory(runs), undefined, { keep: true });
    first.instance.start();
    first.instance.deliver({ type: 'look' });
    const looking = first.instance.persist();
    first.instance.kill();
    const again = runInstance(world, inMemory(runs), undefined, { restore: looking });
    again.instance.start();
    expect(runs.map(({ effect }) => effect)).toEqual(['look', 'look']);
    expect(again.exits).toEqual([]);
    again.instance.kill();

    const third = runInstance(world, inMemory(), undefined, { keep: true });
    third.instance.start();
    third.instance.deliver({ type: 'wait' });
    await world.clock.advance(600);
    third.instance.kill();
    const fourth = runInstance(world, inMemory(), undefined, { restore: third.instance.persist() });
    fourth.instance.start();
    await world.clock.advance(400);
    expect([...fourth.instance.look().tags].sort()).toEqual(['appointment', 'patience']);
    fourth.instance.kill();
    expect(world.world.store.keys('')).toEqual([]);
  });

  test('exists only if it is requested', () => {
    const { instance } = runInstance(testWorld(), plain());
    instance.start();
    expect(instance.persist()).toBeUndefined();
  });

  test('is discarded if it is incompatible, and the actor starts from scratch', () => {
    const world = testWorld();
    const restore = { value: 'nowhere', context: {}, history: {}, delayed: [], invoked: [] };
    const { instance } = runInstance(world, plain(), undefined, { restore });
    instance.start();
    expect(instance.view().state).toBe('awake.idle');
    expect(world.logged('restore_failed')).toHaveLength(1);
  });

  test('keeps the timer whose event crashed the actor', async () => {
    const world = testWorld();
    const machine = setup({
      delays: { soon: 10 },
      actions: {
        explode: () => {
          throw new Error('boom');
        },
      },
    }).createMachine({ initial: 'a', states: { a: { after: { soon: { target: 'b', actions: 'explode' } } }, b: {} } });
    const definition = anyDefinition(defineActor({ name: 'a', machine, input: () => undefined, effects: () => ({}) }));
    const { exits, instance } = runInstance(world, definition, undefined, { keep: true });
    instance.start();
    await world.clock.advance(10);
    expect(exits).toMatchObject([{ at: { state: 'a', event: 'xstate.after.soon.(machine).a' } }]);
    expect(instance.persist()).toMatchObject({ value: 'a', delayed: [{ delayMs: 10 }] });
  });

  test('is reported after every change, for a supervisor that may lose the actor without notice', () => {
    const world = testWorld();
    const reported: unknown[] = [];
    const runtime = { ...world.world, facts: world.facts, memory: new MemoStore(), observerOf: () => undefined };
    const hooks = {
      started: () => {},
      exited: () => {},
      kept: ({ value }: { value: unknown }) => void reported.push(value),
    };
    const instance = new Instance(plain(), 'node-1/courier', runtime, hooks, { keep: true });
    instance.start();
    for (const type of ['send', 'nothing', 'fail']) instance.deliver({ type });
    expect(reported).toEqual([{ awake: 'idle' }, { awake: 'sending' }]);
  });
});

test('a state from which a fact cannot be computed is set aside unchanged, and the actor starts from scratch', () => {
  const machine = setup({}).createMachine({ initial: 'here', states: { here: {}, there: {} } });
  const placeOf = (value: unknown): unknown => {
    if (value === 'there') throw new Error('nobody knows');
    return value;
  };
  const definition = defineActor({
    name: 'a',
    machine,
    durable: { version: 2, migrate: (old) => old, unreadable: 'restart' },
    states: (state) => [state(fact('a.place'), ({ value }) => placeOf(value))],
  });
  const world = testWorld();
  const stored = { version: 1, state: { value: 'there', context: {}, history: {}, delayed: [], invoked: [] } };
  world.world.store.put('actor.node-1/a', stored);
  const { exits, instance } = runInstance(world, anyDefinition(definition));
  instance.start();
  expect([instance.view().state, exits]).toEqual(['here', []]);
  expect(world.world.store.get('actor.node-1/a.rejected')).toMatchObject({ stored });
});

describe('a start that fails for another reason', () => {
  test('leaves the stored state for the next start', () => {
    const world = testWorld();
    const before = startIncarnation(world, courier());
    before.send('send');
    before.instance.kill();
    const failing = (): never => {
      throw new Error('no radio');
    };
    expect(() => startIncarnation(world, { ...courier(), effects: failing })).toThrow('no radio');
    expect(world.logged('restore_failed')).toEqual([]);
    expect(startIncarnation(world, courier()).state()).toBe('awake.sending');
  });
});
