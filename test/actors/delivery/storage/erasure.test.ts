/** When deleted shares are erased from the log, and what `doctor` says about a cluster that accepts unsigned keys. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ErasureSchedule } from '../../../../actors/delivery/storage/erasure.ts';
import { secretsCheck } from '../../../../cli/doctor/secrets.ts';
import { writeCluster } from '../../../support/cluster/clusterFiles.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

test('erasure follows two seconds after the last deletion, and at most a minute after the first', () => {
  const schedule = new ErasureSchedule();
  expect(schedule.isDue(0)).toBe(false);
  schedule.recordDeletion(0);
  expect([schedule.isDue(1_999), schedule.isDue(2_000)]).toEqual([false, true]);
  schedule.recordDeletion(59_000);
  expect([schedule.isDue(59_999), schedule.isDue(60_000)]).toEqual([false, true]);
});

test('a failed erasure is retried, and large tables are erased less often', () => {
  const schedule = new ErasureSchedule();
  schedule.recordDeletion(0);
  schedule.recordFailure(2_000);
  expect([schedule.isDue(6_999), schedule.isDue(7_000)]).toEqual([false, true]);
  schedule.recordErasure(10_000, 10e6);
  expect(schedule.isDue(1e9)).toBe(false);
  schedule.recordDeletion(10_000);
  expect([schedule.isDue(109_999), schedule.isDue(110_000)]).toEqual([false, true]);
});

test('doctor warns only about a cluster that accepts unsigned keys', async () => {
  const checked = async (parameters: { onlySealedSecrets?: boolean }) => {
    const dir = join(temporaryDirectory(), 'lab');
    await writeCluster(dir, { validators: 1, devices: 0, parameters });
    return JSON.stringify(await secretsCheck({ dir, nodes: [] } as never));
  };
  expect(await checked({})).toBe('[]');
  expect(await checked({ onlySealedSecrets: false })).toMatch(/warn.*onlySealedSecrets.*membership renew/);
});
