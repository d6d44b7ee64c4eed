/** A restored directory whose operator key a thief has replaced logs in with a validator's sealed key. */
// @module-tag slow
import { cpSync, existsSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import { prepareSealedKeys } from '../../../cluster/files/sealedKeys.ts';
import { writeFilesAtomic } from '../../../cluster/files/write.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createCli } from '../../support/cli.ts';
import { writeCluster } from '../../support/cluster/clusterFiles.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { until } from '../../support/until.ts';

test("a hand-over takes the cluster back after a thief's new-logins, once the system key is put back", async () => {
  const cli = createCli();
  const path = (file: string): string => join(cli.root, file);
  const run = (line: string) => cli.call(...line.split(' '), '--yes');
  await run('init lab --devices 0');
  // The commands exempt a cluster on loopback addresses, so the test seals and deletes the keys itself.
  cpSync(path('lab'), path('site'), { recursive: true });
  const files = readClusterFiles(path('site'));
  const keys = ['validator-1', 'validator-2'].map((node) => {
    const file = path(`site/nodes/${node}/nats.nk`);
    return { node, file, content: readFileSync(file) };
  });
  writeFilesAtomic(files.dir, prepareSealedKeys(files, keys, createRandom()));
  for (const { file } of keys) rmSync(file);
  renameSync(path('site/keys/system.nk'), path('system.nk'));
  await run('backup site.backup --dir site');
  rmSync(path('site'), { recursive: true });

  await cli.start(['up', 'lab', '--json']).line('ready');
  expect((await run('membership new-logins --dir lab')).code).toBe(0);
  expect((await run('restore site.backup')).stdout).toContain('The servers rejected the keys in this backup');
  const handOver = 'membership hand-over site/membership.backup.json --dir site';
  expect((await run(handOver)).stderr).toContain('put keys/system.nk back');

  renameSync(path('system.nk'), path('site/keys/system.nk'));
  const { code, stderr } = await run(handOver);
  expect(code, stderr).toBe(0);
  await until('the new operator key', async () => (await run('membership status --dir site')).code === 0 || undefined);
  expect(keys.filter(({ file }) => existsSync(file))).toEqual([]);
});

const planServer = async () => ({
  url: `tls://127.0.0.1:${await reservePort()}`,
  websocketPort: await reservePort(),
  routePort: await reservePort(),
});

test.each(['validator-1', 'validator-3'])(
  'a recovery finds the newest membership while the revoked %s still accepts the old operator key',
  async (revoked) => {
    const cli = createCli();
    const path = (file: string): string => join(cli.root, file);
    const run = (line: string) => cli.call(...line.split(' '), '--yes');
    const succeeds = async (line: string) => (await run(line)).code === 0 || undefined;
    const names = ['validator-1', 'validator-2', 'validator-3'];
    const servers = await Promise.all(names.map(planServer));
    await writeCluster(path('site'), { nats: { ...servers[0]!, servers }, validators: 3, devices: 0 });
    for (const name of names) cpSync(path(`site/nodes/${name}`), path(name), { recursive: true });
    const keys = names.map((node) => {
      const file = path(`site/nodes/${node}/nats.nk`);
      return { node, file, content: readFileSync(file) };
    });
    writeFilesAtomic(path('site'), prepareSealedKeys(readClusterFiles(path('site')), keys, createRandom()));
    for (const { file } of keys) rmSync(file);
    renameSync(path('site/keys/system.nk'), path('system.nk'));
    await run('backup site.backup --dir site');
    renameSync(path('site'), path('copy'));

    for (const name of names) cli.start(['node', name]);
    await until('a healthy cluster', () => succeeds('membership status --dir copy'));
    await run(`membership revoke ${revoked} --accept-loss --dir copy`);
    await run('membership new-logins --dir copy');
    await until('the replaced operator key', () => succeeds('membership status --dir copy'));
    const seqOf = async (dir: string): Promise<number> =>
      JSON.parse((await run(`membership show --json --dir ${dir}`)).stdout).seq;
    const stolenSeq = await seqOf('copy');

    expect((await run('restore site.backup')).stdout).toContain('The servers rejected the keys in this backup');
    const handOver = 'membership hand-over site/membership.backup.json --dir site';
    expect((await run(handOver)).stderr).toContain('put keys/system.nk back');
    renameSync(path('system.nk'), path('site/keys/system.nk'));
    const { code, stderr } = await run(handOver);
    expect(code, stderr).toBe(0);
    expect(stderr).toContain(`Membership version ${stolenSeq + 1} `);
    await until('the lockout', async () => (await run('membership show --dir copy')).code !== 0 || undefined);
  },
  180_000,
);
