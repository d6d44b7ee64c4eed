/** Tests device keys with real nodes and clients of earlier versions, built from this repository's history. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { askService, type connectClient } from '../../client/index.ts';
import { toHex } from '../../protocol/bytes.ts';
import { x25519Public } from '../../protocol/crypto.ts';
import { createCli, mainFile } from '../support/cli.ts';
import { buildRelease, previousRelease } from '../support/release.ts';
import { until } from '../support/until.ts';

const commits = {
  '0.6': '5da0d597e',
  '0.7': '042908c80',
  previous: previousRelease.commit,
  current: undefined,
} as const;
type Version = keyof typeof commits;
/** The versions that can run side by side. */
const versions: readonly Version[] = ['previous', 'current'];
const mainOf = (version: Version): string => (commits[version] ? buildRelease(commits[version]) : mainFile);
const importClient = (version: Version) => import(pathToFileURL(join(mainOf(version), '../../client/index.js')).href);

const deviceMac = '020100000001';
const enrolledMac = '060000000001';
const [leader, standby, device] = ['validator-2', 'validator-1', 'device-1'];

/** Creates a cluster with an earlier version, and runs each node as a process of any version. */
const createSite = (version: Version, ...options: readonly string[]) => {
  const cli = createCli();
  const dir = join(cli.root, 'site');
  execFileSync(process.execPath, [mainOf(version), 'init', dir, ...options], { cwd: cli.root, stdio: 'pipe' });
  const nodeDir = (name: string): string => join(dir, 'nodes', name);
  const processes = new Map<string, ChildProcess>();
  const clients = new Map<string, typeof askService>();
  const stop = async (name: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
    const child = processes.get(name);
    if (child?.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, 'close');
  };
  onTestFinished(async () => void (await Promise.all([...processes.keys()].map((name) => stop(name)))));
  const run = async (name: string, nodeVersion: Version): Promise<void> => {
    await stop(name);
    // Today's client understands only the nodes that can run beside it.
    clients.set(name, versions.includes(nodeVersion) ? askService : (await importClient(nodeVersion)).askService);
    const args = [mainOf(nodeVersion), 'node', nodeDir(name)];
    processes.set(name, spawn(process.execPath, args, { cwd: cli.root, stdio: 'ignore' }));
  };
  const enrol = () => {
    writeFileSync(join(cli.root, 'fleet.txt'), `${enrolledMac} ${toHex(x25519Public(new Uint8Array(32).fill(1)))}\n`);
    return until(
      'the enrolment',
      async () => (await cli.run('enrol', 'fleet.txt', '--dir', dir)).code === 0 || undefined,
    );
  };
  const epochOn = (name: string) => clients.get(name)!(nodeDir(name), 'get_current_epoch', {});
  const keysOn = (name: string, mac: string, epoch: number) =>
    clients.get(name)!(nodeDir(name), 'generate_or_get_key_material', { deviceMac: mac, epoch });
  return { cli, dir, nodeDir, run, stop, enrol, epochOn, keysOn };
};
type Site = ReturnType<typeof createSite>;

const keysFromClient = async (site: Site, version: Version, epoch: number) => {
  const library = await importClient(version);
  const client = await (library.connectClient as typeof connectClient)({ login: site.nodeDir(device) });
  try {
    const keys = await client.deriveKeys({ epoch });
    await client.issueToken(keys);
    const copy = await client.keysByPseudonym(keys.pseudonym, { node: standby });
    return [keys, copy!].map(({ nonce, sessionKey, validator }) => `${validator} ${toHex(sessionKey)} ${toHex(nonce)}`);
  } finally {
    await client.close();
  }
};

/** Returns the keys from all nodes and clients, once they all come from the leader. */
const collectKeys = (site: Site) =>
  until('keys from the leader', async () => {
    const clocks = await Promise.all([leader, standby, device].map(site.epochOn));
    if (!clocks.every(({ clusterHead, synchronized }) => synchronized && clusterHead === leader)) return undefined;
    const { epoch } = clocks[0]!;
    const fromNode = async (name: string, mac: string) => {
      const { nonce, sessionKey, validator } = await site.keysOn(name, mac, epoch);
      return `${validator} ${sessionKey} ${nonce}`;
    };
    const member = await Promise.all([device, standby, leader].map((name) => fromNode(name, deviceMac)));
    for (const version of versions) member.push(...(await keysFromClient(site, version, epoch)));
    const enrolled = await Promise.all([standby, leader].map((name) => fromNode(name, enrolledMac)));
    return [...member, ...enrolled].every((keys) => keys.startsWith(leader)) ? { member, enrolled } : undefined;
  });

test.each(versions)('all versions get equal keys from a leader on %s', { timeout: 900_000 }, async (leaderVersion) => {
  const site = createSite('previous');
  await site.run(leader, leaderVersion);
  for (const standbyVersion of versions) {
    await site.run(standby, standbyVersion);
    if (standbyVersion === versions[0]) await site.enrol();
    for (const deviceVersion of versions) {
      await site.run(device, deviceVersion);
      const { member, enrolled } = await collectKeys(site);
      const combination = `standby ${standbyVersion}, device ${deviceVersion}`;
      expect([new Set(member).size, new Set(enrolled).size], combination).toEqual([1, 1]);
    }
  }
});

test.each(['0.6', '0.7'] as const)(
  'an upgrade from %s keeps the valid keys, and removes all keys from the files',
  { timeout: 900_000 },
  async (version) => {
    const name = 'validator-1';
    const site = createSite(version, '--epoch-duration', '2s', '--set', 'epochTolerance=10');
    await Promise.all([site.run(name, version), site.run(leader, version)]);
    // A validator that starts after the enrolment may not learn of it before the leader stops.
    await until('both validators', async () => (await site.epochOn(name)).clusterHead === leader || undefined);
    await site.enrol();
    // Without the other validator, keys can only come from this one's files.
    await site.stop(leader);
    await until('the takeover', async () => (await site.epochOn(name)).clusterHead === name || undefined);
    const keysAt = (epoch: number) => Promise.all([deviceMac, enrolledMac].map((mac) => site.keysOn(name, mac, epoch)));
    const { epoch } = await site.epochOn(name);
    const expiringKeys = await until('keys', () => keysAt(epoch));
    await until('their expiry', async () => (await site.epochOn(name)).epoch > epoch + 11 || undefined);
    const validEpoch = (await site.epochOn(name)).epoch + 9;
    const validKeys = await keysAt(validEpoch);
    await site.stop(name, 'SIGKILL');
    const countOnDisk = (): number => {
      const paths = readdirSync(site.nodeDir(name)).map((file) => join(site.nodeDir(name), file));
      const files = paths.filter((path) => statSync(path).isFile()).map((path) => readFileSync(path));
      const secrets = [...expiringKeys, ...validKeys].flatMap(({ nonce, sessionKey }) => [nonce, sessionKey]);
      return secrets.filter((secret) => files.some((file) => file.includes(Buffer.from(secret, 'hex')))).length;
    };
    expect(countOnDisk()).toBeGreaterThan(4);
    for (let start = 0; start < 2; start++) {
      await site.run(name, 'current');
      expect(await until('keys', () => keysAt(validEpoch))).toEqual(validKeys);
      await site.stop(name, 'SIGKILL');
      expect(countOnDisk()).toBe(0);
    }
  },
);
