/** The direct rules of lanes. lanes.model.test.ts mixes them with faults. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { action, actor, defineActor, defineJob, fromJob, jobs, keyed, type LaneOptions } from '../../../index.ts';
import { KeyedUnit } from '../../../runtime/durable/keyed/keyedUnit.ts';
import { delay } from '../../../timing/waiting.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';

const poolOptions = { isolation: 'inline', keepMs: 600_000, shards: 2 } as const;

const deploy = (storage: StorageKind, lanes: LaneOptions = {}, workers = 1) => {
  const deployment = createDeployment(storage);
  const started: string[] = [];
  const startsMs: number[] = [];
  const job = defineJob({
    name: 'hook',
    retries: 1,
    run: async (name: string, signal, world) => {
      const isFirstAttempt = !started.includes(name);
      started.push(name);
      startsMs.push(deployment.clock.now());
      await delay(world.clock, 100, signal);
      if (name.startsWith('flaky') && isFirstAttempt) throw new Error('the endpoint is down');
      return name;
    },
  });
  const start = async (...others: Parameters<typeof deployment.start>[0]) => {
    const process = await deployment.start([jobs(job, { ...poolOptions, workers, lanes }), ...others]);
    const pool = process.system.pool(job);
    const submit = (lane: string, ...ids: string[]) =>
      deployment.settle(Promise.all(ids.map((id) => pool.lane(lane).submit(id, { id }))));
    return { ...process, pool, submit };
  };
  return { ...deployment, job, start, started, startsMs };
};

describe.each(storageKinds)('on %s', (storage) => {
  test('a quiet lane waits for one turn of a noisy lane, and not for its backlog', async () => {
    const { start, started, clock } = deploy(storage);
    const { submit } = await start();
    await submit('noisy', ...Array.from({ length: 30 }, (_, index) => `noisy ${index}`));
    for (const id of ['quiet 1', 'quiet 2']) {
      await submit('quiet', id);
      const startedBefore = started.length;
      await clock.advance(1_000);
      expect(started.slice(0, startedBefore + 3)).toContain(id);
    }
  });

  test('a pause, limits and priorities survive two restarts', async () => {
    const { start, started, startsMs, settle, clock } = deploy(storage, {}, 4);
    let process = await start();
    const lane = () => process.pool.lane('acme');
    const limits = { rateLimit: { max: 2, perMs: 1_000 } };
    await settle(Promise.all([lane().pause(), lane().setLimits(limits)]));
    for (const round of [1, 2]) {
      await settle(lane().submit(`low ${round}`, { id: `low ${round}` }));
      await settle(lane().submit(`high ${round}`, { id: `high ${round}`, priority: 9 }));
      await process.stop();
      process = await start();
      await clock.advance(5_000);
    }
    expect(await settle(lane().status())).toEqual({ waiting: 4, running: 0, isPaused: true, limits });
    await settle(lane().resume());
    await clock.advance(5_000);
    expect(started).toEqual(['high 1', 'high 2', 'low 1', 'low 2']);
    expect(Math.min(...startsMs.slice(1).map((ms, index) => ms - (startsMs[index] as number)))).toBeGreaterThanOrEqual(
      500,
    );
  });

  test.each([
    [{ ordered: true }, ['flaky 1', 'flaky 1', 'flaky 2', 'flaky 2', 'last']],
    [{ concurrency: 1 }, ['flaky 1', 'flaky 2', 'last']],
  ])('with %o, a backoff gives the order %o', async (lanes, order) => {
    const { start, started, clock } = deploy(storage, lanes, 4);
    const { submit } = await start();
    for (const id of ['flaky 1', 'flaky 2', 'last']) await submit('acme', id);
    await clock.advance(20_000);
    expect([started.slice(0, order.length), started.length]).toEqual([order, 5]);
  });

  test('cancelAll needs a pause, includes delayed jobs, and spares a lane with a similar name', async () => {
    const { start, started, settle, clock } = deploy(storage);
    const { pool, submit } = await start();
    const lane = pool.lane('acme');
    await expect(settle(lane.cancelAll())).rejects.toMatchObject({ code: 'LANE_NOT_PAUSED' });
    await settle(Promise.all([lane.pause(), pool.lane('ACME').pause()]));
    await submit('acme', 'one', 'two');
    await submit('ACME', 'other');
    await settle(lane.submit('later', { id: 'later', delayMs: 60_000 }));
    expect([await settle(lane.cancelAll()), await settle(lane.cancelAll())]).toEqual([
      { cancelled: 3 },
      { cancelled: 0 },
    ]);
    await settle(Promise.all([lane.resume(), pool.lane('ACME').resume()]));
    await clock.advance(120_000);
    expect([started, pool.status().waiting]).toEqual([['other'], 0]);
  });

  test('cancelAll fails if the lane is resumed during the call', async () => {
    const { start, settle } = deploy(storage);
    const { pool, submit } = await start();
    const lane = pool.lane('acme');
    await settle(lane.pause());
    await submit('acme', ...Array.from({ length: 50 }, (_, index) => `job ${index}`));
    const resume = lane.status().then(() => lane.resume());
    await expect(settle(Promise.all([lane.cancelAll(), resume]))).rejects.toThrow(/was resumed after \d+ jobs/);
  });

  test("fromJob and an action's submissions obey the lane, and the action cannot pause it", async () => {
    const { job, start, started, settle, clock } = deploy(storage, { ordered: true }, 4);
    const machine = setup({
      actors: { hook: fromJob(job, { lane: () => 'acme' }) },
      actions: { submitAll: action(), pause: action() },
    }).createMachine({
      context: { result: '' },
      initial: 'idle',
      on: { submit: { actions: 'submitAll' }, pause: { actions: 'pause' } },
      states: {
        idle: { on: { invoke: 'waiting' } },
        waiting: {
          invoke: {
            src: 'hook',
            input: 'invoked',
            onDone: { target: 'idle', actions: assign({ result: ({ event }) => event.output }) },
          },
        },
      },
    });
    const ids = Array.from({ length: 12 }, (_, index) => `job ${12 - index}`);
    const sender = defineActor({
      name: 'sender',
      machine,
      durable: { version: 1 },
      effects: (world) => ({
        submitAll: () => {
          for (const id of ids) void world.pool(job).lane('acme').submit(id, { id });
        },
        pause: () => void world.pool(job).lane('acme').pause(),
      }),
    });
    const { system, pool } = await start(keyed(sender));
    const ref = system.actor(sender, 'one');
    await expect(settle(ref.send({ type: 'pause' }))).rejects.toThrow('crashed');
    await clock.advance(5_000);
    expect((await settle(system.deadLettersOf(sender).list())).letters).toMatchObject([
      { error: expect.stringContaining('`lane.pause` is not allowed in an action') },
    ]);
    await settle(pool.lane('acme').pause());
    await settle(ref.send({ type: 'submit' }));
    await clock.advance(5_000);
    await settle(ref.send({ type: 'invoke' }));
    await clock.advance(5_000);
    expect([started, (await settle(pool.lane('acme').status())).waiting]).toEqual([[], 13]);
    await settle(pool.lane('acme').resume());
    await clock.advance(10_000);
    expect([started, (await settle(ref.snapshot())).context]).toEqual([[...ids, 'invoked'], { result: 'invoked' }]);
  });
});

test('a delayed job still has its priority when its delay ends', async () => {
  const { start, started, settle, clock } = deploy('a local store');
  const { pool, submit } = await start();
  const lane = pool.lane('acme');
  await settle(lane.pause());
  await submit('acme', 'low');
  await settle(lane.submit('high', { id: 'high', priority: 9, delayMs: 1_000 }));
  await clock.advance(2_000);
  await settle(lane.resume());
  await clock.advance(1_000);
  expect(started).toEqual(['high', 'low']);
});

test('a submission to an ordered lane waits for an earlier one that is being retried', async () => {
  const { start, started, settle, clock } = deploy('a local store', { ordered: true });
  const lane = (await start()).pool.lane('acme');
  const submit = (id: string) => lane.submit(id, { id });
  const lookAt = vi.spyOn(KeyedUnit.prototype, 'lookAt');
  onTestFinished(() => lookAt.mockRestore());
  for (const round of [1, 2]) {
    const [first, second] = [submit(`first ${round}`), submit(`second ${round}`)];
    lookAt.mockRejectedValueOnce(new Error('the owner is unreachable'));
    await settle(first);
    await settle(Promise.all([second, submit(`third ${round}`)]));
    await clock.advance(1_000);
    expect(started.splice(0)).toEqual([`first ${round}`, `second ${round}`, `third ${round}`]);
  }
});

test("an action's submissions keep their order while no process runs the pool", async () => {
  const { start, settle, clock } = createDeployment('a broker');
  const started: string[] = [];
  const job = defineJob({ name: 'hook', run: (id: string) => void started.push(id) });
  const pool = (runsHere: boolean) => jobs(job, { ...poolOptions, lanes: { ordered: true }, runsHere });
  let submitted: string[] = [];
  const sender = defineActor({
    name: 'sender',
    machine: setup({ actions: { submitAll: action() } }).createMachine({ on: { submit: { actions: 'submitAll' } } }),
    durable: { version: 1 },
    effects: (world) => ({
      submitAll: () => {
        for (const id of submitted.slice(-3)) void world.pool(job).lane('acme').submit(id, { id });
      },
    }),
  });
  const { system } = await start([pool(false), keyed(sender)]);
  // Each outage outlasts the timeout of a different submission.
  for (const outageMs of [25_000, 45_000]) {
    submitted = [...submitted, ...[1, 2, 3].map((number) => `${outageMs} ${number}`)];
    await settle(system.actor(sender, 'one').send({ type: 'submit' }));
    await clock.advance(outageMs);
    const worker = await start([pool(true)], { name: 'worker' });
    await clock.advance(60_000);
    expect(started).toEqual(submitted);
    await worker.stop();
  }
});

describe('a refusal', () => {
  const job = defineJob({ name: 'hook', run: (name: string) => name });

  test.each([
    [{ lanes: {} }, 'only durable jobs have lanes'],
    [{ keepMs: 1, lanes: { ordered: true, concurrency: 2 } }, 'cannot be combined with `ordered`'],
    [{ keepMs: 1, lanes: { rateLimit: { max: 1, perMs: 60_001 } } }, 'at least one start a minute'],
    [{ keepMs: 1, groups: {} }, 'the nearest option is lanes'],
  ])('names the fault in the pool options %o', (options, message) => {
    expect(() => jobs(job, { isolation: 'inline', ...options })).toThrow(message);
  });

  test('of a call names the fault, and stores nothing', async () => {
    const { start, settle, clock, started } = deploy('a local store', { ordered: true });
    const { pool, store } = await start();
    const lane = pool.lane('acme');
    const keysBefore = [...store.image().keys()];
    const calls: [() => unknown, string][] = [
      [() => pool.lane('a~b'), 'without the character ~'],
      [() => pool.lane(''), 'non-empty string'],
      [() => pool.lane('a'.repeat(114)), 'is too long'],
      [() => lane.submit('x', { id: 'a'.repeat(110) }), 'is too long'],
      [() => lane.submit('x', { id: 'ü'.repeat(19) }), 'is too long'],
      [() => lane.run('x', {} as never), 'every job in a lane is durable'],
      [() => lane.submit('x', { id: 'a', priority: 1 }), 'cannot be used in an ordered lane'],
      [() => pool.submit('x', { id: 'a', priority: 10 }), 'an integer from 0 to 9'],
      [() => pool.run('x', { priority: 1 }), 'needs a durable job'],
      [() => lane.setLimits({ concurrency: 2 }), 'cannot be combined with `ordered`'],
      [() => lane.setLimits({ rateLimit: { max: 1, perMs: 3_600_000 } }), 'at least one start a minute'],
      [() => lane.cancelAll(), 'must be paused'],
    ];
    for (const [call, message] of calls) await expect(settle((async () => call())())).rejects.toThrow(message);
    await clock.advance(10_000);
    expect([[...store.image().keys()], started]).toEqual([keysBefore, []]);
    expect(await settle(lane.run('x', { id: 'a'.repeat(109) }))).toBe('x');
  });

  test.each([
    [9, ['x']],
    [100, []],
  ])("of fromJob's priority holds even if the state is left at once: %i starts %o", async (priority, expected) => {
    const { job, start, settle, clock, started } = deploy('a local store');
    const hook = fromJob(job, { cancels: false, lane: () => 'acme', priority: () => priority });
    const machine = setup({ actors: { hook } }).createMachine({
      initial: 'idle',
      states: {
        idle: { on: { invoke: 'waiting' } },
        waiting: { invoke: { src: 'hook', input: 'x', onError: 'idle' }, on: { leave: 'idle' } },
      },
    });
    const sender = defineActor({ name: 'sender', machine, durable: { version: 1 } });
    const ref = (await start(keyed(sender))).system.actor(sender, 'one');
    // The first event is sent alone, so the other two share a commit.
    await settle(Promise.all([ref.send({ type: 'leave' }), ref.send({ type: 'invoke' }), ref.send({ type: 'leave' })]));
    await clock.advance(5_000);
    expect(started).toEqual(expected);
  });

  test("of fromJob's lane in a plain actor reaches onError", async () => {
    const { job, start, clock, started } = deploy('a local store');
    const machine = setup({ actors: { hook: fromJob(job, { lane: () => 'acme' }) } }).createMachine({
      context: { error: '' },
      invoke: { src: 'hook', input: 'x', onError: { actions: assign({ error: ({ event }) => String(event.error) }) } },
    });
    const plain = defineActor({ name: 'plain', machine });
    const { system } = await start(actor(plain));
    await clock.advance(1_000);
    expect((await system.actor(plain).snapshot()).context.error).toContain('needs a keyed actor or a singleton');
    expect(started).toEqual([]);
  });
});
