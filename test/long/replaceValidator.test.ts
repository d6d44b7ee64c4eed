/** Replaces the validators of a pair in every documented way, on separate hosts and without their old disks. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { readNkey } from '../../cluster/files/clusterFiles.ts';
import { deriveSystemAccountKey } from '../../cluster/files/servers/serverFile.ts';
import { createCli } from '../support/cli.ts';
import { checkReplacement, type Replacement, ValidatorPair } from '../support/cluster/validatorPair.ts';
import { connectAs, waitForPeers } from '../support/servers/jetStreamPeers.ts';
import { until } from '../support/until.ts';

describe('on separate hosts', { tags: 'network-namespaces' }, () => {
  test.each<Replacement>([
    { lost: 'validator-1', revoke: false, moves: true },
    { lost: 'validator-2', revoke: true, moves: false },
    { lost: 'validator-2', revoke: true, moves: true },
    { lost: 'bucketHolder', revoke: false, moves: false },
  ])('one replacement: $lost, revoke $revoke, new address $moves', async (replacement) => {
    await checkReplacement(await ValidatorPair.start(), replacement);
  });

  test('successive replacements of the same validator and of the other one', async () => {
    const pair = await ValidatorPair.start();
    for (const lost of ['validator-2', 'validator-2', 'validator-1'] as const) await checkReplacement(pair, { lost });
  });

  test('both disks are lost, and JetStream starts from scratch', async () => {
    const pair = await ValidatorPair.start();
    await pair.counting('validator-1');
    const validators = ['validator-1', 'validator-2'] as const;
    for (const name of validators) await pair.destroy(name);
    for (const name of validators) await pair.isochron('replace', name);
    for (const name of validators) pair.install(name, pair.machine(name).host);
    for (const name of validators) await pair.counting(name);
    await expect.poll(async () => (await pair.health()).problems).toEqual([]);
  });

  test('a lost validator was removed, and status names the command that restores JetStream', async () => {
    const pair = await ValidatorPair.start();
    await pair.counting('validator-1');
    await pair.destroy('validator-2');
    await until('a leader', async () => (await pair.health()).head === 'validator-1' || undefined);
    await pair.isochron('membership', 'remove', 'validator-2');
    const command = ['membership', 'add', 'validator-2', '--role', 'validator'];
    await pair.advises(...command);
    expect(pair.logged('validator-1', 'jetstream_stand_in_started')).toEqual([]);
    await pair.isochron(...command);
    pair.install('validator-2', 'second');
    await until('the removal of the lost server', () => pair.logged('validator-1', 'jetstream_server_removed')[0]);
    await pair.streams('validator-1', 'accept');
    await pair.counting('validator-2');
  });
});

test('under isochron up, JetStream takes in a validator whose store was deleted', async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  await cli.run('init', dir, '--validators', '2', '--devices', '0');
  const start = async () => {
    await cli.start(['up', dir, '--json']).line('ready');
    return connectAs(dir, deriveSystemAccountKey(readNkey(join(dir, 'keys/host.nk')).seed).seed);
  };
  await waitForPeers(await start(), 'validator-1', 'validator-2');
  await cli.run('down', dir);
  rmSync(join(dir, 'nodes/validator-2/jetstream'), { recursive: true });
  expect(await cli.run('replace', 'validator-2', '--dir', dir, '--yes')).toMatchObject({ code: 0 });
  await waitForPeers(await start(), 'validator-1', 'validator-2-3');
});
