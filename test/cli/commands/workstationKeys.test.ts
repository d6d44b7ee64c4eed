/** The admin workstation of a deployed cluster keeps only the keys that its daily commands need. */
import { existsSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { deployedKeysChecks } from '../../../cli/doctor/deployedKeys.ts';
import { openBackup } from '../../../cluster/files/backup.ts';
import { readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import { findExposedKeys } from '../../../cluster/membership/exposedKeys.ts';
import { createTlsSite, type TlsSite } from '../../support/cluster/tlsSite.ts';

const keyNames = ['nats.nk', 'member.nk', 'kex.key', 'cert.key', 'mat.share'];
const keysOf = (node: string): string[] => keyNames.map((name) => `nodes/${node}/${name}`);
const validatorKeys = [...keysOf('validator-1'), ...keysOf('validator-2')];
const replaceSecond = 'replace validator-2 --accept-loss';

const checksOf = (site: TlsSite) =>
  deployedKeysChecks(readClusterFiles(site.path('site')), site.membership().snapshot, true);
const listedPaths = (site: TlsSite): string[] =>
  checksOf(site).flatMap(({ detail }) => detail.match(/\b(keys|nodes)\/[^, ]+/g) ?? []);

const followDoctor = (site: TlsSite): void => {
  if (existsSync(site.path('site/keys/system.nk'))) site.copy('site/keys/system.nk', 'system.nk');
  for (const path of listedPaths(site)) rmSync(site.path(`site/${path}`), { recursive: true });
};
const putSystemKeyBack = (site: TlsSite): void => site.copy('system.nk', 'site/keys/system.nk');
const readKeys = (site: TlsSite, paths: readonly string[]): string[] => paths.map((path) => site.read(`site/${path}`));
const readFormerKeys = (site: TlsSite, node: string): string[] => {
  const folder = `site/nodes/${node}/backups`;
  return readdirSync(site.path(folder)).map((name) => site.read(`${folder}/${name}`));
};
const exposedNames = (site: TlsSite) => findExposedKeys(site.path('site'))?.cause.match(/\w+-\d/g) ?? [];

const pathsInBackup = async (site: TlsSite, file: string): Promise<string[]> =>
  (await openBackup(site.path(file), async () => '')).files.map(({ path }) => path);

const loseAndRestore = async (site: TlsSite, file: string): Promise<void> => {
  const { stdout, stderr } = await site.run(`restore ${file} restored`);
  expect(stdout, stderr).toContain('Restored cluster');
  rmSync(site.path('site'), { recursive: true });
  renameSync(site.path('restored'), site.path('site'));
};

describe('doctor', { tags: 'slow' }, () => {
  test('fails until the system key has left, and lists every plain key by its path', async () => {
    const site = await createTlsSite();
    expect(checksOf(site).map(({ status }) => status)).toEqual(['fail', 'warn']);
    expect(listedPaths(site)).toEqual(['keys/system.nk', ...validatorKeys, 'nodes/device-1/']);
    followDoctor(site);
    expect(checksOf(site)).toEqual([]);
  });

  test('exempts a cluster that runs from its directory, whose backup keeps the plain keys', async () => {
    const site = await createTlsSite();
    writeFileSync(site.path('site/nodes/validator-1/data.sqlite'), '');
    expect(checksOf(site)).toEqual([]);
    await site.change('membership hand-over');
    expect(exposedNames(site)).toEqual([]);
    await site.run('backup site.backup');
    expect(await pathsInBackup(site, 'site.backup')).toEqual(expect.arrayContaining(validatorKeys));
  });

  test('advises no deletion in a directory of release 0.11 until upgrade has sealed its keys', async () => {
    const site = await createTlsSite();
    await site.change(replaceSecond);
    rmSync(site.path('site/keys/sealed'), { recursive: true });
    const formerKeys = readFormerKeys(site, 'validator-2');
    expect(listedPaths(site)).toEqual(['keys/system.nk']);
    expect((await site.run('upgrade --check')).stdout).toContain('only the system key can open');
    expect((await site.run('upgrade')).stderr).toContain('Older copies and backups');
    expect(listedPaths(site).join()).toMatch(/validator-2\/backups\/former-/);
    followDoctor(site);
    expect((await site.run('upgrade --check')).stdout).toContain('up to date');
    putSystemKeyBack(site);
    await site.run('keys --unseal validator-2');
    expect(readFormerKeys(site, 'validator-2')).toEqual(formerKeys);
  });

  test('lists nothing again after a change that deals new token shares', async () => {
    const site = await createTlsSite();
    followDoctor(site);
    await site.change('mat redeal');
    expect(listedPaths(site).filter((path) => path.startsWith('nodes/'))).toEqual([]);
  });
});

describe('sealed keys', { tags: 'slow' }, () => {
  test('open only with the system key, and include every earlier kex.key', async () => {
    const site = await createTlsSite();
    const earlierKeys = [];
    for (let count = 0; count < 2; count++) {
      earlierKeys.push(site.read('site/nodes/validator-2/kex.key'));
      followDoctor(site);
      await site.change(replaceSecond);
    }
    const currentKeys = readKeys(site, keysOf('validator-2'));
    followDoctor(site);
    expect((await site.run('keys --unseal validator-2')).stderr).toContain('expected the system key');
    putSystemKeyBack(site);
    expect((await site.run('keys --unseal device-1')).stderr).toContain('expected a validator');
    for (let count = 0; count < 2; count++) await site.run('keys --unseal validator-2');
    expect(readKeys(site, keysOf('validator-2'))).toEqual(currentKeys);
    expect(readFormerKeys(site, 'validator-2').sort()).toEqual(earlierKeys.sort());
  });

  test('give the validators of a rebuilt cluster their former keys and their token threshold', async () => {
    const site = await createTlsSite();
    const kexKey = site.read('site/nodes/validator-1/kex.key');
    followDoctor(site);
    await site.run('backup site.backup');
    await loseAndRestore(site, 'site.backup');
    putSystemKeyBack(site);
    expect(await site.change('rebuild')).not.toContain('threshold is unknown');
    expect(readFormerKeys(site, 'validator-1')).toEqual([kexKey]);
  });

  test("open with the custodians' files after a restore of their backup", async () => {
    const site = await createTlsSite();
    const keys = readKeys(site, keysOf('validator-1'));
    await site.run('deputies anna ben');
    await site.run('backup deputies.backup --for-deputies');
    await loseAndRestore(site, 'deputies.backup');
    await site.run('keys --unseal validator-1 --deputy anna.deputy --deputy ben.deputy');
    expect(readKeys(site, keysOf('validator-1'))).toEqual(keys);
    expect(existsSync(site.path('site/nodes/validator-2/nats.nk'))).toBe(false);
  });
});

describe('a backup', { tags: 'slow' }, () => {
  test('omits the plain keys, and still restores a cluster that was never deployed', async () => {
    const site = await createTlsSite();
    const keys = readKeys(site, validatorKeys);
    expect((await site.run('backup site.backup')).stderr).not.toContain('lacks keys/system.nk');
    expect((await pathsInBackup(site, 'site.backup')).filter((path) => validatorKeys.includes(path))).toEqual([]);
    await loseAndRestore(site, 'site.backup');
    expect(readKeys(site, validatorKeys)).toEqual(keys);
  });

  test('says that it lacks the system key, and keeps an earlier backup that has it', async () => {
    const site = await createTlsSite();
    await site.run('backup site.backup');
    followDoctor(site);
    for (let count = 0; count < 2; count++)
      expect((await site.run('backup site.backup')).stderr).toContain('lacks keys/system.nk');
    const [kept = '', ...others] = readdirSync(site.path('')).filter((name) => name.startsWith('site.backup.'));
    expect(others).toEqual([]);
    expect(await pathsInBackup(site, kept)).toContain('keys/system.nk');
  });
});

describe('a hand-over', { tags: 'slow' }, () => {
  test('names each node whose plain keys it finds, until that node is replaced', async () => {
    const site = await createTlsSite();
    const { members } = site.membership().snapshot;
    expect(exposedNames(site)).toEqual([]);
    expect(await site.change('membership hand-over')).toContain('validator-1, validator-2, device-1');
    expect(site.membership().snapshot.members).toEqual(members);
    followDoctor(site);
    await site.change(replaceSecond);
    await site.change('replace device-1');
    expect(exposedNames(site)).toEqual(['validator-1']);
    putSystemKeyBack(site);
    await site.change('membership hand-over');
    expect(exposedNames(site)).toEqual(['validator-1', 'validator-2', 'device-1']);
  });

  test('names no node once the listed keys are deleted', async () => {
    const site = await createTlsSite();
    followDoctor(site);
    putSystemKeyBack(site);
    await site.change('membership hand-over');
    expect(exposedNames(site)).toEqual([]);
  });

  test('names no node as part of a rebuild', async () => {
    const site = await createTlsSite();
    await site.change('rebuild');
    expect(exposedNames(site)).toEqual([]);
  });
});
