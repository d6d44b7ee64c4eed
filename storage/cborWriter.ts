/**
 * A CBOR encoder (RFC 8949) for plain data, which every commit runs several times. It produces the same bytes as cbor-x,
 * and is three times as fast for a record, which consists of byte strings and objects without a prototype.
 */
import { encodeCbor } from '../bus/codec.ts';

const [negativeMajor, bytesMajor, textMajor, listMajor, mapMajor] = [0x20, 0x40, 0x60, 0x80, 0xa0];
const [falseByte, trueByte, nullByte, undefinedByte, floatByte] = [0xf4, 0xf5, 0xf6, 0xf7, 0xfb];
const itemBytesMax = 9;
const firstBytes = 16_384;
/** A larger buffer is released after use. */
const retainedBytesMax = 2_097_152;
/** Longer strings are encoded faster by native code. */
const shortMax = 64;
const asciiMax = 0x7f;
const surrogatePattern = /[\ud800-\udfff]/;

/**
 * Small results share slabs, because allocating an `ArrayBuffer` costs as much as encoding a record. A result retains its
 * whole slab, which is therefore much smaller than Node's own pool.
 */
const slabBytes = 4_096;
const sharedBytesMax = slabBytes / 4;

let buffer = Buffer.allocUnsafeSlow(firstBytes);
let at = 0;
let slab = new ArrayBuffer(slabBytes);
let slabAt = 0;

const allocate = (bytes: number): Uint8Array => {
  if (bytes > sharedBytesMax) return new Uint8Array(bytes);
  if (slabAt + bytes > slabBytes) [slab, slabAt] = [new ArrayBuffer(slabBytes), 0];
  slabAt += bytes;
  return new Uint8Array(slab, slabAt - bytes, bytes);
};

const reserve = (bytes: number): void => {
  if (at + bytes <= buffer.length) return;
  const larger = Buffer.allocUnsafeSlow(2 * (at + bytes));
  buffer.copy(larger, 0, 0, at);
  buffer = larger;
};

const writeHead = (major: number, count: number): void => {
  if (count < 24) buffer[at++] = major | count;
  else {
    const widthLog = count < 0x100 ? 0 : count < 0x10000 ? 1 : 2;
    buffer[at++] = major | (24 + widthLog);
    for (let shift = (8 << widthLog) - 8; shift >= 0; shift -= 8) buffer[at++] = count >>> shift;
  }
};

const writeRaw = (bytes: Uint8Array): void => {
  reserve(bytes.length);
  buffer.set(bytes, at);
  at += bytes.length;
};

/** Returns false, and writes nothing, if the text is not ASCII. */
const writeAscii = (text: string): boolean => {
  const start = at;
  writeHead(textMajor, text.length);
  const [target, offset] = [buffer, at];
  let bits = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    bits |= code;
    target[offset + i] = code;
  }
  at = bits > asciiMax ? start : offset + text.length;
  return bits <= asciiMax;
};

const writeText = (text: string): void => {
  reserve(itemBytesMax + shortMax);
  if (text.length < shortMax && writeAscii(text)) return;
  // A surrogate may be unpaired, and UTF-8 has no encoding for that.
  if (surrogatePattern.test(text)) writeRaw(encodeCbor(text));
  else {
    const length = Buffer.byteLength(text);
    writeHead(textMajor, length);
    reserve(length);
    at += buffer.write(text, at, length);
  }
};

const writeNumber = (value: number): void => {
  if (value >>> 0 === value) writeHead(0, value);
  else if (value < 0 && (-1 - value) >>> 0 === -1 - value && Number.isInteger(value))
    writeHead(negativeMajor, -1 - value);
  else {
    buffer[at] = floatByte;
    at = buffer.writeDoubleBE(value, at + 1);
  }
};

const write = (value: unknown): void => {
  reserve(itemBytesMax);
  if (typeof value === 'string') writeText(value);
  else if (typeof value === 'number') writeNumber(value);
  else if (typeof value === 'boolean') buffer[at++] = value ? trueByte : falseByte;
  else if (value === null || value === undefined) buffer[at++] = value === null ? nullByte : undefinedByte;
  else if (typeof value !== 'object') writeRaw(encodeCbor(value));
  else if (Array.isArray(value)) {
    writeHead(listMajor, value.length);
    for (const item of value) write(item);
  } else if (value instanceof Uint8Array) {
    writeHead(bytesMajor, value.length);
    writeRaw(value);
  } else {
    const names = Object.keys(value);
    writeHead(mapMajor, names.length);
    for (const name of names) {
      writeText(name);
      write((value as Record<string, unknown>)[name]);
    }
  }
};

/**
 * Encodes a value that has been validated as plain data. The result may be a view of a larger buffer.
 * @param headerBytes the result begins with this many bytes for the caller to fill in
 */
export const encodePlain = (value: unknown, headerBytes = 0): Uint8Array => {
  at = headerBytes;
  write(value);
  const encoded = allocate(at);
  buffer.copy(encoded, headerBytes, headerBytes, at);
  if (buffer.length > retainedBytesMax) buffer = Buffer.allocUnsafeSlow(firstBytes);
  return encoded;
};
