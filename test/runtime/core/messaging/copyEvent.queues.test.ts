/** A queue holds a copy, so a caller may reuse its object, and no two receivers share one. */
import { describe, expect, test } from 'vitest';
import { createMachine, setup } from 'xstate';
import { actor, defineActor, defineJob, jobs, keyed, singleton, task, transfer } from '../../../../index.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

interface Batch {
  items: number[];
}

/** Makes three calls with one object, which it changes in between and afterwards. */
const callWithOneObject = <T>(call: (batch: Batch, index: number) => T): Promise<Awaited<T>[]> => {
  const batch: Batch = { items: [] };
  const results = [1, 2, 3].map((item) => {
    batch.items[0] = item;
    return call(batch, item);
  });
  batch.items[0] = -1;
  return Promise.all(results);
};

const createReceiver = () => {
  const received: number[] = [];
  const note = ({ event }: { event: object }) => void received.push(...(event as Batch).items);
  const machine = createMachine({
    initial: 'open',
    states: { open: { on: { add: { actions: note }, close: 'closed' } }, closed: { on: { open: 'open' } } },
  });
  return { received, receiver: defineActor({ name: 'receiver', machine, defers: ['add'], durable: { version: 1 } }) };
};

describe.each(storageKinds)('on %s', (kind) => {
  describe.each([
    ['plain', actor, undefined],
    ['singleton', singleton, undefined],
    ['keyed', keyed, 'A'],
  ] as const)('a %s actor', (_type, toChild, key) => {
    test('receives the events of another actor as they were sent', async () => {
      const { clock, settle, start } = createDeployment(kind);
      const { received, receiver } = createReceiver();
      const sendAll = () => void callWithOneObject((batch) => ref.send({ type: 'add', ...batch }));
      const sender = defineActor({ name: 'sender', machine: createMachine({ on: { go: { actions: sendAll } } }) });
      const { system } = await start([toChild(receiver), actor(sender)]);
      const ref = system.actor(receiver, key);
      await settle(system.actor(sender).send({ type: 'go' }));
      await clock.advance(1_000);
      expect(received).toEqual([1, 2, 3]);
    });

    test('replays deferred events as they were sent', async () => {
      const { clock, settle, start } = createDeployment(kind);
      const { received, receiver } = createReceiver();
      const ref = (await start([toChild(receiver)])).system.actor(receiver, key);
      await settle(ref.send({ type: 'close' }));
      await settle(callWithOneObject((batch) => ref.send({ type: 'add', ...batch })));
      await settle(ref.send({ type: 'open' }));
      await clock.advance(1_000);
      expect(received).toEqual([1, 2, 3]);
    });
  });

  test("a task's calls keep their values while their receivers are stopped", async () => {
    const { clock, settle, start } = createDeployment(kind);
    const { received, receiver } = createReceiver();
    const job = defineJob({ name: 'job', run: ({ items }: Batch) => void received.push(...items) });
    const caller = defineActor({
      name: 'caller',
      durable: { version: 1 },
      restore: { idempotent: true },
      machine: setup({ actors: { call: task() } }).createMachine({
        initial: 'idle',
        states: { idle: { on: { go: 'calling' } }, calling: { invoke: { src: 'call', onDone: 'idle' } } },
      }),
      effects: (world) => ({
        call: () =>
          Promise.all([
            callWithOneObject((batch) => world.actor(receiver, 'A').send({ type: 'add', ...batch })),
            callWithOneObject((batch) => world.actor(receiver, 'B').request({ type: 'add', ...batch })),
            callWithOneObject((batch) => world.pool(job).run(batch)),
            callWithOneObject((batch, index) => world.pool(job).submit(batch, { id: `job ${index}` })),
          ]),
      }),
    });
    const { system } = await start([
      keyed(receiver),
      jobs(job, { isolation: 'inline', keepMs: 60_000 }),
      keyed(caller),
    ]);
    for (const name of ['receiver', 'job']) await settle(system.terminateChild(name));
    await settle(system.actor(caller, 'A').send({ type: 'go' }));
    await clock.advance(1_000);
    for (const name of ['receiver', 'job']) await settle(system.restartChild(name));
    await clock.advance(10_000);
    expect(received.toSorted()).toEqual([1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3]);
  });
});

describe('an inline job', () => {
  const startPool = async <Input, Output>(run: (input: Input) => Output) => {
    const { settle, start } = createDeployment('a local store');
    const job = defineJob({ name: 'job', run: async (input: Input) => run(await input) });
    return { settle, pool: (await start([jobs(job, { isolation: 'inline', workers: 1 })])).system.pool(job) };
  };

  test('gets its input as it was, and cannot change it for its caller or another job', async () => {
    const { settle, pool } = await startPool(({ items }: Batch) => items.splice(0));
    expect(await settle(callWithOneObject((batch) => pool.run(batch)))).toEqual([[1], [2], [3]]);
    const batch = { items: [7] };
    expect([await settle(Promise.all([pool.run(batch), pool.run(batch)])), batch.items]).toEqual([[[7], [7]], [7]]);
  });

  test('shares only clients, shared memory and transferred values with its caller', async () => {
    const { settle, pool } = await startPool((input: Record<string, unknown>) => input);
    const input = {
      url: new URL('file:///a'),
      memory: new Uint8Array(new SharedArrayBuffer(1)),
      pixels: Float32Array.of(1),
    };
    const copy = await settle(pool.run(input));
    expect([copy, Object.entries(input).map(([name, value]) => copy[name] === value)]).toEqual([
      input,
      [true, true, false],
    ]);
    expect(await settle(pool.run(transfer(input, [])))).toBe(input);
  });
});
