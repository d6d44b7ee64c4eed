/** An error in one path stops nothing else, and a replica that cannot sync at all tells the others. */

import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { scanAll } from '../../../replication/replica/scanning.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { diskError } from '../../support/faults/disks.ts';
import { clock, createPair, exchange, resolvingPair } from '../../support/replication/members.ts';
import { minuteMs, SimulatedGroup } from '../../support/replication/simulatedGroup.ts';
import { treeOf } from '../../support/trees.ts';

it.each([
  ['a file', (path: string) => writeFileSync(path, 'file')],
  ['a link to itself', (path: string) => symlinkSync('data', path)],
])('a nested directory and %s replace each other without an error', async (_what, create) => {
  const { here, there, eu, us } = createPair();
  const reject = vi.spyOn(us.site.replica, 'recordRejection');
  const createDirectory = (path: string): void => {
    mkdirSync(join(path, '2026'), { recursive: true });
    writeFileSync(join(path, '2026/rows'), 'rows');
  };
  for (const replace of [createDirectory, create, createDirectory]) {
    rmSync(join(here, 'data'), { recursive: true, force: true });
    replace(join(here, 'data'));
    await exchange(eu, us);
    expect(treeOf(there)).toEqual(treeOf(here));
  }
  expect(reject).not.toHaveBeenCalled();
});

it('a file and a nested directory that were created concurrently under one name both survive', {
  tags: 'slow',
}, async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  mkdirSync(join(here, 'data/2026'), { recursive: true });
  writeFileSync(join(here, 'data/2026/rows'), 'rows');
  await exchange(eu);
  writeFileSync(join(there, 'data'), 'file');
  await exchangeAll();
  expect(treeOf(there)).toMatchObject({ 'data/2026/rows': 'rows', 'data.conflict-us': 'file' });
  expect(treeOf(here)).toEqual(treeOf(there));
});

it.each(['data', 'data/x/y'])(
  'an ignored file in %s blocks a replacement visibly, until it is gone',
  async (folder) => {
    const { here, there, eu, us } = createPair();
    writeFileSync(join(here, '.isochronignore'), 'cache');
    mkdirSync(join(here, folder), { recursive: true });
    await exchange(eu, us);
    writeFileSync(join(there, folder, 'cache'), '');
    rmSync(join(here, 'data'), { recursive: true });
    writeFileSync(join(here, 'data'), 'file');
    await exchange(eu, us);
    expect(buildReplicaStatus(us.site, clock.now()).troubles).toMatchObject([{ path: 'data' }]);
    rmSync(join(there, folder, 'cache'));
    await exchange(us);
    expect(treeOf(there)).toEqual(treeOf(here));
  },
);

it("a directory's earlier deletions are sent before the file that replaces it", async () => {
  const { here, eu } = createPair();
  const scan = () => scanAll(eu.world, eu.site as FolderContext, new AbortController().signal);
  mkdirSync(join(here, 'lib'));
  writeFileSync(join(here, 'lib/old'), 'old');
  await exchange(eu);
  writeFileSync(join(here, 'other'), 'other');
  rmSync(join(here, 'lib'), { recursive: true });
  await scan();
  writeFileSync(join(here, 'lib'), 'file');
  await scan();
  const batch = eu.site.replica.records.queue.listReady(clock.now(), 9, 'priority');
  expect(batch.map(({ change }) => change.file.path)).toEqual(['other', 'lib/old', 'lib']);
});

it.each(['stat', 'isDeleted'] as const)('a path whose %s fails is named, kept, and delays no other', async (method) => {
  const { here, there, eu, us } = createPair();
  writeFileSync(join(here, 'bad'), 'bad');
  await exchange(eu, us);
  const disk: Record<typeof method, (path: string) => unknown> = eu.site.disk!;
  const original = disk[method].bind(disk);
  const fault = vi.spyOn(disk, method).mockImplementation((path: string) => {
    if (path === 'bad') throw Object.assign(diskError('EIO'), { syscall: 'lstat' });
    return original(path);
  });
  writeFileSync(join(here, 'good'), 'good');
  await exchange(eu, us);
  expect(treeOf(there)).toEqual({ bad: 'bad', good: 'good' });
  expect(buildReplicaStatus(eu.site, clock.now()).troubles).toMatchObject([{ path: 'bad' }]);
  fault.mockRestore();
  await exchange(eu);
  expect(buildReplicaStatus(eu.site, clock.now()).troubles).toEqual([]);
});

it('an unreadable file is reported with a remedy', async () => {
  const { here, eu } = createPair();
  writeFileSync(join(here, 'plan'), 'plan');
  vi.spyOn(eu.site.disk!, 'read').mockImplementation(() => {
    throw Object.assign(new Error("EACCES: permission denied, open 'plan'"), { code: 'EACCES' });
  });
  await exchange(eu);
  expect(buildReplicaStatus(eu.site, clock.now()).troubles.map(({ text }) => text)).toEqual([
    'cannot be read: permission denied for the file or its folder; give this user read access, or list it in .isochronignore',
  ]);
});

it('the others see that a replica has lost its folder, and that it has recovered', { tags: 'slow' }, async () => {
  const group = new SimulatedGroup({ seed: 1, strategy: 'lww', clockErrorMs: 0, rescanMinMs: minuteMs });
  onTestFinished(() => group.close());
  group.server.isReliable = true;
  for (let count = 0; count < 2; count++) await group.add();
  const { folder } = group.replicas[0]!;
  const viewLater = async () => {
    await group.clock.advance(3 * minuteMs);
    const [peer] = buildReplicaStatus(group.replicas[1]!.context!, group.clock.now()).others;
    return [peer?.isRunning, peer?.outage];
  };
  expect(await viewLater()).toEqual([true, undefined]);
  renameSync(folder, `${folder}-moved`);
  expect(await viewLater()).toEqual([true, expect.stringContaining('its disk is not mounted')]);
  renameSync(`${folder}-moved`, folder);
  expect(await viewLater()).toEqual([true, undefined]);
});

it('the status of a stopped replica shows its removal, until it has synced again', { tags: 'slow' }, async () => {
  const group = new SimulatedGroup({
    seed: 1,
    strategy: 'lww',
    shareKey: '07'.repeat(32),
    clockErrorMs: 0,
    rescanMinMs: minuteMs,
  });
  onTestFinished(() => group.close());
  group.server.isReliable = true;
  for (let count = 0; count < 2; count++) await group.add();
  const [remover, member] = [group.replicas[0]!, group.replicas[1]!];
  const { replica } = member.context!;
  const failuresLater = async () => {
    await group.clock.advance(10_000);
    return buildReplicaStatus({ replica, share: 'files' }, group.clock.now()).failures;
  };
  expect(await failuresLater()).toEqual([]);
  await group.remove(member, remover);
  // On a user's own server, the member can still log in.
  member.isRemoved = false;
  expect(await failuresLater()).toEqual([expect.stringContaining('has removed this folder')]);
  await group.finish(member.stop());
  await member.acceptInvitation(remover);
  await member.start();
  expect(await failuresLater()).toEqual([]);
});
