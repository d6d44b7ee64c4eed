/** Tests which pieces a full server loses when an upload has outlived its process. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { hashOf, pieceBytes } from '../../../../replication/messages/content.ts';
import { ReplicationError } from '../../../../replication/messages/errors.ts';
import { withServerSpace } from '../../../../replication/replica/transfer/eviction.ts';
import { clock, createPair, exchange } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

const piece = (value: number): Buffer => Buffer.alloc(pieceBytes, value);
const refuse = () => Promise.reject(new ReplicationError('STORE_FULL', 'the server is full', { isAtLimit: true }));

/** The server has a current file of the pieces 1 and 2, and piece 3 of an upload whose process has ended. */
const createInterruptedUpload = async () => {
  const pair = createPair();
  const { coordinator } = pair.eu.site;
  writeFileSync(join(pair.here, 'current'), Buffer.concat([piece(1), piece(2)]));
  await exchange(pair.eu, pair.us);
  const currentBlobs = await coordinator.listBlobs();
  await coordinator.storeBlob(hashOf(piece(3)), piece(3));
  return { ...pair, coordinator, currentBlobs };
};

it('a refused upload also frees the pieces of an earlier process, but none of a current file', async () => {
  const { here, eu, coordinator, currentBlobs } = await createInterruptedUpload();
  writeFileSync(join(here, 'film'), Buffer.concat([piece(1), piece(3), piece(4)]));
  vi.spyOn(coordinator, 'storeBlob').mockImplementation(refuse);
  await expect(exchange(eu)).rejects.toThrow('the server is full');
  expect(await coordinator.listBlobs()).toEqual(currentBlobs);
});

it('another replica frees the pieces once they are too old to belong to a running upload', async () => {
  const { us, coordinator, currentBlobs } = await createInterruptedUpload();
  const write = () =>
    withServerSpace(us.world, us.site, new AbortController().signal, async () => {
      if ((await coordinator.listBlobs()).length > currentBlobs.length) await refuse();
    });
  await expect(write()).rejects.toThrow('the server is full');
  await clock.advance(6 * 60_000);
  await write();
  expect(await coordinator.listBlobs()).toEqual(currentBlobs);
});

it('an upload replaces a piece that was deleted while its computer slept', async () => {
  const { here, there, eu, us } = createPair();
  const { coordinator } = eu.site;
  const { storeBlob } = coordinator;
  const firstPiece = hashOf(piece(1));
  vi.spyOn(coordinator, 'storeBlob').mockImplementation(async (hash, content) => {
    if (hash === hashOf(piece(2)))
      await coordinator.removeBlob(firstPiece, (await coordinator.blobRevision(firstPiece))!);
    await storeBlob(hash, content);
  });
  writeFileSync(join(here, 'film'), Buffer.concat([piece(1), piece(2)]));
  await exchange(eu, us);
  expect(treeOf(there)).toEqual(treeOf(here));
});
