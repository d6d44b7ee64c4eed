/** How a stream leader's report on its followers is interpreted. An age of 0 means that a follower never responded. */
import { expect, test } from 'vitest';
import { hasAbsentReplica, quorumAgeMs } from '../../../storage/jetstream/leaderInfo.ts';

const reportOf = (agesMs: readonly number[]) =>
  ({ cluster: { replicas: agesMs.map((ageMs) => ({ active: ageMs * 1e6 })) } }) as Parameters<typeof quorumAgeMs>[0];

test.each([
  [[], 0],
  [[90], 90],
  [[100, 90], 90],
  [[0, 90], 90],
  [[0, 0], Number.POSITIVE_INFINITY],
  [[30, 10, 20], 20],
  [[40, 30, 10, 20], 20],
])('with followers that responded %j ms ago, the leader last had a majority %d ms ago', (agesMs, expected) => {
  expect(quorumAgeMs(reportOf(agesMs))).toBe(expected);
});

test.each([
  [[1, 1_500], false],
  [[1, 1_501], true],
  [[1, 0], true],
])('with followers that responded %j ms ago, a replica is absent: %s', (agesMs, expected) => {
  expect(hasAbsentReplica(reportOf(agesMs))).toBe(expected);
});
