/** A confirmation or an undo covers one mass deletion, and nothing else. */
// @module-tag slow
import { cpSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { restoreVersions } from '../../../replication/replica/history/restoring.ts';
import { undoDeletion } from '../../../replication/replica/history/undoDeletion.ts';
import { confirmDeletions, findMassDeletion } from '../../../replication/replica/massDeletion.ts';
import { findGroupRestore, resultsMax } from '../../../replication/replica/versionQueries.ts';
import { checkUndoOfMassDeletion } from '../../support/replication/massDeletions.ts';
import { clock, createPair, exchange } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

const operation = { clock, signal: new AbortController().signal };

const syncedPair = async (fileCounts: Record<string, number>) => {
  const pair = createPair();
  for (const [folder, count] of Object.entries(fileCounts)) {
    mkdirSync(join(pair.here, folder));
    for (let index = 0; index < count; index++)
      writeFileSync(join(pair.here, folder, `${index}`), `${folder} ${index}`);
  }
  await pair.exchangeAll();
  return {
    ...pair,
    site: pair.eu.site as FolderContext,
    remove: (path: string) => rmSync(join(pair.here, path), { recursive: true }),
    foldersThere: () => Object.keys(treeOf(pair.there)).filter((path) => !path.includes('/')),
  };
};

test.each([1, 2, 3, 4, 5, 6])(
  'an undo brings back every file of the deletion and changes nothing else, with seed %i',
  checkUndoOfMassDeletion,
);

test('a confirmation covers no deletion that follows it, even before the next scan', async () => {
  const { eu, site, remove, exchangeAll, foldersThere } = await syncedPair({ photos: 120, letters: 100 });
  remove('photos');
  await exchange(eu);
  confirmDeletions(site);
  remove('letters');
  await exchangeAll();
  expect(foldersThere()).toEqual(['letters']);
  expect(findMassDeletion(site.replica)).toMatchObject({ folder: 'letters', fileCount: 100 });
});

test('an unused confirmation covers no later deletion of the same files', async () => {
  const { eu, here, site, remove, exchangeAll, foldersThere } = await syncedPair({ photos: 10 });
  remove('photos');
  await exchange(eu);
  await undoDeletion(site, { id: findMassDeletion(site.replica)?.id ?? '', path: '' }, operation);
  confirmDeletions(site);
  await exchange(eu);
  expect(Object.keys(treeOf(here))).toHaveLength(11);
  remove('photos');
  await exchangeAll();
  expect(foldersThere()).toEqual(['photos']);
});

test('a deletion that has grown is neither confirmed nor undone under its old ID', async () => {
  const { eu, site, remove } = await syncedPair({ photos: 120, letters: 2 });
  remove('photos');
  await exchange(eu);
  const id = findMassDeletion(site.replica)?.id ?? '';
  remove('letters/0');
  await exchange(eu);
  expect(() => confirmDeletions(site, id)).toThrow('has changed');
  await expect(undoDeletion(site, { id, path: '' }, operation)).rejects.toThrow('has changed');
});

test('an undo does not bring back a deletion that was confirmed just before', async () => {
  const { eu, site, remove, exchangeAll, foldersThere } = await syncedPair({ photos: 110, letters: 5, notes: 5 });
  remove('photos');
  await exchange(eu);
  confirmDeletions(site);
  await exchange(eu);
  for (const folder of ['letters', 'notes']) remove(folder);
  await exchange(eu);
  await undoDeletion(site, { id: findMassDeletion(site.replica)?.id ?? '', path: '' }, operation);
  await exchangeAll();
  expect(foldersThere()).toEqual(['letters', 'notes']);
});

test('the rest of an incomplete undo stays held and can be undone, however small it is', async () => {
  const { eu, here, there, site, remove, exchangeAll } = await syncedPair({ early: 3, photos: 120, letters: 2 });
  const before = treeOf(here);
  const undo = (path: string) => undoDeletion(site, { id: findMassDeletion(site.replica)?.id ?? '', path }, operation);
  remove('early');
  await exchange(eu);
  for (const folder of ['photos', 'letters']) remove(folder);
  await exchange(eu);
  await undo('photos');
  await exchangeAll();
  expect(treeOf(there)).toHaveProperty(['letters/0']);
  expect(findMassDeletion(site.replica)).toMatchObject({ fileCount: 5, syncedCount: 3 });
  await undo('');
  await exchangeAll();
  expect([treeOf(there), findMassDeletion(site.replica)]).toEqual([before, undefined]);
});

test('a deletion cannot be both confirmed and undone', async () => {
  const { eu, site, remove } = await syncedPair({ photos: 10 });
  remove('photos');
  await exchange(eu);
  const request = { id: findMassDeletion(site.replica)?.id ?? '', path: 'photos/0' };
  const undoing = undoDeletion(site, request, operation);
  expect(() => confirmDeletions(site, request.id)).toThrow('being undone');
  await undoing;
  await exchange(eu);
  confirmDeletions(site, request.id);
  await expect(undoDeletion(site, request, operation)).rejects.toThrow('has been confirmed');
});

test('an undo does not bring back the old names of files that were moved just before', async () => {
  const { eu, here, there, site, remove, exchangeAll } = await syncedPair({ work: 0, 'work/old': 110, notes: 1 });
  renameSync(join(here, 'work/old'), join(here, 'work/new'));
  await exchange(eu);
  const before = treeOf(here);
  remove('work');
  await exchange(eu);
  await undoDeletion(site, { id: findMassDeletion(site.replica)?.id ?? '', path: '' }, operation);
  await exchangeAll();
  expect(treeOf(there)).toEqual(before);
});

test.each([true, false])(
  'a file that replaces a large directory waits for the confirmation (held before: %s)',
  async (isHeld) => {
    const { eu, here, there, site, remove, exchangeAll } = await syncedPair({ photos: 110, notes: 1 });
    const before = treeOf(there);
    remove('photos');
    if (isHeld) await exchange(eu);
    writeFileSync(join(here, 'photos'), 'note');
    await exchangeAll();
    expect(treeOf(there)).toEqual(before);
    confirmDeletions(site);
    await exchangeAll();
    expect(treeOf(there)).toEqual({ notes: 'folder', 'notes/0': 'notes 0', photos: 'note' });
  },
);

test('a file that replaces a smaller directory is synced at once', async () => {
  const { here, there, remove, exchangeAll } = await syncedPair({ photos: 20, notes: 1 });
  remove('photos');
  writeFileSync(join(here, 'photos'), 'note');
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

test('hidden files with the same content do not make held files count as moved', async () => {
  const { eu, here, there, remove, exchangeAll } = await syncedPair({ work: 0, 'work/x': 110, notes: 1 });
  cpSync(join(here, 'work/x'), join(here, 'work/y'), { recursive: true });
  await exchangeAll();
  const before = treeOf(there);
  remove('work');
  await exchange(eu);
  mkdirSync(join(here, 'work'));
  symlinkSync(temporaryDirectory(), join(here, 'work/x'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(before);
});

test('a group of versions is restored whole, although a listing cuts it short', async () => {
  const { eu, here, site, remove } = await syncedPair({ photos: resultsMax + 20 });
  const before = treeOf(here);
  remove('photos');
  await exchange(eu);
  confirmDeletions(site);
  await exchange(eu);
  const [newest] = site.replica.history.list('', resultsMax);
  const request = findGroupRestore(site.replica, '', { path: newest?.file.path ?? '', untilMs: newest?.untilMs ?? 0 });
  await restoreVersions(site, request, operation);
  expect(treeOf(here)).toEqual(before);
});
