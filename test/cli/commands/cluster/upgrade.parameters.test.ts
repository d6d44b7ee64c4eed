/** The signed membership is the source of shared parameters, and `isochron upgrade` carries a cluster of 0.10 over. */
// @module-tag slow
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { prepareMembershipFiles } from '../../../../cluster/files/membershipFiles.ts';
import { readAdministrator } from '../../../../cluster/files/nextMembership.ts';
import { readNodeFiles } from '../../../../cluster/files/nodeFiles.ts';
import { writeFilesAtomic } from '../../../../cluster/files/write.ts';
import { createCli } from '../../../support/cli.ts';
import { signFields } from '../../../support/cluster/signing.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';

const nodeDirs = ['nodes/validator-1', 'nodes/validator-2', 'nodes/device-1'];

/** Creates a stopped cluster. With `isOld`, its membership is not binding, like one that 0.10 has signed. */
const createCluster = async ({
  isOld = false,
  ...size
}: {
  isOld?: boolean;
  validators?: number;
  matThreshold?: number;
} = {}) => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  const [, port] = (await startClosingServer()).split(':');
  await initCluster(dir, { nats: `nats://127.0.0.1:${port}`, validators: 2, devices: 1, ...size });
  const membership = () => readClusterMembership(readClusterFiles(dir));
  if (isOld) {
    const { envelope, snapshot } = membership();
    const currentMembership = { envelope, snapshot: { ...snapshot, settings: undefined, signsAlone: undefined } };
    const admin = readAdministrator(join(dir, 'keys/admin.nk'));
    const next = signFields({ files: readClusterFiles(dir), currentMembership, admin, nowMs: Date.now() }, {});
    writeFilesAtomic(dir, prepareMembershipFiles(dir, next.snapshot, next.envelope));
  }
  const read = (folder: string): string => readFileSync(join(dir, folder, 'isochron.json'), 'utf8');
  return {
    dir,
    read,
    settings: () => membership().snapshot.settings,
    node: (folder: string) => readNodeFiles(join(dir, folder)),
    regions: () =>
      Promise.all(nodeDirs.map(async (folder) => (await readNodeFiles(join(dir, folder))).parameters.matRegion)),
    edit: (folder: string, parameters: object) =>
      writeFileSync(join(dir, folder, 'isochron.json'), JSON.stringify({ ...JSON.parse(read(folder)), parameters })),
    run: async (line: string, target = dir) => {
      const { code, stderr, stdout } = await cli.call(...line.split(' '), '--dir', target, '--yes');
      return { code, text: stdout + stderr };
    },
  };
};

test("a node starts with the signed parameters, and with its own file's limits", async () => {
  const { dir, edit, node, regions, run, settings } = await createCluster();
  edit('nodes/validator-1', { matRegion: 'local', storeFileMb: 99 });
  // Signing parameters needs no system key.
  rmSync(join(dir, 'keys/system.nk'));
  for (const [before, matRegion] of [
    ['default', 'north'],
    ['north', 'south'],
  ]) {
    edit('.', { matRegion, storeFileMb: 2_000 });
    expect((await run('config')).text).toContain(`the nodes use the signed matRegion="${before}"`);
    expect(await regions()).toEqual([before, before, before]);
    expect(await run('membership renew')).toEqual({ code: 0, text: expect.stringContaining('~ matRegion') });
    expect(await regions()).toEqual([matRegion, matRegion, matRegion]);
    expect((await node('nodes/validator-1')).parameters.storeFileMb).toBe(99);
  }
  expect(settings()?.parameters.onlySealedSecrets).toBe(true);
});

test('a membership change from an outdated isochron.json keeps the signed parameters', async () => {
  const { edit, run, settings } = await createCluster();
  edit('.', { matRegion: 'north' });
  await run('membership renew');
  edit('.', { onlySealedSecrets: false });
  expect((await run('membership add pump-1 --role device')).code).toBe(0);
  expect(settings()?.parameters).toEqual({ matRegion: 'north', onlySealedSecrets: true });
});

test("nodes keep their files' values until upgrade signs those that all validators have", async () => {
  const { edit, read, regions, run, settings } = await createCluster({ isOld: true });
  for (const folder of nodeDirs.slice(0, 2)) edit(folder, { matRegion: 'north', epochTolerance: 3, gossipFanout: 2 });
  const files = nodeDirs.map(read);
  await run('membership renew');
  const check = await run('upgrade --check');
  expect(check).toEqual({ code: 1, text: expect.stringMatching(/matRegion: "north" instead of "default".*device-1/) });
  expect(await regions()).toEqual(['north', 'north', 'default']);
  expect((await run('upgrade')).code).toBe(0);
  await run('membership renew');
  expect(await regions()).toEqual(['north', 'north', 'north']);
  expect(settings()?.parameters).toEqual({
    matRegion: 'north',
    epochTolerance: 3,
    gossipFanout: 2,
    onlySealedSecrets: true,
  });
  expect(nodeDirs.map(read)).toEqual(files);
  expect((await run('upgrade --check')).code).toBe(0);
});

test('if the validators disagree, upgrade signs the value of the cluster directory', async () => {
  const { edit, regions, run } = await createCluster({ isOld: true });
  edit('nodes/validator-1', { matRegion: 'south' });
  for (const folder of ['.', 'nodes/validator-2']) edit(folder, { matRegion: 'north' });
  expect((await run('upgrade')).text).toContain('matRegion: "north" instead of "south" in validator-1');
  expect(await regions()).toEqual(['north', 'north', 'north']);
});

test('upgrade names and deletes kept shares, even without the key that signs the parameters', async () => {
  const { dir, run } = await createCluster({ isOld: true });
  const [folder, id] = [join(dir, 'keys/dealings'), 'ab'.repeat(16)];
  mkdirSync(folder);
  writeFileSync(join(folder, `${id}.json`), '{}');
  rmSync(join(dir, 'keys/admin.nk'));
  expect(await run('upgrade --check')).toEqual({ code: 1, text: expect.stringContaining(id) });
  expect(existsSync(folder)).toBe(true);
  expect(await run('upgrade')).toEqual({ code: 1, text: expect.stringContaining('that has keys/admin.nk') });
  expect(existsSync(folder)).toBe(false);
});

test("upgrade --check finds a duplicate key in a node's file", async () => {
  const { dir, read, run } = await createCluster({ isOld: true });
  writeFileSync(join(dir, 'nodes/device-1/isochron.json'), read('nodes/device-1').replace('{', '{"parameters": {},'));
  const { code, text } = await run('upgrade --check');
  expect([code === 0, text]).toEqual([false, expect.stringMatching(/device-1.*"parameters" once.*on line 1/)]);
});

test('upgrade names a former member that is not revoked', async () => {
  const [{ dir, run }, other] = [await createCluster(), await createCluster()];
  cpSync(join(other.dir, 'nodes/device-1'), join(dir, 'nodes/pump-1'), { recursive: true });
  expect((await run('upgrade --check')).text).toMatch(/not revoked: pump-1.*mat redeal --revoke/);
  expect((await run('mat redeal --revoke')).code).toBe(0);
  expect((await run('upgrade --check')).text).not.toContain('pump-1');
});

test('upgrade offers a majority, unless an administrator has asked this version for a threshold of 1', async () => {
  const { run } = await createCluster({ isOld: true, validators: 3, matThreshold: 1 });
  expect((await run('upgrade --check')).text).toMatch(/threshold is 1 of 3.*mat redeal --threshold 2/);
  expect((await run('mat redeal --threshold 1')).code).toBe(0);
  expect((await run('upgrade --check')).text).not.toContain('threshold');
});

test('renew refuses an edit until upgrade has made the parameters binding, and other changes ignore it', async () => {
  const { edit, run, settings } = await createCluster({ isOld: true });
  const before = settings()?.parameters;
  edit('.', { matRegion: 'north' });
  const { code, text } = await run('membership renew');
  expect([code === 0, text]).toEqual([false, expect.stringMatching(/matRegion.*isochron upgrade/)]);
  expect((await run('membership add pump-1 --role device')).code).toBe(0);
  expect(settings()?.parameters).toEqual(before);
});

test('a directory that adopts a membership keeps its edits, and its other values follow', async () => {
  const { dir, edit, read, run, settings } = await createCluster();
  const other = `${dir}-other`;
  cpSync(dir, other, { recursive: true });
  edit('.', { gossipFanout: 2, storeFileMb: 99 });
  for (const parameters of [{ onlyMeasuredKeys: true, epochTolerance: 3 }, { onlyMeasuredKeys: true }]) {
    edit('../lab-other', parameters);
    await run('membership renew', other);
    expect((await run(`membership push ${other}/membership.json`)).code).toBe(0);
    expect(JSON.parse(read('.')).parameters).toEqual({ ...parameters, gossipFanout: 2, storeFileMb: 99 });
  }
  expect((await run('membership renew')).text.match(/~ \w+/g)).toEqual(['~ gossipFanout']);
  expect(settings()?.parameters).toMatchObject({ onlyMeasuredKeys: true, gossipFanout: 2 });
});

test('an edit that contradicts an adopted membership is discarded, so that the directory stays usable', async () => {
  const { dir, edit, run } = await createCluster();
  const other = `${dir}-other`;
  cpSync(dir, other, { recursive: true });
  edit('.', { beaconTimeoutMs: 1_500 });
  edit('../lab-other', { beaconIntervalMs: 2_000 });
  await run('membership renew', other);
  await run(`membership push ${other}/membership.json`);
  expect(readClusterFiles(dir).parameters).toMatchObject({ beaconIntervalMs: 2_000, beaconTimeoutMs: 3_000 });
});

test.each([false, true])('hand-over FILE returns to its parameters (from 0.10: %s)', async (isOld) => {
  const { dir, edit, run, settings } = await createCluster({ isOld });
  const file = `${dir}-before.json`;
  cpSync(join(dir, 'membership.json'), file);
  await run('upgrade');
  edit('.', { onlySealedSecrets: false, epochTolerance: 10 });
  await run('membership renew');
  expect((await run(`membership hand-over ${file}`)).text).toContain('~ epochTolerance: 1 instead of 10');
  expect(settings()?.hasBindingParameters).toBe(true);
  await run('membership renew');
  expect(settings()?.parameters).toEqual({ onlySealedSecrets: true });
});
