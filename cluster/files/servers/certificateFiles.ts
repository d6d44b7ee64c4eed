/**
 * Writes a cluster's certificate files: `ca.pem`, which every node has, and one certificate per server. After `init`,
 * they follow the membership (`nextCertificates.ts`). Certificates that an operator has installed from another CA are
 * never overwritten.
 */

import type { Settings } from '../../../protocol/membership/types.ts';
import { ownValue } from '../../../protocol/ownValue.ts';
import { FileError } from '../../errors.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import { nodePaths } from '../nodeFiles.ts';
import { readTextIfExists, type TextReader } from '../read.ts';
import { type PendingFile, readableFile, secretFile, writeFilesAtomic } from '../write.ts';
import { hostAndPort } from './addresses.ts';
import {
  certificateHosts,
  certificatesIn,
  createAuthority,
  creationTimeOf,
  hasClusterIssuer,
  hasKeyIdentifier,
  isCa,
  isIssuedBy,
  isSameKey,
  lineageOf,
  type TlsCertificate,
} from './certificates.ts';

export interface NamedServer {
  /** The validator that runs the server. */
  readonly name: string;
  readonly url: string;
}

export type CertificateSettings = Pick<Settings, 'ca' | 'caKeys' | 'certificates' | 'isCaExposed'>;

export const prepareServerKeyFiles = (dir: string, name: string, { cert, key }: TlsCertificate) => {
  const { tls } = nodePaths(clusterPaths(dir).node(name));
  return [readableFile(tls('certFile'), cert), secretFile(tls('keyFile'), key)];
};

/** Creates the CA and the certificates for a new cluster or a new set of servers. */
export const createCertificates = (cluster: string, servers: readonly NamedServer[]) => {
  const authority = createAuthority(cluster);
  const hosts = servers.map(({ url }) => hostAndPort(url).host);
  const issued = servers.map(({ name, url }) => ({
    name,
    ...authority.issue(...certificateHosts(hostAndPort(url).host, hosts)),
  }));
  return {
    settings: { ca: authority.cert, certificates: Object.fromEntries(issued.map(({ cert, name }) => [name, cert])) },
    /** @param nodes all nodes, because each must trust the servers */
    prepareFiles: (dir: string, nodes: readonly string[]): readonly PendingFile[] => {
      const { authority: caFile, authorityKey, node } = clusterPaths(dir);
      return [
        readableFile(caFile, authority.cert),
        secretFile(authorityKey, authority.key),
        ...nodes.map((name) => readableFile(nodePaths(node(name)).tls('caFile'), authority.cert)),
        ...issued.flatMap((server) => prepareServerKeyFiles(dir, server.name, server)),
      ];
    },
  };
};

// ── Reading certificates ──

/** Returns the CA that Isochron has created, if the text of a `ca.pem` contains one. */
export const findClusterCa = (text: string | undefined): string | undefined =>
  certificatesIn(text).find((pem) => hasClusterIssuer(pem) && isCa(pem));

export const foreignCaError = (dir: string, remedy: string): FileError =>
  new FileError(
    clusterPaths(dir).authority,
    '',
    `expected the CA that Isochron created, because it cannot issue certificates from another CA. Nothing was changed. ${remedy}`,
  );

/** Returns the link certificates, newest first. Each server's certificate is followed by all of them. */
export const linksOf = ({ ca, certificates = {} }: CertificateSettings): readonly string[] => {
  const chains = Object.values(certificates).map(certificatesIn);
  const issuer = findClusterCa(ca);
  return chains.find(([server]) => server && issuer && isIssuedBy(server, issuer))?.slice(1) ?? [];
};

/**
 * Checks whether a membership takes precedence over a directory's CA. Releases up to 0.8 sign whichever CA their own
 * directory has, and omit `caKeys`, so such a membership must not bring an earlier CA back.
 */
export const overridesCa = ({ ca, caKeys }: CertificateSettings, installedCa: string): boolean => {
  const listedCa = findClusterCa(ca);
  if (listedCa === undefined || lineageOf(listedCa) !== lineageOf(installedCa)) return false;
  return caKeys !== undefined || creationTimeOf(listedCa) > creationTimeOf(installedCa);
};

/** Checks whether a node directory still trusts another CA than the one that the membership requires. */
export const trustsFormerCa = (dir: string, settings: CertificateSettings = {}): boolean => {
  const installedCa = findClusterCa(readTextIfExists(nodePaths(dir).tls('caFile')));
  const listedCa = findClusterCa(settings.ca);
  if (installedCa === undefined || listedCa === undefined) return false;
  return overridesCa(settings, installedCa) && !isSameKey(listedCa, installedCa);
};

/** Checks whether the cluster directory's certificates lack the extensions that strict clients require. */
export const certificatesNeedRenewal = ({ dir }: ClusterFiles): boolean => {
  const ca = findClusterCa(readTextIfExists(clusterPaths(dir).authority));
  return ca !== undefined && !hasKeyIdentifier(ca);
};

// ── Following the membership ──

/** The key must stay the same, and a certificate with a key identifier is never replaced by one without. */
const isRenewalOf = (newPem: string, currentPem: string): boolean =>
  isSameKey(currentPem, newPem) && (hasKeyIdentifier(newPem) || !hasKeyIdentifier(currentPem));

/** Returns what a `ca.pem` must contain, or undefined if the membership does not apply to it. */
const requiredTrust = (currentText: string | undefined, settings: CertificateSettings): string | undefined => {
  const installedCa = findClusterCa(currentText);
  const ca = findClusterCa(settings.ca);
  if (installedCa === undefined || ca === undefined || settings.certificates === undefined) return undefined;
  if (!overridesCa(settings, installedCa) && !isRenewalOf(ca, installedCa)) return undefined;
  const servers = Object.values(settings.certificates).flatMap((chain) => certificatesIn(chain)[0] ?? []);
  const listedServers = creationTimeOf(ca) === 0n ? [] : servers.filter((server) => isIssuedBy(server, ca));
  const isForeign = (pem: string): boolean => !hasClusterIssuer(pem) || (isCa(pem) && lineageOf(pem) !== lineageOf(ca));
  return [ca, ...listedServers, ...certificatesIn(currentText).filter(isForeign)].join('');
};

/** Returns a function that prepares one directory's files. A thousand directories usually have the same `ca.pem`. */
const certificateUpdater = (settings: CertificateSettings, readFileText: TextReader) => {
  const trustByText = new Map<string | undefined, string | undefined>();
  return (dir: string, name?: string): readonly PendingFile[] => {
    const { tls } = nodePaths(dir);
    const currentTrust = readFileText(tls('caFile'));
    if (!trustByText.has(currentTrust)) trustByText.set(currentTrust, requiredTrust(currentTrust, settings));
    const trust = trustByText.get(currentTrust);
    if (trust === undefined) return [];
    const currentChain = readFileText(tls('certFile'));
    const chain = name === undefined ? undefined : findRenewal(currentChain, name, settings);
    return [
      ...(trust === currentTrust ? [] : [readableFile(tls('caFile'), trust)]),
      ...(chain === undefined || chain === currentChain ? [] : [readableFile(tls('certFile'), chain)]),
    ];
  };
};

const findRenewal = (currentChain: string | undefined, name: string, { certificates }: CertificateSettings) => {
  const chain = ownValue(certificates, name);
  const [current] = certificatesIn(currentChain);
  const [listed] = certificatesIn(chain);
  return current && listed && hasClusterIssuer(current) && isRenewalOf(listed, current) ? chain : undefined;
};

/**
 * Prepares the certificates of a cluster directory and of these node directories in it.
 * @param pendingFiles pending files whose content takes precedence over the files on disk
 */
export const prepareCertificateUpdates = (
  dir: string,
  nodes: readonly { readonly name: string }[],
  settings: CertificateSettings | undefined,
  pendingFiles: readonly PendingFile[],
): readonly PendingFile[] => {
  if (settings?.ca === undefined) return [];
  const contents = new Map(pendingFiles.map(({ content, file }) => [file, content]));
  const prepare = certificateUpdater(settings, (file) => contents.get(file)?.toString() ?? readTextIfExists(file));
  return [...prepare(dir), ...nodes.flatMap(({ name }) => prepare(clusterPaths(dir).node(name), name))];
};

/**
 * Installs the membership's certificates in a node directory, and returns whether any changed.
 * @throws FileError if a new CA would lock the node out of its own server; a system error if the disk is full
 */
export const installCertificates = (dir: string, name: string, settings: CertificateSettings = {}): boolean => {
  const file = nodePaths(dir).tls('certFile');
  const [own] = certificatesIn(readTextIfExists(file));
  const ca = findClusterCa(settings.ca);
  const needsRenewal = own && ca && trustsFormerCa(dir, settings) && hasClusterIssuer(own) && !isIssuedBy(own, ca);
  if (needsRenewal && ownValue(settings.certificates, name) && findRenewal(own, name, settings) === undefined)
    throw new FileError(file, '', "expected the key that the cluster's new CA has certified for this validator");
  const pendingFiles = certificateUpdater(settings, readTextIfExists)(dir, name);
  if (pendingFiles.length > 0) writeFilesAtomic(dir, pendingFiles);
  return pendingFiles.length > 0;
};
