/**
 * A lazy CBOR reader (see bus/codec.ts) that decodes selected fields and skips the rest, for listings of many large
 * values.
 */

import { argumentWidth, decodeCborKeepingBigints, readArgument, skipItem } from '../bus/codec.ts';
import { utf8 } from '../protocol/bytes.ts';

// An item's first byte has its major type in the upper three bits, and additional information in the lower five.
const unsignedMajorType = 0;
const bytesMajorType = 2;
const textMajorType = 3;
const mapMajorType = 5;
const listMajorType = 4;
const additionalInfoMask = 0x1f;
/** A number or length below this limit is stored in the item's first byte. */
const inlineValueLimit = 24;
const float64Marker = 0xfb;
const floatBytes = 8;
/** Maximum length of a string that is decoded here. The full decoder is faster for longer strings. */
const shortStringBytesMax = 24;
const asciiMax = 0x7f;

const floatBuffer = new Uint8Array(floatBytes);
const floatView = new DataView(floatBuffer.buffer);

export class CborItem {
  readonly #bytes: Uint8Array;
  readonly #offset: number;

  constructor(bytes: Uint8Array, offset = 0) {
    this.#bytes = bytes;
    this.#offset = offset;
  }

  /**
   * Returns a field of a map, or undefined if this is not a map or lacks the field.
   * @param name an ASCII name, or the result of `toByteString`
   * @param suffix a suffix of the name, passed separately to avoid a concatenation
   */
  field(name: string, suffix = ''): CborItem | undefined {
    const bytes = this.#bytes;
    const length = name.length + suffix.length;
    let nextOffset = contentOffset(bytes, this.#offset);
    for (
      let remaining = this.#hasMajorType(mapMajorType) ? readLength(bytes, this.#offset) : 0;
      remaining > 0;
      remaining--
    ) {
      const nameOffset = contentOffset(bytes, nextOffset);
      const offset = nameOffset + readLength(bytes, nextOffset);
      if (
        offset - nameOffset === length &&
        matchesAt(bytes, nameOffset, name) &&
        matchesAt(bytes, nameOffset + name.length, suffix)
      )
        return new CborItem(bytes, offset);
      nextOffset = skipItem(bytes, offset);
    }
    return undefined;
  }

  /** Returns the values of all fields of a map. */
  values(): readonly CborItem[] {
    const children: CborItem[] = [];
    let nextOffset = contentOffset(this.#bytes, this.#offset);
    for (
      let remaining = this.#hasMajorType(mapMajorType) ? readLength(this.#bytes, this.#offset) : 0;
      remaining > 0;
      remaining--
    ) {
      const offset = skipItem(this.#bytes, nextOffset);
      children.push(new CborItem(this.#bytes, offset));
      nextOffset = skipItem(this.#bytes, offset);
    }
    return children;
  }

  /** Returns the items of a list. */
  items(): readonly CborItem[] {
    const children: CborItem[] = [];
    let nextOffset = contentOffset(this.#bytes, this.#offset);
    for (
      let remaining = this.#hasMajorType(listMajorType) ? readLength(this.#bytes, this.#offset) : 0;
      remaining > 0;
      remaining--
    ) {
      children.push(new CborItem(this.#bytes, nextOffset));
      nextOffset = skipItem(this.#bytes, nextOffset);
    }
    return children;
  }

  /** Returns the item embedded in a byte string, after its first `skippedBytes` bytes. */
  within(skippedBytes: number): CborItem | undefined {
    return this.#hasMajorType(bytesMajorType)
      ? new CborItem(this.#bytes, contentOffset(this.#bytes, this.#offset) + skippedBytes)
      : undefined;
  }

  /** Whether a string, a list or a map has no content. */
  get isEmpty(): boolean {
    return readLength(this.#bytes, this.#offset) === 0;
  }

  /** The bytes of this item alone. */
  get encoded(): Uint8Array {
    return this.#bytes.subarray(this.#offset, skipItem(this.#bytes, this.#offset));
  }

  decode(): unknown {
    const bytes = this.#bytes;
    const offset = this.#offset;
    // The first byte is checked instead of the value, because a small bigint is stored in eight more bytes.
    if (this.#hasMajorType(unsignedMajorType) && (bytes[offset] ?? 0) < inlineValueLimit) return bytes[offset];
    if (bytes[offset] === float64Marker) {
      for (let i = 0; i < floatBytes; i++) floatBuffer[i] = bytes[offset + 1 + i] ?? 0;
      return floatView.getFloat64(0);
    }
    return this.#decodeShortText() ?? decodeCborKeepingBigints(this.encoded);
  }

  #hasMajorType(major: number): boolean {
    return (this.#bytes[this.#offset] ?? 0) >> 5 === major;
  }

  #decodeShortText(): string | undefined {
    const bytes = this.#bytes;
    if (!this.#hasMajorType(textMajorType)) return undefined;
    const length = readLength(bytes, this.#offset);
    if (length > shortStringBytesMax) return undefined;
    const start = contentOffset(bytes, this.#offset);
    const codes = new Array<number>(length);
    for (let i = 0; i < length; i++) {
      const byte = bytes[start + i] ?? 0;
      if (byte > asciiMax) return undefined;
      codes[i] = byte;
    }
    return String.fromCharCode(...codes);
  }
}

/** Converts a name to a string of its UTF-8 bytes, which is fast to compare. */
export const toByteString = (name: string): string => String.fromCharCode(...utf8(name));

/** Returns the number of entries in a map, or the length of a text or byte string. */
const readLength = (bytes: Uint8Array, offset: number): number => {
  const info = (bytes[offset] ?? 0) & additionalInfoMask;
  return info < inlineValueLimit ? info : readArgument(bytes, offset + 1, info, argumentWidth(info, offset));
};

const contentOffset = (bytes: Uint8Array, offset: number): number =>
  offset + 1 + argumentWidth((bytes[offset] ?? 0) & additionalInfoMask, offset);

const matchesAt = (bytes: Uint8Array, offset: number, text: string): boolean => {
  for (let i = 0; i < text.length; i++) if (bytes[offset + i] !== text.charCodeAt(i)) return false;
  return true;
};
