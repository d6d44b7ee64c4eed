/** Encodes X.509 certificates (RFC 5280), which Node.js can read but not write. */
import { createHash, createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto';
import { createRequire } from 'node:module';
import { isIP } from 'node:net';
import type * as Asn1 from '@peculiar/asn1-schema';
import type * as X509 from '@peculiar/asn1-x509';

export interface CertificateContents {
  readonly issuer: string;
  readonly subject: string;
  readonly publicKey: KeyObject;
  readonly validFrom: Date;
  readonly isAuthority: boolean;
  /** The host names and IP addresses among the subject alternative names. */
  readonly hosts?: readonly string[];
  readonly uris?: readonly string[];
  /** The issuer's key, unless the certificate is self-signed. */
  readonly issuerKey?: KeyObject;
}

/** Loads the libraries on first use, because that takes 55 ms of CPU time and most processes only read certificates. */
const loadLibraries = (): { readonly asn1: typeof Asn1; readonly x509: typeof X509 } => {
  const requireModule = createRequire(import.meta.url);
  return { asn1: requireModule('@peculiar/asn1-schema'), x509: requireModule('@peculiar/asn1-x509') };
};

const commonNameOid = '2.5.4.3';
const ecdsaWithSha256Oid = '1.2.840.10045.4.3.2';
/** Certificates expire at the end of 2049, the last date that X.509's two-digit years can express. */
const validUntil = new Date('2049-12-31T23:59:59Z');
const serialBytes = 8;

const exportSpki = (key: KeyObject): Buffer =>
  (key.type === 'private' ? createPublicKey(key) : key).export({ format: 'der', type: 'spki' });

/** Computes a key identifier: the first 160 bits of the SubjectPublicKeyInfo digest (RFC 7093 §2). */
export const keyIdentifier = (key: KeyObject): Buffer =>
  createHash('sha256').update(exportSpki(key)).digest().subarray(0, 20);

/** Derives the serial number from the key, so that certificates for different keys never share one. */
const serialNumber = (publicKey: KeyObject): ArrayBuffer => {
  const [firstByte = 0, ...otherBytes] = keyIdentifier(publicKey).subarray(0, serialBytes);
  // The number must be positive and have no leading zero byte.
  return Uint8Array.of((firstByte & 0x7f) | 0x40, ...otherBytes).buffer;
};

const commonName = (name: string): X509.Name => {
  const { x509 } = loadLibraries();
  const value = new x509.AttributeValue({ utf8String: name });
  const attribute = new x509.AttributeTypeAndValue({ type: commonNameOid, value });
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
};

/** Returns the extensions, including those that strict clients such as Python 3.13 require (RFC 5280 §4.2.1). */
const extensionsOf = ({ isAuthority, publicKey, issuerKey, hosts = [], uris = [] }: CertificateContents) => {
  const { asn1, x509 } = loadLibraries();
  const extensions = new x509.Extensions();
  const add = (extnID: string, value: object, { critical = false } = {}): void => {
    const extnValue = new asn1.OctetString(asn1.AsnConvert.serialize(value));
    extensions.push(new x509.Extension({ extnID, critical, extnValue }));
  };
  const { keyCertSign, cRLSign, digitalSignature } = x509.KeyUsageFlags;
  const keyUsage = new x509.KeyUsage(isAuthority ? keyCertSign | cRLSign : digitalSignature);
  if (isAuthority) add(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true }), { critical: true });
  add(x509.id_ce_keyUsage, keyUsage, { critical: true });
  // A server certificate is valid for both server and client authentication, because servers connect to each other.
  if (!isAuthority)
    add(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([x509.id_kp_serverAuth, x509.id_kp_clientAuth]));
  add(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdentifier(publicKey)));
  if (issuerKey !== undefined) {
    const fields = { keyIdentifier: new x509.KeyIdentifier(keyIdentifier(issuerKey)) };
    add(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier(fields));
  }
  const names = [...hosts.map(hostName), ...uris.map((uri) => ({ uniformResourceIdentifier: uri }))];
  if (names.length > 0)
    add(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names.map((name) => new x509.GeneralName(name))));
  return extensions;
};

const hostName = (host: string): Partial<X509.GeneralName> => {
  const address = host.replace(/^\[|\]$/g, '');
  return isIP(address) === 0 ? { dNSName: address } : { iPAddress: address };
};

/** Returns a certificate in PEM format. Without a signing key, its signature is empty. */
export const encodeCertificate = (contents: CertificateContents, signingKey: KeyObject | undefined): string => {
  const { asn1, x509 } = loadLibraries();
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ecdsaWithSha256Oid });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: serialNumber(contents.publicKey),
    signature: signatureAlgorithm,
    issuer: commonName(contents.issuer),
    validity: new x509.Validity({ notBefore: contents.validFrom, notAfter: validUntil }),
    subject: commonName(contents.subject),
    subjectPublicKeyInfo: asn1.AsnConvert.parse(exportSpki(contents.publicKey), x509.SubjectPublicKeyInfo),
    extensions: extensionsOf(contents),
  });
  const signedBytes = new Uint8Array(asn1.AsnConvert.serialize(tbsCertificate));
  const signatureValue = Uint8Array.from(
    signingKey === undefined ? [] : sign('sha256', signedBytes, signingKey),
  ).buffer;
  const bytes = asn1.AsnConvert.serialize(new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue }));
  return new X509Certificate(Buffer.from(bytes)).toString();
};
