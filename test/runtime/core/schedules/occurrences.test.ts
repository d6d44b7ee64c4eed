/** The time of a schedule that is a date. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { nextOccurrenceAfter } from '../../../../runtime/core/schedules/occurrences.ts';
import { afterSending } from '../../../../runtime/core/schedules/pending.ts';

test.each([{}, { timeZone: 'Asia/Tokyo' }])('an ISO date keeps its milliseconds: %j', (zone) => {
  const property = fc.property(fc.integer({ min: 1_800_000_000_000, max: 1_800_000_100_000 }), (atMs) => {
    expect(nextOccurrenceAfter({ at: new Date(atMs).toISOString(), ...zone }, 0)).toBe(atMs);
  });
  fc.assert(property, { numRuns: 200 });
});

test.each([
  ['2027-02-01T10:00:04.400Z', '2027-02-01T10:00:04.800Z'],
  ['2027-02-01T10:00:04.999Z', '2027-02-01T10:00:05.998Z'],
])('once %s is sent, release 0.9 does not find it due at %s', (at, legacyTime) => {
  const { sinceMs } = afterSending({ type: 'remind', at, sinceMs: 0 }, Date.parse(at));
  expect(sinceMs).toBeGreaterThanOrEqual(Date.parse(legacyTime));
});
