/** Replies, business errors, input and waiting in requests to keyed actors, in virtual time. */
import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { defineActor, delay, IsochronError, keyed, task } from '../../../index.ts';
import { expiredReply, syntheticSenderId } from '../../../runtime/durable/activation/outcomes.ts';
import { RequestTable } from '../../../runtime/durable/activation/requests/requestTable.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../support/durable/deployment.ts';

type StockEvent = { type: 'reserve'; count: number; note?: string } | { type: 'recall' | 'describe' | 'close' };

const stock = defineActor({
  name: 'stock',
  durable: { version: 1, except: ['initial'] },
  accepts: z.looseObject({ type: z.string(), count: z.number().positive().optional() }),
  machine: setup({
    types: {
      context: {} as { left: number; initial: number },
      input: {} as number | undefined,
      events: {} as StockEvent,
    },
  }).createMachine({
    context: ({ input = 100 }) => ({ left: input, initial: input }),
    initial: 'open',
    states: {
      open: {
        on: {
          reserve: {
            guard: ({ context, event }) => event.count <= context.left,
            actions: assign({ left: ({ context, event }) => context.left - event.count }),
          },
          describe: { actions: assign({ left: 0 }) },
          recall: {
            actions: [
              assign({ left: 0 }),
              () => {
                throw new IsochronError('NOT_RECALLABLE', 409, 'too late', { details: { days: 3 } });
              },
            ],
          },
          close: 'closed',
        },
      },
      closed: { type: 'final' },
    },
  }),
  replies: {
    reserve: ({ context, event }) => event.note ?? context.left,
    describe: () => 'x'.repeat(40_000),
    close: ({ value }) => value,
  },
  errors: { reserve: ({ context, value }) => ({ code: value === 'open' ? 'SOLD_OUT' : 'CLOSED', left: context.left }) },
});

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({
    types: { context: {} as { left: unknown }, events: {} as { type: 'place' | 'ship' } },
    actors: { reserve: task<unknown>() },
  }).createMachine({
    context: { left: null },
    initial: 'new',
    states: {
      new: { on: { place: 'reserving' } },
      reserving: {
        invoke: {
          src: 'reserve',
          onDone: { target: 'reserved', actions: assign({ left: ({ event }) => event.output }) },
        },
      },
      reserved: { on: { ship: 'shipping' } },
      shipping: { after: { 1000: 'shipped' } },
      shipped: { type: 'final' },
    },
    output: ({ context }) => ({ left: context.left }),
  }),
  effects: (world) => ({
    reserve: async (_, signal) => {
      await delay(world.clock, 500, signal);
      return (await world.actor(stock, 'a').request({ type: 'reserve', count: 1 })).reply;
    },
  }),
});

const reserve = (count = 1, note?: string) => ({ type: 'reserve', count, ...(note && { note }) }) as const;

/** On a broker, the requests come from a process that runs no actors. */
const deploy = async (kind: StorageKind) => {
  const deployment = createDeployment(kind);
  const children = (runsHere = true) => [keyed(stock, { runsHere }), keyed(order, { runsHere })];
  let owner = await deployment.start(children());
  const remote = kind === 'a broker' ? await deployment.start(children(false), { name: 'web' }) : undefined;
  const system = () => (remote ?? owner).system;
  const ref = (key = 'a') => system().actor(stock, key);
  const crash = async (): Promise<void> => {
    owner.kill();
    owner = await deployment.start(children());
    await deployment.clock.advance(takeoverMs);
  };
  return { ...deployment, system, ref, crash, logged: (action: string) => owner.logged(action) };
};

describe.each(storageKinds)('on %s', (kind) => {
  test('concurrent callers each get the reply and the view of their own event', async () => {
    const { ref, settle } = await deploy(kind);
    const ids = Array.from({ length: 40 }, (_, index) => (index < 20 ? undefined : `id-${index}`));
    const results = await settle(Promise.all(ids.map((id) => ref().request(reserve(), { id }))));
    expect(new Set(results.map(({ reply }) => reply)).size).toBe(40);
    for (const { reply, view } of results) expect(view?.context.left).toBe(reply);
    expect(new Set(results.map(({ view }) => view?.version)).size).toBe(40);
    expect(JSON.stringify(results[0])).toBe('{"outcome":"handled","reply":99}');
  });

  test('a retry gets the same reply or error after a crash, and another event with that id fails', async () => {
    const { ref, settle, crash } = await deploy(kind);
    const attempts = async () => [
      await settle(ref().request(reserve(10), { id: 'first' })),
      await settle(ref().request(reserve(95), { id: 'second' })),
    ];
    const original = await attempts();
    expect(original).toEqual([
      { outcome: 'handled', reply: 90 },
      { outcome: 'refused', error: { code: 'SOLD_OUT', left: 90 } },
    ]);
    for (let count = 0; count < 20; count++) await settle(ref().request(reserve(), { id: `later-${count}` }));
    await crash();
    expect(await attempts()).toEqual(original);
    const reordered = await settle(ref().request({ count: 10, type: 'reserve' }, { id: 'first' }));
    expect([reordered.reply, reordered.view?.context.left]).toEqual([90, 70]);
    expect(await settle(ref().request(reserve(11), { id: 'first' }))).toMatchObject({
      outcome: 'failed',
      reason: 'invalid',
      error: { code: 'REQUEST_ID_REUSED' },
    });
  });

  test('a thrown business error rolls the event back, and is neither a crash nor a dead letter', async () => {
    const { ref, settle, system, logged } = await deploy(kind);
    await settle(ref().send(reserve()));
    const result = await settle(ref().request({ type: 'recall' }));
    expect(result).toEqual({
      outcome: 'refused',
      error: { code: 'NOT_RECALLABLE', status: 409, message: 'too late', details: { days: 3 } },
    });
    expect([result.view?.context.left, (await settle(ref().snapshot())).context.left]).toEqual([99, 99]);
    expect([logged('actor_crashed'), (await settle(system().deadLettersOf(stock).list())).total]).toEqual([[], 0]);
  });

  test('an invalid event names its field, and a reply that is too large leaves the state unchanged', async () => {
    const { ref, settle } = await deploy(kind);
    const invalid = await settle(ref().request(reserve(-1)));
    expect(invalid).toMatchObject({ reason: 'invalid', error: { message: expect.stringContaining('count') } });
    const large = await settle(ref().request({ type: 'describe' }));
    expect([large.reason, large.error?.code]).toEqual(['crashed', 'RECORD_TOO_LARGE']);
    expect((await settle(ref().snapshot())).context.left).toBe(100);
  });

  test('a retry whose reply has been evicted is rejected instead of being handled again', async () => {
    const { ref, settle, crash } = await deploy(kind);
    const request = (id: string) => settle(ref().request(reserve(1, id.repeat(20_000)), { id }));
    await request('a');
    await request('b');
    await crash();
    await expect(request('a')).rejects.toMatchObject({ code: 'REPLY_EXPIRED' });
    expect((await request('b')).view?.context.left).toBe(98);
  });

  test('the event that finishes an actor gets its reply, and later ones get their error', async () => {
    const { ref, settle } = await deploy(kind);
    expect(await settle(ref().request({ type: 'close' }))).toEqual({ outcome: 'handled', reply: 'closed' });
    expect((await settle(ref().request(reserve()))).error?.code).toBe('CLOSED');
  });

  test('only the request that creates an actor sets its input', async () => {
    const { ref, settle, system, crash } = await deploy(kind);
    await settle(ref().snapshot());
    expect((await settle(ref().request(reserve(9), { input: 3 }))).error?.code).toBe('SOLD_OUT');
    expect(await settle(system().peek(stock, 'a'))).toBeUndefined();
    const results = await settle(Promise.all([5, 50].map((input) => ref().request(reserve(), { input }))));
    expect(results.map(({ reply }) => reply)).toEqual([4, 3]);
    await crash();
    expect((await settle(ref().snapshot())).context).toEqual({ left: 3, initial: 5 });
  });

  test('a request waits for a state or the output, while a task makes a request of its own', async () => {
    const { system, settle } = await deploy(kind);
    const ref = system().actor(order, '1');
    const early = await settle(ref.request({ type: 'place' }, { id: 'a', until: 'reserved', withinMs: 400 }));
    expect(early.outcome).toBe('unknown');
    const { view } = await settle(ref.request({ type: 'place' }, { id: 'a', until: 'reserved' }));
    expect(view?.context.left).toBe(99);
    expect((await settle(ref.request({ type: 'ship' }, { until: 'done' }))).view?.output).toEqual({ left: 99 });
    await expect(ref.request({ type: 'ship' }, { until: 'sent' as never })).rejects.toThrow("but is 'sent'");
  });

  test('the version grows with each state, and a restart does not change it', async () => {
    const { ref, settle, system, crash } = await deploy(kind);
    const first = (await settle(ref().request(reserve()))).view?.version ?? 0;
    expect((await settle(system().peek(stock, 'a')))?.version).toBe(first);
    await crash();
    expect((await settle(ref().snapshot())).version).toBe(first);
    expect((await settle(ref().request(reserve()))).view?.version).toBe(first + 1);
  });
});

test('replies stay with their requests when release 0.4 has added outcomes, and when old requests are dropped', () => {
  const sender = (number: number): string => syntheticSenderId('request', String(number));
  const table = new RequestTable();
  for (let number = 0; number < 1_100; number++)
    table.add(sender(number), true, { fingerprint: number, reply: new Uint8Array(40).fill(number) });
  const released = new RequestTable({ ...table.toInline(), details: undefined });
  released.add(sender(1_100), false);
  const reopened = new RequestTable({ ...table.toInline(), outcomes: released.toInline().outcomes });
  expect([1_100, 1_099, 300, 299, 100].map((number) => reopened.detailsOf(sender(number)))).toEqual([
    {},
    { fingerprint: 1_099, reply: new Uint8Array(40).fill(1_099) },
    { fingerprint: 300, reply: new Uint8Array(40).fill(300) },
    { fingerprint: 299, reply: expiredReply },
    {},
  ]);
  expect([1_100, 101, 100].map((number) => reopened.outcomeOf(sender(number)))).toEqual([false, true, undefined]);
});
