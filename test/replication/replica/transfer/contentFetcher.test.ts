/** Downloaded content is verified against the hash in its signed change. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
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
