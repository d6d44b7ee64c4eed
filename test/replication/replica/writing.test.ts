/** Tests the order in which remote changes reach the folder. */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import type { Disk } from '../../../replication/replica/disk.ts';
import { resolvingPair } from '../../support/replication/members.ts';
import { treeOf } from '../../support/trees.ts';

const withPhotos = async () => {
  const pair = resolvingPair();
  for (const year of ['2025', '2026']) {
    mkdirSync(join(pair.here, 'photos', year), { recursive: true });
    writeFileSync(join(pair.here, 'photos', year, 'a.jpg'), year);
  }
  await pair.exchangeAll();
  return pair;
};

it('a renamed directory disappears with its last file, rather than after a flush', async () => {
  const { here, there, us, exchangeAll } = await withPhotos();
  const disk = us.site.disk as Disk;
  const flush = disk.flush.bind(disk);
  const isEmptyAtFlush: boolean[] = [];
  vi.spyOn(disk, 'flush').mockImplementation(() => {
    isEmptyAtFlush.push(existsSync(join(there, 'photos')) && !existsSync(join(there, 'photos/2026/a.jpg')));
    return flush();
  });
  renameSync(join(here, 'photos'), join(here, 'pictures'));
  await exchangeAll();
  expect(new Set(isEmptyAtFlush)).toEqual(new Set([false]));
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a directory stays if only its files were deleted, or if another replica has added a file to it', async () => {
  const { here, there, exchangeAll } = await withPhotos();
  rmSync(join(here, 'photos/2025/a.jpg'));
  rmSync(join(here, 'photos/2026'), { recursive: true });
  writeFileSync(join(there, 'photos/2026/b.jpg'), 'new');
  await exchangeAll();
  const expected = { photos: 'folder', 'photos/2025': 'folder', 'photos/2026': 'folder', 'photos/2026/b.jpg': 'new' };
  expect([treeOf(here), treeOf(there)]).toEqual([expected, expected]);
});
