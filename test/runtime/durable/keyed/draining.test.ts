/** Running tasks during a scale-up or a shutdown, in virtual time. */
import { expect, test } from 'vitest';
import { fromCallback, fromPromise, setup } from 'xstate';
import { action, checkTree, defineActor, defineJob, delay, jobs, keyed, singleton, task } from '../../../../index.ts';
import { createDeployment, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';

type Event = { type: 'pay'; ms: number } | { type: 'ping' | 'watch' | 'hang' };

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({
    types: { events: {} as Event },
    actors: {
      pay: task<void, number>(),
      watch: fromCallback(() => {}),
      hang: fromPromise(() => new Promise(() => {})),
    },
  }).createMachine({
    initial: 'open',
    on: { ping: {} },
    states: {
      open: { on: { pay: 'paying', watch: 'watching', hang: 'hanging' } },
      paying: {
        invoke: {
          src: 'pay',
          input: ({ event }) => (event.type === 'pay' ? event.ms : 0),
          onDone: 'paid',
          onError: 'failed',
        },
      },
      watching: { invoke: { src: 'watch' } },
      hanging: { invoke: { src: 'hang', onError: 'failed' } },
      paid: {},
      failed: {},
    },
  }),
  effects: ({ clock }) => ({ pay: (ms, signal) => delay(clock, ms, signal) }),
});

const keys = Array.from({ length: 64 }, (_, index) => `other-${index}`);

test.each(['joins', 'stops'])(
  'when a process %s, a slow task finishes and delays no other key',
  { tags: 'slow' },
  async (change) => {
    const { start, settle, clock } = createDeployment();
    const children = [keyed(order, { shutdown: 60_000 })];
    const web = await start([keyed(order, { runsHere: false })], { name: 'web' });
    const first = await start(children);
    const slow = Array.from({ length: 8 }, (_, index) => web.system.actor(order, `slow-${index}`));
    if (change === 'stops') await start(children, { name: 'two' });
    await clock.advance(takeoverMs);
    await settle(Promise.all(slow.map((ref) => ref.send({ type: 'pay', ms: 25_000 }))));
    const changed = change === 'stops' ? first.system.stop() : start(children, { name: 'two' });
    if (change === 'joins') await changed;
    await clock.advance(1_000);
    const options = { until: 'paid', withinMs: 2_000 } as const;
    const others = keys.map((key) => web.system.actor(order, key).request({ type: 'pay', ms: 100 }, options));
    expect(new Set((await settle(Promise.all(others))).map(({ outcome }) => outcome))).toEqual(new Set(['handled']));
    await clock.advance(30_000);
    await changed;
    expect((await settle(web.system.keys(order, { state: 'paid' }))).total).toBe(keys.length + slow.length);
  },
);

test('a rolling deploy under load fails no request and interrupts no task', { tags: 'slow' }, async () => {
  const { start, launch, settle, clock } = createDeployment();
  const running = [await start([keyed(order)], { name: 'old-1' }), await start([keyed(order)], { name: 'old-2' })];
  const results: Promise<unknown>[] = [];
  const load = async (ms: number): Promise<void> => {
    for (const endMs = clock.elapsed() + ms; clock.elapsed() < endMs; await clock.advance(20)) {
      const ref = running[results.length % running.length]?.system.actor(order, `key-${results.length}`);
      const result = ref?.request({ type: 'pay', ms: 800 }, { id: 'pay', until: ({ value }) => value !== 'paying' });
      results.push(Promise.resolve(result?.then(({ view }) => view?.value)));
    }
  };
  for (const name of ['new-1', 'new-2']) {
    const next = launch([keyed(order)], { name });
    await load(1_000);
    running.push({ ...next, system: await settle(next.starting) });
    void running.shift()?.system.stop();
    await load(3_000);
  }
  expect(new Set(await settle(Promise.all(results)))).toEqual(new Set(['paid']));
});

test.each(storageKinds)(
  'stop waits for tasks up to the shutdown time, but not for subscriptions, on %s',
  async (kind) => {
    const { start, settle, clock } = createDeployment(kind);
    const stopAfter = async (key: string, event: Event) => {
      const { system, stop, logged } = await start([keyed(order)]);
      await settle(system.actor(order, key).send(event));
      const beganMs = clock.elapsed();
      await stop();
      return [Math.round((clock.elapsed() - beganMs) / 1_000), logged('task_interrupted').length];
    };
    expect(await stopAfter('a', { type: 'watch' })).toEqual([0, 0]);
    expect(await stopAfter('b', { type: 'pay', ms: 2_000 })).toEqual([2, 0]);
    expect(await stopAfter('c', { type: 'hang' })).toEqual([4, 1]);
    const { system } = await start([keyed(order)]);
    const states = await settle(Promise.all(['b', 'c'].map((key) => system.actor(order, key).snapshot())));
    expect(states.map(({ value }) => value)).toEqual(['paid', 'failed']);
  },
);

test.each(storageKinds)('a singleton also finishes its task before it stops, on %s', async (kind) => {
  const stopAfter = async (event: Event) => {
    const { start, settle, clock } = createDeployment(kind);
    const { system, stop, logged } = await start([singleton(order)]);
    await settle(system.actor(order).send(event));
    await settle(system.actor(order).waitFor(({ value }) => value !== 'open'));
    const beganMs = clock.elapsed();
    await stop();
    const seconds = Math.round((clock.elapsed() - beganMs) / 1_000);
    const next = await start([singleton(order)]);
    await clock.advance(takeoverMs);
    return [seconds, logged('task_interrupted').length, (await settle(next.system.actor(order).snapshot())).value];
  };
  expect(await stopAfter({ type: 'watch' })).toEqual([0, 0, 'watching']);
  expect(await stopAfter({ type: 'pay', ms: 2_000 })).toEqual([2, 0, 'paid']);
  expect(await stopAfter({ type: 'hang' })).toEqual([4, 1, 'failed']);
});

test('a system is not ready while it drains', async () => {
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(order)]);
  await settle(system.actor(order, 'a').send({ type: 'pay', ms: 100 }));
  const stopped = system.stop();
  expect(checkTree(system.tree()).ready).toBe(false);
  await settle(stopped);
});

test('a drain accepts events that start tasks, and leaves those tasks to the successor', { tags: 'slow' }, async () => {
  const { start, settle, clock } = createDeployment();
  const first = await start([keyed(order)]);
  const { system } = await start([keyed(order)], { name: 'two' });
  await clock.advance(takeoverMs);
  const payAll = (prefix: string) =>
    Promise.all(keys.slice(0, 16).map((key) => system.actor(order, prefix + key).send({ type: 'pay', ms: 3_500 })));
  await settle(payAll('early-'));
  void first.system.stop();
  await clock.advance(1_000);
  const sentAtMs = clock.elapsed();
  await settle(payAll('late-'));
  expect(clock.elapsed() - sentAtMs).toBeLessThan(1_000);
  await clock.advance(10_000);
  expect((await settle(system.keys(order, { state: 'paid' }))).total).toBe(32);
});

const pack = defineJob({
  name: 'pack',
  run: async (key: string, signal, world) => {
    await delay(world.clock, 2_000, signal);
    await world.actor(`one/parcel/${key}`).send({ type: 'packed' });
  },
});

const parcel = defineActor({
  name: 'parcel',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({ actions: { submit: action() } }).createMachine({
    initial: 'open',
    states: {
      open: { on: { submit: { actions: 'submit' }, packed: 'packed' } },
      packed: {},
    },
  }),
  effects: (world, id) => ({
    submit: () => void world.pool(pack).submit(id, { id, delayMs: 100 }),
  }),
});

test('a drain starts a job whose reply event a request is waiting for', async () => {
  const { start, settle } = createDeployment('a local store');
  const { system, stop } = await start([keyed(parcel), jobs(pack, { isolation: 'inline', keepMs: 60_000 })]);
  const request = system.actor(parcel, 'a').request({ type: 'submit' }, { until: 'packed' });
  await stop();
  expect((await settle(request)).outcome).toBe('handled');
});
