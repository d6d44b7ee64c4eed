/**
 * A faulty deployment is fixed, and an operator resends the dead letters. Every combination of storage, submitter, bug,
 * delay, order and lane must end with one successful run of the job.
 */
// @module-tag slow

import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { action, defineActor, defineJob, jobs, keyed, task } from '../../../index.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';

const keepMs = 60_000;

const defineApplication = (bug: string | undefined, onSuccess: () => void, lane?: string) => {
  let attemptCount = 0;
  const run = async (): Promise<void> => {
    if (bug === 'the job hangs once' && attemptCount++ === 0) await new Promise(() => {});
    if (bug === 'the job throws') throw new Error('the bank is down');
    onSuccess();
  };
  const transfer = defineJob({ name: 'transfer', retries: 0, run });
  const bill = defineActor({
    name: 'bill',
    durable: { version: 1 },
    restore: { idempotent: true },
    machine: setup({ actions: { submit: action() }, actors: { pay: task<void>() } }).createMachine({
      initial: 'new',
      states: {
        new: { on: { task: 'paying', action: { target: 'paid', actions: 'submit' } } },
        paying: { invoke: { src: 'pay', onDone: 'paid' } },
        paid: {},
      },
    }),
    effects: (world) => {
      const queue = () => (lane === undefined ? world.pool(transfer) : world.pool(transfer).lane(lane));
      return {
        pay: async () => queue().run(undefined, { id: await world.idempotencyKey() }),
        submit: () => void queue().submit(undefined, { id: 'a' }),
      };
    },
  });
  const pool = jobs(transfer, { isolation: 'inline', workers: 1, ...(bug !== 'keepMs is missing' && { keepMs }) });
  return { bill, transfer, children: bug === 'the pool is missing' ? [keyed(bill)] : [pool, keyed(bill)] };
};

const scenarios = storageKinds
  .flatMap((kind) => ['task', 'action'].map((submitter) => ({ kind, submitter })))
  .flatMap((rest) => ['the job throws', 'keepMs is missing', 'the pool is missing'].map((bug) => ({ ...rest, bug })))
  .flatMap((rest) => [15_000, 3 * keepMs].map((delayMs) => ({ ...rest, delayMs })))
  .flatMap((rest) => [false, true].map((isJobResentFirst) => ({ ...rest, isJobResentFirst })))
  .flatMap((rest) => [undefined, 'acme'].map((lane) => ({ ...rest, lane })));

test.each(scenarios)('a job succeeds once after %j', async (scenario) => {
  const { bug, delayMs, isJobResentFirst, kind, lane, submitter } = scenario;
  let successCount = 0;
  const { start, settle, clock } = createDeployment(kind);
  const faulty = defineApplication(bug, () => successCount++, lane);
  const { kill, system: faultySystem } = await start(faulty.children);
  await settle(wasHandled(faultySystem.actor(faulty.bill, 'a').send({ type: submitter })));
  await clock.advance(delayMs);
  await settle(faultySystem.stop());
  kill();
  expect(successCount).toBe(0);

  const { bill, children, transfer } = defineApplication(undefined, () => successCount++, lane);
  const { system } = await start(children);
  if (isJobResentFirst) await settle(system.deadLettersOf(transfer).resendAll());
  await settle(system.deadLettersOf(bill).resendAll());
  await clock.advance(delayMs);
  expect((await settle(system.peek(bill, 'a')))?.value).toBe('paid');
  if (submitter === 'task') expect((await settle(system.deadLettersOf(transfer).list())).total).toBe(0);
  await settle(system.deadLettersOf(transfer).resendAll());
  await clock.advance(3_000);
  expect(successCount).toBe(1);
});

test.each(storageKinds)('a resent task runs the cancelled job that it was waiting for, on %s', async (kind) => {
  let successCount = 0;
  const { start, settle, clock } = createDeployment(kind);
  const { bill, children, transfer } = defineApplication('the job hangs once', () => successCount++);
  const { system } = await start(children);
  await settle(system.actor(bill, 'a').send({ type: 'task' }));
  await clock.advance(3_000);
  for (const { key } of (await settle(system.keys(transfer))).actors) await settle(system.pool(transfer).cancel(key));
  await clock.advance(15_000);
  expect(successCount).toBe(0);
  await settle(system.deadLettersOf(bill).resendAll());
  await clock.advance(15_000);
  expect([(await settle(system.peek(bill, 'a')))?.value, successCount]).toEqual(['paid', 1]);
});

test.each(storageKinds)("an edit of a job's letter takes effect or is refused, on %s", async (kind) => {
  const urls: string[] = [];
  const run = ({ url }: { url: string }): void => {
    urls.push(url);
    if (url === 'old') throw new Error('the endpoint is gone');
  };
  const hook = defineJob({ name: 'hook', run });
  const { start, settle, clock } = createDeployment(kind);
  const { system } = await start([jobs(hook, { isolation: 'inline', keepMs })]);
  await expect(settle(system.pool(hook).run({ url: 'old' }, { id: 'a' }))).rejects.toThrow('gone');
  await clock.advance(3_000);
  const queue = system.deadLettersOf(hook);
  const misplacedEdit = queue.resendAll({ mend: (event) => Object.assign(event, { url: 'new' }) });
  await expect(settle(misplacedEdit)).rejects.toThrow("url is not a field of a job's dead letter: edit `input`");
  await settle(queue.resendAll({ mend: (event) => ({ ...event, input: { url: 'new' } }) }));
  await clock.advance(3_000);
  expect(urls).toEqual(['old', 'new']);
});
