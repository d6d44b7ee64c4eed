/** Each rule that keeps a distant timer alive while it is only in the store. dueScanner.test.ts combines them. */
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../../index.ts';
import { DueScanner } from '../../../../runtime/durable/keyed/dueScanner.ts';
import { type DueRange, isInRange } from '../../../../storage/dueTimes.ts';

const startMs = Date.UTC(2026, 0);
const minuteMs = 60_000;

/** Starts the first scan of a partition with these due times. */
const setUp = (times: Record<string, number>, overrides: object = {}) => {
  const { clock } = createVirtualWorld({ startMs });
  const reported = new Set<string>();
  const partition = {
    clock,
    hasDueIndex: true,
    hasUnreadDueTimes: false,
    dueTimes: async (range: DueRange) => {
      partition.hasUnreadDueTimes = Object.values(times).some((dueMs) => dueMs > range.untilMs);
      return new Map(Object.entries(times).filter(([, dueMs]) => isInRange(dueMs, range)));
    },
    ...overrides,
  };
  const scanner = new DueScanner(partition as never, undefined as never, {
    onDue: (token) => reported.add(token),
    onScanned: () => undefined,
    afterDueActors: (callback) => callback(),
  });
  scanner.scan();
  return { clock, reported, scanner, times };
};

test('scans continue until each stored time has been reported, shortly before it is due', async () => {
  const { clock, reported } = setUp({ sooner: startMs + 5 * minuteMs, later: startMs + 10 * minuteMs });
  await clock.advance(5 * minuteMs - 1);
  expect([...reported]).toEqual(['sooner']);
  await clock.advance(5 * minuteMs);
  expect([...reported]).toEqual(['sooner', 'later']);
});

test.each(['during', 'after'])('a timer that leaves memory %s the last scan causes further scans', async (when) => {
  const { clock, reported, scanner, times } = setUp({});
  if (when === 'after') await clock.advance(1);
  times.alarm = clock.now() + 5 * minuteMs;
  expect(scanner.leaveToScan('alarm', times.alarm)).toBe(true);
  await clock.advance(5 * minuteMs - 1);
  expect([...reported]).toEqual(['alarm']);
});

test.each([
  ['its time has already been scanned', minuteMs, {}],
  ['the store has no index', 5 * minuteMs, { hasDueIndex: false }],
  ['the store would not report it', 5 * minuteMs, { leaveToScan: () => false }],
])('a timer stays in memory if %s', (_, delayMs, overrides) => {
  expect(setUp({}, overrides).scanner.leaveToScan('alarm', startMs + delayMs)).toBe(false);
});

test('a time that the store has moved just behind the end of a scan is still reported', async () => {
  const { clock, reported, times } = setUp({ alarm: startMs + minuteMs + 1_000 });
  await clock.advance(1);
  times.alarm = startMs + minuteMs - 1_000;
  await clock.advance(minuteMs - 2_000);
  expect([...reported]).toEqual(['alarm']);
});

test('the batches of overdue times follow each other without a pause', async () => {
  const times = { first: startMs - 2 * minuteMs, second: startMs - minuteMs, third: startMs };
  const findDueBatchEnd = (afterMs: number) => [times.first, times.second].find((dueMs) => dueMs > afterMs);
  const { clock, reported } = setUp(times, { findDueBatchEnd });
  await clock.advance(100);
  expect([...reported]).toEqual(['first', 'second', 'third']);
});
