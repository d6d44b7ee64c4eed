/** The order of a deletion and a commit that a full store has delayed. */
import { expect, test, vi } from 'vitest';
import { keyed } from '../../../../index.ts';
import { deferred } from '../../../../timing/promises.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

/** Starts an actor's second commit in a full store, and returns while its retry is waiting for the ballast's refill. */
const startSlowRetry = async () => {
  const { start, settle, server, clock } = createDeployment();
  server.shardCount = 1;
  const { system, broker } = await start([keyed(counter)]);
  const sender = await start([keyed(counter, { runsHere: false })], { name: 'sender' });
  const actor = sender.system.actor(counter, 'a');
  await settle(actor.send({ type: 'add', by: 1 }));
  const refill = deferred<void>();
  const usage = await settle(broker.accountUsage());
  const accountUsage = vi.spyOn(broker, 'accountUsage').mockImplementationOnce(() => refill.promise.then(() => usage));
  server.faults.isFull = true;
  void actor.send({ type: 'note', note: 'x'.repeat(10_000) });
  await clock.runUntil(() => accountUsage.mock.calls.length > 0, 5_000, 'the refill');
  // If the sender retried its event after the deletion, that would rightly start a new actor.
  sender.kill();
  server.faults.isFull = false;
  return { system, settle, server, clock, refill };
};

test('a deletion does not overtake the retry of a delayed commit, which would revive the actor', async () => {
  const { system, settle, clock, refill } = await startSlowRetry();
  const deletion = system.forget(counter, 'a');
  await clock.advance(200);
  refill.resolve();
  expect(await settle(deletion)).toBe(true);
  await clock.advance(1_000);
  expect((await settle(system.peek(counter, 'a')))?.context.count).toBeUndefined();
});

test('a deletion waits for only one retry of a delayed commit', async () => {
  const { system, settle, server, clock, refill } = await startSlowRetry();
  const deletion = system.forget(counter, 'a');
  await clock.advance(200);
  // There is space for a deletion, but not for the note, so every retry fails.
  server.faults.accountBytesMax = server.usedBytes + 4_000;
  const startMs = clock.elapsed();
  refill.resolve();
  expect(await settle(deletion)).toBe(true);
  expect(clock.elapsed() - startMs).toBeLessThan(5_000);
  expect((await settle(system.peek(counter, 'a')))?.context.count).toBeUndefined();
});
