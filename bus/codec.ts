/**
 * Encodes and decodes the payloads and headers of bus messages. Payloads are JSON or CBOR. One-way messages (`say` and
 * `tell`) may also be raw bytes in the type-length-value format (TLV).
 *
 * Without a `Content-Type`, an empty payload means `{}`, a first byte of `{` or `[` means JSON, and anything else means
 * CBOR. Such JSON is sent without the header, so common messages need no header parsing. In JSON, bytes are lower-case
 * hex, or base64 for bulk data whose schema specifies it.
 */

import type { Decoder, Encoder } from 'cbor-x';
import { concatBytes, toHex } from '../protocol/bytes.ts';
import { errorText, IsochronError } from '../protocol/errors.ts';
import { checkForRoundedInteger } from '../protocol/exactNumbers.ts';
import { loadCbor } from '../protocol/loadCbor.cjs';
import { isBytes } from '../protocol/valueTypes.ts';
import type { Format, Frame, FrameHeaders, HeaderList, Transport } from './bus.ts';
import { BadRequestError, PayloadTooLargeError } from './errors.ts';

export const contentTypeHeader = 'Content-Type';
export const contentTypes: Readonly<Record<Format, string>> = {
  json: 'application/json',
  cbor: 'application/cbor',
  tlv: 'application/vnd.isochron.tlv',
};

/** An encoded payload. `contentType` is undefined if the first byte identifies the format. */
export interface EncodedPayload {
  readonly data: string | Uint8Array;
  readonly contentType: string | undefined;
}

const emptyMessage: EncodedPayload = { data: '', contentType: undefined };
const openBraceByte = 0x7b;
const openBracketByte = 0x5b;

/**
 * Encodes a payload. A `Uint8Array` is always sent as TLV, and `undefined` becomes the empty payload. The result
 * may be a view of a shared buffer, so copy it before passing it to application code.
 * @throws `PAYLOAD_UNENCODABLE` if the format cannot represent the value, such as a cycle, a function, or a bigint in
 * JSON
 */
export const encodePayload = (payload: unknown, format: 'json' | 'cbor' = 'json'): EncodedPayload => {
  if (isBytes(payload)) return { data: payload, contentType: contentTypes.tlv };
  if (payload === undefined) return emptyMessage;
  try {
    if (format === 'cbor') return { data: encodeCborMessage(payload), contentType: contentTypes.cbor };
    const text = JSON.stringify(containsBytes(payload) ? convertBytesToHex(payload) : payload);
    if (text === undefined) throw new TypeError(`a ${typeof payload} cannot be represented in JSON`);
    const firstByte = text.charCodeAt(0);
    return {
      data: text,
      contentType: firstByte === openBraceByte || firstByte === openBracketByte ? undefined : contentTypes.json,
    };
  } catch (cause) {
    throw new IsochronError('PAYLOAD_UNENCODABLE', 400, `${format}: ${errorText(cause)}`, {
      cause,
      details: { format },
    });
  }
};

const formatByFirstByte = (firstByte: number | undefined): Format =>
  firstByte === undefined || firstByte === openBraceByte || firstByte === openBracketByte ? 'json' : 'cbor';

const formatByContentType = (contentType: string): Format => {
  const mediaType = contentType.split(';', 1)[0]?.trim().toLowerCase();
  if (mediaType === contentTypes.json) return 'json';
  if (mediaType === contentTypes.cbor) return 'cbor';
  if (mediaType === contentTypes.tlv) return 'tlv';
  throw unsupportedFormatError(contentType.slice(0, 100));
};

/** Creates the error for a `Content-Type` that is unknown, or not allowed for this kind of message. */
export const unsupportedFormatError = (contentType: string): IsochronError =>
  new IsochronError('FORMAT_UNSUPPORTED', 415, `unsupported content type ${contentType}`, { details: { contentType } });

type FramePayload = Pick<Frame, 'data' | 'text' | 'firstByte'>;

/**
 * Returns the format of a received payload.
 * @throws `FORMAT_UNSUPPORTED` for an unknown content type
 */
export const frameFormat = (frame: FramePayload, contentType: string | undefined): Format => {
  if (contentType !== undefined && contentType !== '') return formatByContentType(contentType);
  return formatByFirstByte(frame.firstByte === undefined ? frame.data[0] : frame.firstByte());
};

/**
 * Decodes a payload. TLV bytes are copied, so that they do not retain the whole network chunk.
 * @throws `PAYLOAD_MALFORMED`
 */
export const decodeFrame = (frame: FramePayload, format: Format): unknown => {
  if (format === 'tlv') return new Uint8Array(frame.data);
  if (format === 'cbor') return frame.data.length === 0 ? {} : decodeCbor(frame.data);
  const text = frame.text?.() ?? readText(frame.data);
  return text === '' ? {} : parseJson(text);
};

/**
 * Like `decodeFrame`, for a request whose numbers may be stored. CBOR needs no check, because a large integer becomes a
 * bigint.
 * @throws BadRequestError if an integer would be rounded
 */
export const decodeFrameExactly = (frame: FramePayload, format: Format): unknown => {
  if (format !== 'json') return decodeFrame(frame, format);
  const text = frame.text?.() ?? readText(frame.data);
  const value = text === '' ? {} : parseJson(text);
  const problem = checkForRoundedInteger(text);
  if (problem !== undefined) throw new BadRequestError('body', problem);
  return value;
};

const utf8 = new TextDecoder('utf-8', { fatal: true });

const readText = (data: Uint8Array): string => {
  try {
    return utf8.decode(data);
  } catch (cause) {
    throw malformedError('json', 'not UTF-8', { cause });
  }
};

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw malformedError('json', errorText(cause), { cause });
  }
};

/** Creates the error for a malformed payload. `offset` is the position of the first invalid byte, if known. */
const malformedError = (
  format: Format,
  message: string,
  { cause, offset }: { cause?: unknown; offset?: number },
): IsochronError =>
  new IsochronError('PAYLOAD_MALFORMED', 400, `${format}: ${message}`, {
    cause,
    details: offset === undefined ? { format } : { format, offset },
  });

/**
 * Returns whether a value contains a `Uint8Array`. Using a `JSON.stringify` replacer instead would be several times
 * slower.
 */
const containsBytes = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return false;
  if (isBytes(value)) return true;
  if (Array.isArray(value)) return value.some(containsBytes);
  for (const key in value) {
    if (containsBytes((value as Record<string, unknown>)[key])) return true;
  }
  return false;
};

const convertBytesToHex = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null) return value;
  if (isBytes(value)) return toHex(value);
  if (Array.isArray(value)) return value.map(convertBytesToHex);
  if ('toJSON' in value) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, convertBytesToHex(item)]));
};

// ── Headers and size ────────────────────────────────────────────────────────

/** The W3C Trace Context header. */
const traceparentHeader = 'traceparent';
const traceparentPattern = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;

/**
 * Builds the headers, omitting a malformed `traceparent`. Returns undefined if there are none, which is faster to send.
 */
export const buildHeaders = (
  contentType: string | undefined,
  traceparent: string | undefined,
): HeaderList | undefined => {
  const validTraceparent = traceparent !== undefined && traceparentPattern.test(traceparent) ? traceparent : undefined;
  if (contentType === undefined && validTraceparent === undefined) return undefined;
  const list: [string, string][] = [];
  if (contentType !== undefined) list.push([contentTypeHeader, contentType]);
  if (validTraceparent !== undefined) list.push([traceparentHeader, validTraceparent]);
  return list;
};

export const traceparentOf = (headers: FrameHeaders | undefined): string | undefined => {
  const validTraceparent = headers?.get(traceparentHeader, 'insensitive');
  return validTraceparent !== undefined && traceparentPattern.test(validTraceparent) ? validTraceparent : undefined;
};

export const contentTypeOf = (headers: FrameHeaders | undefined): string | undefined =>
  headers?.get(contentTypeHeader, 'insensitive');

const textEncoder = new TextEncoder();
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const utf8BytesPerCodeUnitMax = 3;

/**
 * Checks a message's size. To save time, the exact size is computed only if a cheap upper bound exceeds the limit.
 * @throws PayloadTooLargeError if the server would reject the message
 */
export const checkSize = (
  { maxPayload }: Pick<Transport, 'maxPayload'>,
  subject: string,
  data: string | Uint8Array,
  headers: HeaderList | undefined,
): void => {
  const isText = typeof data === 'string';
  if (headers === undefined && data.length * (isText ? utf8BytesPerCodeUnitMax : 1) <= maxPayload) return;
  const size = (isText ? textEncoder.encode(data).length : data.length) + headerBytes(headers);
  if (size > maxPayload) throw new PayloadTooLargeError(subject, size, maxPayload);
};

const headerBytes = (headers: HeaderList | undefined): number => {
  if (headers === undefined) return 0;
  const fields = headers.reduce((sum, [name, value]) => sum + `${name}: ${value}\r\n`.length, 0);
  return 'NATS/1.0\r\n\r\n'.length + fields;
};

// ── CBOR ────────────────────────────────────────────────────────────────────

/** Maximum CBOR nesting depth. It is deeper than any built-in message, but too shallow to overflow the stack. */
const depthMax = 64;

const cborOptions = { useRecords: false, mapsAsObjects: true, tagUint8Array: false, variableMapSize: true } as const;
let coders: { readonly encoder: Encoder; readonly decoder: Decoder } | undefined;

const cbor = (): NonNullable<typeof coders> => {
  coders ??= { encoder: new (loadCbor().Encoder)(cborOptions), decoder: new (loadCbor().Decoder)(cborOptions) };
  return coders;
};

/**
 * Encodes a value as CBOR. The result is copied, because cbor-x returns a view that would retain its large internal
 * buffer.
 */
export const encodeCbor = (value: unknown): Uint8Array => new Uint8Array(cbor().encoder.encode(value));

/** Larger CBOR messages are sent without being copied. */
export const copiedMessageBytesMax = 65_536;

/**
 * Like `encodeCbor`, but returns a large result as a view, which cbor-x never overwrites. A message is released once it
 * is sent, and copies of large messages cause frequent full garbage collections.
 */
const encodeCborMessage = (value: unknown): Uint8Array => {
  const encoded = cbor().encoder.encode(value);
  if (encoded.length <= copiedMessageBytesMax) return new Uint8Array(encoded);
  return new Uint8Array(encoded.buffer, encoded.byteOffset, encoded.length);
};

export const encodeCborArray = (values: readonly Uint8Array[]): Uint8Array => {
  const header = cbor().encoder.encode(values.length);
  // An array header is encoded like its length as an integer, but with major type 4.
  header[0] = (header[0] ?? 0) | 0x80;
  return concatBytes(header, ...values);
};

/**
 * Decodes the subset of CBOR (RFC 8949) that the bus uses: text map keys, no tags and no chunked strings. The bytes are
 * validated first, because cbor-x allocates whatever a header claims (2^26 items from five bytes) and turns private
 * tags into objects. Safe integers become numbers, and larger ones become bigints.
 * @throws `PAYLOAD_MALFORMED` with the offset of the first invalid byte
 */
export const decodeCbor = (bytes: Uint8Array): unknown => {
  const value = validateAndDecodeCbor(bytes, /* allowsBignums */ false);
  return has64BitIntegers ? bigintsToNumbers(value) : value;
};

/**
 * Like `decodeCbor`, but does not convert small bigints to numbers. Use it for data that Isochron encoded itself, where
 * an 8-byte integer or a bignum always represents a bigint.
 */
export const decodeCborKeepingBigints = (bytes: Uint8Array): unknown =>
  validateAndDecodeCbor(bytes, /* allowsBignums */ true);

const validateAndDecodeCbor = (bytes: Uint8Array, allowsBignums: boolean): unknown => {
  // Use a plain view, because cbor-x returns byte strings in its input's class, and a Buffer does not equal a
  // Uint8Array.
  const plainBytes = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  has64BitIntegers = false;
  firstBignumOffset = undefined;
  const end = skipItem(plainBytes, 0, 0);
  if (firstBignumOffset !== undefined && !allowsBignums)
    throw unsupportedTagError((plainBytes[firstBignumOffset] ?? 0) & 0x1f, firstBignumOffset);
  if (end !== plainBytes.length) throw invalidCborError('unexpected bytes after the value', end);
  const { decoder } = cbor();
  try {
    return decoder.decode(plainBytes);
  } catch (cause) {
    throw malformedError('cbor', errorText(cause), { cause });
  }
};

/**
 * Set by `skipItem` when it sees an 8-byte integer, which other encoders use for Unix times in milliseconds. cbor-x
 * decodes these to bigints, and its `int64AsNumber` option gives wrong results for negative values.
 */
let has64BitIntegers = false;
/** Set by `skipItem` to the offset of the first integer beyond 64 bits. */
let firstBignumOffset: number | undefined;

/** Converts bigints within the safe integer range to numbers. Objects are mutated, because they were just decoded. */
const bigintsToNumbers = (value: unknown): unknown => {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (typeof value !== 'object' || value === null || isBytes(value)) return value;
  if (Array.isArray(value)) return value.map(bigintsToNumbers);
  const map = value as Record<string, unknown>;
  for (const key in map) map[key] = bigintsToNumbers(map[key]);
  return map;
};

const invalidCborError = (message: string, offset: number): IsochronError =>
  malformedError('cbor', message, { offset });

const dateHint = ': send a date as Unix milliseconds';
const integerHint = ': integers must fit in 64 bits';
/** Error message hints for the unsupported CBOR tags (dates and bignums) that other encoders write by default. */
const tagHints: Readonly<Record<number, string>> = { 0: dateHint, 1: dateHint, 2: integerHint, 3: integerHint };

const unsupportedTagError = (tag: number, offset: number): IsochronError =>
  invalidCborError(`tag ${tag} is not supported${tagHints[tag] ?? ''}`, offset);

/** The major types of RFC 8949, section 3.1. */
const majorTypes = { negativeInteger: 1, bytes: 2, text: 3, array: 4, map: 5, tag: 6, simple: 7 } as const;
const breakByte = 0xff;
const indefiniteLength = 31;

/**
 * Validates the item at `offset` and returns the offset after it.
 * @throws `PAYLOAD_MALFORMED`
 */
export const skipItem = (bytes: Uint8Array, offset: number, depth = 0): number => {
  if (depth > depthMax) throw invalidCborError(`nested deeper than ${depthMax}`, offset);
  const initialByte = bytes[offset];
  if (initialByte === undefined) throw invalidCborError('truncated', offset);
  // The top three bits of an item's first byte are its major type, and the other five encode its value or length.
  const majorType = initialByte >> 5;
  const additionalInfo = initialByte & 0x1f;
  if (additionalInfo === indefiniteLength) return skipIndefinite(bytes, offset, majorType, depth);
  const width = argumentWidth(additionalInfo, offset);
  const nextOffset = offset + 1 + width;
  if (nextOffset > bytes.length) throw invalidCborError('truncated', offset);
  if (majorType <= majorTypes.negativeInteger) {
    if (width === 8) has64BitIntegers = true;
    return nextOffset;
  }
  if (majorType === majorTypes.simple) return nextOffset;
  const count = readArgument(bytes, offset + 1, additionalInfo, width);
  if (majorType === majorTypes.tag) {
    // Tags 2 and 3 mark a positive and a negative bignum, which is followed by its bytes.
    const isBignum =
      (additionalInfo === 2 || additionalInfo === 3) && (bytes[nextOffset] ?? 0) >> 5 === majorTypes.bytes;
    if (!isBignum) throw unsupportedTagError(count, offset);
    firstBignumOffset ??= offset;
    return skipItem(bytes, nextOffset, depth);
  }
  if (count > bytes.length - nextOffset) throw invalidCborError('declared length exceeds the remaining data', offset);
  if (majorType === majorTypes.bytes || majorType === majorTypes.text) return nextOffset + count;
  return skipItems(bytes, nextOffset, majorType, count, depth);
};

/** Returns the size of the argument that follows an initial byte: 0, 1, 2, 4 or 8 bytes. */
export const argumentWidth = (additionalInfo: number, offset: number): number => {
  // Values below 24 are stored in the initial byte itself, and 24 to 27 announce 1, 2, 4 or 8 further bytes.
  if (additionalInfo < 24) return 0;
  if (additionalInfo > 27) throw invalidCborError('reserved length encoding', offset);
  return 1 << (additionalInfo - 24);
};

export const readArgument = (bytes: Uint8Array, offset: number, additionalInfo: number, width: number): number => {
  if (width === 0) return additionalInfo;
  let value = 0;
  for (let i = 0; i < width; i++) value = value * 256 + (bytes[offset + i] ?? 0);
  return value;
};

/** Skips `count` elements of an array or entries of a map. */
const skipItems = (bytes: Uint8Array, offset: number, majorType: number, count: number, depth: number): number => {
  let nextOffset = offset;
  for (let i = 0; i < count; i++) {
    if (majorType === majorTypes.map) nextOffset = skipKey(bytes, nextOffset, depth);
    nextOffset = skipItem(bytes, nextOffset, depth + 1);
  }
  return nextOffset;
};

const skipKey = (bytes: Uint8Array, offset: number, depth: number): number => {
  const majorType = (bytes[offset] ?? 0) >> 5;
  if (offset < bytes.length && majorType !== majorTypes.text) throw invalidCborError('map keys must be text', offset);
  return skipItem(bytes, offset, depth + 1);
};

const skipIndefinite = (bytes: Uint8Array, offset: number, majorType: number, depth: number): number => {
  if (majorType === majorTypes.bytes || majorType === majorTypes.text)
    throw invalidCborError('indefinite-length strings are not supported', offset);
  if (majorType !== majorTypes.array && majorType !== majorTypes.map)
    throw invalidCborError('break code outside an indefinite-length item', offset);
  let nextOffset = offset + 1;
  while (bytes[nextOffset] !== breakByte) {
    if (majorType === majorTypes.map) nextOffset = skipKey(bytes, nextOffset, depth);
    nextOffset = skipItem(bytes, nextOffset, depth + 1);
  }
  return nextOffset + 1;
};
