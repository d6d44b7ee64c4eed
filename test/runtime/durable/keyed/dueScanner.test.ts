/** A generative test of distant timers, which leave memory: none is lost, early or late, whatever happens meanwhile. */
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { action, defineActor, keyed } from '../../../../index.ts';
import { DueTimes } from '../../../../runtime/durable/keyed/dueTimes.ts';
import { KeyedActor } from '../../../../runtime/durable/keyed/keyedActor.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { shardNames } from '../../../../storage/commitLog/names.ts';
import { dueBatchSize } from '../../../../storage/dueTimes.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import { createDeployment, takeoverMs } from '../../../support/durable/deployment.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const minuteMs = 60_000;

const deploy = (storage: 'SQLite' | 'a broker') => {
  const deployment = createDeployment(storage === 'SQLite' ? 'a local store' : storage);
  const file = join(temporaryDirectory(), 'app.db');
  const firedAtMs = new Map<string, number>();
  const alarm = defineActor({
    name: 'alarm',
    durable: { version: 1 },
    machine: setup({
      actions: { ring: action() },
      delays: { chosen: ({ context }) => context.delayMs },
    }).createMachine({
      context: { delayMs: 0 },
      initial: 'off',
      on: { set: { target: '.on', actions: assign({ delayMs: ({ event }) => event.delayMs }) }, clear: '.off' },
      states: { off: {}, on: { after: { chosen: { target: 'off', actions: 'ring' } } } },
    }),
    effects: (_, key = '') => ({ ring: () => void firedAtMs.set(key, deployment.clock.elapsed()) }),
  });
  const start = async (clockErrorMs = storage === 'SQLite' ? 1.8e12 : 0) => {
    const store = storage === 'SQLite' ? openApplicationStore(file) : undefined;
    const process = await deployment.start([keyed(alarm, { idleMs: 500, shards: 2 })], { store, clockErrorMs });
    const stop = () => process.stop().then(() => store?.close());
    return { ...process, stop, alarm: (key: string) => process.system.actor(alarm, key) };
  };
  return { ...deployment, start, firedAtMs };
};

/** Long keys fill several pages of the index. */
const keyOf = (number: number): string => `${number}`.padEnd(110, '-');

const simulate = async (storage: 'SQLite' | 'a broker', seed: number): Promise<void> => {
  const { start, settle, clock, server, firedAtMs } = deploy(storage);
  const random = createSeededRandom(seed);
  const pick = (count: number): number => Math.floor(random.fraction() * count);
  const dueAtMs = new Map<string, number>();
  let process = await start();
  const set = async (key: string): Promise<void> => {
    const delayMs = 30_000 + pick(12 * minuteMs);
    firedAtMs.delete(key);
    dueAtMs.set(key, clock.elapsed() + delayMs);
    await process.alarm(key).send({ type: 'set', delayMs });
  };
  await settle(Promise.all(Array.from({ length: 150 }, (_, number) => set(keyOf(number)))));
  for (let step = 0; step < 25; step++) {
    const key = keyOf(pick(150));
    const choice = pick(12);
    if (choice < 4) await settle(set(key));
    else if (choice < 6) await settle(process.alarm(key).snapshot());
    else if (choice === 6 && !firedAtMs.has(key)) {
      await settle(process.alarm(key).send({ type: 'clear' }));
      if (!firedAtMs.has(key)) dueAtMs.delete(key);
    } else if (choice === 7) {
      await process.stop();
      process = await start();
    } else if (choice === 8 && storage === 'a broker') {
      const names = shardNames({ cluster: 'local', name: 'alarm' }, 0);
      server.log(names.records.name).append({ subject: `${names.duePagePrefix}${pick(2)}`, data: Uint8Array.of(1) });
    }
    await clock.advance(pick(15_000));
  }
  await clock.advance(13 * minuteMs);
  const latenessMs = [...dueAtMs].map(([key, dueMs]) => (firedAtMs.get(key) ?? Number.POSITIVE_INFINITY) - dueMs);
  expect(firedAtMs.size).toBe(dueAtMs.size);
  expect(Math.min(...latenessMs)).toBeGreaterThanOrEqual(-100);
  expect(Math.max(...latenessMs)).toBeLessThan(takeoverMs);
};

const seedCount = Number(process.env.DUE_SEEDS ?? 2);

describe.each(['SQLite', 'a broker'] as const)('on %s', { tags: 'slow' }, (storage) => {
  test.each(Array.from({ length: seedCount }, (_, index) => index + 1))('each timer fires on time (seed %i)', (seed) =>
    simulate(storage, seed),
  );

  test('timers that became overdue during a downtime are read in batches, and all of them fire', async () => {
    const { start, settle, clock, firedAtMs } = deploy(storage);
    const random = createSeededRandom(1);
    const count = 3.5 * dueBatchSize;
    // Only a clock that has been set can show that a time is overdue.
    await clock.advance(1.8e12);
    const first = await start(0);
    // Whole minutes make many timers due at the same time, also at the end of a batch.
    const set = (number: number) =>
      first
        .alarm(`${number}`.padEnd(30, '-'))
        .send({ type: 'set', delayMs: Math.ceil(5 + 60 * random.fraction()) * minuteMs });
    await settle(Promise.all(Array.from({ length: count }, (_, number) => set(number))));
    // A checkpoint moves the due times from the log to the index.
    await clock.advance(20_000);
    await first.stop();
    await clock.advance(60 * minuteMs);
    const read = vi.spyOn(DueTimes.prototype, 'setIfEarlier');
    const wake = vi.spyOn(KeyedActor.prototype, 'wake');
    onTestFinished(() => void vi.restoreAllMocks());
    await start(0);
    await clock.advance(takeoverMs);
    expect(firedAtMs.size).toBeGreaterThan(0.85 * count);
    const [laterWake = 0] = wake.mock.invocationCallOrder.slice(dueBatchSize / 2);
    expect(read.mock.invocationCallOrder.filter((order) => order < laterWake).length).toBeLessThan(2.8 * dueBatchSize);
    await clock.advance(6 * minuteMs);
    expect(firedAtMs.size).toBe(count);
  }, 120_000);

  test.each([0, 3_600_000, -3_600_000, -20_000])(
    'a distant timer needs no memory, and keeps its duration if the clock jumps by %i ms',
    async (jumpMs) => {
      const { start, settle, clock, firedAtMs } = deploy(storage);
      const process = await start();
      const remember = vi.spyOn(DueTimes.prototype, 'set');
      onTestFinished(() => remember.mockRestore());
      const dueMs = clock.elapsed() + 5 * minuteMs;
      await settle(process.alarm('a').send({ type: 'set', delayMs: 5 * minuteMs }));
      await clock.advance(minuteMs);
      expect(remember.mock.calls.filter(([, atMs]) => atMs !== undefined)).toEqual([]);
      process.clock.step(jumpMs);
      await clock.advance(5 * minuteMs);
      expect(Math.abs((firedAtMs.get('a') ?? 0) - dueMs)).toBeLessThan(3_000);
    },
  );
});

test('a distant timer fires on a machine whose clock has not been set', { tags: 'slow' }, async () => {
  const { start, settle, clock, firedAtMs } = deploy('SQLite');
  const process = await start(0);
  await settle(process.alarm('a').send({ type: 'set', delayMs: 5 * minuteMs }));
  await clock.advance(5 * minuteMs + 1_000);
  expect(firedAtMs.has('a')).toBe(true);
});
