/** The exact numbers at which deletions are held for confirmation. */
import { expect, test } from 'vitest';
import { DeletionGuard } from '../../../replication/replica/deletionGuard.ts';

const scan = (guard: DeletionGuard, gone: number, all: number, nowMs = 0) =>
  guard.evaluate({ missingCount: gone, fileCount: all, nowMs, countVanished: async () => gone });

test.each([
  [9, 9, 0],
  [10, 10, 10],
  [10, 11, 0],
  [99, 100, 0],
  [100, 199, 100],
  [100, 200, 0],
])('if %i of %i files vanish, %i deletions are held', async (gone, all, held) => {
  expect(await scan(new DeletionGuard(false), gone, all)).toBe(held);
});

test.each([
  [60_000, 50],
  [60_001, 0],
])('if two thirds vanish in two steps %i ms apart, %i deletions are held', async (gapMs, held) => {
  const guard = new DeletionGuard(false);
  await scan(guard, 50, 150);
  expect(await scan(guard, 50, 100, gapMs)).toBe(held);
});

test('new files do not lift a hold', async () => {
  const guard = new DeletionGuard(false);
  guard.heldCount = 10;
  expect(await scan(guard, 10, 1_000)).toBe(10);
});
