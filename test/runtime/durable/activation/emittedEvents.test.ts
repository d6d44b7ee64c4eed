/** The delivery of emitted events to `ref.on`, for keyed actors and singletons, in virtual time. */

import { describe, expect, test } from 'vitest';
import { type AnyEventObject, assign, createMachine, emit, setup } from 'xstate';
import { defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment, type StorageKind, takeoverMs } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const till = defineActor({
  name: 'till',
  durable: { version: 1 },
  machine: setup({
    types: {
      context: {} as { sales: unknown },
      events: {} as { type: 'sell' | 'spoil' | 'close' },
      emitted: {} as { type: 'sold' | 'closed'; sales: unknown },
    },
    actions: { announce: emit(({ context }) => ({ type: 'sold' as const, sales: context.sales })) },
  }).createMachine({
    context: { sales: 0 },
    initial: 'open',
    states: {
      open: {
        on: {
          sell: { actions: [assign({ sales: ({ context }) => Number(context.sales) + 1 }), 'announce'] },
          spoil: { actions: ['announce', assign({ sales: () => Symbol('cannot be stored') })] },
          close: 'closing',
        },
      },
      closing: { after: { 100: 'closed' } },
      closed: { type: 'final', entry: emit({ type: 'closed', sales: 'all' }) },
    },
  }),
});

const cases = [
  ['a keyed actor', 'a local store', 'a'],
  ['a keyed actor', 'a broker', 'a'],
  ['a singleton', 'a broker', undefined],
] as const satisfies readonly (readonly [string, StorageKind, string | undefined])[];

describe.each(cases)('%s on %s', (_, kind, key) => {
  const deploy = async () => {
    const deployment = createDeployment(kind);
    const start = (name: string) => deployment.start([key === undefined ? singleton(till) : keyed(till)], { name });
    const first = await start('one');
    await deployment.clock.advance(takeoverMs);
    await deployment.settle(first.system.actor(till, key).send({ type: 'sell' }));
    await deployment.clock.advance(100);
    const ref = (kind === 'a broker' ? await start('two') : first).system.actor(till, key);
    const received: unknown[] = [];
    ref.on('*', ({ sales }) => received.push(sales));
    return { ...deployment, first, ref, received };
  };

  test('delivers each committed event that follows the subscription once, in order', async () => {
    const { ref, received, settle, clock } = await deploy();
    const types = [...Array<'sell'>(100).fill('sell'), 'spoil', 'close'] as const;
    await settle(Promise.all(types.map((type) => wasHandled(ref.send({ type })))));
    await clock.advance(12_000);
    expect(received).toEqual([...Array.from({ length: 100 }, (_, index) => index + 2), 'all']);
  });

  if (kind !== 'a broker') return;
  test('repeats no event after a failover', async () => {
    const { ref, received, settle, clock, first } = await deploy();
    await settle(ref.send({ type: 'sell' }));
    first.kill();
    await settle(ref.send({ type: 'sell' }));
    await clock.advance(takeoverMs);
    expect(received).toEqual([2, 3]);
  });
});

const toText = (bytes: number) => (bytes < 0 ? new (class Text {})() : 'x'.repeat(bytes));
const say = [
  assign(({ context, event }) => ({ count: context.count + 1, text: toText(event.stored ?? 0) })),
  emit(({ event }: { event: AnyEventObject }) => ({ type: 'said', text: toText(event.emitted) })),
] as never[];
const room = defineActor({
  name: 'room',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0, text: '' },
    initial: 'open',
    states: {
      open: { on: { say: { actions: say }, close: { target: 'closed', actions: say } } },
      closed: { type: 'final' },
    },
  }),
});

describe.each(cases)('the limits of %s on %s', (_, kind, key) => {
  const deploy = async () => {
    const { start, settle, clock, server } = createDeployment(kind);
    server.shardCount = 1;
    const { system } = await start([key === undefined ? singleton(room) : keyed(room)]);
    await clock.advance(100);
    const ref = system.actor(room, key);
    const heard: number[] = [];
    ref.on('*', ({ text }: AnyEventObject) => heard.push(text.length));
    const send = async (events: readonly object[]) => {
      await settle(Promise.allSettled(events.map((event) => ref.send({ type: 'say', ...event }))));
      await clock.advance(500);
      return { count: (await settle(ref.snapshot())).context.count, heard };
    };
    return { send, letterCount: async () => (await settle(system.deadLettersOf(room).list())).total };
  };

  test('a listener gets a burst, and a single event, that exceed what the record retains', async () => {
    const { send } = await deploy();
    const sizes = [...Array<number>(40).fill(4_000), 600_000];
    expect(await send(sizes.map((emitted) => ({ emitted })))).toEqual({ count: sizes.length, heard: sizes });
  });

  test('earlier events give way to the state and to new events', async () => {
    const { send } = await deploy();
    for (const event of [{ emitted: 900_000 }, { emitted: 900_000 }, { emitted: 60_000 }]) await send([event]);
    expect((await send([{ emitted: 1, stored: 995_000 }])).count).toBe(4);
  });

  test('the final state may use the space of the last running state', async () => {
    const { send, letterCount } = await deploy();
    await send([{ emitted: 1, stored: 600_000 }]);
    expect([(await send([{ type: 'close', emitted: 1, stored: 600_000 }])).count, await letterCount()]).toEqual([2, 0]);
  });

  test.each([
    ['is too large', { emitted: 1_100_000 }],
    ['cannot be stored', { emitted: -1 }],
    ['does not fit beside the state', { emitted: 600_000, stored: 600_000 }],
    ['does not fit beside the final state', { type: 'close', emitted: 600_000, stored: 600_000 }],
    ['cannot be stored in the final state', { type: 'close', emitted: -1 }],
  ])('an event fails if what it emits %s', async (_, event) => {
    const { send, letterCount } = await deploy();
    expect(await send([{ emitted: 1 }, event, { emitted: 2 }])).toEqual({ count: 2, heard: [1, 2] });
    expect(await letterCount()).toBe(1);
  });
});
