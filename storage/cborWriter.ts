/**
 * A CBOR encoder (RFC 8949) for plain data, which every commit runs several times. It produces the same bytes as
 * cbor-x, which cannot validate while it encodes. With cbor-x and a separate validation, a whole request to a keyed
 * actor took 37% more CPU time on SQLite and 20% more on NATS, and a job took 7% less (medians of five noisy pairs).
 *
 * Each `write…` function takes an offset in the shared buffer, and returns the offset after its item.
 *
 * An item's head is its first byte with the major type, and the count or length that follows. In strict mode
 * (`encodeIfPlain`), the encoder also checks that the value is plain data.
 */
import { encodeCbor } from '../bus/codec.ts';
import { isBytes, isPlainObject } from '../protocol/valueTypes.ts';
import { CborItem } from './cborItem.ts';
import { longLivedSlabs, type SlabAllocator } from './slabs.ts';

const negativeMajorType = 0x20;
const bytesMajorType = 0x40;
const textMajorType = 0x60;
const listMajorType = 0x80;
const mapMajorType = 0xa0;
const falseByte = 0xf4;
const trueByte = 0xf5;
const nullByte = 0xf6;
const undefinedByte = 0xf7;
const float64Marker = 0xfb;
/** A count below this limit fits into an item's first byte. Larger counts follow that byte. */
const inlineCountLimit = 24;
const headBytesMax = 9;
const initialBufferBytes = 16_384;
/** If the shared buffer has grown beyond this size, it is replaced by a small buffer after use. */
const retainedBytesMax = 2_097_152;
/** From this length on, `Buffer.write` encodes a string faster than a JavaScript loop. */
const shortTextMax = 64;
const asciiMax = 0x7f;
const loneSurrogatePattern = /[\ud800-\udfff]/u;

/**
 * The nesting limit in strict mode, which also stops cyclic values. It is lower than the store's own nesting limits.
 */
const strictDepthMax = 24;
/** Strict mode gives up beyond this size, which no store accepts. */
const strictBytesMax = 2_000_000;
/** In strict mode, a `write…` function returns this instead of an offset if its value is not plain. */
const notPlainSentinel = -1;

let buffer = Buffer.allocUnsafeSlow(initialBufferBytes);
let isStrict = false;
/**
 * Incremented by each encoding. If it changes during one, a getter has re-entered the encoder and overwritten the
 * buffer.
 */
let encodingCount = 0;

const grow = (length: number): void => {
  const grownBuffer = Buffer.allocUnsafeSlow(2 * length);
  grownBuffer.set(buffer);
  buffer = grownBuffer;
};

const reserve = (end: number): void => {
  if (end > buffer.length) grow(end);
};

const writeByte = (offset: number, byte: number): number => {
  buffer[offset] = byte;
  return offset + 1;
};

const writeHead = (offset: number, major: number, count: number): number => {
  if (count < inlineCountLimit) return writeByte(offset, major | count);
  if (count < 0x100) return writeByte(writeByte(offset, major | inlineCountLimit), count);
  if (count < 0x10000) return buffer.writeUInt16BE(count, writeByte(offset, major | (inlineCountLimit + 1)));
  return buffer.writeUInt32BE(count, writeByte(offset, major | (inlineCountLimit + 2)));
};

const writeRaw = (offset: number, bytes: Uint8Array): number => {
  reserve(offset + bytes.length);
  buffer.set(bytes, offset);
  return offset + bytes.length;
};

/** Writes a string. A short one is copied as if it were ASCII, and is written again as UTF-8 if it is not. */
const writeText = (offset: number, text: string): number => {
  const { length } = text;
  reserve(offset + headBytesMax + shortTextMax);
  if (length >= shortTextMax) return writeUtf8(offset, text);
  const start = writeHead(offset, textMajorType, length);
  const target = buffer;
  let combinedCharBits = 0;
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    combinedCharBits |= code;
    target[start + i] = code;
  }
  return combinedCharBits > asciiMax ? writeUtf8(offset, text) : start + length;
};

const writeUtf8 = (offset: number, text: string): number => {
  if (isStrict && text.length > strictBytesMax) return notPlainSentinel;
  const length = Buffer.byteLength(text);
  // UTF-8 has no encoding for a lone surrogate.
  if (length > text.length && loneSurrogatePattern.test(text))
    return isStrict ? notPlainSentinel : writeRaw(offset, encodeCbor(text));
  const start = writeHead(offset, textMajorType, length);
  reserve(start + length);
  return start + buffer.write(text, start, length, length === text.length ? 'latin1' : 'utf8');
};

const isUint32 = (value: number): boolean => value >>> 0 === value;

const writeNumber = (offset: number, value: number): number => {
  if (isUint32(value)) return isStrict && Object.is(value, -0) ? notPlainSentinel : writeHead(offset, 0, value);
  if (Number.isInteger(value) && isUint32(-1 - value)) return writeHead(offset, negativeMajorType, -1 - value);
  return buffer.writeDoubleBE(value, writeByte(offset, float64Marker));
};

const writeList = (offset: number, list: readonly unknown[], depth: number): number => {
  const { length } = list;
  let end = writeHead(offset, listMajorType, length);
  for (let index = 0; index < length && end !== notPlainSentinel; index++) end = write(end, list[index], depth);
  return end;
};

const { hasOwnProperty: hasOwnField } = Object.prototype;

/**
 * Writes an object's own fields as a map. The loop uses `for…in` with `hasOwnProperty`, a pattern that V8 optimises.
 */
const writeFields = (offset: number, fields: Readonly<Record<string, unknown>>, depth: number): number => {
  let end = offset + 1;
  let count = 0;
  for (const name in fields) {
    if (!hasOwnField.call(fields, name)) continue;
    if (isStrict && (name === '__proto__' || name === '$isochron')) return notPlainSentinel;
    end = writeText(end, name);
    if (end !== notPlainSentinel) end = write(end, fields[name], depth);
    if (end === notPlainSentinel) return notPlainSentinel;
    count++;
  }
  if (count >= inlineCountLimit) end = growMapHeader(offset, end, count);
  writeHead(offset, mapMajorType, count);
  return end;
};

/**
 * Shifts a map's encoded fields to make space for a longer header, because only one byte was reserved for the field
 * count.
 */
const growMapHeader = (offset: number, end: number, count: number): number => {
  reserve(end + headBytesMax);
  const headBytes = writeHead(end, mapMajorType, count) - end;
  buffer.copyWithin(offset + headBytes, offset + 1, end);
  return end + headBytes - 1;
};

const writeMap = (offset: number, map: ReadonlyMap<string, unknown>, depth: number): number => {
  let end = writeHead(offset, mapMajorType, map.size);
  for (const [name, value] of map) end = write(writeText(end, name), value, depth);
  return end;
};

const writeObject = (offset: number, value: object, depth: number): number => {
  if (isStrict && depth > strictDepthMax) return notPlainSentinel;
  if (Array.isArray(value)) return writeList(offset, value, depth);
  if (isBytes(value))
    return isStrict && (Buffer.isBuffer(value) || value.length > strictBytesMax)
      ? notPlainSentinel
      : writeRaw(writeHead(offset, bytesMajorType, value.length), value);
  if (isStrict) {
    if (!isPlainObject(value)) return notPlainSentinel;
  } else if (value instanceof Map) return writeMap(offset, value, depth);
  else if (value instanceof CborItem) return writeRaw(offset, value.encoded);
  return writeFields(offset, value as Record<string, unknown>, depth);
};

const write = (offset: number, value: unknown, depth: number): number => {
  if (isStrict && offset > strictBytesMax) return notPlainSentinel;
  if (typeof value === 'string') return writeText(offset, value);
  reserve(offset + headBytesMax);
  if (typeof value === 'number') return writeNumber(offset, value);
  if (typeof value === 'boolean') return writeByte(offset, value ? trueByte : falseByte);
  if (value === null) return writeByte(offset, nullByte);
  if (typeof value === 'object') return writeObject(offset, value, depth + 1);
  if (isStrict) return notPlainSentinel;
  return value === undefined ? writeByte(offset, undefinedByte) : writeRaw(offset, encodeCbor(value));
};

/** Copies the encoding out of the shared buffer, with zeros in its first `headerBytes` bytes. */
const copyOutResult = (result: Uint8Array, headerBytes: number): Uint8Array => {
  for (let i = 0; i < headerBytes; i++) buffer[i] = 0;
  buffer.copy(result, 0, 0, result.length);
  if (buffer.length > retainedBytesMax) buffer = Buffer.allocUnsafeSlow(initialBufferBytes);
  return result;
};

/**
 * Encodes a value that has been validated as plain data. A `Map` with string keys is encoded like an object, and a
 * `CborItem` is copied. The result may be a view of a larger buffer.
 * @param headerBytes the result begins with this many bytes for the caller to fill in
 */
export const encodePlain = (value: unknown, headerBytes = 0, slabs: SlabAllocator = longLivedSlabs): Uint8Array => {
  encodingCount++;
  isStrict = false;
  return copyOutResult(slabs.allocate(write(headerBytes, value, 0)), headerBytes);
};

/**
 * Validates and encodes a value in one pass. Returns undefined if any part of it needs the conversion of
 * runtime/core/state/values.ts, or cannot be stored.
 */
export const encodeIfPlain = (value: unknown, headerBytes = 0): Uint8Array | undefined => {
  const encoding = ++encodingCount;
  isStrict = true;
  const length = write(headerBytes, value, 0);
  if (length === notPlainSentinel || encoding !== encodingCount) return undefined;
  return copyOutResult(longLivedSlabs.allocate(length), headerBytes);
};
