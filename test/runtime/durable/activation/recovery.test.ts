/** Interrupted tasks of keyed actors after crashes that they did not cause, in virtual time. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { createMachine, setup } from 'xstate';
import { defineActor, delay, keyed, task } from '../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const keys = Array.from({ length: 40 }, (_, index) => `key-${index}`);
const taskMs = 30_000;

/** Starts a task for each key, and then kills one process after another just as the tasks have restarted. */
const crash = async (kind: StorageKind, crashes: number) => {
  const deployment = createDeployment(kind);
  const { clock, settle } = deployment;
  const running = new Set<string>();
  const worker = defineActor({
    name: 'worker',
    durable: { version: 1 },
    restore: { idempotent: ['work'] },
    machine: setup({ types: { events: {} as { type: 'go' | 'note' } }, actors: { work: task() } }).createMachine({
      initial: 'idle',
      on: { note: {} },
      states: {
        idle: { on: { go: 'working' } },
        working: { invoke: { src: 'work', onDone: 'finished', onError: 'failed' } },
        finished: {},
        failed: {},
      },
    }),
    effects: (world, key = '') => ({
      work: () => {
        running.add(key);
        return delay(world.clock, taskMs);
      },
    }),
  });
  const start = () => {
    running.clear();
    return deployment.start([keyed(worker)]);
  };
  const untilRestarted = async () => {
    for (let ms = 0; running.size === 0 && ms < taskMs; ms += 50) await clock.advance(50);
    await clock.advance(1_000);
  };
  let process = await start();
  const { system } = process;
  await settle(Promise.all(keys.map((key) => system.actor(worker, key).send({ type: 'go' }))));
  for (let count = 0; count < crashes; count++) {
    process.kill();
    process = await start();
    await untilRestarted();
  }
  return { ...deployment, system: process.system, worker, running };
};

describe.each(storageKinds)('on %s', (kind) => {
  test('a timer fires on time although a repeated request has activated its actor', async () => {
    const { clock, settle, start } = createDeployment(kind);
    const states = { idle: { on: { go: 'waiting' } }, waiting: { after: { 60000: 'rung' } }, rung: {} };
    const bell = defineActor({
      name: 'bell',
      durable: { version: 1 },
      machine: createMachine({ initial: 'idle', states }),
    });
    const { system } = await start([keyed(bell, { idleMs: 30_000 })]);
    const request = () => settle(system.actor(bell, 'a').request({ type: 'go' }, { id: 'once' }));
    await request();
    await clock.advance(50_000);
    await request();
    await clock.advance(11_000);
    expect((await settle(system.peek(bell, 'a')))?.value).toBe('rung');
  });

  test('after one crash, all interrupted tasks restart at once', async () => {
    expect((await crash(kind, 1)).running.size).toBe(keys.length);
  });

  test('after a second crash, they restart in four waves', async () => {
    const { running, clock } = await crash(kind, 2);
    expect(running.size).toBe(keys.length / 4);
    await clock.advance(10_000);
    expect(running.size).toBe(keys.length);
  });

  test('an event starts its actor without waiting for its wave', async () => {
    const { running, clock, system, worker } = await crash(kind, 2);
    const waiting = keys.findLast((key) => !running.has(key)) ?? '';
    const sent = system.actor(worker, waiting).send({ type: 'note' });
    await clock.advance(100);
    expect([running.has(waiting), await sent]).toEqual([true, true]);
  });

  test.each([2, 3])('%i crashes with an unrelated cause condemn no task', async (crashes) => {
    const { clock, system, worker, settle } = await crash(kind, crashes);
    await clock.advance(2 * taskMs);
    const views = await settle(Promise.all(keys.map((key) => system.actor(worker, key).snapshot())));
    expect(new Set(views.map(({ value }) => value))).toEqual(new Set(['finished']));
    expect((await settle(system.deadLettersOf(worker).list())).total).toBe(0);
  });
});

test('a waiting sender gets its reply soon after the only owner has restarted', async () => {
  const { clock, settle, start } = createDeployment();
  const machine = setup({ types: { events: {} as { type: 'note' } } }).createMachine({ on: { note: {} } });
  const diary = defineActor({ name: 'diary', durable: { version: 1 }, machine });
  const { system } = await start([keyed(diary, { runsHere: false })]);
  const sent = Promise.resolve(system.actor(diary, 'a').send({ type: 'note' })).then(() => clock.elapsed());
  await clock.advance(900);
  const restartedMs = clock.elapsed();
  await start([keyed(diary)]);
  expect((await settle(sent)) - restartedMs).toBeLessThan(400);
});
