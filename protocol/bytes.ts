/**
 * Converts between bytes and hex, strict base64 (RFC 4648 §4) and UTF-8. Keys and envelopes must have exactly one text
 * form. The built-ins are unsuitable because browsers have no `Buffer`, and `atob` accepts whitespace and missing
 * padding.
 */
import { base64, hex } from '@scure/base';
import { IsochronError } from './errors.ts';

export { randomId, toHex } from './hex.ts';

/** Malformed hex, base64 or UTF-8. `details.field` is the field. */
export class BytesTextError extends IsochronError {
  constructor(field: string, expected: string) {
    super('BYTES_TEXT_INVALID', 400, `${field}: expected ${expected}`, { details: { field } });
  }
}

/**
 * Decodes lower-case hex. If `length` is given, the text must encode exactly that many bytes.
 * @throws BytesTextError
 */
export const fromHex = (text: string, length = text.length >> 1, field = 'hex'): Uint8Array => {
  // The library would also accept upper case.
  if (text.length !== 2 * length || /[^0-9a-f]/.test(text))
    throw new BytesTextError(field, `${length} bytes in lower-case hex`);
  return hex.decode(text);
};

/** Encodes bytes as padded base64. */
export const toBase64 = (bytes: Uint8Array): string => base64.encode(bytes);

/**
 * Decodes canonical base64: padded, without whitespace, and with all unused bits zero.
 * @throws BytesTextError
 */
export const fromBase64 = (text: string, field = 'base64'): Uint8Array => {
  try {
    return base64.decode(text);
  } catch {
    // The library's error is dropped, because it quotes the text, which may be a key.
    throw new BytesTextError(field, 'base64 with padding and without spaces');
  }
};

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** For strings up to this length, a loop is several times faster than `TextEncoder`. */
const shortStringCharsMax = 64;

export const utf8 = (text: string): Uint8Array => {
  if (text.length > shortStringCharsMax) return encoder.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < bytes.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return encoder.encode(text);
    bytes[i] = code;
  }
  return bytes;
};

/** @throws BytesTextError when the bytes are not UTF-8. */
export const fromUtf8 = (bytes: Uint8Array, field = 'text'): string => {
  try {
    return decoder.decode(bytes);
  } catch {
    throw new BytesTextError(field, 'UTF-8');
  }
};

export const concatBytes = (...parts: readonly Uint8Array[]): Uint8Array => {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = new Uint8Array(length);
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
};

/** Encodes `value` as four big-endian bytes. */
export const u32Bytes = (value: number): Uint8Array =>
  Uint8Array.of(value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff);

/** Encodes `value` as eight big-endian bytes. */
export const u64Bytes = (value: number): Uint8Array => {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(value));
  return bytes;
};

/** Prefixes each part with its length as a u16, so that different lists never encode to the same bytes. */
export const lengthPrefixed = (parts: readonly Uint8Array[]): Uint8Array => {
  const joined = new Uint8Array(parts.reduce((length, part) => length + 2 + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    joined[offset] = part.length >> 8;
    joined[offset + 1] = part.length & 0xff;
    joined.set(part, offset + 2);
    offset += 2 + part.length;
  }
  return joined;
};

// ── Ordering ──

/**
 * Compares lexicographically. The result is negative if `a` sorts first, positive if `b` does, and 0 if they are equal.
 */
export const compareBytes = (a: Uint8Array, b: Uint8Array): number => {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
};

/** Checks whether `bytes` may follow `previous` in a strictly ascending list. */
export const sortsAfter = (bytes: Uint8Array, previous: Uint8Array | undefined): boolean =>
  previous === undefined || compareBytes(previous, bytes) < 0;

// ── Bits ──

/** Packs an array of zeros and ones, most significant bit first, and pads the last byte with zeros. */
export const packBits = (bits: Uint8Array): Uint8Array => {
  const packed = new Uint8Array(Math.ceil(bits.length / 8));
  for (const [i, bit] of bits.entries()) packed[i >> 3] = (packed[i >> 3] ?? 0) | (bit << (7 - (i & 7)));
  return packed;
};

/** Unpacks the first `count` bits. Missing bits are 0. */
export const unpackBits = (packed: Uint8Array, count: number): Uint8Array =>
  Uint8Array.from({ length: count }, (_, i) => ((packed[i >> 3] ?? 0) >> (7 - (i & 7))) & 1);
