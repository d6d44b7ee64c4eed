import { describe, expect, test } from 'vitest';
import { createMachine, setup } from 'xstate';
import { z } from 'zod';
import { type ActorWorld, action, actor, defineActor, keyed, singleton, task } from '../../../../index.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

const machine = createMachine({
  initial: 'open',
  states: { open: { on: { close: 'closed' } }, late: { on: { early: 'open' } }, closed: { type: 'final' } },
  on: {
    add: { actions: () => {} },
    guarded: { guard: () => false },
    crash: {
      actions: () => {
        throw new Error('broken');
      },
    },
  },
});
const till = defineActor({ name: 'till', machine, durable: { version: 1 } });
const failure = (reason: string) => ({ code: 'SEND_FAILED', details: { reason } });

describe.each(storageKinds)('on %s', (kind) => {
  describe.each(['keyed actor', 'singleton'])('a send to a %s', (form) => {
    const isKeyed = form === 'keyed actor';
    const setUp = async (definition = till) => {
      const { start, settle, clock } = createDeployment(kind);
      const process = await start([isKeyed ? keyed(definition) : singleton(definition, { restart: 'transient' })]);
      const ref = process.system.actor(definition, isKeyed ? 'a' : undefined);
      return { ...process, clock, settle, ref, send: (type: string, data = {}) => settle(ref.send({ type, ...data })) };
    };

    test('resolves with false only if the event is declined', async () => {
      const { send, system, settle } = await setUp();
      expect([await send('add'), await send('unknown'), await send('guarded')]).toEqual([true, false, false]);
      expect(await send('close')).toBe(true);
      expect(await send('add')).toBe(false);
      expect((await settle(system.deadLettersOf(till).list())).letters).toEqual([]);
    });

    test('rejects if the event has failed, or the system has stopped', async () => {
      const { send, stop, ref, system, settle } = await setUp();
      await expect(send('add', { url: new URL('http://app') })).rejects.toMatchObject(failure('unsendable'));
      const listLetters = async () => (await system.deadLettersOf(till).list()).letters;
      const crash = Promise.resolve(ref.send({ type: 'crash' }));
      expect(await settle(crash.catch(listLetters))).toMatchObject([{ reason: 'crashed' }]);
      await expect(crash).rejects.toMatchObject(failure('crashed'));
      expect(await send('add')).toBe(true);
      await stop();
      await expect(ref.send({ type: 'add' })).rejects.toMatchObject(failure('stopped'));
    });

    // Vitest fails the run on an unhandled rejection.
    test('that nobody awaits fails without an unhandled rejection', async () => {
      const { ref, clock, system } = await setUp();
      void ref.send({ type: 'crash', callback: () => {} });
      await clock.advance(1_000);
      expect(system.deadLetters().letters).toHaveLength(1);
    });

    test('rejects if the event would be deferred only in memory', async () => {
      const accepts = z.object({ type: z.string() }).transform((event) => ({ ...event, url: new URL('http://app') }));
      const { send } = await setUp(defineActor({ ...till, accepts, defers: ['early'] }) as typeof till);
      await expect(send('early')).rejects.toMatchObject(failure('invalid'));
    });
  });

  test("a task's send to a singleton gets its outcome even if it follows an outbox event", async () => {
    const results: boolean[] = [];
    const cashier = defineActor({
      name: 'cashier',
      machine: setup({ actions: { add: action() }, actors: { book: task() } }).createMachine({
        entry: 'add',
        invoke: { src: 'book' },
      }),
      effects: (world) => ({
        add: () => void world.actor(till).send({ type: 'add' }),
        book: async () => results.push(await world.actor(till).send({ type: 'guarded' })),
      }),
      durable: { version: 1 },
      restore: { idempotent: true },
    });
    const { start, settle, clock } = createDeployment(kind);
    const { system } = await start([singleton(till), keyed(cashier)]);
    await settle(system.actor(till).snapshot());
    await settle(system.create(cashier, 'a'));
    await clock.advance(1_000);
    expect(results).toEqual([false]);
  });

  test('a task that awaits a failed send takes `onError`', async () => {
    const cashier = defineActor({
      name: 'cashier',
      machine: setup({ actors: { book: task() } }).createMachine({
        initial: 'booking',
        states: { booking: { invoke: { src: 'book', onDone: 'booked', onError: 'failed' } }, booked: {}, failed: {} },
      }),
      effects: (world) => ({ book: async () => world.actor(till, 'a').send({ type: 'crash' }) }),
      durable: { version: 1 },
      restore: { idempotent: [] },
    });
    const { start, settle, clock } = createDeployment(kind);
    const { system } = await start([keyed(till), keyed(cashier)]);
    await settle(system.create(cashier, 'a'));
    await clock.advance(1_000);
    expect((await settle(system.peek(cashier, 'a')))?.value).toBe('failed');
  });
});

test('a send to a keyed actor rejects if its sender has already exited', async () => {
  const worlds: ActorWorld[] = [];
  const effects = (world: ActorWorld) => {
    worlds.push(world);
    return {};
  };
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(till), actor(defineActor({ name: 'cashier', machine, effects }))]);
  await settle(system.terminateChild('cashier'));
  await expect(worlds[0]!.actor(till, 'a').send({ type: 'add' })).rejects.toMatchObject(failure('stopped'));
});

test('a wrong address throws, but a child that has been removed does not', async () => {
  const define = (name: string) => defineActor({ name, machine });
  const [plain, worker] = [define('plain'), define('worker')];
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(till), actor(plain), actor(worker), actor(worker, { name: 'second' })]);
  const event = { type: 'add' };
  expect(() => system.actor(till).send(event)).toThrow('specify a key');
  expect(() => system.actor(plain, 'a').send(event)).toThrow('wrap it in keyed()');
  expect(() => system.actor(define('absent')).send(event)).toThrow('`children`');
  expect(() => system.actor({ ...till, name: 'absent' }, 'a').send(event)).toThrow('`children`');
  await settle(system.terminateChild('second'));
  await system.deleteChild('second');
  expect(system.actor(worker, 'second').send(event)).toBe(false);
});
