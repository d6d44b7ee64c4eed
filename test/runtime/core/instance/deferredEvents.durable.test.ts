/** A durable actor stores the events that it defers. The option matrix covers restarts and takeovers. */

import { expect, test } from 'vitest';
import { type AnyEventObject, assign, createMachine } from 'xstate';
import { z } from 'zod';
import { actor, type ChildDefinition, defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const printer = defineActor({
  name: 'printer',
  durable: { version: 1 },
  defers: ['print'],
  accepts: z.looseObject({ type: z.string(), page: z.string().transform(Number).optional() }),
  machine: createMachine({
    context: { pages: [] as number[] },
    initial: 'paused',
    states: {
      paused: { on: { resume: 'ready' } },
      ready: {
        on: {
          print: {
            guard: ({ event }) => event.page !== 0,
            actions: assign(({ context, event }) => {
              if (event.page < 0) throw new Error('paper jam');
              return { pages: [...context.pages, event.page] };
            }),
          },
        },
      },
    },
  }),
});

const setUp = async (kind: StorageKind, child: ChildDefinition, events: readonly AnyEventObject[]) => {
  const deployment = createDeployment(kind);
  const first = await deployment.start([child]);
  for (const event of events) await deployment.settle(wasHandled(first.system.actor(printer).send(event)));
  await deployment.clock.advance(1_000);
  first.kill();
  const { system } = await deployment.start([child]);
  await deployment.settle(system.actor(printer).send({ type: 'resume' }));
  await deployment.clock.advance(takeoverMs);
  const { pages } = (await deployment.settle(system.actor(printer).snapshot())).context;
  return { pages, first: first.system, system, settle: deployment.settle };
};

test.each([
  ['a durable actor', 'a local store', actor(printer)],
  ['a singleton', 'a local store', singleton(printer)],
  ['a singleton', 'a broker', singleton(printer)],
] as const)(
  'in %s on %s, only the deferred event that fails is a dead letter, and the others are handled once',
  async (_, kind, child) => {
    const prints = ['1', '-1', '2'].map((page) => ({ type: 'print', page }));
    const { pages, first } = await setUp(kind, child, [...prints, { type: 'resume' }]);
    expect(pages).toEqual([1, 2]);
    expect(first.deadLetters().letters).toMatchObject([{ event: { page: '-1' }, reason: 'crashed' }]);
  },
);

test.each(storageKinds)('a deferred event that every guard rejects is a stored dead letter, on %s', async (kind) => {
  for (const key of ['a', undefined]) {
    const { start, settle, clock, server } = createDeployment(kind);
    server.shardCount = 1;
    const { system, stop } = await start([key === undefined ? singleton(printer) : keyed(printer)]);
    const ref = system.actor(printer, key);
    for (const page of ['1', '0', '2']) await settle(ref.send({ type: 'print', page }));
    expect(await settle(ref.send({ type: 'resume' }))).toBe(true);
    await clock.advance(100);
    expect((await settle(ref.snapshot())).context.pages).toEqual([1, 2]);
    const { letters } = await settle(system.deadLettersOf(printer).list());
    expect(letters).toMatchObject([{ event: { page: '0' }, reason: 'failed' }]);
    await stop();
  }
});

test.each(storageKinds)(
  'an event that a singleton has no space to defer is a stored dead letter, on %s',
  async (kind) => {
    const prints = ['1', '2'].map((page) => ({ type: 'print', page, image: new Uint8Array(600_000) }));
    const { pages, system, settle } = await setUp(kind, singleton(printer), prints);
    expect(pages).toEqual([1]);
    const { letters } = await settle(system.deadLettersOf(printer).list());
    expect(letters.map(({ event, reason }) => [event.page, reason])).toEqual([['2', 'overflow']]);
  },
);
