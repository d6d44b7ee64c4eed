/**
 * Decides which servers a client accepts besides those that chain to its CA, once a cluster has replaced its first CA.
 *
 * - A server that has missed the replacement presents an old certificate. `ca.pem` therefore lists the certificates of
 *   the current servers after the CA, and their keys are accepted.
 * - A cluster that is rebuilt from an older backup does not know the client's CA. The system key therefore endorses each
 *   new server key with its date, and a key that is newer than the CA is accepted: that CA cannot have revoked it.
 *
 * The facts are stored as URIs among the alternative names of the certificates, where other TLS clients ignore them.
 */
import { createPublicKey, verify, X509Certificate } from 'node:crypto';
import { splitPemCertificates } from './certificateChain.ts';

/** What the certificate of a replacement CA says about itself. */
export interface Succession {
  /** The key identifier of the cluster's first CA, in hex. */
  readonly lineage: string;
  /** The date that orders this CA among CAs and server keys. After a rebuild, it is not a real time. */
  readonly createdAtNs: bigint;
  /** The cluster's public system key, in hex. */
  readonly systemKey: string;
}

export const successionUri = ({ createdAtNs, lineage, systemKey }: Succession): string =>
  `isochron:ca:${lineage}:${createdAtNs}:${systemKey}`;

/** Returns entries such as `DNS:example.com`. Node.js escapes any comma within an entry. */
export const alternativeNamesOf = ({ subjectAltName }: X509Certificate): readonly string[] =>
  subjectAltName?.split(', ') ?? [];

const matchUri = (certificate: X509Certificate, pattern: RegExp): readonly string[] =>
  alternativeNamesOf(certificate).flatMap((name) => pattern.exec(name)?.slice(1) ?? []);

/** Returns undefined for a cluster's first CA, and for any other certificate. */
export const successionOf = (certificate: X509Certificate): Succession | undefined => {
  const [lineage, createdAt, systemKey] = matchUri(certificate, /^URI:isochron:ca:(\w+):(\d{1,20}):([0-9a-f]{64})$/);
  if (lineage === undefined || createdAt === undefined || systemKey === undefined) return undefined;
  return { lineage, createdAtNs: BigInt(createdAt), systemKey };
};

const endorsedBytes = (server: X509Certificate, createdAtNs: bigint): Uint8Array =>
  Buffer.concat([
    Buffer.from(`isochron/server-key/v1\n${createdAtNs}\n${alternativeNamesOf(server)[0]}\n`),
    server.publicKey.export({ format: 'der', type: 'spki' }),
  ]);

/** Endorses a server's key for the first name in its certificate. */
export const endorsementUri = (
  cert: string,
  createdAtNs: bigint,
  signWithSystemKey: (message: Uint8Array) => Uint8Array,
): string => {
  const signature = Buffer.from(signWithSystemKey(endorsedBytes(new X509Certificate(cert), createdAtNs)));
  return `isochron:key:${createdAtNs}:${signature.toString('base64url')}`;
};

const isEndorsedAfter = (server: X509Certificate, { createdAtNs, systemKey }: Succession): boolean => {
  const [endorsedAt, signature] = matchUri(server, /^URI:isochron:key:(\d{1,20}):([\w-]{86})$/);
  if (endorsedAt === undefined || signature === undefined || BigInt(endorsedAt) <= createdAtNs) return false;
  const x = Buffer.from(systemKey, 'hex').toString('base64url');
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
  return verify(null, endorsedBytes(server, BigInt(endorsedAt)), key, Buffer.from(signature, 'base64url'));
};

export interface ClusterTrust {
  readonly succession: Succession;
  readonly servers: readonly X509Certificate[];
}

/** Reads a `ca.pem`. Returns undefined unless it starts with a replacement CA. */
export const readClusterTrust = (pem: unknown): ClusterTrust | undefined => {
  const [first, ...others] = splitPemCertificates(pem);
  const succession = first === undefined ? undefined : successionOf(new X509Certificate(first));
  return succession && { succession, servers: others.map((text) => new X509Certificate(text)).filter(({ ca }) => !ca) };
};

/**
 * Returns the alternative names for which a server's key is trusted, whoever has issued its certificate. The other names
 * in that certificate prove nothing, because the server may have issued it itself.
 */
export const trustedNamesOf = (server: X509Certificate, { servers, succession }: ClusterTrust): string | undefined => {
  const listed = servers.find(({ publicKey }) => publicKey.equals(server.publicKey));
  if (listed !== undefined) return listed.subjectAltName;
  return isEndorsedAfter(server, succession) ? alternativeNamesOf(server)[0] : undefined;
};
