import { expect, test } from 'vitest';
import { backoffMs } from '../../timing/backoff.ts';

test('the delay grows by the factor, from the minimum to the maximum', () => {
  expect([0, 1, 2, 3].map((retries) => backoffMs(retries, { minMs: 10, maxMs: 50 }))).toEqual([10, 20, 40, 50]);
  expect(backoffMs(2, { minMs: 4, maxMs: 50, factor: 1.5 })).toBe(9);
});

test('a minimum of zero stays zero after any number of retries', () => {
  expect(backoffMs(5000, { minMs: 0, maxMs: 50 })).toBe(0);
});
