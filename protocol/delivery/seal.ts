/**
 * Protects a share of a secret on its way to its holder, who is also called the client (docs/wire.md). The share is
 * sealed (encrypted) for its holder, signed by the server, and confirmed with a proof that the holder has read it. A
 * backup is one secret with its shares, and a delivery is the transfer of one share.
 *
 * Sealing is ECIES with an ephemeral secp256k1 key, HKDF-SHA256, AES-256-GCM and HMAC-SHA256. Both derived keys depend
 * on the whole context, so a sealed share opens only for its delivery, client, backup, index and time. AES-GCM is not
 * key-committing, so an HMAC is added and verified first.
 */
import { concatBytes, lengthPrefixed, u64Bytes, utf8 } from '../bytes.ts';
import { aesGcmOpen, aesGcmSeal, equalBytes, hkdfSha256, hmacSha256, sha256 } from '../crypto.ts';
import { DecryptionError } from '../cryptoTypes.ts';
import type { RandomBytes } from '../identity/identity.ts';
import type { Curve } from './curve.ts';
import { keyBytes, publicKeyBytes } from './limits.ts';

export interface ShareContext {
  readonly deliveryId: string;
  readonly clientId: string;
  readonly backupId: string;
  /** Index of the share in its backup, starting at 1. */
  readonly share: number;
  /** When the share was sealed, in Unix milliseconds. */
  readonly timestamp: number;
}

const formatVersion = 1;
const macBytes = 32;
const tagBytes = 16;
const nonceBytes = 12;

const emptyBytes = new Uint8Array();

/** Number of bytes that sealing adds to a share. */
const sealOverheadBytes: number = 1 + publicKeyBytes + tagBytes + macBytes;

const hkdfInfo = (ephemeralKey: Uint8Array, recipientKey: Uint8Array, context: ShareContext): Uint8Array =>
  lengthPrefixed([utf8('isochron/delivery/v1'), ephemeralKey, recipientKey, ...encodeContextFields(context)]);

const encodeContextFields = ({
  deliveryId,
  clientId,
  backupId,
  share,
  timestamp,
}: ShareContext): readonly Uint8Array[] => [
  ...[deliveryId, clientId, backupId].map(utf8),
  Uint8Array.of(share),
  u64Bytes(timestamp),
];

const deriveKeys = (sharedSecret: Uint8Array, info: Uint8Array) => {
  const bytes = hkdfSha256(sharedSecret, emptyBytes, info, 2 * keyBytes + nonceBytes);
  return {
    key: bytes.subarray(0, keyBytes),
    macKey: bytes.subarray(keyBytes, 2 * keyBytes),
    nonce: bytes.subarray(2 * keyBytes),
  };
};

/**
 * Seals `plaintext` for the owner of a key. The result is the version, ephemeral key, ciphertext with tag, and HMAC.
 * @throws CurveKeyError
 */
export const sealShare = (
  curve: Curve,
  recipientKey: Uint8Array,
  plaintext: Uint8Array,
  context: ShareContext,
  random: RandomBytes,
): Uint8Array => {
  // The random bytes are used without a range check, because they are an invalid key only with probability 2^-128.
  const secret = random(keyBytes);
  const ephemeralKey = curve.publicKey(secret);
  const info = hkdfInfo(ephemeralKey, recipientKey, context);
  const { key, nonce, macKey } = deriveKeys(curve.agree(secret, recipientKey), info);
  secret.fill(0);
  const body = concatBytes(Uint8Array.of(formatVersion), ephemeralKey, aesGcmSeal(key, nonce, plaintext, info));
  return concatBytes(body, hmacSha256(macKey, info, body));
};

/**
 * Decrypts a share that `sealShare` has encrypted.
 * @param recipientKey the public key for `secret`, if already known
 * @throws DecryptionError if the key or context is wrong or the share was modified; CurveKeyError for an invalid secret
 */
export const openShare = (
  curve: Curve,
  secret: Uint8Array,
  sealed: Uint8Array,
  context: ShareContext,
  recipientKey: Uint8Array = curve.publicKey(secret),
): Uint8Array => {
  if (sealed.length < sealOverheadBytes || sealed[0] !== formatVersion) throw new DecryptionError();
  const ephemeralKey = sealed.subarray(1, 1 + publicKeyBytes);
  const info = hkdfInfo(ephemeralKey, recipientKey, context);
  const { key, nonce, macKey } = deriveKeys(computeSharedSecret(curve, secret, ephemeralKey), info);
  const body = sealed.subarray(0, -macBytes);
  if (!equalBytes(hmacSha256(macKey, info, body), sealed.subarray(-macBytes))) throw new DecryptionError();
  return aesGcmOpen(key, nonce, body.subarray(1 + publicKeyBytes), info);
};

/** Performs the key agreement. An invalid ephemeral key causes a `DecryptionError`, like any other forgery. */
const computeSharedSecret = (curve: Curve, secret: Uint8Array, ephemeralKey: Uint8Array): Uint8Array => {
  try {
    return curve.agree(secret, ephemeralKey);
  } catch (cause) {
    throw new DecryptionError({ cause });
  }
};

// ── Signatures (identical over NATS, REST and gRPC) ──

const domainSeparator = (purpose: string): Uint8Array => utf8(`isochron/delivery.${purpose}/v1`);

/** The fields common to all signed requests. */
export interface SignedFields {
  readonly client_id: string;
  /** 16 random bytes in base64. */
  readonly nonce: string;
  /** When the request was signed, in Unix milliseconds. */
  readonly timestamp: number;
}

export type SignedRequestKind = 'request' | 'batch' | 'confirm' | 'status' | 'contribute';

/**
 * Returns the bytes that a client signs.
 * @param fields the request-specific fields, in the order given in docs/wire.md
 */
export const requestSigningInput = (
  cluster: string,
  kind: SignedRequestKind,
  { client_id, nonce, timestamp }: SignedFields,
  fields: readonly (string | Uint8Array)[],
): Uint8Array =>
  lengthPrefixed([
    domainSeparator(kind),
    utf8(cluster),
    utf8(client_id),
    utf8(nonce),
    u64Bytes(timestamp),
    ...fields.map((part) => (typeof part === 'string' ? utf8(part) : part)),
  ]);

/**
 * Returns the bytes that an administrator signs to approve a client's new key.
 * @param replacedKey the current key, or empty for a new client
 * @param challenge a single-use value issued by the server
 */
export const approvalSigningInput = (
  cluster: string,
  clientId: string,
  publicKey: Uint8Array,
  replacedKey: Uint8Array,
  challenge: Uint8Array,
): Uint8Array =>
  lengthPrefixed([domainSeparator('approval'), utf8(cluster), utf8(clientId), publicKey, replacedKey, challenge]);

/** Returns the bytes that the server signs for a sealed share. They include the request nonce to prevent replay. */
export const replySigningInput = (
  cluster: string,
  context: ShareContext,
  nonce: string,
  sealed: Uint8Array,
): Uint8Array =>
  lengthPrefixed([
    domainSeparator('answer'),
    utf8(cluster),
    ...encodeContextFields(context),
    utf8(nonce),
    sha256(sealed),
  ]);

/** Returns the bytes that a validator signs to certify its delivery server's key until `untilMs`. */
export const serverKeySigningInput = (cluster: string, key: Uint8Array, untilMs: number): Uint8Array =>
  lengthPrefixed([domainSeparator('key'), utf8(cluster), key, u64Bytes(untilMs)]);

/** Computes the confirmation proof, which requires the decrypted share. */
export const confirmationProof = (share: Uint8Array, deliveryId: string): Uint8Array =>
  hmacSha256(sha256(share), domainSeparator('proof'), utf8(deliveryId));
