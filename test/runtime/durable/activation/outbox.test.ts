/** The outbox and the idempotency keys of keyed actors when processes die, in virtual time. */

import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { AskTimeoutError } from '../../../../bus/errors.ts';
import {
  action,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
  task,
} from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { handled } from '../../../../runtime/core/messaging/envelope.ts';
import { HangWatchdog } from '../../../../runtime/durable/activation/hangWatch.ts';
import { PoisonMessageIsolator } from '../../../../runtime/durable/activation/quarantine.ts';
import { WaitMonitor } from '../../../../runtime/durable/activation/waitMonitor.ts';
import type { KeyedHost } from '../../../../runtime/durable/keyed/keyedActor.ts';
import { LocalActors } from '../../../../runtime/durable/keyed/localActors.ts';
import { KeyedRouter } from '../../../../runtime/durable/keyed/router.ts';
import { createLocalActorStorage } from '../../../../storage/embedded/actorStorage.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

/** Remembers the last numbers that it received, and counts those that arrived in sequence. */
const stock = defineActor({
  name: 'stock',
  durable: { version: 1 },
  machine: setup({
    types: {
      context: {} as { readonly got: readonly number[]; readonly inOrder: number },
      events: {} as { type: 'take'; number: number },
    },
    actions: {
      take: assign(({ context: { got, inOrder }, event: { number } }) => ({
        got: [...got.slice(-9), number],
        inOrder: inOrder + (number === (got.at(-1) ?? 0) + 1 ? 1 : 0),
      })),
    },
  }).createMachine({ context: { got: [], inOrder: 0 }, on: { take: { actions: 'take' } } }),
});

const mails: string[] = [];
const mail = defineJob({ name: 'mail', run: (to: string) => void mails.push(to) });

type Charge = (key: string) => Promise<void>;
let charge: Charge = async () => {};

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: ['charge'] },
  machine: setup({
    types: { events: {} as { type: 'pay' | 'fail' | 'order' | 'bill' | 'mail'; count: number } },
    actions: { tell: action<number>(), fail: action(), bill: action(), write: action() },
    actors: { charge: task() },
  }).createMachine({
    initial: 'open',
    on: {
      pay: { actions: { type: 'tell', params: ({ event }) => event.count } },
      fail: { actions: [{ type: 'tell', params: ({ event }) => event.count }, 'fail'] },
      bill: { actions: 'bill' },
      mail: { actions: 'write' },
      order: '.paying',
    },
    states: { open: {}, paying: { invoke: { src: 'charge', onDone: 'open' } } },
  }),
  effects: (world, key = '') => ({
    tell: (count) => {
      for (let number = 1; number <= count; number++) void world.actor(stock, key).send({ type: 'take', number });
      void world.actor('nobody').send({ type: 'take' });
    },
    fail: () => {
      throw new Error('no such article');
    },
    bill: () => world.idempotencyKey().then((key) => charge(key)),
    charge: async () => {
      const [key, again] = await Promise.all([world.idempotencyKey(), world.idempotencyKey()]);
      expect(again).toBe(key);
      await charge(key);
    },
    write: () =>
      void world
        .pool(mail)
        .run(`${key}@example.com`, { id: key })
        .catch(() => {}),
  }),
});

/** Sends an event when it starts and when it finishes. */
const guest = defineActor({
  name: 'guest',
  durable: { version: 1 },
  machine: setup({
    types: { events: {} as { type: 'leave' | 'end' | 'wave' } },
    actions: { tell: action() },
  }).createMachine({
    initial: 'here',
    entry: 'tell',
    on: { end: '.gone', wave: {} },
    states: {
      here: { on: { leave: 'leaving' } },
      leaving: { after: { 60000: 'gone' } },
      gone: { type: 'final', entry: 'tell' },
    },
  }),
  effects: (world, key = '') => ({ tell: () => void world.actor(stock, key).send({ type: 'take', number: 1 }) }),
});

const tree = defineSupervisor({
  name: 'shop',
  strategy: 'one_for_one',
  children: [
    keyed(order, { idleMs: 1_000 }),
    keyed(stock, { idleMs: 1_000 }),
    keyed(guest, { idleMs: 1_000 }),
    jobs(mail, { isolation: 'inline', keepMs: 1e9 }),
  ],
});

let lives = 0;
/** Starts a process, optionally on the store that an earlier one left behind. */
const open = async (image?: ReadonlyMap<string, Uint8Array>) => {
  const run = createVirtualWorld({ seed: ++lives });
  const store = createMemoryStore(image && { image });
  const starting = createSystem({ tree, world: { ...run.world, store }, attributeErrors: false });
  await run.clock.advance(10);
  const system = await starting;
  const soon = async <T>(result: T | Promise<T>): Promise<T> => {
    await run.clock.advance(100);
    return result;
  };
  return {
    run,
    store,
    system,
    soon,
    got: async (key = 'a') => (await soon(system.actor(stock, key).snapshot())).context.got,
  };
};

/**
 * Runs `use` repeatedly, killing the process before and after each of its writes, and passes each resulting store to
 * `check`.
 */
const killAtEachWrite = async (
  use: (program: Awaited<ReturnType<typeof open>>) => Promise<unknown>,
  check: (image: ReadonlyMap<string, Uint8Array>, wasAcknowledged: boolean) => Promise<void>,
): Promise<number> => {
  for (let last = 0; ; last++) {
    const program = await open();
    const { store, system, run } = program;
    const { putAll } = store;
    let left: ReadonlyMap<string, Uint8Array> | undefined;
    let wasAcknowledged = false;
    let writes = 0;
    store.putAll = (entries) => {
      if (left !== undefined) throw new Error('the process is dead');
      if (writes++ === last >> 1 && last % 2 === 0) {
        left = store.image();
        throw new Error('the process dies');
      }
      putAll.call(store, entries);
      if (writes > last >> 1) left = store.image();
    };
    void use(program).then(
      () => {
        wasAcknowledged = left === undefined;
      },
      () => {},
    );
    await run.clock.advance(1_000);
    const stopped = system.stop({ withinMs: 0 });
    await run.clock.advance(10);
    await stopped;
    if (left === undefined) return last;
    await check(left, wasAcknowledged);
  }
};

test('the events of an action arrive once and in order, whenever the process dies', async () => {
  const deaths = await killAtEachWrite(
    ({ system }) => Promise.resolve(wasHandled(system.actor(order, 'a').send({ type: 'pay', count: 3 }))),
    async (image, wasAcknowledged) => {
      const { run, got, system, soon } = await open(image);
      await run.clock.advance(2_000);
      const found = await got();
      expect(found.length === 0 && !wasAcknowledged ? [1, 2, 3] : found).toEqual([1, 2, 3]);
      expect(await soon(system.actor(order, 'a').send({ type: 'pay', count: 1 }))).toBe(true);
      expect(await got()).toEqual([...found, 1]);
    },
  );
  // There are three writes: the state with the outbox, the receiver's state, and the acknowledgement.
  expect(deaths).toBeGreaterThanOrEqual(6);
});

test('thousands of events from one action arrive, and the outbox is then empty', { tags: 'slow' }, async () => {
  const { run, store, system, soon } = await open();
  expect(await soon(system.actor(order, 'a').send({ type: 'pay', count: 2_000 }))).toBe(true);
  await run.clock.advance(2_000);
  expect((await soon(system.actor(stock, 'a').snapshot())).context.inOrder).toBe(2_000);
  await run.clock.advance(10_000);
  expect(store.keys('keyed-due.').map((key) => store.get(key))).toEqual([null]);
  expect(run.pending()).toBe(0);
});

test('a failed dispatch sends nothing, and an event to an unknown actor becomes a dead letter', async () => {
  const { system, soon, got } = await open();
  expect(await soon(wasHandled(system.actor(order, 'a').send({ type: 'fail', count: 2 })))).toBe(false);
  expect(await got()).toEqual([]);
  expect(system.deadLetters({ id: 'nobody' }).letters).toMatchObject([{ reason: 'stopped' }]);
});

test('the events of a deleted actor still arrive, and its record is then removed', async () => {
  const { run, store, system, soon, got } = await open();
  const ref = system.actor(order, 'a');
  const both = [ref.send({ type: 'pay', count: 2 }), system.forget(order, 'a')];
  expect(await soon(Promise.all(both))).toEqual([true, true]);
  await run.clock.advance(1_000);
  expect(await got()).toEqual([1, 2]);
  expect(store.keys('keyed.order')).toEqual([]);
});

test('an event from the initial state is sent once, however often the actor is created', async () => {
  const { run, system, soon, got } = await open();
  for (let time = 0; time < 3; time++) {
    await soon(system.create(guest, 'a'));
    await run.clock.advance(5_000);
  }
  expect(await got()).toEqual([1]);
});

test('outbox events wait while their receiver is stopped, and the timers of the sender keep running', async () => {
  const { run, system, soon, got } = await open();
  await soon(system.terminateChild('stock'));
  void system.actor(guest, 'a').send({ type: 'leave' });
  await run.clock.advance(61_000);
  expect((await soon(system.actor(guest, 'a').snapshot())).value).toBe('gone');
  await soon(system.restartChild('stock'));
  await run.clock.advance(5_000);
  expect(await got()).toEqual([1, 1]);
});

test('the events of other senders stay in order when one sender moves to another process', async () => {
  const { clock } = createVirtualWorld();
  let isMoved = false;
  const arrived: unknown[] = [];
  const sender = new KeyedRouter(
    'program',
    clock,
    async ({ events }) => {
      if (!isMoved) throw new AskTimeoutError('stock', 'keyed', 1);
      arrived.push(...events.map(({ number }) => number));
      return { outcomes: events.map(() => handled) };
    },
    () => {},
  );
  // The first event is sent alone, and the others in batches.
  for (let number = 0; number < 100; number++) {
    const event = { type: 'take', number };
    const moves = number === 1;
    const stored = {
      origin: { from: moves ? 'one' : 'other', number, isSettled: false },
      event,
      fence: undefined,
      get mayLeave() {
        return !(moves && isMoved);
      },
    };
    void sender.send('a', 'a', event, { stored });
  }
  await clock.advance(100);
  isMoved = true;
  await clock.advance(1_000);
  expect(arrived).toEqual([0, ...Array.from({ length: 98 }, (_, i) => i + 2)]);
});

test('an event sent on reaching the final state survives a crash later in the same batch', async () => {
  /**
   * Delivers a retried batch of two events. Returns the number of delivered outbox events, at the end and at each
   * write.
   */
  const live = async (image?: ReadonlyMap<string, Uint8Array>) => {
    const run = createVirtualWorld({ seed: ++lives });
    const store = createMemoryStore(image && { image });
    const { putAll } = store;
    const writes: { readonly disk: ReadonlyMap<string, Uint8Array>; readonly before: number }[] = [];
    let count = 0;
    store.putAll = (entries) => {
      putAll.call(store, entries);
      writes.push({ disk: store.image(), before: count });
    };
    const world = { ...run.world, store };
    const router = {
      idOf: (name: string) => `node/${name}`,
      idOfOwn: () => 'node/stock/a',
      send: () => false,
      lastingPlace: () => 'stock/a',
      bring: async (_: string, events: readonly unknown[]) => {
        count += events.length;
        return events.map(() => true);
      },
    };
    const host = {
      id: 'node/guest',
      name: 'guest',
      world,
      router,
      definition: anyDefinition(guest),
      settings: { idleMs: 1_000 },
      poisonIsolator: new PoisonMessageIsolator(world.clock),
      hangWatch: new HangWatchdog('node/guest'),
      watchers: { noteWrite: () => {} },
      deadLetters: { add: async () => {} },
      waits: new WaitMonitor(world, 'node/guest', 'guest'),
      senderStatusOf: () => 'done',
      reportUndelivered: () => {},
    };
    const reporter = { failed: () => {}, succeeded: () => {} };
    const actors = new LocalActors(host as unknown as KeyedHost, reporter);
    const storage = createLocalActorStorage({ ...world, name: 'guest', reporter });
    const placement = await storage.join({ ownsPartitions: true, version: 1, listener: actors });
    const batch = { sender: 's', number: 1, events: [{ type: 'end' }, { type: 'wave' }], isRepeated: true };
    void actors.serve(placement.owned('a')!, { ...batch, do: 'handle', token: 'a', key: 'a' });
    await run.clock.advance(100);
    return { writes, count };
  };
  const hasEnded = (disk: ReadonlyMap<string, Uint8Array>) =>
    Buffer.from(disk.get('keyed.guest.a') ?? []).includes('gone');
  const ended = (await live()).writes.filter(({ disk }) => hasEnded(disk));
  expect(ended.length).toBeGreaterThan(0);
  for (const { disk, before } of ended) expect(before + (await live(disk)).count).toBeGreaterThanOrEqual(2);
});

test('a durable job that an action submits runs once, whenever the process dies', async () => {
  await killAtEachWrite(
    ({ system }) => Promise.resolve(wasHandled(system.actor(order, 'ann').send({ type: 'mail', count: 0 }))),
    async (image, wasAcknowledged) => {
      const { run, system, soon } = await open(image);
      await run.clock.advance(2_000);
      const job = await soon(system.actor('node-1/mail/ann').snapshot());
      if (wasAcknowledged) expect(job.value).toBe('done');
      expect(system.deadLetters().letters).toEqual([]);
    },
  );
  expect(new Set(mails)).toEqual(new Set(['ann@example.com']));
});

test.each(['order', 'bill'] as const)('an effect that runs again gets the same idempotency key: %s', async (type) => {
  const keys: string[] = [];
  const first = await open();
  charge = async (key) => {
    keys.push(key);
    await new Promise(() => {});
  };
  void first.system.actor(order, 'a').send({ type, count: 0 });
  await first.run.clock.advance(100);
  expect(keys).toHaveLength(1);
  const second = await open(first.store.image());
  await second.run.clock.advance(100);
  if (type === 'order') expect(keys).toEqual([keys[0], keys[0]]);
  void second.system.actor(order, 'b').send({ type, count: 0 });
  await second.run.clock.advance(100);
  expect(new Set(keys).size).toBe(2);
});
