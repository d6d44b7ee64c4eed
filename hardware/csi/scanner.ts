import type { CaptureCounts, CsiFrame } from '../ports.ts';
import { findImplausibility } from './consistency.ts';
import { type CaptureBytes, type CaptureRecordReader, damagedRecord, type FoundRecord, slackBytes } from './records.ts';
import type { HeaderListener } from './streamHeader.ts';

/** Maximum record size in bytes: the largest PicoScenes frame, including its samples. */
export const captureRecordBytesMax = 2 ** 24 + 1024;
const initialCapacity = 2 ** 12;

/** Buffer of unread bytes. It grows up to the longest record. */
export class ReadBuffer implements CaptureBytes {
  buffer = Buffer.alloc(initialCapacity);
  view = new DataView(this.buffer.buffer, this.buffer.byteOffset, this.buffer.length);
  at = 0;
  end = 0;
  isAtEnd = false;

  append(chunk: Uint8Array): void {
    if (this.at > 0) {
      this.buffer.copyWithin(0, this.at, this.end);
      this.end -= this.at;
      this.at = 0;
    }
    const needed = this.end + chunk.length + slackBytes;
    if (needed > this.buffer.length) this.#grow(Math.max(needed, 2 * this.buffer.length));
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

const validateRecord = (found: FoundRecord): FoundRecord => {
  if (found.kind !== 'frame') return found;
  const contradiction = findImplausibility(found.frame);
  return contradiction === undefined ? found : damagedRecord(found.bytes, contradiction);
};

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
    while (pending.at < pending.end && pending.end - pending.at >= this.#bytesNeeded) {
      if (this.#isOutOfSync && !this.#resync()) break;
      const found = validateRecord(this.#reader.read(pending, pending.at));
      if (found.kind === 'more' && !pending.isAtEnd && found.bytes <= captureRecordBytesMax) {
        this.#bytesNeeded = found.bytes;
        break;
      }
      this.#bytesNeeded = 0;
      if (found.kind === 'frame') frames.push(found.frame);
      else if (found.headerPart !== undefined && found.kind !== 'lost')
        this.#onHeader?.(found.headerPart, pending.buffer.subarray(pending.at, pending.at + found.bytes));
      this.#countRecord(found);
    }
    return frames;
  }

  #countRecord(found: FoundRecord): void {
    if (found.kind === 'frame') this.counts.frames++;
    else if (found.kind === 'other') this.counts.others++;
    else if (found.kind === 'damaged') this.#countDamage(found.reason);
    else if (found.kind !== 'head') {
      // There is no record here. Continue with the next byte, because good records may follow.
      if (!this.#isInGap) this.#countDamage(found.kind === 'more' ? 'truncated' : found.reason);
      this.#isOutOfSync = true;
    }
    this.#isInGap = this.#isOutOfSync;
    this.#pending.at += found.kind === 'more' || found.kind === 'lost' ? 1 : found.bytes;
  }

  #countDamage(reason: string): void {
    this.counts.damaged[reason] = (this.counts.damaged[reason] ?? 0) + 1;
  }

  /** Moves to the next position that looks like a record. */
  #resync(): boolean {
    const pending = this.#pending;
    const last = pending.end - this.#reader.headBytes;
    while (pending.at <= last) {
      if (this.#reader.begins(pending, pending.at)) {
        this.#isOutOfSync = false;
        return true;
      }
      pending.at++;
    }
    if (pending.isAtEnd) pending.at = pending.end;
    return false;
  }
}
