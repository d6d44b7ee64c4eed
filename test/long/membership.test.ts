/** Checks that tampered membership snapshots are all rejected cleanly. */
import { expect, test } from 'vitest';
import { offerMutatedSnapshots } from '../support/durable/changedSnapshots.ts';
import { scaled } from './scale.ts';

const count = scaled(30_000);

test(`none of ${count} tampered snapshots is accepted`, () => {
  const refused = offerMutatedSnapshots(count, 1);
  process.stdout.write(`${JSON.stringify(refused)}\n`);
  expect(Object.values(refused).reduce((a, b) => a + b, 0)).toBe(count);
});
