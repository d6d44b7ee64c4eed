/** A deleted actor leaves a remnant that is due for deletion. A crash mark keeps that record, so nothing is due. */
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { readSharedStates } from '../../../../storage/distributed/storedItems.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

test('a crash mark on a deleted actor leaves no due time behind', async () => {
  const { start, settle, connect, server, clock } = createDeployment();
  server.shardCount = 1;
  const machine = createMachine({
    initial: 'idle',
    states: { idle: { on: { arm: 'armed' } }, armed: {} },
    on: { explode: { actions: () => second.kill() } },
  });
  const bomb = defineActor({ name: 'bomb', machine, durable: { version: 1 } });
  const readDueTimes = async (): Promise<readonly (number | undefined)[]> => {
    const dueTimes: (number | undefined)[] = [];
    for await (const { dueMs } of readSharedStates(connect(), 'local', clock)) dueTimes.push(dueMs);
    return dueTimes;
  };
  const first = await start([keyed(bomb)]);
  // A remnant is stored only if a sender in another process may retry.
  const sender = await start([keyed(bomb, { runsHere: false })], { name: 'sender' });
  await settle(sender.system.actor(bomb, 'a').send({ type: 'arm' }));
  await settle(first.system.forget(bomb, 'a'));
  expect(await settle(readDueTimes())).toEqual([expect.any(Number)]);

  // After a crash, the next owner commits a crash mark before it dispatches an actor's first event.
  first.kill();
  const second = await start([keyed(bomb)], { name: 'two' });
  void second.system.actor(bomb, 'a').send({ type: 'explode' });
  await clock.runUntil(second.isDead, 20_000, 'the second crash');
  // A due time would activate the actor for nothing at every takeover.
  expect(await settle(readDueTimes())).toEqual([undefined]);
});
