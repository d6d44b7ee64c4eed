/** The limits of a drain, which the deployment property in test/runtime/durable/simulation.test.ts stays within. */
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import {
  type ActorWorld,
  actor,
  defineActor,
  defineJob,
  defineSupervisor,
  delay,
  fromJob,
  type JobDefinition,
  jobs,
  keyed,
  supervisor,
  task,
} from '../../../index.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { connection, definePayment, timeoutMs } from '../../support/durable/simulation/deployments/bystanders.ts';

test('a group restart does not wait for a job that is waiting for a child whose supervisor has given up', async () => {
  const { clock, settle, start } = createDeployment('a local store');
  const charged: string[] = [];
  const payment = definePayment((key) => charged.push(key));
  const bill = defineJob({
    name: 'bill',
    run: async (_input: undefined, signal, world) => {
      await delay(world.clock, 1_000, signal);
      await world.actor(payment, 'A').request({ type: 'pay' }, { id: 'A' });
    },
  });
  const inner = defineSupervisor({
    name: 'inner',
    strategy: 'one_for_one',
    intensity: 0,
    children: [actor(connection), keyed(payment)],
  });
  const children = [supervisor(inner), jobs(bill, { isolation: 'inline', keepMs: 60_000, shutdown: 120_000 })];
  const { system } = await start([supervisor(defineSupervisor({ name: 'shop', strategy: 'rest_for_one', children }))]);
  await settle(system.pool(bill).submit(undefined, { id: 'A' }));
  await clock.advance(500);
  await system.actor(connection).send({ type: 'lose' });
  await clock.advance(5_000);
  expect(charged).toEqual(['A']);
});

test('a steady stream of short tasks with timeouts does not prolong a stop', async () => {
  const { clock, start } = createDeployment('a local store');
  const payment = definePayment(() => {});
  const { system } = await start([keyed(payment, { shutdown: 60_000 })]);
  let stoppedMs: number | undefined;
  for (let ms = 0; ms < 5_000 && stoppedMs === undefined; ms += 10) {
    void system.actor(payment, `key-${ms}`).send({ type: 'pay' });
    if (ms === 100) void system.stop().then(() => (stoppedMs = ms));
    await clock.advance(10);
  }
  expect(stoppedMs).toBeLessThan(500);
});

test('a task that takes half of its timeout, again and again, does not prolong a stop', async () => {
  const { clock, settle, start } = createDeployment('a local store');
  const again = { target: 'working', reenter: true } as const;
  const repeater = defineActor({
    name: 'repeater',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actors: { step: task() } }).createMachine({
      initial: 'working',
      states: { working: { on: { go: {} }, invoke: { src: 'step', onDone: again }, after: { 2000: again } } },
    }),
    effects: ({ clock }) => ({ step: (_input, signal) => delay(clock, 1_000, signal) }),
  });
  const { system, stop } = await start([keyed(repeater, { shutdown: 30_000 })]);
  await settle(system.actor(repeater, 'A').send({ type: 'go' }));
  // The tasks then end between two polls of the drain.
  await clock.advance(333);
  const startMs = clock.elapsed();
  await stop();
  expect(clock.elapsed() - startMs).toBeLessThan(8_000);
});

test('a short job that a state with a timeout awaits is not held behind long ones when a process joins', async () => {
  const { clock, settle, start } = createDeployment('a broker');
  const work = defineJob({ name: 'work', run: (ms: number, signal, world) => delay(world.clock, ms, signal) });
  const order = defineActor({
    name: 'order',
    durable: { version: 1 },
    machine: setup({ actors: { work: fromJob(work) } }).createMachine({
      initial: 'new',
      states: {
        new: { on: { go: 'working' } },
        working: { invoke: { src: 'work', input: 50, onDone: 'done' }, after: { [timeoutMs]: 'timedOut' } },
        done: {},
        timedOut: {},
      },
    }),
  });
  const children = [keyed(order), jobs(work, { isolation: 'inline', workers: 30, keepMs: 60_000, shutdown: 60_000 })];
  const keys = Array.from({ length: 12 }, (_, index) => `key-${index}`);
  const { system } = await start(children);
  await settle(Promise.all(keys.map((id) => system.pool(work).submit(20_000, { id }))));
  await start(children, { name: 'two' });
  await clock.advance(3_000);
  await settle(Promise.all(keys.map((key) => system.actor(order, key).send({ type: 'go' }))));
  await clock.advance(timeoutMs);
  const states = await settle(Promise.all(keys.map((key) => system.actor(order, key).snapshot())));
  expect(states.map(({ value }) => value)).toEqual(keys.map(() => 'done'));
});

test('a task that times out while it is held is logged', async () => {
  const { clock, settle, start } = createDeployment('a local store');
  const twoSteps = defineActor({
    name: 'steps',
    durable: { version: 1 },
    restore: { idempotent: [], delays: { '*': 'deadline' } },
    machine: setup({ actors: { step: task() } }).createMachine({
      initial: 'first',
      states: {
        first: { on: { go: {} }, invoke: { src: 'step', onDone: 'second' } },
        second: { invoke: { src: 'step', onDone: 'done' }, after: { [timeoutMs]: 'timedOut' } },
        done: {},
        timedOut: {},
      },
    }),
    effects: ({ clock }) => ({ step: (_input, signal) => delay(clock, 3_000, signal) }),
  });
  const first = await start([keyed(twoSteps)]);
  await settle(first.system.actor(twoSteps, 'A').send({ type: 'go' }));
  await first.stop();
  await clock.advance(timeoutMs);
  const { logged } = await start([keyed(twoSteps)]);
  await clock.advance(1_000);
  expect(logged('held_task_timed_out')).toMatchObject([{ fields: { work: 'step' } }]);
});

/** An actor whose event `go` starts one task, and which then is `done` or `failed`. */
const defineOrder = (step: (world: ActorWorld, signal: AbortSignal) => Promise<unknown>) =>
  defineActor({
    name: 'order',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actors: { step: task() } }).createMachine({
      initial: 'new',
      states: {
        new: { on: { go: 'working' } },
        working: { invoke: { src: 'step', onDone: 'done', onError: 'failed' } },
        done: {},
        failed: {},
      },
    }),
    effects: (world) => ({ step: (_input, signal) => step(world, signal) }),
  });

test("a task that first calls a pool while that pool's supervisor is down outlasts a second restart", async () => {
  const { clock, settle, start } = createDeployment('a local store');
  const work = defineJob({ name: 'work', run: () => 'shipped' });
  const order = defineOrder((world, signal) => world.pool(work).run(undefined, { id: 'A', signal }));
  const pool = jobs(work, { isolation: 'inline', keepMs: 60_000 });
  const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', children: [pool] });
  const { system } = await start([keyed(order), supervisor(inner)]);
  await settle(system.pool(work).submit(undefined, { id: 'A', delayMs: 5_000 }));
  await settle(system.terminateChild('inner'));
  await settle(system.actor(order, 'A').send({ type: 'go' }));
  await settle(system.restartChild('inner'));
  await clock.advance(100);
  await settle(system.terminateChild('inner'));
  await settle(system.restartChild('inner'));
  await clock.advance(5_000);
  expect((await settle(system.actor(order, 'A').snapshot())).value).toBe('done');
});

test('a drain starts the held task on which a running job depends, if another task polls that job', async () => {
  const { clock, settle, start } = createDeployment('a local store');
  let startCount = 0;
  const order = defineOrder(async (world, signal) => {
    if (++startCount > 1) return;
    await world.pool(work).submit(undefined, { id: 'A' });
    while ((await world.pool(work).statusOf('A')).state !== 'done') await delay(world.clock, 300, signal);
  });
  const work: JobDefinition<undefined, void> = defineJob({
    name: 'work',
    run: async (_input: undefined, signal, world) => {
      await delay(world.clock, 4_000, signal);
      await world.actor(order, 'B').send({ type: 'go' });
      while (startCount < 2) await delay(world.clock, 100, signal);
    },
  });
  const children = [keyed(order, { shutdown: 10_000 }), jobs(work, { isolation: 'inline', keepMs: 60_000 })];
  const { system, logged } = await start(children);
  await settle(system.actor(order, 'A').send({ type: 'go' }));
  await clock.advance(1_000);
  await settle(system.terminateChild('order'));
  await settle(system.restartChild('order'));
  expect(logged('task_interrupted')).toEqual([]);
  expect((await settle(system.actor(order, 'A').snapshot())).value).toBe('done');
});
