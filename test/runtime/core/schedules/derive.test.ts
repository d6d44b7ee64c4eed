/** An edited schedule starts at the deployment, repeats no occurrence, and loses none that was due. */
import { expect, test } from 'vitest';
import type { ScheduleTime } from '../../../../index.ts';
import { checkSchedules } from '../../../../runtime/core/schedules/declared.ts';
import { deriveSchedules } from '../../../../runtime/core/schedules/derive.ts';
import { nextDueMs, type PendingSchedule } from '../../../../runtime/core/schedules/pending.ts';

const msOf = (time: string): number => Date.parse(`2030-${time}Z`);
const utc = (at: string) => ({ at, timeZone: 'UTC' });
const sentMs = msOf('02-01T06:00');

const nextAfterEdit = (at: string, time: ScheduleTime | (() => ScheduleTime), deployedAt: string): number => {
  const nowMs = msOf(deployedAt);
  const previous = [{ type: 'bill', ...utc(at), sinceMs: sentMs }];
  const derivation = { actorName: 'plan', state: { value: '', context: {} }, previous, nowMs, deployedAtMs: nowMs };
  return Math.min(...deriveSchedules({ bill: time }, derivation).map((schedule) => nextDueMs(schedule, nowMs)));
};

test.each([
  ['a later hour', utc('0 7 1 * *'), '02-20T00:00', '03-01T07:00'],
  ['a later hour, just after the event', utc('0 7 1 * *'), '02-01T06:30', '03-01T07:00'],
  [
    'another zone, just after the event',
    { at: '0 6 1 * *', timeZone: 'America/New_York' },
    '02-01T06:30',
    '03-01T11:00',
  ],
  ['a daily pattern', utc('0 7 * * *'), '02-20T00:00', '02-20T07:00'],
  ['a later hour, after a missed event', utc('0 7 1 * *'), '03-01T06:30', '03-01T06:00'],
])('a monthly schedule that is changed to %s', (_, time, deployedAt, expected) => {
  expect(nextAfterEdit('0 6 1 * *', time, deployedAt)).toBe(msOf(expected));
});

test('a computed date that was sent is not sent again when its function is edited', () => {
  expect(nextAfterEdit('2030-02-01T06:00', () => utc('2030-02-01T07:00'), '02-20T00:00')).toBe(
    Number.POSITIVE_INFINITY,
  );
});

test('a schedule of release 0.6 that sent its event late does not repeat it after an edit', () => {
  const nowMs = msOf('02-05T00:00');
  const previous = [{ type: 'bill', ...utc('0 6 1 * *'), sinceMs: msOf('02-02T12:00') }];
  const derivation = { actorName: 'plan', state: { value: '', context: {} }, previous, nowMs, deployedAtMs: nowMs };
  const schedules = deriveSchedules({ bill: utc('0 6 15 * *') }, derivation);
  expect(schedules.map((schedule) => nextDueMs(schedule, nowMs))).toEqual([msOf('03-15T06:00')]);
});

test('a new pattern must have an occurrence, whereas a past date and a stored pattern stay valid', () => {
  const never = '0 0 30 2 *';
  const derive = (at: string, previous: readonly PendingSchedule[] = []) =>
    deriveSchedules(
      { bill: () => at },
      { actorName: 'plan', state: { value: '', context: {} }, previous, nowMs: sentMs },
    );
  for (const check of [derive, (at: string) => checkSchedules('plan', { bill: at }, ['bill'])]) {
    expect(() => check(never)).toThrow(`the pattern '${never}' never occurs`);
    for (const valid of ['0 0 29 2 *', '2001-02-03', '1960-01-01']) check(valid);
  }
  expect(derive(never, [{ type: 'bill', at: never, sinceMs: 0 }])).toHaveLength(1);
});
