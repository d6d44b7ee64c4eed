/** Replaces validators of a pair whose stores are gone. `stories.test.ts` has the replacements that lose nothing. */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type JetStreamManager, jetstreamManager } from '@nats-io/jetstream';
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

// The host may change a stream's replicas at any moment, and requests can fail until the stream has a leader again.

/** An attempt that has timed out may have created the stream, whose replica count may have changed since. */
const addStream = ({ streams }: JetStreamManager, config: Parameters<typeof streams.add>[0]) =>
  until(`the stream ${config.name}`, () => streams.add(config).catch(() => streams.info(config.name)));

const publish = (manager: JetStreamManager, subject: string, text: string) =>
  until('an acknowledgement', () => manager.jetstream().publish(subject, text, { msgID: text }));

test('a stream whose only replica was on the replaced disk is reported as lost, and the others remain', async () => {
  const { cli, dir, manager, replace, start } = await startPair();
  await addStream(manager, { name: 'both', num_replicas: 2 });
  await publish(manager, 'both', 'kept');
  // The tag keeps this stream from gaining a second replica.
  await addStream(manager, { name: 'single', placement: { cluster: '', tags: ['rank:2'] } });
  await cli.run('down', dir);
  await replace('validator-2');
  const { streams } = await start('validator-1', 'validator-2-3');
  expect((await until('the message', () => streams.getMessage('both', { seq: 1 })))?.string()).toBe('kept');
  // The host writes its log asynchronously.
  const readLosses = () => readFileSync(join(dir, 'logs/host.ndjson'), 'utf8').match(/jetstream_stream_lost.*/g);
  expect((await until('the logged loss', () => readLosses() ?? undefined)).join()).toContain('single');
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
  await addStream(manager, { name: 'single' });
  await publish(manager, 'single', 'kept');
  const leader = await until(
    'a leader',
    async () => (await manager.streams.info('single')).cluster?.leader || undefined,
  );
  const holder = leader.replace('isochron-lab-', '');
  await cli.run('down', dir);
  for (const change of [
    ['add', 'edge', '--role', 'validator'],
    ['remove', holder],
  ])
    expect(await cli.run('membership', ...change, '--dir', dir, '--yes')).toMatchObject({ code: 0 });
  const { streams } = await start(holder === 'validator-1' ? 'validator-2' : 'validator-1', 'edge-3');
  expect((await until('the message', () => streams.getMessage('single', { seq: 1 })))?.string()).toBe('kept');
});
