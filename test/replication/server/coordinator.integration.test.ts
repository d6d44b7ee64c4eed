/** Tests the JetStream coordinator against a real server with limited storage. */
// @module-tag nats
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Objm } from '@nats-io/obj';
import { TimeoutError } from 'nats';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { hashOf } from '../../../replication/messages/content.ts';
import { startReplica } from '../../../replication/process/region.ts';
import type { Coordinator } from '../../../replication/server/coordinator.ts';
import { rethrowWithAdvice } from '../../../replication/server/explain.ts';
import { natsCoordinator } from '../../../replication/server/natsCoordinator.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { createSharedCli, type RunningCommand } from '../../support/cli.ts';
import { realWorld } from '../../support/replication/realWorld.ts';
import { foldersIn } from '../../support/replication/replicatedFolders.ts';
import { type PlainServer, startJetStream } from '../../support/servers/jetStreamServer.ts';
import { treeOf } from '../../support/trees.ts';
import { until } from '../../support/until.ts';

const storeMb = 12;
const fileBytes = 3_000_000;
const partBytes = 100_000;

const cli = createSharedCli();
const folderOf = foldersIn(cli.root);
let server: PlainServer;
// A hook starts the server, so that this file can be skipped on a machine without one.
beforeAll(async () => {
  server = await startJetStream(folderOf('nats'), storeMb);
});
afterAll(() => server.down());

const start = (region: string, share: string): RunningCommand =>
  cli.start(['replicate', folderOf(`${share}/${region}`), '--region', region, '--share', share, '--nats', server.url]);

const access = () => ({ replicas: 1, open: () => connectJetStream({ servers: server.url, node: 'test' }) });

/** Loads a blob and returns the hash of what was loaded. */
const loaded = async (share: Coordinator, hash: string): Promise<string | undefined> => {
  const content = await share.loadBlob(hash);
  return content === undefined ? undefined : hashOf(content);
};

/** Opens a share and a separate raw connection. */
const opened = async (name: string) => {
  const share = natsCoordinator(access(), name, realWorld);
  const connection = await access().open();
  onTestFinished(async () => {
    await share.close();
    await connection.close();
  });
  const { first, last } = await share.open();
  return { share, connection, js: jetstream(connection), bounds: [first, last] };
};

test('a full server is reported with advice, and everything is sent once it has space', { tags: 'slow' }, async () => {
  const [eu, us] = [folderOf('full/eu'), folderOf('full/us')];
  start('us', 'full');
  let stderrText = '';
  start('eu', 'full').child.stderr?.on('data', (text) => {
    stderrText += String(text);
  });
  for (let i = 0; i < 6; i++) writeFileSync(join(eu, `file-${i}`), createRandom().bytes(fileBytes));
  await until('the message', () => (stderrText.includes('the server is full') ? true : undefined));
  expect(stderrText).toContain('max_file_store');
  expect(Object.keys(treeOf(us)).length).toBeLessThan(6);

  await server.down();
  await server.up(10 * storeMb);
  const tree = await until('both to be equal', () =>
    JSON.stringify(treeOf(us)) === JSON.stringify(treeOf(eu)) ? treeOf(us) : undefined,
  );
  expect(Object.keys(tree)).toHaveLength(6);
});

test('a reachable server with stalled JetStream is reported with advice', async () => {
  const connection = await access().open();
  onTestFinished(() => connection.close());
  const silence = new TimeoutError();
  await expect(rethrowWithAdvice(silence, connection)).rejects.toThrow(/its disk may be full.*restart nats-server/);
  await expect(rethrowWithAdvice(silence, connection, false, () => true)).rejects.toThrow('briefly interrupted');
  await expect(rethrowWithAdvice(silence, undefined)).rejects.toThrow('the NATS server is not responding');
});

test('a blob is complete even if the acknowledgement of its last message was lost', async () => {
  let isLost = false;
  const open = async () => {
    const connection = await access().open();
    const request = connection.request.bind(connection);
    connection.request = async (subject, ...more) => {
      const answer = await request(subject, ...more);
      if (isLost || !subject.startsWith('$O.replication-unanswered.M.')) return answer;
      isLost = true;
      throw Object.assign(new Error('timeout'), { name: 'TimeoutError' });
    };
    return connection;
  };
  const share = natsCoordinator({ replicas: 1, open }, 'unanswered', realWorld);
  await share.open();
  const content = createRandom().bytes(partBytes);
  const hash = hashOf(content);
  await expect(share.storeBlob(hash, content)).rejects.toThrow('is not responding');
  expect(await share.touchBlob(hash)).toBe(true);
  expect(await loaded(share, hash)).toBe(hash);
  await share.close();
});

test('entries and blobs are listed, even when the share is empty', async () => {
  const { share, bounds } = await opened('listed');
  const listed = async () => [await share.listEntryKeys('state.'), await share.listBlobs()];
  expect(bounds).toEqual([1, 0]);
  expect(await listed()).toEqual([[], []]);
  await share.setEntry('state.us', '{}');
  await share.setEntry('state.eu', '{}');
  await share.setEntry('region.eu', 'a key');
  const content = new Uint8Array(9);
  await share.storeBlob(hashOf(content), content);
  expect(await listed()).toEqual([['state.eu', 'state.us'], [hashOf(content)]]);
});

test('a read omits only the messages that were deleted', async () => {
  const { share } = await opened('read');
  const [first = 0, ...rest] = await Promise.all(
    [1, 2, 3, 4, 5, 6].map((id) => share.publish('eu', `${id}`, utf8('a'))),
  );
  const read = async (to: number) => (await share.read(first, to)).map(({ sequence }) => sequence);
  const last = rest.at(-1) ?? 0;
  for (const gone of [[first], [first + 2, first + 3], [last]]) {
    await share.deleteMessages(gone);
    expect(await read(last)).not.toContain(gone[0]);
  }
  expect(await read(last)).toEqual([first + 1, last - 1]);
  await share.deleteMessages([first + 1, last - 1]);
  expect(await read(last)).toEqual([]);
  // A message that the server does not have yet is an error.
  await expect(share.read(first, last + 1)).rejects.toMatchObject({ code: 'BUS_UNAVAILABLE' });
});

test('a blob whose parts were removed is reported as missing, and can be stored again', async () => {
  const { share, connection } = await opened('removed');
  const manager = await jetstreamManager(connection);
  const content = createRandom().bytes(fileBytes);
  const hash = hashOf(content);
  await share.storeBlob(hash, content);
  // Two replicas may store the same new file.
  await share.storeBlob(hash, content);
  expect(await loaded(share, hash)).toBe(hash);

  await manager.streams.purge('OBJ_replication-removed', { filter: '$O.replication-removed.C.>' });
  expect(await loaded(share, hash)).toBeUndefined();
  await share.removeBlob(hash, (await share.blobRevision(hash)) ?? 0);
  expect(await share.touchBlob(hash)).toBe(false);
  await share.storeBlob(hash, content);
  expect(await loaded(share, hash)).toBe(hash);
});

test('blobs share identical parts, and deleting one keeps the parts that others use', async () => {
  const { share, connection } = await opened('shared');
  const manager = await jetstreamManager(connection);
  const parts = async () => {
    const filter = { subjects_filter: '$O.replication-shared.C.>' };
    const { state } = await manager.streams.info('OBJ_replication-shared', filter);
    return Object.values(state.subjects ?? {}).reduce((sum, one) => sum + one, 0);
  };
  const versions = [createRandom().bytes(fileBytes)];
  for (let i = 1; i < 4; i++) {
    const next = (versions.at(-1) ?? new Uint8Array()).slice();
    next[i * 500_000] = 1 + (next[i * 500_000] ?? 0);
    versions.push(next);
  }
  const hashes = versions.map(hashOf) as [string, string, string, string];
  const all = Math.ceil(fileBytes / 131_072);
  for (const [at, version] of versions.entries()) await share.storeBlob(hashes[at] ?? '', version, hashes[at - 1]);
  expect(await parts()).toBe(all + 3);
  const remove = async (hash: string): Promise<void> => {
    await share.removeBlob(hash, (await share.blobRevision(hash)) ?? 0);
    expect(await share.touchBlob(hash)).toBe(false);
  };

  await remove(hashes[0]);
  await remove(hashes[2]);
  expect(await share.listOrphanedUploads()).toEqual([]);
  await share.removeOrphanedUploads([]);
  expect(await parts()).toBe(all + 2);
  expect([await loaded(share, hashes[1]), await loaded(share, hashes[3])]).toEqual([hashes[1], hashes[3]]);
  expect(hashOf((await share.loadBlob(hashes[3], versions[0])) ?? new Uint8Array())).toBe(hashes[3]);
  await remove(hashes[1]);
  await remove(hashes[3]);
  await share.removeOrphanedUploads([]);
  expect(await parts()).toBe(0);
});

test('a blob stored by version 0.1 without part hashes is loaded, and its successor is stored in full', async () => {
  const { share, js } = await opened('earlier');
  const [old, changed] = [new Uint8Array(partBytes).fill(1), new Uint8Array(partBytes).fill(2)];
  const hash = hashOf(old);
  const { seq } = await js.publish('$O.replication-earlier.C.old', old);
  const about = { name: hash, nuid: 'old', size: old.length, chunks: 1, metadata: { parts: String(seq) } };
  await js.publish(`$O.replication-earlier.M.${Buffer.from(hash).toString('base64')}`, JSON.stringify(about));
  expect(hashOf((await share.loadBlob(hash, changed)) ?? changed)).toBe(hash);
  await share.storeBlob(hashOf(changed), changed, hash);
  await share.removeBlob(hash, (await share.blobRevision(hash)) ?? 0);
  expect(await loaded(share, hashOf(changed))).toBe(hashOf(changed));
});

test('blobs interoperate with the standard NATS object store client', { tags: 'slow' }, async () => {
  const { share, js } = await opened('objects');
  const [ours, theirs] = [createRandom().bytes(fileBytes), createRandom().bytes(fileBytes)];
  await share.storeBlob(hashOf(ours), ours);
  const objects = await new Objm(js).open('replication-objects');
  expect(hashOf((await objects.getBlob(hashOf(ours))) ?? ours.subarray(1))).toBe(hashOf(ours));
  await objects.putBlob({ name: hashOf(theirs) }, theirs);
  expect(await loaded(share, hashOf(theirs))).toBe(hashOf(theirs));
});

test('parts left by a killed upload are collected, unless the upload completes in the meantime', {
  tags: 'slow',
}, async () => {
  const { share, js } = await opened('killed');
  const content = createRandom().bytes(partBytes);
  const hash = hashOf(content);
  const { seq } = await js.publish('$O.replication-killed.C.slow', content);
  await js.publish('$O.replication-killed.C.killed', content);
  expect(await share.listOrphanedUploads()).toEqual(['killed', 'slow']);
  const about = { name: hash, nuid: 'slow', size: content.length, chunks: 1, metadata: { parts: String(seq) } };
  await js.publish(`$O.replication-killed.M.${Buffer.from(hash).toString('base64')}`, JSON.stringify(about));
  expect(await share.listOrphanedUploads()).toEqual(['killed']);
  await share.removeOrphanedUploads(['killed', 'slow']);
  expect(await share.listOrphanedUploads()).toEqual([]);
  expect(await loaded(share, hash)).toBe(hash);

  await js.publish('$O.replication-killed.C.killed', content);
  const region = await startReplica({
    folder: folderOf('killed/eu'),
    region: 'eu',
    share: 'killed',
    strategy: 'lww',
    collectIntervalMs: 100,
    clock: createClock(),
    random: createRandom(),
    coordinator: () => natsCoordinator(access(), 'killed', realWorld),
  });
  await until('the server to be cleared', async () => {
    region.system.actor('replication').send({ type: 'operator.sync' });
    return (await share.listOrphanedUploads()).length === 0 ? true : undefined;
  });
  await region.stop();
});

test('a deleted blob store is recreated, and reported once', async () => {
  const { share, js } = await opened('emptied');
  await (await js.jetstreamManager()).streams.delete('OBJ_replication-emptied');
  expect(await share.open()).toMatchObject({ hasLostBlobs: true });
  expect(await share.open()).toMatchObject({ hasLostBlobs: false });
});
