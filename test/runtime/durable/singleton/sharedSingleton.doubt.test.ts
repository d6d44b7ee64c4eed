/** What a blocked event loop does to the running task of a singleton, whose lease expires meanwhile. */

import { expect, test } from 'vitest';
import { singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import type { Untyped } from '../../../support/durable/randomMachines.ts';
import { type Attempt, defineOrder } from '../../../support/durable/runningWork/order.ts';

const startPayment = async () => {
  const deployment = createDeployment();
  const attempts: Attempt[] = [];
  const order = defineOrder({ attempts, getClock: () => deployment.clock });
  const process = await deployment.start([singleton(order)]);
  const ref: Untyped = process.system.actor(order);
  await deployment.settle(ref.send({ type: 'charge', id: 1, ms: 20_000 }));
  await deployment.clock.advance(1_000);
  const read = async () => (await deployment.settle<Untyped>(ref.snapshot())).context;
  return { ...deployment, process, order, attempts, read };
};

test.each([0, 100, 3_000])('the task outlives two slow handlers that are %i ms apart', async (gapMs) => {
  const { clock, process, attempts, read } = await startPayment();
  for (const _ of [1, 2]) {
    process.clock.stall(4_000);
    await clock.advance(4_000 + gapMs);
  }
  await clock.advance(15_000);
  expect([attempts, (await read()).paid]).toMatchObject([[{ isAborted: false }], [[1, 1]]]);
  const leaseFailures = process.logged('storage_failed').filter(({ fields }) => fields.operation === 'lease');
  expect([...leaseFailures, ...process.logged('singleton_lost')]).toEqual([]);
});

test('the task is aborted if another process has taken over', async () => {
  const { clock, process, start, order, attempts } = await startPayment();
  await start([singleton(order)], { name: 'two' });
  process.clock.stall(8_000);
  await clock.advance(8_600);
  expect(attempts).toMatchObject([{ isAborted: true }]);
});

test('the task is aborted before another process could take over, if the lease cannot be renewed', async () => {
  const { clock, process, attempts } = await startPayment();
  process.broker.close();
  await clock.advance(2_510);
  expect(attempts).toMatchObject([{ isAborted: true }]);
});
