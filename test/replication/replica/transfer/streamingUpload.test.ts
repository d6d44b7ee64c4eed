/** Tests the streaming of large new files while they are still being hashed. */
// @module-tag slow
import { closeSync, openSync, renameSync, writeFileSync, writeSync } from 'node:fs';
import { join as pathOf } from 'node:path';
import { expect, it } from 'vitest';
import { createClock } from '../../../../index.ts';
import { pieceBytes } from '../../../../replication/messages/content.ts';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import { scanAll } from '../../../../replication/replica/scanning.ts';
import { createPeerSource } from '../../../../replication/replica/transfer/peerTransfer.ts';
import { fetchMessages, mergeFetchedChanges } from '../../../../replication/replica/transfer/receiving.ts';
import { pushQueued } from '../../../../replication/replica/transfer/sending.ts';
import { handleAnnouncement, prefetch } from '../../../../replication/replica/transfer/streamingDownload.ts';
import { applyPendingWrites } from '../../../../replication/replica/writing.ts';
import { createPair, exchange, type Member, clock as virtual } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

const count = 12;
const content = (): Uint8Array => {
  const bytes = new Uint8Array(count * pieceBytes + 9);
  for (let at = 0; at < count; at++) bytes.fill(at + 1, at * pieceBytes);
  return bytes;
};

/** Creates two replicas that transfer peer to peer. `asked` counts the pieces that the second one has requested. */
const peerPair = async () => {
  const { here, there, eu, us } = createPair();
  await exchange(eu, us);
  // A clock with real elapsed time, but with the virtual date that the replicas and the server share.
  const clock = Object.assign(createClock(), { now: () => virtual.now() });
  const { signal } = new AbortController();
  const inRealTime = ({ site, world }: Member) => ({ site: site as FolderContext, world: { ...world, clock } });
  const [from, to] = [inRealTime(eu), inRealTime(us)];
  const lender = createPeerSource(from.world, from.site);
  const pair = { asked: 0, here, there, from, to, signal };
  Object.assign(from.site.coordinator, { serveToPeers: () => () => undefined });
  Object.assign(to.site.coordinator, {
    fetchFromPeer: async (_from: string, name: string) => {
      pair.asked++;
      return lender.readBlob(name);
    },
    reportToPeer: async (_from: string, region: string, hash: string, outcome: 'completed') =>
      lender.onStatus(region, hash, outcome),
  });
  const state = { files: 0, queued: 0, due: 0, conflicts: 0, refused: 0, lagSeconds: 0 };
  from.site.peers.set('us', { region: 'us', atMs: clock.now(), takes: true, ...state });
  to.site.peers.set('eu', { region: 'eu', atMs: clock.now(), ...state });
  const onAnnouncement = async (one: Parameters<typeof handleAnnouncement>[2]): Promise<void> => {
    if (await handleAnnouncement(to.world, to.site, one)) while (await prefetch(to.world, to.site, 60_000, signal));
  };
  const handled: Promise<void>[] = [];
  to.site.coordinator.watch(
    () => undefined,
    (one) => handled.push(onAnnouncement(one)),
  );
  const settled = async (): Promise<void> => void (await Promise.all(handled));
  return { pair, settled };
};

it('a large new file is streamed while it is hashed, and pieces that change afterwards are fetched again', async () => {
  const { pair, settled } = await peerPair();
  const { from, here, signal, there, to } = pair;
  const path = pathOf(here, 'film.mov');
  writeFileSync(path, content());
  await scanAll(from.world, from.site, signal);
  await settled();
  // The file has been hashed, but its change has not been published yet.
  expect(pair.asked).toBe(count + 1);
  const file = openSync(path, 'r+');
  writeSync(file, 'changed', 9 * pieceBytes);
  closeSync(file);
  await scanAll(from.world, from.site, signal);
  while ((await pushQueued(from.world, from.site, 60_000, signal)).hasMoreWork);
  await settled();
  expect(pair.asked).toBe(count + 1 + (count + 1 - 9));
  await fetchMessages(to.world, to.site);
  await mergeFetchedChanges(to.world, to.site);
  while (await applyPendingWrites(to.world, to.site, 60_000, signal));
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a moved large file is not streamed again', async () => {
  const { pair, settled } = await peerPair();
  const { from, here, signal } = pair;
  writeFileSync(pathOf(here, 'film.mov'), content());
  await scanAll(from.world, from.site, signal);
  await settled();
  from.site.sending.streamingTransfer = undefined;
  renameSync(pathOf(here, 'film.mov'), pathOf(here, 'holiday.mov'));
  await scanAll(from.world, from.site, signal);
  await settled();
  expect(pair.asked).toBe(count + 1);
});

it('streamed pieces of one file are kept while the next file is hashed', async () => {
  const { pair, settled } = await peerPair();
  const { from, here, signal } = pair;
  for (const name of ['film.mov', 'next.mov']) writeFileSync(pathOf(here, name), content());
  const { clock } = from.world;
  const { disk } = from.site;
  const [elapsed, read] = [clock.elapsed.bind(clock), disk.read.bind(disk)];
  let skippedMs = 0;
  Object.assign(clock, { elapsed: () => elapsed() + skippedMs });
  Object.assign(disk, {
    read: (...part: Parameters<typeof read>) => {
      // Reading takes so long that the first stream times out.
      if (part[0] === 'next.mov') skippedMs += 10_000;
      return read(...part);
    },
  });
  await scanAll(from.world, from.site, signal);
  await settled();
  expect(from.site.sending.streamingTransfer?.file.path).toBe('film.mov');
});
