/**
 * A site that was set up and used by following the manual of 0.10 is upgraded node by node, as docs/upgrade.md says.
 * Each node runs from a copy of its directory, as it would on its own machine.
 */
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { connectClient } from '../../client/index.ts';
import { readClusterFiles, readClusterMembership, readNkey } from '../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../cluster/files/nodeFiles.ts';
import { type Cli, type CommandResult, createCli, mainFile } from '../support/cli.ts';
import {
  createNodeProcesses,
  startTokenClient,
  waitForTokens,
  waitUntilSynchronized,
} from '../support/cluster/rollingUpgrade.ts';
import { buildRelease } from '../support/release.ts';
import { until } from '../support/until.ts';

const validators = ['validator-1', 'validator-2', 'validator-3'];
/** The client logs in as `device-1`, and `device-2` is replaced. A third device is removed before the upgrade. */
const devices = ['device-1', 'device-2'];
const members = [...devices, ...validators];
const secret = 'the code is 4711';
/** The manual allows ten seconds for a restarted validator. Pauses are usually shorter than one second. */
const pauseMsMax = 10_000;

let cli: Cli;
let old: string;
let nodes: ReturnType<typeof createNodeProcesses>;
/** What every replica of the folder must contain. */
let syncedFiles: Record<string, { readonly text: string; readonly mode: string }>;

beforeEach(() => {
  cli = createCli();
  old = buildRelease('8c5221d4d');
  nodes = createNodeProcesses(cli, pathOf('machines'));
  syncedFiles = {};
  // A stricter umask would narrow the copies by itself.
  const umask = process.umask(0o022);
  onTestFinished(() => void process.umask(umask));
});

const pathOf = (...parts: readonly string[]): string => join(cli.root, ...parts);
const machineOf = (name: string): string => pathOf('machines', name);
const configFileOf = (name: string): string => join(machineOf(name), 'isochron.json');
const outputOf = ({ stdout, stderr }: CommandResult): string => stdout + stderr;

const attempt = (main: string, line: string) => cli.with({ main }).run(...line.split(' '));

const run = async (main: string, line: string): Promise<string> => {
  const result = await attempt(main, line);
  expect(result.code, `${line}: ${outputOf(result)}`).toBe(0);
  return result.stdout.trim();
};

const waitUntilHealthy = (main: string) => until('a healthy cluster', () => run(main, 'status --check --dir site'));

const waitForMembers = async (): Promise<void> => {
  await waitUntilSynchronized(pathOf('site'), members);
  await waitForTokens(machineOf('device-1'), validators);
};

const restart = async (main: string, name: string): Promise<void> => {
  await nodes.stop(name);
  nodes.start(main, name);
  await waitForMembers();
};

const copyToMachine = (name: string): void => cpSync(pathOf('site/nodes', name), machineOf(name), { recursive: true });

/** Moves `device-2` to a new machine, and leaves its previous directory at `machines/<retiredName>`. */
const replaceDevice = async (main: string, retiredName: string): Promise<void> => {
  await nodes.stop('device-2');
  renameSync(machineOf('device-2'), machineOf(retiredName));
  await run(main, 'replace device-2 --yes --dir site');
  copyToMachine('device-2');
  nodes.start(main, 'device-2');
  await waitForMembers();
};

const isRevoked = (name: string): boolean => {
  const { revoked = [] } = readClusterMembership(readClusterFiles(pathOf('site'))).snapshot;
  return revoked.includes(readNkey(nodePaths(machineOf(name)).natsKey).publicKey);
};

const logIn = async (name: string): Promise<void> => (await connectClient({ login: machineOf(name) })).close();

const expectLockedOut = (name: string) =>
  expect.poll(() => logIn(name).then(() => 'logged in', String)).toContain('does not accept this key');

/** The file gets its mode before it enters the folder, so that no scan sees a wider one. */
const saveFile = (validator: string, name: string, mode: string, text = `${name} from ${validator}`): void => {
  writeFileSync(pathOf('draft'), text);
  chmodSync(pathOf('draft'), mode);
  renameSync(pathOf('draft'), pathOf('folders', validator, name));
  syncedFiles[name] = { text, mode };
};

const readFolder = (validator: string): typeof syncedFiles => {
  const names = readdirSync(pathOf('folders', validator)).filter((name) => !name.startsWith('.isochron'));
  return Object.fromEntries(
    names.map((name) => {
      const file = pathOf('folders', validator, name);
      return [name, { text: readFileSync(file, 'utf8'), mode: (statSync(file).mode & 0o777).toString(8) }];
    }),
  );
};

/** @param modesOf returns the modes that a copy may have, given the mode of the original */
const waitForFolders = (modesOf: (mode: string) => readonly string[]) =>
  until('the folders to converge', () => {
    const files = Object.entries(syncedFiles).map(([name, { text, mode }]) => [
      name,
      { text, mode: expect.toBeOneOf([...modesOf(mode)]) },
    ]);
    for (const name of validators) expect(readFolder(name), name).toEqual(Object.fromEntries(files));
    return true;
  });

/** Version 0.10 knows only private and public files. It sends a group's file as public, and receives it as private. */
const modesBesideOldReplicas = (mode: string) => (mode === '640' ? ['600', '640', '644'] : [mode]);
const narrowedModes = (mode: string) => (mode === '640' ? ['600', '640'] : [mode]);

const collectShare = (main: string, backup: string, holder: string) =>
  run(main, `delivery request ${backup} --as ${holder}.key -o ${holder}.share --dir site`);

const expectSecretFrom = async (...holders: readonly string[]): Promise<void> => {
  const file = holders.join('-');
  await run(mainFile, `delivery combine ${holders.map((holder) => `${holder}.share`).join(' ')} -o ${file}`);
  expect(readFileSync(pathOf(file), 'utf8')).toBe(secret);
};

/** Starts a cluster whose nodes' files set a region that the cluster directory and the membership do not have. */
const deploy = async (): Promise<void> => {
  await run(old, 'init site --validators 3 --devices 3');
  for (const name of [...members, 'device-3']) {
    copyToMachine(name);
    const config = JSON.parse(readFileSync(configFileOf(name), 'utf8'));
    config.parameters = { ...config.parameters, matRegion: 'north' };
    if (validators.includes(name)) {
      config.folder = { path: pathOf('folders', name) };
      mkdirSync(config.folder.path, { recursive: true });
    }
    writeFileSync(configFileOf(name), JSON.stringify(config));
    nodes.start(old, name);
  }
  await waitUntilHealthy(old);
};

/** Shares a secret that needs three of four holders, of whom two collect their shares. Returns the backup ID. */
const shareSecret = async (): Promise<string> => {
  for (const holder of ['alice', 'bob', 'carol', 'dave']) {
    const publicKey = await run(old, `delivery key -o ${holder}.key`);
    const args = ['delivery', 'register', holder, '--key', publicKey, '--dir', 'site'];
    expect(await cli.with({ main: old }).run(...args)).toMatchObject({ code: 0 });
  }
  writeFileSync(pathOf('secret'), secret);
  const backup = await run(old, 'delivery create secret --threshold 3 --to alice,bob,carol,dave --dir site');
  for (const holder of ['alice', 'bob']) await collectShare(old, backup, holder);
  return backup;
};

const findLeader = async (): Promise<string> => {
  const { head: leader } = JSON.parse(await run(old, 'status --json --dir site'));
  expect(validators).toContain(leader);
  return leader;
};

/** Runs `steps` while a client uses tokens, all of which must have the region from the nodes' files. */
const whileIssuingTokens = async (title: string, steps: () => Promise<void>): Promise<void> => {
  const client = await startTokenClient(machineOf('device-1'));
  await steps().finally(async () => {
    const { failures, regions, longestPauseMs } = await client.end();
    expect.soft(longestPauseMs, title).toBeLessThan(pauseMsMax);
    expect.soft({ failures, regions }, title).toEqual({ failures: [], regions: ['north'] });
  });
};

test('a site of 0.10 issues tokens throughout its upgrade, and keeps its secret, files and parameters', {
  tags: 'git-history',
  timeout: 1_800_000,
}, async () => {
  await deploy();
  const backup = await shareSecret();
  for (const mode of ['600', '640', '644']) saveFile('validator-1', `first-${mode}`, mode);
  saveFile('validator-3', 'second-640', '640');
  await waitForFolders(modesBesideOldReplicas);
  await run(old, 'membership remove device-3 --yes --dir site');
  await nodes.stop('device-3');
  // The new directory lacks the region, because it is built from the cluster directory.
  await replaceDevice(old, 'first-device-2');
  await waitUntilHealthy(old);

  // These are the faults of 0.10 that the upgrade must repair.
  expect(readFolder('validator-2')['first-640']?.mode).toBe('644');
  expect(readdirSync(pathOf('site/keys/dealings'))).toEqual([`${backup}.json`]);
  expect(isRevoked('device-3')).toBe(false);
  await logIn('first-device-2');

  const readConfigFiles = () => members.map((name) => readFileSync(configFileOf(name), 'utf8'));
  const configFiles = readConfigFiles();
  let revocation = '';
  await whileIssuingTokens('upgrade', async () => {
    const leader = await findLeader();
    for (const name of [...members.filter((name) => name !== leader), leader]) {
      await restart(mainFile, name);
      if (!validators.includes(name)) continue;
      saveFile(name, `upgraded-${name}`, '640');
      await waitForFolders(modesBesideOldReplicas);
    }
    saveFile('validator-2', 'third-640', '640');
    await waitForFolders((mode) => [mode]);
    for (const name of validators) expect(readFolder(name)['third-640']?.mode, name).toBe('640');
    expect(readFolder('validator-1')['first-640']?.mode).toBe('640');

    const membership = readFileSync(pathOf('site/membership.json'), 'utf8');
    const check = await attempt(mainFile, 'upgrade --check --dir site');
    expect(check.code).toBe(1);
    expect(check.stdout).toContain(`Delete the copy of all shares of backup ${backup}`);
    // No node has changed its value yet, so only the replaced device lacks the region.
    expect(check.stdout).toMatch(/matRegion: "north" instead of "default" in the membership, \S+, (and )?device-2\n/);
    revocation = /former .*device-3.* run: (?:npx )?isochron (.*)/.exec(outputOf(check))?.[1] ?? '';
    expect(revocation, outputOf(check)).not.toBe('');
    expect(readFileSync(pathOf('site/membership.json'), 'utf8')).toBe(membership);
    expect(existsSync(pathOf('site/keys/dealings'))).toBe(true);

    await run(mainFile, 'upgrade --yes --dir site');
    expect(existsSync(pathOf('site/keys/dealings'))).toBe(false);
    await waitUntilHealthy(mainFile);
    expect(await run(mainFile, 'upgrade --check --dir site')).toContain('is up to date');
  });
  expect(readConfigFiles()).toEqual(configFiles);

  await collectShare(mainFile, backup, 'carol');
  await expectSecretFrom('alice', 'bob', 'carol');

  await run(mainFile, `${revocation} --yes`);
  expect(isRevoked('device-3')).toBe(true);
  // Version 0.10 gave the new machine the keys of the old one, so only another replacement separates the two.
  await replaceDevice(mainFile, 'second-device-2');
  await expectLockedOut('first-device-2');
  expect(outputOf(await attempt(mainFile, 'upgrade --check --dir site'))).not.toContain('not revoked');
  await waitUntilHealthy(mainFile);

  await whileIssuingTokens('rollback', async () => {
    await restart(old, 'validator-2');
    saveFile('validator-2', 'rolled-back', '600');
    saveFile('validator-1', 'first-644', '644', 'edited after the rollback');
    writeFileSync(pathOf('folders/validator-2/first-640'), 'edited on 0.10');
    syncedFiles['first-640'] = { text: 'edited on 0.10', mode: '640' };
    await waitForFolders(narrowedModes);
    await collectShare(mainFile, backup, 'dave');
    await expectSecretFrom('alice', 'carol', 'dave');
    await expectLockedOut('first-device-2');

    await restart(mainFile, 'validator-2');
    await waitForFolders(narrowedModes);
    await waitUntilHealthy(mainFile);
  });
  await nodes.stopAll();
});
