/** The order in which waiting jobs get the only worker, and what happens to that worker when a shard is lost. */
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../../index.ts';
import { Backlog } from '../../../../runtime/durable/keyed/backlog.ts';
import { toLaneRules } from '../../../../runtime/jobs/laneRun.ts';
import type { Partition } from '../../../../storage/actorStorage.ts';

const first = {} as Partition;
const second = {} as Partition;

const ignore = () => undefined;

const setUp = () => {
  const { clock } = createVirtualWorld();
  const woken: string[] = [];
  const backlog = new Backlog({
    clock,
    rules: toLaneRules({}),
    countFreeSlots: () => 1,
    onDequeued: ignore,
    onLeft: ignore,
  });
  // A woken job keeps loading, so it holds its slot until the test lets it enter.
  const wake = (token: string) => new Promise<void>(() => woken.push(token));
  for (const partition of [first, second]) {
    backlog.open(partition, { mayStart: () => true, wake, read: ignore });
    backlog.onScanned(partition);
  }
  return { backlog, clock, woken };
};

test('a new job does not overtake a waiting one, even if a worker is free', async () => {
  const { backlog, clock, woken } = setUp();
  backlog.add({ partition: first, token: 'old' }, 1);
  expect(backlog.enter({ partition: second, token: 'new' }, 2, 'needed')).toBe(false);
  await clock.advance(1);
  expect(woken).toEqual(['old']);
  expect(backlog.enter({ partition: first, token: 'old' }, 1, 'needed')).toBe(true);
  await clock.advance(1);
  expect(woken).toEqual(['old', 'new']);
});

test('losing a shard frees the slot of a job that was admitted but had not started', async () => {
  const { backlog, clock, woken } = setUp();
  backlog.add({ partition: first, token: 'admitted' }, 1);
  backlog.add({ partition: first, token: 'waiting' }, 2);
  backlog.add({ partition: second, token: 'other' }, 3);
  await clock.advance(1);
  backlog.close(first);
  await clock.advance(1);
  expect([woken, backlog.size]).toEqual([['admitted', 'other'], 1]);
});
