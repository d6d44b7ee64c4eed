/** Durable jobs on an in-memory broker, in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { defineJob, jobs } from '../../../index.ts';
import { eventTimeoutMs } from '../../../runtime/durable/activation/retryBudget.ts';
import { Forwarder } from '../../../runtime/durable/keyed/forwarder.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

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

test('a caller that has seen its job end gets that result, even if the job is deleted at once', async () => {
  const endless = defineJob({ name: 'endless', run: () => new Promise(() => {}) });
  const { clock, settle, start } = createDeployment('a broker');
  const options = { isolation: 'inline', keepMs: 3_600_000, shards: 2 } as const;
  const owner = await start([jobs(endless, options)]);
  const { system } = await start([jobs(endless, { ...options, runsHere: false })], { name: 'web' });
  const outcome = system
    .pool(endless)
    .run(undefined, { id: 'a' })
    .catch((error) => error.name);
  await clock.advance(1_000);
  await settle(owner.system.pool(endless).forget('a'));
  expect(await settle(outcome)).toBe('AbortError');
});
