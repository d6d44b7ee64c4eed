/** A task of a keyed actor or a singleton outlives every crash and rollback that it has not caused. */

import { describe, expect, test } from 'vitest';
import { assign, createMachine, fromPromise, fromTransition, setup } from 'xstate';
import { defineActor, delay, keyed, singleton, task } from '../../../../index.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';
import type { Untyped } from '../../../support/durable/randomMachines.ts';
import {
  type Attempt,
  defineOrder,
  fail,
  failures,
  type OrderOptions,
  sources,
} from '../../../support/durable/runningWork/order.ts';

const ledger = defineActor({
  name: 'ledger',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
});

const deploy = async (kind: StorageKind, isKeyed: boolean, define: (deployment: Untyped) => Untyped) => {
  const deployment = createDeployment(kind);
  const { settle } = deployment;
  const order = define(deployment);
  const children = () => [isKeyed ? keyed(order) : singleton(order), keyed(ledger)];
  const process = await deployment.start(children());
  const refOf = (key: string, system = process.system): Untyped =>
    isKeyed ? system.actor(order, key) : system.actor(order);
  // Many of the events are meant to fail.
  const send = (event: object, key = 'a') => settle(Promise.resolve(refOf(key).send(event)).catch(() => false));
  const read = (system = process.system) => settle<Untyped>(refOf('a', system).snapshot());
  return { ...deployment, process, order, children, refOf, send, read };
};

const startOrder = async (kind: StorageKind, isKeyed: boolean, options: Partial<OrderOptions> = {}) => {
  const attempts: Attempt[] = [];
  const define = ({ clock }: Untyped) => defineOrder({ attempts, getClock: () => clock, ...options });
  return { ...(await deploy(kind, isKeyed, define)), attempts };
};

const roles = storageKinds.flatMap((kind) => [[kind, 'keyed actor'] as const, [kind, 'singleton'] as const]);

describe.each(roles)('on %s, a %s', (kind, role) => {
  const isKeyed = role === 'keyed actor';

  const surviveTwice = async (source: string, failure: string): Promise<void> => {
    const { clock, attempts, send, read } = await startOrder(kind, isKeyed);
    await send({ type: source, id: 1, ms: 3_000 });
    for (const _ of [1, 2]) {
      await clock.advance(600);
      await send({ type: failure, id: 2, ms: 3_000 });
    }
    await clock.advance(3_000);
    const progress = source === 'promise' ? [1] : [];
    expect((await read()).context).toMatchObject({ paid: [[1, 1]], declined: [], progress });
    expect(attempts.filter(({ id }) => id === 1)).toMatchObject([{ isAborted: false }]);
    expect(attempts.filter(({ id, isAborted }) => id === 2 && !isAborted)).toEqual([]);
  };

  test.each(sources)('finishes the task %s although two events throw', (source) => surviveTwice(source, 'throw'));

  // A singleton on a local store has no limit that only its commit checks.
  const isFailure = (type: string): boolean => isKeyed || kind === 'a broker' || !/OversizedCommit/.test(type);

  test.each(
    sources.flatMap((source) =>
      failures
        .slice(1)
        .filter(isFailure)
        .map((failure) => [source, failure]),
    ),
  )('finishes the task %s despite the failure %s, twice', { tags: 'slow' }, surviveTwice);

  test.each(sources)('aborts the surviving task %s when its state is left, or its process stops', async (source) => {
    const { clock, process, attempts, send } = await startOrder(kind, isKeyed);
    for (const end of [() => send({ type: 'cancel' }), process.stop]) {
      await send({ type: source, id: 1, ms: 60_000 });
      await clock.advance(100);
      await send({ type: 'throw' });
      await clock.advance(100);
      expect(attempts.at(-1)?.endMs).toBeUndefined();
      await end();
      await clock.advance(100);
      expect(attempts.at(-1)?.isAborted).toBe(true);
    }
  });

  test('does not repeat a surviving task after its process has died', async () => {
    const { clock, process, start, children, attempts, send, read } = await startOrder(kind, isKeyed);
    await send({ type: 'charge', id: 1, ms: 60_000 });
    await clock.advance(100);
    await send({ type: 'throw' });
    await clock.advance(500);
    process.kill();
    const { system } = await start(children());
    await clock.advance(10_000);
    expect([(await read(system)).context.declined, attempts.length]).toEqual([[1], 1]);
  });

  test('lets a surviving task finish during a graceful stop', async () => {
    const { clock, process, start, children, send, read } = await startOrder(kind, isKeyed);
    await send({ type: 'charge', id: 1, ms: 2_000 });
    await clock.advance(100);
    await send({ type: 'throw' });
    await process.stop();
    expect((await read((await start(children())).system)).context.paid).toEqual([[1, 1]]);
  });

  test.each(['throw', 'oversizedCommit'])('keeps one working World after the failure %s', async (failure) => {
    const worlds: Untyped[] = [];
    const stored: unknown[] = [];
    const onWorld = (world: Untyped) => {
      const { store } = world;
      const receiver = world.actor(ledger, 'a');
      const key = `actor.${world.self.id}.receipt`;
      worlds.push(world);
      return async () => {
        stored.push(store.get(key));
        store.put(key, 'written');
        await receiver.request({ type: 'add' });
      };
    };
    const onAct = (world: Untyped) => world.actor(ledger, 'a').send({ type: 'add' });
    const { clock, send, settle, process, start, children, refOf } = await startOrder(kind, isKeyed, {
      onWorld,
      onAct,
    });
    await send({ type: 'charge', id: 1, ms: 2_000 });
    await clock.advance(100);
    for (const type of [failure, failure, 'act']) await send({ type });
    await clock.advance(3_000);
    expect(worlds).toHaveLength(1);
    await process.stop();
    const { system } = await start(children());
    expect((await settle(system.peek(ledger, 'a')))?.context.count).toBe(2);
    await settle(refOf('a', system).send({ type: 'charge', id: 2, ms: 100 }));
    await clock.advance(1_000);
    expect(stored).toEqual([undefined, 'written']);
  });

  test('gets a new World after a crash that no task survives', async () => {
    let worldCount = 0;
    const { send } = await startOrder(kind, isKeyed, { onWorld: () => void worldCount++ });
    for (const type of ['act', 'throw', 'act']) await send({ type });
    expect(worldCount).toBe(2);
  });
});

test("a task's event survives if it shares a dispatch with a timer that throws, after a pause", async () => {
  const { clock, process, send, read } = await startOrder('a broker', true, { getClock: (): Clock => process.clock });
  await send({ type: 'promise', id: 1, ms: 6_000 });
  await send({ type: 'timer' });
  process.clock.stall(4_000);
  await clock.advance(10_000);
  expect((await read()).context).toMatchObject({ progress: [1], paid: [[1, 1]] });
});

test('a task survives if the record cannot be read at once after an oversized commit', async () => {
  const { clock, process, refOf, send, read } = await startOrder('a broker', true);
  await send({ type: 'charge', id: 1, ms: 48_000 });
  // Until a checkpoint, the record would be read from memory.
  await clock.advance(40_000);
  process.clock.stall(4_000);
  const oversized = refOf('a')
    .send({ type: 'oversizedCommit' })
    .catch(() => false);
  await clock.advance(10_000);
  expect([await oversized, (await read()).context.paid]).toEqual([false, [[1, 1]]]);
});

test('a surviving task keeps its concurrency slot, and frees it once', async () => {
  const { clock, attempts, send } = await startOrder('a local store', true, { concurrency: 1 });
  for (const [id, key] of ['a', 'b', 'c'].entries()) await send({ type: 'listed', id, ms: 2_000 }, key);
  for (let step = 0; step < 14; step++) {
    await send({ type: 'throw' }, 'abc'[step % 3]);
    await clock.advance(500);
    expect(attempts.filter(({ endMs }) => endMs === undefined).length).toBeLessThanOrEqual(1);
  }
  expect(attempts).toMatchObject(Array(3).fill({ isAborted: false }));
});

test("deleting an actor ends its surviving task, whose events do not reach the key's next actor", async () => {
  const { clock, send, settle, process, order, read } = await deploy('a local store', true, ({ clock }) => {
    const pay = fromPromise(({ input }: Untyped) => delay(clock, 1_000).then(() => input.send({ type: 'late' })));
    const machine = setup({ actors: { pay } }).createMachine({
      initial: 'idle',
      on: { late: '.reached', throw: { actions: fail } },
      states: {
        idle: { on: { go: 'busy', note: {} } },
        busy: { invoke: { src: 'pay', input: ({ self }: Untyped) => self } },
        reached: {},
      },
    } as Untyped);
    return defineActor({ name: 'order', durable: { version: 1 }, restore: { idempotent: [] }, machine } as Untyped);
  });
  for (const type of ['go', 'throw']) await send({ type });
  await settle(process.system.forget(order, 'a'));
  await send({ type: 'note' });
  await clock.advance(2_000);
  expect((await read()).value).toBe('idle');
});

describe('beside a sibling', () => {
  const startWith = async (kind: StorageKind, effects: (world: Untyped) => object, first: Untyped = task()) => {
    const region = (src: string, onDone: object) => ({
      initial: 'idle',
      states: {
        idle: { on: { go: 'busy' } },
        busy: { invoke: { src, onDone, onError: 'failed' } },
        done: {},
        failed: {},
      },
    });
    const machine = setup({ actors: { first, second: task(), log: fromTransition(() => 0, 0) } }).createMachine({
      type: 'parallel',
      invoke: { src: 'log', systemId: 'log' },
      on: { throw: { actions: fail } },
      states: { a: region('first', { target: 'done' }), b: region('second', { actions: fail }) },
    } as Untyped);
    const deployed = await deploy(kind, true, () =>
      defineActor({
        name: 'order',
        durable: { version: 1 },
        restore: { idempotent: [] },
        machine,
        effects: (world: Untyped) => ({ second: () => new Promise(() => {}), ...effects(world) }),
      } as Untyped),
    );
    await deployed.send({ type: 'go' });
    await deployed.clock.advance(100);
    return deployed;
  };

  test("a task keeps its result if it shares a dispatch with the sibling's that throws, after a pause", async () => {
    const { clock, process, read } = await startWith('a broker', ({ clock }) => ({
      first: () => delay(clock, 2_900),
      second: () => delay(clock, 3_000),
    }));
    process.clock.stall(4_000);
    await clock.advance(10_000);
    expect((await read()).value).toEqual({ a: 'done', b: 'failed' });
  });

  test('a task is interrupted when its own timer has thrown, and the sibling is not', async () => {
    const { clock, read } = await startWith('a local store', ({ clock }) => ({
      first: () => new Promise(() => clock.after(500, fail)),
    }));
    await clock.advance(5_000);
    expect((await read()).value).toEqual({ a: 'failed', b: 'busy' });
  });

  test('a wrapped promise starts through its wrapper, and finds the actors of the restarted machine', async () => {
    const starts: unknown[] = [];
    let wake = (): void => {};
    const promise = fromPromise(async ({ system }) => {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
      system.get('log').send({ type: 'note' });
    });
    const start: typeof promise.start = (snapshot, scope) => starts.push(scope.id) && promise.start?.(snapshot, scope);
    const { clock, send, read } = await startWith('a local store', () => ({}), { ...promise, start });
    await send({ type: 'throw' });
    await clock.advance(100);
    wake();
    await clock.advance(100);
    expect([(await read()).value.a, starts.length]).toEqual(['done', 1]);
  });
});

describe.each(roles)('on %s, the machine of a %s', (kind, role) => {
  const startMachine = (createOrder: () => Untyped, effects: (world: Untyped) => object, idempotent: string[] = []) =>
    deploy(kind, role === 'keyed actor', () =>
      defineActor({
        name: 'order',
        durable: { version: 1 },
        restore: { idempotent },
        machine: createOrder(),
        effects,
      } as Untyped),
    );

  test('starts a task that was still waiting for its commit when a sibling crashed the machine twice', async () => {
    const runs: string[] = [];
    const invoke = [{ src: 'notify' }, { src: 'charge', onDone: 'paid', onError: 'declined' }];
    const states = { idle: { on: { go: 'paying' } }, paying: { invoke }, paid: {}, declined: {} };
    const { clock, send, read } = await startMachine(
      () => setup({ actors: { notify: task(), charge: task() } }).createMachine({ initial: 'idle', states } as Untyped),
      ({ clock }) => ({
        notify: async () => runs.push('notify') < 4 && fail(),
        charge: () => runs.push('charge') && delay(clock, 10_000),
      }),
      ['notify'],
    );
    await send({ type: 'go' });
    await clock.advance(15_000);
    expect([(await read()).value, runs.filter((name) => name === 'charge').length]).toEqual(['paid', 1]);
  });

  test('aborts the task of a child machine that has thrown, each time', async () => {
    const signals: AbortSignal[] = [];
    const child = setup({ actors: { charge: task() } }).createMachine({
      invoke: { src: 'charge' },
      after: { 500: { actions: fail } },
    });
    const states = { idle: { on: { go: 'paying' } }, paying: { invoke: { src: 'child', onError: 'idle' } } };
    const { clock, send } = await startMachine(
      () => setup({ actors: { child } }).createMachine({ initial: 'idle', states } as Untyped),
      () => ({ charge: (_input: unknown, signal: AbortSignal) => new Promise(() => signals.push(signal)) }),
    );
    for (const _ of [1, 2]) {
      await send({ type: 'go' });
      await clock.advance(1_000);
    }
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
  });
});
