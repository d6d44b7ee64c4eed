/** Identity, shutdown, subscriptions and retention of keyed actors, in virtual time. */
import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, type KeyedOptions, keyed } from '../../../../index.ts';
import { createDeployment, type ProcessOptions, storageKinds } from '../../../support/durable/deployment.ts';

const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { readonly sum: number }, events: {} as { type: 'add' | 'end' | 'fail' } },
    actions: {
      add: assign({ sum: ({ context }) => context.sum + 1 }),
      fail: () => {
        throw new Error('a bug');
      },
    },
  }).createMachine({
    context: { sum: 0 },
    initial: 'open',
    states: {
      open: { on: { add: { actions: 'add' }, fail: { actions: 'fail' }, end: 'ended' } },
      ended: { type: 'final' },
    },
  }),
});

const deploy = (...args: Parameters<typeof createDeployment>) => {
  const deployment = createDeployment(...args);
  const start = async (options?: KeyedOptions, processOptions?: ProcessOptions) => {
    const process = await deployment.start([keyed(counter, options)], processOptions);
    const ref = process.system.actor(counter, 'a');
    const sum = async () => (await deployment.settle(ref.snapshot())).context.sum;
    /** Adds one, and returns the sum. */
    const add = async () => {
      expect(await deployment.settle(ref.send({ type: 'add' }))).toBe(true);
      return sum();
    };
    return { ...process, ref, sum, add };
  };
  return { ...deployment, start };
};

describe('identity', () => {
  test.each([true, false])(
    'a process with runsHere: false joins the service that runs the actors (first: %s)',
    async (isFirst) => {
      const { start } = deploy();
      const startSender = () => start({ runsHere: false }, { tree: 'web', name: 'web', namespace: 'shop' });
      const early = isFirst ? await startSender() : undefined;
      const owner = await start({}, { tree: 'shop', namespace: 'shop' });
      const sender = early ?? (await startSender());
      expect([await owner.add(), await sender.add()]).toEqual([1, 2]);
      expect(sender.system.tree().children[0]?.state).toBe('0 awake');
    },
  );

  test('without NATS, runsHere: false is reported and the actors run in this process', async () => {
    const { add, logged } = await deploy('a local store').start({ runsHere: false });
    expect([await add(), logged('runs_here_ignored').length]).toEqual([1, 1]);
  });
});

describe('stop', () => {
  test.each(storageKinds)('delivers the events that were accepted, on %s', async (kind) => {
    const { start } = deploy(kind);
    const { ref, stop, logged } = await start();
    const sent = Array.from({ length: 200 }, () => ref.send({ type: 'add' }));
    await stop();
    expect([new Set(await Promise.all(sent)), logged('events_dropped')]).toEqual([new Set([true]), []]);
    expect(await (await start()).sum()).toBe(200);
  });

  test('reports how many events it could not deliver in time', async () => {
    const { ref, stop, logged, broker, add } = await deploy().start();
    await add();
    broker.link = 'down';
    for (let count = 0; count < 3; count++) void ref.send({ type: 'add' });
    await stop();
    expect(logged('events_dropped')).toMatchObject([{ level: 'warn', fields: { count: 3 } }]);
  });
});

test.each(storageKinds)('a request that fails again after a crash is one dead letter, on %s', async (kind) => {
  const { start, settle } = deploy(kind);
  for (let life = 0; life < 2; life++) {
    const { ref, system, kill } = await start();
    expect(await settle(ref.request({ type: 'fail' }, { id: 'once' }))).toEqual({
      outcome: 'failed',
      reason: 'crashed',
    });
    expect((await settle(system.deadLettersOf(counter).list())).total).toBe(1);
    kill();
  }
});

test.each([true, false])('reading an actor that needs input causes no crash loop (local: %s)', async (isLocal) => {
  const needsInput = defineActor({
    name: 'needsInput',
    durable: { version: 1 },
    machine: setup({ types: { input: {} as number | undefined } }).createMachine({
      context: ({ input }) => {
        if (input === undefined) throw new Error('no input');
        return { input };
      },
      on: { create: { actions: () => {} } },
    }),
  });
  const { start, settle, clock } = createDeployment();
  const owner = await start([keyed(needsInput)]);
  const reader = isLocal ? owner : await start([keyed(needsInput, { runsHere: false })], { name: 'two' });
  await expect(settle(reader.system.actor(needsInput, 'a').snapshot())).rejects.toMatchObject({
    code: 'UNIT_STATE',
    message: expect.stringMatching(/failed to start: .*no input/),
  });
  const waiting = reader.system.actor(needsInput, 'a').waitFor(() => true);
  await clock.advance(3_000);
  expect(owner.logged('unit_exited').length).toBeLessThanOrEqual(4);
  await settle(owner.system.actor(needsInput, 'a').request({ type: 'create' }, { input: 7 }));
  expect((await settle(waiting)).context).toEqual({ input: 7 });
});

test('a subscriber to a busy actor sees its last state, without piling up reads', async () => {
  const { start, clock, server, settle } = deploy();
  const owner = await start();
  const watcher = await start({ runsHere: false }, { name: 'two' });
  let seen = 0;
  watcher.ref.subscribe(({ context }) => {
    seen = context.sum;
  });
  await owner.add();
  await clock.advance(1_000);
  const idleTimers = watcher.clock.pending();
  // Reads now take longer than writes, so most of them find a newer state than the write that caused them.
  server.faults.latencyMs = 10;
  let timersMax = 0;
  const burst = async (): Promise<void> => {
    for (let count = 0; count < 200; count++) {
      await owner.ref.send({ type: 'add' });
      timersMax = Math.max(timersMax, watcher.clock.pending());
    }
  };
  await settle(burst());
  await clock.advance(1_000);
  expect(seen).toBe(201);
  expect(timersMax).toBeLessThanOrEqual(idleTimers + 3);
});

test('a final state that expires is deleted without the secure erasure that forget performs', async () => {
  const { start, clock, settle, connect } = deploy();
  const { ref, add, sum, system } = await start({ keepMs: 1_000, idleMs: 500 });
  let fillers = 0;
  connect().subscribe('iso.v1.local.store.>', ({ subject, data }) => {
    // A read barrier is an empty message on the same subject.
    if (subject.includes('.filler') && data.length > 0) fillers++;
  });
  await add();
  await settle(ref.send({ type: 'end' }));
  await clock.advance(10_000);
  expect([await sum(), fillers]).toEqual([0, 0]);
  await add();
  expect(await settle(system.forget(counter, 'a'))).toBe(true);
  await clock.advance(5_000);
  expect(fillers).toBeGreaterThan(0);
});

test('a shorter historyMs applies to the history that is already stored', async () => {
  const { start, clock, settle } = deploy();
  const first = await start({ historyMs: 3_600_000 });
  for (let count = 0; count < 25; count++) await first.add();
  const firstStep = async ({ system }: typeof first) => (await settle(system.history(counter, 'a')))?.[0]?.number;
  expect(await firstStep(first)).toBe(1);
  await first.stop();
  const second = await start({ historyMs: 1_000 });
  await clock.advance(2_000);
  expect(await firstStep(second)).toBeGreaterThan(20);
});
