/** Tests the server of a removed validator, which keeps running for a while after it has left JetStream. */
// @module-tag slow
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { deriveSystemAccountKey } from '../../../../cluster/files/servers/serverFile.ts';
import { isJetStreamPeer } from '../../../../cluster/host/servers/jetStreamStore.ts';
import { startNatsServer } from '../../../../cluster/host/servers/natsServer.ts';
import { createClock } from '../../../../index.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { findPeers, peerIdOf, removePeer } from '../../../../storage/jetstream/peers.ts';
import { waitForPeers } from '../../../support/servers/jetStreamPeers.ts';
import { clusterLogins } from '../../../support/servers/natsServer.ts';
import { reservePorts } from '../../../support/servers/ports.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const names = ['validator-1', 'validator-2', 'validator-3'];
const peerIds = names.map((name) => peerIdOf(`isochron-lab-${name}`));
const users = clusterLogins();
const systemKey = deriveSystemAccountKey(users[0]!.seed);

const startServer = async (name: string, port: number, routePorts: readonly number[]) => {
  const directory = temporaryDirectory();
  const storeDirectory = join(directory, 'jetstream');
  const others = routePorts.filter((other) => other !== port).map((other) => `127.0.0.1:${other}`);
  const routes = { server: name, port, secret: '0'.repeat(64), others };
  const config = { cluster: 'lab', users, port: -1, storeDirectory, routes, systemKey: systemKey.publicKey };
  const lines: string[] = [];
  const server = await startNatsServer({ directory, config, clock: createClock(), onLog: (line) => lines.push(line) });
  onTestFinished(() => server.stop().then(() => undefined));
  const countLogLines = (text: string) => lines.filter((line) => line.includes(text)).length;
  const reloadWithout = async (...removedNames: string[]) => {
    const countReloads = () => countLogLines('Reloaded server configuration');
    const reloadsBefore = countReloads();
    server.reload({ ...config, users: users.filter((user) => !removedNames.includes(user.name)) });
    await until('the reload', () => countReloads() > reloadsBefore || undefined);
  };
  return { url: server.url, storeDirectory, countLogLines, reloadWithout };
};

const startCluster = async () => {
  const ports = await reservePorts(names.length);
  const servers = await Promise.all(names.map((name, i) => startServer(name, ports[i]!, ports)));
  const system = await connectJetStream({ servers: [servers[1]!.url], node: 'test', seed: systemKey.seed });
  onTestFinished(() => system.close());
  await waitForPeers(system, ...names);
  const removeServer = async (index: number) => {
    const id = peerIds[index]!;
    await until('the removal', async () => {
      const peers = await findPeers(system);
      if (peers.ids?.has(id)) await removePeer(system, id, peers);
      return isJetStreamPeer(servers[index]!.storeDirectory) ? undefined : true;
    });
    await until('the shutdown', () => servers[index]!.countLogLines('] JetStream Shutdown') || undefined);
  };
  return { leavingServer: servers[0]!, system, removeServer };
};

it('the leader steps down before it is removed, and then shuts JetStream down', async () => {
  const { system, removeServer } = await startCluster();
  const peers = await until('a leader', () => findPeers(system).then((found) => found.ids && found));
  await removePeer(system, peers.leaderId!, peers);
  const ids = await until('the next leader', async () => (await findPeers(system)).ids);
  expect(ids).toContain(peers.leaderId);
  await removeServer(peerIds.indexOf(peers.leaderId!));
});

it('a reload does not restart JetStream on a server that was removed as a peer', async () => {
  const { leavingServer, removeServer } = await startCluster();
  await removeServer(0);
  await leavingServer.reloadWithout('validator-1');
  expect(isJetStreamPeer(leavingServer.storeDirectory)).toBe(false);
});

it("a removed validator's server runs JetStream for as long as it is a peer", async () => {
  const { leavingServer } = await startCluster();
  await leavingServer.reloadWithout('validator-1');
  expect(leavingServer.countLogLines('JetStream Shutdown')).toBe(0);
});
