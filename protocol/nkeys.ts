/**
 * Encodes NATS user nkeys (`U…` and `SU…`). An nkey is an Ed25519 key in unpadded base32, with a prefix and a
 * little-endian CRC-16/XMODEM (see `strkey.go` in nats-io/nkeys). @nats-io/nkeys is not used because it does not export
 * its codec, would add a third Ed25519 implementation and does not report why a key is invalid.
 */
import { base32nopad } from '@scure/base';
import { createSigner } from './crypto.ts';
import type { Signer } from './cryptoTypes.ts';
import { IsochronError } from './errors.ts';

/** A malformed nkey. `details.field` identifies the field. The message never contains the text, which may be a seed. */
export class NkeyError extends IsochronError {
  constructor(field: string, expected: string) {
    super('NKEY_INVALID', 400, `${field}: expected ${expected}`, { details: { field } });
  }
}

const keyBytes = 32;
const crcBytes = 2;
/** A prefix's upper five bits become the first base32 character: 20 is `U`, and 18 is `S`. */
const userPrefix = 20 << 3;
const seedPrefix = 18 << 3;
/** The two prefix bytes of a seed: 5 bits for `S`, 8 for the kind, 3 unused. */
const userSeedPrefix = [seedPrefix | (userPrefix >> 5), (userPrefix & 31) << 3] as const;

/**
 * A lookup table for CRC-16/XMODEM (polynomial 0x1021, initial value 0). Speed matters, because a membership has
 * thousands of keys.
 */
const crcTable = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
  return crc;
});

const crc16 = (bytes: Uint8Array): number => {
  let crc = 0;
  for (const byte of bytes) crc = ((crc << 8) & 0xffff) ^ (crcTable[(crc >> 8) ^ byte] ?? 0);
  return crc;
};

/** Encodes unpadded base32 (RFC 4648 §6). */
export const toBase32 = (bytes: Uint8Array): string => base32nopad.encode(bytes);

/**
 * Decodes base32. Returns undefined for an invalid character or non-zero unused bits, so each key has one text form.
 */
export const fromBase32 = (text: string): Uint8Array | undefined => {
  try {
    return base32nopad.decode(text);
  } catch {
    // The caller reports what it expected.
    return undefined;
  }
};

const encode = (prefix: readonly number[], key: Uint8Array): string => {
  const bytes = new Uint8Array(prefix.length + keyBytes + crcBytes);
  bytes.set(prefix);
  bytes.set(key, prefix.length);
  const crc = crc16(bytes.subarray(0, -crcBytes));
  bytes.set([crc & 0xff, crc >> 8], bytes.length - crcBytes);
  return toBase32(bytes);
};

const decode = (text: string, prefix: readonly number[]): Uint8Array | undefined => {
  const length = Math.ceil(((prefix.length + keyBytes + crcBytes) * 8) / 5);
  const bytes = text.length === length ? fromBase32(text) : undefined;
  if (bytes === undefined || !prefix.every((byte, i) => bytes[i] === byte)) return undefined;
  const crc = crc16(bytes.subarray(0, -crcBytes));
  if (bytes.at(-2) !== (crc & 0xff) || bytes.at(-1) !== crc >> 8) return undefined;
  return bytes.slice(prefix.length, -crcBytes);
};

const requireKeyLength = (key: Uint8Array, field: string): Uint8Array => {
  if (key.length !== keyBytes) throw new NkeyError(field, '32 bytes');
  return key;
};

/** Encodes a 32-byte Ed25519 public key as `U…`, 56 characters. @throws NkeyError */
export const encodeNkeyPublic = (publicKey: Uint8Array): string =>
  encode([userPrefix], requireKeyLength(publicKey, 'publicKey'));

/** Encodes a 32-byte Ed25519 seed as `SU…`, 58 characters. @throws NkeyError */
export const encodeNkeySeed = (seed: Uint8Array): string => encode(userSeedPrefix, requireKeyLength(seed, 'seed'));

/** Decodes `U…` to 32 bytes. @throws NkeyError naming `field` */
export const decodeNkeyPublic = (text: string, field = 'nkey'): Uint8Array => {
  const key = decode(text, [userPrefix]);
  if (key === undefined) throw new NkeyError(field, 'a public user nkey (U…, 56 characters)');
  return key;
};

/**
 * Decodes `SU…` to 32 bytes, ignoring surrounding whitespace as found in key files.
 * @throws NkeyError naming `field`
 */
export const decodeNkeySeed = (text: string, field = 'nkey seed'): Uint8Array => {
  const seed = decode(text.trim(), userSeedPrefix);
  if (seed === undefined) throw new NkeyError(field, 'a user nkey seed (SU…, 58 characters)');
  return seed;
};

export const isNkeyPublic = (text: string): boolean => decode(text, [userPrefix]) !== undefined;

/**
 * Creates a signer from a seed (`SU…`).
 * @throws NkeyError
 */
export const nkeySigner = (seed: string, field?: string): Signer => createSigner(decodeNkeySeed(seed, field));
