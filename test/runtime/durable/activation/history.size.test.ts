/** A history adds little to each commit, and still lists every step for as long as it is retained. */
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { StoreError } from '../../../../storage/errors.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const textBytes = 30_000;
const hourMs = 3_600_000;
const countsUpTo = (last: number) => Array.from({ length: last + 1 }, (_, count) => count);

const open = async (kind: StorageKind, { length = textBytes, historyMs = 24 * hourMs, idleMs = hourMs } = {}) => {
  const text = '.'.repeat(length);
  const order = defineActor({
    name: 'order',
    durable: { version: 1 },
    machine: createMachine({
      context: { count: 0, text },
      on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
    }),
  });
  const { start, settle, server, clock } = createDeployment(kind);
  server.shardCount = 1;
  const launch = () => start([keyed(order, { historyMs, idleMs })]);
  let process = await launch();
  const add = async (count: number, pauseMs = 0, key = 'a'): Promise<void> => {
    for (let sent = 0; sent < count; sent++) {
      await settle(process.system.actor(order, key).send({ type: 'add' }));
      await clock.advance(pauseMs);
    }
  };
  const readCounts = async (limit = 1_000) =>
    ((await settle(process.system.history(order, 'a', { limit }))) ?? []).map(({ snapshot }) => {
      const context = snapshot.context as { count: number; text: string };
      expect(context.text === text).toBe(true);
      return context.count;
    });
  const crash = async (): Promise<void> => {
    process.kill();
    await clock.advance(100);
    process = await launch();
  };
  /** Counts the bytes that the local store receives from now on. */
  const meter = (refusedPrefix?: string) => {
    const { store } = process;
    const putAll = store.putAll.bind(store);
    const written = { bytes: 0 };
    store.putAll = (entries) => {
      if (refusedPrefix !== undefined && Object.keys(entries).some((key) => key.startsWith(refusedPrefix)))
        throw new StoreError('STORE_FULL', 'app.db', 'full');
      for (const value of Object.values(entries)) written.bytes += value instanceof Uint8Array ? value.length : 0;
      putAll(entries);
    };
    return written;
  };
  return { clock, add, readCounts, crash, meter };
};

test('the commits of a busy actor do not repeat its large context', async () => {
  const { add, meter } = await open('a local store');
  const written = meter();
  await add(100);
  expect(written.bytes / 100 / textBytes).toBeGreaterThan(1);
  expect(written.bytes / 100 / textBytes).toBeLessThan(1.34);
});

test('an actor that is passivated after each event sheds the steps that are in a segment', async () => {
  const { add, meter, readCounts } = await open('a local store', { length: 0, idleMs: 1_000 });
  await add(60, 60_000);
  const written = meter();
  await add(40, 60_000);
  expect(written.bytes / 40).toBeLessThan(5_000);
  expect(await readCounts()).toEqual(countsUpTo(100));
});

test('a large step stays in the record while segments are refused', async () => {
  const { add, meter, readCounts, crash } = await open('a local store');
  meter('past.');
  await add(5);
  await crash();
  expect(await readCounts()).toEqual(countsUpTo(5));
});

describe.each(storageKinds)('on %s', (kind) => {
  test('each step has the whole context, wherever the process is killed', { tags: 'slow' }, async () => {
    const { add, crash, readCounts } = await open(kind);
    let count = 0;
    for (const eventCount of [1, 2, 3, 4, 22, 23, 25]) {
      await add(eventCount);
      await crash();
      count += eventCount;
      expect(await readCounts()).toEqual(countsUpTo(count));
      expect(await readCounts(1)).toEqual([count]);
    }
  });
});

test('a step is retained for `historyMs`, although it builds on an older segment', { tags: 'slow' }, async () => {
  const historyMs = 100_000;
  const { clock, add, readCounts } = await open('a broker', { historyMs });
  await add(3);
  const sentMs: number[] = [];
  for (let count = 0; count < 10; count++) {
    await clock.advance(3_000);
    sentMs.push(clock.now());
    await add(1);
  }
  for (let second = 0; second < 130; second++) {
    await clock.advance(1_000);
    const counts = await readCounts();
    const retained = sentMs.flatMap((atMs, index) => (clock.now() < atMs + historyMs ? 4 + index : []));
    expect(counts).toEqual(expect.arrayContaining(retained));
  }
  expect(await readCounts()).not.toContain(1);
});
