/** The commit queue on a real file. commitQueue.integration.test.ts adds power cuts and failing flushes. */
import { rmSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { LocalDeadLetterLog } from '../../../storage/embedded/deadLetterLog.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { readBetweenCommits } from '../../../storage/queuedWrites.ts';
import { openQueuedStore } from '../../support/storage/queuedStore.ts';

const bytesMax = 400_000;
const tooLarge = new Uint8Array(bytesMax);

test('commits move to the background and back as the disk changes, but not for one slow commit', async () => {
  const { store, commitQueue, disk } = openQueuedStore();
  const runsInBackground = async (commitMs: number): Promise<boolean> => {
    disk.commitMs = commitMs;
    let isInBackground = false;
    await commitQueue.add(({ afterCommit }) => {
      store.put('a', 1);
      afterCommit(() => (isInBackground = commitQueue.runningCommit !== undefined));
    });
    return isInBackground;
  };
  const results: number[] = [];
  for (const commitMs of [50, 0, 3, 3, 3, 3, 3, 0, 0, 0, 3, 3]) results.push(Number(await runsInBackground(commitMs)));
  expect(results).toEqual([0, 0, 0, 0, 0, 0, 1, 1, 1, 0, 0, 0]);
});

test('a reader gets its turn although a writer never pauses', async () => {
  const { store, commitQueue, setDiskSlow } = openQueuedStore();
  setDiskSlow(true);
  let isWriting = true;
  const write = async (): Promise<void> => {
    for (let count = 1; isWriting; count++) await commitQueue.add(() => store.put('count', count));
  };
  const writing = write();
  while (commitQueue.runningCommit === undefined) await nextTurn();
  expect(await readBetweenCommits(store, () => [commitQueue.runningCommit, typeof store.get('count')])).toEqual([
    undefined,
    'number',
  ]);
  isWriting = false;
  await writing;
});

test('closing stores the running commit and the waiting writes', async () => {
  const { file, store, commitQueue, setDiskSlow } = openQueuedStore();
  setDiskSlow(true);
  const running = commitQueue.add(() => store.put('a', 1));
  await nextTurn();
  const waiting = commitQueue.add(() => store.put('b', 2));
  store.close();
  await Promise.all([running, waiting]);
  await expect(commitQueue.add(() => store.put('c', 3))).rejects.toMatchObject({ code: 'STORE_CLOSED' });
  const reopened = openQueuedStore(file).store;
  expect(['a', 'b', 'c'].map((key) => reopened.get(key))).toEqual([1, 2, undefined]);
});

test('a failed transaction is reported although its repetition succeeds', async () => {
  const onFailure = vi.fn();
  const { store, commitQueue } = openQueuedStore(undefined, { bytesMax, onFailure });
  const values = [tooLarge, 1];
  await commitQueue.add(() => store.put('a', values.shift() ?? 2));
  expect([store.get('a'), store.failure]).toEqual([1, undefined]);
  expect(onFailure.mock.calls).toMatchObject([['commit', { code: 'STORE_FULL' }]]);
});

test('every write of a failed transaction learns of the rollback before it is repeated', async () => {
  const { store, commitQueue } = openQueuedStore(undefined, { bytesMax });
  let nextNumber = 0;
  const append = (key: string) =>
    commitQueue.add(({ afterRollback }) => {
      afterRollback(() => nextNumber--);
      store.put(key, nextNumber++);
    });
  const written = [append('a'), append('b')];
  await expect(commitQueue.add(() => store.put('c', tooLarge))).rejects.toMatchObject({ code: 'STORE_FULL' });
  await Promise.all(written);
  expect([store.get('a'), store.get('b'), nextNumber]).toEqual([0, 1, 2]);
});

test('a write that continues after an error is applied once, although SQLite has left the transaction', async () => {
  const { store, commitQueue } = openQueuedStore(undefined, { bytesMax });
  const increment = (key: string): void => store.put(key, Number(store.get(key) ?? 0) + 1);
  await Promise.all([
    commitQueue.add(() => increment('before')),
    commitQueue.add(() => {
      expect(() => store.put('large', tooLarge)).toThrow('the disk is full');
      increment('fallback');
    }),
    commitQueue.add(() => increment('after')),
  ]);
  expect(['before', 'fallback', 'after'].map((key) => store.get(key))).toEqual([1, 1, 1]);
});

test.each([false, true])('a commit fails if the file is deleted while it runs (then closed: %s)', async (closes) => {
  const { file, store, commitQueue, setDiskSlow } = openQueuedStore();
  setDiskSlow(true);
  const written = commitQueue.add(() => {
    store.put('a', 1);
    rmSync(file, { force: true });
    if (closes) queueMicrotask(() => store.close());
  });
  await expect(written).rejects.toMatchObject({ code: closes ? 'STORE_CLOSED' : 'STORE_FAILED' });
});

test.each([1, 2, 3])(
  'a write succeeds or fails by itself, and is visible only if it succeeds (seed %i)',
  { tags: 'slow' },
  async (seed) => {
    const random = createSeededRandom(seed);
    const { store, commitQueue, setDiskSlow } = openQueuedStore(undefined, { bytesMax });
    const writes: Promise<void>[] = [];
    const [expectedKeys, acknowledgedKeys] = [new Set<string>(), [] as string[]];
    const queue = (key: string, fault: number): void => {
      if (fault > 1) expectedKeys.add(key);
      const written = commitQueue.add(({ afterCommit }) => {
        if (fault === 0) throw new Error('a bug');
        store.putAll({ [key]: fault === 1 ? tooLarge : 1 });
        afterCommit(() => acknowledgedKeys.push(key));
      });
      writes.push(fault > 1 ? written : expect(written).rejects.toThrow(fault === 0 ? 'a bug' : 'the disk is full'));
    };
    for (let step = 0; step < 300; step++) {
      const choice = random.fraction();
      if (choice < 0.55) queue(`queued.${step}`, Math.floor(20 * random.fraction()));
      else if (choice < 0.6) store.put('direct', step);
      else if (choice < 0.62) setDiskSlow(random.fraction() < 0.8);
      else if (choice < 0.85) await nextTurn();
      const keys = store.keys('queued.');
      expect(keys.filter((key) => !expectedKeys.has(key))).toEqual([]);
      expect(keys).toEqual(expect.arrayContaining(acknowledgedKeys));
    }
    await Promise.all(writes);
    expect(acknowledgedKeys).toEqual([...expectedKeys]);
    expect(store.keys('queued.')).toEqual([...expectedKeys].sort());
  },
);

test.each([1, 2, 3])(
  'dead letters that share commits end up as if each had its own (seed %i)',
  { tags: 'slow' },
  async (seed) => {
    const random = createSeededRandom(seed);
    const below = (limit: number): number => Math.floor(limit * random.fraction());
    const { store, commitQueue, setDiskSlow } = openQueuedStore(undefined, { bytesMax });
    const model = createMemoryStore();
    const logs = [store, model].map((target) => new LocalDeadLetterLog(target, 'order', createVirtualClock()));
    const results: Promise<unknown[]>[] = [];
    setDiskSlow(true);
    for (let step = 0; step < 300; step++) {
      const [choice, token, number] = [below(12), `key-${below(4)}`, below(step + 1)];
      const letters = [{ id: `id-${below(100)}`, data: new Uint8Array(below(50)) }];
      const run = (log: LocalDeadLetterLog): Promise<unknown> => {
        if (choice < 7) return log.add(token, letters);
        return choice < 11 ? log.remove(number) : log.removeAll(token);
      };
      results.push(Promise.all(logs.map(run)));
      // Another writer's failure rolls the shared transaction back.
      if (below(15) === 0) void commitQueue.add(() => store.put('large', tooLarge)).catch(() => undefined);
      if (below(4) === 0) await nextTurn();
      if (below(20) > 0) continue;
      const [actual, expected] = await Promise.all(logs.map((log) => log.count(token)));
      expect(actual).toBe(expected);
    }
    for (const [actual, expected] of await Promise.all(results)) expect(actual).toEqual(expected);
    const [actual, expected] = [store, model].map((target) =>
      target.keys('letter').map((key) => [key, target.get(key)]),
    );
    expect(actual).toEqual(expected);
  },
);
