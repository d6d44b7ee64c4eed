/** The sync status that the CLI and the web UI share states only what has been observed. */
// @module-tag slow
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { statusLines } from '../../../cli/replication/statusText.ts';
import { describeDelivery, hasLatestChanges, listUnsynced } from '../../../replication/messages/summary.ts';
import { resolveAllConflicts } from '../../../replication/replica/conflicts.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { recentActivity } from '../../../replication/replica/history/activity.ts';
import { restoreVersions } from '../../../replication/replica/history/restoring.ts';
import { previewRestore } from '../../../replication/replica/history/rewinding.ts';
import { scanAll, scanChanged } from '../../../replication/replica/scanning.ts';
import { exchangeState } from '../../../replication/replica/stateExchange.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { fetchMessages, joinShare, mergeFetchedChanges } from '../../../replication/replica/transfer/receiving.ts';
import { resolveManually } from '../../../replication/replica/versionQueries.ts';
import {
  clock,
  createMember,
  createPair,
  exchange,
  type Member,
  resolvingPair,
} from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { unpainted } from '../../support/terminal.ts';

const { signal } = new AbortController();
const hourMs = 3_600_000;

const write = (folder: string, text: string, ...paths: readonly string[]): void => {
  for (const path of paths) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), `${text} ${path}`);
  }
};
const names = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const scan = ({ site, world }: Member) => scanAll(world, site as FolderContext, signal);
const statusOf = ({ site }: Member) => buildReplicaStatus({ ...site, isScanned: true }, clock.now());
const stoppedStatusOf = ({ site: { replica, share } }: Member) => buildReplicaStatus({ replica, share }, clock.now());
const feedOf = ({ site }: Member) => recentActivity(site.replica);

test('directories count neither as files nor as ignored files', async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  write(here, 'one', 'a/b/c', 'private/d/e');
  mkdirSync(join(here, 'private/empty'));
  writeFileSync(join(there, '.isochron/ignore'), 'private\n');
  expect(statusOf(eu).files).toBe(0);
  await exchangeAll();
  expect([eu, us].map(statusOf)).toMatchObject([
    { files: 2, ignored: 0 },
    { files: 2, ignored: 1 },
  ]);
  rmSync(join(here, 'a'), { recursive: true });
  await exchangeAll();
  expect([eu, us].map((member) => statusOf(member).files)).toEqual([1, 1]);
  const { records, tables } = eu.site.replica;
  const failingWrite = tables.write(() => {
    records.remove('private/empty');
    throw new Error('the disk is full');
  });
  await expect(failingWrite).rejects.toThrow('the disk is full');
  expect(statusOf(eu).files).toBe(1);
});

test('a computer has the latest changes only once it has reported reading them', async () => {
  const { here, eu, us, exchangeAll } = createPair();
  const rows = () => {
    const status = statusOf(eu);
    return [status, ...status.others].map((replica) => [hasLatestChanges(replica, status), ...listUnsynced(replica)]);
  };
  await exchangeAll();
  write(here, 'one', 'plan');
  await scan(eu);
  expect(rows()).toEqual([[false, '1 to send'], [false]]);
  await exchange(eu);
  expect(rows()).toEqual([[true], [false]]);
  await exchange(us, eu);
  expect(rows()).toEqual([[true], [true]]);
  // A file that is still being written has not been queued yet.
  write(here, 'one', 'log');
  eu.site.busyFiles.set('log', { sinceMs: 0, size: 0 });
  expect(rows()).toEqual([[false], [false]]);
  writeFileSync(join(here, '.isochron/ignore'), 'log\n');
  await exchangeAll();
  expect(rows()).toEqual([[true], [true]]);
});

test('a read-only replica counts only its own edits, even while it is stopped, and sends none', async () => {
  const { meeting, here, there, eu, us } = createPair();
  const folder = temporaryDirectory();
  const reader = createMember('reader', meeting, folder);
  write(here, 'by eu', 'plan');
  write(there, 'by us', 'plan');
  const { site, world } = reader;
  await exchange(reader, eu, us);
  Object.assign(site.coordinator, { askHost: async () => ({ may: 'read', addresses: [] }) });
  // The reader sees the conflict before any other replica has made the conflict copy.
  await joinShare(world, site);
  await fetchMessages(world, site);
  await mergeFetchedChanges(world, site);
  await resolveAllConflicts(world, site);
  await clock.advance(10_000);
  await exchangeState(world, site);
  expect(site.replica.records.queue.size).toBeGreaterThan(0);
  expect(statusOf(reader).queued).toBe(0);
  write(folder, 'mine', 'notes');
  await scan(reader);
  await clock.advance(10_000);
  await exchangeState(world, site);
  await exchange(eu);
  expect(listUnsynced(stoppedStatusOf(reader))).toContain('1 changed only here');
  expect(statusOf(eu).others.flatMap(listUnsynced)).toContain('1 changed only there');
  expect(describeDelivery(stoppedStatusOf(reader))).toContain('no other computer gets the change');
});

test('a change is not reported as delivered while the replica is stopped or offline', () => {
  const { eu } = createPair();
  expect(describeDelivery(stoppedStatusOf(eu))).toContain('not synced until you start it');
  eu.site.failures.set('link_failed', 'the NATS server is not responding');
  expect(describeDelivery(statusOf(eu))).toContain('may not get the change');
});

test('a stopped replica does not report a chosen version as written', async () => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  write(here, 'by eu', 'plan');
  write(there, 'by us', 'plan');
  await scan(us);
  await exchangeAll();
  expect(describeDelivery(stoppedStatusOf(eu))).not.toContain('cannot be updated');
  await resolveManually(eu.site.replica, 'plan', eu.site.replica.records.file('plan')?.versions[1]?.region);
  expect(describeDelivery(stoppedStatusOf(eu))).toMatch(/files here cannot be updated until then$/);
});

test('held deletions count files, stay visible while stopped, and name only the files that are still lost', async () => {
  const { here, eu, us, exchangeAll } = createPair();
  const [early, late] = [names('late/early/.git/hooks/', 20), names('late/', 120)];
  write(here, 'one', ...early, ...late, 'kept/copy');
  // The guard does not count this file, because its content still exists. A confirmation deletes it all the same.
  writeFileSync(join(here, 'late/copy'), 'one kept/copy');
  await exchangeAll();
  rmSync(join(here, 'late/early'), { recursive: true });
  await exchange(eu);
  rmSync(join(here, 'late'), { recursive: true });
  await exchangeAll();
  expect(statusOf(eu).failures).toEqual([expect.stringMatching(/^121 of 122 files /)]);
  expect(stoppedStatusOf(eu).massDeletion).toMatchObject({ fileCount: 141, syncedCount: 20 });
  expect(listUnsynced(stoppedStatusOf(eu))).toEqual(['121 unconfirmed deletions']);
  await exchange(us);
  expect(statusOf(us).others.flatMap(listUnsynced)).toEqual(['121 unconfirmed deletions']);
  write(here, 'one', ...early.slice(5));
  await scan(eu);
  expect(statusOf(eu).massDeletion).toMatchObject({ fileCount: 126, syncedCount: 5 });
});

test('a pipe is a sync error until it is removed or ignored, and the status says how many errors it leaves out', async () => {
  const { here, eu } = createPair();
  execFileSync('mkfifo', names(join(here, 'pipe'), 103));
  await exchange(eu);
  const lines = statusLines(statusOf(eu), { paint: unpainted, folder: here, nowMs: clock.now() });
  expect(lines.filter((line) => line.includes('pipes, sockets and devices cannot be synced'))).toHaveLength(100);
  expect(lines.at(-1)).toBe('and 3 earlier problems');
  // A pipe holds no data, so it does not make a single sync fail.
  expect(eu.site.skippedPaths.size).toBe(0);
  rmSync(join(here, 'pipe0'));
  eu.site.dirtyPaths.add('pipe0');
  await scanChanged(eu.world, eu.site as FolderContext, signal);
  expect(statusOf(eu).refused).toBe(102);
  writeFileSync(join(here, '.isochron/ignore'), 'pipe*\n');
  await scan(eu);
  expect(statusOf(eu).refused).toBe(0);
});

test.each([
  ['edits', true, 'changed'],
  ['creations', false, 'added'],
])('recent changes list both sides of concurrent %s, before and after a resolution', async (_, exists, what) => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  if (exists) write(here, 'base', 'plan');
  await exchangeAll();
  await clock.advance(hourMs);
  write(here, 'by eu', 'plan');
  write(there, 'by us', 'plan');
  await scan(us);
  await exchangeAll();
  const expectBothSides = (): void => {
    for (const member of [eu, us])
      for (const region of ['eu', 'us'])
        expect(feedOf(member)).toContainEqual(expect.objectContaining({ region, what, paths: ['plan'] }));
  };
  expectBothSides();
  await resolveManually(eu.site.replica, 'plan', undefined);
  await exchangeAll();
  expectBothSides();
});

test('recent changes name only a directory that contains all files, and each repository', async () => {
  const { here, eu } = createPair();
  const branches = ['one/.git/refs/heads/main', 'two/.git/refs/heads/main'];
  write(here, 'one', ...names('work/a/', 110), ...names('work/b/', 110), ...branches);
  await exchange(eu);
  write(here, 'second', ...branches);
  await exchange(eu);
  expect(feedOf(eu).filter(({ what }) => what === 'added')).toMatchObject([
    { count: 220, folder: 'work', isPartial: false },
  ]);
  const commits = feedOf(eu).filter(({ what }) => what === 'committed');
  expect(commits.map(({ paths }) => paths).sort()).toEqual([['one'], ['two']]);
  write(here, 'one', ...names('many/', 1_100));
  await scan(eu);
  expect(feedOf(eu)[0]).toMatchObject({ what: 'added', isPartial: true });
});

test.each([
  ['an edit', 'other'],
  ['a new file', 'new'],
])('a previewed restore changes nothing after %s that the preview does not show', async (_, path) => {
  const { here, eu } = createPair();
  write(here, 'one', 'plan', 'other');
  await exchange(eu);
  const request = { path: '', atMs: clock.now() - 1, removeLater: true };
  write(here, 'second', 'plan');
  await exchange(eu);
  const context = eu.site as FolderContext;
  const restore = async (plan: Awaited<ReturnType<typeof previewRestore>>['plan']) =>
    restoreVersions(context, { ...request, plan }, { clock, signal });
  const { plan } = await previewRestore(context, request, { clock, signal });
  write(here, 'second', path);
  await exchange(eu);
  await expect(restore(plan)).rejects.toMatchObject({ code: 'PREVIEW_OUTDATED' });
  expect(['plan', path].map((name) => readFileSync(join(here, name), 'utf8'))).toEqual([
    'second plan',
    `second ${path}`,
  ]);
  await restore((await previewRestore(context, request, { clock, signal })).plan);
  expect(readFileSync(join(here, 'plan'), 'utf8')).toBe('one plan');
});
