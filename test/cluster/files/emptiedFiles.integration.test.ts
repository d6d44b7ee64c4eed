/**
 * Tests state files after a power cut: a device sets them aside and fetches their content again, but a validator does
 * not.
 */
// @module-tag slow
import { existsSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import Database from 'libsql';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { connectNats } from '../../../bus/nats/transport.ts';
import { nodePaths, readNodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { recoverDevice } from '../../../cluster/membership/joining.ts';
import { createClock } from '../../../index.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { closeDatabase } from '../../../storage/sqlite/database.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import { envelopeOf } from '../../support/cluster/membership.ts';
import { initCluster } from '../../support/commandContext.ts';
import { startTestServer } from '../../support/servers/natsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const clock = createClock();
const random = createRandom();
let cluster: string;
beforeEach(async () => {
  cluster = join(temporaryDirectory(), 'lab');
  await initCluster(cluster);
});

const dirOf = (node: string): string => join(cluster, 'nodes', node);
const recover = (node: string, servers?: string, onWait: (reason: string) => void = () => {}) =>
  recoverDevice({ dir: dirOf(node), clock, random, signal: new AbortController().signal, onWait }, servers);

const usedStore = (node: string): string => {
  const file = nodePaths(dirOf(node)).store;
  const store = openStore(file);
  store.put('entry', 1);
  store.close();
  return file;
};

/** The nodes of one directory share their membership through hard links, so the link is removed first. */
const emptyMembership = (node: string): string => {
  const file = nodePaths(dirOf(node)).membership;
  rmSync(file);
  writeFileSync(file, '');
  return file;
};

test.each([
  ['empty', (file: string) => truncateSync(file)],
  ['filled with zeros', (file: string) => writeFileSync(file, new Uint8Array(16_384))],
  ['cut short', (file: string) => truncateSync(file, 5_000)],
])('a device sets aside a store that is %s, and a validator leaves it', async (_, damage) => {
  const [device, validator] = [usedStore('device-1'), usedStore('validator-1')];
  for (const file of [device, validator]) damage(file);
  const damaged = readFileSync(device);
  await recover('device-1');
  await recover('validator-1');
  expect(readFileSync(`${device}.damaged`)).toEqual(damaged);
  expect([existsSync(device), existsSync(validator)]).toEqual([false, true]);
});

test('a store that is intact, or from a newer release, stays in place', async () => {
  const file = usedStore('device-1');
  await recover('device-1');
  const db = new Database(file);
  expect(db.prepare('SELECT key FROM entry').raw().all([])).toEqual([['entry']]);
  db.exec("UPDATE meta SET value = '99' WHERE name = 'schema'");
  closeDatabase(db);
  await recover('device-1');
  expect(() => openStore(file)).toThrow('99');
});

test('a device fetches an emptied membership again, and accepts only one signed for its cluster', async () => {
  const { envelope, nodes, users } = await loadCluster(cluster);
  const server = await startTestServer({ cluster: 'lab', users });
  onTestFinished(() => server.close());
  const login = { cluster: 'lab', node: 'validator-1', role: 'validator', seed: nodes[0]!.natsSeed } as const;
  const bus = await connectNats({ ...login, clock, random, servers: server.url, verbs });
  onTestFinished(() => bus.drain());
  let offered: unknown = envelopeOf();
  bus.answer('membership.get', () => ({ envelope: offered }));
  bus.setReady(true);
  emptyMembership('device-1');
  await recover('device-1', server.url, (reason) => {
    if (reason.includes('not signed by the system key')) offered = envelope;
  });
  expect((await readNodeFiles(dirOf('device-1'))).envelope).toEqual(envelope);
});

test('`up` restores a device membership file, and explains how to fix a validator membership file', async () => {
  const file = emptyMembership('device-1');
  const { envelope } = await loadCluster(cluster);
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual(envelope);
  emptyMembership('validator-1');
  await expect(loadCluster(cluster)).rejects.toThrow('the file is empty or damaged; copy it from another node');
  writeFileSync(join(dirOf('validator-1'), 'membership.json'), '{\n"a": 1\n"b": 2\n}');
  await expect(loadCluster(cluster)).rejects.toThrow('expected JSON (line 3: ');
});
