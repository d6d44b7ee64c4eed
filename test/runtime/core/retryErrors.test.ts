/** `NonRetryableError` and `RetryAfterError` control the retries of tasks and jobs. All in virtual time. */
import { describe, expect, test } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import {
  defineActor,
  defineJob,
  fromJob,
  jobs,
  keyed,
  NonRetryableError,
  type RestoreOptions,
  RetryAfterError,
} from '../../../index.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';
import { kinds, restartable } from '../../support/durable/restarts.ts';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;
const backoff = { minMs: minuteMs, maxMs: minuteMs };

class GoneError extends NonRetryableError {}
const gone = () => new GoneError('gone');
const busy = (delayMs: number) => new RetryAfterError('busy', { delayMs });

/** Always throws `error`, and records the minute of each attempt. */
const failing = (error: Error, elapsed: () => number) => {
  const minutes: number[] = [];
  const run = (): never => {
    minutes.push(Math.floor(elapsed() / minuteMs));
    throw error;
  };
  return { minutes, run };
};

const machineOf = (src: unknown, invoke: object = { onError: 'failed' }) =>
  createMachine({
    initial: 'idle',
    states: { idle: { on: { go: 'calling' } }, calling: { invoke: { id: 'call', src, ...invoke } }, failed: {} },
  } as never);

describe.each(kinds)('a task of a %s actor', (kind) => {
  const start = async (error: Error, restore: RestoreOptions, invoke?: object) => {
    const { minutes, run } = failing(error, () => actor.run.clock.elapsed());
    const machine = machineOf(
      fromPromise(async () => run()),
      invoke,
    );
    const actor = await restartable(kind, machine, { restore: { idempotent: true, backoff, ...restore } });
    await actor.send('go');
    return { ...actor, minutes, advance: (ms: number) => actor.run.clock.advance(ms) };
  };

  test('takes onError after its first NonRetryableError', async () => {
    const { minutes, advance, view } = await start(gone(), { attempts: 5 });
    await advance(10 * minuteMs);
    expect(minutes).toEqual([0]);
    expect((await view()).value).toBe('failed');
  });

  const crash = (): never => {
    throw new Error('a bug');
  };
  test.each([
    ['it has no onError', {}],
    ['its onError throws', { onError: { actions: crash } }],
  ])('is not repeated after a NonRetryableError if %s', async (_, invoke) => {
    const { minutes, advance, deadLetters } = await start(gone(), {}, invoke);
    await advance(10 * minuteMs);
    expect(minutes).toEqual([0]);
    expect(await deadLetters()).toContainEqual(expect.objectContaining({ type: 'xstate.error.actor.call' }));
  });

  test.each([{}, { attempts: 3 }, { attempts: 3, retriesErrors: false }])(
    'waits for the delay of a RetryAfterError through a restart, and uses its attempts: %o',
    async (restore) => {
      const { minutes, advance, view, restart } = await start(busy(10 * minuteMs), restore);
      await restart({ downMs: minuteMs });
      await advance(hourMs);
      expect(minutes).toEqual([0, 10, 20]);
      expect((await view()).value).toBe('failed');
    },
  );

  test('is not repeated for a RetryAfterError unless it is idempotent', async () => {
    const { minutes, advance, view } = await start(busy(minuteMs), { idempotent: [] });
    await advance(10 * minuteMs);
    expect(minutes).toEqual([0]);
    expect((await view()).value).toBe('failed');
  });
});

const deploy = (error: Error, options: object = {}, storage = storageKinds[0] as (typeof storageKinds)[number]) => {
  const deployment = createDeployment(storage);
  const { minutes, run } = failing(error, () => deployment.clock.elapsed());
  const job = defineJob({ name: 'hook', retries: 2, run, ...options });
  const pool = jobs(job, { isolation: 'inline', workers: 1, keepMs: dayMs, backoff: { ...backoff, jitter: 0 } });
  return { ...deployment, minutes, job, pool };
};

describe.each([
  ['a plain job', {}],
  ['a durable job', { id: 'a' }],
])('%s', (_, runOptions) => {
  test.each([
    ['a NonRetryableError', gone(), {}, [0]],
    ['an error caused by a NonRetryableError', new Error('wrapped', { cause: gone() }), {}, [0, 1, 2]],
    ['a RetryAfterError', busy(5 * minuteMs), {}, [0, 5, 10]],
    ['a RetryAfterError, without retriesErrors', busy(5 * minuteMs), { retriesErrors: false }, [0, 5, 10]],
    ['a RetryAfterError, without retries', busy(5 * minuteMs), { retries: 0 }, [0]],
    ['a delay of NaN', busy(Number.NaN), {}, [0, 1, 2]],
    ['a delay of 0', busy(Number(null)), {}, [0, 1, 2]],
    ['a negative delay', busy(-1), {}, [0, 1, 2]],
  ])('times its attempts after %s', async (_, error, options, expected) => {
    const { start, clock, minutes, job, pool } = deploy(error, options);
    const { system } = await start([pool]);
    const outcome = system
      .pool(job)
      .run(undefined, runOptions)
      .catch((thrown: unknown) => thrown);
    await clock.advance(15 * minuteMs);
    expect(minutes).toEqual(expected);
    expect(await outcome).toMatchObject({ name: error.name, message: error.message });
  });
});

test.each([Number.POSITIVE_INFINITY, Date.UTC(2030, 0)])('a delay of %d is limited to 31 days', (delayMs) => {
  expect(busy(delayMs).details).toEqual({ delayMs: 31 * dayMs });
});

test('a plain job that is cancelled during its delay no longer counts as waiting', async () => {
  const { start, clock, job, pool } = deploy(busy(dayMs));
  const { system } = await start([pool]);
  const result = system.pool(job).run(undefined, { withinMs: minuteMs });
  await Promise.all([expect(result).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' }), clock.advance(2 * minuteMs)]);
  expect(system.pool(job).status().waiting).toBe(0);
});

test.each(storageKinds)('a durable job keeps its delay through a crash on %s', { tags: 'slow' }, async (storage) => {
  const { start, settle, clock, minutes, job, pool } = deploy(busy(3 * minuteMs), { retries: 1 }, storage);
  const first = await start([pool]);
  await settle(first.system.pool(job).submit(undefined, { id: 'a' }));
  await clock.advance(1_000);
  first.kill();
  await start([pool]);
  await clock.advance(4 * minuteMs);
  expect(minutes).toEqual([0, 3]);
});

test.each([
  ['NonRetryableError', gone(), [0]],
  ['RetryAfterError', busy(5 * minuteMs), [0, 5, 10]],
])("fromJob passes a durable job's final %s to onError at once", async (_, error, expected) => {
  const { start, settle, clock, minutes, job, pool } = deploy(error);
  const restore = { idempotent: true, attempts: 5, backoff } as const;
  const order = defineActor({ name: 'order', machine: machineOf(fromJob(job)), durable: { version: 1 }, restore });
  const { system } = await start([pool, keyed(order)]);
  await settle(system.actor(order, 'A').send({ type: 'go' }));
  await clock.advance(((expected.at(-1) ?? 0) + 0.5) * minuteMs);
  expect(minutes).toEqual(expected);
  expect((await settle(system.actor(order, 'A').snapshot())).value).toBe('failed');
});

test('RetryAfterError refuses a delay in place of its options, which it would otherwise ignore', () => {
  expect(() => new RetryAfterError('busy', 60_000 as never)).toThrow('takes its delay as `{ delayMs }`');
});
