/** Events that would lose data if they were accepted fail, and leave the stored state unchanged. */

import { describe, expect, test } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import { type AnyDefinition, action, defineActor, defineJob, jobs, keyed, singleton } from '../../../../index.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const durable = { version: 1 };
const counting = createMachine({
  context: { count: 0 },
  on: {
    add: {
      guard: ({ event }) => event.data !== 'rejected',
      actions: assign({ count: ({ context }) => context.count + 1 }),
    },
  },
});
const stock = defineActor({ name: 'stock', durable, machine: counting });
const audit = defineActor({ name: 'audit', durable, machine: counting });
const mail = defineJob({ name: 'mail', run: (_: unknown) => {} });

class Money {}
const payloads = { plain: 1, rejected: 'rejected', unstorable: new Money(), oversized: 'x'.repeat(950_000) };

interface Forward {
  readonly type: 'forward';
  readonly to: 'keyed' | 'singleton' | 'job';
  readonly payload: keyof typeof payloads;
}

const sender = defineActor({
  name: 'sender',
  durable,
  machine: setup({
    types: { context: {} as { count: number }, events: {} as Forward },
    actions: { count: assign({ count: ({ context }) => context.count + 1 }), forward: action<Forward>() },
  }).createMachine({
    context: { count: 0 },
    on: { forward: { actions: ['count', { type: 'forward', params: ({ event }) => event }] } },
  }),
  effects: (world) => ({
    forward: ({ to, payload }) => {
      const data = payloads[payload];
      if (to === 'keyed') void world.actor(stock, 'a').send({ type: 'add', data });
      else if (to === 'singleton') void world.actor(audit).send({ type: 'add', data });
      else
        world
          .pool(mail)
          .run(data, { id: payload })
          .catch(() => {});
    },
  }),
}) as AnyDefinition;

describe.each(storageKinds)('on %s', (kind) => {
  const setUp = async () => {
    const { start, settle, clock } = createDeployment(kind);
    const pool = jobs(mail, { isolation: 'inline', keepMs: 1e9 });
    const { system } = await start([keyed(stock), singleton(audit), pool, keyed(sender)]);
    const forward = (to: Forward['to'], payload: Forward['payload']) =>
      settle(wasHandled(system.actor(sender, 'a').send({ type: 'forward', to, payload })));
    return { system, settle, clock, forward };
  };

  const receivers: Forward['to'][] = ['keyed', 'job', 'singleton'];
  test.each(receivers)('an action fails if its event to a %s receiver cannot be stored', async (to) => {
    const { system, settle, forward } = await setUp();
    expect(await forward(to, 'plain')).toBe(true);
    expect(await forward(to, 'unstorable')).toBe(false);
    expect(await forward(to, 'oversized')).toBe(false);
    expect((await settle(system.peek(sender, 'a')))?.context).toEqual({ count: 1 });
    const { letters } = await settle(system.deadLettersOf(sender).list());
    expect(letters.map(({ event }) => event.payload)).toEqual(['unstorable', 'oversized']);
  });

  test.each([
    ['keyed', stock],
    ['singleton', audit],
  ] as const)('an event that every guard of a %s receiver rejects becomes its dead letter', async (to, receiver) => {
    const { system, settle, clock, forward } = await setUp();
    for (const payload of ['plain', 'rejected'] as const) await forward(to, payload);
    await clock.advance(1_000);
    const { letters } = await settle(system.deadLettersOf(receiver).list());
    expect(letters).toMatchObject([{ reason: 'invalid', event: { data: 'rejected' } }]);
  });

  test("XState's internal stop event neither finishes a keyed actor nor resets a singleton", async () => {
    const { system, settle, clock } = await setUp();
    for (const ref of [system.actor(stock, 'a'), system.actor(audit)]) {
      for (const type of ['add', 'xstate.stop', 'add']) await settle(wasHandled(ref.send({ type })));
      await clock.advance(1_000);
      expect(await settle(ref.snapshot())).toMatchObject({ status: 'active', context: { count: 2 } });
    }
    for (const definition of [stock, audit])
      expect((await settle(system.deadLettersOf(definition).list())).letters).toMatchObject([{ reason: 'invalid' }]);
  });
});

test.each(storageKinds)(
  'the reason why an event is unsendable is logged, and reaches a request, on %s',
  async (kind) => {
    const { start, settle } = createDeployment(kind);
    const { system, logged } = await start([keyed(stock), singleton(audit)]);
    const event = { type: 'add', data: { total: new Money() } };
    const message = 'event.data.total is an instance of Money';
    expect(await settle(system.actor(stock, 'a').request(event))).toMatchObject({
      reason: 'unsendable',
      error: { message },
    });
    await expect(settle(system.actor(audit).send(event))).rejects.toThrow('unsendable');
    expect(logged('event_unsendable').map(({ fields }) => fields.error)).toEqual([message, message]);
  },
);
