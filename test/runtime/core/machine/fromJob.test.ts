/** `fromJob`. The deployment property in test/runtime/durable/simulation.test.ts covers graceful restarts. */
import { describe, expect, expectTypeOf, test } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import {
  actor,
  defineActor,
  defineJob,
  delay,
  type FromJobOptions,
  fromJob,
  jobs,
  keyed,
  singleton,
} from '../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';

const jobMs = 60_000;

const createShop = (kind: StorageKind, options: FromJobOptions = {}, timeoutMs = 10 * jobMs) => {
  const deployment = createDeployment(kind);
  const parcels: string[] = [];
  const ship = defineJob({
    name: 'ship',
    run: async ({ item }: { item: string }, signal, world) => {
      await delay(world.clock, jobMs, signal);
      return parcels.push(item);
    },
  });
  const machine = setup({
    types: { context: {} as { parcel: number } },
    actors: { ship: fromJob(ship, options) },
  }).createMachine({
    context: { parcel: 0 },
    initial: 'new',
    states: {
      new: { on: { place: 'shipping' } },
      shipping: {
        invoke: {
          src: 'ship',
          input: { item: 'lamp' },
          onDone: {
            target: 'new',
            actions: assign(({ event }) => {
              expectTypeOf(event.output).toEqualTypeOf<number>();
              return { parcel: event.output };
            }),
          },
          onError: 'refunded',
        },
        after: { [timeoutMs]: 'withdrawn' },
        on: { withdraw: 'withdrawn', close: 'closed' },
      },
      refunded: {},
      withdrawn: {},
      closed: { type: 'final' },
    },
  });
  const order = defineActor({
    name: 'order',
    machine,
    durable: { version: 1 },
    restore: { delays: { '*': 'deadline' } },
  });
  const pool = jobs(ship, { isolation: 'inline', keepMs: 100 * jobMs });
  let count = 0;
  const start = (children = [keyed(order), pool]) => deployment.start(children, { name: `process-${++count}` });
  return { ...deployment, parcels, order, pool, start };
};

describe.each(storageKinds)('on %s', (kind) => {
  test.each(['keyed', 'singleton'])(
    'each invocation of a %s actor is one job, across crashes and restarts',
    async (type) => {
      const { order, pool, parcels, clock, settle, start } = createShop(kind);
      const children = [type === 'keyed' ? keyed(order) : singleton(order), pool];
      let process = await start(children);
      const ref = () => process.system.actor(order, type === 'keyed' ? 'A' : undefined);
      for (const parcel of [1, 2]) {
        await settle(ref().send({ type: 'place' }));
        await clock.advance(1_000);
        process.kill();
        process = await start(children);
        await clock.advance(takeoverMs);
        await process.stop();
        process = await start(children);
        await clock.advance(jobMs + takeoverMs);
        expect(await settle(ref().snapshot())).toMatchObject({ value: 'new', context: { parcel } });
      }
      expect(parcels).toEqual(['lamp', 'lamp']);
    },
  );

  describe.each([
    [true, []],
    [false, ['lamp']],
  ])('with cancels: %s', (cancels, expectedParcels) => {
    test.each([
      ['withdraw', 0],
      ['withdraw', 1_000],
      ['close', 1_000],
    ])('the event %s after %i ms decides about the job, even if the process dies then', async (type, afterMs) => {
      const { order, parcels, clock, settle, start } = createShop(kind, { cancels });
      const { system, kill } = await start();
      const placed = system.actor(order, 'A').send({ type: 'place' });
      if (afterMs > 0) await clock.advance(afterMs);
      await settle(Promise.all([placed, system.actor(order, 'A').send({ type })]));
      kill();
      const next = await start();
      await clock.advance(2 * jobMs);
      expect(parcels).toEqual(expectedParcels);
      expect(next.system.deadLetters().letters).toEqual([]);
    });

    test.each([0, 1_000])('a deletion after %i ms decides about the job, even if the process dies', async (afterMs) => {
      const { order, parcels, clock, settle, start } = createShop(kind, { cancels });
      const { system, kill } = await start();
      await settle(system.actor(order, 'A').send({ type: 'place' }));
      await clock.advance(afterMs);
      // The pool is down, so only the stored outbox can tell the job.
      await settle(system.terminateChild('ship'));
      expect(await settle(system.forget(order, 'A'))).toBe(true);
      kill();
      const next = await start();
      await clock.advance(2 * jobMs);
      expect([parcels, await settle(next.system.peek(order, 'A'))]).toEqual([expectedParcels, undefined]);
    });

    test('a timeout that passes while no process runs decides about the job too', async () => {
      const { order, parcels, clock, settle, start } = createShop(kind, { cancels }, 20_000);
      const first = await start();
      await settle(first.system.actor(order, 'A').send({ type: 'place' }));
      await first.stop();
      await clock.advance(30_000);
      const { system } = await start();
      await clock.advance(2 * jobMs);
      expect([(await settle(system.peek(order, 'A')))?.value, parcels]).toEqual(['withdrawn', expectedParcels]);
    });
  });
});

describe.each(storageKinds)('the dead letter of a failed job, on %s,', (kind) => {
  const failJob = async ({ cancels = true, onError = undefined as string | undefined, keepMs = 100 * jobMs }) => {
    const { settle, clock, start, server } = createDeployment(kind);
    server.shardCount = 1;
    const carrier = { isDown: true, parcels: 0 };
    const ship = defineJob({
      name: 'ship',
      run: async () => (carrier.isDown ? Promise.reject(new Error('the carrier is down')) : ++carrier.parcels),
    });
    const shipping = { invoke: { src: 'ship', onDone: 'shipped', ...(onError && { onError }) } } as const;
    const machine = setup({ actors: { ship: fromJob(ship, { cancels }) } }).createMachine({
      initial: 'shipping',
      on: { withdraw: '.withdrawn', close: '.closed', touch: {} },
      states: { shipping, shipped: {}, withdrawn: {}, closed: { type: 'final' } },
    });
    const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
    const { system } = await start([keyed(order), jobs(ship, { isolation: 'inline', keepMs })]);
    await settle(system.create(order, 'A'));
    await clock.advance(8_000);
    carrier.isDown = false;
    const end = (type: string) =>
      settle(type === 'forget' ? system.forget(order, 'A') : system.actor(order, 'A').send({ type }));
    const resend = async (definition: typeof ship | typeof order) => {
      await clock.advance(1_000);
      await settle(system.deadLettersOf(definition as typeof order).resendAll());
      await clock.advance(1_000);
      return carrier.parcels;
    };
    return { end, resend, ship, order };
  };

  test.each([
    ['forget', {}, 0],
    ['forget', { keepMs: 1_000 }, 0],
    ['withdraw', {}, 0],
    ['close', {}, 0],
    ['touch', { onError: 'withdrawn' }, 0],
    ['touch', {}, 1],
    ['forget', { cancels: false }, 1],
    ['withdraw', { cancels: false }, 1],
  ])('after %s with %j, ships %i parcels when it is resent', async (type, options, parcels) => {
    const { end, resend, ship } = await failJob(options);
    await end(type);
    expect(await resend(ship)).toBe(parcels);
  });

  test("is replaced by a new run when the actor's dead letter is resent", async () => {
    const { resend, ship, order } = await failJob({});
    expect([await resend(order), await resend(ship)]).toEqual([1, 1]);
  });
});

test.each(['readable', 'unreadable'])('a deletion cancels the jobs of a child machine in a %s state', async (kind) => {
  const { settle, clock, start } = createDeployment('a local store');
  const wait = defineJob({
    name: 'wait',
    run: (_input: undefined, signal, world) => delay(world.clock, jobMs, signal),
  });
  const step = setup({ actors: { wait: fromJob(wait) } }).createMachine({ invoke: [{ src: 'wait' }, { src: 'wait' }] });
  const define = (state: string) =>
    defineActor({
      name: 'flow',
      durable: { version: 1 },
      machine: createMachine({
        initial: 'new',
        states: { new: { on: { begin: state } }, [state]: { invoke: { src: 'step' } } },
      }).provide({ actors: { step } }),
    });
  const pool = jobs(wait, { isolation: 'inline', keepMs: 100 * jobMs, workers: 1 });
  const [before, after] = [define('waiting'), define(kind === 'readable' ? 'waiting' : 'renamed')];
  const first = await start([keyed(before), pool]);
  await settle(first.system.actor(before, 'A').send({ type: 'begin' }));
  await clock.advance(1_000);
  first.kill();
  const { system } = await start([keyed(after), pool]);
  await settle(system.forget(after, 'A'));
  await clock.advance(5_000);
  expect((await settle(system.keys(wait, { state: 'cancelled' }))).total).toBe(2);
});

test('an actor that is not keyed runs the job in memory, and cancels it with its state', async () => {
  const { order, pool, parcels, clock, start } = createShop('a local store');
  const { system } = await start([pool, actor(order)]);
  for (const type of ['place', 'place', 'withdraw']) {
    await system.actor(order).send({ type });
    await clock.advance(parcels.length === 0 ? jobMs + 1_000 : 1_000);
  }
  await clock.advance(jobMs);
  expect([(await system.actor(order).snapshot()).context, parcels]).toEqual([{ parcel: 1 }, ['lamp']]);
});
