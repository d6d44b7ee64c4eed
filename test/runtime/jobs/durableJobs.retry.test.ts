/** A task that waits for a failed durable job is repaired by resending its own dead letter. */
// @module-tag slow
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { defineActor, defineJob, jobs, keyed, task } from '../../../index.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';

test.each(storageKinds)('on %s, resending the task runs its failed job again', async (kind) => {
  let runCount = 0;
  const run = (): void => {
    if (++runCount === 1) throw new Error('the bank is down');
  };
  const transfer = defineJob({ name: 'transfer', retries: 0, run });
  const bill = defineActor({
    name: 'bill',
    durable: { version: 1 },
    restore: { idempotent: true },
    machine: setup({ actors: { pay: task<void>() } }).createMachine({
      initial: 'new',
      states: { new: { on: { start: 'paying' } }, paying: { invoke: { src: 'pay', onDone: 'paid' } }, paid: {} },
    }),
    effects: (world) => ({
      pay: async () => world.pool(transfer).run(undefined, { id: await world.idempotencyKey() }),
    }),
  });
  const { start, settle, clock } = createDeployment(kind);
  const { system } = await start([jobs(transfer, { isolation: 'inline', workers: 1, keepMs: 600_000 }), keyed(bill)]);
  await settle(system.actor(bill, 'a').send({ type: 'start' }));
  await clock.advance(15_000);
  expect(runCount).toBe(1);
  expect(await settle(system.deadLettersOf(bill).resendAll())).toEqual({ handled: 1, left: 0 });
  await clock.advance(3_000);
  expect([(await settle(system.peek(bill, 'a')))?.value, runCount]).toEqual(['paid', 2]);
  expect((await settle(system.deadLettersOf(transfer).list())).total).toBe(0);
});
