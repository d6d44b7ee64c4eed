/**
 * Implements the functions of `crypto.ts` with noble instead of OpenSSL, for browser builds and for the differential
 * test. It is an order of magnitude slower.
 */
import { gcm } from '@noble/ciphers/aes.js';
import { ed25519, x25519 } from '@noble/curves/ed25519.js';
import { hkdf } from '@noble/hashes/hkdf.js';
import { hmac } from '@noble/hashes/hmac.js';
import { scrypt as nobleScrypt } from '@noble/hashes/scrypt.js';
import { sha256 as nobleSha256, sha512 } from '@noble/hashes/sha2.js';
import { concatBytes, toHex, utf8 } from './bytes.ts';
import {
  assertBytes,
  DecryptionError,
  type Hasher,
  isSafeEd25519Key,
  type KeyAgreement,
  KeyAgreementError,
  type KeySigner,
} from './cryptoTypes.ts';

export const sha256 = (...parts: readonly Uint8Array[]): Uint8Array => nobleSha256(concatBytes(...parts));

export const sha256Hex = (text: string): string => toHex(nobleSha256(utf8(text)));

export const matchesSha256 = (bytes: Uint8Array, expected: Uint8Array, offset = 0): boolean =>
  nobleSha256(bytes).every((byte, index) => expected[offset + index] === byte);

export const createSha512 = (): Hasher => {
  const hash = sha512.create();
  return { update: (bytes) => void hash.update(bytes), digest: () => hash.digest() };
};

export const hmacSha256 = (key: Uint8Array, ...parts: readonly Uint8Array[]): Uint8Array =>
  hmac(nobleSha256, key, concatBytes(...parts));

export const hkdfSha256 = (ikm: Uint8Array, salt: Uint8Array, info: Uint8Array, length: number): Uint8Array => {
  if (length > 255 * 32) throw new RangeError(`HKDF-SHA256 can derive at most ${255 * 32} bytes, not ${length}`);
  return hkdf(nobleSha256, ikm, salt, info, length);
};

export const scrypt = (secret: Uint8Array, salt: Uint8Array, cost: number, length: number): Uint8Array =>
  nobleScrypt(secret, salt, { N: cost, r: 8, p: 1, dkLen: length });

export const aesGcmSeal = (key: Uint8Array, nonce: Uint8Array, text: Uint8Array, aad: Uint8Array): Uint8Array =>
  gcm(checkGcmKey(key), assertBytes(nonce, 12, 'nonce'), aad).encrypt(text);

export const aesGcmOpen = (key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, aad: Uint8Array): Uint8Array => {
  const cipher = gcm(checkGcmKey(key), assertBytes(nonce, 12, 'nonce'), aad);
  try {
    return cipher.decrypt(sealed);
  } catch (cause) {
    throw new DecryptionError({ cause });
  }
};

const checkGcmKey = (key: Uint8Array): Uint8Array => (key.length === 16 ? key : assertBytes(key, 32, 'key'));

export const ed25519Public = (seed: Uint8Array): Uint8Array => ed25519.getPublicKey(assertBytes(seed, 32, 'seed'));

export const createSigner = (seed: Uint8Array): KeySigner => {
  const keyCopy = Uint8Array.from(assertBytes(seed, 32, 'seed'));
  const sign = (message: Uint8Array): Uint8Array => ed25519.sign(message, keyCopy);
  return { publicKey: ed25519Public(keyCopy), sign, signAside: async (message) => sign(message) };
};

export const ed25519Sign = (seed: Uint8Array, message: Uint8Array): Uint8Array => createSigner(seed).sign(message);

export const ed25519Verify = (publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean => {
  if (signature.length !== 64 || !isSafeEd25519Key(publicKey)) return false;
  return (
    ed25519.verify(signature, message, publicKey, { zip215: false }) &&
    satisfiesCofactorlessEquation(publicKey, message, signature)
  );
};

/**
 * noble checks [8][S]B = [8]R + [8][k]A, whereas OpenSSL compares R with [S]B − [k]A byte for byte. RFC 8032 §5.1.7
 * allows both. A signer can craft signatures that only the first check accepts, so the second is applied as well.
 */
const satisfiesCofactorlessEquation = (publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean => {
  const { Point } = ed25519;
  const order = Point.Fn.ORDER;
  const r = signature.subarray(0, 32);
  const k = decodeLittleEndian(sha512(concatBytes(r, publicKey, message))) % order;
  const s = decodeLittleEndian(signature.subarray(32)) % order;
  const expected = Point.BASE.multiplyUnsafe(s).subtract(Point.fromBytes(publicKey).multiplyUnsafe(k));
  return equalBytes(expected.toBytes(), r);
};

const decodeLittleEndian = (bytes: Uint8Array): bigint =>
  bytes.reduceRight((value, byte) => (value << 8n) | BigInt(byte), 0n);

export const x25519Public = (secret: Uint8Array): Uint8Array => x25519.getPublicKey(assertBytes(secret, 32, 'secret'));

export const x25519Agree = (secret: Uint8Array, publicKey: Uint8Array): Uint8Array => {
  assertBytes(secret, 32, 'secret');
  assertBytes(publicKey, 32, 'publicKey');
  try {
    return x25519.getSharedSecret(secret, publicKey);
  } catch (cause) {
    throw new KeyAgreementError({ cause });
  }
};

export const createKeyAgreement = (secret: Uint8Array): KeyAgreement => {
  const keyCopy = Uint8Array.from(assertBytes(secret, 32, 'secret'));
  return { publicKey: x25519Public(keyCopy), agree: (publicKey) => x25519Agree(keyCopy, publicKey) };
};

export const equalBytes = (a: Uint8Array, b: Uint8Array): boolean => {
  if (a.length !== b.length) return false;
  let difference = 0;
  for (let i = 0; i < a.length; i++) difference |= (a[i] ?? 0) ^ (b[i] ?? 0);
  return difference === 0;
};
