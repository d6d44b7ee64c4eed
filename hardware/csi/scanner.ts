/**
 * The format-independent part of reading a capture: buffering its bytes, splitting them into records and skipping
 * damage.
 */
import type { CaptureCounts, CsiFrame } from '../ports.ts';
import { checkPlausibility } from './consistency.ts';
import {
  type CaptureBytes,
  type CaptureRecordReader,
  damagedRecord,
  type ParsedRecord,
  readPaddingBytes,
} from './records.ts';
import type { HeaderListener } from './streamHeader.ts';

/** Maximum record size in bytes: the largest PicoScenes frame, including its samples. */
export const captureRecordBytesMax = 2 ** 24 + 1024;
const initialCapacity = 2 ** 12;

/** Buffer of unread bytes. It grows up to the longest record. */
export class ReadBuffer implements CaptureBytes {
  buffer = Buffer.alloc(initialCapacity);
  view = new DataView(this.buffer.buffer, this.buffer.byteOffset, this.buffer.length);
  offset = 0;
  end = 0;
  isAtEnd = false;

  append(chunk: Uint8Array): void {
    if (this.offset > 0) {
      this.buffer.copyWithin(0, this.offset, this.end);
      this.end -= this.offset;
      this.offset = 0;
    }
    const neededBytes = this.end + chunk.length + readPaddingBytes;
    if (neededBytes > this.buffer.length) this.#grow(Math.max(neededBytes, 2 * this.buffer.length));
    this.buffer.set(chunk, this.end);
    this.end += chunk.length;
  }

  #grow(capacity: number): void {
    const largerBuffer = Buffer.alloc(capacity);
    this.buffer.copy(largerBuffer, 0, 0, this.end);
    this.buffer = largerBuffer;
    this.view = new DataView(largerBuffer.buffer, largerBuffer.byteOffset, largerBuffer.length);
  }
}

const validateRecord = (record: ParsedRecord): ParsedRecord => {
  if (record.kind !== 'frame') return record;
  const problem = checkPlausibility(record.frame);
  return problem === undefined ? record : damagedRecord(record.bytes, problem);
};

/** Splits a byte stream into records with a format's reader, counts them, and resynchronises after damage. */
export class RecordScanner {
  readonly counts: CaptureCounts = { bytes: 0, frames: 0, others: 0, damaged: {} };
  readonly #reader: CaptureRecordReader;
  readonly #readBuffer: ReadBuffer;
  readonly #onHeader: HeaderListener | undefined;
  /** Bytes needed to read the next record. */
  #bytesNeeded = 0;
  #isOutOfSync = false;
  /**
   * Whether the scanner is inside a damaged range, which is counted only once even if several offsets in it look like
   * records.
   */
  #isInCorruptRange = false;

  /** @param readBuffer the bytes read to recognise the format */
  constructor(reader: CaptureRecordReader, readBuffer: ReadBuffer, onHeader?: HeaderListener) {
    this.#onHeader = onHeader;
    this.#reader = reader;
    this.#readBuffer = readBuffer;
    this.counts.bytes = readBuffer.end;
  }

  /**
   * Returns the frames that this chunk completes.
   * @param bytes total read so far, before any text conversion
   */
  add(chunk: Uint8Array, bytes = this.counts.bytes + chunk.length): readonly CsiFrame[] {
    this.counts.bytes = bytes;
    this.#readBuffer.append(chunk);
    return this.#read();
  }

  /** Returns the frames in the remaining bytes at the end of the capture. */
  finish(): readonly CsiFrame[] {
    this.#bytesNeeded = 0;
    this.#readBuffer.isAtEnd = true;
    return this.#read();
  }

  #read(): readonly CsiFrame[] {
    const readBuffer = this.#readBuffer;
    const frames: CsiFrame[] = [];
    while (readBuffer.offset < readBuffer.end && readBuffer.end - readBuffer.offset >= this.#bytesNeeded) {
      if (this.#isOutOfSync && !this.#resync()) break;
      const record = validateRecord(this.#reader.read(readBuffer, readBuffer.offset));
      if (record.kind === 'incomplete' && !readBuffer.isAtEnd && record.bytes <= captureRecordBytesMax) {
        this.#bytesNeeded = record.bytes;
        break;
      }
      this.#bytesNeeded = 0;
      if (record.kind === 'frame') frames.push(record.frame);
      else if (record.headerPart !== undefined && record.kind !== 'outOfSync')
        this.#onHeader?.(
          record.headerPart,
          readBuffer.buffer.subarray(readBuffer.offset, readBuffer.offset + record.bytes),
        );
      this.#countRecord(record);
    }
    return frames;
  }

  #countRecord(record: ParsedRecord): void {
    if (record.kind === 'frame') this.counts.frames++;
    else if (record.kind === 'other') this.counts.others++;
    else if (record.kind === 'damaged') this.#countCorruptRecord(record.reason);
    else if (record.kind !== 'header') {
      // There is no record here. Continue with the next byte, because good records may follow.
      if (!this.#isInCorruptRange) this.#countCorruptRecord(record.kind === 'incomplete' ? 'truncated' : record.reason);
      this.#isOutOfSync = true;
    }
    this.#isInCorruptRange = this.#isOutOfSync;
    this.#readBuffer.offset += record.kind === 'incomplete' || record.kind === 'outOfSync' ? 1 : record.bytes;
  }

  #countCorruptRecord(reason: string): void {
    this.counts.damaged[reason] = (this.counts.damaged[reason] ?? 0) + 1;
  }

  /** Moves to the next position that looks like a record. */
  #resync(): boolean {
    const readBuffer = this.#readBuffer;
    const lastOffset = readBuffer.end - this.#reader.headerBytes;
    while (readBuffer.offset <= lastOffset) {
      if (this.#reader.isRecordStart(readBuffer, readBuffer.offset)) {
        this.#isOutOfSync = false;
        return true;
      }
      readBuffer.offset++;
    }
    if (readBuffer.isAtEnd) readBuffer.offset = readBuffer.end;
    return false;
  }
}
