/** When a keyed actor leaves memory, and that an eviction changes nothing but the number of loads. */
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, onTestFinished, test } from 'vitest';
import { assign, setup } from 'xstate';
import { type AnyDefinition, action, defineActor, delay, keyed, task } from '../../../../index.ts';
import { ActorRecord } from '../../../../runtime/durable/activation/actorRecord.ts';
import { budgetBytesOf } from '../../../../runtime/durable/keyed/memoryBudget.ts';
import { deadLetterLimits } from '../../../../storage/actorStorage.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const noBudget = 1;

const deploy = async (storage: StorageKind, residentBytesMax?: number) => {
  const deployment = createDeployment(storage);
  const { clock, settle, server } = deployment;
  server.shardCount = 1;
  const calls = { starts: 0, tasks: 0, ringTimes: [] as number[] };
  const ring = assign(({ context }) => {
    calls.ringTimes.push(clock.now());
    return { rings: context.rings + 1 };
  });
  const alarm: AnyDefinition = defineActor({
    name: 'alarm',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actors: { work: task() } }).createMachine({
      context: { rings: 0 },
      initial: 'idle',
      states: {
        idle: { on: { soon: 'soon', later: 'later', work: 'working' } },
        soon: { after: { 3000: { target: 'idle', actions: ring } } },
        later: { after: { 100000: { target: 'idle', actions: ring } } },
        working: { invoke: { src: 'work', onDone: 'idle', onError: 'idle' } },
      },
    } as never),
    effects: () => {
      calls.starts++;
      return { work: () => delay(clock, 20_000).then(() => calls.tasks++) };
    },
  } as never);
  const { system, metrics } = await deployment.start([keyed(alarm)], { residentBytesMax });
  const send = (type: string) => settle(system.actor(alarm, 'a').send({ type }));
  const residentCount = () => metrics.read().find(({ name }) => name === 'actors_resident')?.value;
  return { clock, calls, send, residentCount };
};

describe.each(storageKinds)('on %s', (storage) => {
  test('an actor that only its timer has woken leaves soon, and one with a caller stays', async () => {
    const { clock, calls, send, residentCount } = await deploy(storage);
    for (const round of [1, 2]) {
      await send('later');
      await clock.advance(20_000);
      expect(residentCount()).toBe(1);
      await clock.advance(82_000);
      expect([calls.ringTimes.length, residentCount()]).toEqual([round, 0]);
    }
  });

  test('an evicted actor is loaded once more for an imminent timer, which fires on time', async () => {
    const { clock, calls, send, residentCount } = await deploy(storage, noBudget);
    for (const round of [1, 2]) {
      await send('soon');
      const sentMs = clock.now();
      await clock.advance(1_000);
      expect(residentCount()).toBe(0);
      await clock.advance(3_000);
      expect(Math.abs((calls.ringTimes[round - 1] ?? 0) - sentMs - 3_000)).toBeLessThan(100);
      expect(calls.starts).toBe(2 * round);
    }
  });

  test('an actor with a running task is evicted only after the task', async () => {
    const { clock, calls, send, residentCount } = await deploy(storage, noBudget);
    for (const round of [1, 2]) {
      await send('work');
      await clock.advance(19_000);
      expect(residentCount()).toBe(1);
      await clock.advance(1_500);
      expect([calls.tasks, calls.starts, residentCount()]).toEqual([round, round, 0]);
    }
  });
});

const fillDeadLetterQueues = (): void => {
  const { countPerActor } = deadLetterLimits;
  Object.assign(deadLetterLimits, { countPerActor: 0 });
  onTestFinished(() => void Object.assign(deadLetterLimits, { countPerActor }));
};

test.each(storageKinds)(
  'an evicted actor whose dead letter is waiting fires its timer on time, on %s',
  async (kind) => {
    fillDeadLetterQueues();
    const { start, settle, clock } = createDeployment(kind);
    const order = defineActor({
      name: 'order',
      durable: { version: 1 },
      restore: { idempotent: [] },
      machine: setup({ actors: { charge: task() } }).createMachine({
        initial: 'paying',
        states: { paying: { invoke: { src: 'charge' }, after: { 3000: 'late' } }, late: {} },
      }),
      effects: () => ({ charge: () => Promise.reject(new Error('declined')) }),
    });
    const { system, metrics } = await start([keyed(order)], { residentBytesMax: noBudget });
    await settle(system.create(order, 'a'));
    await clock.advance(2_000);
    expect((await settle(system.deadLettersOf(order).list())).total).toBe(0);
    expect(metrics.read().find(({ name }) => name === 'actors_resident')?.value).toBe(0);
    await clock.advance(1_200);
    expect((await settle(system.peek(order, 'a')))?.value).toBe('late');
  },
);

test('an actor whose dead letter is waiting is evicted only after its outbox has been delivered', async () => {
  fillDeadLetterQueues();
  const { start, settle, clock, server } = createDeployment();
  server.shardCount = 1;
  const ledger = defineActor({
    name: 'ledger',
    durable: { version: 1 },
    machine: setup({}).createMachine({ initial: 'open', states: { open: { on: { book: 'booked' } }, booked: {} } }),
  });
  const order = defineActor({
    name: 'order',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actions: { book: action() }, actors: { charge: task() } }).createMachine({
      initial: 'open',
      on: { book: { actions: 'book' } },
      states: { open: { on: { pay: 'paying' } }, paying: { invoke: { src: 'charge' } } },
    }),
    effects: (world) => ({
      book: () => void world.actor(ledger, 'main').send({ type: 'book' }),
      charge: () => Promise.reject(new Error('declined')),
    }),
  });
  const children = [keyed(order), keyed(ledger, { runsHere: false })];
  const { system, metrics } = await start(children, { residentBytesMax: noBudget });
  const residentCount = () =>
    metrics.read().reduce((sum, { name, value }) => sum + (name === 'actors_resident' ? value : 0), 0);
  await settle(system.actor(order, 'a').send({ type: 'pay' }));
  await clock.advance(2_000);
  expect([(await settle(system.deadLettersOf(order).list())).total, residentCount()]).toEqual([0, 0]);
  // Loading the actor retries its dead letter, so only the second event finds that letter waiting.
  for (const _ of [1, 2]) {
    await settle(system.actor(order, 'a').send({ type: 'book' }));
    await clock.advance(300);
    expect(residentCount()).toBe(1);
  }
  await start([keyed(ledger)], { name: 'two' });
  await clock.advance(15_000);
  expect((await settle(system.peek(ledger, 'main')))?.value).toBe('booked');
});

const mebibyte = 2 ** 20;

test.each([
  ['a fifth of the heap', { heapMb: 4_000, totalMb: 64_000, nodeOptions: '' }, 800],
  ['a tenth of a small container', { heapMb: 4_000, totalMb: 500, nodeOptions: '' }, 50],
  ['without the young generation', { heapMb: 442, totalMb: 64_000, nodeOptions: '--max-old-space-size=250' }, 50],
  [
    'by the last flag',
    { heapMb: 442, totalMb: 64_000, nodeOptions: '--max-old-space-size=9 --max_old_space_size=250' },
    50,
  ],
  ['within the heap of a thread', { heapMb: 100, totalMb: 64_000, nodeOptions: '--max-old-space-size=250' }, 20],
])('the budget is %s', (_, { heapMb, totalMb, nodeOptions }, budgetMb) => {
  const limits = { heapBytes: heapMb * mebibyte, totalBytes: totalMb * mebibyte, nodeOptions };
  expect(budgetBytesOf(limits) / mebibyte).toBeCloseTo(budgetMb);
});

describe.each(storageKinds)('a finished actor on %s', (storage) => {
  const deployOrders = async (keepMs: number) => {
    const { start, settle, clock } = createDeployment(storage);
    const order = defineActor({
      name: 'order',
      durable: { version: 1 },
      machine: setup({}).createMachine({
        initial: 'open',
        states: { open: { on: { pay: 'paid' } }, paid: { type: 'final' } },
      }),
    });
    const { system, metrics } = await start([keyed(order, { keepMs })]);
    const ref = system.actor(order, 'a');
    return {
      clock,
      pay: (id: string) => settle(ref.request({ type: 'pay' }, { id, until: 'paid' })),
      storedKeys: async () => (await settle(system.keys(order))).actors,
      residentCount: () => metrics.read().find(({ name }) => name === 'actors_resident')?.value,
    };
  };
  const paid = { outcome: 'handled', view: { value: 'paid' } };

  test('leaves memory at once, still recognises a retry, and expires without another call', async () => {
    const { clock, pay, storedKeys, residentCount } = await deployOrders(100_000);
    for (const id of ['first', 'second']) {
      expect(await pay(id)).toMatchObject(paid);
      expect(residentCount()).toBe(0);
      if (id === 'first') expect(await pay(id)).toMatchObject(paid);
      await clock.advance(95_000);
      expect(await storedKeys()).toHaveLength(1);
      await clock.advance(10_000);
      expect(await storedKeys()).toEqual([]);
    }
  });

  test('stays in memory if it is about to expire', async () => {
    const { clock, pay, storedKeys, residentCount } = await deployOrders(5_000);
    expect(await pay('first')).toMatchObject(paid);
    expect(residentCount()).toBe(1);
    await clock.advance(6_000);
    expect(await storedKeys()).toEqual([]);
  });
});

test('a finished actor stays in memory while its outbox cannot be delivered', async () => {
  const { start, settle, clock } = createDeployment('a broker');
  const ledger = defineActor({ name: 'ledger', durable: { version: 1 }, machine: setup({}).createMachine({}) });
  const order = defineActor({
    name: 'order',
    durable: { version: 1 },
    machine: setup({ actions: { book: action() } }).createMachine({
      initial: 'open',
      states: { open: { on: { pay: { target: 'paid', actions: 'book' } } }, paid: { type: 'final' } },
    }),
    effects: (world) => ({ book: () => void world.actor(ledger, 'main').send({ type: 'book' }) }),
  });
  const { system, metrics } = await start([keyed(order), keyed(ledger, { runsHere: false })]);
  await settle(system.actor(order, 'a').send({ type: 'pay' }));
  await clock.advance(1_000);
  const gauges = metrics.read().filter(({ name }) => name === 'actors_resident');
  expect(gauges.map(({ value }) => value).sort()).toEqual([0, 1]);
});

test('a deleted actor whose activation continues does not retain its former record', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  const { start, settle } = createDeployment('a local store');
  const note = defineActor({
    name: 'note',
    durable: { version: 1 },
    machine: setup({}).createMachine({ on: { write: {} } }),
  });
  const { system } = await start([keyed(note)]);
  const deletedRecords: WeakRef<object>[] = [];
  const { createSuccessor } = ActorRecord.prototype;
  // A spy would itself retain the record.
  ActorRecord.prototype.createSuccessor = function (erases) {
    deletedRecords.push(new WeakRef(this));
    return createSuccessor.call(this, erases);
  };
  onTestFinished(() => {
    ActorRecord.prototype.createSuccessor = createSuccessor;
  });
  for (const _ of [1, 2]) {
    await settle(system.actor(note, 'a').send({ type: 'write' }));
    await settle(system.forget(note, 'a'));
  }
  await setImmediate();
  collectGarbage();
  expect(deletedRecords.map((record) => record.deref() === undefined)).toEqual([true, true]);
});
