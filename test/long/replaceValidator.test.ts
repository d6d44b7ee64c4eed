/** Replaces validators of a pair whose stores are gone. `stories.test.ts` has the replacements that lose nothing. */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { expect, test } from 'vitest';
import { readNkey } from '../../cluster/files/clusterFiles.ts';
import { deriveSystemAccountKey, hostStoreKey } from '../../cluster/files/servers/serverFile.ts';
import { createCli } from '../support/cli.ts';
import { connectAs, waitForPeers } from '../support/servers/jetStreamPeers.ts';
import { until } from '../support/until.ts';

const startPair = async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  await cli.run('init', dir, '--validators', '2', '--devices', '0');
  const { seed } = readNkey(join(dir, 'keys/host.nk'));
  const start = async (...peers: readonly string[]) => {
    await cli.start(['up', dir, '--json']).line('ready');
    await waitForPeers(await connectAs(dir, deriveSystemAccountKey(seed).seed), ...peers);
    return jetstreamManager(await connectAs(dir, hostStoreKey(seed).seed), { checkAPI: false });
  };
  const replace = async (name: string): Promise<void> => {
    rmSync(join(dir, 'nodes', name, 'jetstream'), { recursive: true });
    expect(await cli.run('replace', name, '--dir', dir, '--yes')).toMatchObject({ code: 0 });
  };
  return { cli, dir, replace, start, manager: await start('validator-1', 'validator-2') };
};

test('a stream whose only replica was on the replaced disk is reported as lost, and the others remain', async () => {
  const { cli, dir, manager, replace, start } = await startPair();
  await until('a stream', () => manager.streams.add({ name: 'both', num_replicas: 2 }));
  await manager.jetstream().publish('both', 'kept');
  // The tag keeps this stream from gaining a second replica.
  await manager.streams.add({ name: 'single', placement: { cluster: '', tags: ['rank:2'] } });
  await cli.run('down', dir);
  await replace('validator-2');
  const { streams } = await start('validator-1', 'validator-2-3');
  expect((await until('the message', () => streams.getMessage('both', { seq: 1 })))?.string()).toBe('kept');
  expect(readFileSync(join(dir, 'logs/host.ndjson'), 'utf8')).toMatch(/jetstream_stream_lost.*single/);
});

test('both disks are lost, and JetStream starts from scratch', async () => {
  const { cli, dir, replace, start } = await startPair();
  await cli.run('down', dir);
  for (const name of ['validator-1', 'validator-2']) await replace(name);
  const { streams } = await start('validator-1-3', 'validator-2-4');
  expect((await until('a stream', () => streams.add({ name: 'new', num_replicas: 2 }))).config.name).toBe('new');
});

test('a validator that was removed from a stopped cluster hands over its data at the next start', async () => {
  const { cli, dir, manager, start } = await startPair();
  await until('a stream', () => manager.streams.add({ name: 'single' }));
  await manager.jetstream().publish('single', 'kept');
  const holder = (await manager.streams.info('single')).cluster?.leader?.replace('isochron-lab-', '') ?? '';
  await cli.run('down', dir);
  for (const change of [
    ['add', 'edge', '--role', 'validator'],
    ['remove', holder],
  ])
    expect(await cli.run('membership', ...change, '--dir', dir, '--yes')).toMatchObject({ code: 0 });
  const { streams } = await start(holder === 'validator-1' ? 'validator-2' : 'validator-1', 'edge-3');
  expect((await until('the message', () => streams.getMessage('single', { seq: 1 })))?.string()).toBe('kept');
});
