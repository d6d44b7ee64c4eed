/** Types, errors and argument checks shared by `crypto.ts` and `cryptoReference.ts`. */

import { toHex } from './bytes.ts';
import { IsochronError, type IsochronErrorOptions } from './errors.ts';

/** Signs messages without exposing the private key. */
export interface Signer {
  /** The 32-byte Ed25519 public key. */
  readonly publicKey: Uint8Array;
  /** Returns the 64-byte Ed25519 signature of `message` (RFC 8032). */
  sign(message: Uint8Array): Uint8Array;
}

/** A signer that holds its private key in memory. */
export interface KeySigner extends Signer {
  /** Signs asynchronously, without blocking the calling thread. */
  signAside(message: Uint8Array): Promise<Uint8Array>;
}

/** Computes shared secrets without exposing the private key. */
export interface KeyAgreement {
  /** The 32-byte X25519 public key. */
  readonly publicKey: Uint8Array;
  /**
   * Returns the 32-byte secret shared with a peer's public key (RFC 7748).
   * @throws KeyAgreementError
   */
  agree(publicKey: Uint8Array): Uint8Array;
}

/** An incremental hash function. */
export interface Hasher {
  update(bytes: Uint8Array): void;
  /** Returns the digest. Call it once, after the last update. */
  digest(): Uint8Array;
}

/** An X25519 key agreement produced the all-zero secret because the peer's key has small order. */
export class KeyAgreementError extends IsochronError {
  constructor(options: IsochronErrorOptions = {}) {
    super('KEY_AGREEMENT_FAILED', 400, "the peer's X25519 key is unsafe because it is a small-order point", options);
  }
}

/** A ciphertext cannot be decrypted because the key or context is wrong, or because it was modified. */
export class DecryptionError extends IsochronError {
  constructor(options: IsochronErrorOptions = {}) {
    super(
      'DECRYPTION_FAILED',
      400,
      'cannot decrypt: the data was sealed with another key or context, or has been modified',
      options,
    );
  }
}

/** A key has the wrong length. `details.field` identifies the key. */
export class KeyLengthError extends IsochronError {
  constructor(field: string, length: number, expected: number) {
    super('KEY_LENGTH', 400, `${field}: ${length} bytes, expected ${expected}`, { details: { field } });
  }
}

/** @throws KeyLengthError */
export const assertBytes = (bytes: Uint8Array, length: number, field: string): Uint8Array => {
  if (bytes.length !== length) throw new KeyLengthError(field, bytes.length, length);
  return bytes;
};

// ── Unsafe keys ─────────────────────────────────────────────────────────────

/** Canonical y coordinates of the points of order 1, 2, 4 and 8 (RFC 8032 §5.1.2 encoding, sign bit cleared). */
const smallOrderY: ReadonlySet<string> = new Set([
  '0000000000000000000000000000000000000000000000000000000000000000',
  '0100000000000000000000000000000000000000000000000000000000000000',
  'ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f',
  '26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05',
  'c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a',
]);

/** Checks that the encoding is canonical: y < p = 2^255 − 19. */
const isCanonicalY = (y: Uint8Array): boolean => {
  if (y[31] !== 0x7f || (y[0] ?? 0) < 0xed) return true;
  return y.subarray(1, 31).some((byte) => byte !== 0xff);
};

/**
 * Rejects encodings with y ≥ p and points of small order, for which one signature is valid for many messages. It does
 * not check that the point is on the curve. OpenSSL accepts such keys but noble's strict mode does not, so both
 * implementations call this first to make Node.js and browsers agree on every signature.
 */
export const isSafeEd25519Key = (key: Uint8Array): boolean => {
  if (key.length !== 32) return false;
  // Copy the key before clearing its sign bit. `slice` is unsuitable, because on a `Buffer` it does not copy.
  const y = Uint8Array.from(key);
  y[31] = (y[31] ?? 0) & 0x7f;
  return isCanonicalY(y) && !smallOrderY.has(toHex(y));
};
