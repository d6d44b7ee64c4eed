/** Verifies a certificate chain without using this machine's clock. */
import { X509Certificate } from 'node:crypto';
import { type KnownTime, unknownTime, validationTimeMs } from '../../protocol/validity.ts';

/** Maximum length of the chain from a server's certificate to its CA. */
const chainLengthMax = 8;
/**
 * The extended key usages that are valid for a server certificate (RFC 5280): `serverAuth` and `anyExtendedKeyUsage`.
 */
const serverKeyUsageOids = ['1.3.6.1.5.5.7.3.1', '2.5.29.37.0'];

export const splitPemCertificates = (pem: unknown): readonly string[] =>
  String(pem).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];

/**
 * Returns whether a server certificate chains to one of the given CAs, and all certificates in the chain are valid at
 * the same time by the rule in protocol/validity.ts.
 */
export const chainsToTrustedCa = (
  certificate: X509Certificate,
  pems: readonly string[],
  time: KnownTime = unknownTime,
): boolean => {
  const caCertificates = pems.map((pem) => new X509Certificate(pem));
  const keyUsages = certificate.keyUsage;
  if (keyUsages !== undefined && !keyUsages.some((id) => serverKeyUsageOids.includes(id))) return false;
  const chain: X509Certificate[] = [];
  for (let next: X509Certificate | undefined = certificate; next !== undefined && chain.length < chainLengthMax; ) {
    const current: X509Certificate = next;
    chain.push(current);
    const signingCa = caCertificates.find((candidate) => isSignedBy(current, candidate));
    if (signingCa !== undefined) return isValidAt([...chain, signingCa], time);
    const issuer = current.issuerCertificate;
    next = issuer?.ca && isSignedBy(current, issuer) ? issuer : undefined;
  }
  return false;
};

/** Returns the SHA-256 fingerprint of a certificate in lower-case hex. */
export const fingerprintOf = (certificate: X509Certificate | undefined): string | undefined =>
  certificate?.fingerprint256.replaceAll(':', '').toLowerCase();

export const isSignedBy = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
  certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);

/** The last date that X.509's two-digit years can express. A cluster's own CA uses it to mean "no expiry". */
const noExpiryMs = Date.UTC(2049, 11, 31, 23, 59, 59);

/** Returns the end of a certificate's validity period in Unix ms. */
export const expiryOf = ({ validTo }: X509Certificate): number => {
  const expiryMs = Date.parse(validTo);
  return expiryMs === noExpiryMs ? Number.POSITIVE_INFINITY : expiryMs;
};

const isValidAt = (chain: readonly X509Certificate[], time: KnownTime): boolean => {
  const validFromMs = Math.max(...chain.map(({ validFrom }) => Date.parse(validFrom)));
  const atMs = validationTimeMs(time, validFromMs);
  return validFromMs <= atMs && chain.every((certificate) => atMs <= expiryOf(certificate));
};
