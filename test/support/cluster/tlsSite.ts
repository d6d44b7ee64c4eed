/** A stopped cluster with certificates, whose directory the real commands change. */
import { X509Certificate } from 'node:crypto';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { splitPemCertificates } from '../../../bus/nats/certificateChain.ts';
import { readClusterTrust, trustedNamesOf } from '../../../bus/nats/clusterTrust.ts';
import { readClusterFiles, readClusterMembership, readNkey } from '../../../cluster/files/clusterFiles.ts';
import { extractAdminProof } from '../../../cluster/files/nextMembership.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import type { Settings } from '../../../protocol/membership/types.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { createCli } from '../cli.ts';
import { initCluster } from '../commandContext.ts';
import { startClosingServer } from '../servers/closingServer.ts';

export const createTlsSite = async (hosts = ['v1.example.com', '[2001:db8::2]']) => {
  const cli = createCli();
  const path = (file: string): string => join(cli.root, file);
  const urls = hosts.map((host) => `tls://${host}:4222`);
  await initCluster(path('site'), { nats: urls.join(), validators: hosts.length, devices: 1 });
  // The commands must not look for the cluster at the example addresses.
  const natsOption = ['--nats', `tls://${await startClosingServer()}`];
  const membership = () => readClusterMembership(readClusterFiles(path('site')));
  const run = (line: string) =>
    cli.call(...line.split(' '), '--dir', 'site', '--yes', ...(line.includes('--nats') ? [] : natsOption));
  return {
    path,
    membership,
    run,
    settings: () => membership().snapshot.settings,
    read: (file: string): string => readFileSync(path(file), 'utf8'),
    copy: (from: string, to: string): void => {
      rmSync(path(to), { recursive: true, force: true });
      cpSync(path(from), path(to), { recursive: true });
    },
    /** Returns the command's messages. Its exit code says only that no node has received the change. */
    change: async (line: string): Promise<string> => {
      const { seq } = membership().snapshot;
      const { stderr } = await run(line);
      expect(membership().snapshot.seq, `${line}: ${stderr}`).toBe(seq + 1);
      return stderr;
    },
    /** Signs settings that the commands of this release would not sign. */
    signSettings: (settings: Partial<Settings>): void => {
      const { envelope, snapshot } = membership();
      const fields = nextSnapshot(snapshot, 0, { settings: { ...snapshot.settings!, ...settings } });
      const signer = nkeySigner(readNkey(path('site/keys/admin.nk')).seed);
      const file = path('site/membership.json');
      rmSync(file);
      writeFileSync(file, JSON.stringify(signSnapshot(fields, extractAdminProof(file, envelope), signer)));
    },
  };
};

export type TlsSite = Awaited<ReturnType<typeof createTlsSite>>;

const parse = (pem: string) => splitPemCertificates(pem).map((text) => new X509Certificate(text));

/** Whether an ordinary TLS client with this `ca.pem` accepts a server's chain. */
export const plainClientAccepts = (caFile: string, chain: string): boolean => {
  const anchors = parse(caFile);
  const certificates = parse(chain);
  for (const [index, certificate] of certificates.entries()) {
    const isIssuer = (issuer?: X509Certificate) =>
      issuer?.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
    if (anchors.some(isIssuer)) return true;
    if (!isIssuer(certificates[index + 1])) break;
  }
  return false;
};

export const nodeAccepts = (caFile: string, chain: string): boolean => {
  const trust = readClusterTrust(caFile);
  return (
    plainClientAccepts(caFile, chain) || (trust && trustedNamesOf(new X509Certificate(chain), trust)) !== undefined
  );
};
