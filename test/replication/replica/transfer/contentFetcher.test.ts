/** Downloaded content is verified against the hash in its signed change. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import { buildReplicaStatus } from '../../../../replication/replica/status.ts';
import { createPair, exchange } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

test('content that was damaged on the server is not written to the folder', async () => {
  const { here, there, eu, us } = createPair();
  writeFileSync(join(here, 'file'), 'a'.repeat(5_000));
  const load = vi.spyOn(us.site.coordinator, 'loadBlob').mockResolvedValue(utf8('b'.repeat(5_000)));
  await exchange(eu, us);
  expect(load).toHaveBeenCalled();
  expect(treeOf(there)).toEqual({});
});

test('status reports a download that keeps failing, until it succeeds', async () => {
  const { here, eu, us } = createPair();
  const status = () => buildReplicaStatus(us.site, us.world.clock.now());
  writeFileSync(join(here, 'photo'), 'a'.repeat(5_000));
  const load = vi.spyOn(us.site.coordinator, 'loadBlob').mockRejectedValue(new Error('the link broke'));
  load.mockImplementationOnce(async (_hash, _base, transfer) => {
    transfer?.onProgress?.(2_000);
    throw new Error('the link broke');
  });
  await exchange(eu, us);
  expect(status()).toMatchObject({ failures: [], moving: [{ path: 'photo', bytes: 2_000, of: 5_000 }] });
  await exchange(us);
  expect(status().failures).toEqual([expect.stringMatching(/receiving photo has failed 2 times.*the link broke/)]);
  load.mockRestore();
  await exchange(us);
  expect(status()).toMatchObject({ failures: [], moving: [], due: 0 });
});
