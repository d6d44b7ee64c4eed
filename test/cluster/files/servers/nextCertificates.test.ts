/** Tests the limits of replacing the CA: missing keys, other CAs, lost changes and long chains. */
// @module-tag slow
import { execFileSync } from 'node:child_process';
import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { directoryChecks } from '../../../../cli/doctor/directory.ts';
import { readNodeFiles } from '../../../../cluster/files/nodeFiles.ts';
import { installCertificates, linksOf } from '../../../../cluster/files/servers/certificateFiles.ts';
import { createAuthority } from '../../../../cluster/files/servers/certificates.ts';
import { installNewerCa } from '../../../../cluster/membership/certificateUpdates.ts';
import { createClock } from '../../../../index.ts';
import { caLinksMax } from '../../../../protocol/membership/limits.ts';
import { createTlsSite, nodeAccepts, plainClientAccepts, type TlsSite } from '../../../support/cluster/tlsSite.ts';

const firstServer = 'site/nodes/validator-1/cert.pem';
const secondServer = 'site/nodes/validator-2/cert.pem';
const replaceSecond = 'replace validator-2 --revoke --accept-loss';

const doctorWarnings = async ({ path }: TlsSite): Promise<Record<string, string>> => {
  const checks = await directoryChecks(path('site'), 'tls://v1.example.com:4222', createClock());
  return Object.fromEntries(checks.filter(({ status }) => status !== 'ok').map(({ detail, name }) => [name, detail]));
};

test('routine changes keep the CA', async () => {
  const { change, read } = await createTlsSite();
  const ca = read('site/ca.pem');
  for (const line of ['membership revoke device-1', 'mat redeal', 'membership new-logins']) await change(line);
  await change('replace validator-1 --no-revoke --accept-loss');
  expect(read('site/ca.pem')).toBe(ca);
});

test('a replacement whose keys are not in the cluster directory revokes the old keys and the old certificate', async () => {
  const { change, membership, path, read } = await createTlsSite();
  const [oldCertificate, { peerId }] = [read(secondServer), membership().snapshot.members[1]!];
  rmSync(path('site/nodes/validator-2/member.nk'));
  expect(await change('replace validator-2 --accept-loss')).toContain('the route secret');
  expect(membership().snapshot.revoked).toContain(peerId);
  expect(nodeAccepts(read('site/ca.pem'), oldCertificate)).toBe(false);
});

test('a rebuild from an older backup supersedes the certificates of a cluster whose time was hours ahead', async () => {
  const { change, copy, read } = await createTlsSite();
  copy('site', 'backup');
  const { now } = Date;
  const fastClock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 7_200_000);
  await change(replaceSecond).finally(() => fastClock.mockRestore());
  await change('membership hand-over');
  const [devicesCa, lostCertificate] = [read('site/ca.pem'), read(secondServer)];
  copy('backup', 'site');
  await change('rebuild --accept-loss');
  expect(nodeAccepts(devicesCa, read(secondServer))).toBe(true);
  expect(nodeAccepts(read('site/ca.pem'), lostCertificate)).toBe(false);
  const rebuiltCertificate = read(secondServer);
  await change(replaceSecond);
  expect(nodeAccepts(read('site/ca.pem'), rebuiltCertificate)).toBe(false);
});

test.each(['site/keys/ca.key', firstServer])(
  'if a cluster of release 0.8 lacks %s, a revocation leaves the new CA due, and a replacement is refused',
  async (file) => {
    const { change, copy, path, read, run, settings, signSettings } = await createTlsSite();
    signSettings({ certificates: undefined });
    const stolen = read(secondServer);
    copy(file, 'saved');
    rmSync(path(file));
    expect((await run(replaceSecond)).stderr).toMatch(/ca\.key: expected|Copy cert\.pem/);
    expect(read(secondServer)).toBe(stolen);
    expect(await change('membership revoke validator-2 --accept-loss')).toContain('the CA was not replaced');
    copy('saved', file);
    await change('membership renew');
    expect(settings()?.isCaExposed).toBe(true);
    await change('mat redeal');
    expect(settings()?.isCaExposed).toBeUndefined();
    expect([stolen, read(firstServer)].map((chain) => nodeAccepts(read('site/ca.pem'), chain))).toEqual([false, true]);
  },
);

test('another CA issues nothing, blocks no revocation, and is never overwritten', { tags: 'openssl' }, async () => {
  const { change, copy, path, read, run, settings } = await createTlsSite();
  await change('membership hand-over');
  const ownSettings = settings();
  const request = 'req -x509 -newkey rsa:2048 -nodes -subj /O=Example/CN=Root -keyout keys/ca.key -out ca.pem';
  execFileSync('openssl', request.split(' '), { cwd: path('site'), stdio: 'ignore' });
  const foreign = read('site/ca.pem');
  for (const line of [replaceSecond, 'replace validator-1', 'move validator-1 192.0.2.9', 'upgrade --certificates'])
    expect((await run(line)).stderr, line).toContain('cannot issue certificates from another CA');
  expect(await change('membership hand-over')).toContain('cannot replace the CA');
  // Without `servers`, the cluster has one shared server.
  const config = JSON.parse(read('site/isochron.json'));
  writeFileSync(path('site/isochron.json'), JSON.stringify({ ...config, nats: { url: config.nats.url } }));
  const migration = await run('upgrade --own-servers --nats tls://a.example.com:4222,tls://b.example.com:4222');
  expect(migration.stderr).toContain('move this file away');
  expect(read('site/ca.pem')).toBe(foreign);
  copy('site/ca.pem', 'site/nodes/device-1/ca.pem');
  expect(installCertificates(path('site/nodes/device-1'), 'device-1', ownSettings)).toBe(false);
});

test('a CA that an operator has appended to ca.pem stays there', async () => {
  const { change, path, read } = await createTlsSite();
  const [first, other] = [read('site/ca.pem'), createAuthority('other').cert];
  appendFileSync(path('site/ca.pem'), other);
  await change(replaceSecond);
  expect([first, other].map((ca) => read('site/ca.pem').includes(ca))).toEqual([false, true]);
});

test("a hand-over to an earlier membership discards a thief's certificate and CA key", async () => {
  const { change, copy, path, read, settings, signSettings } = await createTlsSite();
  await change(replaceSecond);
  copy('site/membership.json', 'earlier.json');
  rmSync(path('site/keys/ca.key'));
  const forged = createAuthority('site').issue('v1.example.com').cert;
  const caKeys = Object.fromEntries(Object.keys(settings()!.caKeys!).map((reader) => [reader, '?']));
  signSettings({ caKeys, certificates: { 'validator-1': forged } });
  await change('membership hand-over earlier.json');
  expect(linksOf(settings()!)).toHaveLength(2);
  expect([forged, read(firstServer)].map((chain) => nodeAccepts(read('site/ca.pem'), chain))).toEqual([false, true]);
});

test('a device whose CA is newer than the backup accepts the servers that are set up from that backup', async () => {
  const { change, copy, path, read, settings } = await createTlsSite();
  copy('site', 'backup');
  await change(replaceSecond);
  const lostServer = read(secondServer);
  copy('site/nodes/device-1', 'device');
  copy('backup', 'site');
  await change(replaceSecond);
  expect(plainClientAccepts(read('device/ca.pem'), read(secondServer))).toBe(false);
  expect(nodeAccepts(read('device/ca.pem'), read(secondServer))).toBe(true);
  installCertificates(path('device'), 'device-1', settings());
  expect(plainClientAccepts(read('device/ca.pem'), read(secondServer))).toBe(true);
  expect(nodeAccepts(read('device/ca.pem'), lostServer)).toBe(false);
});

test('a starting node takes a newer CA from membership.json, but never an earlier one', async () => {
  const { change, copy, path, read } = await createTlsSite();
  await change('membership hand-over');
  copy('site/nodes/device-1', 'device');
  copy('site/membership.json', 'earlier.json');
  await change(replaceSecond);
  for (const file of ['site/membership.json', 'earlier.json']) {
    copy(file, 'device/membership.json');
    installNewerCa(await readNodeFiles(path('device')), expect.unreachable);
    expect(read('device/ca.pem')).toBe(read('site/ca.pem'));
  }
});

test('doctor warns about a long chain, whose oldest links can be dropped and never block a revocation', async () => {
  const site = await createTlsSite();
  const caFiles = [site.read('site/ca.pem')];
  for (let count = 1; count <= caLinksMax + 1; count++) {
    const messages = await site.change('mat redeal --revoke');
    expect(messages.includes('the oldest link')).toBe(count > caLinksMax);
    caFiles.push(site.read('site/ca.pem'));
    if (count <= 5) expect('certificate chain' in (await doctorWarnings(site))).toBe(count === 5);
  }
  expect(await site.change('upgrade --certificates --keep-links 2')).toContain('more than 2 CA changes');
  const verdicts = caFiles.slice(-4).map((caFile) => plainClientAccepts(caFile, site.read(firstServer)));
  expect(verdicts).toEqual([false, true, true, true]);
  expect(await doctorWarnings(site)).not.toHaveProperty('certificate chain');
});

test('the workstation works without the keys that doctor names', async () => {
  const site = await createTlsSite();
  await site.change('membership renew');
  const names = (await doctorWarnings(site))['unneeded keys']?.match(/(keys|nodes)\/[^,]+/g) ?? [];
  expect(names).toEqual(expect.arrayContaining(['keys/ca.key', 'nodes/validator-2/cert.key', 'nodes/device-1/']));
  for (const name of names) rmSync(site.path(`site/${name}`), { recursive: true });
  expect(Object.keys(await doctorWarnings(site))).toEqual(['system key']);
  for (const line of [replaceSecond, 'replace device-1', 'membership hand-over']) await site.change(line);
  expect(linksOf(site.settings()!)).toHaveLength(2);
});
