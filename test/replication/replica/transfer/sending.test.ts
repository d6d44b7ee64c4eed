/** Tests what is transferred between replicas, and how transfers are split into time slices. */

import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync, statSync, truncateSync, writeFileSync, writeSync } from 'node:fs';
import { join as pathOf } from 'node:path';
import type { NatsConnection } from 'nats';
import { expect, it, vi } from 'vitest';
import { createClock } from '../../../../index.ts';
import { NodeDisk } from '../../../../replication/disk/nodeDisk.ts';
import { hashOf, pieceBytes } from '../../../../replication/messages/content.ts';
import { scanAll } from '../../../../replication/replica/scanning.ts';
import { createPeerSource } from '../../../../replication/replica/transfer/peerTransfer.ts';
import { listPendingUploads } from '../../../../replication/replica/transfer/pendingUploads.ts';
import { fetchMessages, joinShare, mergeFetchedChanges } from '../../../../replication/replica/transfer/receiving.ts';
import { pushQueued } from '../../../../replication/replica/transfer/sending.ts';
import { handleAnnouncement, prefetch } from '../../../../replication/replica/transfer/streamingDownload.ts';
import { applyPendingWrites } from '../../../../replication/replica/writing.ts';
import type { Coordinator } from '../../../../replication/server/coordinator.ts';
import { mapConcurrently } from '../../../../replication/server/natsBlobStore.ts';
import { peerRequestHandler, requestFromPeer } from '../../../../replication/server/peerProtocol.ts';
import { TransferWindow } from '../../../../replication/server/transferWindow.ts';
import { reportFreeBlocks } from '../../../support/replication/freeSpace.ts';
import { clock, createPair, exchange } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

/** A clock with real elapsed time, but with the virtual date that the replicas and the server share. */
const realTime = Object.assign(createClock(), { now: () => clock.now() });

it('a large file is sent in time slices, and no piece is read or looked up twice', { tags: 'slow' }, async () => {
  const { here, there, eu, us } = createPair();
  const { signal } = new AbortController();
  const disk = new NodeDisk(here);
  const site = { ...eu.site, disk };
  writeFileSync(pathOf(here, 'large'), Buffer.concat([1, 2, 3, 4].map((n) => Buffer.alloc(n < 4 ? pieceBytes : 1, n))));
  await scanAll(eu.world, site, signal);
  await joinShare(eu.world, site);
  const read = vi.spyOn(disk, 'read');
  const has = vi.spyOn(site.coordinator, 'touchBlob');

  // Each piece takes longer than one time slice.
  const world = { ...eu.world, clock: realTime };
  let turns = 1;
  while ((await pushQueued(world, site, 1, signal)).hasMoreWork) turns++;
  expect(turns).toBeGreaterThan(3);
  expect(read.mock.calls.map(([, at]) => at / pieceBytes)).toEqual([0, 1, 2, 3]);
  expect(new Set(has.mock.calls.flat()).size).toBe(has.mock.calls.length);
  await exchange(us);
  expect(treeOf(there)).toEqual(treeOf(here));
});

const piecesOf = (...bytes: readonly number[]): Buffer =>
  Buffer.concat(bytes.map((one) => Buffer.alloc(pieceBytes, one)));

it('only the changed piece of a file is transferred, as a delta against the old piece', { tags: 'slow' }, async () => {
  const { here, there, eu, us } = createPair();
  writeFileSync(pathOf(here, 'disk'), piecesOf(1, 2, 3));
  await exchange(eu, us);
  const [store, has, load] = [
    vi.spyOn(eu.site.coordinator, 'storeBlob'),
    vi.spyOn(eu.site.coordinator, 'touchBlob'),
    vi.spyOn(us.site.coordinator, 'loadBlob'),
  ];
  const file = openSync(pathOf(here, 'disk'), 'r+');
  writeSync(file, 'CHANGED', pieceBytes + 9);
  closeSync(file);
  await clock.advance(1_000);
  await exchange(eu, us);
  expect(treeOf(there)).toEqual(treeOf(here));
  // The new piece and the piece list are stored.
  expect(store.mock.calls.map(([, content, like]) => [content.length, like !== undefined])).toEqual([
    [pieceBytes, true],
    [96, false],
  ]);
  // The file and each of its three pieces are looked up once.
  expect(has).toHaveBeenCalledTimes(4);
  expect(load.mock.calls.map(([, like]) => like?.length)).toEqual([undefined, pieceBytes]);
});

it('a replica prefetches a large file during its upload, and small files overtake it', { tags: 'slow' }, async () => {
  const { here, there, eu, us } = createPair();
  const { signal } = new AbortController();
  const site = { ...us.site, disk: new NodeDisk(there) };
  await exchange(eu, us);
  const noted: Promise<boolean>[] = [];
  us.site.coordinator.watch(
    () => undefined,
    (one) => noted.push(handleAnnouncement(us.world, site, one)),
  );
  writeFileSync(pathOf(here, 'a large one'), piecesOf(1, 2, 3, 4, 5, 6, 7, 8, 9));
  writeFileSync(pathOf(here, 'small'), 'small '.repeat(1_000));
  await scanAll(eu.world, { ...eu.site, disk: new NodeDisk(here) }, signal);
  // Each piece takes longer than one time slice.
  const world = { ...eu.world, clock: realTime };
  while (noted.length === 0) expect(await pushQueued(world, eu.site, 1, signal)).toEqual({ hasMoreWork: true });
  await Promise.all(noted);
  const ahead = prefetch({ ...us.world, clock: realTime }, site, 1_000, signal);
  await fetchMessages(us.world, site);
  await mergeFetchedChanges(us.world, site);
  await ahead;
  await applyPendingWrites(us.world, site, 1_000, signal);
  expect([existsSync(pathOf(there, 'small')), existsSync(pathOf(there, 'a large one'))]).toEqual([true, false]);
  const [hash = ''] = site.downloads.stagedPieces.keys();
  const count = site.disk.stagedBytes(hash) / pieceBytes;
  expect(count).toBeGreaterThan(0);

  while ((await pushQueued(world, eu.site, 1_000, signal)).hasMoreWork);
  const load = vi.spyOn(site.coordinator, 'loadBlob');
  await fetchMessages(us.world, site);
  await mergeFetchedChanges(us.world, site);
  while (await applyPendingWrites(us.world, site, 1_000, signal));
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(load).toHaveBeenCalledTimes(1 + 9 - count);
});

it('a partial download is resumed only up to the first corrupt piece', { tags: 'slow' }, async () => {
  const { here, there, eu, us } = createPair();
  writeFileSync(pathOf(here, 'disk'), piecesOf(1, 2, 3));
  await exchange(eu);
  const { file } = eu.site.replica.records.filesBelow('')[0]!.versions[0];
  writeFileSync(pathOf(there, '.isochron', 'arriving', file.hash), piecesOf(1, 9, 9));
  const load = vi.spyOn(us.site.coordinator, 'loadBlob');
  await exchange(us);
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(load).toHaveBeenCalledTimes(3);
});

it('a local duplicate that disappears while being copied does not corrupt the download', { tags: 'slow' }, async () => {
  const { here, there, eu, us } = createPair();
  writeFileSync(pathOf(there, 'copy'), piecesOf(1, 2, 3));
  await exchange(us);
  writeFileSync(pathOf(here, 'disk'), piecesOf(1, 2, 3));
  await exchange(eu);
  const disk = us.site.disk as NodeDisk;
  // Part of the file was downloaded earlier.
  const { hash } = eu.site.replica.records.file('disk')!.versions[0].file;
  us.site.downloads.stagedPieces.set(
    hash,
    [1, 2, 3].map((n) => hashOf(piecesOf(n))),
  );
  const read = disk.read.bind(disk);
  vi.spyOn(disk, 'read').mockImplementation((path, at, length) => {
    if (path !== 'copy') return read(path, at, length);
    if (at > 0) throw new Error('ENOENT');
    return piecesOf(9);
  });
  await exchange(us);
  expect(treeOf(there).disk).toEqual(treeOf(here).disk);
});

it('a sparse file stays sparse on other replicas', { tags: 'slow' }, async () => {
  const { here, there, eu, us } = createPair();
  const large = pathOf(here, 'sparse');
  writeFileSync(large, 'begin');
  truncateSync(large, 2 * pieceBytes);
  await exchange(eu, us);
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(statSync(pathOf(there, 'sparse')).blocks * 512).toBeLessThan(pieceBytes / 8);
});

it.each([10_000, 2 * pieceBytes])(
  'a file of %i bytes is not downloaded until the disk has space',
  { tags: 'slow' },
  async (size) => {
    const { here, there, eu, us } = createPair();
    const setFree = reportFreeBlocks();
    writeFileSync(pathOf(here, 'film'), Buffer.alloc(size, 1));
    const load = vi.spyOn(us.site.coordinator, 'loadBlob');
    setFree(1);
    await exchange(eu, us);
    expect(us.site.replica.records.rejections.list(9)).toMatchObject([{ path: 'film', code: 'ENOSPC' }]);
    // Only the piece list is downloaded.
    expect(load).toHaveBeenCalledTimes(size > pieceBytes ? 1 : 0);
    setFree(undefined);
    await exchange(us);
    expect(treeOf(there)).toEqual(treeOf(here));
  },
);

it.each([10_000, pieceBytes, pieceBytes + 1, 2 * pieceBytes])(
  'a file of %d bytes is fsynced before it is moved into place',
  async (size) => {
    const { here, there, eu, us } = createPair();
    writeFileSync(pathOf(here, 'film'), new Uint8Array(size).fill(1));
    await exchange(eu);
    const steps: string[] = [];
    const sync = async (): Promise<void> => {
      await new Promise(setImmediate);
      steps.push('synced');
    };
    const disk = new NodeDisk(there, { sync });
    const install = disk.install.bind(disk);
    vi.spyOn(disk, 'install').mockImplementation((...args) => {
      steps.push('placed');
      return install(...args);
    });
    Object.assign(us.site, { disk });
    await exchange(us);
    expect(treeOf(there)).toEqual(treeOf(here));
    expect(steps[steps.indexOf('placed') - 1]).toBe('synced');
  },
);

it('a named pipe at the path of an incoming file does not block the replica', async () => {
  const { here, there, eu, us } = createPair();
  writeFileSync(pathOf(here, 'disk'), piecesOf(1, 2));
  execFileSync('mkfifo', [pathOf(there, 'disk')]);
  await exchange(eu, us);
  expect(statSync(pathOf(there, 'disk')).isFIFO()).toBe(true);
});

it('after one part fails, no further parts are started', async () => {
  const begun: number[] = [];
  const parts = Array.from({ length: 40 }, (_, i) => i);
  const work = async (part: number): Promise<void> => {
    begun.push(part);
    await new Promise(setImmediate);
    if (part === 1) throw new Error('the server does not answer');
  };
  await expect(mapConcurrently(parts, work)).rejects.toThrow('does not answer');
  expect(begun).toEqual([0, 1, 2, 3, 4]);
});

it.each([
  ['completed', 'the server has only its list', 1],
  ['ignored', 'the server has all of it', 10],
  ['failed', 'the server has all of it', 10],
] as const)(
  'after a restart, when the peer reports %s for a large file, %s',
  { tags: 'slow' },
  async (outcome, _what, count) => {
    const { eu, here } = createPair();
    const { site, world } = eu;
    const { signal } = new AbortController();
    writeFileSync(pathOf(here, 'film.mov'), piecesOf(1, 2, 3, 4, 5, 6, 7, 8, 9));
    await scanAll(world, { ...site, disk: new NodeDisk(here) }, signal);
    await joinShare(world, site);
    site.sending.deltaBases.clear();
    const { coordinator } = site;
    const link: Coordinator = {
      ...coordinator,
      serveToPeers: () => () => undefined,
      announce: async (_region, _data, word) => {
        const hash = site.replica.records.file('film.mov')?.versions[0].file.hash ?? '';
        if (word === 'offered') createPeerSource(world, site).onStatus('us', hash, outcome);
      },
    };
    Object.assign(site, { coordinator: link });
    const state = { files: 0, queued: 0, due: 0, conflicts: 0, refused: 0, lagSeconds: 0 };
    site.peers.set('us', { region: 'us', atMs: clock.now(), takes: true, ...state });
    while ((await pushQueued(world, site, 1_000, signal)).hasMoreWork);
    expect(site.replica.records.queue.size).toBe(0);
    expect(await coordinator.listBlobs()).toHaveLength(count);
    expect(listPendingUploads(site.replica)).toHaveLength(outcome === 'completed' ? 1 : 0);
  },
);

it('the sender keeps waiting for a peer that reports progress without requesting pieces', {
  tags: 'slow',
}, async () => {
  const { here, eu } = createPair();
  const { coordinator } = eu.site;
  const { signal } = new AbortController();
  const site = { ...eu.site, disk: new NodeDisk(here) };
  writeFileSync(pathOf(here, 'film.mov'), piecesOf(1, 2, 3, 4, 5, 6, 7, 8, 9));
  await scanAll(eu.world, site, signal);
  const report = (outcome: 'pieceReceived' | 'completed'): void =>
    createPeerSource(eu.world, site).onStatus(
      'us',
      site.replica.records.file('film.mov')?.versions[0].file.hash ?? '',
      outcome,
    );
  Object.assign(site, {
    coordinator: { ...coordinator, serveToPeers: () => () => undefined, announce: async () => {} },
  });
  const state = { files: 0, queued: 0, due: 0, conflicts: 0, refused: 0, lagSeconds: 0 };
  site.peers.set('us', { region: 'us', atMs: clock.now(), takes: true, ...state });
  let isOver = false;
  const pushed = pushQueued(eu.world, site, 60_000, signal).finally(() => {
    isOver = true;
  });
  while (site.sending.peerTransfer === undefined) await clock.advance(1);
  for (let time = 0; time < 5; time++) {
    await clock.advance(4_000);
    report('pieceReceived');
  }
  report('completed');
  while (!isOver) await clock.advance(100);
  await pushed;
  // The server has only the piece list.
  expect(await coordinator.listBlobs()).toHaveLength(1);
});

it('malformed requests and replies are harmless to both peers', async () => {
  const respond = vi.fn();
  const find = (): never => {
    throw new Error('the disk is unavailable');
  };
  const answer = peerRequestHandler({ readBlob: find, onStatus: () => undefined });
  for (const data of [Buffer.of(0xff), Buffer.from('toString'), Buffer.from('about a')]) answer({ data, respond });
  expect(respond.mock.calls).toEqual([[new Uint8Array()], [new Uint8Array()], [new Uint8Array()]]);
  const connection = { request: async () => ({ data: Buffer.from('99999999999') }) } as unknown as NatsConnection;
  expect(await requestFromPeer(connection, 'subject', 'a', new TransferWindow(clock))).toBe(undefined);
});
