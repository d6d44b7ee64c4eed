import type { CaptureCounts, CsiFrame } from '../ports.ts';
import { findImplausibility } from './consistency.ts';
import {
  type CaptureBytes,
  type CaptureRecordReader,
  damagedRecord,
  type ParsedRecord,
  slackBytes,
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
    const neededBytes = this.end + chunk.length + slackBytes;
    if (neededBytes > this.buffer.length) this.#grow(Math.max(neededBytes, 2 * this.buffer.length));
    this.buffer.set(chunk, this.end);
    this.end += chunk.length;
  }

  #grow(capacity: number): void {
    const larger = Buffer.alloc(capacity);
    this.buffer.copy(larger, 0, 0, this.end);
    this.buffer = larger;
    this.view = new DataView(larger.buffer, larger.byteOffset, larger.length);
  }
}

const validateRecord = (record: ParsedRecord): ParsedRecord => {
  if (record.kind !== 'frame') return record;
  const problem = findImplausibility(record.frame);
  return problem === undefined ? record : damagedRecord(record.bytes, problem);
};

/** Splits a byte stream into records with a format's reader, counts them, and resynchronises after damage. */
export class RecordScanner {
  readonly counts: CaptureCounts = { bytes: 0, frames: 0, others: 0, damaged: {} };
  readonly #reader: CaptureRecordReader;
  readonly #pending: ReadBuffer;
  readonly #onHeader: HeaderListener | undefined;
  /** Bytes needed to read the next record. */
  #bytesNeeded = 0;
  #isOutOfSync = false;
  /** A damaged range is counted once, even if several positions in it look like records. */
  #isInGap = false;

  /** @param pending the bytes read to recognise the format */
  constructor(reader: CaptureRecordReader, pending: ReadBuffer, onHeader?: HeaderListener) {
    this.#onHeader = onHeader;
    this.#reader = reader;
    this.#pending = pending;
    this.counts.bytes = pending.end;
  }

  /**
   * Returns the frames that this chunk completes.
   * @param bytes total read so far, before any text conversion
   */
  add(chunk: Uint8Array, bytes = this.counts.bytes + chunk.length): readonly CsiFrame[] {
    this.counts.bytes = bytes;
    this.#pending.append(chunk);
    return this.#read();
  }

  /** Returns the frames in the remaining bytes at the end of the capture. */
  finish(): readonly CsiFrame[] {
    this.#bytesNeeded = 0;
    this.#pending.isAtEnd = true;
    return this.#read();
  }

  #read(): readonly CsiFrame[] {
    const pending = this.#pending;
    const frames: CsiFrame[] = [];
    while (pending.offset < pending.end && pending.end - pending.offset >= this.#bytesNeeded) {
      if (this.#isOutOfSync && !this.#resync()) break;
      const record = validateRecord(this.#reader.read(pending, pending.offset));
      if (record.kind === 'more' && !pending.isAtEnd && record.bytes <= captureRecordBytesMax) {
        this.#bytesNeeded = record.bytes;
        break;
      }
      this.#bytesNeeded = 0;
      if (record.kind === 'frame') frames.push(record.frame);
      else if (record.headerPart !== undefined && record.kind !== 'lost')
        this.#onHeader?.(record.headerPart, pending.buffer.subarray(pending.offset, pending.offset + record.bytes));
      this.#countRecord(record);
    }
    return frames;
  }

  #countRecord(record: ParsedRecord): void {
    if (record.kind === 'frame') this.counts.frames++;
    else if (record.kind === 'other') this.counts.others++;
    else if (record.kind === 'damaged') this.#countDamage(record.reason);
    else if (record.kind !== 'head') {
      // There is no record here. Continue with the next byte, because good records may follow.
      if (!this.#isInGap) this.#countDamage(record.kind === 'more' ? 'truncated' : record.reason);
      this.#isOutOfSync = true;
    }
    this.#isInGap = this.#isOutOfSync;
    this.#pending.offset += record.kind === 'more' || record.kind === 'lost' ? 1 : record.bytes;
  }

  #countDamage(reason: string): void {
    this.counts.damaged[reason] = (this.counts.damaged[reason] ?? 0) + 1;
  }

  /** Moves to the next position that looks like a record. */
  #resync(): boolean {
    const pending = this.#pending;
    const lastOffset = pending.end - this.#reader.headerBytes;
    while (pending.offset <= lastOffset) {
      if (this.#reader.isRecordStart(pending, pending.offset)) {
        this.#isOutOfSync = false;
        return true;
      }
      pending.offset++;
    }
    if (pending.isAtEnd) pending.offset = pending.end;
    return false;
  }
}
