/** Keyed actors in one process, in virtual time. keyed.integration.test.ts covers several processes. */

import { beforeEach, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  type ActorSystem,
  action,
  actor,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  keyed,
  task,
  type VirtualWorld,
} from '../../../../index.ts';
import { keyOf, tokenOf } from '../../../../runtime/durable/record.ts';
import { wasHandled } from '../../../support/durable/sends.ts';
import { killedAtEachWrite } from '../../../support/faults/writes.ts';

/** The side effects of all orders, and the number of activations. */
let notes: string[] = [];
let starts = 0;
let pay = async (): Promise<void> => {};

const machine = setup({
  types: {
    context: {} as { readonly id: string; readonly sum: number },
    events: {} as { type: 'add'; amount: number } | { type: 'wait' | 'pay' | 'fail' | 'close' },
    input: {} as string,
  },
  actions: {
    add: assign({ sum: ({ context, event }) => context.sum + (event.type === 'add' ? event.amount : 0) }),
    note: action<string>(),
    fail: action(),
  },
  actors: { pay: task() },
  delays: { patience: 60_000 },
}).createMachine({
  context: ({ input }) => ({ id: input, sum: 0 }),
  initial: 'open',
  on: { fail: { actions: 'fail' }, close: '.closed' },
  states: {
    open: { on: { add: { actions: 'add' }, wait: 'waiting', pay: 'paying' } },
    waiting: { after: { patience: 'expired' } },
    paying: { invoke: { src: 'pay', onDone: 'open', onError: 'unpaid' } },
    expired: { entry: { type: 'note', params: ({ context }) => context.id } },
    unpaid: {},
    closed: { type: 'final' },
  },
});

const order = defineActor({
  name: 'order',
  machine,
  durable: { version: 1 },
  restore: { idempotent: [] },
  input: (_, key = '') => key,
  effects: () => {
    starts++;
    return {
      note: (text) => void notes.push(text),
      fail: () => {
        throw new Error('no such article');
      },
      pay: () => pay(),
    };
  },
});

const shop = defineSupervisor({
  name: 'shop',
  strategy: 'one_for_one',
  children: [keyed(order, { idleMs: 10_000 })],
});

let run: VirtualWorld;
let system: ActorSystem;
const open = async (): Promise<void> => {
  system = await createSystem({ tree: shop, world: run.world, attributeErrors: false });
};
/** Advances virtual time far enough for a commit. */
const soon = async <T>(result: T | Promise<T>): Promise<T> => {
  await run.clock.advance(20);
  return result;
};
const add = (key: string, amount: number) => soon(system.actor(order, key).send({ type: 'add', amount }));
const sumOf = async (key: string) => (await soon(system.actor(order, key).snapshot())).context.sum;

beforeEach(async () => {
  [notes, starts, pay] = [[], 0, async () => {}];
  run = createVirtualWorld();
  await open();
});

test('the first event activates an actor, and each key has its own', async () => {
  expect(await add('a', 1)).toBe(true);
  expect(await add('b', 2)).toBe(true);
  expect(await add('a', 4)).toBe(true);
  expect([await sumOf('a'), await sumOf('b')]).toEqual([5, 2]);
  expect(starts).toBe(2);
  expect(system.tree().children).toMatchObject([{ id: 'node-1/order', state: '2 awake' }]);
});

test('an idle actor is passivated, and resumes with its state', async () => {
  await add('a', 1);
  await run.clock.advance(11_000);
  expect(system.tree().children[0]?.state).toBe('0 awake');
  expect(run.pending()).toBe(0);
  await add('a', 2);
  expect([await sumOf('a'), starts]).toEqual([3, 2]);
});

test('timers fire while an actor is passivated, and after downtime', async () => {
  await soon(system.actor(order, 'a').send({ type: 'wait' }));
  await soon(system.actor(order, 'b').send({ type: 'wait' }));
  await run.clock.advance(50_000);
  expect([notes, system.tree().children[0]?.state]).toEqual([[], '0 awake']);
  await run.clock.advance(15_000);
  expect(notes).toEqual(['a', 'b']);

  await soon(system.actor(order, 'c').send({ type: 'wait' }));
  await soon(system.stop());
  await run.clock.advance(100_000);
  await open();
  await run.clock.advance(100);
  expect(notes).toEqual(['a', 'b', 'c']);
});

test('a passivated actor is activated shortly before its timer is due, and the timer fires on time', async () => {
  const dueMs = run.clock.now() + 60_000;
  await soon(system.actor(order, 'a').send({ type: 'wait' }));
  await run.clock.advance(dueMs - 1 - run.clock.now());
  expect([notes, starts, system.tree().children[0]?.state]).toEqual([[], 2, '1 awake']);
  await run.clock.advance(1);
  expect([notes, starts]).toEqual([['a'], 2]);
});

test('an actor whose timer is due within ten seconds is not passivated and reloaded', async () => {
  const dueMs = run.clock.now() + 60_000;
  await soon(system.actor(order, 'a').send({ type: 'wait' }));
  await run.clock.advance(dueMs - 19_000 - run.clock.now());
  await soon(system.actor(order, 'a').snapshot());
  await run.clock.advance(dueMs - run.clock.now());
  expect([notes, starts]).toEqual([['a'], 2]);
  await run.clock.advance(60_000);
  expect(system.tree().children[0]?.state).toBe('0 awake');
});

test('a running task prevents passivation, and is reported as interrupted after a restart', async () => {
  pay = () => new Promise(() => {});
  await soon(system.actor(order, 'a').send({ type: 'pay' }));
  await run.clock.advance(30_000);
  expect(system.tree().children[0]?.state).toBe('1 awake');
  const stopped = system.stop();
  await run.clock.advance(6_000);
  await stopped;
  await open();
  await run.clock.advance(100);
  expect((await soon(system.actor(order, 'a').snapshot())).value).toBe('unpaid');
});

test('an event that crashes the actor resolves with false, and the next event finds the previous state', async () => {
  await add('a', 1);
  expect(await soon(wasHandled(system.actor(order, 'a').send({ type: 'fail' })))).toBe(false);
  expect(await add('a', 2)).toBe(true);
  expect(await sumOf('a')).toBe(3);
  expect(system.deadLetters().letters).toMatchObject([
    { to: 'node-1/order', event: { type: 'fail' }, reason: 'crashed' },
  ]);
});

test('a finished actor keeps its final state until it is deleted', async () => {
  await add('a', 1);
  expect(await soon(system.actor(order, 'a').send({ type: 'close' }))).toBe(true);
  await run.clock.advance(20_000);
  expect(await add('a', 2)).toBe(false);
  expect(await soon(system.actor(order, 'a').snapshot())).toMatchObject({
    status: 'done',
    value: 'closed',
    context: { sum: 1 },
  });
  expect(await soon(system.forget(order, 'a'))).toBe(true);
  expect(await soon(system.forget(order, 'a'))).toBe(false);
  expect(await add('a', 2)).toBe(true);
  expect(await sumOf('a')).toBe(2);
});

test('a ref supports waitFor, subscribe and ask', async () => {
  const ref = system.actor(order, 'a');
  const seen: number[] = [];
  const stop = ref.subscribe(({ context }) => void seen.push(context.sum));
  const waited = ref.waitFor(({ context }) => context.sum === 3);
  await add('a', 1);
  await add('a', 2);
  expect((await waited).context.sum).toBe(3);
  expect(await soon(ref.ask({ type: 'add', amount: 4 }, ({ context }) => context.sum))).toBe(7);
  stop();
  await add('a', 1);
  expect(seen).toEqual([1, 3, 7]);
});

test('another actor can address a keyed actor by its definition and key', async () => {
  const clerk = defineActor({
    name: 'clerk',
    machine: setup({ actions: { pass: action() } }).createMachine({ on: { go: { actions: 'pass' } } }),
    effects: (world) => ({ pass: () => void world.actor(order, 'a b').send({ type: 'add', amount: 9 }) }),
  });
  await system.startChild('shop', actor(clerk));
  system.actor(clerk).send({ type: 'go' });
  await run.clock.advance(20);
  expect(await sumOf('a b')).toBe(9);
});

test('any string can be a key, and is preserved exactly', async () => {
  const keys = ['order_17', 'a:b', 'ann@example.com', 'Zoë / 北京 = *>', 'x'.repeat(128), '==', 'a=41', 'é', 'e\u0301'];
  for (const [i, key] of keys.entries()) await add(key, i);
  await run.clock.advance(20_000);
  for (const [i, key] of keys.entries()) {
    expect(await sumOf(key)).toBe(i);
    expect((await soon(system.actor(order, key).snapshot())).context.id).toBe(key);
  }
  expect(keys.filter((key) => key.length < 60).map((key) => keyOf(tokenOf('order', key)))).toEqual(
    keys.filter((key) => key.length < 60),
  );
  for (const key of ['', 'x'.repeat(129), '\ud800'])
    expect(() => system.actor(order, key)).toThrow('order: key must be a string of 1 to 128 characters');
});

test('concurrent events arrive in order, and each arrives once', async () => {
  const ref = system.actor(order, 'a');
  const sent = Array.from({ length: 1_000 }, (_, i) => ref.send({ type: 'add', amount: i }));
  await run.clock.advance(2_000);
  expect(new Set(await Promise.all(sent))).toEqual(new Set([true]));
  expect(await sumOf('a')).toBe(499_500);
});

test('an event is retried while the disk is full, and nothing acknowledged is lost', async () => {
  await add('a', 1);
  run.store.resize(10);
  const sent = system.actor(order, 'a').send({ type: 'add', amount: 2 });
  await run.clock.advance(3_000);
  run.store.resize(Number.POSITIVE_INFINITY);
  await run.clock.advance(3_000);
  expect([await sent, await sumOf('a')]).toEqual([true, 3]);
});

test('each acknowledged event is applied once, at whichever write the process is killed', async () => {
  const amounts = [1, 10, 100, 1_000];
  let acknowledged = 0;
  const live = async (next: VirtualWorld, isDead: () => boolean): Promise<void> => {
    [run, acknowledged] = [next, 0];
    await open();
    for (const amount of amounts) {
      const handled = Promise.resolve(system.actor(order, 'a').send({ type: 'add', amount }));
      void handled.then((isHandled) => (acknowledged += isHandled && !isDead() ? amount : 0));
      await run.clock.advance(20);
    }
  };
  const check = async (next: VirtualWorld): Promise<void> => {
    run = next;
    await open();
    const sum = await sumOf('a');
    // Each digit stands for one event. The event that was in flight may have been applied too.
    expect(String(sum)).toMatch(/^[01]+$/);
    expect([acknowledged, ...amounts.map((amount) => acknowledged + amount)]).toContain(sum);
  };
  expect(await killedAtEachWrite(live, check)).toBeGreaterThanOrEqual(amounts.length);
});

test('a definition whose actors could not be passivated is rejected', () => {
  const { durable: _, ...transient } = order;
  expect(() => keyed(transient)).toThrow('durable is missing');
  expect(() => keyed(order, { idleMs: 0 })).toThrow('idleMs must be a positive number');
  expect(() => keyed({ ...order, states: () => [] })).toThrow('states is not supported');
  expect(() => keyed({ ...order, name: 'o'.repeat(65) })).toThrow('at most 64 characters');
});
