/**
 * Converts between bytes and hex, strict base64 (RFC 4648 §4) and UTF-8. Keys and envelopes must have exactly one text
 * form. The built-ins are unsuitable because browsers have no `Buffer`, and `atob` accepts whitespace and missing
 * padding.
 */
import { IsochronError } from './errors.ts';

/** Malformed hex, base64 or UTF-8. `details.field` is the field and `details.offset` is the first invalid character. */
export class BytesTextError extends IsochronError {
  constructor(field: string, expected: string, offset: number) {
    super('BYTES_TEXT_INVALID', 400, `${field}: expected ${expected}`, { details: { field, offset } });
  }
}

const hexByByte: readonly string[] = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Encodes bytes as lower-case hex. */
export const toHex = (bytes: Uint8Array): string => {
  let text = '';
  for (const byte of bytes) text += hexByByte[byte];
  return text;
};

/** Returns an id of 96 random bits in hex, which is unique without coordination. */
export const randomId = (random: { bytes(length: number): Uint8Array }): string => toHex(random.bytes(12));

/** Returns the value of a character code in `0`–`9` (48–57) or `a`–`f` (97–102), and −1 for any other. */
const hexDigitValue = (code: number): number => {
  if (code >= 48 && code <= 57) return code - 48;
  return code >= 97 && code <= 102 ? code - 87 : -1;
};

/**
 * Decodes lower-case hex. If `length` is given, the text must encode exactly that many bytes.
 * @throws BytesTextError
 */
export const fromHex = (text: string, length = text.length >> 1, field = 'hex'): Uint8Array => {
  const expected = `${length} bytes in lower-case hex`;
  if (text.length !== 2 * length) throw new BytesTextError(field, expected, Math.min(text.length, 2 * length));
  const bytes = new Uint8Array(length);
  for (let i = 0; i < length; i++) {
    const high = hexDigitValue(text.charCodeAt(2 * i));
    const low = hexDigitValue(text.charCodeAt(2 * i + 1));
    if (high < 0 || low < 0) throw new BytesTextError(field, expected, high < 0 ? 2 * i : 2 * i + 1);
    bytes[i] = (high << 4) | low;
  }
  return bytes;
};

const base64Alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
const base64Values = new Int8Array(128).fill(-1);
for (let i = 0; i < 64; i++) base64Values[base64Alphabet.charCodeAt(i)] = i;
/** Returns a base64 character's 6-bit value, or −1 if the character is not in the alphabet. */
const base64Value = (code: number): number => base64Values[code] ?? -1;

/** Encodes bytes as padded base64. */
export const toBase64 = (bytes: Uint8Array): string => {
  let text = '';
  for (let i = 0; i < bytes.length; i += 3) {
    const remaining = bytes.length - i;
    const word = ((bytes[i] ?? 0) << 16) | ((bytes[i + 1] ?? 0) << 8) | (bytes[i + 2] ?? 0);
    text += base64Alphabet.charAt(word >> 18) + base64Alphabet.charAt((word >> 12) & 63);
    text += remaining > 1 ? base64Alphabet.charAt((word >> 6) & 63) : '=';
    text += remaining > 2 ? base64Alphabet.charAt(word & 63) : '=';
  }
  return text;
};

/**
 * Decodes groups of four characters and stops at the first invalid group.
 * @returns the number of characters consumed
 */
const decodeBase64Groups = (text: string, digits: number, bytes: Uint8Array): number => {
  const valueAt = (i: number): number => base64Value(text.charCodeAt(i));
  let offset = 0;
  for (let i = 0; i + 4 <= digits; i += 4) {
    const word = (valueAt(i) << 18) | (valueAt(i + 1) << 12) | (valueAt(i + 2) << 6) | valueAt(i + 3);
    if (word < 0) return i;
    bytes[offset++] = word >> 16;
    bytes[offset++] = word >> 8;
    bytes[offset++] = word;
  }
  return digits - (digits % 4);
};

const countPadding = (base64: string): number => {
  if (base64.endsWith('==')) return 2;
  return base64.endsWith('=') ? 1 : 0;
};

const base64Description = 'base64 with padding and without spaces';

/**
 * Decodes canonical base64: padded, without whitespace, and with all unused bits zero.
 * @throws BytesTextError
 */
export const fromBase64 = (text: string, field = 'base64'): Uint8Array => {
  if (text.length % 4 !== 0) throw new BytesTextError(field, base64Description, text.length);
  const padding = countPadding(text);
  const digits = text.length - padding;
  const bytes = new Uint8Array((text.length / 4) * 3 - padding);
  const decodedChars = decodeBase64Groups(text, digits, bytes);
  let bits = 0;
  let accumulator = 0;
  let offset = (decodedChars / 4) * 3;
  for (let i = decodedChars; i < digits; i++) {
    const value = base64Value(text.charCodeAt(i));
    if (value < 0) throw new BytesTextError(field, base64Description, i);
    accumulator = ((accumulator << 6) | value) & 0xffff;
    bits += 6;
    if (bits >= 8) {
      bits -= 8;
      bytes[offset++] = (accumulator >> bits) & 0xff;
    }
  }
  if ((accumulator & ((1 << bits) - 1)) !== 0) throw new BytesTextError(field, base64Description, digits - 1);
  return bytes;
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
    throw new BytesTextError(field, 'UTF-8', 0);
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

// ── MAC address notation ──

/** Matches `02:00:5e:10:00:01`, `02-00-5e-10-00-01`, `0200.5e10.0001` and `02005e100001`. */
const macPattern = /^[0-9a-f]{2}(?:[:.-]?[0-9a-f]{2}){5}$/i;
const macHexDigits = 12;

/** Returns the MAC address as 12 lower-case hex digits, or undefined if the text is not a MAC address. */
export const readMac = (text: string): string | undefined => {
  const digits = text.replace(/[:.-]/g, '').toLowerCase();
  return macPattern.test(text) && digits.length === macHexDigits ? digits : undefined;
};

/** Formats 12 hex digits as `02:00:5e:10:00:01`. */
export const macWithColons = (mac: string): string => mac.replace(/(..)(?=.)/g, '$1:');

/** Returns why the address cannot be a sender's (IEEE 802 multicast, or all zeros), or undefined if it is valid. */
export const validateSenderMac = (mac: string): string | undefined => {
  if (/^0+$/.test(mac)) return 'only zeros';
  return (Number.parseInt(mac.slice(0, 2), 16) & 1) === 0 ? undefined : 'multicast';
};

/** Packs an array of zeros and ones, most significant bit first, and pads the last byte with zeros. */
export const packBits = (bits: Uint8Array): Uint8Array => {
  const packed = new Uint8Array(Math.ceil(bits.length / 8));
  for (const [i, bit] of bits.entries()) packed[i >> 3] = (packed[i >> 3] ?? 0) | (bit << (7 - (i & 7)));
  return packed;
};

/** Unpacks the first `count` bits. Missing bits are 0. */
export const unpackBits = (packed: Uint8Array, count: number): Uint8Array =>
  Uint8Array.from({ length: count }, (_, i) => ((packed[i >> 3] ?? 0) >> (7 - (i & 7))) & 1);
