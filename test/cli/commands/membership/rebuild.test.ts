/** What `rebuild` signs and writes. The operator stories run the result on separate hosts. */
// @module-tag slow

import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { runAndCaptureOutput } from '../../../../cli/commandLine.ts';
import { readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { readNodeFiles } from '../../../../cluster/files/nodeFiles.ts';
import { readServerFile } from '../../../../cluster/files/servers/serverFile.ts';
import { compareSnapshots } from '../../../../protocol/membership/successor.ts';
import { openStore } from '../../../../storage/sqlite/store.ts';
import { nodeAccepts } from '../../../support/cluster/tlsSite.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

let cwd: string;

const run = async (line: string) => {
  // Commands first try to reach the cluster, and must not look for it at the example addresses.
  const options = ['--dir', 'site', '--yes', '--nats', `tls://${await startClosingServer()}`];
  return runAndCaptureOutput([...line.split(' '), ...options], { cwd, env: {}, signal: new AbortController().signal });
};
const succeed = async (line: string) => {
  const result = await run(line);
  expect(result.code, result.stderr).toBe(0);
  return result;
};
const snapshotIn = (dir: string) => readClusterMembership(readClusterFiles(join(cwd, dir))).snapshot;
const memberNames = () => snapshotIn('site').members.map(({ name }) => name);
const nodeDir = (name: string): string => join(cwd, 'site/nodes', name);

/** Makes changes that the backup lacks, and keeps their result in `lost/`. */
const loseSiteAfter = async (...changes: readonly string[]): Promise<void> => {
  for (const change of changes) await run(change);
  expect(snapshotIn('site').seq).toBe(changes.length + 1);
  renameSync(join(cwd, 'site'), join(cwd, 'lost'));
  expect((await succeed('restore site.backup')).stdout).toContain('isochron rebuild');
};

const expectRebuilt = async (): Promise<void> => {
  const snapshot = snapshotIn('site');
  expect(compareSnapshots(snapshot, snapshotIn('lost'))).toBeGreaterThan(0);
  for (const { name, rank } of snapshot.members.filter(({ role }) => role === 'validator'))
    expect((await readNodeFiles(nodeDir(name))).installation).toEqual({ rank, expectsActors: true });
};

beforeEach(async () => {
  cwd = temporaryDirectory();
  await initCluster(join(cwd, 'site'), { devices: 2, nats: 'tls://v1.example.com:4222,tls://v2.example.com:4222' });
  await succeed('backup site.backup');
});

test("a rebuild from a device's file keeps the changes since the backup", async () => {
  const addition = 'membership add validator-3 --role validator --server tls://v3.example.com:4222';
  await loseSiteAfter(addition, 'membership revoke validator-1', 'membership hand-over', 'membership revoke device-2');
  await succeed('rebuild --membership lost/nodes/device-1/membership.json');
  await expectRebuilt();
  expect(memberNames()).toEqual(['validator-2', 'device-1', 'validator-3']);
  const { members, revoked = [], seq } = snapshotIn('lost');
  const lostKeys = members.flatMap(({ peerId, role }) => (role === 'validator' ? peerId : []));
  expect(snapshotIn('site')).toMatchObject({
    seq: seq + 1,
    revoked: expect.arrayContaining([...revoked, ...lostKeys]),
  });
});

test('a repeated rebuild finds a revocation in the store of a device of 0.8', async () => {
  cpSync(nodeDir('device-1'), join(cwd, 'device'), { recursive: true });
  await loseSiteAfter('membership revoke device-2');
  const store = openStore(join(cwd, 'device/data.sqlite'));
  store.put('membership.snapshot', JSON.parse(readFileSync(join(cwd, 'lost/membership.json'), 'utf8')));
  store.close();
  expect((await succeed('rebuild')).stderr).toContain('without --membership');
  await expectRebuilt();
  await succeed('rebuild --membership device');
  expect(memberNames()).not.toContain('device-2');
});

test('replacing the last validator of a backup supersedes the lost changes, and only once', async () => {
  await loseSiteAfter('membership new-logins', 'membership revoke device-2');
  // The exit code of `replace` says only that no validator has received the revocation.
  await run('replace validator-1');
  expect(snapshotIn('site').seq).toBe(2);
  expect(snapshotIn('site').rebuild).toBeUndefined();
  await run('replace validator-2');
  await expectRebuilt();
  const { issuerPeerId, seq } = snapshotIn('site');
  await run('replace validator-2');
  expect(snapshotIn('site')).toMatchObject({ issuerPeerId, seq: seq + 1 });
});

const validatorNames = ['validator-1', 'validator-2'];
const rebuildMethods = {
  rebuild: ['rebuild'],
  replace: validatorNames.map((name) => `replace ${name}`),
  'replace --no-revoke': validatorNames.map((name) => `replace ${name} --no-revoke`),
};
const methodNames = Object.keys(rebuildMethods) as (keyof typeof rebuildMethods)[];

const yearMs = 365 * 86_400_000;
const { now } = Date;

/** Moves the workstation's clock for the rest of the test. */
const stepClock = (stepMs: number): void => {
  const offsetMs = Date.now() - now() + stepMs;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + offsetMs);
  onTestFinished(() => clock.mockRestore());
};

/** Makes a change as a cluster does whose time is five years ahead of the workstation's. */
const changeAhead = async (line: string): Promise<void> => {
  const { seq } = snapshotIn('site');
  stepClock(5 * yearMs);
  await run(line);
  stepClock(-5 * yearMs);
  expect(snapshotIn('site').seq).toBe(seq + 1);
};

test.each(methodNames)('"%s" does not inherit a future date, and authorises for one year', async (method) => {
  await changeAhead('membership renew');
  rmSync(join(cwd, 'site.backup'));
  await succeed('backup site.backup');
  renameSync(join(cwd, 'site'), join(cwd, 'lost'));
  await succeed('restore site.backup');
  for (const line of rebuildMethods[method]) await run(line);
  await expectRebuilt();
  const { adminProof, issuedAtNs } = snapshotIn('site');
  expect(Number(issuedAtNs / 1_000_000n)).toBeLessThanOrEqual(Date.now());
  expect(Number((adminProof.validToNs - issuedAtNs) / 1_000_000n) / yearMs).toBeCloseTo(1);
});

test('a rebuild is never dated before the creation of the cluster, where cluster time starts', async () => {
  stepClock(-2 * yearMs);
  await succeed('rebuild');
  const { genesisMs, issuedAtNs } = snapshotIn('site');
  expect(Number(issuedAtNs / 1_000_000n)).toBe(genesisMs);
});

const readNodeFile = (dir: string, name: string, file: string): string =>
  readFileSync(join(cwd, dir, 'nodes', name, file), 'utf8');

/** Returns whether the device of one directory accepts each server of another. */
const acceptedServers = (deviceDir: string, serverDir: string): readonly boolean[] =>
  validatorNames.map((name) =>
    nodeAccepts(readNodeFile(deviceDir, 'device-1', 'ca.pem'), readNodeFile(serverDir, name, 'cert.pem')),
  );

test.each(methodNames.flatMap((first) => methodNames.map((second) => [first, second] as const)))(
  'a device follows "%s" and then "%s" from the same backup, and rejects the lost servers',
  async (...methods) => {
    await changeAhead('membership renew');
    rmSync(join(cwd, 'site.backup'));
    await succeed('backup site.backup');
    const lostDirs: string[] = [];
    for (const method of methods) {
      await changeAhead('replace validator-2 --accept-loss');
      const lostDir = `lost-${lostDirs.length}`;
      lostDirs.push(lostDir);
      // Rebuilds are ordered by the second.
      stepClock(2_000);
      renameSync(join(cwd, 'site'), join(cwd, lostDir));
      await succeed('restore site.backup');
      const backedUpSecret = readServerFile(nodeDir('validator-1'))?.routes.secret;
      for (const line of rebuildMethods[method]) await run(line);
      expect(snapshotIn('site').rebuild).toBeDefined();
      for (const dir of lostDirs) {
        expect(acceptedServers(dir, 'site'), `the device of ${dir}`).toEqual([true, true]);
        expect(acceptedServers('site', dir), `the servers of ${dir}`).toEqual([false, false]);
      }
      const secrets = validatorNames.map((name) => readServerFile(nodeDir(name))?.routes.secret);
      expect(secrets).toEqual([secrets[0], secrets[0]]);
      expect(secrets).not.toContain(backedUpSecret);
    }
  },
);

test.each([0, 5])('a rebuild ends trust in a server that was added after the backup, %i years ahead', async (years) => {
  stepClock(years * yearMs);
  await loseSiteAfter('membership add validator-3 --role validator --server tls://v3.example.com:4222');
  stepClock(-years * yearMs);
  await succeed('rebuild');
  const lostServer = readNodeFile('lost', 'validator-3', 'cert.pem');
  expect(nodeAccepts(readFileSync(join(cwd, 'site/ca.pem'), 'utf8'), lostServer)).toBe(false);
});

test('after a rebuild, the later of two CA changes from the same directory still wins', async () => {
  await succeed('rebuild');
  cpSync(join(cwd, 'site'), join(cwd, 'copy'), { recursive: true });
  for (const name of validatorNames) await run(`replace ${name} --accept-loss`);
  renameSync(join(cwd, 'site'), join(cwd, 'lost'));
  renameSync(join(cwd, 'copy'), join(cwd, 'site'));
  stepClock(60_000);
  await run('replace validator-1 --accept-loss');
  expect(acceptedServers('lost', 'site')[0]).toBe(true);
  expect(acceptedServers('site', 'lost')).toEqual([false, false]);
});

test('custodians can rebuild, and a validator can take the old address of another', async () => {
  await succeed('deputies anna ben');
  await succeed('backup site.backup --for-deputies');
  await loseSiteAfter();
  const servers = '--server validator-1=v2.example.com --server validator-2=v3.example.com';
  await succeed(`rebuild ${servers} --deputy anna.deputy --deputy ben.deputy`);
  await expectRebuilt();
  const urls = ['tls://v2.example.com:4222', 'tls://v3.example.com:4222'];
  expect(readClusterFiles(join(cwd, 'site')).config.nats.servers).toEqual(urls);
  expect(['validator-1', 'validator-2'].map((name) => readServerFile(nodeDir(name)))).toMatchObject([
    { url: urls[0], routes: { others: ['v3.example.com:6222'] } },
    { url: urls[1], routes: { others: ['v2.example.com:6222'] } },
  ]);
});

test.each<[string, string, (() => unknown)?]>([
  ['expected NAME=ADDRESS', 'rebuild --server v3.example.com'],
  ['the same address', 'rebuild --server validator-1=v2.example.com'],
  ['expected the system key', 'rebuild', () => rmSync(join(cwd, 'site/keys/system.nk'))],
  ['still has its data', 'rebuild', () => writeFileSync(join(nodeDir('validator-1'), 'data.sqlite'), '')],
  ['other/membership.json', 'rebuild --membership other/membership.json', () => initCluster(join(cwd, 'other'))],
])('a rebuild is refused with "%s"', async (message, line, prepare = () => undefined) => {
  await prepare();
  const { code, stderr } = await run(line);
  expect(stderr).toContain(message);
  expect(code).not.toBe(0);
  expect(snapshotIn('site').seq).toBe(1);
});

test('a rebuild gives the validators their servers even if their directories are gone', async () => {
  const names = ['validator-1', 'validator-2'];
  for (const name of names) rmSync(nodeDir(name), { recursive: true });
  await succeed('rebuild --server validator-2=v7.example.com');
  const servers = names.map((name) => readServerFile(nodeDir(name)));
  const { logins, settings } = snapshotIn('site');
  const secret = servers[0]?.routes.secret;
  expect(servers).toMatchObject([
    { url: 'tls://v1.example.com:4222', logins, routes: { others: ['v7.example.com:6222'] } },
    { url: 'tls://v7.example.com:4222', logins, routes: { others: ['v1.example.com:6222'], secret } },
  ]);
  for (const name of names)
    expect(readFileSync(join(nodeDir(name), 'cert.pem'), 'utf8')).toBe(settings?.certificates?.[name]);
});

test("a shared server keeps its certificate if isochron.json names only the CA's file", async () => {
  rmSync(join(cwd, 'site'), { recursive: true });
  await initCluster(join(cwd, 'site'), { nats: 'tls://nats.example.com:4222' });
  const file = join(cwd, 'site/isochron.json');
  const config = JSON.parse(readFileSync(file, 'utf8'));
  writeFileSync(join(cwd, 'site/ca.pem'), rootCertificates[0] ?? '');
  writeFileSync(file, JSON.stringify({ ...config, nats: { ...config.nats, tls: { caFile: 'ca.pem' } } }));
  await succeed('rebuild');
  expect(readFileSync(join(cwd, 'site/nats.conf'), 'utf8')).toContain('tls/cert.pem');
});
