import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../index.ts';
import { Checkpointer } from '../../../storage/commitLog/checkpointer.ts';

const delayMs = 5_000;
const entriesMax = 1_024;

/** A log that records when its entries were appended, and when they were checkpointed. */
const openLog = () => {
  const { world, clock } = createVirtualWorld();
  const checkpoints: { readonly atMs: number; readonly changesAtMs: readonly number[] }[] = [];
  const log = { fill: 0, newestEntry: { changedIndex: 0 } };
  const tail: number[] = [];
  const save = async (): Promise<void> => {
    checkpoints.push({ atMs: world.clock.elapsed(), changesAtMs: tail.splice(0) });
    log.fill = 0;
  };
  const onFailure = (error: unknown): never => expect.unreachable(String(error));
  const checkpointer = new Checkpointer({ clock: world.clock, delayMs, log, save, onFailure });
  const change = async (thenWaitMs: number): Promise<void> => {
    log.fill = tail.push(world.clock.elapsed()) / entriesMax;
    log.newestEntry.changedIndex++;
    checkpointer.schedule();
    await clock.advance(thenWaitMs);
  };
  return { clock, checkpointer, checkpoints, tail, change };
};

test.each([
  { intervalMs: 1_000, count: 2 },
  { intervalMs: 50, count: 12 },
  { intervalMs: 6_000, count: 10 },
])('a change every $intervalMs ms causes $count checkpoints in a minute', async ({ intervalMs, count }) => {
  const { checkpoints, change } = openLog();
  for (let ms = 0; ms < 60_000; ms += intervalMs) await change(intervalMs);
  expect(checkpoints).toHaveLength(count);
});

test('entries without changes do not postpone a checkpoint', async () => {
  const { clock, checkpointer, checkpoints, change } = openLog();
  await change(delayMs - 1);
  checkpointer.schedule();
  await clock.advance(1);
  expect(checkpoints).toHaveLength(1);
});

test('a change waits longer than the delay only in a short tail that is still changing', async () => {
  const bursts = fc.array(fc.tuple(fc.integer({ min: 1, max: 40 }), fc.constantFrom(10, 400, 4_999, 5_001)), {
    maxLength: 4,
  });
  await fc.assert(
    fc.asyncProperty(bursts, async (load) => {
      const { clock, checkpoints, tail, change } = openLog();
      for (const [count, intervalMs] of load) for (let i = 0; i < count; i++) await change(intervalMs);
      await clock.advance(delayMs);
      expect(tail).toEqual([]);
      for (const { atMs, changesAtMs } of checkpoints) {
        expect(atMs - Math.max(...changesAtMs)).toBeLessThanOrEqual(delayMs);
        expect(atMs - Math.min(...changesAtMs)).toBeLessThanOrEqual((changesAtMs.length > 64 ? 1 : 6) * delayMs);
      }
    }),
    { numRuns: 20 },
  );
});
