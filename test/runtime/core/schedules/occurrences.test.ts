/** The time of a schedule that is a date. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { nextOccurrenceAfter } from '../../../../runtime/core/schedules/occurrences.ts';

test.each([{}, { timeZone: 'Asia/Tokyo' }])('an ISO date keeps its milliseconds: %j', (zone) => {
  const property = fc.property(fc.integer({ min: 1_800_000_000_000, max: 1_800_000_100_000 }), (atMs) => {
    expect(nextOccurrenceAfter({ at: new Date(atMs).toISOString(), ...zone }, 0)).toBe(atMs);
  });
  fc.assert(property, { numRuns: 200 });
});
