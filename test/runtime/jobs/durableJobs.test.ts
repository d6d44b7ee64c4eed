/** Durable jobs on an in-memory broker, in virtual time. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { defineJob, jobs } from '../../../index.ts';
import { eventTimeoutMs } from '../../../runtime/durable/activation/retryBudget.ts';
import { Forwarder } from '../../../runtime/durable/keyed/forwarder.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { captureWarnings } from '../../support/runtime/warnings.ts';

const echo = defineJob({ name: 'echo', run: async (number: number) => number });

test('a backlog of jobs causes no retry storm during an outage, and then finishes', { tags: 'slow' }, async () => {
  const { clock, settle, start } = createDeployment();
  const { broker, system } = await start([jobs(echo, { isolation: 'inline', keepMs: 3_600_000, shards: 2 })]);
  broker.link = 'down';
  await clock.advance(5_000);
  const forward = vi.spyOn(Forwarder.prototype, 'forward');
  onTestFinished(() => forward.mockRestore());
  const numbers = Array.from({ length: 60 }, (_, number) => number);
  const results = Promise.all(numbers.map((number) => system.pool(echo).run(number, { id: `job ${number}` })));
  await clock.advance(1.5 * eventTimeoutMs);
  // Each job is read once per timeout, which makes two reads here. Only a few jobs are retried in between.
  expect(forward.mock.calls.length).toBeLessThan(5 * numbers.length);
  broker.link = 'majority';
  expect(await settle(results)).toEqual(numbers);
});

test.each([
  ['waits for the attempt', {}],
  ['watches the stored state', { onProgress: () => {} }],
])('a caller that %s gets an error if the record of its job disappears', { tags: 'slow' }, async (_, options) => {
  const endless = defineJob({ name: 'endless', run: () => new Promise(() => {}) });
  const { clock, settle, start } = createDeployment('a local store');
  const { system } = await start([jobs(endless, { isolation: 'inline', keepMs: 3_600_000 })]);
  const result = system.pool(endless).run(undefined, { id: 'a', ...options });
  const outcome = result.catch((error) => error.code);
  await clock.advance(1_000);
  // This deletes the record without cancelling the job first, as a rolled-back stream would.
  expect(await settle(system.forget(endless as never, 'a'))).toBe(true);
  await clock.advance(60_000);
  expect(await settle(outcome)).toBe('JOB_LOST');
});

describe('a reused job id', { tags: 'slow' }, () => {
  const invoice = defineJob({
    name: 'invoice',
    run: ({ tenant }: { tenant: string }) => {
      if (tenant === 'broken') throw new Error('failed');
      return tenant;
    },
  });
  const children = [jobs(invoice, { isolation: 'inline', keepMs: 3_600_000, shards: 2 })];
  const inputOf = (tenant: string) => ({ tenant, at: new Date(0), note: undefined, tags: new Set(['a']) });
  const warning = { level: 'warn', fields: { unit: expect.stringMatching(/\/invoice\/a$/) } };

  test.each([
    ['waiting', 'acme', 60_000],
    ['failed', 'broken', 0],
  ])('is logged if the input differs from that of a %s job', async (state, tenant, delayMs) => {
    const { clock, settle, start } = createDeployment();
    captureWarnings();
    const { system, logged } = await start(children);
    const submit = (name: string) => settle(system.pool(invoice).submit(inputOf(name), { id: 'a', delayMs }));
    await submit(tenant);
    await clock.advance(5_000);
    expect([await submit(tenant), logged('job_input_differs')]).toEqual([{ state }, []]);
    await submit('globex');
    expect(logged('job_input_differs')).toMatchObject([warning]);
    expect(JSON.stringify(logged('job_input_differs'))).not.toMatch(/acme|broken|globex/);
  });

  test.each([1, 2])('is logged for concurrent submissions from %i processes', async (count) => {
    const { settle, start } = createDeployment();
    const first = await start(children);
    const second = count === 1 ? first : await start(children, { name: 'two' });
    const submit = ({ system }: typeof first, id: string, tenant: string) =>
      system.pool(invoice).submit(inputOf(tenant), { id, delayMs: 60_000 });
    await settle(Promise.all([submit(first, 'b', 'acme'), submit(second, 'b', 'acme')]));
    await settle(Promise.all([submit(first, 'a', 'acme'), submit(second, 'a', 'globex')]));
    expect([...new Set([first, second])].flatMap(({ logged }) => logged('job_input_differs'))).toMatchObject([warning]);
  });

  test('is not logged for a retry after the job has succeeded and dropped its input', async () => {
    const { settle, start } = createDeployment();
    const { system, logged } = await start(children);
    const run = () => settle(system.pool(invoice).run(inputOf('acme'), { id: 'a' }));
    expect([await run(), await run(), logged('job_input_differs')]).toEqual(['acme', 'acme', []]);
  });
});
