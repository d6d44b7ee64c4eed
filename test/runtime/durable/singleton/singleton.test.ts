/** Singletons in virtual time, on a local store and on the in-memory broker. */

import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { action, defineActor, defineVerb, singleton } from '../../../../index.ts';
import { ActorStore } from '../../../../runtime/durable/activation/actorStore.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { Bucket } from '../../../../storage/distributed/bucket.ts';
import { decodeSingleton } from '../../../../storage/distributed/singleton/singletonRecord.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
import {
  createDeployment,
  type ProcessOptions,
  type StorageKind,
  storageKinds,
  takeoverMs,
} from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const machine = setup({
  types: { context: {} as { readonly sum: number }, events: {} as { type: 'add' } },
  actions: { add: assign({ sum: ({ context }) => context.sum + 1 }) },
}).createMachine({ context: { sum: 0 }, on: { add: { actions: 'add' } } });
const clerk = defineActor({ name: 'clerk', machine, durable: { version: 1 } });
const bucket = 'isochron-local-actors';

test('without NATS, a singleton runs in the only process and commits each event to its store at once', async () => {
  const { system, store } = await createDeployment('a local store').start([singleton(clerk)]);
  expect(system.actor(clerk).send({ type: 'add' })).toBe(true);
  expect(store.get('actor.one/clerk')).toMatchObject({ state: { context: { sum: 1 } } });
  expect((await system.actor(clerk).snapshot()).context).toEqual({ sum: 1 });
});

test('a singleton that finishes during its start needs no time to pass', async () => {
  const machine = setup({}).createMachine({ initial: 'done', states: { done: { type: 'final' } } });
  const once = defineActor({ name: 'once', machine, durable: { version: 1 } });
  const system = await createDeployment('a local store').launch([singleton(once, { restart: 'transient' })]).starting;
  expect((await system.actor(once).snapshot()).status).toBe('done');
});

test('a singleton must be durable and have valid options', () => {
  const { durable: _, ...transient } = clerk;
  expect(() => singleton(transient)).toThrow('durable is missing: the next process resumes from the stored state');
  expect(() => singleton(clerk, { isolation: 'thread' })).toThrow('module is missing');
  expect(() => singleton(clerk, { capacity: 0 })).toThrow('capacity must be a whole number, 1 or more');
});

test('the state of a singleton has the same key in every process', () => {
  const one = new ActorStore('one/clerk', new Map(), () => {});
  one.put('actor.one/clerk', { version: 1 });
  one.putAll({ 'actor.one/clerk.rejected': 2, own: 3 });
  const two = new ActorStore('two/clerk', one.encodeEntries(), () => {});
  expect(two.get('actor.two/clerk')).toEqual({ version: 1 });
  expect(two.keys('')).toEqual(['actor.two/clerk', 'actor.two/clerk.rejected', 'own']);
});

test('a send that has timed out is dropped if it arrives after a later one', async () => {
  const { start, settle, clock } = createDeployment();
  const { system, broker } = await start([singleton(clerk)]);
  const ref = system.actor(clerk);
  await settle(ref.send({ type: 'add' }));
  const arrivalMs = 30_000;
  broker.appendsHeldUntilMs = clock.elapsed() + arrivalMs;
  expect(await settle(wasHandled(ref.send({ type: 'add' })))).toBe(false);
  broker.appendsHeldUntilMs = 0;
  expect(await settle(ref.send({ type: 'add' }))).toBe(true);
  await clock.advance(2 * arrivalMs);
  expect((await settle(ref.snapshot())).context.sum).toBe(2);
});

describe('identity', () => {
  /** Starts a process, adds one, stops the process, and returns the sum. */
  const adder = (deployment = createDeployment(), definition = clerk) => {
    const { start, settle, clock } = deployment;
    return async (options?: ProcessOptions): Promise<number> => {
      const { system, stop } = await start([singleton(definition)], options);
      await settle(system.actor(definition).send({ type: 'add' }));
      await clock.advance(1_000);
      const { context } = await settle(system.actor(definition).snapshot());
      await stop();
      return context.sum;
    };
  };

  test.each(storageKinds)('a name may contain a colon, on %s', async (kind) => {
    const add = adder(createDeployment(kind), { ...clerk, name: 'billing:clerk' });
    expect([await add(), await add()]).toEqual([1, 2]);
  });

  test('all trees share a singleton, unless they have different namespaces', async () => {
    const add = adder();
    expect([await add({ tree: 'shop', namespace: '' }), await add({ tree: 'books', namespace: '' })]).toEqual([1, 2]);
    expect([await add({ namespace: 'a' }), await add({ namespace: 'b' }), await add({ namespace: 'a' })]).toEqual([
      1, 1, 2,
    ]);
    expect(await add({ namespace: '' })).toBe(3);
  });

  test('the first namespace that finds state from version 0.4 adopts it', async () => {
    const deployment = createDeployment();
    const add = adder(deployment);
    await add();
    // Version 0.4 stored the same keys, except for this one.
    const keys = deployment.server.log(`KV_${bucket}`);
    expect(keys.remove(keys.last(`$KV.${bucket}.clerk.namespace`)?.seq ?? 0)).toBe(true);
    expect([await add({ namespace: 'a' }), await add({ namespace: 'b' }), await add({ namespace: 'a' })]).toEqual([
      2, 1, 3,
    ]);
  });
});

/** A singleton that records each action it begins. The action `bad` kills its process. */
const deployWorker = (kind?: StorageKind) => {
  const deployment = createDeployment(kind);
  const begun: string[] = [];
  const count = defineVerb<unknown, number>('clerk.count');
  const define = (process: () => { kill(): void; isDead(): boolean }) =>
    defineActor({
      name: 'clerk',
      durable: { version: 1 },
      effects: ({ store }) => ({
        begin: (what: string) => {
          if (process().isDead()) return;
          begun.push(what);
          if (what === 'bad') process().kill();
          if (what === 'broken') throw new Error('a bug');
          if (what === 'large') for (const part of ['a', 'b']) store.put(part, new Uint8Array(600_000));
        },
      }),
      machine: setup({
        types: {
          context: {} as { readonly done: readonly string[] },
          events: {} as { type: 'do' | 'wait'; what: string },
        },
        actions: {
          begin: action<string>(),
          note: assign({ done: ({ context, event }) => [...context.done, event.what] }),
        },
      }).createMachine({
        context: { done: [] },
        initial: 'idle',
        on: { do: { actions: [{ type: 'begin', params: ({ event }) => event.what }, 'note'] }, wait: '.waiting' },
        states: {
          idle: {},
          waiting: { after: { 5000: { target: 'idle', actions: { type: 'begin', params: 'rung' } } } },
        },
      }),
      restore: { delays: { 5000: 'deadline' } },
      serves: ({ answer }) => [
        answer(count, {
          event: () => ({ type: 'do', what: 'asked' }),
          reply: ({ context }) => context.done.length,
          withinMs: 10_000,
        }),
      ],
    });
  const start = async (options?: ProcessOptions, runMs = takeoverMs) => {
    const worker = define(() => process);
    const process: ReturnType<typeof deployment.launch> = deployment.launch([singleton(worker)], options);
    const system = await deployment.settle(process.starting);
    await deployment.clock.advance(runMs);
    const deadLetters = async () => (await deployment.settle(system.deadLettersOf(worker).list())).letters;
    return { ...process, system, ref: system.actor(worker), deadLetters };
  };
  const broker = deployment.connect();
  /** Appends events to the inbox, as another process would. */
  const enqueue = async (names: readonly string[], id?: string) => {
    const inbox = broker.stream('isochron-local-actor-clerk');
    const append = (what: string) =>
      inbox.append(
        { subject: 'iso.v1.local.actor.clerk', data: encodeEntry('', 'event', { type: 'do', what }) },
        id === undefined ? {} : { id },
      );
    await deployment.settle(Promise.all(names.map(append)));
  };
  const record = async () => decodeSingleton(await deployment.settle(new Bucket(broker, bucket).get('clerk.state')));
  return { ...deployment, start, begun, enqueue, record };
};

test.each(storageKinds)(
  'an event that crashes the actor is stored as a dead letter and not repeated, on %s',
  async (kind) => {
    const { start, begun, settle, clock } = deployWorker(kind);
    const first = await start();
    await settle(wasHandled(first.ref.send({ type: 'do', what: 'broken' })));
    await clock.advance(takeoverMs);
    await first.stop();
    const { deadLetters, system, ref } = await start();
    const letters = await deadLetters();
    expect(letters).toMatchObject([{ event: { what: 'broken' }, reason: 'crashed', error: 'a bug' }]);
    const resent = system
      .deadLettersOf(clerk)
      .resend(letters[0]?.number ?? 0, (event) => ({ ...event, what: 'fixed' }));
    expect(await settle(resent)).toEqual({ outcome: 'handled' });
    await clock.advance(100);
    expect([begun, await deadLetters()]).toEqual([['broken', 'fixed'], []]);
    expect((await settle(ref.snapshot())).context.done).toEqual(['fixed']);
  },
);

describe('on a broker', () => {
  test.each([
    ['after another event', ['good']],
    ['as the first event', []],
  ])('an event that kills three processes %s is quarantined, and the next one is handled', async (_, before) => {
    const { start, begun, enqueue, clock } = deployWorker();
    await start();
    await enqueue([...before, 'bad', 'next']);
    await clock.advance(100);
    for (let life = 1; life < 3; life++) await start();
    expect(begun).toEqual([...before, 'bad', 'bad', 'bad']);
    const { deadLetters } = await start();
    expect(await deadLetters()).toMatchObject([{ event: { what: 'bad' }, reason: 'deadly' }]);
    expect(begun).toEqual([...before, 'bad', 'bad', 'bad', 'next']);
  });

  test('an outbox event that is sent again is handled once, even by the next process', async () => {
    const { start, begun, enqueue, clock } = deployWorker();
    // The inbox itself deduplicates for two minutes.
    const deduplicationMs = 121_000;
    const first = await start();
    await enqueue(['first'], 'a.1');
    await clock.advance(deduplicationMs);
    await enqueue(['first'], 'a.1');
    await enqueue(['second'], 'a.2');
    await clock.advance(100);
    first.kill();
    await clock.advance(deduplicationMs);
    for (const [index, what] of ['first', 'second', 'third'].entries()) await enqueue([what], `a.${index + 1}`);
    await start();
    expect(begun).toEqual(['first', 'second', 'third']);
  });

  test('whenever a process stops during its start, a queued event runs once and leaves no crash mark', {
    tags: 'slow',
  }, async () => {
    const leftForNext: boolean[] = [];
    for (let runMs = 0; runMs <= 40; runMs++) {
      const { start, begun, enqueue, record, clock } = deployWorker();
      // After a crash, the first event is marked before its dispatch.
      (await start({}, 100)).kill();
      await enqueue(['first']);
      const { stop, logged } = await start({}, 0);
      while (logged('singleton_taken').length === 0) await clock.advance(1);
      await clock.advance(runMs);
      await stop();
      leftForNext.push(begun.length === 0);
      expect((await record())?.handled).toBe(begun.length);
      await start();
      expect(begun).toEqual(['first']);
      expect(Object.keys((await record())?.entries ?? {})).toEqual(['actor.clerk']);
    }
    expect(new Set(leftForNext)).toEqual(new Set([true, false]));
  });

  test('a process that was paused for longer than its lease begins no event', async () => {
    const { start, begun, enqueue, clock } = deployWorker();
    const paused = await start();
    await start({ name: 'two' });
    paused.clock.stall(2 * takeoverMs);
    await enqueue(['first']);
    await clock.advance(3 * takeoverMs);
    expect([begun, paused.logged('singleton_lost').length]).toEqual([['first'], 1]);
  });

  test('a delay that began on a clock that is a day ahead takes no longer in the next process', async () => {
    const { start, begun, settle, clock } = deployWorker();
    const ahead = await start({ clockErrorMs: 86_400_000 });
    await settle(ahead.ref.send({ type: 'wait', what: '' }));
    await clock.advance(100);
    await ahead.stop();
    await start({}, 1_000);
    expect(begun).toEqual([]);
    await clock.advance(5_000);
    expect(begun).toEqual(['rung']);
  });

  test('an event that makes the record too large crashes the actor, and the earlier state stays', async () => {
    const { start, begun, enqueue, record, settle, clock } = deployWorker();
    const { deadLetters, ref, logged } = await start();
    await enqueue(['good', 'large']);
    await clock.advance(takeoverMs);
    expect(logged('unit_exited')).toHaveLength(1);
    expect(await deadLetters()).toMatchObject([{ event: { what: 'large' }, reason: 'crashed' }]);
    expect([begun, (await settle(ref.snapshot())).context.done]).toEqual([['good', 'large'], ['good']]);
    const { handled, entries = {} } = (await record()) ?? {};
    expect([handled, Object.keys(entries)]).toEqual([2, ['actor.clerk', 'a', 'singleton.failed']]);
  });

  test('an RPC caller gets its reply only once the state behind it is committed', async () => {
    const { start, clock } = deployWorker();
    const { broker, hub } = await start();
    const bus = hub.connect({ cluster: 'local', node: 'caller', clock, random: createSeededRandom(1) });
    await clock.advance(10);
    broker.link = 'down';
    let reply: unknown;
    void bus.ask('one', 'clerk.count', {}, { timeoutMs: 30_000 }).then((answer) => {
      reply = answer;
    });
    await clock.advance(300);
    expect(reply).toBe(undefined);
    broker.link = 'majority';
    await clock.advance(5_000);
    expect(reply).toBe(1);
  });
});
