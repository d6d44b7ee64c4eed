/** A generative test of durable jobs: random submissions, cancellations, outages and restarts, against a simple model. */

import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { action, defineActor, defineJob, jobs, keyed } from '../../../index.ts';
import type { KeyedUnit } from '../../../runtime/durable/keyed/keyedUnit.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { delay } from '../../../timing/waiting.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';

const deploy = (storage: StorageKind, workers = 1) => {
  const deployment = createDeployment(storage);
  const started: number[] = [];
  const job = defineJob({
    name: 'mail',
    run: async ({ number, durationMs }: { number: number; durationMs: number }, signal, world) => {
      started.push(number);
      await delay(world.clock, durationMs, signal);
      if (number < 0) throw new RangeError('no such address');
      return number;
    },
  });
  const start = async () => {
    const options = { isolation: 'inline', workers, keepMs: 600_000, shards: 2, queue: { capacity: 3 } } as const;
    const process = await deployment.start([jobs(job, options)]);
    const countActive = () => (process.system.internals.resolveKeyed(job, 'any').actors as KeyedUnit).view().state;
    return { ...process, pool: process.system.pool(job), countActive };
  };
  return { ...deployment, start, started };
};

const simulate = async (storage: StorageKind, seed: number): Promise<void> => {
  const { start, started, settle, clock } = deploy(storage);
  const random = createSeededRandom(seed);
  const pick = (count: number): number => Math.floor(random.fraction() * count);
  let process = await start();
  const submitted: number[] = [];
  const cancelled = new Set<number>();
  let killCount = 0;
  for (let step = 0; step < 40; step++) {
    const { pool, broker } = process;
    const choice = pick(20);
    const other = submitted[pick(submitted.length)];
    if (choice < 11) {
      const input = { number: step, durationMs: pick(4_000) };
      // Some callers give up at once, which must not end the submission.
      if (choice < 4) await settle(pool.run(input, { id: `${step}`, withinMs: 0 }).catch(() => undefined));
      else await settle(pool.submit(input, { id: `${step}` }));
      expect((await settle(pool.statusOf(`${step}`))).state).not.toBe('unknown');
      submitted.push(step);
    } else if (choice < 13 && other !== undefined) {
      if (await settle(pool.cancel(`${other}`))) cancelled.add(other);
    } else if (choice === 13) {
      await process.stop();
      process = await start();
    } else if (choice === 14 && killCount++ < 2) {
      process.kill();
      process = await start();
      await clock.advance(takeoverMs);
    } else if (choice === 15) {
      broker.link = 'down';
      await clock.advance(pick(8_000));
      broker.link = 'majority';
      await clock.advance(takeoverMs);
    } else await clock.advance(pick(2_000));
  }
  const { pool } = process;
  await clock.advance(4_000 * submitted.length + 10_000);
  expect(pool.status()).toMatchObject({ waiting: 0, running: 0 });
  const statuses = await settle(Promise.all(submitted.map((number) => pool.statusOf(`${number}`))));
  expect(statuses).toEqual(
    submitted.map((number) => (cancelled.has(number) ? { state: 'cancelled' } : { state: 'done', result: number })),
  );
  // The shards of a broker are taken over one after another, so only a local store keeps the order exactly.
  const firstStarts = [...new Set(started)];
  if (storage !== 'a broker') expect(firstStarts).toEqual(firstStarts.toSorted((a, b) => a - b));
  await clock.advance(700_000);
  for (const number of submitted) expect(await settle(pool.statusOf(`${number}`))).toEqual({ state: 'unknown' });
};

const seedCount = Number(process.env.JOB_SEEDS ?? 4);

describe.each(storageKinds)('on %s', { tags: 'slow' }, (storage) => {
  test.each(Array.from({ length: seedCount }, (_, index) => index + 1))(
    'every stored job runs or is cancelled, and then expires (seed %i)',
    (seed) => simulate(storage, seed),
  );

  test('waiting jobs are only records, even after a restart, and start in order', async () => {
    const { start, started, settle, clock } = deploy(storage);
    const first = await start();
    const numbers = Array.from({ length: 30 }, (_, number) => number);
    for (const number of numbers)
      await settle(first.pool.submit({ number, durationMs: number === 0 ? 60_000 : 100 }, { id: `${number}` }));
    await clock.advance(3_000);
    expect([first.countActive(), first.pool.status().waiting]).toEqual(['2 awake', 29]);
    await first.stop();
    const { pool, countActive } = await start();
    await clock.advance(500);
    expect([countActive(), pool.status().waiting]).toEqual(['2 awake', 29]);
    expect(await settle(Promise.all(['0', '1', '29'].map(pool.statusOf)))).toEqual([
      { state: 'running' },
      { state: 'waiting' },
      { state: 'waiting' },
    ]);
    let hasRoom = false;
    void pool.room().then(() => (hasRoom = true));
    await clock.advance(1_000);
    expect(hasRoom).toBe(false);
    expect(await settle(pool.resultOf('29'))).toBe(29);
    expect([started.slice(1), hasRoom]).toEqual([numbers, true]);
  });

  test('a job has the input as it was at the call', async () => {
    const { start, settle } = deploy(storage);
    const { pool } = await start();
    const input = { number: 0, durationMs: 0 };
    const calls = [1, 2].map((number) => pool.run(Object.assign(input, { number }), { id: `${number}` }));
    expect(await settle(Promise.all(calls))).toEqual([1, 2]);
  });

  test.each(['run', 'submit'] as const)('`%s` in a handler that then fails starts no job', async (method) => {
    const { start, settle, clock } = createDeployment(storage);
    const inputs: number[] = [];
    const job = defineJob({ name: 'mail', run: (amount: number) => void inputs.push(amount) });
    const check = ({ event }: { event: { type: string; amount?: number } }): void => {
      if (Number(event.amount) < 0) throw new RangeError('a negative amount');
    };
    const order = defineActor({
      name: 'order',
      durable: { version: 1 },
      machine: setup({ actions: { mail: action<number>() } }).createMachine({
        on: { pay: { actions: [{ type: 'mail', params: ({ event }) => event.amount }, check] } },
      }),
      effects: ({ pool }) => ({ mail: (amount) => void pool(job)[method](amount, { id: 'receipt' }) }),
    });
    const { system } = await start([jobs(job, { isolation: 'inline', keepMs: 60_000 }), keyed(order)]);
    for (const amount of [-5, 5]) {
      await settle(wasHandled(system.actor(order, 'a').send({ type: 'pay', amount })));
      await clock.advance(1_000);
    }
    expect(inputs).toEqual([5]);
  });

  test('a failed job has its error, and an unknown one has no result', async () => {
    const { start, settle } = deploy(storage);
    const { pool } = await start();
    await settle(pool.submit({ number: -1, durationMs: 10 }, { id: 'bad' }));
    await expect(settle(pool.resultOf('bad'))).rejects.toMatchObject({ name: 'RangeError' });
    expect(await settle(pool.statusOf('bad'))).toMatchObject({ state: 'failed', error: { name: 'RangeError' } });
    await expect(settle(pool.resultOf('other'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('during an outage', { tags: 'slow' }, () => {
  const timeOut = async () => {
    const deployment = deploy('a broker');
    const process = await deployment.start();
    process.broker.link = 'down';
    const call = process.pool.run({ number: 1, durationMs: 10 }, { id: 'a', withinMs: 20 });
    await expect(deployment.settle(call)).rejects.toMatchObject({
      name: 'DeadlineError',
      details: { isSubmissionUnconfirmed: true },
    });
    return { ...deployment, process };
  };

  test('a timeout says that the submission is unconfirmed, and the job runs afterwards', async () => {
    const { process, clock, started } = await timeOut();
    await clock.advance(60_000);
    process.broker.link = 'majority';
    await clock.advance(30_000);
    expect([started, process.logged('job_unconfirmed')]).toEqual([[1], []]);
  });

  test('a submission that is abandoned is logged', async () => {
    const { process, clock } = await timeOut();
    await clock.advance(660_000);
    expect(process.logged('job_unconfirmed')).toHaveLength(1);
  });

  test('a submission that a stop interrupts is logged', async () => {
    const { process } = await timeOut();
    await process.stop();
    expect(process.logged('job_unconfirmed')).toHaveLength(1);
  });
});
