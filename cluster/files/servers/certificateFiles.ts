/**
 * Manages a cluster's certificate files: the CA certificate, which every node has, and one certificate per server.
 *
 * Renewal keeps all existing keys. The new certificates therefore contain no secrets and can be distributed in the
 * membership, and old and new certificates are mutually trusted during the rollout. Trade-off: a stolen key requires
 * `isochron replace`.
 */

import { existsSync } from 'node:fs';
import type { Settings } from '../../../protocol/membership/types.ts';
import { ownValue } from '../../../protocol/ownValue.ts';
import { FileError } from '../../errors.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import { nodePaths } from '../nodeFiles.ts';
import { readText } from '../read.ts';
import { type PendingFile, readableFile, secretFile, writeFilesAtomic } from '../write.ts';
import { hostAndPort } from './addresses.ts';
import {
  type Authority,
  certificateHosts,
  hasKeyIdentifier,
  isSameKey,
  openAuthority,
  renewAuthority,
} from './certificates.ts';
import { listServers } from './serverFile.ts';

interface Server {
  /** The validator that runs the server. */
  readonly name: string;
  readonly url: string;
}

/**
 * Prepares the certificates for a new cluster or a new set of servers.
 * @param nodes all nodes, because each must trust the servers
 */
export const prepareCertificateFiles = (
  dir: string,
  authority: Authority,
  servers: readonly Server[],
  nodes: readonly string[],
): readonly PendingFile[] => {
  const { authority: file, authorityKey, node } = clusterPaths(dir);
  const hosts = servers.map(({ url }) => hostAndPort(url).host);
  return [
    readableFile(file, authority.cert),
    secretFile(authorityKey, authority.key),
    ...nodes.map((name) => readableFile(nodePaths(node(name)).tls('caFile'), authority.cert)),
    ...servers.flatMap(({ name, url }) =>
      issueServerCertificate(dir, authority, name, certificateHosts(hostAndPort(url).host, hosts)),
    ),
  ];
};

const issueServerCertificate = (
  dir: string,
  authority: Authority,
  name: string,
  hosts: readonly string[],
): readonly PendingFile[] => {
  const { tls } = nodePaths(clusterPaths(dir).node(name));
  const { cert, key } = authority.issue(...hosts);
  return [readableFile(tls('certFile'), cert), secretFile(tls('keyFile'), key)];
};

/**
 * Prepares the certificate for an additional server.
 * @throws FileError if the CA key is missing or damaged
 */
export const issueAddedServerCertificate = (
  { config, dir }: ClusterFiles,
  { name, url }: Server,
): readonly PendingFile[] => {
  const hosts = (config.nats.servers ?? []).map((serverUrl) => hostAndPort(serverUrl).host);
  return issueServerCertificate(
    dir,
    loadAuthority(config.cluster, dir, openAuthority),
    name,
    certificateHosts(hostAndPort(url).host, hosts),
  );
};

const loadAuthority = (
  cluster: string,
  dir: string,
  open: (cluster: string, files: { readonly cert: string; readonly key: string }) => Authority,
): Authority => {
  const { authority, authorityKey } = clusterPaths(dir);
  const files = { cert: readText(authority), key: readText(authorityKey) };
  try {
    return open(cluster, files);
  } catch (cause) {
    throw new FileError(authorityKey, '', 'expected the CA private key in PEM format', cause);
  }
};

// ── Renewing certificates in a running cluster ──

/**
 * Issues new certificates for the CA and all servers, using their existing keys.
 * @throws FileError if the CA key is missing or damaged
 */
export const reissueCertificates = (files: ClusterFiles): Pick<Required<Settings>, 'ca' | 'certificates'> => {
  const { config, dir } = files;
  const authority = loadAuthority(config.cluster, dir, (cluster, { key }) => renewAuthority(cluster, key));
  const hosts = (config.nats.servers ?? []).map((url) => hostAndPort(url).host);
  const certificates = listServers(dir).flatMap(({ file, name }) => {
    const keyFile = nodePaths(clusterPaths(dir).node(name)).tls('keyFile');
    if (!file.url.startsWith('tls://') || !existsSync(keyFile)) return [];
    return [
      [name, authority.certify(readText(keyFile), ...certificateHosts(hostAndPort(file.url).host, hosts))] as const,
    ];
  });
  return { ca: authority.cert, certificates: Object.fromEntries(certificates) };
};

/** Prepares the renewed certificates in the cluster directory, so that node directories copied from it are current. */
export const prepareRenewedCertificateFiles = (
  { dir }: ClusterFiles,
  nodes: readonly string[],
  certificateSettings: Pick<Required<Settings>, 'ca' | 'certificates'>,
): readonly PendingFile[] => [
  readableFile(clusterPaths(dir).authority, certificateSettings.ca ?? ''),
  ...nodes.flatMap((name) => prepareNodeCertificateFiles(clusterPaths(dir).node(name), name, certificateSettings)),
];

/**
 * Installs the membership's certificates in a node directory if they match its keys, and returns whether any changed.
 * Certificates that an operator installed from elsewhere are left alone.
 * @throws FileError; a system error if the disk is full
 */
export const installCertificates = (dir: string, name: string, settings: Partial<Settings> | undefined): boolean => {
  const pendingFiles = settings?.certificates === undefined ? [] : prepareNodeCertificateFiles(dir, name, settings);
  if (pendingFiles.length > 0) writeFilesAtomic(dir, pendingFiles);
  return pendingFiles.length > 0;
};

const prepareNodeCertificateFiles = (
  dir: string,
  name: string,
  { ca, certificates }: Partial<Settings>,
): readonly PendingFile[] => {
  const { tls } = nodePaths(dir);
  const ownCertificate = ownValue(certificates, name);
  const shouldReplace = (newPem: string | undefined, file: string): newPem is string => {
    if (newPem === undefined || !existsSync(file)) return false;
    const currentPem = readText(file);
    // The key must stay the same, and a certificate with a key identifier is never replaced by one without.
    return (
      currentPem !== newPem &&
      isSameKey(currentPem, newPem) &&
      (hasKeyIdentifier(newPem) || !hasKeyIdentifier(currentPem))
    );
  };
  return [
    ...(shouldReplace(ca, tls('caFile')) ? [readableFile(tls('caFile'), ca)] : []),
    ...(shouldReplace(ownCertificate, tls('certFile')) ? [readableFile(tls('certFile'), ownCertificate)] : []),
  ];
};

/** Checks whether the cluster directory's certificates lack the extensions that strict clients require. */
export const certificatesNeedRenewal = ({ dir }: ClusterFiles): boolean => {
  const { authority } = clusterPaths(dir);
  return existsSync(authority) && !hasKeyIdentifier(readText(authority));
};
