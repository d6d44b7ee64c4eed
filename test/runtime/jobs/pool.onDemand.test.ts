/** Workers that start on demand. They are inline here, so that random loads can run in virtual time. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createSystem, createVirtualWorld, defineJob, delay, type JobDefinition, program } from '../../../index.ts';
import type { ProgramContext } from '../../../runtime/core/child/child.ts';
import { defaultMailbox } from '../../../runtime/core/messaging/mailbox.ts';
import { JobPool } from '../../../runtime/jobs/pool.ts';
import { defaultBackoff } from '../../../runtime/options/backoff.ts';

const workers = 4;

const step = fc.record({
  afterMs: fc.constantFrom(0, 0, 5, 5_000, 9_990, 10_000, 10_010),
  ms: fc.constantFrom(0, 10, 15_000),
  /** A crash during the job fails it, and a later one hits a worker that may be idle. */
  crashAfterMs: fc.constantFrom(undefined, undefined, undefined, 5, 20),
  isDurable: fc.boolean(),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

const crash = (): never => {
  throw new Error('a bug');
};

const open = async () => {
  const { world, clock } = createVirtualWorld();
  const job = defineJob({
    name: 'work',
    run: async ({ ms, crashAfterMs }: Step, _signal, worker) => {
      if (crashAfterMs !== undefined) worker.clock.after(crashAfterMs, crash);
      await delay(worker.clock, ms);
    },
  });
  const options = {
    ...{ job: job as JobDefinition, workers, permanentWorkers: 1 },
    isolation: 'inline',
    ...{
      queue: defaultMailbox,
      retryBackoff: defaultBackoff,
      restartBackoff: defaultBackoff,
      attemptTimeoutMs: Number.POSITIVE_INFINITY,
      lanes: {},
    },
    storage: { keepMs: 1_000, runsHere: true, shutdown: 1_000 },
  } as const;
  const child = program({
    name: 'work',
    isPool: true,
    hasKeys: true,
    start: (hooks, _incarnation, context) => new JobPool(options, context as ProgramContext, hooks),
  });
  const system = await createSystem({ world, children: [child] });
  const pool = system.pool(job);
  const incarnations = (): number[] => pool.status().workers.map(({ incarnation }) => incarnation);
  /** Runs a job on every worker at once, and returns how many workers had to start for that. */
  const countStartsOfBurst = async (): Promise<number> => {
    const before = incarnations();
    const results = before.map(() => pool.run({ afterMs: 0, ms: 10, crashAfterMs: undefined, isDurable: false }));
    await clock.advance(5);
    expect(pool.status()).toMatchObject({ running: workers, waiting: 0 });
    await clock.advance(10);
    await Promise.all(results);
    return incarnations().filter((incarnation, index) => incarnation !== before[index]).length;
  };
  return { clock, system, pool, incarnations, countStartsOfBurst };
};

test('one job after another needs one worker, and a burst starts the others until they have been idle for a while', async () => {
  const { clock, system, pool, incarnations, countStartsOfBurst } = await open();
  for (const isDurable of [false, true, false]) {
    void pool.run({ afterMs: 0, ms: 10, crashAfterMs: undefined, isDurable }, isDurable ? { id: 'one' } : {});
    await clock.advance(100);
  }
  expect(incarnations()).toEqual([1, 0, 0, 0]);
  expect(await countStartsOfBurst()).toBe(workers - 1);
  await clock.advance(9_000);
  expect(await countStartsOfBurst()).toBe(0);
  await clock.advance(10_000);
  expect(await countStartsOfBurst()).toBe(workers - 1);
  await system.stop();
});

test('a worker does not retire during a second job that outlasts its idle time', async () => {
  const { clock, system, pool, incarnations, countStartsOfBurst } = await open();
  await countStartsOfBurst();
  await clock.advance(9_000);
  const input: Step = { afterMs: 0, ms: 15_000, crashAfterMs: undefined, isDurable: false };
  const results = Promise.allSettled(incarnations().map(() => pool.run(input)));
  await clock.advance(input.ms + 10);
  expect(pool.status()).toMatchObject({ running: 0, waiting: 0 });
  expect((await results).map(({ status }) => status)).toEqual(Array(workers).fill('fulfilled'));
  expect(incarnations()).toEqual([1, 1, 1, 1]);
  await system.stop();
});

test('under any load, no job waits while a worker is free, every job ends, and the added workers retire', {
  tags: 'slow',
}, async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 12 }), async (steps) => {
      const { clock, system, pool, countStartsOfBurst } = await open();
      const hasCrashes = steps.some(({ crashAfterMs }) => crashAfterMs !== undefined);
      const outcomes: string[] = [];
      for (const [index, input] of steps.entries()) {
        await clock.advance(input.afterMs);
        pool.run(input, input.isDurable ? { id: String(index) } : {}).then(
          () => outcomes.push('done'),
          ({ code }) => outcomes.push(code),
        );
        await clock.advance(0);
        const { waiting, workers: slots } = pool.status();
        if (waiting > 0) expect(slots.map(({ state }) => state)).not.toContain('idle');
      }
      await clock.advance(90_000);
      const expected = expect.stringMatching(hasCrashes ? /^(done|WORKER_DIED)$/ : /^done$/);
      expect(outcomes).toEqual(steps.map(() => expected));
      expect(await countStartsOfBurst()).toBe(workers - 1);
      await system.stop();
    }),
    { numRuns: 60 },
  );
});
