/** The mass-deletion guard evaluates one `rm -r` as a whole, however its deletions are spread over scans. */
// @module-tag slow

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createSystem } from '../../../index.ts';
import { defineReplicaSupervisor } from '../../../replication/replica/actors.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { undoDeletion } from '../../../replication/replica/history/undoDeletion.ts';
import { confirmDeletions } from '../../../replication/replica/massDeletion.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import type { World } from '../../../runtime/world/world.ts';
import { clock, createMember, createMemoryServer, exchange } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const photoCount = 260;

/** Runs a replica with 260 photos and 70 letters. Its watcher reports the deletions unless `isWatched` is false. */
const startReplica = async (isWatched = true) => {
  const server = createMemoryServer();
  const [here, there] = [temporaryDirectory(), temporaryDirectory()];
  const [eu, us] = [createMember('eu', server, here, clock), createMember('us', server, there)];
  for (const [folder, count] of Object.entries({ photos: photoCount, letters: 70 })) {
    mkdirSync(join(here, folder));
    for (let index = 0; index < count; index++) writeFileSync(join(here, folder, `${index}`), `${folder} ${index}`);
  }
  Object.assign(eu.site, { rescanMinMs: isWatched ? 600_000 : 5_000 });
  let report = (_path: string): void => undefined;
  const tree = defineReplicaSupervisor(eu.site, (onChange) => {
    if (isWatched) report = onChange;
  });
  const system = await createSystem({ tree, world: eu.world as unknown as World, attributeErrors: false });
  onTestFinished(async () => void (await Promise.all([system.stop(), clock.advance(60_000)])));
  await clock.advance(1_000);
  const deletePhotos = async (count: number, stepSize: number, pauseMs: number): Promise<void> => {
    for (let index = 0; index < count; index++) {
      rmSync(join(here, `photos/${index}`), { force: true });
      report(`photos/${index}`);
      if ((index + 1) % stepSize === 0) await clock.advance(pauseMs);
    }
  };
  const countPhotosElsewhere = async (): Promise<number> => {
    await clock.advance(10_000);
    await exchange(us);
    return readdirSync(join(there, 'photos')).length;
  };
  const status = () => buildReplicaStatus(eu.site, clock.now());
  const undo = async (): Promise<void> => {
    const request = { id: status().massDeletion?.id ?? '', path: '' };
    const operation = { clock, signal: new AbortController().signal };
    await Promise.all([undoDeletion(eu.site as FolderContext, request, operation), clock.advance(1_000)]);
    report('photos');
  };
  return { eu, here, system, undo, deletePhotos, countPhotosElsewhere, status, report: (path: string) => report(path) };
};

test.each([
  ['watched', true, 1_500],
  ['unwatched', false, 500],
])('no part of a mass deletion is synced until it is confirmed: %s', async (_, isWatched, pauseMs) => {
  const { eu, system, deletePhotos, countPhotosElsewhere, status } = await startReplica(isWatched);
  await deletePhotos(photoCount, 13, pauseMs);
  expect(await countPhotosElsewhere()).toBe(photoCount);
  expect(status()).toMatchObject({ doubted: photoCount, massDeletion: { fileCount: photoCount, syncedCount: 0 } });
  confirmDeletions(eu.site as FolderContext);
  system.actor('folder').send({ type: 'operator.rescan' });
  expect(await countPhotosElsewhere()).toBe(0);
});

test('a single deletion counts as queued for two seconds, and keeps its date', async () => {
  const { eu, deletePhotos, countPhotosElsewhere, status } = await startReplica();
  const deletedAtMs = clock.now();
  await deletePhotos(1, 1, 1_900);
  expect([status().queued, status().files]).toEqual([1, 330]);
  await clock.advance(400);
  expect([status().queued, status().files]).toEqual([0, 329]);
  expect(eu.site.replica.history.list('photos', 1)[0]?.untilMs).toBeLessThan(deletedAtMs + 100);
  expect(await countPhotosElsewhere()).toBe(photoCount - 1);
});

test('a file that is back within two seconds is not deleted', async () => {
  const { here, deletePhotos, countPhotosElsewhere, report, status } = await startReplica();
  await deletePhotos(1, 1, 1_000);
  writeFileSync(join(here, 'photos/0'), 'saved again');
  report('photos/0');
  expect([await countPhotosElsewhere(), status().queued]).toEqual([photoCount, 0]);
});

test('deletions that never pause are synced after a minute', async () => {
  const { deletePhotos, status } = await startReplica();
  await deletePhotos(62, 1, 1_000);
  expect(status().files).toBeLessThanOrEqual(330 - 60);
});

test.each([
  ['with pauses', 20, 3_000],
  ['in small steps', 9, 2_100],
  ['that lasts for minutes', 1, 1_000],
])('a slow deletion %s says how many files were synced, and is undone whole', async (_, stepSize, pauseMs) => {
  const { deletePhotos, countPhotosElsewhere, status, undo } = await startReplica();
  await deletePhotos(photoCount, stepSize, pauseMs);
  const syncedCount = photoCount - (await countPhotosElsewhere());
  expect(status().massDeletion).toMatchObject({ folder: 'photos', fileCount: photoCount, syncedCount });
  expect(syncedCount).toBeLessThanOrEqual(332 / 2);
  await undo();
  expect([await countPhotosElsewhere(), status().failures]).toEqual([photoCount, []]);
});

test('an undo reverts no edit, and revives no deletion in another directory', async () => {
  const { here, deletePhotos, countPhotosElsewhere, report, undo } = await startReplica();
  rmSync(join(here, 'letters/0'));
  report('letters/0');
  await clock.advance(5_000);
  writeFileSync(join(here, 'letters/1'), 'edited');
  report('letters/1');
  await clock.advance(5_000);
  await deletePhotos(photoCount, 20, 3_000);
  await countPhotosElsewhere();
  await undo();
  expect([await countPhotosElsewhere(), readFileSync(join(here, 'letters/1'), 'utf8')]).toEqual([photoCount, 'edited']);
  expect(readdirSync(join(here, 'letters'))).not.toContain('0');
});

test('a confirmation that was not needed does not cover a later mass deletion', async () => {
  const { eu, system, deletePhotos, countPhotosElsewhere } = await startReplica();
  await deletePhotos(1, 1, 500);
  confirmDeletions(eu.site as FolderContext);
  system.actor('folder').send({ type: 'operator.rescan' });
  expect(await countPhotosElsewhere()).toBe(photoCount - 1);
  await deletePhotos(photoCount, photoCount, 0);
  expect(await countPhotosElsewhere()).toBe(photoCount - 1);
});
