/** Tests that only real deletions are propagated. Files that are merely hidden stay on other replicas and come back. */
import { mkdirSync, realpathSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { resolvingPair } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

const write = (folder: string, path: string, text = path): void => {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
};
const photos = ['photos/1.jpg', 'photos/2.jpg', 'photos/3.jpg'];

/** Creates two replicas with photos and a letter. `points` simulates the mount points of `eu`. */
const withPhotos = async () => {
  const pair = resolvingPair();
  const points: string[] = [];
  const { history } = pair.eu.site.replica;
  Object.assign(pair.eu.site, { disk: new NodeDisk(pair.here, { history, listMountPoints: () => points }) });
  for (const path of [...photos, 'letter']) write(pair.here, path);
  await pair.exchangeAll();
  const failures = (): string => [...pair.eu.site.failures.values()].join();
  return { ...pair, points, before: treeOf(pair.there), failures };
};

it('a disk mounted over a directory neither deletes the hidden files nor syncs its own', { tags: 'slow' }, async () => {
  const { here, there, before, exchangeAll, failures, points } = await withPhotos();
  renameSync(join(here, 'photos'), join(here, '.isochron/hidden'));
  write(here, 'photos/of somebody else.jpg');
  points.push(join(here, 'photos'));
  write(there, 'photos/new.jpg');
  await exchangeAll();
  expect(treeOf(there)).toEqual({ ...before, 'photos/new.jpg': 'photos/new.jpg' });
  expect(treeOf(here)).toEqual({
    letter: 'letter',
    photos: 'folder',
    'photos/of somebody else.jpg': 'photos/of somebody else.jpg',
  });
  expect(failures()).toContain('photos: another disk is mounted there and hides its files');
  points.pop();
  rmSync(join(here, 'photos'), { recursive: true });
  renameSync(join(here, '.isochron/hidden'), join(here, 'photos'));
  await exchangeAll();
  expect(treeOf(here)).toEqual(treeOf(there));
  expect(failures()).toBe('');
});

it('photos moved to a larger disk keep syncing, and missing ones are downloaded again', { tags: 'slow' }, async () => {
  const { here, there, before, exchangeAll, points } = await withPhotos();
  rmSync(join(here, photos[0] as string));
  points.push(join(here, 'photos'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(before);
  expect(treeOf(here)).toEqual(before);
  rmSync(join(here, photos[1] as string));
  await exchangeAll();
  const { [photos[1] as string]: _deleted, ...left } = before;
  expect(treeOf(there)).toEqual(left);
});

it('a directory replaced by a link to the outside is kept on other replicas until the deletion is confirmed', {
  tags: 'slow',
}, async () => {
  const { here, there, eu, before, exchangeAll, failures } = await withPhotos();
  const other = join(temporaryDirectory(), 'photos');
  renameSync(join(here, 'photos'), other);
  symlinkSync(other, join(here, 'photos'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(before);
  expect(failures()).toContain('photos: it was replaced by a link that points outside the folder');
  eu.site.disk?.acceptMasks();
  await exchangeAll();
  expect(treeOf(there)).toEqual({ letter: 'letter', photos: `-> ${other}` });
  expect(failures()).toBe('');
});

it('a directory can be replaced by a link to another directory in the share', async () => {
  const { here, there, exchangeAll } = await withPhotos();
  renameSync(join(here, 'photos'), join(here, 'pictures'));
  symlinkSync('pictures', join(here, 'photos'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(treeOf(there).photos).toBe('-> pictures');
});

it('files deleted while ignored are downloaded again when they are no longer ignored', async () => {
  const { here, there, before, exchangeAll } = await withPhotos();
  write(here, '.isochron/ignore', 'photos/');
  await exchangeAll();
  rmSync(join(here, 'photos'), { recursive: true });
  rmSync(join(here, '.isochron/ignore'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(before);
  expect(treeOf(here)).toEqual(before);
});

it.each([
  ['a file', 'letters/re\u0301sume\u0301', 'letters/r\u00e9sum\u00e9'],
  ['a folder', 're\u0301sume\u0301/letter', 'r\u00e9sum\u00e9/letter'],
])('%s keeps its name when it is rewritten in another Unicode form', { tags: 'slow' }, async (_what, first, next) => {
  const { here, there, exchangeAll } = resolvingPair();
  for (const [from, to] of [
    [first, next],
    [next, first],
  ] as const) {
    write(here, from, 'old');
    await exchangeAll();
    const [old, changed] = [from, to].map((path) => join(here, path.split('/')[0] as string)) as [string, string];
    if (old !== changed) renameSync(old, changed);
    rmSync(join(here, old === changed ? from : to));
    write(here, to, 'new');
    await exchangeAll();
    expect(treeOf(there)[next]).toBe('new');
    rmSync(join(here, to.split('/')[0] as string), { recursive: true });
    await exchangeAll();
    expect(treeOf(there)).toEqual({});
  }
});

it('accepting a disk changes the rules, so that its pending files are written', () => {
  const folder = realpathSync(temporaryDirectory());
  mkdirSync(join(folder, 'photos'));
  const disk = new NodeDisk(folder, { listMountPoints: () => [join(folder, 'photos')] });
  disk.refresh();
  const { rulesRevision: rules } = disk;
  expect(disk.isIgnored('photos/a')).toBe(true);
  disk.acceptDisk('photos');
  expect(disk.isIgnored('photos/a')).toBe(false);
  expect(disk.rulesRevision).not.toBe(rules);
});
