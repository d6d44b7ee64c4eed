/** A task that `restore.idempotent` does not list runs at most once, and a listed one is retried as its options say. */
import { describe, expect, test } from 'vitest';
import { type AnyActorLogic, assign, createMachine, fromPromise, sendParent, spawnChild } from 'xstate';
import { actor, defineActor, keyed, type PersistedState, singleton } from '../../../../index.ts';
import { StoreError } from '../../../../storage/errors.ts';
import { createDeployment, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';
import { failDisk } from '../../../support/faults/disks.ts';

const never = (): Promise<never> => new Promise(() => {});
const crash = (): never => {
  throw new Error('a bug');
};

/** The state `paying` of an order, for each way in which it can start the task. */
const startsOf = (charge: AnyActorLogic) => {
  const invoke = { src: charge, onError: '#unsure' };
  const onError = { actions: sendParent({ type: 'unsure' }) };
  const child = createMachine({ invoke: { src: charge, onError } });
  return {
    'an event': { invoke },
    'a timer': { initial: 'waiting', states: { waiting: { after: { 50: 'due' } }, due: { invoke } } },
    'an invoked machine': { invoke: { src: child } },
    'a spawned machine': { entry: spawnChild(child) },
  };
};
type Start = keyof ReturnType<typeof startsOf> | 'the initial state';
const starts: readonly Start[] = [
  'an event',
  'a timer',
  'an invoked machine',
  'a spawned machine',
  'the initial state',
];

const orderMachine = (run: () => Promise<unknown>, start: Start = 'an event') =>
  createMachine({
    initial: start === 'the initial state' ? 'paying' : 'unpaid',
    on: { unsure: '.unsure', crash: { actions: crash }, pay: {} },
    states: {
      unpaid: { on: { pay: 'paying', payAndCrash: 'broken' } },
      paying: startsOf(fromPromise(run))[start === 'the initial state' ? 'an event' : start],
      broken: { invoke: { src: fromPromise(run) }, initial: 'inner', states: { inner: { entry: crash } } },
      unsure: { id: 'unsure' },
    },
  } as never);

const deployments = storageKinds
  .flatMap((storage) => kinds.map((kind) => ({ kind, storage })))
  .filter(({ kind, storage }) => kind !== 'durable' || storage === 'a local store');

describe.each(deployments)('an unlisted task of a $kind actor on $storage', ({ kind, storage }) => {
  const deploy = (run: () => Promise<unknown>, startedBy?: Start) => {
    const machine = orderMachine(run, startedBy);
    const order = defineActor({ name: 'order', machine, durable: { version: 1 }, restore: { idempotent: [] } });
    const deployment = createDeployment(storage);
    const children = [{ durable: actor, singleton, keyed }[kind](order)];
    const open = () => {
      const process = deployment.launch(children);
      const ref = process.starting.then((system) => ({ ref: system.actor(order, kind === 'keyed' ? 'A' : undefined) }));
      // The process may die before it replies, so the tests judge the state instead of the result.
      const send = (...types: readonly string[]) =>
        void ref.then(({ ref }) => Promise.allSettled(types.map((type) => ref.send({ type }))));
      const state = async () => (await deployment.settle(ref.then(({ ref }) => ref.snapshot()))).value;
      return { ...process, send, state };
    };
    return { ...deployment, open };
  };

  test.each(starts)('does not run again after a kill in its first statement, if %s starts it', async (startedBy) => {
    let runs = 0;
    const { open, clock } = deploy(() => {
      if (++runs === 1) first.kill();
      return never();
    }, startedBy);
    const first = open();
    first.send('pay');
    await clock.advance(takeoverMs);
    expect(runs).toBe(1);
    const second = open();
    second.send('pay');
    await clock.advance(3 * takeoverMs);
    expect([runs, await second.state()]).toEqual([1, 'unsure']);
  });

  test('does not run for a transition that is rolled back', async () => {
    let runs = 0;
    const { open, clock } = deploy(async () => runs++);
    const process = open();
    process.send('payAndCrash');
    await clock.advance(takeoverMs);
    expect(runs).toBe(0);
    process.send('pay');
    await clock.advance(takeoverMs);
    expect(runs).toBe(1);
  });

  test('runs once although the next events crash its actor', async () => {
    let runs = 0;
    const { open, clock } = deploy(() => {
      runs++;
      return never();
    });
    const process = open();
    process.send('pay', 'crash');
    await clock.advance(takeoverMs);
    expect(runs).toBe(1);
    process.send('crash');
    await clock.advance(takeoverMs);
    expect([runs, await process.state()]).toEqual([1, kind === 'durable' ? 'unsure' : 'paying']);
  });
});

test('the unlisted task of a plain actor waits until a failed write has been repeated', async () => {
  let runs = 0;
  const it = await restartable(
    'durable',
    orderMachine(async () => runs++),
  );
  const endFault = failDisk(it.run.world.store, 'put', new StoreError('STORE_FULL', ':memory:', 'the disk is full'));
  await it.send('pay');
  await it.run.clock.advance(10_000);
  expect(runs).toBe(0);
  await endFault();
  await it.run.clock.advance(1_000);
  expect(runs).toBe(1);
});

describe.each(kinds)('a %s actor', (kind) => {
  test.each([
    ['adds', false],
    ['renames', true],
  ])('runs an unlisted task once if a migration %s it', async (_, wasRunning) => {
    let runs = 0;
    const charge = fromPromise(() => {
      runs++;
      return never();
    });
    const machineWith = (...ids: readonly string[]) =>
      createMachine({ invoke: ids.map((id) => ({ id, src: 'charge' })), on: { touch: {} } }).provide({
        actors: { charge },
      });
    const it = await restartable(kind, wasRunning ? machineWith('old') : machineWith());
    await it.send('touch');
    const migrate = (old: PersistedState) => ({ ...old, invoked: [{ id: 'new', source: 'charge' }] });
    await it.restart({ machine: machineWith('new'), changes: { durable: { version: 2, migrate } } });
    await it.send('touch');
    expect([runs, (await it.deadLetters()).length]).toEqual([1, wasRunning ? 1 : 0]);
  });

  test.each([
    [{}, []],
    [{ attempts: 9 }, [1, 2, 4, 8, 16, 32, 60, 60]],
    [{ attempts: 9, retriesErrors: false }, []],
    [{ retriesErrors: true }, [1, 2]],
  ])('retries the error of a listed task before `onError` with %o after %j seconds', async (options, seconds) => {
    const times: number[] = [];
    const charge = fromPromise(async () => {
      times.push(it.run.clock.now());
      throw new Error('unavailable');
    });
    const machine = createMachine({
      context: { errors: 0 },
      initial: 'unpaid',
      states: {
        unpaid: { on: { pay: 'paying' } },
        paying: {
          invoke: { src: charge, onError: { actions: assign({ errors: ({ context }) => context.errors + 1 }) } },
        },
      },
    });
    const it = await restartable(kind, machine, { restore: { idempotent: true, ...options } });
    await it.send('pay');
    await it.run.clock.advance(600_000);
    expect(times.slice(1).map((time, index) => (time - (times[index] ?? 0)) / 1_000)).toEqual(seconds);
    expect((await it.view()).context).toEqual({ errors: 1 });
  });
});
