/** Files that were moved out of the selection stay in the status until each of them has returned. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { restrictToSubfolders } from '../../../replication/disk/selectiveSync.ts';
import { scanAll } from '../../../replication/replica/scanning.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { createPair } from '../../support/replication/members.ts';

it('a second move does not replace the report of the first one', async () => {
  const { here, eu } = createPair();
  const { signal } = new AbortController();
  mkdirSync(join(here, 'docs'));
  for (const name of ['letter', 'report']) writeFileSync(join(here, 'docs', name), name);
  restrictToSubfolders(here, ['docs']);
  const context = { ...eu.site, disk: new NodeDisk(here) };
  await scanAll(eu.world, context, signal);
  const reportsAfterMove = async (from: string, to: string) => {
    renameSync(join(here, from), join(here, to));
    await scanAll(eu.world, context, signal);
    const { troubles } = buildReplicaStatus(context, eu.world.clock.now());
    return troubles.map(({ code, path }) => `${code} ${path}`).sort();
  };
  const [letter, report] = ['LEFT_SELECTION docs/letter', 'LEFT_SELECTION docs/report'];
  expect(await reportsAfterMove('docs/letter', 'letter')).toEqual([letter]);
  expect(await reportsAfterMove('docs/report', 'report')).toEqual([letter, report]);
  expect(await reportsAfterMove('letter', 'docs/letter')).toEqual([report]);
});
