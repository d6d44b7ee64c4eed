/**
 * A lazy CBOR reader (see bus/codec.ts) that decodes selected fields and skips the rest, for listings of many large
 * values.
 */

import { argumentWidth, decodeCborExactly, readArgument, skipItem } from '../bus/codec.ts';
import { utf8 } from '../protocol/bytes.ts';

const [numberMajor, bytesMajor, textMajor, mapMajor] = [0, 2, 3, 5];
const listMajor = 4;
const infoMask = 0x1f;
const floatByte = 0xfb;
const floatBytes = 8;
/** Maximum length of a string that is decoded here. The full decoder is faster for longer strings. */
const shortStringBytesMax = 24;
const asciiMax = 0x7f;

const scratch = new Uint8Array(floatBytes);
const scratchView = new DataView(scratch.buffer);

export class CborItem {
  readonly #bytes: Uint8Array;
  readonly #offset: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes;
    this.#offset = at;
  }

  /**
   * Returns a field of a map, or undefined if this is not a map or lacks the field.
   * @param name an ASCII name, or the result of `toByteString`
   * @param end a suffix of the name, passed separately to avoid a concatenation
   */
  field(name: string, end = ''): CborItem | undefined {
    const bytes = this.#bytes;
    const length = name.length + end.length;
    let next = contentOffset(bytes, this.#offset);
    for (let left = this.#hasMajorType(mapMajor) ? readLength(bytes, this.#offset) : 0; left > 0; left--) {
      const nameAt = contentOffset(bytes, next);
      const at = nameAt + readLength(bytes, next);
      if (at - nameAt === length && matchesAt(bytes, nameAt, name) && matchesAt(bytes, nameAt + name.length, end))
        return new CborItem(bytes, at);
      next = skipItem(bytes, at);
    }
    return undefined;
  }

  /** Returns the values of all fields of a map. */
  values(): readonly CborItem[] {
    const found: CborItem[] = [];
    let next = contentOffset(this.#bytes, this.#offset);
    for (let left = this.#hasMajorType(mapMajor) ? readLength(this.#bytes, this.#offset) : 0; left > 0; left--) {
      const at = skipItem(this.#bytes, next);
      found.push(new CborItem(this.#bytes, at));
      next = skipItem(this.#bytes, at);
    }
    return found;
  }

  /** Returns the items of a list. */
  items(): readonly CborItem[] {
    const found: CborItem[] = [];
    let next = contentOffset(this.#bytes, this.#offset);
    for (let left = this.#hasMajorType(listMajor) ? readLength(this.#bytes, this.#offset) : 0; left > 0; left--) {
      found.push(new CborItem(this.#bytes, next));
      next = skipItem(this.#bytes, next);
    }
    return found;
  }

  /** Returns the item embedded in a byte string, after its first `skipped` bytes. */
  within(skipped: number): CborItem | undefined {
    return this.#hasMajorType(bytesMajor)
      ? new CborItem(this.#bytes, contentOffset(this.#bytes, this.#offset) + skipped)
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
    const [bytes, at] = [this.#bytes, this.#offset];
    if (this.#hasMajorType(numberMajor) && readLength(bytes, at) < 24) return bytes[at];
    if (bytes[at] === floatByte) {
      for (let i = 0; i < floatBytes; i++) scratch[i] = bytes[at + 1 + i] ?? 0;
      return scratchView.getFloat64(0);
    }
    return this.#decodeShortText() ?? decodeCborExactly(this.encoded);
  }

  #hasMajorType(major: number): boolean {
    return (this.#bytes[this.#offset] ?? 0) >> 5 === major;
  }

  #decodeShortText(): string | undefined {
    const bytes = this.#bytes;
    const length = this.#hasMajorType(textMajor) ? readLength(bytes, this.#offset) : shortStringBytesMax + 1;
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
const readLength = (bytes: Uint8Array, at: number): number => {
  const info = (bytes[at] ?? 0) & infoMask;
  return info < 24 ? info : readArgument(bytes, at + 1, info, argumentWidth(info, at));
};

const contentOffset = (bytes: Uint8Array, at: number): number =>
  at + 1 + argumentWidth((bytes[at] ?? 0) & infoMask, at);

const matchesAt = (bytes: Uint8Array, at: number, text: string): boolean => {
  for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false;
  return true;
};
