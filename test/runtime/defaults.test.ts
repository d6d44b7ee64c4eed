/**
 * Runs each rule about defaults for every kind of durable actor and for jobs, on both stores. No definition here sets an
 * option that the rule is about, because a rule that only one kind follows is the fault that this table looks for.
 */
import { describe, expect, test } from 'vitest';
import { type AnyStateMachine, assign, createMachine, enqueueActions, fromPromise, not } from 'xstate';
import {
  type ActorSystem,
  type ActorWorld,
  action,
  actor,
  type ChildDefinition,
  createSystem,
  defineActor,
  defineJob,
  defineSupervisor,
  fromJob,
  jobs,
  keyed,
  type Lane,
  singleton,
  supervisor,
} from '../../index.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../support/durable/deployment.ts';

const wrappers = { plain: actor, keyed, singleton } as const;
type Kind = keyof typeof wrappers;
const kinds = Object.keys(wrappers) as Kind[];

const hourMs = 3_600_000;
const never = () => new Promise<never>(() => {});
const fail = (): never => {
  throw new Error('a bug');
};

const define = (machine: AnyStateMachine, options: object = {}) =>
  defineActor({ name: 'order', machine, durable: { version: 1 }, ...options });

/** Returns a machine that enters `state` on the event `go`. */
const machineWith = (state: object, root: object = {}): AnyStateMachine =>
  createMachine({
    initial: 'idle',
    ...root,
    states: { idle: { on: { go: 'busy' } }, busy: state, next: {}, failed: {} },
  } as never);

/** Runs one actor in a series of processes, each of which has a new name, as a container does. */
const createSubject = (kind: Kind, storage: StorageKind) => {
  const { start, settle, clock } = createDeployment(storage);
  let previous: Awaited<ReturnType<typeof start>> | undefined;
  let processCount = 0;
  const restart = async (definition: ReturnType<typeof define>, ...siblings: ChildDefinition[]) => {
    const image = previous?.store.image();
    previous?.kill();
    // A plain actor uses its process's store even beside a broker.
    const store = storage === 'a broker' && kind === 'plain' && image ? createMemoryStore({ image }) : undefined;
    const child = (wrappers[kind] as (wrapped: typeof definition) => ChildDefinition)(definition);
    const running = await start([...siblings, child], { name: `pod-${++processCount}`, namespace: 'shop', store });
    previous = store === undefined ? running : { ...running, store };
    await clock.advance(takeoverMs);
    const ref = kind === 'keyed' ? running.system.actor(definition, 'A-1') : running.system.actor(definition);
    return {
      ...running,
      ref,
      read: () => settle(ref.snapshot()),
      /** Sends an event and lets its consequences happen, whatever its outcome is. */
      send: async (type: string): Promise<void> => {
        await settle(Promise.allSettled([ref.send({ type })]));
        await clock.advance(100);
      },
    };
  };
  return { restart, clock, settle };
};

type Rule = (subject: ReturnType<typeof createSubject>) => Promise<void>;

const taskRules: Record<string, Rule> = {
  'an unlisted task that is interrupted takes onError with an unknown outcome': async ({ restart }) => {
    let runCount = 0;
    const src = fromPromise(() => {
      runCount++;
      return never();
    });
    const onError = { target: 'failed', actions: assign({ reason: ({ event }) => String(event.error) }) };
    const order = define(machineWith({ invoke: { src, onError } }), { restore: { idempotent: [] } });
    await (await restart(order)).send('go');
    const { value, context } = await (await restart(order)).read();
    expect({ value, runCount }).toEqual({ value: 'failed', runCount: 1 });
    expect(context.reason).toContain('unknown');
  },

  'an unlisted task without onError is repeated by neither bad events nor restarts': async ({ restart, clock }) => {
    let runCount = 0;
    const src = fromPromise(() => {
      runCount++;
      return never();
    });
    const order = define(machineWith({ invoke: { src }, on: { bad: { actions: fail } } }), {
      restore: { idempotent: [] },
    });
    const first = await restart(order);
    for (const type of ['go', 'bad', 'bad']) await first.send(type);
    for (const _ of ['first restart', 'second restart']) await (await restart(order)).read();
    await clock.advance(120_000);
    expect(runCount).toBe(1);
  },

  'an unlisted task runs once, although its first statement kills the process and the event is resent': async ({
    restart,
    clock,
  }) => {
    let runCount = 0;
    const src = fromPromise(() => {
      if (++runCount === 1) first.kill();
      return never();
    });
    const order = define(machineWith({ invoke: { src, onError: 'failed' } }), { restore: { idempotent: [] } });
    const first = await restart(order);
    void first.ref.send({ type: 'go' });
    await clock.advance(1_000);
    const second = await restart(order);
    await second.send('go');
    expect({ value: (await second.read()).value, runCount }).toEqual({ value: 'failed', runCount: 1 });
  },

  'a listed task runs again after an interruption': async ({ restart }) => {
    let runCount = 0;
    const src = fromPromise(async () => (++runCount === 1 ? never() : undefined));
    const order = define(machineWith({ invoke: { src, onDone: 'next', onError: 'failed' } }), {
      restore: { idempotent: true },
    });
    await (await restart(order)).send('go');
    expect((await (await restart(order)).read()).value).toBe('next');
  },

  'explicit attempts cover errors, and a retry waits for about a second or more': async ({ restart, clock }) => {
    const startTimes: number[] = [];
    const src = fromPromise(async () => {
      startTimes.push(clock.clockOf().now());
      fail();
    });
    const order = define(machineWith({ invoke: { src, onError: 'failed' } }), {
      restore: { idempotent: true, attempts: 4 },
    });
    const running = await restart(order);
    await running.send('go');
    await clock.advance(30_000);
    expect((await running.read()).value).toBe('failed');
    expect(startTimes).toHaveLength(4);
    expect(Math.min(...startTimes.slice(1).map((ms, index) => ms - startTimes[index]!))).toBeGreaterThanOrEqual(500);
  },
};

const stateRules: Record<string, Rule> = {
  'a state survives a new process name': async ({ restart }) => {
    const order = define(machineWith({}));
    await (await restart(order)).send('go');
    await restart(order);
    expect((await (await restart(order)).read()).value).toBe('busy');
  },

  'an unreadable state is refused and preserved': async ({ restart }) => {
    const order = define(machineWith({}));
    await (await restart(order)).send('go');
    const renamed = define(createMachine({ initial: 'idle', states: { idle: {} } }));
    await expect(restart(renamed).then(({ read }) => read())).rejects.toThrow();
    expect((await (await restart(order)).read()).value).toBe('busy');
  },

  'a newer state is not migrated': async ({ restart }) => {
    const migratedVersions: number[] = [];
    const migrate = (state: unknown, version: number) => {
      migratedVersions.push(version);
      return state;
    };
    const newer = define(machineWith({}), { durable: { version: 2 } });
    await (await restart(newer)).send('go');
    const older = define(machineWith({}), { durable: { version: 1, migrate } });
    await expect(restart(older).then(({ read }) => read())).rejects.toThrow();
    expect(migratedVersions).toEqual([]);
    expect((await (await restart(newer)).read()).value).toBe('busy');
  },

  'a finished actor stays finished': async ({ restart }) => {
    let payoutCount = 0;
    const order = define(machineWith({ type: 'final', entry: () => void payoutCount++ }));
    for (const _ of ['first process', 'second process']) {
      const running = await restart(order);
      for (const type of ['go', 'go']) await running.send(type);
    }
    expect(payoutCount).toBe(1);
  },

  'restarts do not postpone a timer': async ({ restart, clock }) => {
    const order = define(machineWith({ after: { 60000: 'next' } }));
    await (await restart(order)).send('go');
    for (const _ of ['first restart', 'second restart']) {
      await clock.advance(20_000);
      expect((await (await restart(order)).read()).value).toBe('busy');
    }
    await clock.advance(10_000);
    expect((await (await restart(order)).read()).value).toBe('next');
  },

  'a delay that is not a number fails the event': async ({ restart }) => {
    const machine = machineWith({ after: { grace: 'next' } }).provide({ delays: { grace: () => '900000' as never } });
    const running = await restart(define(machine));
    await running.send('go');
    expect((await running.read()).value).toBe('idle');
  },

  'an assigned constant is copied': async ({ restart }) => {
    const defaults = { admins: ['root'] };
    const promote = ({ context }: { context: { team: typeof defaults } }) => void context.team.admins.push('ann');
    const machine = machineWith(
      { entry: assign({ team: () => defaults }), on: { promote: { actions: promote } } },
      { context: { team: null } },
    );
    const running = await restart(define(machine));
    for (const type of ['go', 'promote']) await running.send(type);
    expect((await running.read()).context.team.admins).toEqual(['root', 'ann']);
    expect(defaults.admins).toEqual(['root']);
  },
};

const promiseOf = (value: unknown) => (() => Promise.resolve(value)) as () => never;

/** Transitions that would misuse a promise, although `defineActor` cannot see an `async` function in them. */
const promiseTransitions: Record<string, object> = {
  'an inline guard': { guard: promiseOf(false) },
  'a named guard': { guard: 'isAllowed' },
  'a combined guard': { guard: not(not(promiseOf(false))) },
  '`check`': { actions: enqueueActions(({ check }) => void check(promiseOf(false))) },
  '`assign`': { actions: assign(promiseOf({ paid: true })) },
  'an enqueued `assign`': { actions: enqueueActions(({ enqueue }) => enqueue.assign(promiseOf({ paid: true }))) },
  'an enqueued async action': { actions: enqueueActions(({ enqueue }) => enqueue(async () => {})) },
};

describe.each(storageKinds)('on %s', (storage) => {
  describe.each(kinds)('a %s actor', (kind) => {
    test.each(Object.entries(promiseTransitions))('fails an event that gets a promise from %s', async (_, parts) => {
      const machine = machineWith({}, { on: { pay: { target: '.next', ...parts } } });
      const { send, read, system } = await createSubject(kind, storage).restart(
        define(machine.provide({ guards: { isAllowed: promiseOf(false) } })),
      );
      for (const type of ['go', 'pay']) await send(type);
      expect(system.deadLetters().letters).toMatchObject([{ reason: 'crashed' }]);
      expect((await read()).value).toBe('busy');
    });

    test.each([
      ['`context`', define(machineWith({}, { context: promiseOf({}) }))],
      ['`input`', define(machineWith({}), { input: promiseOf({}) })],
    ])('does not start with a promise from %s', async (_, order) => {
      const { restart, settle } = createSubject(kind, storage);
      const run = async () => {
        const { ref } = await restart(order);
        await settle(ref.send({ type: 'go' }));
        return settle(ref.snapshot());
      };
      await expect(run()).rejects.toThrow();
    });

    test('refuses a `waitFor` whose predicate returns a promise', async () => {
      const { restart, settle } = createSubject(kind, storage);
      const { ref, send } = await restart(define(machineWith({})));
      await send('go');
      await expect(settle(ref.waitFor(promiseOf(false)))).rejects.toThrow('synchronous');
    });

    test('refuses options for `send` in an effect', async () => {
      const effects = ({ self }: ActorWorld) => ({
        call: () => Reflect.apply(self.send, self, [{ type: 'note' }, { id: 'a' }]),
      });
      const machine = machineWith({ entry: 'call' }).provide({ actions: { call: action() } });
      const { send, logged } = await createSubject(kind, storage).restart(define(machine, { effects }));
      await send('go');
      expect(JSON.stringify(logged('actor_crashed'))).toContain('send has no options');
    });

    test.each(Object.entries({ ...taskRules, ...stateRules }))('%s', (_, rule) => rule(createSubject(kind, storage)));

    test('a task that only waits for a job needs no listing, and its job runs once', async () => {
      const { restart, clock } = createSubject(kind, storage);
      let runCount = 0;
      const ship = defineJob({ name: 'ship', run: () => ++runCount });
      const order = define(machineWith({ invoke: { src: fromJob(ship), onDone: 'next' } }));
      const running = await restart(order, jobs(ship, { isolation: 'inline', keepMs: hourMs }));
      await running.send('go');
      await clock.advance(5_000);
      expect({ value: (await running.read()).value, runCount }).toEqual({ value: 'next', runCount: 1 });
    });
  });

  describe.each(['keyed', 'singleton'] as const)('a %s actor', (kind) => {
    test('send rejects for an event that cannot be stored', async () => {
      const { restart, settle } = createSubject(kind, storage);
      const { ref } = await restart(define(machineWith({})));
      await expect(settle((async () => ref.send({ type: 'go', callback: fail }))())).rejects.toThrow();
    });

    test.each(['request', 'forget'] as const)('%s fails the event of the action that calls it', async (call) => {
      const { restart } = createSubject(kind, storage);
      const mail = defineJob({ name: 'mail', run: () => 1 });
      const wallet = defineActor({ name: 'wallet', machine: machineWith({}), durable: { version: 1 } });
      const order = define(machineWith({ entry: 'call' }).provide({ actions: { call: action() } }), {
        effects: (world: ActorWorld) => ({
          call: () =>
            void (call === 'request' ? world.actor(wallet, 'W').request({ type: 'go' }) : world.pool(mail).forget('a')),
        }),
      });
      const running = await restart(order, keyed(wallet), jobs(mail, { isolation: 'inline', keepMs: hourMs }));
      await running.send('go');
      expect((await running.read()).value).toBe('idle');
    });

    describe('that calls through `system`', () => {
      const mail = defineJob({ name: 'mail', run: () => 1 });
      const wallet = defineActor({ name: 'wallet', machine: machineWith({}), durable: { version: 1 } });
      const credit = (system: ActorSystem) => system.actor(wallet, 'W').send({ type: 'go' });
      const calls: Record<string, (system: ActorSystem) => unknown> = {
        send: credit,
        request: (system) => system.actor(wallet, 'W').request({ type: 'go' }),
        ask: (system) => system.actor(wallet, 'W').ask({ type: 'go' }, () => true),
        create: (system) => system.create(wallet, 'W'),
        forget: (system) => system.forget(wallet, 'W'),
        'pool.run': (system) => system.pool(mail).run(1, { id: 'a' }),
        'pool.submit': (system) => system.pool(mail).submit(1, { id: 'a' }),
        'pool.cancel': (system) => system.pool(mail).cancel('a'),
        'pool.forget': (system) => system.pool(mail).forget('a'),
      };
      const open = async (machine: AnyStateMachine, options?: object, ...others: ChildDefinition[]) => {
        const { restart, settle } = createSubject(kind, storage);
        const siblings = [keyed(wallet), jobs(mail, { isolation: 'inline', keepMs: hourMs }), ...others];
        const running = await restart(define(machine, options), ...siblings);
        return { ...running, readWallet: async () => (await settle(running.system.peek(wallet, 'W')))?.value };
      };

      test.each(Object.entries(calls))('fails the event of an action with %s', async (name, call) => {
        const entry = (): void => void call(running.system);
        const running = await open(machineWith({ entry }));
        await running.send('go');
        expect(JSON.stringify(running.logged('actor_crashed'))).toContain(`\`${name}\` through \`system\``);
        expect([(await running.read()).value, await running.readWallet()]).toEqual(['idle', undefined]);
      });

      const laneCalls: Record<string, (lane: Lane<unknown, number>) => unknown> = {
        run: (lane) => lane.run(1, { id: 'a' }),
        submit: (lane) => lane.submit(1, { id: 'a' }),
        cancel: (lane) => lane.cancel('a'),
        forget: (lane) => lane.forget('a'),
        pause: (lane) => lane.pause(),
        resume: (lane) => lane.resume(),
        setLimits: (lane) => lane.setLimits({ concurrency: 1 }),
        cancelAll: (lane) => lane.cancelAll(),
      };

      test.each(Object.entries(laneCalls))("fails the event of an action with a lane's %s", async (name, call) => {
        const entry = (): void => void call(running.system.pool(mail).lane('acme'));
        const running = await open(machineWith({ entry }));
        await running.send('go');
        expect(JSON.stringify(running.logged('actor_crashed'))).toContain(`.${name}\` through \`system\``);
        expect((await running.read()).value).toBe('idle');
      });

      test('fails the event of an action in `effects`', async () => {
        const call = (): void => void credit(running.system);
        const machine = machineWith({ entry: 'call' }).provide({ actions: { call: action() } });
        const running = await open(machine, { effects: () => ({ call }) });
        await running.send('go');
        expect([(await running.read()).value, await running.readWallet()]).toEqual(['idle', undefined]);
      });

      test('is not refused in a task that starts during the dispatch', async () => {
        const src = fromPromise(async (): Promise<unknown> => credit(running.system));
        const running = await open(machineWith({ invoke: { src } }), { restore: { idempotent: true } });
        await running.send('go');
        expect(await running.readWallet()).toBe('busy');
      });

      test('is not refused in a plain actor or a listener that the action triggers', async () => {
        const relayCredit = (): void => void credit(running.system);
        const relay = defineActor({ name: 'relay', machine: machineWith({ entry: relayCredit }) });
        const entry = (): void => void running.system.actor(relay).send({ type: 'go' });
        const running = await open(machineWith({ entry }), {}, actor(relay));
        const results: unknown[] = [];
        running.system.actor(relay).subscribe(() => results.push(credit(running.system)));
        await running.send('go');
        expect([(await running.read()).value, await running.readWallet()]).toEqual(['busy', 'busy']);
        expect(results).toHaveLength(1);
      });
    });
  });

  test.each(['plain', 'singleton'] as const)('a dynamic %s actor needs a name', async (kind) => {
    const { start, settle } = createDeployment(storage);
    const template = (wrappers[kind] as typeof actor)(define(machineWith({})));
    const pool = defineSupervisor({ name: 'orders', strategy: 'dynamic', template });
    const { system } = await start([supervisor(pool)]);
    await expect(system.startChild(pool)).rejects.toThrow(/name is missing.*'order-1'/);
    expect((await settle(system.startChild(pool, { name: 'order-1' }))).id).toBe('one/order-1');
  });

  test('a finished singleton declines each further event', async () => {
    const { start, settle } = createDeployment(storage);
    const order = define(machineWith({ type: 'final' }));
    for (const types of [['go', 'queued', 'also queued'], ['early']]) {
      const { system, stop } = await start([singleton(order)]);
      const results = await settle(Promise.all(types.map((type) => system.actor(order).send({ type }))));
      expect(results).toEqual(types.map((type) => type === 'go'));
      await stop();
    }
  });

  describe('a keyed actor', () => {
    test('refuses an async `until` before it sends the event', async () => {
      const { restart, settle } = createSubject('keyed', storage);
      const { ref, read } = await restart(define(machineWith({})));
      const request = (until: unknown) => settle(ref.request({ type: 'go' }, { until: until as never }));
      await expect(request(async () => false)).rejects.toThrow('synchronous');
      expect((await read()).value).toBe('idle');
      await expect(request(promiseOf(false))).rejects.toThrow('synchronous');
    });

    test.each(['peek', 'forget', 'create'] as const)('names a missing key in %s', async (method) => {
      const order = define(machineWith({}));
      const { system } = await createSubject('keyed', storage).restart(order);
      await expect(system[method](order, undefined as never)).rejects.toThrow('order: key is missing');
    });
  });

  describe('a job', () => {
    const open = async (run: (input: { to: string[] }) => unknown, options: object = {}) => {
      const { start, settle, clock } = createDeployment(storage);
      const job = defineJob({ name: 'mail', run, ...options });
      const { system } = await start([jobs(job, { isolation: 'inline', workers: 1, keepMs: hourMs })], {
        namespace: 'shop',
      });
      return { pool: system.pool(job), settle, clock };
    };

    test.each([{}, { id: 'a' }])('with %o retries an error after about a second or more', async (options) => {
      const startTimes: number[] = [];
      const { pool, settle, clock } = await open(() => startTimes.push(clock.clockOf().now()) && fail(), {
        retries: 2,
      });
      await expect(settle(pool.run({ to: [] }, options))).rejects.toThrow('a bug');
      expect(startTimes).toHaveLength(3);
      expect(startTimes[1]! - startTimes[0]!).toBeGreaterThanOrEqual(500);
    });

    test.each([{}, { id: 'a' }])('with %o gets its input as it was passed', async (options) => {
      const { pool, settle } = await open(({ to }) => to);
      const input = { to: ['ann'] };
      const results = Promise.all([pool.run({ to: [] }), pool.run(input, options)]);
      input.to.push('bob');
      expect(await settle(results)).toEqual([[], ['ann']]);
    });

    test('names a missing id', async () => {
      const { pool } = await open(() => 1);
      await expect(pool.submit({ to: [] }, {} as never)).rejects.toThrow('mail: id must be a string');
    });

    test('refuses its id for another input, even after it has finished', async () => {
      const { pool, settle } = await open(({ to }) => to);
      for (const _ of ['first call', 'retry'])
        expect(await settle(pool.run({ to: ['ann'] }, { id: 'a' }))).toEqual(['ann']);
      await expect(settle(pool.run({ to: ['bob'] }, { id: 'a' }))).rejects.toThrow('input');
      await expect(settle(pool.submit({ to: ['bob'] }, { id: 'a' }))).rejects.toThrow('input');
    });

    test('cannot be submitted again once it has failed or been cancelled', async () => {
      const { pool, settle } = await open(fail);
      await expect(settle(pool.run({ to: [] }, { id: 'failed' }))).rejects.toThrow('a bug');
      await settle(pool.submit({ to: [] }, { id: 'cancelled', delayMs: hourMs }));
      await settle(pool.cancel('cancelled'));
      for (const id of ['failed', 'cancelled']) await expect(settle(pool.submit({ to: [] }, { id }))).rejects.toThrow();
    });

    test('is cancelled when the keyed actor that waits for it is deleted', async () => {
      const { restart, settle, clock } = createSubject('keyed', storage);
      const signals: AbortSignal[] = [];
      const ship = defineJob({ name: 'ship', run: (_, signal) => signals.push(signal) && never() });
      const order = define(machineWith({ invoke: { src: fromJob(ship) } }));
      const { send, system } = await restart(order, jobs(ship, { isolation: 'inline', keepMs: hourMs }));
      await send('go');
      await clock.advance(1_000);
      await settle(system.forget(order, 'A-1'));
      await clock.advance(1_000);
      expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
    });
  });
});

describe('a plain actor', () => {
  test('gets false from `send` for an event that crashes it during the call', async () => {
    const { ref } = await createSubject('plain', 'a local store').restart(define(machineWith({ entry: fail })));
    expect(ref.send({ type: 'go' })).toBe(false);
  });

  test('that is not durable does not start with a promise as its context', async () => {
    const order = defineActor({ name: 'order', machine: machineWith({}, { context: promiseOf({}) }) });
    await expect(createDeployment('a local store').start([actor(order)])).rejects.toThrow('synchronous');
  });
});

test.each(['keyed', 'singleton', 'job'] as const)('NATS does not hide the local data of a %s child', async (kind) => {
  const order = define(machineWith({}));
  const job = defineJob({ name: 'order', run: () => 1 });
  const jobPool = jobs(job, { isolation: 'inline', keepMs: hourMs });
  const children = [kind === 'job' ? jobPool : kind === 'keyed' ? keyed(order) : singleton(order)];
  const local = createDeployment('a local store');
  const { system, stop, store } = await local.start(children);
  const ref = system.actor(order, kind === 'keyed' ? 'A-1' : undefined);
  await local.settle<unknown>(kind === 'job' ? system.pool(job).run(1, { id: 'a' }) : ref.send({ type: 'go' }));
  const options = { name: 'two', namespace: 'shop', store: createMemoryStore({ image: store.image() }) };
  await stop();
  const { start } = createDeployment('a broker');
  for (const _ of ['first start', 'next start']) await expect(start(children, options)).rejects.toThrow('scaling.md');
  // Once NATS has the definition, the file is only a leftover.
  await (await start(children, { namespace: 'shop' })).stop();
  await (await start(children, options)).stop();
});

describe('a definition is refused', () => {
  test('if it has a task and does not say whether the task may repeat', () => {
    const machine = machineWith({ invoke: { src: fromPromise(never) } });
    expect(() => define(machine)).toThrow(/idempotent: \[\]/);
  });

  test('if it has an async action', () => {
    expect(() => define(machineWith({ entry: async () => {} }))).toThrow('async');
  });
});

describe.each([...kinds, 'job'] as const)('a %s child', (kind) => {
  const createChild = (options: object = {}): ChildDefinition =>
    kind === 'job'
      ? jobs(defineJob({ name: 'mail', run: () => 1 }), { isolation: 'inline', keepMs: hourMs, ...options })
      : (wrappers[kind] as (wrapped: object, options: object) => ChildDefinition)(define(machineWith({})), options);

  test('needs a store', async () => {
    await expect(createSystem({ children: [createChild()] })).rejects.toThrow('store');
  });

  test.each([{ shutdwon: 1 }, { shutdown: '1000' }])('refuses the option %o', async (options) => {
    const start = async () => createSystem({ children: [createChild(options)], store: ':memory:' });
    await expect(start()).rejects.toThrow('shutdown');
  });
});
