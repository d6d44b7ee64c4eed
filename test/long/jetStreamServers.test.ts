/**
 * Tests that JetStream retains its data when validators, and with them their servers, leave and rejoin a running
 * cluster.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { beforeEach, expect, it } from 'vitest';
import { readNkey } from '../../cluster/files/clusterFiles.ts';
import { deriveSystemAccountKey, hostStoreKey } from '../../cluster/files/servers/serverFile.ts';
import { findPeers } from '../../storage/jetstream/peers.ts';
import { type Cli, createCli } from '../support/cli.ts';
import { connectAs, waitForPeers } from '../support/servers/jetStreamPeers.ts';
import { until } from '../support/until.ts';

let cli: Cli;
let dir: string;
beforeEach(() => {
  cli = createCli();
  dir = join(cli.root, 'lab');
});

const change = async (...words: readonly string[]): Promise<void> => {
  const { code, stdout, stderr } = await cli.run('--dir', dir, '--yes', 'membership', ...words);
  expect(code, stdout + stderr).toBe(0);
};

it('JetStream retains all data while validators leave and rejoin', async () => {
  await cli.run('init', dir, '--validators', '3', '--devices', '0');
  await cli.start(['up', dir, '--json']).line('ready');
  const { seed } = readNkey(join(dir, 'keys/host.nk'));
  const [system, store] = [
    await connectAs(dir, deriveSystemAccountKey(seed).seed),
    await connectAs(dir, hostStoreKey(seed).seed),
  ];
  await waitForPeers(system, 'validator-1', 'validator-2', 'validator-3');
  const add = async (name: string, copies: number): Promise<void> => {
    const { streams } = await jetstreamManager(store);
    await streams.add({ name, subjects: [name], num_replicas: copies });
    await jetstream(store).publish(name, 'kept');
  };
  for (const copies of [1, 2, 3]) await until('a stream', () => add(`before-${copies}`, copies).then(() => true));

  await change('remove', 'validator-1');
  await waitForPeers(system, 'validator-2', 'validator-3');
  await change('remove', 'validator-2');
  const { canEvacuate } = await until('the servers', () => findPeers(system));
  // An older server cannot run alone, so one removed server stays.
  await until('the handover', async () => (await findPeers(system)).ids?.size === (canEvacuate ? 1 : 2) || undefined);
  await until('a new stream', () => add('after', 1).then(() => true));
  const { streams } = await until('a JetStream leader', () => jetstreamManager(store));
  for (const name of ['before-1', 'before-2', 'before-3', 'after']) {
    const kept = await until(name, async () => (await streams.getMessage(name, { seq: 1 })) ?? undefined);
    expect(kept.string()).toBe('kept');
  }

  await change('add', 'validator-4', '--role', 'validator');
  await waitForPeers(system, 'validator-3', 'validator-4-4');
  await until('the message on every replica', async () => {
    const replicas = [...(await findPeers(system)).streams.values()];
    const lastSeqs = replicas.flatMap(({ ids, lastSeqByPeer }) => [...ids].map((id) => lastSeqByPeer.get(id) ?? 0));
    return (lastSeqs.length === 8 && lastSeqs.every((seq) => seq > 0)) || undefined;
  });
});

/** Each way of running a cluster returns its system key and functions that stop and start the server of validator-3. */
const deployments = {
  up: async () => {
    await cli.start(['up', dir, '--json']).line('ready');
    return {
      keyFile: 'keys/host.nk',
      // The reply is lost if the command is connected to the server that it stops.
      stop: () => cli.run('--dir', dir, '--yes', 'stop', 'nats-server-3'),
      start: () => undefined,
      readLog: () => readFileSync(join(dir, 'logs/host.ndjson'), 'utf8'),
    };
  },
  node: async () => {
    const startNode = (number: number) => cli.start(['node', join(dir, `nodes/validator-${number}`)]);
    const nodes = [1, 2, 3].map(startNode);
    for (const node of nodes) await until('a start', () => node.lines().find(({ action }) => action === 'started'));
    return {
      keyFile: 'nodes/validator-1/nats.nk',
      stop: () => nodes[2]!.signal('SIGKILL'),
      start: () => startNode(3),
      readLog: () => JSON.stringify(nodes[0]!.lines()),
    };
  },
};

it.each(['up', 'node'] as const)(
  'a server that was down during its removal rejoins under isochron %s',
  async (mode) => {
    await cli.run('init', dir, '--validators', '3', '--devices', '0');
    const { keyFile, stop, start, readLog } = await deployments[mode]();
    const system = await connectAs(dir, deriveSystemAccountKey(readNkey(join(dir, keyFile)).seed).seed);
    await waitForPeers(system, 'validator-1', 'validator-2', 'validator-3');
    await stop();
    await until('the server to stop', async () => (await findPeers(system)).answering.size === 2 || undefined);
    await change('remove', 'validator-3');
    await waitForPeers(system, 'validator-1', 'validator-2');
    await until('the log entry', () => readLog().includes('jetstream_server_removed') || undefined);
    await change('add', 'validator-3', '--role', 'validator');
    start();
    await waitForPeers(system, 'validator-1', 'validator-2', 'validator-3-4');
  },
);
