/** Tests `restore --to` with destinations outside and inside the share. */
import { readdirSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { pieceBytes } from '../../../replication/messages/content.ts';
import { previewExternalRestore, restoreToExternalPath } from '../../../replication/process/restoreOutside.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { restoreVersions } from '../../../replication/replica/history/restoring.ts';
import { clock, createPair } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

const context = { clock, signal: new AbortController().signal };

/** `eu` has replaced two files, so only the server has the large one's old content. */
const edited = async () => {
  const pair = createPair();
  const write = (name: string, text: string): void => {
    writeFileSync(join(pair.here, name), text, { mode: 0o700 });
    utimesSync(join(pair.here, name), clock.now() / 1_000, clock.now() / 1_000);
  };
  write('large', `${'a'.repeat(pieceBytes)}end`);
  for (const name of ['small', 'unchanged']) write(name, name);
  await pair.exchangeAll();
  const [atMs, before] = [clock.now(), treeOf(pair.here)];
  await clock.advance(60_000);
  for (const name of ['large', 'small']) write(name, 'edited');
  await pair.exchangeAll();
  return { ...pair, site: pair.eu.site as FolderContext, atMs, before };
};

it('a folder is restored outside the share, from this disk and the server, and the share does not change', {
  tags: 'slow',
}, async () => {
  const { site, atMs, before, here } = await edited();
  const [to, now] = [join(temporaryDirectory(), 'trial'), treeOf(here)];
  const request = { path: '', atMs, to };
  const { elsewhere, missing } = await previewExternalRestore(site, request, context);
  expect([missing.length, elsewhere]).toEqual([3, 1]);
  expect(await restoreToExternalPath(site, request, context)).toMatchObject({ restored: missing, failed: [] });
  expect(treeOf(to)).toEqual(before);
  expect(readdirSync(to)).toEqual(['large', 'small', 'unchanged']);
  expect(statSync(join(to, 'small')).mode & 0o777).toBe(0o700);
  expect([treeOf(here), site.replica.records.queue.size, site.downloads.missingBlobs.size]).toEqual([now, 0, 0]);
});

it('nothing outside the share is overwritten', async () => {
  const { site, atMs } = await edited();
  const to = temporaryDirectory();
  writeFileSync(join(to, 'small'), 'mine');
  writeFileSync(join(to, 'unchanged'), 'unchanged');
  const failed = [{ path: join(to, 'small'), reason: expect.stringContaining('another file exists there') }];
  expect(await restoreToExternalPath(site, { path: '', atMs, to }, context)).toMatchObject({ failed, same: 1 });
  expect(treeOf(to).small).toBe('mine');
});

it('the whole share is restored into a folder inside it', { tags: 'slow' }, async () => {
  const { site, atMs } = await edited();
  const { restored } = await restoreVersions(site, { path: '', atMs, to: 'trial' }, context);
  expect(restored.toSorted()).toEqual(['trial/large', 'trial/small', 'trial/unchanged']);
});
