/** `ask` works on a singleton on a broker, from the process that runs it and from any other. */
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const fail = () => {
  throw new Error('failed on purpose');
};
const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    initial: 'open',
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) }, fail: { actions: fail } },
    states: { open: { on: { close: 'closed' } }, closed: { type: 'final' } },
  }),
});

test.each(['owner', 'other'] as const)('the %s process gets the result of its own event', async (caller) => {
  const { start, settle } = createDeployment();
  const children = [singleton(counter, { restart: 'transient' })];
  const owner = await start(children, { name: 'owner' });
  await settle(owner.system.actor(counter).snapshot());
  const other = await start(children, { name: 'other' });
  const ref = { owner, other }[caller].system.actor(counter);
  const ask = (type: string) => ref.ask({ type }, ({ context }) => context.count);

  expect(await settle(Promise.all([ask('add'), ask('add'), ask('add')]))).toEqual([1, 2, 3]);
  await expect(settle(ask('fail'))).rejects.toThrow('crashed');
  expect(await settle(ask('add'))).toBe(4);
  expect(await settle(ask('close'))).toBe(4);
});
