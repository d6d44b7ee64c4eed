/**
 * A column of byte strings or texts outside the JavaScript heap. Consecutive rows share one buffer, called a segment.
 * Each segment is compacted on its own, so reclaiming space never pauses the process for long.
 */
import { Column, type RowValues } from './column.ts';

interface Segment {
  bytes: Buffer;
  /** Where the next value is appended. */
  end: number;
  /** The total length of the current values. The other bytes are zero. */
  liveBytes: number;
}

const segmentRowBits = 10;
const growthFactor = 1.5;
/** A segment shrinks once this fraction of it is in use. */
const shrinkFraction = 1 / 4;
const noBytes = Buffer.alloc(0);

export class ByteColumn implements RowValues {
  readonly #segments = [] as (Segment | undefined)[];
  readonly #starts = new Column(Uint32Array);
  readonly #lengths = new Column(Uint32Array);

  /** A row that was never set is empty. */
  lengthOf(row: number): number {
    return this.#lengths.get(row);
  }

  /** Returns a copy of the row's value. */
  get(row: number): Uint8Array {
    const start = this.#starts.get(row);
    return new Uint8Array(this.#bytesOf(row).subarray(start, start + this.lengthOf(row)));
  }

  /** Returns a value that was encoded with `encodeText`. */
  getText(row: number): string {
    const start = this.#starts.get(row);
    return decodeText(this.#bytesOf(row), start, start + this.lengthOf(row));
  }

  set(row: number, value: Uint8Array = noBytes): void {
    const oldLength = this.lengthOf(row);
    if (oldLength === 0 && value.length === 0) return;
    const number = row >> segmentRowBits;
    const segment = this.#segments[number] ?? { bytes: noBytes, end: 0, liveBytes: 0 };
    let start = this.#starts.get(row);
    if (oldLength > 0) segment.bytes.fill(0, start, start + oldLength);
    segment.liveBytes -= oldLength;
    if (value.length > oldLength) {
      this.#lengths.set(row, 0);
      if (segment.end + value.length > segment.bytes.length) this.#compact(segment, number, value.length);
      start = segment.end;
      segment.end += value.length;
    }
    if (value.length > 0) segment.bytes.set(value, start);
    segment.liveBytes += value.length;
    this.#starts.set(row, start);
    this.#lengths.set(row, value.length);
    this.#segments[number] = segment.liveBytes === 0 ? undefined : segment;
    if (segment.liveBytes > 0 && segment.liveBytes < segment.bytes.length * shrinkFraction)
      this.#compact(segment, number, 0);
  }

  swapRemove(row: number, lastRow: number): void {
    if (row !== lastRow) this.set(row, this.get(lastRow));
    this.set(lastRow);
    this.#starts.swapRemove(lastRow, lastRow);
    this.#lengths.swapRemove(lastRow, lastRow);
  }

  equals(row: number, value: Uint8Array): boolean {
    if (this.lengthOf(row) !== value.length) return false;
    const bytes = this.#bytesOf(row);
    const start = this.#starts.get(row);
    for (let index = value.length - 1; index >= 0; index--) if (bytes[start + index] !== value[index]) return false;
    return true;
  }

  /** Compares a row bytewise with a row of another column. The result is negative if this row sorts first. */
  compare(row: number, other: ByteColumn, otherRow: number): number {
    const bytes = this.#bytesOf(row);
    const start = this.#starts.get(row);
    const length = this.lengthOf(row);
    const otherBytes = other.#bytesOf(otherRow);
    const otherStart = other.#starts.get(otherRow);
    const otherLength = other.lengthOf(otherRow);
    for (let index = 0; index < length && index < otherLength; index++) {
      const difference = (bytes[start + index] ?? 0) - (otherBytes[otherStart + index] ?? 0);
      if (difference !== 0) return difference;
    }
    return length - otherLength;
  }

  #bytesOf(row: number): Buffer {
    return this.#segments[row >> segmentRowBits]?.bytes ?? noBytes;
  }

  /** Moves a segment's values to a new buffer, without the gaps between them and with space for `addedBytes`. */
  #compact(segment: Segment, number: number, addedBytes: number): void {
    const oldBytes = segment.bytes;
    segment.bytes = Buffer.alloc(Math.ceil((segment.liveBytes + addedBytes) * growthFactor));
    if (segment.end === segment.liveBytes) {
      oldBytes.copy(segment.bytes, 0, 0, segment.end);
      return;
    }
    segment.end = 0;
    for (let row = number << segmentRowBits; row >> segmentRowBits === number; row++) {
      const start = this.#starts.get(row);
      const length = this.lengthOf(row);
      if (length === 0) continue;
      this.#starts.set(row, segment.end);
      segment.end += oldBytes.copy(segment.bytes, segment.end, start, start + length);
    }
  }
}

const asciiLimit = 0x80;
/** A code unit outside ASCII takes this many bytes: a marker, and then its high and low byte. */
const wideUnitBytes = 3;
const wideMarker = 0xff;
let textBuffer = new Uint8Array(512);

/**
 * Encodes a text so that its bytes sort as JavaScript sorts strings, by UTF-16 code units. UTF-8 would sort emoji
 * differently. The result is valid only until the next call.
 */
export const encodeText = (text: string): Uint8Array => {
  if (textBuffer.length < text.length * wideUnitBytes) textBuffer = new Uint8Array(text.length * wideUnitBytes);
  let end = 0;
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit >= asciiLimit) {
      textBuffer[end++] = wideMarker;
      textBuffer[end++] = unit >> 8;
    }
    textBuffer[end++] = unit;
  }
  return textBuffer.subarray(0, end);
};

const decodeText = (bytes: Buffer, start: number, end: number): string => {
  const text = bytes.toString('latin1', start, end);
  if (!text.includes('\xff')) return text;
  return text.replace(/\xff../gs, (unit) => String.fromCharCode((unit.charCodeAt(1) << 8) | unit.charCodeAt(2)));
};
