/** Tests recovery-key custodians (deputies), who together can act for the system key. */
import { cpSync, existsSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { recoverSystemKey } from '../../../cluster/files/deputies.ts';
import { type Cli, createCli } from '../../support/cli.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { watchFolderFlushes } from '../../support/faults/flushedFolders.ts';

const template = sharedCluster({ nats: { url: 'nats://127.0.0.1:1', websocketPort: 2 } });

let cli: Cli;
let dir: string;
beforeEach(() => {
  cli = createCli();
  dir = join(cli.root, 'lab');
  cpSync(template, dir, { recursive: true });
});

const deputies = (...names: readonly string[]) => cli.call('deputies', ...names, '--dir', dir);
const renewWith = (...names: readonly string[]) =>
  cli.call('membership', 'renew', '--dir', dir, ...names.flatMap((name) => ['--deputy', `${name}.deputy`]));
const snapshot = () => readClusterMembership(readClusterFiles(dir)).snapshot;

test('any two of three custodians can renew the administrator proof without the system key, but one cannot', async () => {
  expect(await deputies('anna', 'ben', 'carol')).toMatchObject({ code: 0 });
  expect(statSync(join(cli.root, 'anna.deputy')).mode & 0o777).toBe(0o600);
  renameSync(clusterPaths(dir).key('system'), join(cli.root, 'system.nk'));
  const before = snapshot();
  expect(await renewWith('anna')).toMatchObject({ code: 2, stderr: expect.stringContaining('2 deputies, got 1') });
  expect(await renewWith('anna', 'anna')).toMatchObject({ code: 2 });
  expect(await renewWith('carol', 'anna')).toMatchObject({ code: 0 });
  expect(snapshot().adminProof.validToNs).toBeGreaterThan(before.adminProof.validToNs);
  expect(existsSync(clusterPaths(dir).key('system'))).toBe(false);
});

test("the custodians' files survive a power cut", async () => {
  const durableNames = watchFolderFlushes();
  expect(await deputies('anna', 'ben')).toMatchObject({ code: 0 });
  expect(durableNames(cli.root)).toEqual(expect.arrayContaining(['anna.deputy', 'ben.deputy']));
});

test('custodians can hand the cluster over to a new administrator without the system or admin key', async () => {
  await deputies('anna', 'ben');
  for (const key of ['system', 'admin'] as const) renameSync(clusterPaths(dir).key(key), join(cli.root, `${key}.nk`));
  const handOver = ['membership', 'hand-over', '--dir', dir];
  expect(await cli.call(...handOver)).toMatchObject({ code: 2, stderr: expect.stringContaining('two deputies') });
  expect(await cli.call(...handOver, '--deputy', 'anna.deputy', '--deputy', 'ben.deputy')).toMatchObject({ code: 0 });
  expect(snapshot().issuerPeerId).toBe(readNkey(clusterPaths(dir).key('admin')).publicKey);
});

test('files from different sets or clusters, and modified files, are rejected with the reason', async () => {
  await deputies('anna', 'ben');
  await deputies('carol', 'dora');
  expect((await renewWith('anna', 'dora')).stderr).toContain('created together');
  const file = join(cli.root, 'anna.deputy');
  const text = readFileSync(file, 'utf8');
  writeFileSync(
    file,
    text.replace(/"systemKey": "U\w+"/, `"systemKey": "${readNkey(clusterPaths(dir).key('admin')).publicKey}"`),
  );
  expect((await renewWith('anna', 'ben')).stderr).toContain('systemKey: expected the key of cluster lab');
  writeFileSync(file, text.replace(/AQID|AQIC/, 'AQIB'));
  expect((await renewWith('anna', 'ben')).code).toBe(2);
  expect(await deputies('anna', 'erin')).toMatchObject({ code: 2, stderr: expect.stringContaining('already exists') });
  expect(existsSync(join(cli.root, 'erin.deputy'))).toBe(false);
});

test('a custodian file can be protected with a passphrase', { tags: 'slow' }, async () => {
  const locked = cli.with({ env: { ISOCHRON_PASSPHRASE: 'correct horse' } });
  await locked.call('deputies', 'anna', 'ben', '--dir', dir);
  const files = ['anna', 'ben'].map((name) => join(cli.root, `${name}.deputy`));
  const { config } = readClusterFiles(dir);
  await expect(recoverSystemKey(files, config, async () => 'wrong horse')).rejects.toThrow('passphrase is wrong');
  expect((await recoverSystemKey(files, config, async () => 'correct horse')).publicKey).toBe(config.systemKey);
});
