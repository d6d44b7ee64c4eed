/** Dead letters, waits and subscriptions belong to one life of a key, in the actor's own process and in any other. */
import { describe, expect, test } from 'vitest';
import { assign, createMachine, emit } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { decodeRecord, encodeRecord } from '../../../../runtime/durable/record.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { createDeployment, type StorageKind } from '../../../support/durable/deployment.ts';

const keepMs = 2_000;
const hourMs = 3_600_000;
const checkIn = (guest: string) => ({ type: 'checkIn', guest });
const checkOut = { type: 'checkOut' };

const stay = defineActor({
  name: 'stay',
  durable: { version: 1 },
  machine: createMachine({
    context: { guest: '', credit: 0 },
    initial: 'free',
    on: {
      ring: { actions: emit({ type: 'rang' }) },
      credit: {
        actions: assign(({ context, event }) => {
          if (event.isBroken) throw new Error('a bug in the handler');
          return { credit: context.credit + 1 };
        }),
      },
    },
    states: {
      free: { on: { checkIn: { target: 'taken', actions: assign(({ event }) => ({ guest: event.guest })) } } },
      taken: { on: { checkOut: 'over' } },
      over: { type: 'final' },
    },
  }),
});

const open = async (kind: StorageKind, isRemote = false) => {
  const deployment = createDeployment(kind);
  const { start, settle, clock, server } = deployment;
  server.shardCount = 1;
  const children = () => [keyed(stay, { keepMs, idleMs: 500 })];
  const owner = await start(children());
  const caller = isRemote ? await start([keyed(stay, { keepMs, runsHere: false })], { name: 'two' }) : owner;
  const { system } = caller;
  const ref = system.actor(stay, 'room');
  const send = async (...events: { type: string }[]) => {
    for (const event of events) await settle(ref.send(event));
  };
  const expire = async () => {
    await send(checkOut);
    await clock.advance(20_000);
    expect(await settle(system.peek(stay, 'room'))).toBeUndefined();
  };
  return {
    ...deployment,
    ...caller,
    clock,
    children,
    ref,
    send,
    expire,
    forget: () => settle(system.forget(stay, 'room')),
    failCredit: () => settle(ref.request({ type: 'credit', isBroken: true })),
    resendAll: () => settle(system.deadLettersOf(stay).resendAll({ mend: ({ type }) => ({ type }) })),
    context: async () => (await settle(ref.snapshot())).context,
  };
};

describe.each([
  ['a local store', false],
  ['a broker', false],
  ['a broker', true],
] as const)('on %s, from another process: %s', (kind, isRemote) => {
  test('a dead letter is refused by a later actor with its key', async () => {
    const { send, failCredit, expire, resendAll, context } = await open(kind, isRemote);
    await send(checkIn('first'));
    await failCredit();
    await expire();
    await send(checkIn('second'));
    expect(await resendAll()).toEqual({ handled: 0, left: 1 });
    expect(await context()).toEqual({ guest: 'second', credit: 0 });
  });

  test('all dead letters of an expired actor reach the actor that the first one starts', async () => {
    const { send, failCredit, expire, resendAll, context } = await open(kind, isRemote);
    await send(checkIn('first'));
    await failCredit();
    await failCredit();
    await expire();
    expect(await resendAll()).toEqual({ handled: 2, left: 0 });
    expect(await context()).toEqual({ guest: '', credit: 2 });
  });

  test('a resend that fails again does not give its life to the next actor', async () => {
    const { system, settle, send, failCredit, expire, resendAll } = await open(kind, isRemote);
    await send(checkIn('first'));
    await failCredit();
    await expire();
    await settle(system.deadLettersOf(stay).resendAll());
    await send(checkIn('second'));
    expect(await resendAll()).toEqual({ handled: 0, left: 1 });
  });

  test.each([
    ['the next actor accepts', false, { handled: 1, left: 0 }],
    ['the actor after the next one refuses', true, { handled: 0, left: 1 }],
  ])('%s the dead letter of an absent actor', async (_, isReused, expected) => {
    const { clock, send, failCredit, expire, resendAll } = await open(kind, isRemote);
    await failCredit();
    // A record without an actor would otherwise be deleted by now.
    await clock.advance(90_000);
    await send(checkIn('first'));
    if (isReused) await expire().then(() => send(checkIn('second')));
    expect(await resendAll()).toEqual(expected);
  });

  test.each([false, true])('waits end when their actor is deleted (key reused at once: %s)', async (isReused) => {
    const { system, settle, clock, ref } = await open(kind, isRemote);
    const options = { withinMs: hourMs };
    const request = ref.request(checkIn('first'), { until: 'done', ...options });
    await clock.advance(500);
    const waits = Promise.allSettled([
      ref.waitFor((view) => !view.matches('taken'), options),
      ref.ask({ type: 'credit' }, (view) => (view.matches('taken') ? undefined : view), options),
    ]);
    await clock.advance(500);
    const deletedMs = clock.elapsed();
    const deletion = system.forget(stay, 'room');
    if (isReused) await settle(Promise.all([deletion, ref.send(checkIn('second')), ref.send(checkOut)]));
    const { outcome, view } = await settle(request);
    expect([outcome, view?.context.guest]).toEqual(['unknown', 'first']);
    const ended = { status: 'rejected', reason: { code: 'ACTOR_ENDED' } };
    expect(await settle(waits)).toMatchObject([ended, ended]);
    expect(clock.elapsed() - deletedMs).toBeLessThan(1_000);
  });

  test('a deletion does not overtake a wait that began just before it', async () => {
    const { system, settle, ref, send } = await open(kind, isRemote);
    await send(checkIn('first'));
    const waits = Promise.allSettled([ref.waitFor(({ context }) => context.guest === 'second')]);
    await settle(system.forget(stay, 'room'));
    await send(checkIn('second'));
    expect(await settle(waits)).toMatchObject([{ reason: { code: 'ACTOR_ENDED' } }]);
  });

  test('the id of a request that an absent actor has refused counts as new', async () => {
    const { settle, ref, send } = await open(kind, isRemote);
    const request = async () => (await settle(ref.request(checkOut, { id: 'leave' }))).outcome;
    expect(await request()).toBe('refused');
    await send(checkIn('first'));
    expect(await request()).toBe('handled');
  });

  test('a wait for an absent actor belongs to its next life', async () => {
    const { settle, clock, ref, send, forget } = await open(kind, isRemote);
    await send(checkIn('first'));
    await forget();
    const waits = Promise.allSettled([
      ref.waitFor((view) => view.matches('taken'), { withinMs: hourMs }).then(({ context }) => context.guest),
      ref.waitFor((view) => view.matches('over'), { withinMs: hourMs }),
    ]);
    await clock.advance(25_000);
    await send(checkIn('second'));
    await clock.advance(500);
    await forget();
    await send(checkIn('third'), checkOut);
    expect(await settle(waits)).toMatchObject([{ value: 'second' }, { reason: { code: 'ACTOR_ENDED' } }]);
  });

  test('a subscriber is told once of each deletion and expiry, and of nothing else', async () => {
    const { system, settle, clock, ref, send, forget, expire } = await open(kind, isRemote);
    const seen: string[] = [];
    await send(checkIn('first'));
    ref.subscribe(
      ({ context }) => context.guest === seen.at(-1) || seen.push(context.guest),
      () => seen.push('deleted'),
    );
    await forget();
    await clock.advance(500);
    expect(seen.splice(0).filter((text) => text !== 'first')).toEqual(['deleted']);
    await send(checkOut);
    await forget();
    await clock.advance(25_000);
    await send(checkIn('second'));
    await clock.advance(500);
    await settle(Promise.all([system.forget(stay, 'room'), ref.send(checkIn('third'))]));
    await clock.advance(500);
    await expire();
    expect(seen).toEqual(['second', 'deleted', 'third', 'deleted']);
  });

  test('a listener that throws or rejects stays subscribed', async () => {
    const { clock, ref, send, logged } = await open(kind, isRemote);
    let callCount = 0;
    ref.on('rang', async () => {
      throw new Error(`the failure ${++callCount}`);
    });
    await send({ type: 'ring' }, { type: 'ring' }, { type: 'ring' });
    await clock.advance(500);
    expect([callCount, logged('observer_failed').length]).toEqual([3, 3]);
  });

  test('no view shows the life', async () => {
    const { system, settle, ref } = await open(kind, isRemote);
    const { view } = await settle(ref.request(checkIn('first')));
    for (const shown of [view, await settle(ref.snapshot()), await settle(system.peek(stay, 'room'))])
      expect(Reflect.ownKeys({ ...shown }).toSorted()).toEqual([
        'context',
        'error',
        'status',
        'tags',
        'value',
        'version',
      ]);
  });
});

describe('an actor whose record release 0.11 has written', () => {
  /** Restarts the process, and drops the life from the stored record meanwhile, as that release does. */
  const dropLife = async ({ stop, start, children, store }: Awaited<ReturnType<typeof open>>) => {
    await stop();
    const copy = createMemoryStore({ image: store.image() });
    const key = copy.keys('').find((name) => name.endsWith('.room') && name.startsWith('keyed.')) as string;
    copy.put(key, encodeRecord({ ...decodeRecord(copy.get(key) as Uint8Array), life: undefined }));
    return (await start(children(), { store: copy })).system;
  };

  test('accepts the dead letters from before, and its own do not reach a later actor', async () => {
    const process = await open('a local store');
    const { settle, clock } = process;
    await process.send(checkIn('first'));
    await process.failCredit();
    const system = await dropLife(process);
    const ref = system.actor(stay, 'room');
    const resendAll = () => settle(system.deadLettersOf(stay).resendAll({ mend: ({ type }) => ({ type }) }));
    expect(await resendAll()).toEqual({ handled: 1, left: 0 });
    await settle(ref.request({ type: 'credit', isBroken: true }));
    await settle(ref.send(checkOut));
    await clock.advance(20_000);
    await settle(ref.send(checkIn('second')));
    expect(await resendAll()).toEqual({ handled: 0, left: 1 });
  });
});

test('the record that reserves a life is deleted after its dead letters', async () => {
  const { system, settle, clock, store, failCredit } = await open('a local store');
  const countRecords = () => store.keys('keyed.').filter((key) => key.endsWith('.room')).length;
  await failCredit();
  await clock.advance(2 * hourMs);
  expect(countRecords()).toBe(1);
  await settle(system.deadLettersOf(stay).remove(1));
  await clock.advance(2 * hourMs);
  expect(countRecords()).toBe(0);
});
