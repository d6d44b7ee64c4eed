/** Which process runs a task that becomes due during a graceful stop, because the task before it has finished. */
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { defineActor, delay, keyed, task } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const defineOrder = (shippingInput: unknown, onRun: (processName: string) => void) =>
  defineActor({
    name: 'order',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actors: { work: task<void, unknown>() } }).createMachine({
      initial: 'open',
      states: {
        open: { on: { pay: 'paying' } },
        paying: { invoke: { src: 'work', input: null, onDone: 'shipping', onError: 'failed' } },
        shipping: { invoke: { src: 'work', input: () => shippingInput, onDone: 'shipped', onError: 'failed' } },
        shipped: {},
        failed: {},
      },
    }),
    effects: ({ clock, identity }) => ({
      work: (_input, signal) => {
        onRun(identity.name);
        return delay(clock, 1_000, signal);
      },
    }),
  });

test.each([
  ['the successor', { parcels: 1 }, true],
  ['the stopping process if its input cannot be stored', { weigh: () => 1 }, false],
])('the second task runs in %s', async (_, input, isHeld) => {
  const { start, settle, clock, server } = createDeployment();
  server.shardCount = 1;
  const runs: string[] = [];
  const order = defineOrder(input, (name) => runs.push(name));
  const processes = new Map<string, Awaited<ReturnType<typeof start>>>();
  for (const name of ['one', 'two']) processes.set(name, await start([keyed(order)], { name }));
  await clock.advance(2_000);
  await settle(processes.get('one')!.system.actor(order, 'a').send({ type: 'pay' }));
  const [owner, successor] = runs[0] === 'one' ? ['one', 'two'] : ['two', 'one'];
  await processes.get(owner)!.stop();
  await clock.advance(3_000);
  expect(runs).toEqual([owner, isHeld ? successor : owner]);
  expect((await settle(processes.get(successor)!.system.peek(order, 'a')))?.value).toBe('shipped');
});
