/** Durable jobs on an in-memory broker, in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Forwarder } from '../../../runtime/durable/keyed/forwarder.ts';
import { eventTimeoutMs } from '../../../runtime/durable/keyed/retryBudget.ts';
import { defineJob } from '../../../runtime/jobs/defineJob.ts';
import { jobs } from '../../../runtime/jobs/jobs.ts';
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
