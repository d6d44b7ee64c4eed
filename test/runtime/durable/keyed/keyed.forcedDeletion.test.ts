/** A deletion in a full store may replace a record with a placeholder, but not a record that is still needed. */
import { expect, test, vi } from 'vitest';
import { setup } from 'xstate';
import { action, defineActor, keyed } from '../../../../index.ts';
import { eventTimeoutMs } from '../../../../runtime/durable/activation/retryBudget.ts';
import type { MemoryBrokerServer } from '../../../support/broker/brokerServer.ts';
import { checkpointedMs } from '../../../support/durable/brokerScenario.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

/** Leaves space only for a one-byte placeholder, however much is removed. Returns a function that ends the fault. */
const fillStore = (server: MemoryBrokerServer): (() => void) => {
  const hasSpace = vi.spyOn(server, 'hasSpace').mockImplementation((_, bytes) => bytes <= 1);
  return () => hasSpace.mockRestore();
};

test('a failing deletion in a full store leaves an already deleted actor alone', { tags: 'slow' }, async () => {
  const { start, settle, server, clock } = createDeployment();
  server.shardCount = 1;
  const { system } = await start([keyed(counter)]);
  // The deletion leaves a remnant only if a sender in another process may retry.
  const sender = await start([keyed(counter, { runsHere: false })], { name: 'sender' });
  await settle(sender.system.actor(counter, 'a').send({ type: 'add', by: 1 }));
  await settle(system.forget(counter, 'a'));
  // Until this timeout has passed, a second rule protects the remnant (see the next test).
  await clock.advance(eventTimeoutMs + 1_000);

  const freeStore = fillStore(server);
  await expect(settle(system.forget(counter, 'a'))).rejects.toThrow('the NATS store is full');
  freeStore();
  expect(await settle(system.peek(counter, 'a'))).toBeUndefined();
  expect(await settle(system.actor(counter, 'a').request({ type: 'add', by: 2 }))).toMatchObject({
    reply: { count: 2 },
  });
});

test('a deletion from a full store does not make a retry take effect again', async () => {
  const { start, settle, server, clock } = createDeployment();
  server.shardCount = 1;
  const charge = vi.fn();
  const account = defineActor({
    name: 'account',
    durable: { version: 1 },
    machine: setup({ actions: { charge: action() } }).createMachine({ on: { pay: { actions: 'charge' } } }),
    effects: () => ({ charge }),
  });
  const { system } = await start([keyed(account)]);
  const sender = await start([keyed(account, { runsHere: false })], { name: 'sender' });
  // The sender misses the acknowledgement, and can retry only after the deletion.
  charge.mockImplementationOnce(() => {
    sender.broker.link = 'down';
  });
  const payment = sender.system.actor(account, 'a').send({ type: 'pay' });
  await clock.advance(checkpointedMs);
  expect(charge).toHaveBeenCalledTimes(1);

  const freeStore = fillStore(server);
  const deletion = system.forget(account, 'a');
  await clock.advance(1_000);
  freeStore();
  expect(await settle(deletion)).toBe(true);
  sender.broker.link = 'majority';
  expect(await settle(payment)).toBe(true);
  expect(charge).toHaveBeenCalledTimes(1);
  expect(await settle(system.peek(account, 'a'))).toBeUndefined();
});
