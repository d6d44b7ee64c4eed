/**
 * Encrypts (seals) the data that a sync group (`share`) stores on the server, using AES-256-GCM with a key that only
 * its replicas have. A subkey is derived for each purpose (domain separation), so the server cannot substitute one
 * ciphertext for another. A blob is file content stored under its hash, and is encrypted in 128 kB parts.
 *
 * Trade-off: content is encrypted deterministically, so the server can see which parts are identical. Removing a member
 * requires a new key (server/keyring.ts).
 */
import { BytesTextError, concatBytes, fromHex, toHex, utf8 } from '../../protocol/bytes.ts';
import { aesGcmOpen, aesGcmSeal, equalBytes, hmacSha256 } from '../../protocol/crypto.ts';
import { DecryptionError } from '../../protocol/cryptoTypes.ts';
import type { RandomBytes } from '../../protocol/identity/identity.ts';
import { signedBytes } from '../../protocol/wire.ts';
import { acquirePieceBuffer, partBytes, pieceBytes } from './content.ts';

export const shareKeyBytes = 32;
const nonceBytes = 12;
const tagBytes = 16;
const macBytes = 32;
const partOverheadBytes = nonceBytes + tagBytes;
const emptyBytes = new Uint8Array();
const hexNamePattern = /^(?:[0-9a-f]{2})+$/;

export class Sealer {
  readonly #key: Uint8Array;
  readonly #share: string;
  readonly #randomBytes: RandomBytes;

  constructor(key: Uint8Array, share: string, randomBytes: RandomBytes) {
    this.#key = key;
    this.#share = share;
    this.#randomBytes = randomBytes;
  }

  /** Encrypts data and returns the nonce, ciphertext and tag, concatenated. */
  seal(purpose: string, plaintext: Uint8Array): Uint8Array {
    return this.#seal(purpose, this.#randomBytes(nonceBytes), plaintext);
  }

  /** @throws DecryptionError if the data was modified, or sealed with another key or purpose */
  open(purpose: string, sealed: Uint8Array): Uint8Array {
    if (sealed.length < nonceBytes) throw new DecryptionError();
    return aesGcmOpen(
      this.#deriveKey(purpose),
      sealed.subarray(0, nonceBytes),
      sealed.subarray(nonceBytes),
      emptyBytes,
    );
  }

  /** Returns a keyed fingerprint (HMAC) that only replicas can compute. */
  fingerprint(purpose: string, data: Uint8Array): Uint8Array {
    return hmacSha256(this.#deriveKey(purpose), data);
  }

  /** Returns the encrypted name of a blob on the server. It is deterministic, so each blob is stored once. */
  encryptName(hash: string): string {
    const bytes = fromHex(hash);
    return toHex(this.#seal('names', this.fingerprint('nonces of names', bytes).subarray(0, nonceBytes), bytes));
  }

  /** Decrypts a blob name to its content hash. Returns undefined if no replica created the name. */
  decryptName(name: string): string | undefined {
    if (!hexNamePattern.test(name)) return undefined;
    return tryDecrypt(() => toHex(this.open('names', fromHex(name))));
  }

  // ── Contents ──────────────────────────────────────────────────────────────

  /**
   * Encrypts a blob part by part, with nonces derived from the plaintext. Identical parts therefore stay identical and
   * need not be resent. The nonces and tags are appended, followed by a MAC that binds them to the content hash.
   */
  sealContent(hash: string, content: Uint8Array): Uint8Array {
    const partCount = Math.ceil(content.length / partBytes);
    const sealed = new Uint8Array(content.length + partCount * partOverheadBytes + macBytes);
    const key = this.#deriveKey('parts');
    const nonceKey = this.#deriveKey('nonces of parts');
    for (let i = 0; i < partCount; i++) {
      const part = content.subarray(i * partBytes, (i + 1) * partBytes);
      const nonce = hmacSha256(nonceKey, part).subarray(0, nonceBytes);
      const ciphertext = aesGcmSeal(key, nonce, part, emptyBytes);
      const trailerOffset = content.length + i * partOverheadBytes;
      sealed.set(ciphertext.subarray(0, part.length), i * partBytes);
      sealed.set(nonce, trailerOffset);
      sealed.set(ciphertext.subarray(part.length), trailerOffset + nonceBytes);
    }
    sealed.set(
      this.fingerprint(`content ${hash}`, sealed.subarray(content.length, -macBytes)),
      sealed.length - macBytes,
    );
    return sealed;
  }

  /** @throws DecryptionError if the data was modified or does not belong to this hash */
  openContent(hash: string, sealed: Uint8Array): Uint8Array {
    const partCount = Math.ceil((sealed.length - macBytes) / (partBytes + partOverheadBytes));
    const length = sealed.length - macBytes - partCount * partOverheadBytes;
    const trailers = sealed.subarray(Math.max(0, length), -macBytes);
    if (length < 0 || !equalBytes(this.fingerprint(`content ${hash}`, trailers), sealed.subarray(-macBytes)))
      throw new DecryptionError();
    const content = length === pieceBytes ? acquirePieceBuffer() : new Uint8Array(length);
    const key = this.#deriveKey('parts');
    for (let i = 0; i < partCount; i++) {
      const trailer = trailers.subarray(i * partOverheadBytes, (i + 1) * partOverheadBytes);
      const part = sealed.subarray(i * partBytes, Math.min(length, (i + 1) * partBytes));
      const ciphertext = concatBytes(part, trailer.subarray(nonceBytes));
      content.set(aesGcmOpen(key, trailer.subarray(0, nonceBytes), ciphertext, emptyBytes), i * partBytes);
    }
    return content;
  }

  #seal(purpose: string, nonce: Uint8Array, plaintext: Uint8Array): Uint8Array {
    return concatBytes(nonce, aesGcmSeal(this.#deriveKey(purpose), nonce, plaintext, emptyBytes));
  }

  #deriveKey(purpose: string): Uint8Array {
    return hmacSha256(this.#key, signedBytes('replication key', this.#share, utf8(purpose)));
  }
}

/** Returns undefined if the data is malformed or fails authentication. */
export const tryDecrypt = <T>(decrypt: () => T): T | undefined => {
  try {
    return decrypt();
  } catch (error) {
    if (error instanceof DecryptionError || error instanceof BytesTextError) return undefined;
    throw error;
  }
};
