/** The stored attempts, delays and results of durable jobs, in virtual time. */
import { describe, expect, test } from 'vitest';
import { defineJob, delay, type JobDefinition, type JobsOptions, jobs } from '../../../index.ts';
import { createDeployment, storageKinds, takeoverMs } from '../../support/durable/deployment.ts';

const minuteMs = 60_000;
const poolOf = <Input, Output>(job: JobDefinition<Input, Output>, options: JobsOptions = {}) => [
  jobs(job, {
    isolation: 'inline',
    workers: 1,
    keepMs: 60 * minuteMs,
    backoff: { minMs: minuteMs, maxMs: minuteMs, jitter: 0 },
    ...options,
  }),
];

describe.each(storageKinds)('on %s', { tags: 'slow' }, (kind) => {
  test('crashes during a backoff change neither the attempts nor their times', async () => {
    const { start, settle, clock } = createDeployment(kind);
    const minutes: number[] = [];
    const run = (): never => {
      minutes.push(Math.floor(clock.elapsed() / minuteMs));
      throw Object.assign(new Error('unavailable'), { code: 'E503' });
    };
    const job = defineJob({ name: 'hook', retries: 2, run });
    let process = await start(poolOf(job));
    await settle(process.system.pool(job).submit({}, { id: 'a' }));
    for (let crashes = 0; crashes < 4; crashes++) {
      await clock.advance(takeoverMs);
      process.kill();
      process = await start(poolOf(job));
    }
    const readStatus = () => settle(process.system.pool(job).statusOf('a'));
    expect(await readStatus()).toMatchObject({
      state: 'waiting',
      failedAttempts: 1,
      lastError: { code: 'E503' },
      dueMs: expect.any(Number),
    });
    await clock.advance(2 * minuteMs);
    expect(minutes).toEqual([0, 1, 2]);
    expect(await readStatus()).toMatchObject({ state: 'failed', error: { code: 'E503' } });
  });

  test('a job is not blamed for the crashes during which it had no worker', async () => {
    const { start, settle, clock } = createDeployment(kind);
    const job = defineJob({ name: 'slow', run: (_, signal, world) => delay(world.clock, 20_000, signal) });
    let process = await start(poolOf(job));
    for (const id of ['a', 'b']) await settle(process.system.pool(job).submit({}, { id }));
    // Only the last two crashes interrupt the job that runs second.
    for (const runMs of [1_000, 30_000, 10_000]) {
      await clock.advance(runMs);
      process.kill();
      process = await start(poolOf(job));
    }
    await clock.advance(minuteMs);
    expect((await settle(process.system.keys(job, { state: 'done' }))).total).toBe(2);
  });

  test('a delayed job waits through a restart and through reads, and can be cancelled', async () => {
    const { start, settle, clock } = createDeployment(kind);
    const runs: string[] = [];
    const job = defineJob({ name: 'remind', run: (id: string) => runs.push(id) });
    const first = await start(poolOf(job));
    for (const id of ['a', 'b']) await settle(first.system.pool(job).submit(id, { id, delayMs: 2 * minuteMs }));
    await clock.advance(minuteMs);
    await first.stop();
    const pool = (await start(poolOf(job))).system.pool(job);
    const result = pool.resultOf('a');
    expect(await settle(pool.cancel('b'))).toBe(true);
    await clock.advance(minuteMs - 3_000);
    expect(runs).toEqual([]);
    await clock.advance(4_000);
    expect([runs, await settle(result)]).toEqual([['a'], 1]);
  });

  test('a stop with a short time limit interrupts a job without blaming it', async () => {
    const { start, settle, clock } = createDeployment(kind);
    const job = defineJob({ name: 'long', run: (_, signal, world) => delay(world.clock, 30_000, signal) });
    for (let stops = 0; stops < 4; stops++) {
      const { system, kill, logged } = await start(poolOf(job, { shutdown: minuteMs }));
      await settle(system.pool(job).submit({}, { id: 'a' }));
      await clock.advance(1_000);
      expect(await settle(system.stop({ withinMs: 2_000 }))).toEqual({ type: 'shutdown' });
      expect(logged('task_interrupted')).toHaveLength(1);
      kill();
    }
  });
});

test('a job whose result cannot be stored is done, and keeps its last progress report', async () => {
  const { start, settle } = createDeployment('a local store');
  const job = defineJob({
    name: 'post',
    run: (_input, _signal, _world, tell) => {
      for (const progress of ['sending', 'sent']) tell(progress);
      return { retry() {} };
    },
  });
  const { system, logged } = await start(poolOf(job));
  await expect(settle(system.pool(job).run({}, { id: 'a' }))).rejects.toThrow('result.retry');
  expect(await settle(system.pool(job).statusOf('a'))).toMatchObject({
    state: 'done',
    progress: 'sent',
    resultError: expect.any(Error),
  });
  expect((await settle(system.deadLettersOf(job).list())).total).toBe(0);
  expect(logged('output_not_stored')).toHaveLength(1);
});

test('an inherited poison job kills only three processes, even behind many short jobs', async () => {
  const { start, launch, settle, clock } = createDeployment('a local store');
  let victim: ReturnType<typeof launch> | undefined;
  let killCount = 0;
  const job = defineJob({
    name: 'parse',
    run: (id: string) => {
      if (victim !== undefined && id !== 'poison') return undefined;
      if (victim !== undefined) killCount++;
      victim?.kill();
      return new Promise(() => {});
    },
  });
  // The short jobs outnumber the attempts that a process records each second for the jobs that it has stored itself.
  const ids = [...Array.from({ length: 12 }, (_, index) => `short-${index}`), 'poison'];
  const first = await start(poolOf(job));
  for (const id of ids) await settle(first.system.pool(job).submit(id, { id }));
  first.kill();
  do {
    victim = launch(poolOf(job));
    await clock.advance(2_000);
  } while (victim.isDead() && killCount < 10);
  expect(killCount).toBe(3);
  expect(await settle((await victim.starting).pool(job).statusOf('poison'))).toMatchObject({ state: 'failed' });
});

test.each([{}, { id: 'a' }])('retries cover errors, and wait 1 to 60 seconds by default: %o', async (options) => {
  const { start, clock } = createDeployment('a local store');
  const timesMs: number[] = [];
  const run = () => Promise.reject(new Error(`attempt ${timesMs.push(clock.elapsed())}`));
  const job = defineJob({ name: 'mail', retries: 8, run });
  const { system } = await start([jobs(job, { isolation: 'inline', keepMs: 3_600_000 })]);
  const result = system
    .pool(job)
    .run(undefined, options)
    .catch(({ message }) => message);
  await clock.advance(200_000);
  expect(await result).toBe('attempt 9');
  for (const [index, seconds] of [1, 2, 4, 8, 16, 32, 60, 60].entries()) {
    const share = (timesMs[index + 1]! - timesMs[index]!) / (1_000 * seconds);
    // The jitter shortens a delay by up to a fifth.
    expect(Math.abs(share - 0.9)).toBeLessThan(0.11);
  }
});

test('an error is not retried with `retriesErrors: false`', async () => {
  const { start, settle } = createDeployment('a local store');
  let attempts = 0;
  const run = () => Promise.reject(new Error(`attempt ${++attempts}`));
  const job = defineJob({ name: 'mail', retries: 8, retriesErrors: false, run });
  await expect(settle((await start(poolOf(job))).system.pool(job).run(undefined))).rejects.toThrow('attempt 1');
});

test.each([{}, { id: 'a' }])(
  'an attempt that exceeds its time limit is retried, and then fails: %o',
  async (options) => {
    const { start, settle } = createDeployment('a local store');
    const signals: AbortSignal[] = [];
    const job = defineJob({
      name: 'stuck',
      retries: 1,
      run: (isStuck: boolean, signal) => isStuck && new Promise(() => signals.push(signal)),
    });
    const pool = (await start(poolOf(job, { attemptTimeoutMs: 100, backoff: { minMs: 0 } }))).system.pool(job);
    await expect(settle(pool.run(true, options))).rejects.toMatchObject({ code: 'JOB_TIMEOUT' });
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
    expect(await settle(pool.run(false))).toBe(false);
  },
);

test('a process with `runsHere: false` only submits jobs', async () => {
  const { start, settle } = createDeployment();
  const job = defineJob({ name: 'where', run: (_input, _signal, { identity }) => identity.name });
  const pool = (await start(poolOf(job, { runsHere: false }), { name: 'web' })).system.pool(job);
  const results = Promise.all([...'abcdef'].map((id) => pool.run({}, { id })));
  await start(poolOf(job), { name: 'worker' });
  expect(new Set(await settle(results))).toEqual(new Set(['worker']));
  expect(pool.status().workers).toEqual([]);
  await expect(pool.run({})).rejects.toThrow('give the job an id');
  expect(() => jobs(job, { isolation: 'inline', runsHere: false })).toThrow('keepMs is missing');
});

test("a full queue evicts no job's dead letter", { tags: 'slow' }, async () => {
  const { start, settle, clock } = createDeployment('a local store');
  let isDown = true;
  const job = defineJob({ name: 'mail', run: () => isDown && Promise.reject(new Error('unavailable')) });
  const { system } = await start(poolOf(job));
  const count = 170;
  for (let id = 0; id < count; id++) await settle(system.pool(job).submit(new Uint8Array(400_000), { id: `${id}` }));
  await clock.advance(1_000);
  isDown = false;
  for (const _ of ['queued letters', 'waiting letters']) {
    await settle(system.deadLettersOf(job).resendAll());
    await clock.advance(minuteMs);
  }
  expect((await settle(system.keys(job, { state: 'done' }))).total).toBe(count);
});
