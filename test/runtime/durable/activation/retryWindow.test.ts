/** Both halves of the rule that evidence outlives every retry, with clocks that pause and jump. */
import { expect, test } from 'vitest';
import type { Clock } from '../../../../index.ts';
import {
  EvidenceClock,
  evidenceClockOf,
  evidenceLifetimeMs,
  RetryWindow,
} from '../../../../runtime/durable/activation/retryWindow.ts';
import type { Ownership } from '../../../../storage/actorStorage.ts';

const createClock = () => {
  const time = { wallMs: 1_000_000, elapsedMs: 500 };
  const pass = (wallMs: number, elapsedMs = wallMs): void => {
    time.wallMs += wallMs;
    time.elapsedMs += elapsedMs;
  };
  return { pass, clock: { now: () => time.wallMs, elapsed: () => time.elapsedMs } as Clock };
};

test.each([
  ['the computer is suspended', 1, 0],
  ['the wall clock is set back', -1, 1],
])('attempts end after half the lifetime of the evidence, even if %s', (_, wallRate, elapsedRate) => {
  const { clock, pass } = createClock();
  const window = new RetryWindow(clock);
  pass(evidenceLifetimeMs);
  expect([window.hasClosed, window.admitAttempt()]).toEqual([false, true]);
  pass((wallRate * evidenceLifetimeMs) / 2, (elapsedRate * evidenceLifetimeMs) / 2);
  expect(window.admitAttempt()).toBe(true);
  pass(wallRate, elapsedRate);
  expect([window.hasClosed, window.admitAttempt()]).toEqual([true, false]);
});

test.each([
  ['from this period', -2_000, 2_000],
  ['from an earlier owner', -60_000, 5_000],
  ['that is slightly ahead', 1_000, 0],
  ['from a clock that was far ahead', 1_001, 5_000],
])('five seconds after a takeover, a timestamp %s has the right minimum age', (_, offsetMs, ageMs) => {
  const { clock, pass } = createClock();
  const evidenceClock = new EvidenceClock(clock);
  pass(5_000);
  expect(evidenceClock.minimumAgeMs(clock.now() + offsetMs)).toBe(ageMs);
});

test.each([
  [999, 5_000],
  [1_000, 0],
  [-1_000, 0],
])('after the wall clock jumps by %i ms, a timestamp is at least %i ms old', (jumpMs, ageMs) => {
  const { clock, pass } = createClock();
  const evidenceClock = new EvidenceClock(clock);
  const atMs = evidenceClock.now();
  pass(5_000 + jumpMs, 5_000);
  expect(evidenceClock.minimumAgeMs(atMs)).toBe(ageMs);
});

test('the records of one ownership period share a clock, and the next period has another', () => {
  const { clock } = createClock();
  const [first, second] = [{ clock }, { clock }] as unknown as [Ownership, Ownership];
  expect(evidenceClockOf(first)).toBe(evidenceClockOf(first));
  expect(evidenceClockOf(second)).not.toBe(evidenceClockOf(first));
});
