/** By default, no durable actor replaces a state that it cannot read, or repeats a workflow that has finished. */
import { describe, expect, test } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import {
  actor,
  type ChildDefinition,
  type DurableOptions,
  defineActor,
  defineSupervisor,
  type PersistedState,
  singleton,
  supervisor,
  task,
} from '../../../index.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

const kinds = [
  ['a plain actor', actor, 'a local store'],
  ['a local singleton', singleton, 'a local store'],
  ['a shared singleton', singleton, 'a broker'],
] as const;

const counterIn = (state: string, durable: DurableOptions) =>
  defineActor({
    name: 'counter',
    durable,
    machine: createMachine({
      context: { n: 0 },
      initial: state,
      states: { [state]: { on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } } } },
    }),
  });

describe.each(kinds)('%s', (_, childOf, storage) => {
  const deploy = () => {
    const { launch, settle, clock } = createDeployment(storage);
    /** Adds one in a new process, and returns the sum or the reason why the actor did not start. */
    return async (state: string, durable: DurableOptions): Promise<number | string> => {
      const counter = counterIn(state, durable);
      const process = launch([childOf(counter)]);
      const system = await settle(process.starting.catch(() => undefined));
      await clock.advance(1_000);
      const [exit] = process.logged('unit_exited');
      if (system === undefined || exit !== undefined) {
        if (system === undefined) process.kill();
        else await process.stop();
        return JSON.stringify(exit ?? (await process.starting.catch(String)));
      }
      await settle(system.actor(counter).send({ type: 'add' }));
      await clock.advance(1_000);
      const { context } = await settle(system.actor(counter).snapshot());
      await process.stop();
      return context.n;
    };
  };

  test('keeps a state that its machine lacks', async () => {
    const add = deploy();
    await add('open', { version: 1 });
    expect(await add('ready', { version: 1 })).toContain('has no state');
    expect(await add('ready', { version: 2, renamed: { open: 'ready' } })).toBe(2);
  });

  test('does not migrate a state of a later version', async () => {
    const add = deploy();
    const migrate = (old: PersistedState) => ({ ...old, context: { n: 100 } });
    await add('open', { version: 3 });
    expect(await add('open', { version: 2, migrate })).toContain('of the later version 3, not 2');
    expect(await add('open', { version: 3 })).toBe(2);
  });

  test('returns to a state that was set aside when the faulty deployment is rolled back', async () => {
    const add = deploy();
    await add('open', { version: 1 });
    await add('open', { version: 1 });
    expect(await add('ready', { version: 1, unreadable: 'restart' })).toBe(1);
    expect(await add('open', { version: 1 })).toBe(3);
  });

  test('needs `recover` for a state that was set aside, unless it is rolled back', async () => {
    const add = deploy();
    const second = { version: 2, renamed: { open: 'next' } };
    await add('open', { version: 1 });
    await add('open', { version: 1 });
    await add('ready', { version: 1, unreadable: 'restart' });
    expect(await add('next', second)).toContain('durable.recover');
    expect(await add('next', { ...second, recover: (setAside) => setAside })).toBe(3);
  });

  test('can still recover an unreadable state that an earlier `recover` has replaced', async () => {
    const add = deploy();
    const recover = (setAside: PersistedState) => setAside;
    await add('open', { version: 1 });
    for (const _ of [1, 2, 3]) await add('ready', { version: 1, unreadable: 'restart' });
    expect(await add('next', { version: 2, renamed: { open: 'next' }, recover })).toBe(2);
    expect(await add('last', { version: 3, renamed: { ready: 'last' }, recover })).toBe(4);
  });
});

const definePayout = (usesKey = false) => {
  const runs = { count: 0 };
  const payout = defineActor({
    name: 'payout',
    durable: { version: 1 },
    restore: { idempotent: ['pay'] },
    effects: (world) => ({
      pay: async () => {
        if (usesKey) await world.idempotencyKey();
        runs.count++;
      },
    }),
    machine: setup({ actors: { pay: task() } }).createMachine({
      initial: 'paying',
      states: { paying: { invoke: { src: 'pay', onDone: 'paid' } }, paid: { type: 'final' } },
    }),
  });
  return { payout, runs };
};

describe.each(kinds)('a finished workflow in %s', (_, childOf, storage) => {
  test.each(['the tree', 'startChild'])('runs once if %s starts it in each process', async (starter) => {
    const { start, settle, clock } = createDeployment(storage);
    const { payout, runs } = definePayout();
    const child: ChildDefinition = childOf(payout);
    for (let life = 0; life < 3; life++) {
      const { system, stop } = await start(starter === 'the tree' ? [child] : []);
      if (starter === 'startChild') await settle(system.startChild('app', child));
      await clock.advance(5_000);
      expect([runs.count, (await settle(system.actor(payout).snapshot())).value]).toEqual([1, 'paid']);
      await stop();
    }
  });

  test('repeats if it is permanent', async () => {
    const { start, clock } = createDeployment(storage);
    const { payout, runs } = definePayout();
    const { stop } = await start([childOf(payout, { restart: 'permanent', backoff: { minMs: 3_000, maxMs: 3_000 } })]);
    await clock.advance(10_000);
    expect(runs.count).toBeGreaterThan(2);
    await stop();
  });
});

test.each(['a local store', 'a broker'] as const)(
  'a singleton whose idempotency key shows that it finished as a permanent child does not run again, on %s',
  async (storage) => {
    const { start, settle, clock } = createDeployment(storage);
    const { payout, runs } = definePayout(true);
    for (const options of [{ restart: 'permanent', backoff: { minMs: 60_000, maxMs: 60_000 } } as const, {}, {}]) {
      const { system, stop } = await start([singleton(payout, options)]);
      await clock.advance(2_000);
      expect(runs.count).toBe(1);
      if (!('restart' in options)) expect((await settle(system.actor(payout).snapshot())).value).toBe('paid');
      await stop();
    }
  },
);

test('a dynamic child stays finished under its name', async () => {
  const { start, settle, clock } = createDeployment('a local store');
  const { payout, runs } = definePayout();
  const pool = defineSupervisor({ name: 'payouts', strategy: 'dynamic', template: actor(payout) });
  for (const count of [2, 3]) {
    const { system, stop } = await start([supervisor(pool)]);
    await settle(system.startChild(pool, { name: 'march' }));
    await settle(system.startChild(pool, { name: `extra-${count}` }));
    await clock.advance(5_000);
    expect(runs.count).toBe(count);
    await stop();
  }
});
