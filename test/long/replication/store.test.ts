/** Tests garbage collection and slow links against a real server with limited storage. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { hashOf, pieceBytes } from '../../../replication/messages/content.ts';
import { saveRetention } from '../../../replication/process/folderSettings.ts';
import { type RunningReplica, startReplica } from '../../../replication/process/region.ts';
import { ensureReplicaConfig } from '../../../replication/process/regionFile.ts';
import { natsCoordinator } from '../../../replication/server/natsCoordinator.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { connectJetStream, type JetStreamAccess } from '../../../storage/jetstream/connection.ts';
import { relayTo } from '../../support/faults/relay.ts';
import { realWorld } from '../../support/replication/realWorld.ts';
import { replicatedFolders } from '../../support/replication/replicatedFolders.ts';
import { treeOf } from '../../support/trees.ts';
import { until } from '../../support/until.ts';

const storeMb = 40;
const fileBytes = 3_000_000;
const awayMs = 3_000;
/** 1.2 Mbit/s. */
const slowBytesPerMs = 150;

const { server, folderOf } = await replicatedFolders(storeMb);

const access: JetStreamAccess = { replicas: 1, open: () => connectJetStream({ servers: server.url, node: 'test' }) };

/** Starts an in-process replica that collects garbage as often as possible. */
const startHere = async (region: string, share: string, awayMs: number): Promise<RunningReplica> => {
  const folder = folderOf(`${share}/${region}`);
  ensureReplicaConfig(folder, { region, share }, createRandom());
  await saveRetention(folder, createClock(), 1);
  return startReplica({
    folder,
    region,
    share,
    strategy: 'lww',
    collectIntervalMs: 100,
    inactiveAfterMs: awayMs,
    clock: createClock(),
    random: createRandom(),
    coordinator: () => natsCoordinator(access, share, realWorld),
  });
};

test('unused data is collected once every replica has acknowledged the plan or timed out, and a new replica gets the current state', async () => {
  const share = 'cleared';
  const [eu, us] = [folderOf(`${share}/eu`), folderOf(`${share}/us`)];
  const server = natsCoordinator(access, share, realWorld);
  // A state entry from an older release, which has no read position.
  const silent = { region: 'old', atMs: 0, files: 0, queued: 0, due: 0, conflicts: 0, refused: 0, lagSeconds: 0 };
  await server.setEntry('state.old', JSON.stringify({ ...silent, keepMs: 1 }));
  const clock = createClock();
  const silentFromMs = clock.elapsed();
  const regions = [await startHere('eu', share, awayMs), await startHere('us', share, awayMs)];
  const sync = (): void => {
    for (const { system } of regions) system.actor('replication').send({ type: 'operator.sync' });
  };
  const equal = (folder: string) =>
    until('both to be equal', () => (JSON.stringify(treeOf(folder)) === JSON.stringify(treeOf(eu)) ? true : undefined));
  const cleared = (count: number) =>
    until(`${count} contents to be left`, async () => {
      sync();
      return (await server.listBlobs()).length === count ? true : undefined;
    });
  writeFileSync(join(eu, 'same'), createRandom().bytes(10_000));
  for (let i = 0; i < 3; i++) {
    writeFileSync(join(eu, 'changed'), createRandom().bytes(fileBytes));
    await until('the change', () =>
      readFileSync(join(us, 'changed')).equals(readFileSync(join(eu, 'changed'))) ? true : undefined,
    );
  }
  expect((await server.listBlobs()).length).toBeGreaterThan(2);
  await cleared(2);
  expect(clock.elapsed() - silentFromMs).toBeGreaterThan(awayMs);
  const { first, last } = await server.state();
  expect((await server.read(first, last)).length).toBeLessThan(last);

  regions.push(await startHere('asia', share, awayMs));
  await equal(folderOf(`${share}/asia`));
  for (const region of regions) await region.stop();
  await server.close();
});

test('large blobs are transferred over a slow link without a reconnect', async () => {
  const relay = await relayTo(server.url);
  relay.narrow(slowBytesPerMs);
  const slowAccess = {
    replicas: 1,
    open: () => connectJetStream({ servers: relay.url, node: 'test' }),
  };
  const [slow, fast] = [natsCoordinator(slowAccess, 'slow', realWorld), natsCoordinator(access, 'slow', realWorld)];
  const news: unknown[] = [];
  slow.watch((one) => void news.push(one));
  const [there, here] = [createRandom().bytes(pieceBytes), createRandom().bytes(pieceBytes)];
  await fast.open();
  await fast.storeBlob(hashOf(there), there);
  expect(hashOf((await slow.loadBlob(hashOf(there))) ?? here)).toBe(hashOf(there));
  await slow.storeBlob(hashOf(here), here);
  expect(hashOf((await fast.loadBlob(hashOf(here))) ?? there)).toBe(hashOf(here));
  expect(news).not.toContain('disconnected');
  await slow.close();
  await fast.close();
  await relay.close();
});
