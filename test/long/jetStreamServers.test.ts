/**
 * Tests that JetStream retains its data when validators, and with them their servers, leave and rejoin a running
 * cluster.
 */
import { join } from 'node:path';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { beforeEach, expect, it } from 'vitest';
import { readNkey } from '../../cluster/files/clusterFiles.ts';
import { deriveSystemAccountKey, hostStoreKey } from '../../cluster/files/servers/serverFile.ts';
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
  await change('remove', 'validator-2');
  await waitForPeers(system, 'validator-3', 'validator-3-spare-6', 'validator-3-spare-7');
  await until('a new stream', () => add('after', 3).then(() => true));
  const { streams } = await until('a JetStream leader', () => jetstreamManager(store));
  for (const name of ['before-1', 'before-2', 'before-3', 'after']) {
    const kept = await until(name, async () => (await streams.getMessage(name, { seq: 1 })) ?? undefined);
    expect(kept.string()).toBe('kept');
  }

  await change('add', 'validator-1', '--role', 'validator');
  await waitForPeers(system, 'validator-3', 'validator-3-spare-6', 'validator-1-4');
});
