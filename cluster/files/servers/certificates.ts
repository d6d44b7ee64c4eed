/**
 * Issues and inspects the X.509 server certificates of the cluster's private certificate authority (CA), which `init`
 * creates.
 */
import {
  createPrivateKey,
  createPublicKey,
  ECDH,
  generateKeyPairSync,
  type KeyObject,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { isSignedBy, splitPemCertificates } from '../../../bus/nats/certificateChain.ts';
import { alternativeNamesOf, type Succession, successionOf, successionUri } from '../../../bus/nats/clusterTrust.ts';
import { type CertificateContents, encodeCertificate, keyIdentifier } from './certificateEncoding.ts';

export interface TlsCertificate {
  /** The certificate in PEM format. */
  readonly cert: string;
  /** The private key in PEM format. */
  readonly key: string;
}

export interface Authority extends TlsCertificate {
  /** Issues a key and certificate for a server that clients reach at these host names or IP addresses. */
  readonly issue: (...hosts: readonly string[]) => TlsCertificate;
  /** Issues a PEM certificate for the public key and the names in a server's certificate. */
  readonly recertify: (cert: string, additions: AddedNames) => string;
}

interface AddedNames {
  /** The hosts of all servers, for `certificateHosts`. */
  readonly allHosts?: readonly string[];
  /** Replaces the certificate's URIs, unless it is empty. */
  readonly uris?: readonly string[];
}

/**
 * Certificates are valid from 1970, because a board without a clock battery boots at that date and must still connect.
 */
const validFromDefault = new Date(0);

const generateEcKeyPair = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
const privateKeyPem = (key: KeyObject): string => key.export({ format: 'pem', type: 'pkcs8' }).toString();

/**
 * Returns the names that a server's certificate must cover. A server with an IP address also gets the other servers'
 * host names, because peers verify it against a host name if they know one.
 * @param allHosts the hosts of all servers
 */
export const certificateHosts = (host: string, allHosts: readonly string[]): readonly string[] => {
  const isAddress = (candidate: string): boolean => isIP(candidate.replace(/^\[|\]$/g, '')) !== 0;
  return isAddress(host) ? [host, ...allHosts.filter((candidate) => !isAddress(candidate))] : [host];
};

export const createAuthority = (cluster: string, validFrom = validFromDefault): Authority =>
  createSelfSignedAuthority(issuerName(cluster), generateEcKeyPair().privateKey, validFrom);

/** Issues a new CA certificate for the same key, so that the old and new certificates are interchangeable. */
export const renewAuthority = ({ cert, key }: TlsCertificate): Authority => {
  const succession = successionOf(new X509Certificate(cert));
  return createSelfSignedAuthority(subjectOf(cert), createPrivateKey(key), validFromDefault, succession);
};

/** Creates a CA with a new key, and the link certificate in which the previous CA vouches for that key. */
export const replaceAuthority = (
  cluster: string,
  previous: TlsCertificate,
  origin: Omit<Succession, 'lineage'>,
): { readonly authority: Authority; readonly link: string } => {
  const { privateKey, publicKey } = generateEcKeyPair();
  // Each CA needs a name of its own, because TLS libraries look issuers up by name.
  const name = `${issuerName(cluster)} ${keyIdentifier(publicKey).toString('hex').slice(0, 12)}`;
  const succession = { ...origin, lineage: lineageOf(previous.cert) };
  return {
    authority: createSelfSignedAuthority(name, privateKey, validFromDefault, succession),
    link: issueVerified(previous, authorityContents(name, publicKey, validFromDefault)),
  };
};

const createSelfSignedAuthority = (
  name: string,
  privateKey: KeyObject,
  validFrom: Date,
  succession?: Succession,
): Authority => {
  const contents = authorityContents(name, createPublicKey(privateKey), validFrom);
  const uris = succession === undefined ? [] : [successionUri(succession)];
  const cert = encodeCertificate({ ...contents, uris }, privateKey);
  return openAuthority({ cert, key: privateKeyPem(privateKey) }, validFrom);
};

const authorityContents = (name: string, publicKey: KeyObject, validFrom: Date): CertificateContents => ({
  issuer: name,
  subject: name,
  publicKey,
  validFrom,
  isAuthority: true,
});

// ── A CA identified only by its public key ──

const curve = 'prime256v1';
/** The DER prefix before the curve point, which is the same for every P-256 key (RFC 5480 §2). */
const spkiPrefix = Buffer.from('3059301306072a8648ce3d020106082a8648ce3d030107034200', 'hex');

/** Returns a CA's public key in compressed form (33 bytes), for `buildTrustAnchor`. */
export const extractCompressedPublicKey = (cert: string): Uint8Array => {
  const bytes = new X509Certificate(cert).publicKey.export({ format: 'der', type: 'spki' });
  return Buffer.from(
    ECDH.convertKey(bytes.subarray(spkiPrefix.length), curve, undefined, undefined, 'compressed') as Buffer,
  );
};

/**
 * Builds a trust anchor from a CA's public key. An anchor is just a name and a key (RFC 5280 §6.1.1 d) and its
 * signature is never checked, so the certificate is unsigned.
 * @throws Error if the key is malformed
 */
export const buildTrustAnchor = (cluster: string, compressedKey: Uint8Array): string => {
  const point = ECDH.convertKey(compressedKey, curve, undefined, undefined, 'uncompressed') as Buffer;
  const publicKey = createPublicKey({ key: Buffer.concat([spkiPrefix, point]), format: 'der', type: 'spki' });
  return encodeCertificate(authorityContents(issuerName(cluster), publicKey, validFromDefault), undefined);
};

// ── Issuing certificates ──

const issuerName = (cluster: string): string => `Isochron cluster ${cluster}`;

const subjectOf = (cert: string): string => new X509Certificate(cert).subject.replace(/^CN=/, '');

/** @throws Error if clients of this CA would reject the certificate */
const issueVerified = (ca: TlsCertificate, contents: Omit<CertificateContents, 'issuer'>): string => {
  const key = createPrivateKey(ca.key);
  const issuer = subjectOf(ca.cert);
  const cert = encodeCertificate({ ...contents, issuer, issuerKey: key }, key);
  if (isIssuedBy(cert, ca.cert)) return cert;
  throw new Error(`the new certificate for ${contents.subject} does not verify against the CA ${issuer}`);
};

export const openAuthority = (ca: TlsCertificate, validFrom = validFromDefault): Authority => {
  const certify = (publicKey: KeyObject, hosts: readonly string[], uris: readonly string[]): string =>
    issueVerified(ca, { subject: hosts[0] ?? '', publicKey, validFrom, isAuthority: false, hosts, uris });
  return {
    cert: ca.cert,
    key: ca.key,
    issue: (...hosts) => {
      const { privateKey, publicKey } = generateEcKeyPair();
      return { cert: certify(publicKey, hosts, []), key: privateKeyPem(privateKey) };
    },
    recertify: (cert, { allHosts = [], uris = [] }) => {
      const server = new X509Certificate(cert);
      const namesLike = (pattern: RegExp) =>
        alternativeNamesOf(server).flatMap((name) => pattern.exec(name)?.[1] ?? []);
      const hosts = namesLike(/^(?:DNS|IP Address):(.*)/);
      const requiredHosts = new Set([...hosts, ...certificateHosts(hosts[0] ?? '', allHosts)]);
      return certify(server.publicKey, [...requiredHosts], uris.length > 0 ? uris : namesLike(/^URI:(.*)/));
    },
  };
};

// ── Inspecting certificates. Given a chain, a check reads its first certificate. ──

const isWellFormed = (pem: string): boolean => {
  try {
    return new X509Certificate(pem).publicKey !== undefined;
  } catch {
    // A damaged certificate counts as missing, so that it cannot block a revocation.
    return false;
  }
};

export const certificatesIn = (text: string | undefined): readonly string[] =>
  splitPemCertificates(text)
    .filter(isWellFormed)
    .map((pem) => `${pem}\n`);

export const isCa = (cert: string): boolean => new X509Certificate(cert).ca;

/** Returns 0 for a cluster's first CA. */
export const creationTimeOf = (ca: string): bigint => successionOf(new X509Certificate(ca))?.createdAtNs ?? 0n;

export const isIssuedBy = (cert: string, ca: string): boolean =>
  isSignedBy(new X509Certificate(cert), new X509Certificate(ca));

/** Tells the certificates that Isochron manages from an operator's own. It does not check the signature. */
export const hasClusterIssuer = (cert: string): boolean =>
  String(new X509Certificate(cert).issuer).startsWith(`CN=${issuerName('')}`);

/** Returns an identifier that a cluster's first CA shares with all its replacements. */
export const lineageOf = (ca: string): string => {
  const certificate = new X509Certificate(ca);
  return successionOf(certificate)?.lineage ?? keyIdentifier(certificate.publicKey).toString('hex');
};

export const coversHost = (cert: string, host: string): boolean => {
  const certificate = new X509Certificate(cert);
  const address = host.replace(/^\[|\]$/g, '');
  return (isIP(address) === 0 ? certificate.checkHost(address) : certificate.checkIP(address)) !== undefined;
};

export const isKeyOf = (key: string, cert: string): boolean => {
  try {
    return createPublicKey(createPrivateKey(key)).export({ format: 'der', type: 'spki' }).equals(exportPublicKey(cert));
  } catch {
    // The key is damaged, which the caller reports in the same way as a wrong key.
    return false;
  }
};

/** The object identifier 2.5.29.14 in DER. */
const subjectKeyIdentifierOid = Buffer.from('0603551d0e', 'hex');

/** Checks for the key identifier that strict clients require, which certificates from releases up to 0.3 lack. */
export const hasKeyIdentifier = (cert: string): boolean => {
  return new X509Certificate(cert).raw.includes(subjectKeyIdentifierOid);
};

const exportPublicKey = (cert: string): Buffer =>
  new X509Certificate(cert).publicKey.export({ format: 'der', type: 'spki' });

export const isSameKey = (firstCert: string, secondCert: string): boolean =>
  exportPublicKey(firstCert).equals(exportPublicKey(secondCert));
