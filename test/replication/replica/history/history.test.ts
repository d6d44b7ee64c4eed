/** Tests how old versions are archived, listed, expired and restored. */

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createSystem } from '../../../../index.ts';
import { utf8 } from '../../../../protocol/bytes.ts';
import { NodeDisk } from '../../../../replication/disk/nodeDisk.ts';
import { hashOf, pieceBytes } from '../../../../replication/messages/content.ts';
import type { ReplicaState } from '../../../../replication/messages/regionState.ts';
import { defineReplicaSupervisor } from '../../../../replication/replica/actors.ts';
import { resolveAllConflicts } from '../../../../replication/replica/conflicts.ts';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import type { Disk } from '../../../../replication/replica/disk.ts';
import { restoreVersions } from '../../../../replication/replica/history/restoring.ts';
import { retentionKey } from '../../../../replication/replica/history/retention.ts';
import { previewRestore, type RestoreRequest } from '../../../../replication/replica/history/rewinding.ts';
import { scanAll, scanStoppedReplica } from '../../../../replication/replica/scanning.ts';
import { listOldVersions, resolveManually } from '../../../../replication/replica/versionQueries.ts';
import type { World } from '../../../../runtime/world/world.ts';
import {
  clock,
  createMember,
  createMemoryServer,
  createPair,
  exchange,
  type Member,
} from '../../../support/replication/members.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { treeOf } from '../../../support/trees.ts';

const hourMs = 3_600_000;

/** Writes a file with the virtual clock's current time as its mtime. */
const write = (folder: string, path: string, text: string): void => {
  const file = join(folder, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  // Without the extra fraction, the conversion to seconds can round down into the previous millisecond.
  const seconds = (clock.now() + 0.1) / 1_000;
  utimesSync(file, seconds, seconds);
};

const restore = ({ site }: Member, request: RestoreRequest) =>
  restoreVersions({ ...site, disk: site.disk as Disk }, request, { clock, signal: new AbortController().signal });

const archivedIn = (folder: string): readonly string[] =>
  readdirSync(join(folder, '.isochron', 'versions'), { recursive: true, withFileTypes: true })
    .filter((one) => one.isFile())
    .map(({ name, parentPath }) => readFileSync(join(parentPath, name), 'utf8'))
    .sort();

it('restoring a directory brings back deleted and replaced files, and archives the current ones', {
  tags: 'slow',
}, async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, 'letters/plan.txt', 'one');
  write(here, 'letters/run.sh', '#!/bin/sh');
  chmodSync(join(here, 'letters/run.sh'), 0o755);
  write(here, 'letters/large', 'large '.repeat(2_000));
  await exchangeAll();
  const [before, atMs] = [treeOf(there), clock.now()];
  await clock.advance(hourMs);
  write(here, 'letters/plan.txt', 'two');
  write(here, 'letters/later.txt', 'later');
  await exchangeAll();
  rmSync(join(here, 'letters'), { recursive: true });
  write(here, 'letters/plan.txt', 'three');
  await exchangeAll();
  expect(await listOldVersions(us.site as FolderContext, us.world.clock, 'letters/plan.txt')).toMatchObject([
    { region: 'eu', type: 'UPDATE', size: 3, isHere: true },
    { region: 'eu', type: 'UPDATE', size: 3, isHere: true },
  ]);

  const done = await restore(us, { path: 'letters', atMs });
  expect([...done.restored].sort()).toEqual(['letters/large', 'letters/plan.txt', 'letters/run.sh']);
  expect(done).toMatchObject({ newer: [], failed: [] });
  expect(treeOf(there)).toEqual(before);
  expect(archivedIn(there)).toContain('three');
  await exchangeAll();
  expect(treeOf(here)).toEqual(before);
  expect(await restore(us, { path: 'letters/plan.txt', atMs })).toMatchObject({ restored: [], same: 1 });
  expect(us.site.replica.records.counts().conflicts).toBe(0);
});

it('restoring to a time before the history gives the oldest known version, and reports that', async () => {
  const { here, eu, exchangeAll } = createPair();
  const atMs = clock.now();
  await clock.advance(hourMs);
  write(here, 'plan', 'one');
  await exchangeAll();
  const wroteMs = clock.now();
  await clock.advance(hourMs);
  write(here, 'plan', 'two');
  await exchangeAll();
  expect(await restore(eu, { path: 'plan', atMs })).toMatchObject({ restored: ['plan'], isNewer: true });
  expect(readFileSync(join(here, 'plan'), 'utf8')).toBe('one');
  expect(await restore(eu, { path: 'plan', atMs: wroteMs })).toMatchObject({ same: 1, isNewer: false });
});

it('locally changed or deleted files are restored: small ones immediately, large ones from the server', async () => {
  const { here, eu, exchangeAll } = createPair();
  write(here, 'small', 'small');
  write(here, 'large', 'large '.repeat(2_000));
  await exchangeAll();
  const [before, atMs] = [treeOf(here), clock.now()];
  await clock.advance(hourMs);
  write(here, 'small', 'edited, then deleted at once');
  await scanAll(eu.world, { ...eu.site, disk: eu.site.disk as Disk }, new AbortController().signal);
  await clock.advance(1);
  const editedMs = clock.now();
  for (const name of ['small', 'large']) rmSync(join(here, name));
  await exchangeAll();
  expect(await restore(eu, { path: 'small', atMs: editedMs, to: 'edited' })).toMatchObject({ restored: ['edited'] });
  expect(readFileSync(join(here, 'edited'), 'utf8')).toBe('edited, then deleted at once');
  rmSync(join(here, 'edited'));
  expect(await restore(eu, { path: '', atMs })).toMatchObject({ restored: ['large', 'small'], failed: [] });
  await exchangeAll();
  expect(treeOf(here)).toEqual(before);
});

it('locally available content is restored while the server is unreachable', async () => {
  const { here, eu, exchangeAll } = createPair();
  write(here, 'small', 'small');
  write(here, 'large', 'large '.repeat(2_000));
  await exchangeAll();
  const atMs = clock.now();
  await clock.advance(hourMs);
  for (const name of ['small', 'large']) rmSync(join(here, name));
  await exchangeAll();
  vi.spyOn(eu.site.coordinator, 'loadBlob').mockRejectedValue(new Error('the server is unreachable'));
  const failed = [{ path: 'large', reason: 'its content is not on this disk, and the server is unreachable' }];
  expect(await restore(eu, { path: '', atMs })).toMatchObject({ restored: ['small'], failed });
});

it('content that only another replica has is requested from it', async () => {
  const { meeting, here, eu, us } = createPair();
  write(here, 'large', 'large '.repeat(2_000));
  await exchange(eu, us, eu);
  const [before, atMs] = [treeOf(here), clock.now()];
  await clock.advance(hourMs);
  rmSync(join(here, 'large'));
  await exchange(eu, us, eu);
  meeting.loseContents();

  const done = restore(eu, { path: 'large', atMs });
  await exchange(eu, us, eu, us);
  expect(await done).toMatchObject({ restored: ['large'], failed: [] });
  await exchange(eu);
  expect(treeOf(here)).toEqual(before);
});

it('a large version that another replica needs is uploaded continuously, each piece once', {
  tags: 'slow',
}, async () => {
  const meeting = createMemoryServer();
  const here = temporaryDirectory();
  const { site, world } = createMember('eu', meeting, here, clock);
  writeFileSync(join(here, 'film'), Buffer.concat([1, 2, 3, 4, 5, 6, 7, 8].map((n) => Buffer.alloc(pieceBytes, n))));
  const tree = defineReplicaSupervisor(site, () => undefined);
  const system = await createSystem({ tree, world: world as unknown as World, attributeErrors: false });
  onTestFinished(async () => void (await Promise.all([system.stop(), clock.advance(60_000)])));
  await clock.advance(60_000);
  const { hash, size } = site.replica.records.filesBelow('')[0]!.versions[0].file;
  meeting.loseContents();
  const about = { atMs: 0, files: 0, queued: 0, due: 1, conflicts: 0, refused: 0, lagSeconds: 0 };
  const { concurrency, coordinator } = site;
  concurrency.sending = 1;
  await coordinator.setEntry('state.us', JSON.stringify({ ...about, region: 'us', lacks: { [hash]: size } }));
  const store = coordinator.storeBlob.bind(coordinator);
  const stored = vi.spyOn(coordinator, 'storeBlob').mockImplementation(async (...args) => {
    // On a slow link, each time slice fits one piece.
    await new Promise<void>((resolve) => void clock.after(2_000, resolve));
    return store(...args);
  });
  const read = vi.spyOn(site.disk as Disk, 'read');
  // The replica polls within 30 seconds.
  await clock.advance(50_000);
  expect([stored.mock.calls.length, read.mock.calls.length]).toEqual([9, 8]);
});

it('a restore waits while another replica is making progress, then withdraws its request', async () => {
  const meeting = createMemoryServer();
  const here = temporaryDirectory();
  const eu = createMember('eu', meeting, here);
  const [atMs, hash] = [clock.now(), hashOf(utf8('film'))];
  const about = { untilMs: atMs + 1, region: 'us', type: 'DELETE', name: undefined, stamp: undefined } as const;
  const file = { path: 'film', kind: 'file', size: 3 * pieceBytes, hash, modifiedMs: 1, isExecutable: false } as const;
  await eu.site.replica.tables.write(() => eu.site.replica.history.record({ ...about, file }));
  eu.site.peers.set('us', {} as ReplicaState);
  const hashes: string[] = [];
  eu.site.downloads.incoming.set('us', { file, hashes });
  const done = restore(eu, { path: 'film', atMs });
  const ended = vi.fn();
  void done.then(ended);
  for (const piece of ['a', 'b', 'c']) {
    await clock.advance(60_000);
    hashes.push(piece);
  }
  await clock.advance(60_000);
  expect(ended).not.toHaveBeenCalled();
  expect(eu.site.downloads.missingBlobs.has(hash)).toBe(true);
  await clock.advance(60_000);
  expect(await done).toMatchObject({ failed: [{ path: 'film' }] });
  expect(eu.site.downloads.missingBlobs.size).toBe(0);
});

it('a directory can be previewed and rewound, archiving later files and leaving git repositories untouched', {
  tags: 'slow',
}, async () => {
  const { here, there, us, exchangeAll } = createPair();
  const both = async (): Promise<void> => {
    for (let i = 0; i < 2; i++) await exchangeAll();
  };
  for (const path of ['a', 'b', 'same', 'site/.git/HEAD', 'site/page', 'gone/.git/HEAD'])
    write(here, `work/${path}`, 'one');
  write(here, 'large', 'large '.repeat(2_000));
  await both();
  await clock.advance(hourMs);
  const atMs = clock.now();
  await clock.advance(hourMs);
  for (const path of ['a', 'new/deep', 'site/.git/HEAD', 'site/page']) write(here, `work/${path}`, 'two');
  // A new file with an old mtime, as from a camera.
  utimesSync(join(here, 'work/new/deep'), 1, 1);
  for (const path of ['b', 'gone']) rmSync(join(here, 'work', path), { recursive: true });
  await both();
  const request = { path: 'work', atMs };
  const context = { clock, signal: new AbortController().signal };
  const site = { ...us.site, disk: us.site.disk as Disk };
  const before = treeOf(there);
  expect(await previewRestore(site, request, context)).toEqual({
    plan: { writes: expect.any(String), removals: expect.any(String) },
    missing: ['work/b', 'work/gone/.git/HEAD'],
    changed: ['work/a', 'work/site/page'],
    same: 0,
    later: ['work/new/deep'],
    elsewhere: 0,
    notFound: [],
    unchecked: [],
    repositories: ['work/site/.git'],
    gaps: [expect.objectContaining({ cause: 'unwatched' })],
    isPartial: false,
  });
  expect(treeOf(there)).toEqual(before);

  expect(await restore(us, { ...request, to: 'then' })).toMatchObject({ failed: [] });
  const { 'work/site/.git/HEAD': head, 'work/new/deep': _deep, 'work/new': _new } = treeOf(there);
  expect(treeOf(join(there, 'then'))).toMatchObject({ a: 'one', b: 'one', same: 'one', 'site/.git/HEAD': 'one' });
  expect(Object.keys(treeOf(join(there, 'then')))).not.toContain('new/deep');
  expect(await restore(us, { ...request, removeLater: true })).toMatchObject({ removed: ['work/new/deep'], newer: [] });
  const now = treeOf(join(there, 'work'));
  expect(now).toMatchObject({ a: 'one', b: 'one', same: 'one', 'site/page': 'one', 'gone/.git/HEAD': 'one' });
  expect([head, now['site/.git/HEAD'], 'new' in now]).toEqual(['two', 'two', false]);
  await both();
  expect(treeOf(here)).toEqual(treeOf(there));
});

it('a concurrent edit during a restore is archived', async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, 'plan', 'one');
  await exchangeAll();
  const atMs = clock.now();
  await clock.advance(hourMs);
  write(here, 'plan', 'two');
  await exchangeAll();
  const disk = us.site.disk as Disk;
  const stage = disk.stage.bind(disk);
  vi.spyOn(disk, 'stage').mockImplementationOnce(async (...args) => {
    write(there, 'plan', 'written meanwhile');
    return stage(...args);
  });
  expect(await restore(us, { path: 'plan', atMs })).toMatchObject({ restored: ['plan'] });
  expect(readFileSync(join(there, 'plan'), 'utf8')).toBe('one');
  expect(archivedIn(there)).toEqual(['one', 'written meanwhile']);
});

it.each(['../out', '.isochron/region.json', 'link/out'])('a version is never restored to %s', async (to) => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, 'plan', 'one');
  symlinkSync(temporaryDirectory(), join(here, 'link'));
  await exchangeAll();
  const atMs = clock.now();
  rmSync(join(here, 'plan'));
  await exchangeAll();
  expect(await restore(us, { path: 'plan', atMs, to })).toMatchObject({ restored: [], failed: [{ path: to }] });
  expect(existsSync(join(there, to))).toBe(false);
});

it('a private file is restored as private', async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, 'key', 'secret');
  chmodSync(join(here, 'key'), 0o600);
  await exchangeAll();
  const atMs = clock.now();
  rmSync(join(here, 'key'));
  await exchangeAll();
  expect(await restore(us, { path: 'key', atMs })).toMatchObject({ restored: ['key'] });
  expect(statSync(join(there, 'key')).mode & 0o077).toBe(0);
});

it('the archive is accessible only to its owner', () => {
  const folder = temporaryDirectory();
  mkdirSync(join(folder, '.isochron', 'versions'), { recursive: true, mode: 0o755 });
  createMember('eu', createMemoryServer(), folder);
  expect(statSync(join(folder, '.isochron', 'versions')).mode & 0o077).toBe(0);
});

it('archived files without a history row are reindexed, after a power cut or an upgrade', async () => {
  const { here, there, us, exchangeAll } = createPair();
  const long = `${'ü'.repeat(120)}.longer-text`;
  for (const name of ['letters/plan.txt', 'no-ending', long]) write(here, name, name);
  await exchangeAll();
  await clock.advance(hourMs);
  for (const name of ['letters', 'no-ending', long]) rmSync(join(here, name), { recursive: true });
  await exchangeAll();
  const { history, tables } = us.site.replica;
  for (const table of ['version', 'timeline']) await tables.write(() => tables.change(`DELETE FROM ${table}`));
  const kept = join(there, '.isochron', 'versions');
  const before = join(there, '.isochron', 'kept');
  mkdirSync(before);
  writeFileSync(join(before, hashOf(utf8('old'))), 'old');
  writeFileSync(join(before, `${hashOf(utf8('old'))}.from`), `3:1\nletters/old.txt`);
  // Simulate the next start.
  new NodeDisk(there);
  expect(existsSync(before)).toBe(false);
  await exchange(us);
  const paths = history.list('', 9).map(({ file }) => file.path);
  expect(paths.sort()).toEqual(['letters/old.txt', 'letters/plan.txt', 'no-ending', long]);

  rmSync(join(kept, 'letters'), { recursive: true });
  await exchange(us);
  expect(history.list('letters', 9).map(({ file }) => file.path)).toEqual(['letters/old.txt']);
  await restore(us, { path: 'letters/old.txt', atMs: 0 });
  expect(readFileSync(join(there, 'letters/old.txt'), 'utf8')).toBe('old');
});

it('a version is kept for the configured period, which for a conflict starts when it is resolved', {
  tags: 'slow',
}, async () => {
  const { here, there, us, exchangeAll } = createPair();
  const days = async (count: number): Promise<void> => {
    // A real replica scans at least this often.
    for (let hour = 0; hour < count * 24; hour += 12) {
      await clock.advance(12 * hourMs);
      await exchange(us);
    }
  };
  await us.site.replica.tables.write(() => us.site.replica.records.setMetadata(retentionKey, 3 * 24 * hourMs));
  write(here, 'plan', 'one');
  await exchangeAll();
  write(there, 'plan', 'of us');
  await clock.advance(hourMs);
  write(here, 'plan', 'of eu');
  await exchangeAll();
  await resolveAllConflicts(us.world, us.site);
  await exchangeAll();
  expect(archivedIn(there)).toEqual(['of us']);
  await days(5);
  expect(archivedIn(there)).toEqual(['of us']);
  await resolveManually(us.site.replica, 'plan', undefined);
  await days(2);
  expect(archivedIn(there)).toEqual(['of us']);
  await days(2);
  expect(archivedIn(there)).toEqual([]);
  expect(existsSync(join(there, 'plan'))).toBe(true);
});

it('by default, versions are kept for a month, thinned to hourly after a day, and evicted at the size limit', {
  tags: 'slow',
}, async () => {
  const { here, there, us, exchangeAll } = createPair();
  const look = async (): Promise<readonly string[]> => {
    await clock.advance(hourMs);
    await exchange(us);
    return archivedIn(there);
  };
  write(here, 'plan', 'for months');
  await exchangeAll();
  // Advance to the start of an hour and of a day.
  await clock.advance(24 * hourMs - (clock.now() % (24 * hourMs)));
  for (const text of ['a', 'b', 'c']) {
    write(here, 'plan', text);
    await exchange(us, us);
    await exchangeAll();
  }
  await clock.advance(2 * hourMs);
  write(here, 'plan', 'd');
  await exchangeAll();
  rmSync(join(here, 'plan'));
  await exchangeAll();
  expect(await look()).toEqual(['a', 'b', 'c', 'd', 'for months']);
  await clock.advance(30 * hourMs);
  expect(await look()).toEqual(['c', 'd', 'for months']);

  const { archive: kept } = us.site.disk as Disk;
  const room = vi.spyOn(kept, 'bytesMax').mockReturnValue(11);
  expect(await look()).toEqual(['d', 'for months']);
  room.mockReturnValue(1);
  expect(await look()).toEqual(['d']);
  room.mockRestore();
  await clock.advance(27 * 24 * hourMs);
  expect(await look()).toEqual(['d']);
  await clock.advance(2 * 24 * hourMs);
  expect(await look()).toEqual([]);
});

it('a dry run expires no old version', async () => {
  const { here, there, us, exchangeAll } = createPair();
  for (const text of ['one', 'two']) {
    write(here, 'plan', text);
    await exchangeAll();
  }
  await us.site.replica.tables.write(() => us.site.replica.records.setMetadata(retentionKey, 1));
  await scanAll(
    us.world,
    { ...us.site, disk: new NodeDisk(there, { isReadOnly: true }) },
    new AbortController().signal,
  );
  expect(archivedIn(there)).toEqual(['one']);
});

it('a clock that is a year ahead does not expire old versions', async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, 'plan', 'one');
  await exchangeAll();
  write(here, 'plan', 'two');
  await exchangeAll();
  const rightNow = clock.now.bind(clock);
  const wrong = vi.spyOn(clock, 'now').mockImplementation(() => rightNow() + 365 * 24 * hourMs);
  onTestFinished(() => wrong.mockRestore());
  await scanAll(us.world, us.site as FolderContext, new AbortController().signal);
  expect(archivedIn(there)).toEqual(['one']);
});

it('old versions of git-internal files are listed only for the git directory', async () => {
  const { here, us, exchangeAll } = createPair();
  for (const text of ['one', 'two']) {
    for (const path of ['site/.git/index', 'site/page']) write(here, path, text);
    for (let i = 0; i < 2; i++) await exchangeAll();
  }
  const pathsIn = async (path: string) =>
    (await listOldVersions(us.site as FolderContext, us.world.clock, path)).map((one) => one.path);
  expect([await pathsIn(''), await pathsIn('site/.git')]).toEqual([['site/page'], ['site/.git/index']]);
});

it('a restore reverts the changes that were made while the replica was stopped, and keeps them as old versions', async () => {
  const { here, eu, exchangeAll } = createPair();
  for (const name of ['deleted', 'edited', 'edited earlier', 'single']) write(here, `notes/${name}`, 'old');
  await exchangeAll();
  write(here, 'notes/edited earlier', 'before the restore point');
  await clock.advance(1_000);
  const atMs = clock.now();
  await clock.advance(hourMs);
  rmSync(join(here, 'notes/deleted'));
  for (const name of ['edited', 'single']) write(here, `notes/${name}`, 'never scanned');
  const editedMs = clock.now();
  await clock.advance(hourMs);
  const context = eu.site as FolderContext;
  // The real change times are not on the virtual clock.
  vi.spyOn(context.disk, 'changedAtMs').mockImplementation((path) => context.disk.stat(path)?.modifiedMs);
  await scanStoppedReplica(eu.world, context, new AbortController().signal);

  expect(await restore(eu, { path: 'notes/single', atMs })).toMatchObject({ restored: ['notes/single'] });
  for (const restored of [['notes/deleted', 'notes/edited'], []]) {
    const result = await restore(eu, { path: 'notes', atMs, removeLater: true });
    expect({ ...result, restored: result.restored.toSorted() }).toMatchObject({ restored, removed: [], failed: [] });
  }
  expect(Object.values(treeOf(join(here, 'notes')))).toEqual(['old', 'old', 'before the restore point', 'old']);
  const [edit] = await listOldVersions(eu.site as FolderContext, eu.world.clock, 'notes/edited');
  expect(edit).toMatchObject({ size: 'never scanned'.length, modifiedMs: editedMs, isHere: true });
  await restore(eu, { path: 'notes/edited', atMs: edit!.untilMs, to: 'recovered' });
  expect(readFileSync(join(here, 'recovered'), 'utf8')).toBe('never scanned');
});
