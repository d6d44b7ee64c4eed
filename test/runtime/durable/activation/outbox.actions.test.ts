/** The calls that the outbox cannot store are refused in an action, and allowed in a task. */
import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { action, defineActor, defineJob, jobs, keyed, singleton, task } from '../../../../index.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

const mail = defineJob({ name: 'mail', run: () => {} });
const account = defineActor({
  name: 'account',
  durable: { version: 1 },
  machine: setup({}).createMachine({ initial: 'empty', states: { empty: { on: { credit: 'paid' } }, paid: {} } }),
});

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: true },
  machine: setup({ actions: { request: action(), forget: action() }, actors: { both: task() } }).createMachine({
    initial: 'open',
    states: {
      open: {
        on: {
          request: { target: 'closed', actions: 'request' },
          forget: { target: 'closed', actions: 'forget' },
          both: 'calling',
        },
      },
      calling: { invoke: { src: 'both', onDone: 'closed' } },
      closed: {},
    },
  }),
  effects: (world) => {
    const request = () => world.actor(account, 'A').request({ type: 'credit' });
    const forget = () => world.pool(mail).forget('a');
    return {
      request: () => void request(),
      forget: () => void forget(),
      both: () => Promise.all([request(), forget()]),
    };
  },
});

describe.each(storageKinds)('on %s', (kind) => {
  test.each(['keyed', 'singleton'])('a %s actor may call request and forget only in a task', async (type) => {
    const { clock, settle, start } = createDeployment(kind);
    const pool = jobs(mail, { isolation: 'inline', keepMs: 3_600_000 });
    const { system } = await start([pool, keyed(account), type === 'keyed' ? keyed(order) : singleton(order)]);
    const ref = system.actor(order, type === 'keyed' ? 'A' : undefined);
    const sendAndRead = async (eventType: string) => {
      // The dead letters below show which events have failed.
      await settle(Promise.allSettled([ref.send({ type: eventType })]));
      await clock.advance(10_000);
      const credit = await settle(system.peek(account, 'A'));
      return [credit?.value, (await settle(system.pool(mail).statusOf('a'))).state];
    };
    await settle(system.pool(mail).run(undefined, { id: 'a' }));
    for (const eventType of ['request', 'forget']) expect(await sendAndRead(eventType)).toEqual([undefined, 'done']);
    const { letters } = await settle(system.deadLettersOf(order).list());
    expect(letters.map(({ error }) => error)).toEqual([
      expect.stringMatching(/`request` is not allowed.*Call `send`/),
      expect.stringMatching(/`pool.forget` is not allowed.*in a task/),
    ]);
    expect(await sendAndRead('both')).toEqual(['paid', 'unknown']);
  });
});
