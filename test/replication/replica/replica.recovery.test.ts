/** Tests recovery from server data loss, copied folders, disk errors and wrong clocks. */
import fs, {
  closeSync,
  linkSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join as pathOf } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { pieceBytes } from '../../../replication/messages/content.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import type { QueuedChange } from '../../../replication/replica/outgoingQueue.ts';
import { scanAll } from '../../../replication/replica/scanning.ts';
import { fetchMessages, joinShare } from '../../../replication/replica/transfer/receiving.ts';
import { republish } from '../../../replication/replica/transfer/republishing.ts';
import { pushQueued } from '../../../replication/replica/transfer/sending.ts';
import { listConflicts } from '../../../replication/replica/versionQueries.ts';
import { wrongClock } from '../../support/faults/clocks.ts';
import { diskError, failDisk } from '../../support/faults/disks.ts';
import {
  clock,
  createMember,
  createMemoryServer,
  createPair,
  exchange,
  type Member,
  resolvingPair,
  write,
} from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

const pathsOf = ({ site }: Member): readonly string[] => site.replica.records.filesBelow('').map(({ path }) => path);

it('a server restored from a backup is repopulated, and no replica misses later changes', async () => {
  const meeting = createMemoryServer();
  const [eu, us] = [createMember('eu', meeting), createMember('us', meeting)];
  await write(eu, 'before');
  await exchange(eu, us);
  const restore = meeting.backup();
  await write(eu, 'lost');
  await exchange(eu, us);
  restore();
  let warnings = 0;
  Object.assign(eu.site, { onDataLost: () => warnings++ });
  await write(us, 'after');
  const newcomer = createMember('new', meeting);
  await exchange(us, eu, us, newcomer);
  for (const one of [eu, us, newcomer]) expect(pathsOf(one)).toEqual(['after', 'before', 'lost']);
  expect(warnings).toBe(1);
});

it('content that the server has lost is uploaded again by a replica that has it', { tags: 'slow' }, async () => {
  const { meeting, here, there, eu, us } = createPair();
  writeFileSync(pathOf(here, 'small'), 'small '.repeat(1_000));
  writeFileSync(pathOf(here, 'large'), 'large '.repeat(pieceBytes / 4));
  await exchange(eu);
  meeting.loseContents();
  await exchange(us, eu, us);
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(us.site.downloads.missingBlobs.size).toBe(0);
});

it('a copied folder cannot publish under the same region name', async () => {
  const meeting = createMemoryServer();
  const [eu, copied] = [createMember('eu', meeting), createMember('eu', meeting)];
  const copy = { site: copied.site, world: eu.world };
  await write(eu, 'one');
  await exchange(eu);
  await write(copy, 'two');
  await expect(exchange(copy)).rejects.toMatchObject({ code: 'REGION_TAKEN' });
  await exchange(eu);
  expect(pathsOf(eu)).toEqual(['one']);
});

it('archived content is not reused if an application kept writing to the file', async () => {
  const { here, there, eu, us } = createPair();
  const first = 'first '.repeat(1_000);
  writeFileSync(pathOf(here, 'a'), first);
  await exchange(eu, us);
  const open = openSync(pathOf(there, 'a'), 'r+');
  onTestFinished(() => closeSync(open));
  writeFileSync(pathOf(here, 'a'), 'second');
  await exchange(eu, us);
  expect(treeOf(there)).toEqual({ a: 'second' });
  writeSync(open, 'wrong ', 0);
  writeFileSync(pathOf(here, 'a'), first);
  await exchange(eu, us);
  expect(treeOf(there).a).toBe(treeOf(here).a);
});

it('a file that is edited on one replica and later deleted on another keeps the edit', async () => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  writeFileSync(pathOf(here, 'report'), 'first');
  await exchange(eu, us);
  writeFileSync(pathOf(there, 'report'), 'second');
  const changedAt = clock.now() / 1_000;
  utimesSync(pathOf(there, 'report'), changedAt, changedAt);
  await clock.advance(60_000);
  rmSync(pathOf(here, 'report'));
  // Keep the folder non-empty, so that this does not look like a mass deletion.
  writeFileSync(pathOf(here, 'other'), '');
  await exchangeAll();
  expect(treeOf(here)).toEqual({ other: '', report: 'second' });
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('the error for an unsyncable file is cleared once the file is gone', async () => {
  const folder = temporaryDirectory();
  const eu = createMember('eu', createMemoryServer(), folder);
  const name = Buffer.concat([Buffer.from(`${folder}/caf`), Buffer.from([0xe9])]);
  writeFileSync(name, 'x');
  const restoreDisk = failDisk(eu.site.replica.records.rejections, 'add');
  await exchange(eu);
  restoreDisk();
  // The second scan finds the file again.
  await exchange(eu);
  expect(eu.site.replica.records.rejections.list(9)).toMatchObject([{ reason: 'its name is not valid UTF-8' }]);
  rmSync(name);
  await exchange(eu);
  expect(eu.site.replica.records.rejections.list(9)).toEqual([]);
});

it('setting the clock back does not delay queued changes', async () => {
  const eu = createMember('eu', createMemoryServer());
  const { records, tables } = eu.site.replica;
  await write(eu, 'a');
  const ready = (): readonly QueuedChange[] => records.queue.listReady(clock.now(), 1, 'priority');
  const [queued] = ready();
  const postpone = (byMs: number) => tables.write(() => records.queue.postpone(queued?.rowId ?? 0, clock.now() + byMs));
  await postpone(1_000);
  expect(ready()).toHaveLength(0);
  await postpone(86_400_000);
  expect(ready()).toHaveLength(1);
});

it('a piece that fills the disk is truncated, so that deletions can still be recorded', async () => {
  const folder = temporaryDirectory();
  const disk = new NodeDisk(folder);
  const write = fs.writeSync;
  onTestFinished(() => {
    fs.writeSync = write;
    syncBuiltinESMExports();
  });
  Reflect.set(fs, 'writeSync', (file: number, bytes: Uint8Array) => {
    write(file, bytes, 0, 100);
    throw diskError();
  });
  syncBuiltinESMExports();
  await expect(disk.stage('hash', 0, new Uint8Array(1_000).fill(1))).rejects.toThrow('no space left');
  expect(statSync(pathOf(folder, '.isochron', 'arriving', 'hash')).size).toBe(0);
});

it('a download is discarded after a failed fsync, even though the error is reported only once', async () => {
  const sync = vi.fn(async () => undefined).mockRejectedValueOnce(new Error('EIO'));
  const disk = new NodeDisk(temporaryDirectory(), { sync });
  await disk.stage('hash', 0, new Uint8Array(pieceBytes));
  await expect(disk.flushStaged('hash')).rejects.toThrow('ENOENT');
  expect(disk.stagedBytes('hash')).toBe(0);
});

it('a staged file that was already linked into the folder is never written again', async () => {
  const folder = temporaryDirectory();
  const disk = new NodeDisk(folder);
  await disk.stage('hash', 0, new Uint8Array(pieceBytes));
  // Both hard links exist briefly during installation.
  linkSync(pathOf(folder, '.isochron', 'arriving', 'hash'), pathOf(folder, 'placed'));
  writeFileSync(pathOf(folder, 'placed'), 'of a person'.padEnd(pieceBytes));
  expect(disk.stagedBytes('hash')).toBe(0);
  await disk.stage('hash', 0, new Uint8Array(10));
  expect(readFileSync(pathOf(folder, 'placed'), 'utf8').trim()).toBe('of a person');
});

it('malformed entries and messages from another client do not stop syncing', async () => {
  const meeting = createMemoryServer();
  const [eu, us] = [createMember('eu', meeting), createMember('us', meeting)];
  await write(eu, 'a');
  await exchange(eu);
  const { coordinator } = eu.site;
  for (const key of ['state.asia', 'region.asia']) await coordinator.setEntry(key, '{nonsense');
  await coordinator.publish('asia', 'id', new Uint8Array(100));
  await exchange(us);
  expect(us.site.replica.records.file('a')).toBeDefined();
  expect(us.site.replica.records.rejections.list(9)).toMatchObject([{ region: 'asia', code: 'SIGNATURE_INVALID' }]);
});

it('replicas converge when one edits and deletes a file that another deleted concurrently', async () => {
  const { here, there, eu, us, turn, exchangeAll } = resolvingPair();
  writeFileSync(pathOf(here, 'other'), '');
  writeFileSync(pathOf(here, 'draft'), 'first');
  await exchangeAll();
  writeFileSync(pathOf(here, 'draft'), 'edited');
  const editedAt = clock.now() / 1_000;
  utimesSync(pathOf(here, 'draft'), editedAt, editedAt);
  rmSync(pathOf(there, 'draft'));
  await turn(eu);
  await turn(us);
  await turn(us);
  expect(treeOf(there)).toEqual({ draft: 'edited', other: '' });
  rmSync(pathOf(here, 'draft'));
  await exchangeAll();
  expect(treeOf(here)).toEqual({ other: '' });
  expect(treeOf(there)).toEqual({ other: '' });
});

it('a file written while the clock was hours ahead syncs once it is corrected, as do later edits', async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  const rightNow = clock.now.bind(clock);
  const wrong = vi.spyOn(clock, 'now').mockImplementation(() => rightNow() + 5 * 3_600_000);
  onTestFinished(() => wrong.mockRestore());
  writeFileSync(pathOf(here, 'letter'), 'first');
  utimesSync(pathOf(here, 'letter'), clock.now() / 1_000, clock.now() / 1_000);
  await scanAll(eu.world, eu.site as FolderContext, new AbortController().signal);
  wrong.mockRestore();
  await exchangeAll();
  expect(treeOf(there)).toEqual({ letter: 'first' });
  writeFileSync(pathOf(here, 'letter'), 'corrected');
  await exchangeAll();
  expect(treeOf(there)).toEqual({ letter: 'corrected' });
});

it('a clock that jumps hours ahead while connected is detected before anything is sent', async () => {
  const eu = createMember('eu', createMemoryServer());
  await write(eu, 'a');
  await exchange(eu);
  await write(eu, 'b');
  const ahead = { ...eu.world, clock: wrongClock(clock, 5 * 3_600_000) };
  await expect(pushQueued(ahead, eu.site, 1_000, new AbortController().signal)).rejects.toMatchObject({
    code: 'CLOCK_AHEAD',
  });
  expect(eu.site.replica.records.queue.size).toBe(1);
});

it('a new replica gets the files of departed members, even after the server was replaced', {
  tags: 'slow',
}, async () => {
  const { meeting, here, eu, us } = createPair();
  const wipeServer = meeting.backup();
  const away = temporaryDirectory();
  const left = createMember('asia', meeting, away);
  const folder = temporaryDirectory();
  writeFileSync(pathOf(away, 'letter'), 'by somebody who has left');
  writeFileSync(pathOf(away, 'film'), 'film '.repeat(2_000));
  await exchange(left, eu, us);
  writeFileSync(pathOf(here, 'letter'), 'corrected');
  await exchange(eu, us);
  wipeServer();
  for (let i = 0; i < 3; i++) await exchange(eu, us);
  const late = createMember('new', meeting, folder);
  await exchange(late);
  expect(treeOf(folder)).toEqual(treeOf(here));
  expect(Object.keys(treeOf(folder))).toEqual(['film', 'letter']);
  // A returning member has no conflict with the republished changes.
  await exchange(left, eu, us, late, left);
  for (const { site } of [left, eu, us, late]) expect(listConflicts(site.replica)).toEqual([]);
});

it('a replica that syncs only once republishes the files of departed members before it exits', async () => {
  const { meeting, eu, us } = createPair();
  const wipeServer = meeting.backup();
  await write(us, 'letter');
  await exchange(us, eu);
  wipeServer();
  const site = { ...eu.site, isOnce: true };
  const { signal } = new AbortController();
  await joinShare(eu.world, site);
  await fetchMessages(eu.world, site);
  await republish(eu.world, site, signal);
  await pushQueued(eu.world, site, 1_000, signal);
  const late = createMember('new', meeting);
  await exchange(late);
  expect(late.site.replica.records.file('letter')).toBeDefined();
});
