/** Tests what happens to queued changes when a replica narrows its selection. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { NodeDisk } from '../../../../replication/disk/nodeDisk.ts';
import { restrictToSubfolders } from '../../../../replication/disk/selectiveSync.ts';
import { scanAll } from '../../../../replication/replica/scanning.ts';
import { clock, createPair, exchange } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

it.each([1, 2, 3])('a new file that was saved %i times is sent only once it is selected again', async (saveCount) => {
  const { here, there, eu, us } = createPair();
  const { signal } = new AbortController();
  mkdirSync(join(here, 'docs'));
  for (let count = 1; count <= saveCount; count++) {
    writeFileSync(join(here, 'tax'), 'x'.repeat(count));
    await scanAll(eu.world, { ...eu.site, disk: new NodeDisk(here) }, signal);
  }
  restrictToSubfolders(here, ['docs']);
  await exchange(eu, us);
  expect(treeOf(there)).toEqual({ docs: 'folder' });
  restrictToSubfolders(here, ['.']);
  // Looser rules apply after a grace period, which starts when they are read.
  await exchange(eu);
  await clock.advance(10_000);
  await exchange(eu, us);
  expect(treeOf(there)).toEqual(treeOf(here));
});
