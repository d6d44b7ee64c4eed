/**
 * Cryptographic primitives backed by Node's OpenSSL. `cryptoReference.ts` implements the same functions with noble, for
 * browsers and for the differential test. Both must return the same result for every input.
 *
 * Ed25519 verification is strict RFC 8032: encodings must be canonical, S < L, small-order public keys are rejected,
 * and the cofactorless equation is used.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hash,
  type KeyObject,
  scryptSync,
  sign,
  timingSafeEqual,
  verify,
} from 'node:crypto';
import {
  assertBytes,
  DecryptionError,
  type Hasher,
  isSafeEd25519Key,
  type KeyAgreement,
  KeyAgreementError,
  type KeySigner,
} from './cryptoTypes.ts';

type NodeCurve = 'Ed25519' | 'X25519';

/** Builds the PKCS #8 prefix for a raw 32-byte key (RFC 8410). */
const pkcs8Prefix = (oid: string) => Buffer.from(`302e020100300506032b65${oid}04220420`, 'hex');
const pkcs8Prefixes = { Ed25519: pkcs8Prefix('70'), X25519: pkcs8Prefix('6e') } as const;

/**
 * Capacity of the parsed-key cache, enough for four clusters of 1,000 members. Parsing takes 15 µs, verifying 60 µs.
 */
const publicKeyCacheMax = 4096;
/**
 * Parsed public keys, by their raw bytes. An unsafe key maps to `undefined`, so that all its signatures are rejected.
 */
const publicKeyCache = new Map<string, KeyObject | undefined>();

const toUint8Array = (bytes: Buffer): Uint8Array => new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);

const base64Url = ({ buffer, byteOffset, length }: Uint8Array): string =>
  Buffer.from(buffer, byteOffset, length).toString('base64url');

/** Imports a JWK (RFC 8037), because importing DER takes ten times as long. */
const publicKeyObject = (curve: NodeCurve, key: Uint8Array): KeyObject =>
  createPublicKey({ key: { kty: 'OKP', crv: curve, x: base64Url(key) }, format: 'jwk' });

const privateKeyFromJwk = (curve: NodeCurve, key: Uint8Array): KeyObject =>
  createPrivateKey({ key: { kty: 'OKP', crv: curve, x: '', d: base64Url(key) }, format: 'jwk' });

const privateKeyFromDer = (curve: NodeCurve, key: Uint8Array): KeyObject => {
  const der = Buffer.concat([pkcs8Prefixes[curve], key]);
  const keyObject = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' });
  der.fill(0);
  return keyObject;
};

/**
 * Whether a private JWK can be imported without its public part, as it can up to Node.js 25. That is ten times faster
 * than importing DER.
 */
const supportsPrivateOnlyJwk = ((): boolean => {
  try {
    return privateKeyFromJwk('X25519', new Uint8Array(32).fill(1)).type === 'private';
  } catch {
    return false;
  }
})();
const privateKeyObject = supportsPrivateOnlyJwk ? privateKeyFromJwk : privateKeyFromDer;

const rawPublicKey = (privateKey: KeyObject): Uint8Array =>
  new Uint8Array(Buffer.from(createPublicKey(privateKey).export({ format: 'jwk' }).x ?? '', 'base64url'));

const blockBytes = 64;
const digestBytes = 32;
/** Messages up to this length are hashed in one call, which takes half the time of a hash object and allocates less. */
const shortMessageBytesMax = 448;
const messageScratch = new Uint8Array(blockBytes + shortMessageBytesMax);
const outerHashScratch = new Uint8Array(blockBytes + digestBytes);

/** Concatenates the parts into `messageScratch` and returns the end offset. */
const concatIntoScratch = (parts: readonly Uint8Array[], startOffset: number): number => {
  let end = startOffset;
  for (const part of parts) {
    messageScratch.set(part, end);
    end += part.length;
  }
  return end;
};

/**
 * Writes a SHA-256 digest into `target`. For short results, a string is cheaper for Node.js to return than a Buffer.
 */
const digestInto = (target: Uint8Array, offset: number, bytes: Uint8Array): void => {
  const digest = hash('sha256', bytes, 'binary');
  for (let i = 0; i < digestBytes; i++) target[offset + i] = digest.charCodeAt(i);
};

/**
 * Checks whether the SHA-256 digest of `bytes` appears in `expected` at an offset, without allocating an array. The
 * comparison does not run in constant time, so use it only for public data.
 */
export const matchesSha256 = (bytes: Uint8Array, expected: Uint8Array, offset = 0): boolean => {
  const digest = hash('sha256', bytes, 'binary');
  for (let i = 0; i < digestBytes; i++) if (expected[offset + i] !== digest.charCodeAt(i)) return false;
  return true;
};

const totalLength = (parts: readonly Uint8Array[]): number => {
  let length = 0;
  for (const part of parts) length += part.length;
  return length;
};

/** Computes the SHA-256 digest of a string's UTF-8 bytes, in hex. */
export const sha256Hex = (text: string): string => hash('sha256', text, 'hex');

/** Computes the SHA-256 digest of the concatenated parts. */
export const sha256 = (...parts: readonly Uint8Array[]): Uint8Array => {
  const [firstPart] = parts;
  if (firstPart !== undefined && parts.length === 1) {
    const digest = new Uint8Array(digestBytes);
    digestInto(digest, 0, firstPart);
    return digest;
  }
  if (totalLength(parts) <= shortMessageBytesMax) {
    const digest = new Uint8Array(digestBytes);
    digestInto(digest, 0, messageScratch.subarray(0, concatIntoScratch(parts, 0)));
    return digest;
  }
  const hasher = createHash('sha256');
  for (const part of parts) hasher.update(part);
  return toUint8Array(hasher.digest());
};

/** Computes HMAC (RFC 2104) for a key no longer than one block. */
const shortHmac = (key: Uint8Array, parts: readonly Uint8Array[]): Uint8Array => {
  for (let i = 0; i < blockBytes; i++) {
    const byte = key[i] ?? 0;
    // 0x36 and 0x5c are the inner and outer pads of RFC 2104.
    messageScratch[i] = byte ^ 0x36;
    outerHashScratch[i] = byte ^ 0x5c;
  }
  digestInto(outerHashScratch, blockBytes, messageScratch.subarray(0, concatIntoScratch(parts, blockBytes)));
  const tag = new Uint8Array(digestBytes);
  digestInto(tag, 0, outerHashScratch);
  return tag;
};

/** Creates an incremental SHA-512 hasher, for example for large files. */
export const createSha512 = (): Hasher => {
  const hash = createHash('sha512');
  return { update: (bytes) => void hash.update(bytes), digest: () => toUint8Array(hash.digest()) };
};

/** Computes the HMAC-SHA256 (RFC 2104) of the concatenated parts. */
export const hmacSha256 = (key: Uint8Array, ...parts: readonly Uint8Array[]): Uint8Array => {
  if (key.length <= blockBytes && totalLength(parts) <= shortMessageBytesMax) return shortHmac(key, parts);
  const hmac = createHmac('sha256', key);
  for (const part of parts) hmac.update(part);
  return toUint8Array(hmac.digest());
};

/**
 * Computes HKDF-SHA256 (RFC 5869). Node's built-in version is five times slower.
 * @throws RangeError if `length` exceeds 255 · 32 bytes
 */
export const hkdfSha256 = (ikm: Uint8Array, salt: Uint8Array, info: Uint8Array, length: number): Uint8Array => {
  if (length > 255 * digestBytes)
    throw new RangeError(`HKDF can derive at most ${255 * digestBytes} bytes, not ${length}`);
  const key = hmacSha256(salt, ikm);
  const bytes = new Uint8Array(length);
  let block: Uint8Array = new Uint8Array();
  for (let offset = 0; offset < length; offset += digestBytes) {
    block = hmacSha256(key, block, info, Uint8Array.of(offset / digestBytes + 1));
    bytes.set(block.subarray(0, length - offset), offset);
  }
  return bytes;
};

/** Computes scrypt (RFC 7914) with r = 8 and p = 1. `cost` must be a power of two, and memory use is `cost` KiB. */
export const scrypt = (secret: Uint8Array, salt: Uint8Array, cost: number, length: number): Uint8Array =>
  toUint8Array(scryptSync(secret, salt, length, { N: cost, r: 8, p: 1, maxmem: 2_048 * cost }));

const tagBytes = 16;

const gcmCipherName = (key: Uint8Array): 'aes-128-gcm' | 'aes-256-gcm' =>
  key.length === 16 ? 'aes-128-gcm' : assertBytes(key, 32, 'key') && 'aes-256-gcm';

/**
 * Encrypts with AES-GCM (NIST SP 800-38D) and returns the ciphertext followed by a 16-byte tag. `key` is 16 or 32 bytes
 * long. `nonce` is 12 bytes long and must never be reused with the same key.
 */
export const aesGcmSeal = (key: Uint8Array, nonce: Uint8Array, text: Uint8Array, aad: Uint8Array): Uint8Array => {
  const cipher = createCipheriv(gcmCipherName(key), key, assertBytes(nonce, 12, 'nonce'));
  cipher.setAAD(aad);
  const sealed = new Uint8Array(text.length + tagBytes);
  sealed.set(cipher.update(text));
  cipher.final();
  sealed.set(cipher.getAuthTag(), text.length);
  return sealed;
};

/** Decrypts the result of `aesGcmSeal`. @throws DecryptionError */
export const aesGcmOpen = (key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, aad: Uint8Array): Uint8Array => {
  if (sealed.length < tagBytes) throw new DecryptionError();
  const decipher = createDecipheriv(gcmCipherName(key), key, assertBytes(nonce, 12, 'nonce'), {
    authTagLength: tagBytes,
  });
  decipher.setAAD(aad);
  decipher.setAuthTag(sealed.subarray(-tagBytes));
  const plaintext = decipher.update(sealed.subarray(0, -tagBytes));
  try {
    decipher.final();
  } catch (cause) {
    plaintext.fill(0);
    throw new DecryptionError({ cause });
  }
  return toUint8Array(plaintext);
};

/** Derives the public key from a 32-byte seed (RFC 8032 §5.1.5). */
export const ed25519Public = (seed: Uint8Array): Uint8Array =>
  rawPublicKey(privateKeyObject('Ed25519', assertBytes(seed, 32, 'seed')));

/** Creates a signer that parses the key only once. */
export const createSigner = (seed: Uint8Array): KeySigner => {
  const key = privateKeyObject('Ed25519', assertBytes(seed, 32, 'seed'));
  return {
    publicKey: rawPublicKey(key),
    sign: (message) => toUint8Array(sign(null, message, key)),
    signAside: (message) =>
      new Promise((resolve, reject) =>
        sign(null, message, key, (error, signature) =>
          error === null ? resolve(toUint8Array(signature)) : reject(error),
        ),
      ),
  };
};

/** Signs one message. Use `createSigner` to sign several. */
export const ed25519Sign = (seed: Uint8Array, message: Uint8Array): Uint8Array => createSigner(seed).sign(message);

const getVerifyingKey = (publicKey: Uint8Array): KeyObject | undefined => {
  const text = Buffer.from(publicKey.buffer, publicKey.byteOffset, publicKey.length).toString('latin1');
  const cached = publicKeyCache.get(text);
  if (cached !== undefined || publicKeyCache.has(text)) return cached;
  const keyObject = isSafeEd25519Key(publicKey) ? publicKeyObject('Ed25519', publicKey) : undefined;
  if (publicKeyCache.size >= publicKeyCacheMax) publicKeyCache.delete(publicKeyCache.keys().next().value ?? '');
  publicKeyCache.set(text, keyObject);
  return keyObject;
};

/** Verifies a signature. Returns false for a malformed key or signature instead of throwing. */
export const ed25519Verify = (publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean => {
  if (publicKey.length !== 32 || signature.length !== 64) return false;
  const key = getVerifyingKey(publicKey);
  return key !== undefined && verify(null, message, key, signature);
};

/** Derives the public key from a 32-byte X25519 secret (RFC 7748 §6.1). */
export const x25519Public = (secret: Uint8Array): Uint8Array =>
  rawPublicKey(privateKeyObject('X25519', assertBytes(secret, 32, 'secret')));

/** Creates a reusable key agreement, because parsing the key takes longer than the agreement itself. */
export const createKeyAgreement = (secret: Uint8Array): KeyAgreement => {
  const privateKey = privateKeyObject('X25519', assertBytes(secret, 32, 'secret'));
  return {
    publicKey: rawPublicKey(privateKey),
    agree: (publicKey) => {
      const peer = publicKeyObject('X25519', assertBytes(publicKey, 32, 'publicKey'));
      try {
        return toUint8Array(diffieHellman({ privateKey, publicKey: peer }));
      } catch (cause) {
        throw new KeyAgreementError({ cause });
      }
    },
  };
};

/**
 * Computes the 32-byte X25519 shared secret. Use `createKeyAgreement` for several peers.
 * @throws KeyAgreementError if the peer's point has small order, which would make the secret public (RFC 7748 §6.1)
 */
export const x25519Agree = (secret: Uint8Array, publicKey: Uint8Array): Uint8Array =>
  createKeyAgreement(secret).agree(publicKey);

/** Compares in constant time, but returns early if the lengths differ. */
export const equalBytes = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && timingSafeEqual(a, b);
