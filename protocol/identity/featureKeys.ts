/**
 * Derives feature keys. A device and a validator each derive them for one epoch from their link secret and their radio
 * channel bits. The channel is only a second factor: in captures from real devices it yields 0.5 to 3.2 bits of entropy
 * per window.
 *
 * The link secret is the X25519 shared secret of the two ends. Features are the bits that both ends extract from their
 * measurements of the radio channel. An epoch is a numbered interval of cluster time, and a pseudonym is the device's
 * identifier for one epoch. The symbols S, L, K, Ks and Ci are those of docs/wire.md.
 */
import { BytesTextError, concatBytes, fromBase64, lengthPrefixed, u32Bytes, utf8 } from '../bytes.ts';
import { hmacSha256, sha256 } from '../crypto.ts';

/** The derivation context. Both ends must use identical values. */
export interface KeyContext {
  /** The cluster ID. */
  readonly domain: string;
  readonly epoch: number;
  /** A fresh 16-byte nonce. */
  readonly nonce: Uint8Array;
  /** How many times this validator has already derived keys for this device in this epoch (Ci in docs/wire.md). */
  readonly counter: number;
  /** Each MAC address is 6 bytes long. */
  readonly deviceMac: Uint8Array;
  readonly validatorMac: Uint8Array;
  /** The 32-byte digest of the feature configuration under which the bits were measured. */
  readonly planDigest: Uint8Array;
}

/** Channel bits that both ends agree on, packed most significant bit first. The last byte is padded with zeros. */
export interface FeatureBits {
  /** The number of bits. */
  readonly count: number;
  /** The bits, most significant bit first. */
  readonly packed: Uint8Array;
}

/** Channel bits with the measurement that they were quantised from, if this node has it. */
export interface MeasuredBits extends FeatureBits {
  readonly vector?: ArrayLike<number> | undefined;
}

/**
 * Reads bits from a request. The padding must be zero, or the two ends would derive different keys.
 * @throws BytesTextError
 */
export const parseFeatureBits = (count: number, base64: string): FeatureBits => {
  const packed = fromBase64(base64, 'features.bits');
  const paddingBits = 8 * packed.length - count;
  const hasValidPadding =
    paddingBits >= 0 && paddingBits < 8 && ((packed.at(-1) ?? 0) & ((1 << paddingBits) - 1)) === 0;
  if (!hasValidPadding) throw new BytesTextError('features.bits', `${count} bits, padded with zeros to whole bytes`);
  return { count, packed };
};

/** The derived keys, 32 bytes each. */
export interface FeatureKeys {
  /** S: a hash of the channel bits. */
  readonly features: Uint8Array;
  /** L: a salt derived from the hash of the channel bits and from the derivation context. */
  readonly salt: Uint8Array;
  /** K: the feature key. */
  readonly featureKey: Uint8Array;
  /** Ks: the session key. */
  readonly sessionKey: Uint8Array;
  /** A check value that proves knowledge of the feature key without revealing it. */
  readonly digest: Uint8Array;
}

/**
 * Derives a device's keys.
 * @param linkSecret the 32-byte X25519 shared secret of the two ends, or a provisioned key
 */
export type DeriveKeys = (linkSecret: Uint8Array, bits: MeasuredBits, context: KeyContext) => FeatureKeys;

export const derivationVersion = 1;
const pseudonymBytes = 12;

const labels = {
  features: utf8('isochron/S'),
  salt: utf8('isochron/L'),
  featureKey: utf8('isochron/K'),
  sessionKey: utf8('isochron/Ks'),
  digest: utf8('digest'),
  pseudonym: utf8('psn'),
  proof: utf8('mat'),
} as const;
const firstBlockCounter = Uint8Array.of(1);

/**
 * The extract and expand steps of HKDF-SHA256 (RFC 5869). Keeping them separate lets two keys share one extract step.
 * This takes half the time of OpenSSL's HKDF, which matters when keys are derived for many devices at once.
 */
const hkdfExtract = (ikm: Uint8Array, salt: Uint8Array): Uint8Array => hmacSha256(salt, ikm);
const hkdfExpand = (key: Uint8Array, label: Uint8Array, encodedContext: Uint8Array): Uint8Array =>
  hmacSha256(key, label, encodedContext, firstBlockCounter);

const contextBytes = (context: KeyContext): Uint8Array =>
  lengthPrefixed([
    utf8(context.domain),
    u32Bytes(derivationVersion),
    u32Bytes(context.epoch),
    context.nonce,
    u32Bytes(context.counter),
    context.deviceMac,
    context.validatorMac,
    context.planDigest,
  ]);

/** The default key derivation (docs/wire.md). Nodes use it unless a key engine is configured. */
export const deriveFeatureKeys: DeriveKeys = (linkSecret, bits, context) => {
  const encodedContext = contextBytes(context);
  const count = Uint8Array.of(bits.count >> 8, bits.count & 0xff);
  const features = sha256(labels.features, count, bits.packed);
  const salt = hkdfExpand(hkdfExtract(features, context.nonce), labels.salt, encodedContext);
  const secret = hkdfExtract(concatBytes(linkSecret, features), salt);
  const featureKey = hkdfExpand(secret, labels.featureKey, encodedContext);
  const sessionKey = hkdfExpand(secret, labels.sessionKey, encodedContext);
  return { features, salt, featureKey, sessionKey, digest: hmacSha256(featureKey, labels.digest, encodedContext) };
};

/** Computes a device's pseudonym for an epoch: the first 12 bytes of HMAC(K, "psn" ‖ epoch ‖ Ci). */
export const pseudonymOf = (featureKey: Uint8Array, epoch: number, counter: number): Uint8Array =>
  hmacSha256(featureKey, labels.pseudonym, u32Bytes(epoch), u32Bytes(counter)).slice(0, pseudonymBytes);

/** Computes the proof that a device holds the key behind its pseudonym, for requesting an admission token. */
export const computeTokenRequestProof = (featureKey: Uint8Array, epoch: number, pseudonym: Uint8Array): Uint8Array =>
  hmacSha256(featureKey, labels.proof, u32Bytes(epoch), pseudonym);
