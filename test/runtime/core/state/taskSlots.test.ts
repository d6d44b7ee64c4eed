/** `restore.concurrency` limits the idempotent tasks of all keys together. */
import { expect, test } from 'vitest';
import { type AnyActorLogic, fromPromise, setup } from 'xstate';
import { type ActorWorld, type AnyDefinition, task } from '../../../../index.ts';
import { restartable } from '../../../support/durable/restarts.ts';

const limited = async (charge: AnyActorLogic, concurrency: number, more: Partial<AnyDefinition> = {}) => {
  const machine = setup({ actors: { charge } }).createMachine({
    initial: 'idle',
    on: { start: '.charging', later: '.waiting', cancel: '.idle' },
    states: {
      idle: {},
      waiting: { after: { 60000: 'charging' } },
      charging: { invoke: { src: 'charge', input: undefined, onDone: 'paid', onError: 'failed' } },
      paid: {},
      failed: {},
    },
  });
  const it = await restartable('keyed', machine, { restore: { idempotent: ['charge'], concurrency }, ...more });
  return {
    ...it,
    sendTo: (keys: readonly string[], type: string) =>
      it.settled(Promise.all(keys.map((key) => it.system().actor(it.definition(), key).send({ type })))),
    countIn: async (state: string) => (await it.settled(it.system().keys(it.definition(), { state }))).total,
  };
};

test('200 overdue timers run 20 tasks at a time', { tags: 'slow' }, async () => {
  let running = 0;
  let peak = 0;
  const effects = ({ clock }: ActorWorld) => ({
    charge: async () => {
      peak = Math.max(peak, ++running);
      await new Promise<void>((resolve) => clock.after(50, resolve));
      running--;
    },
  });
  const it = await limited(task(), 20, { effects });
  await it.sendTo(
    Array.from({ length: 200 }, (_, index) => String(index)),
    'later',
  );
  await it.restart({ downMs: 120_000 });
  await it.run.clock.advance(10_000);
  expect([peak, await it.countIn('paid')]).toEqual([20, 200]);
});

test('a task that is cancelled or throws frees its slot, and a cancelled one never starts', async () => {
  let calls = 0;
  const charge = fromPromise(() => {
    if (++calls === 2) throw new Error('at once');
    return calls === 1 ? new Promise(() => {}) : Promise.resolve();
  });
  const it = await limited(charge, 1);
  await it.sendTo(['a', 'b', 'c', 'd'], 'start');
  expect(calls).toBe(1);
  await it.sendTo(['b', 'a'], 'cancel');
  expect([calls, await it.countIn('failed'), await it.countIn('paid')]).toEqual([3, 1, 1]);
});

test('a task that was still queued at a restart does not get the key of an earlier run', async () => {
  const keys: string[] = [];
  const effects = (world: ActorWorld, key?: string) => ({
    charge: async () => (key === 'blocker' ? new Promise(() => {}) : keys.push(await world.idempotencyKey())),
  });
  const it = await limited(task(), 1, { effects });
  for (const key of ['a', 'blocker', 'a']) await it.sendTo([key], 'start');
  await it.restart();
  await it.sendTo(['blocker'], 'cancel');
  expect(new Set(keys).size).toBe(2);
});

test('a task frees its slot during its backoff, and waits for one before its next attempt', async () => {
  const calls: (string | undefined)[] = [];
  const effects = ({ clock }: ActorWorld, key?: string) => ({
    charge: async () => {
      if (calls.push(key) === 1) throw new Error('unavailable');
      await new Promise<void>((resolve) => clock.after(10_000, resolve));
    },
  });
  const backoff = { minMs: 5_000, maxMs: 5_000 };
  const restore = { idempotent: ['charge'], concurrency: 1, retriesErrors: true, backoff };
  const it = await limited(task(), 1, { effects, restore });
  for (const key of ['failing', 'healthy', 'late']) await it.sendTo([key], 'start');
  expect(calls).toEqual(['failing', 'healthy']);
  await it.run.clock.advance(8_000);
  expect(calls).toEqual(['failing', 'healthy']);
  await it.run.clock.advance(30_000);
  expect([calls, await it.countIn('paid')]).toEqual([['failing', 'healthy', 'late', 'failing'], 3]);
});
