/** `doctor` lists every storage problem, and `status --check` fails only for confirmed ones. */
import { expect, test } from 'vitest';
import {
  confirmedStorageProblems,
  describeStorageProblems,
  unknownStorageReport,
} from '../../../cluster/status/storage.ts';

const healthy = { ...unknownStorageReport(''), error: null };

test('an account whose free space cannot be checked is listed, but is not a confirmed problem', () => {
  const report = { ...healthy, accountError: 'permission denied' };
  expect(describeStorageProblems(report)).toEqual([expect.stringContaining('cannot be checked: permission denied')]);
  expect(confirmedStorageProblems(report)).toEqual([]);
});

test('a nearly full account is a confirmed problem', () => {
  const report = { ...healthy, isAccountNearlyFull: true as const };
  expect(confirmedStorageProblems(report)).toEqual([expect.stringContaining('nearly full')]);
});
