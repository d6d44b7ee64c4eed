/**
 * Finds the CA, its private key and the servers' certificates from which the next membership starts. The membership
 * carries the key, sealed for the administrator and for the system key, so that any backup can open the current one.
 */

import { existsSync } from 'node:fs';
import { fromUtf8, toBase64, utf8 } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Nkey } from '../../../protocol/identity/identity.ts';
import { decryptWithSigningKey, encryptToSigningKey } from '../../../protocol/identity/sealToSigner.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Member, SnapshotFields } from '../../../protocol/membership/types.ts';
import { decodeNkeyPublic, decodeNkeySeed } from '../../../protocol/nkeys.ts';
import { ownValue } from '../../../protocol/ownValue.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { FileError } from '../../errors.ts';
import { type ClusterFiles, clusterPaths, readNkey } from '../clusterFiles.ts';
import { nodePaths } from '../nodeFiles.ts';
import { readTextIfExists } from '../read.ts';
import { hostAndPort } from './addresses.ts';
import { findClusterCa, overridesCa } from './certificateFiles.ts';
import { certificatesIn, coversHost, isIssuedBy, isKeyOf } from './certificates.ts';
import { serverUrlsOf } from './currentServers.ts';
import { serverFilePath } from './serverFile.ts';

const sealContext = { info: utf8('isochron/ca-key/v1') };

/** Like the CA key itself, the encryption always uses the operating system's randomness. */
export const sealCaKey = (key: string, readerKey: string): string => {
  const randomBytes = (length: number): Uint8Array => createRandom().bytes(length);
  return toBase64(encryptToSigningKey(decodeNkeyPublic(readerKey), utf8(key), sealContext, randomBytes));
};

const openCaKey = (sealed: string | undefined, { seed }: Nkey): string | undefined => {
  try {
    return sealed && fromUtf8(decryptWithSigningKey(decodeNkeySeed(seed), Buffer.from(sealed, 'base64'), sealContext));
  } catch (error) {
    // A stolen administrator key can sign any entry, which must not prevent the hand-over.
    if (error instanceof IsochronError) return undefined;
    throw error;
  }
};

export interface CurrentCa {
  readonly cert: string;
  /** The private key, unless neither the membership nor `keys/ca.key` provides it. */
  readonly key: string | undefined;
  readonly sealedKeys: Readonly<Record<string, string>> | undefined;
  /** Whether the membership determines the certificates. Otherwise the files in the cluster directory do. */
  readonly isFromMembership: boolean;
}

/** Returns undefined if the cluster has no CA, or one that Isochron has not created. */
export const findCurrentCa = (
  { dir }: ClusterFiles,
  { settings }: SnapshotFields,
  readers: readonly Nkey[],
): CurrentCa | undefined => {
  const { authority, authorityKey } = clusterPaths(dir);
  const installedCa = findClusterCa(readTextIfExists(authority) ?? settings?.ca);
  if (installedCa === undefined) return undefined;
  const isFromMembership = settings !== undefined && overridesCa(settings, installedCa);
  const cert = (isFromMembership && findClusterCa(settings.ca)) || installedCa;
  const sealedKeys = isFromMembership ? settings.caKeys : undefined;
  const keys = readers.map((reader) => openCaKey(ownValue(sealedKeys, reader.publicKey), reader));
  const key = [...keys, readTextIfExists(authorityKey)].find((candidate) => candidate && isKeyOf(candidate, cert));
  return { cert, key, sealedKeys, isFromMembership };
};

export const tlsUrlOf = ({ config }: ClusterFiles, member: Member): string | undefined =>
  serverUrlsOf(member, config.nats).find((url) => url.startsWith('tls://'));

/** Reads a validator's certificate chain from its directory here. */
export const readLocalChain = ({ dir }: ClusterFiles, name: string): string | undefined =>
  certificatesIn(readTextIfExists(nodePaths(clusterPaths(dir).node(name)).tls('certFile'))).join('') || undefined;

/** Returns one of a node's public keys, unless its directory here lacks a readable key file. */
export const readLocalKey = ({ dir }: ClusterFiles, name: string, key: 'memberKey' | 'natsKey'): string | undefined => {
  try {
    return readNkey(nodePaths(clusterPaths(dir).node(name))[key]).publicKey;
  } catch (error) {
    if (error instanceof FileError) return undefined;
    throw error;
  }
};

/**
 * Returns the certificate chain that a validator uses. Releases up to 0.8 list a new certificate only with the
 * following change, so the validator's directory takes precedence over their memberships.
 */
export const findCurrentChain = (
  files: ClusterFiles,
  { settings }: SnapshotFields,
  member: Member,
  ca: CurrentCa | undefined,
): string | undefined => {
  const listed = certificatesIn(ownValue(settings?.certificates, member.name)).join('') || undefined;
  if (ca?.isFromMembership && listed !== undefined) return listed;
  const url = tlsUrlOf(files, member);
  const hasServer = url !== undefined || existsSync(serverFilePath(clusterPaths(files.dir).node(member.name)));
  const local = hasServer ? readLocalChain(files, member.name) : undefined;
  if (local === undefined || listed === undefined) return local ?? listed;
  // In a restored backup, the directory can belong to a machine that has since been replaced.
  const isReplaced = (readLocalKey(files, member.name, 'natsKey') ?? member.natsKey) !== member.natsKey;
  const hosts = member.addresses.flatMap(toServerUrls).map((listedUrl) => hostAndPort(listedUrl).host);
  const isMoved = hosts.some((host) => coversHost(listed, host) && !coversHost(local, host));
  const isRevoked = ca !== undefined && isIssuedBy(listed, ca.cert) && !isIssuedBy(local, ca.cert);
  return isReplaced || isMoved || isRevoked ? listed : local;
};
