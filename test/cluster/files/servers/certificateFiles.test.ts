/** Tests certificate renewal, which reuses the existing keys so that old and new certificates are mutually trusted. */
import { X509Certificate } from 'node:crypto';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../../cluster/files/clusterFiles.ts';
import { installCertificates } from '../../../../cluster/files/servers/certificateFiles.ts';
import { createAuthority } from '../../../../cluster/files/servers/certificates.ts';
import { withRevokedMember } from '../../../../protocol/membership/successor.ts';
import { signFields } from '../../../support/cluster/signing.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const urls = 'tls://v1.example.com:4222,tls://192.0.2.2:4222';
const read = (dir: string, name: string) => new X509Certificate(readFileSync(join(dir, name)));

test('a node installs a renewed certificate that both CA certificates verify, but keeps an externally issued one', async () => {
  const dir = join(temporaryDirectory(), 'site');
  await initCluster(dir, { nats: urls, validators: 2, devices: 0 });
  const machine = join(temporaryDirectory(), 'validator-2');
  cpSync(join(dir, 'nodes/validator-2'), machine, { recursive: true });
  const [oldAuthority, before] = [read(machine, 'ca.pem'), read(machine, 'cert.pem')];

  const files = readClusterFiles(dir);
  const admin = readNkey(clusterPaths(dir).key('admin'));
  const request = { files, currentMembership: readClusterMembership(files), admin, nowMs: Date.now(), renewal: {} };
  const renew = () => signFields(request, {}).snapshot.settings;
  const renewed = renew();
  expect(installCertificates(machine, 'validator-2', renewed)).toBe(true);
  const [authority, after] = [read(machine, 'ca.pem'), read(machine, 'cert.pem')];
  expect(after.fingerprint256).not.toBe(before.fingerprint256);
  expect(after.subjectAltName).toBe(before.subjectAltName);
  for (const one of [oldAuthority, authority])
    for (const server of [before, after]) expect(server.verify(one.publicKey) && server.checkIssued(one)).toBe(true);
  expect(installCertificates(machine, 'validator-2', renewed)).toBe(false);

  const foreign = createAuthority('other').issue('v2.example.com').cert;
  writeFileSync(join(machine, 'cert.pem'), foreign);
  expect(installCertificates(machine, 'validator-2', renew())).toBe(true);
  expect(readFileSync(join(machine, 'cert.pem'), 'utf8')).toBe(foreign);
});

test('the membership retains the certificates after all node directories have been moved to their machines', async () => {
  const dir = join(temporaryDirectory(), 'site');
  await initCluster(dir, { nats: urls, validators: 2, devices: 1 });
  const files = readClusterFiles(dir);
  const admin = readNkey(clusterPaths(dir).key('admin'));
  const next = (currentMembership: ReturnType<typeof readClusterMembership>, change: object) =>
    signFields({ files, currentMembership, admin, nowMs: Date.now() }, change);
  const first = next(readClusterMembership(files), {});
  rmSync(join(dir, 'nodes'), { recursive: true });
  const { settings } = next(first, withRevokedMember(first.snapshot, 'device-1')).snapshot;
  expect(Object.keys(settings?.certificates ?? {})).toEqual(['validator-1', 'validator-2']);
  expect(settings).toEqual(first.snapshot.settings);
});
