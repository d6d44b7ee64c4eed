/**
 * The format of store entries, on disk and in memory: a big-endian CRC-32 of the key, a zero byte and the value,
 * followed by the value in CBOR (RFC 8949). Because the checksum covers the key, it also detects a value under the
 * wrong key. It protects against corruption, not against an attacker who can write the file.
 */
import { crc32 } from 'node:zlib';
import type { Decoder } from 'cbor-x';
import { loadCbor } from '../protocol/loadCbor.cjs';
import { encodeIfPlain, encodePlain } from './cborWriter.ts';
import { StoreError } from './errors.ts';
import { longLivedSlabs, type SlabAllocator } from './slabs.ts';
import { checkValue, invalidValueError } from './storableValue.ts';
import type { StoreValue } from './store.ts';

/** Maximum size of an encoded value. The store is meant for small state, not for bulk data. */
export const valueBytesMax = 1_048_576;

/** The size of the checksum that precedes the value. */
export const checksumBytes = 4;

/** Keys are printable ASCII without spaces, so they sort the same everywhere and are safe to log. */
const keyPattern = /^[\x21-\x7e]{1,200}$/;

/** Called each time a corrupt entry is read. */
export type CorruptionHandler = (key: string, reason: string) => void;

let decoder: Decoder | undefined;

/** @throws StoreError `STORE_INVALID` unless `key` is 1 to 200 printable ASCII characters without spaces */
export const checkKey = (file: string, key: string): void => {
  if (typeof key !== 'string' || !keyPattern.test(key)) {
    throw new StoreError(
      'STORE_INVALID',
      file,
      `key ${JSON.stringify(key)} is not 1 to 200 printable ASCII characters`,
    );
  }
};

/** Returns the CRC-32 of the concatenated parts. */
export const crcOf = (...parts: readonly Uint8Array[]): number => parts.reduce((crc, part) => crc32(part, crc), 0);

/** The lookup table of CRC-32, without its initial and final inversion. */
const crcTable = Int32Array.from({ length: 256 }, (_, byte) => ~crc32(Uint8Array.of(byte), 0xffffffff));

/**
 * Returns the CRC-32 of an ASCII key and a zero byte. For so few bytes, a native call would cost more than this loop.
 */
const keyChecksum = (key: string): number => {
  let crc = -1;
  for (let i = 0; i <= key.length; i++) {
    const byte = i < key.length ? key.charCodeAt(i) : 0;
    crc = (crcTable[(crc ^ byte) & 0xff] ?? 0) ^ (crc >>> 8);
  }
  return ~crc >>> 0;
};

const checksum = (key: string, body: Uint8Array): number => crc32(body, keyChecksum(key));

/**
 * Validates a key and a value, and encodes them as an entry.
 * @param file the store's name in error messages
 * @throws StoreError `STORE_INVALID` for a value that the store cannot hold
 */
export const encodeEntry = (
  file: string,
  key: string,
  value: StoreValue,
  bytesMax = valueBytesMax,
  slabs: SlabAllocator = longLivedSlabs,
): Uint8Array => {
  checkKey(file, key);
  return encodeValidEntry(file, key, checkValue(file, key, value), bytesMax, slabs);
};

/**
 * Like `encodeEntry`, for a key and a value that have already been validated.
 * @throws StoreError `STORE_INVALID` if the value is too large
 */
export const encodeValidEntry = (
  file: string,
  key: string,
  value: StoreValue,
  bytesMax: number,
  slabs: SlabAllocator = longLivedSlabs,
): Uint8Array => {
  const entry = encodePlain(value, checksumBytes, slabs);
  const bytes = entry.length - checksumBytes;
  if (bytes > bytesMax) {
    throw invalidValueError(file, key, `${bytes} bytes exceed the ${bytesMax} a value may have`, {
      bytes,
      limit: bytesMax,
    });
  }
  return withChecksum(key, entry);
};

/**
 * Like `encodeEntry` for a valid key, but returns undefined if the value is too large or `encodeIfPlain` refuses it.
 */
export const encodeEntryIfPlain = (key: string, value: unknown, bytesMax: number): Uint8Array | undefined => {
  const entry = encodeIfPlain(value, checksumBytes);
  return entry === undefined || entry.length - checksumBytes > bytesMax ? undefined : withChecksum(key, entry);
};

/** Creates the entry for a value that is already encoded as CBOR. */
export const entryFromCbor = (key: string, body: Uint8Array): Uint8Array => {
  const entry = new Uint8Array(checksumBytes + body.length);
  entry.set(body, checksumBytes);
  return withChecksum(key, entry);
};

/** Writes the checksum into the bytes reserved for it at the start of an entry. */
const withChecksum = (key: string, entry: Uint8Array): Uint8Array => {
  const crc = checksum(key, entry.subarray(checksumBytes));
  for (let i = 0; i < checksumBytes; i++) entry[i] = crc >>> (8 * (checksumBytes - 1 - i));
  return entry;
};

/**
 * Decodes an entry into a value that shares no memory with it. For a corrupt entry, calls `onDamage` and returns
 * undefined.
 */
export const decodeEntry = (key: string, entry: Uint8Array, onDamage: CorruptionHandler): StoreValue | undefined =>
  decodeEntryInPlace(key, new Uint8Array(entry), onDamage);

/** Like `decodeEntry`, but without copying: byte strings in the result are views of `entry`. */
export const decodeEntryInPlace = (
  key: string,
  entry: Uint8Array,
  onDamage: CorruptionHandler,
): StoreValue | undefined => {
  const reason = findCorruption(key, entry);
  decoder ??= new (loadCbor().Decoder)({ useRecords: false, mapsAsObjects: true });
  if (reason === undefined) return decoder.decode(entry.subarray(checksumBytes));
  onDamage(key, reason);
  return undefined;
};

const findCorruption = (key: string, entry: Uint8Array): string | undefined => {
  if (entry.length <= checksumBytes) return `only ${entry.length} bytes`;
  const storedChecksum = new DataView(entry.buffer, entry.byteOffset).getUint32(0);
  return storedChecksum === checksum(key, entry.subarray(checksumBytes)) ? undefined : 'the checksum does not match';
};

export const isEntryIntact = (key: string, entry: Uint8Array): boolean => findCorruption(key, entry) === undefined;
