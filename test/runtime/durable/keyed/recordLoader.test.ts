import { expect, test } from 'vitest';
import { RecordLoader } from '../../../../runtime/durable/keyed/recordLoader.ts';
import { deferred } from '../../../../timing/promises.ts';

test('a burst of reads runs 32 at a time, and continues past reads that fail or are no longer wanted', async () => {
  let [running, highest, started] = [0, 0, 0];
  const get = async (token: string): Promise<undefined> => {
    started++;
    highest = Math.max(highest, ++running);
    await Promise.resolve();
    running--;
    if (Number(token) < 50) throw new Error('timeout');
  };
  const loader = new RecordLoader({ get, isShared: true }, { resume: () => undefined });
  const load = (index: number) =>
    loader.load(String(index), () => {
      if (index >= 100 && index < 200) throw new Error('the actor has moved');
    });
  const results = await Promise.allSettled(Array.from({ length: 1_000 }, (_, index) => load(index)));
  expect([highest, started, results.filter(({ status }) => status === 'rejected').length]).toEqual([32, 900, 150]);
});

test('local reads that have waited for a commit continue only when they get a time slice', async () => {
  const [commit, slice] = [deferred<undefined>(), deferred<void>()];
  let started = 0;
  const get = (): Promise<undefined> => {
    started++;
    return commit.promise;
  };
  const loader = new RecordLoader({ get, isShared: false }, { resume: () => slice.promise });
  const loads = Array.from({ length: 1_000 }, (_, index) => loader.load(String(index), () => {}));
  commit.resolve(undefined);
  await loads[255];
  expect(started).toBe(256);
  slice.resolve();
  await Promise.all(loads);
  expect(started).toBe(1_000);
});
