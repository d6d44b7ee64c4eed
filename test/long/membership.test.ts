/** Checks that a million tampered membership snapshots are all rejected cleanly. */
import { expect, test } from 'vitest';
import { offerMutatedSnapshots } from '../support/durable/changedSnapshots.ts';

const count = 1_000_000;

test('none of a million tampered snapshots is accepted', { timeout: 3_600_000 }, () => {
  const refused = offerMutatedSnapshots(count, 1);
  process.stdout.write(`${JSON.stringify(refused)}\n`);
  expect(Object.values(refused).reduce((a, b) => a + b, 0)).toBe(count);
});
