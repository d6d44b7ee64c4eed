/**
 * Issues X.509 server certificates (RFC 5280) from the cluster's private certificate authority (CA), which `init`
 * creates. Node.js can read certificates but not write them, so this file implements the small subset of DER that is
 * needed.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  ECDH,
  generateKeyPairSync,
  type KeyObject,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP, isIPv4 } from 'node:net';
import { isSignedBy, splitPemCertificates } from '../../../bus/nats/certificateChain.ts';
import { alternativeNamesOf, type Succession, successionOf, successionUri } from '../../../bus/nats/clusterTrust.ts';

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

/** DER-encoded object identifiers, in hex. */
const oids = {
  ecdsaWithSha256: '2a8648ce3d040302',
  commonName: '550403',
  basicConstraints: '551d13',
  keyUsage: '551d0f',
  extKeyUsage: '551d25',
  serverAuth: '2b06010505070301',
  clientAuth: '2b06010505070302',
  subjectKeyIdentifier: '551d0e',
  authorityKeyIdentifier: '551d23',
  subjectAltName: '551d11',
};

const booleanTag = 0x01;
const integerTag = 0x02;
const bitStringTag = 0x03;
const octetStringTag = 0x04;
const objectIdTag = 0x06;
const utf8StringTag = 0x0c;
const utcTimeTag = 0x17;
const sequenceTag = 0x30;
const setTag = 0x31;
const explicitTag = (tagNumber: number): number => 0xa0 + tagNumber;
const implicitTag = (tagNumber: number): number => 0x80 + tagNumber;

const encodeDer = (tag: number, ...parts: readonly Uint8Array[]): Buffer => {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(tag, ...encodeLength(body.length)), body]);
};

/** Encodes a length in its shortest form, the only one that DER allows (X.690 §10.1). */
const encodeLength = (length: number): readonly number[] => {
  if (length < 0x80) return [length];
  return length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
};

const derString = (tag: number, value: string): Buffer => encodeDer(tag, Buffer.from(value));
const objectId = (hex: string): Buffer => encodeDer(objectIdTag, Buffer.from(hex, 'hex'));
const bitString = (bytes: Uint8Array): Buffer => encodeDer(bitStringTag, Buffer.of(0), bytes);
const extension = (id: string, value: Uint8Array, { isCritical = false } = {}): Buffer =>
  encodeDer(
    sequenceTag,
    objectId(id),
    ...(isCritical ? [encodeDer(booleanTag, Buffer.of(0xff))] : []),
    encodeDer(octetStringTag, value),
  );

const ecdsaWithSha256 = encodeDer(sequenceTag, objectId(oids.ecdsaWithSha256));
const commonName = (value: string): Buffer =>
  encodeDer(
    sequenceTag,
    encodeDer(setTag, encodeDer(sequenceTag, objectId(oids.commonName), derString(utf8StringTag, value))),
  );
/**
 * Certificates are valid from 1970, because a board without a clock battery boots at that date and must still connect.
 */
const validFromDefault = new Date(0);
/** Certificates expire at the end of 2049, the last date that X.509's two-digit years can express. */
const latestUtcTime = '491231235959Z';
const utcTime = (date: Date): Buffer => derString(utcTimeTag, `${date.toISOString().replace(/\D/g, '').slice(2, 14)}Z`);
const validity = (validFrom: Date): Buffer =>
  encodeDer(sequenceTag, utcTime(validFrom), derString(utcTimeTag, latestUtcTime));

// ── Extensions that strict clients such as Python 3.13 require (RFC 5280 §4.2.1) ──

const basicConstraints = extension(
  oids.basicConstraints,
  encodeDer(sequenceTag, encodeDer(booleanTag, Buffer.of(0xff))),
  { isCritical: true },
);
const keyUsage = (unusedBits: number, bits: number): Buffer =>
  extension(oids.keyUsage, encodeDer(bitStringTag, Buffer.of(unusedBits, bits)), { isCritical: true });
/** The CA signs certificates and revocation lists. */
const authorityKeyUsage = keyUsage(1, 0b0000_0110);
/** A server certificate is valid for both server and client authentication, because servers connect to each other. */
const serverKeyUsages = [
  keyUsage(7, 0b1000_0000),
  extension(oids.extKeyUsage, encodeDer(sequenceTag, objectId(oids.serverAuth), objectId(oids.clientAuth))),
];
/** Computes a key identifier: the first 160 bits of the SubjectPublicKeyInfo digest (RFC 7093 §2). */
const keyIdentifier = (key: KeyObject): Buffer => {
  const bytes = (key.type === 'private' ? createPublicKey(key) : key).export({ format: 'der', type: 'spki' });
  return createHash('sha256').update(bytes).digest().subarray(0, 20);
};
const subjectKeyId = (key: KeyObject): Buffer =>
  extension(oids.subjectKeyIdentifier, encodeDer(octetStringTag, keyIdentifier(key)));
const authorityKeyId = (key: KeyObject): Buffer =>
  extension(oids.authorityKeyIdentifier, encodeDer(sequenceTag, encodeDer(implicitTag(0), keyIdentifier(key))));

/** Encodes a subject alternative name. Tag 2 marks a DNS name, and tag 7 an IP address. */
const alternativeName = (host: string): Buffer => {
  const address = host.replace(/^\[|\]$/g, '');
  return isIP(address) === 0
    ? derString(implicitTag(2), address)
    : encodeDer(implicitTag(7), Buffer.from(addressBytes(address)));
};

/** Tag 6 marks a URI. */
const alternativeNames = (hosts: readonly string[], uris: readonly string[]): Buffer =>
  extension(
    oids.subjectAltName,
    encodeDer(sequenceTag, ...hosts.map(alternativeName), ...uris.map((uri) => derString(implicitTag(6), uri))),
  );

const addressBytes = (address: string): readonly number[] => {
  if (isIPv4(address)) return address.split('.').map(Number);
  // In an IPv6 address, `::` stands for as many zero groups as are needed to reach eight groups.
  const [leadingGroups = [], trailingGroups = []] = address
    .split('::')
    .map((part) => (part === '' ? [] : part.split(':')));
  const zeroGroups = Array.from({ length: 8 - leadingGroups.length - trailingGroups.length }, () => '0');
  const groups = [...leadingGroups, ...zeroGroups, ...trailingGroups];
  return groups.map((group) => Number.parseInt(group, 16)).flatMap((group) => [group >> 8, group & 0xff]);
};

const encodePem = (label: string, bytes: Uint8Array): string =>
  `-----BEGIN ${label}-----\n${Buffer.from(bytes)
    .toString('base64')
    .replace(/.{64}(?=.)/g, '$&\n')}\n-----END ${label}-----\n`;

/** The "to be signed" part of a certificate. */
interface TbsCertificate {
  readonly issuer: string;
  readonly subject: string;
  readonly publicKey: KeyObject;
  readonly validFrom: Date;
  readonly extensions: readonly Buffer[];
}

const serialBytes = 8;

/** Derives the serial number from the key, so that certificates for different keys never share one. */
const serialNumber = (publicKey: KeyObject): Buffer => {
  const hash = createHash('sha256').update(publicKey.export({ format: 'der', type: 'spki' }));
  const [firstByte = 0, ...otherBytes] = hash.digest().subarray(0, serialBytes);
  // The number must be positive and have no leading zero byte.
  return encodeDer(integerTag, Buffer.of((firstByte & 0x7f) | 0x40, ...otherBytes));
};

const signCertificate = (contents: TbsCertificate, signer: KeyObject): string => {
  const bytes = encodeTbsCertificate(contents);
  return signedPem(bytes, sign('sha256', bytes, signer));
};

const signedPem = (contents: Uint8Array, signature: Uint8Array): string =>
  encodePem('CERTIFICATE', encodeDer(sequenceTag, contents, ecdsaWithSha256, bitString(signature)));

const encodeTbsCertificate = ({ issuer, subject, publicKey, validFrom, extensions }: TbsCertificate): Uint8Array =>
  encodeDer(
    sequenceTag,
    encodeDer(explicitTag(0), encodeDer(integerTag, Buffer.of(2))),
    serialNumber(publicKey),
    ecdsaWithSha256,
    commonName(issuer),
    validity(validFrom),
    commonName(subject),
    publicKey.export({ format: 'der', type: 'spki' }),
    encodeDer(explicitTag(3), encodeDer(sequenceTag, ...extensions)),
  );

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
    link: issueVerified(previous, authorityTbsCertificate(name, publicKey, validFromDefault)),
  };
};

const createSelfSignedAuthority = (
  name: string,
  privateKey: KeyObject,
  validFrom: Date,
  succession?: Succession,
): Authority => {
  const contents = authorityTbsCertificate(name, createPublicKey(privateKey), validFrom);
  const names = succession === undefined ? [] : [alternativeNames([], [successionUri(succession)])];
  const cert = signCertificate({ ...contents, extensions: [...contents.extensions, ...names] }, privateKey);
  return openAuthority({ cert, key: privateKeyPem(privateKey) }, validFrom);
};

const authorityTbsCertificate = (name: string, publicKey: KeyObject, validFrom: Date): TbsCertificate => {
  const extensions = [basicConstraints, authorityKeyUsage, subjectKeyId(publicKey)];
  return { issuer: name, subject: name, publicKey, validFrom, extensions };
};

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
  return signedPem(
    encodeTbsCertificate(authorityTbsCertificate(issuerName(cluster), publicKey, validFromDefault)),
    new Uint8Array(),
  );
};

// ── Issuing certificates ──

const issuerName = (cluster: string): string => `Isochron cluster ${cluster}`;

const subjectOf = (cert: string): string => new X509Certificate(cert).subject.replace(/^CN=/, '');

/** @throws Error if clients of this CA would reject the certificate */
const issueVerified = (ca: TlsCertificate, contents: Omit<TbsCertificate, 'issuer'>): string => {
  const key = createPrivateKey(ca.key);
  const issuer = subjectOf(ca.cert);
  const cert = signCertificate({ ...contents, issuer, extensions: [...contents.extensions, authorityKeyId(key)] }, key);
  if (isIssuedBy(cert, ca.cert)) return cert;
  throw new Error(`the new certificate for ${contents.subject} does not verify against the CA ${issuer}`);
};

export const openAuthority = (ca: TlsCertificate, validFrom = validFromDefault): Authority => {
  const certify = (publicKey: KeyObject, hosts: readonly string[], uris: readonly string[]): string => {
    const extensions = [alternativeNames(hosts, uris), ...serverKeyUsages, subjectKeyId(publicKey)];
    return issueVerified(ca, { subject: hosts[0] ?? '', publicKey, validFrom, extensions });
  };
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

/** Checks for the key identifier that strict clients require, which certificates from releases up to 0.3 lack. */
export const hasKeyIdentifier = (cert: string): boolean => {
  return new X509Certificate(cert).raw.includes(objectId(oids.subjectKeyIdentifier));
};

const exportPublicKey = (cert: string): Buffer =>
  new X509Certificate(cert).publicKey.export({ format: 'der', type: 'spki' });

export const isSameKey = (firstCert: string, secondCert: string): boolean =>
  exportPublicKey(firstCert).equals(exportPublicKey(secondCert));
