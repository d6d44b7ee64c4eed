/** Large files that were transferred peer to peer reach the server in the background. */
import { closeSync, openSync, renameSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { statusLines } from '../../../../cli/replication/statusText.ts';
import { pieceBytes } from '../../../../replication/messages/content.ts';
import { ReplicationError } from '../../../../replication/messages/errors.ts';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import { scanAll } from '../../../../replication/replica/scanning.ts';
import { exchangeState, publishStopped } from '../../../../replication/replica/stateExchange.ts';
import { buildReplicaStatus } from '../../../../replication/replica/status.ts';
import { ContentFetcher, mapInOrder } from '../../../../replication/replica/transfer/contentFetcher.ts';
import { createPeerSource } from '../../../../replication/replica/transfer/peerTransfer.ts';
import { listPendingUploads, removePendingUploads } from '../../../../replication/replica/transfer/pendingUploads.ts';
import { fetchMessages, mergeFetchedChanges } from '../../../../replication/replica/transfer/receiving.ts';
import { pushQueued } from '../../../../replication/replica/transfer/sending.ts';
import { processPendingUploads } from '../../../../replication/replica/transfer/uploading.ts';
import { applyPendingWrites } from '../../../../replication/replica/writing.ts';
import { clock, createMember, createPair, exchange, type Member } from '../../../support/replication/members.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { unpainted } from '../../../support/terminal.ts';
import { treeOf } from '../../../support/trees.ts';

const { signal } = new AbortController();
const count = 8;
const film = (): Buffer => Buffer.concat(Array.from({ length: count }, (_, at) => Buffer.alloc(pieceBytes, at + 1)));

const upload = async ({ site, world }: Member): Promise<void> => {
  while (await processPendingUploads(world, site as FolderContext, 1_000, signal));
  await exchangeState(world, site);
};
/** Runs enough rounds to outlast the longest delay. */
const uploadLater = async (one: Member): Promise<void> => {
  await upload(one);
  await clock.advance(61_000);
  await exchangeState(one.world, one.site);
  await upload(one);
};
const statusOf = ({ site }: Member) => buildReplicaStatus(site, clock.now());

/** Creates a pair in which `eu` has sent the film to `us` peer to peer, so the server has only its piece list. */
const transferredPair = async () => {
  const pair = createPair();
  const { eu, here, us } = pair;
  await pair.exchangeAll();
  for (const one of [eu, us]) await upload(one);
  const lender = createPeerSource(eu.world, eu.site);
  const { announce, loadBlob } = eu.site.coordinator;
  const lent = new Map<string, Uint8Array | undefined>();
  Object.assign(eu.site.coordinator, {
    serveToPeers: () => () => undefined,
    announce: async (...args: Parameters<NonNullable<typeof announce>>) => {
      const { peerTransfer } = eu.site.sending;
      if (args[2] !== 'offered' || peerTransfer === undefined) return announce?.(...args);
      for (const name of peerTransfer.offsets.keys()) lent.set(name, lender.readBlob(name));
      lender.onStatus('us', peerTransfer.file.hash, 'completed');
    },
  });
  const handOver = async (): Promise<void> => {
    eu.site.peers.set('us', { ...statusOf(us), takes: true });
    await scanAll(eu.world, eu.site as FolderContext, signal);
    await pushQueued(eu.world, eu.site, 60_000, signal);
    await exchangeState(eu.world, eu.site);
    us.site.coordinator.loadBlob = async (name) => lent.get(name)?.slice() ?? loadBlob(name);
    await fetchMessages(us.world, us.site);
    await mergeFetchedChanges(us.world, us.site);
    while (await applyPendingWrites(us.world, us.site as FolderContext, 1_000, signal));
    us.site.coordinator.loadBlob = loadBlob;
  };
  writeFileSync(join(here, 'film.mov'), film());
  await handOver();
  expect(await eu.site.coordinator.listBlobs()).toHaveLength(1);
  /** Returns the tree that a new replica gets from the server alone. */
  const fromServer = async () => {
    const folder = temporaryDirectory();
    await exchange(createMember('new', pair.meeting, folder));
    return treeOf(folder);
  };
  return { ...pair, handOver, fromServer };
};

it('the author uploads after the peer-to-peer transfer, and both replicas show the file as unstored until then', {
  tags: 'slow',
}, async () => {
  const { eu, us, here, fromServer } = await transferredPair();
  await upload(eu);
  expect(await eu.site.coordinator.listBlobs()).toHaveLength(1);
  for (const one of [eu, us])
    expect(statusOf(one)).toMatchObject({ unstored: 1, unstoredFiles: [{ path: 'film.mov' }] });
  const { replica, share } = eu.site;
  const look = { paint: unpainted, folder: here, nowMs: clock.now() };
  expect(statusLines(buildReplicaStatus({ replica, share }, clock.now()), look).slice(1)).toEqual([
    expect.stringMatching(/not running.*1 file, 1 not on the server yet$/),
    'film.mov: not on the server yet; leave a computer with this file online until it is uploaded',
  ]);

  const stored = vi.spyOn(us.site.coordinator, 'storeBlob');
  await uploadLater(us);
  await upload(eu);
  await uploadLater(us);
  expect(stored).not.toHaveBeenCalled();
  expect([statusOf(eu).unstored, statusOf(us).unstored]).toEqual([0, 0]);
  expect(await fromServer()).toEqual(treeOf(here));
});

it('a recipient uploads when the author has stopped', { tags: 'slow' }, async () => {
  const { eu, us, here, fromServer } = await transferredPair();
  await publishStopped(eu.world, eu.site);
  await uploadLater(us);
  expect(statusOf(us)).toMatchObject({ unstored: 0, others: [{ region: 'eu', isRunning: false, isStopped: true }] });
  expect(await fromServer()).toEqual(treeOf(here));
});

it('a file that an older release left only on the peers is uploaded', { tags: 'slow' }, async () => {
  const { eu, here, fromServer } = await transferredPair();
  const { replica } = eu.site;
  await removePendingUploads(replica, new Set(listPendingUploads(replica).map(({ hash }) => hash)));
  await replica.tables.write(() => replica.records.removeMetadata('unstoredBackfilled'));
  await uploadLater(eu);
  expect(await fromServer()).toEqual(treeOf(here));
});

it.each([
  ['before', 1 + count],
  ['after', 2],
])(
  'a file that is edited %s its upload reaches the server in %i stored objects',
  { tags: 'slow' },
  async (when, objects) => {
    const { eu, here, handOver, fromServer } = await transferredPair();
    if (when === 'after') await uploadLater(eu);
    const file = openSync(join(here, 'film.mov'), 'r+');
    writeSync(file, 'edited', 3 * pieceBytes);
    closeSync(file);
    const stored = vi.spyOn(eu.site.coordinator, 'storeBlob');
    await handOver();
    await uploadLater(eu);
    expect(stored).toHaveBeenCalledTimes(objects);
    expect(await fromServer()).toEqual(treeOf(here));
  },
);

it('a moved file is uploaded from its new path, and a deleted file is not uploaded', { tags: 'slow' }, async () => {
  const { eu, here, handOver } = await transferredPair();
  renameSync(join(here, 'film.mov'), join(here, 'moved.mov'));
  await handOver();
  expect(statusOf(eu).unstoredFiles).toMatchObject([{ path: 'moved.mov' }]);
  rmSync(join(here, 'moved.mov'));
  await scanAll(eu.world, eu.site as FolderContext, signal);
  await uploadLater(eu);
  expect(listPendingUploads(eu.site.replica)).toEqual([]);
  expect(await eu.site.coordinator.listBlobs()).toHaveLength(1);
});

it('an upload that does not fit frees its space, names the cause, and is retried', { tags: 'slow' }, async () => {
  const { eu, here, fromServer } = await transferredPair();
  const { coordinator } = eu.site;
  const { storeBlob } = coordinator;
  coordinator.storeBlob = async (...given) => {
    if ((await coordinator.listBlobs()).length > 3) throw new ReplicationError('STORE_FULL', 'no room left');
    return storeBlob(...given);
  };
  await uploadLater(eu);
  expect(statusOf(eu)).toMatchObject({ unstored: 1, failures: ['no room left'], moving: [] });
  expect(await coordinator.listBlobs()).toHaveLength(1);
  coordinator.storeBlob = storeBlob;
  await uploadLater(eu);
  expect(statusOf(eu)).toMatchObject({ unstored: 0, failures: [] });
  expect(await fromServer()).toEqual(treeOf(here));
});

it('a replica reports content as missing until it has all of it', { tags: 'slow' }, async () => {
  const { eu, us, here } = createPair();
  writeFileSync(join(here, 'film.mov'), film());
  await exchange(eu);
  const { file } = eu.site.replica.records.file('film.mov')!.versions[0];
  const { missingBlobs } = us.site.downloads;
  missingBlobs.set(file.hash, file.size);
  const bring = (isOver: boolean) =>
    new ContentFetcher(us.world, us.site as FolderContext, () => isOver, signal).stage(file);
  expect([await bring(true), missingBlobs.size]).toEqual([undefined, 1]);
  expect([await bring(false), missingBlobs.size]).toEqual([file.hash, 0]);
});

it('a piece that fails while an earlier one is awaited causes no unhandled rejection', async () => {
  const unhandled = vi.fn();
  process.on('unhandledRejection', unhandled);
  onTestFinished(() => void process.off('unhandledRejection', unhandled));
  const work = (at: number) => (at === 0 ? new Promise(setImmediate) : Promise.reject(new Error(`piece ${at}`)));
  const turns = {
    concurrency: () => 3,
    startIndex: 0,
    endIndex: () => 3,
    shouldStop: () => false,
    onResult: () => undefined,
    work,
  };
  await expect(mapInOrder(turns)).rejects.toThrow('piece 1');
  expect(unhandled).not.toHaveBeenCalled();
});
