/**
 * Issues the certificates of the next membership, and replaces an exposed CA by cross-signing. The old CA signs a link
 * certificate for the new one, and servers present all links, so that every earlier `ca.pem` keeps working. The new CA
 * certifies the public keys of the remaining servers, so no private key is transferred.
 */

import { existsSync } from 'node:fs';
import { endorsementUri } from '../../../bus/nats/clusterTrust.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { Nkey } from '../../../protocol/identity/identity.ts';
import { caLinksMax } from '../../../protocol/membership/limits.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { decodeNkeyPublic, nkeySigner } from '../../../protocol/nkeys.ts';
import { ownValue } from '../../../protocol/ownValue.ts';
import { validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import { FileError, UsageError } from '../../errors.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import { readTextIfExists } from '../read.ts';
import { type PendingFile, secretFile } from '../write.ts';
import { hostAndPort } from './addresses.ts';
import {
  type CertificateSettings,
  foreignCaError,
  linksOf,
  type NamedServer,
  prepareServerKeyFiles,
} from './certificateFiles.ts';
import {
  certificateHosts,
  certificatesIn,
  coversHost,
  creationTimeOf,
  hasClusterIssuer,
  isIssuedBy,
  isSameKey,
  openAuthority,
  renewAuthority,
  replaceAuthority,
} from './certificates.ts';
import {
  type CurrentCa,
  findCurrentCa,
  findCurrentChain,
  readLocalChain,
  readLocalKey,
  sealCaKey,
  tlsUrlOf,
} from './currentCertificates.ts';

export interface CertificateOptions {
  /** The servers that need a new key and certificate. */
  readonly servers?: readonly NamedServer[] | undefined;
  /** The membership from which the validators and their TLS keys come, if it is not the current one. */
  readonly membersFrom?: SnapshotFields | undefined;
  /** Issues all certificates again for their existing keys, optionally with only the newest links. */
  readonly renewal?: { readonly keptLinks?: number | undefined } | undefined;
}

interface CertificateRequest extends CertificateOptions {
  readonly files: ClusterFiles;
  readonly current: SnapshotFields;
  readonly next: SnapshotFields;
  readonly admin: Nkey;
  readonly system: Nkey | undefined;
  readonly isCaExposed: boolean;
  readonly isRebuild?: boolean;
  /** A stolen certificate may have obtained the current route secret, so a new CA is useless without a new secret. */
  readonly hasNewRouteSecret: boolean;
}

interface NextCertificates {
  readonly settings: CertificateSettings;
  readonly drafts: readonly PendingFile[];
  readonly warnings: readonly string[];
  readonly hasNewCa?: boolean;
}

/** Certificate chains by validator name. */
type Chains = ReadonlyMap<string, string>;

/** @throws FileError or UsageError if a required certificate cannot be issued */
export const nextCertificates = (options: CertificateRequest): NextCertificates => {
  const servers = options.servers?.filter(({ url }) => url.startsWith('tls://')) ?? [];
  const request = { ...options, servers };
  const { admin, current, files, membersFrom = current, next, system } = request;
  const readers = system === undefined ? [admin] : [admin, system];
  const sources = [...new Set([current, membersFrom])].map((snapshot) => {
    const ca = findCurrentCa(files, snapshot, readers);
    const chains = validatorsOf(snapshot.members).flatMap((member) => {
      const chain = findCurrentChain(files, snapshot, member, ca);
      return chain === undefined ? [] : [{ ...member, chain }];
    });
    return { ca, chains };
  });
  // A certificate belongs to a validator's keys and not to its name, so a replacement never inherits it.
  const remainingPeerIds = new Set(next.members.map(({ peerId }) => peerId));
  const remaining = sources.at(-1)?.chains.filter(({ peerId }) => remainingPeerIds.has(peerId)) ?? [];
  const chains = new Map(remaining.map(({ chain, name }) => [name, chain]));
  // A thief may have withheld the key of the current CA. The earlier membership then supplies the CA too.
  const source = sources.find(({ ca }) => ca?.key !== undefined);
  if (source?.ca?.key === undefined) return keepCertificates(request, sources[0]?.ca, chains);
  const { cert, key } = source.ca;
  const certificates = Object.fromEntries(source.chains.map(({ chain, name }) => [name, chain]));
  return issueCertificates(request, { ...source.ca, key, links: linksOf({ ca: cert, certificates }) }, chains);
};

// ── With the CA key ──

const issueCertificates = (
  request: CertificateRequest,
  ca: CurrentCa & { readonly key: string; readonly links: readonly string[] },
  currentChains: Chains,
): NextCertificates => {
  const { admin, files, isRebuild, renewal, servers = [], system } = request;
  const { cluster, nats, systemKey } = files.config;
  const isDue = request.isCaExposed && request.hasNewRouteSecret;
  const obstacle = isDue || renewal ? describeUnknownServers(request, currentChains) : undefined;
  // The other servers dial a replacement's address, where the revoked machine may still be listening.
  if (obstacle !== undefined && servers.length > 0) throw new UsageError(`${obstacle}, and run this command again`);
  const isNewCa = isDue && obstacle === undefined;
  const createdAtNs = certificationDate(request, ca.cert, isNewCa);
  const succession = { createdAtNs, systemKey: toHex(decodeNkeyPublic(systemKey)) };
  const replacement = isNewCa ? replaceAuthority(cluster, ca, succession) : undefined;
  const authority = replacement?.authority ?? (renewal ? renewAuthority(ca) : openAuthority(ca));
  const allLinks = replacement === undefined ? ca.links : [replacement.link, ...ca.links];
  const links = allLinks.slice(0, renewal?.keptLinks ?? caLinksMax).join('');

  const allHosts = (nats.servers ?? []).map((url) => hostAndPort(url).host);
  const chains = new Map(currentChains);
  const endorsementsOf = (cert: string) =>
    system === undefined ? [] : [endorsementUri(cert, createdAtNs, nkeySigner(system.seed).sign)];
  for (const [name, chain] of currentChains)
    if (hasClusterIssuer(chain) && (renewal || !isIssuedBy(chain, authority.cert)))
      chains.set(name, authority.recertify(chain, { allHosts, uris: isRebuild ? endorsementsOf(chain) : [] }) + links);
  const drafts = servers.flatMap(({ name, url }) => {
    const { cert, key } = authority.issue(...certificateHosts(hostAndPort(url).host, allHosts));
    const chain = authority.recertify(cert, { uris: endorsementsOf(cert) }) + links;
    chains.set(name, chain);
    return prepareServerKeyFiles(files.dir, name, { cert: chain, key });
  });

  const caKeys = replacement === undefined ? { ...ca.sealedKeys } : {};
  for (const reader of [admin.publicKey, systemKey]) caKeys[reader] ??= sealCaKey(authority.key, reader);
  // Releases up to 0.8 drop `caKeys` when they sign, so an existing key file is kept up to date.
  const { authorityKey } = clusterPaths(files.dir);
  if (existsSync(authorityKey) && readTextIfExists(authorityKey) !== authority.key)
    drafts.push(secretFile(authorityKey, authority.key));
  const isCaExposed = request.isCaExposed && replacement === undefined;
  const warnings = allLinks.length > caLinksMax ? [droppedLinkWarning] : [];
  if (obstacle !== undefined) warnings.push(isDue ? exposureWarning(obstacle) : `${obstacle}, and repeat this command`);
  return {
    settings: { ca: authority.cert, certificates: Object.fromEntries(chains), caKeys, isCaExposed },
    drafts,
    warnings,
    hasNewCa: replacement !== undefined,
  };
};

const nsPerSecond = 1_000_000_000n;
/** The factor that separates the two ten-digit halves of a date after a rebuild. */
const rebuildDateFactor = 10n ** 10n;
/** The lowest date after a rebuild. As a time in Unix ns, it is in the year 2286. */
const rebuildDateMin = 10n ** 19n;

const latest = (...dates: readonly bigint[]): bigint => dates.reduce((a, b) => (b > a ? b : a));

/**
 * Returns the date of a new CA and of new server keys. It is only compared with other such dates, to order them
 * (bus/nats/clusterTrust.ts), and until the first rebuild it is the membership's date in Unix ns.
 *
 * A rebuild must come after all CAs and keys that its backup lacks, however far ahead the lost cluster's time was. From
 * then on, a date therefore consists of the time of the last rebuild, followed by the membership's date, both in Unix
 * seconds. A key gets such a date only together with its CA, because the next CA must come after it to revoke it.
 */
const certificationDate = ({ isRebuild, next }: CertificateRequest, currentCa: string, isNewCa: boolean): bigint => {
  const caDate = creationTimeOf(currentCa);
  const issuedAtSeconds = next.issuedAtNs / nsPerSecond;
  const lastRebuildSeconds = caDate / rebuildDateFactor;
  if (isRebuild && isNewCa)
    return latest(issuedAtSeconds, lastRebuildSeconds + 1n) * rebuildDateFactor + issuedAtSeconds;
  const date = caDate < rebuildDateMin ? next.issuedAtNs : lastRebuildSeconds * rebuildDateFactor + issuedAtSeconds;
  return latest(date, caDate + BigInt(isNewCa));
};

/** A new CA would lock out a server whose public key is unknown. */
const describeUnknownServers = ({ files, next, servers = [] }: CertificateRequest, chains: Chains) => {
  const names = validatorsOf(next.members)
    .filter((member) => tlsUrlOf(files, member) !== undefined)
    .map(({ name }) => name)
    .filter((name) => !chains.has(name) && !servers.some((server) => server.name === name));
  if (names.length === 0) return undefined;
  return `the certificate of ${names.join(', ')} is missing here. Copy cert.pem from each machine into its directory in ${clusterPaths(files.dir).nodes}/`;
};

const exposureWarning = (obstacle: string): string =>
  `the CA was not replaced, so a stolen certificate stays valid: ${obstacle}, and run isochron membership apply`;

const droppedLinkWarning = `the oldest link of the certificate chain was dropped, so clients and nodes whose ca.pem is over ${caLinksMax} CA changes old need the current file`;

// ── Without the CA key ──

/** A revocation must succeed even then. Only a change that needs a new certificate is refused. */
const keepCertificates = (
  request: CertificateRequest,
  ca: CurrentCa | undefined,
  currentChains: Chains,
): NextCertificates => {
  const { files, isCaExposed, renewal, servers = [] } = request;
  const { authority, authorityKey } = clusterPaths(files.dir);
  const obstacle = `${authorityKey} is missing or is not the key of the current CA. Restore it from a backup`;
  const refusal = () =>
    ca === undefined
      ? foreignCaError(files.dir, 'Restore ca.pem from a backup, or see "Other CAs" in docs/certificates.md')
      : new FileError(authorityKey, '', 'expected the private key of the current CA; restore it from a backup');
  if (renewal) throw refusal();
  const chains = new Map(currentChains);
  for (const server of servers) {
    const chain = findReusableChain(request, server, ca);
    if (chain === undefined) throw refusal();
    chains.set(server.name, chain);
  }
  const cert = ca?.cert ?? readTextIfExists(authority);
  if (cert === undefined) return { settings: {}, drafts: [], warnings: [] };
  const warning =
    ca === undefined
      ? `Isochron cannot replace the CA in ${authority}, so a stolen certificate stays valid until you replace that CA`
      : exposureWarning(obstacle);
  const certificates = Object.fromEntries(chains);
  return {
    settings: { ca: cert, certificates, caKeys: ca?.sealedKeys, isCaExposed: isCaExposed && ca !== undefined },
    drafts: [],
    warnings: isCaExposed ? [warning] : [],
  };
};

/** Returns the certificate in a server's directory, if it is valid for that server and cannot be a revoked one. */
const findReusableChain = (
  { current, files, next }: CertificateRequest,
  { name, url }: NamedServer,
  ca: CurrentCa | undefined,
): string | undefined => {
  const chain = readLocalChain(files, name);
  if (chain === undefined || !coversHost(chain, hostAndPort(url).host)) return undefined;
  const peerId = next.members.find((member) => member.name === name)?.peerId;
  const keepsKeys = readLocalKey(files, name, 'memberKey') === peerId;
  if (ca !== undefined)
    return keepsKeys && (isIssuedBy(chain, ca.cert) || !hasClusterIssuer(chain)) ? chain : undefined;
  const [listed] = certificatesIn(ownValue(current.settings?.certificates, name));
  const isNewKey = listed !== undefined && !hasClusterIssuer(listed) && !isSameKey(listed, chain);
  const isNewDirectory = listed === undefined && readLocalKey(files, name, 'memberKey') === undefined;
  return !hasClusterIssuer(chain) && (keepsKeys || isNewKey || isNewDirectory) ? chain : undefined;
};
