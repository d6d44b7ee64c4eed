/** A bounds-checked reader and writer for type-length-value (TLV) data (docs/wire.md). Both enforce the same limits. */
import { IsochronError } from './errors.ts';

/** The reasons for rejecting a message. Receivers count each one separately. */
type WireErrorCode =
  /** Unknown message type, or a wrong nested type. */
  | 'WIRE_UNKNOWN_TYPE'
  /** The input ends before the message does. */
  | 'WIRE_TRUNCATED'
  /** Extra bytes follow the message. */
  | 'WIRE_TRAILING'
  /** A length does not match the fields inside, or exceeds its limit. */
  | 'WIRE_LENGTH'
  /** A value is not allowed. */
  | 'WIRE_FIELD';

/**
 * A malformed binary message. `field` is the field's name in docs/wire.md, such as `feature_config.pilot_plan.slot`,
 * and `offset` is its byte position in the message.
 */
export class WireError extends IsochronError {
  declare readonly code: WireErrorCode;
  readonly field: string;
  readonly offset: number;

  constructor(code: WireErrorCode, field: string, offset: number, message: string) {
    super(code, 400, `${field} at byte ${offset}: ${message}`, { details: { field, offset } });
    this.field = field;
    this.offset = offset;
  }
}

/** Size of the type and length fields. */
export const tlvHeaderBytes = 3;

/** Reads TLV data. Each read takes a field name for error reporting. Byte fields are views of the input, not copies. */
export class WireReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  /** Names of the open nested values. They are joined only when an error occurs. */
  readonly #path: string[] = [];
  #offset = 0;
  /** The declared end of the innermost open value. It lies beyond the input if the input is truncated. */
  #end: number;
  /** The smaller of `#end` and the end of the input. */
  #limit: number;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#end = Number.POSITIVE_INFINITY;
    this.#limit = bytes.length;
  }

  /** Offset of the next field. */
  get offset(): number {
    return this.#offset;
  }

  /** Creates an error for a field of the innermost open value, or for the value itself if `field` is empty. */
  error(code: WireErrorCode, field: string, offset: number, message: string): WireError {
    const names = field === '' ? this.#path : [...this.#path, field];
    return new WireError(code, names.join('.') || 'message', offset, message);
  }

  /** Enters the outermost TLV and returns its type. */
  openMessage(): number {
    const type = this.u8('type');
    this.#enter(Number.POSITIVE_INFINITY);
    return type;
  }

  /** Leaves the outermost value, which must end with the input. */
  closeMessage(): void {
    this.#requireEnd();
    this.requireNoTrailingBytes();
  }

  /** Enters a nested TLV of this type. Returns the end of the outer value, for `close`. */
  open(type: number, field: string): number {
    const start = this.#offset;
    const outerEnd = this.#end;
    this.#path.push(field);
    const actualType = this.u8('type');
    if (actualType !== type) {
      throw this.error('WIRE_UNKNOWN_TYPE', 'type', start, `${hexByte(actualType)}, expected ${hexByte(type)}`);
    }
    this.#enter(outerEnd);
    return outerEnd;
  }

  /** Leaves the value that `open` entered. */
  close(outerEnd: number): void {
    this.#requireEnd();
    this.#path.pop();
    this.#setEnd(outerEnd);
  }

  /** @throws WireError if the innermost open value, with its header at `start`, is longer than `max` bytes. */
  requireSize(start: number, max: number): void {
    const size = this.#end - start;
    if (size > max) throw this.error('WIRE_LENGTH', 'length', start + 1, `${size} bytes, more than ${max}`);
  }

  /** @throws WireError `WIRE_TRAILING` if bytes follow the last value. */
  requireNoTrailingBytes(): void {
    const trailingBytes = this.#bytes.length - this.#offset;
    if (trailingBytes > 0)
      throw this.error('WIRE_TRAILING', '', this.#offset, `${trailingBytes} bytes after the message`);
  }

  #enter(outerEnd: number): void {
    const offset = this.#offset;
    const end = offset + 2 + this.u16('length');
    if (end > outerEnd) {
      throw this.error('WIRE_LENGTH', 'length', offset, `extends ${end - outerEnd} bytes past the enclosing value`);
    }
    this.#setEnd(end);
  }

  #requireEnd(): void {
    if (this.#offset !== this.#end) {
      throw this.error('WIRE_LENGTH', '', this.#offset, `${this.#end - this.#offset} unused bytes after its fields`);
    }
  }

  #setEnd(end: number): void {
    this.#end = end;
    this.#limit = Math.min(end, this.#bytes.length);
  }

  /** Skips the `size` bytes of `field` and returns their start. */
  #advance(size: number, field: string): number {
    const start = this.#offset;
    const next = start + size;
    if (next > this.#limit) throw this.#overrunError(next, field);
    this.#offset = next;
    return start;
  }

  #overrunError(next: number, field: string): WireError {
    const missingBytes = next - this.#bytes.length;
    if (missingBytes > 0)
      return this.error('WIRE_TRUNCATED', field, this.#offset, `the input ends ${missingBytes} bytes early`);
    return this.error('WIRE_LENGTH', field, this.#offset, `its value ends ${next - this.#end} bytes early`);
  }

  u8(field: string): number {
    return this.#view.getUint8(this.#advance(1, field));
  }

  u16(field: string): number {
    return this.#view.getUint16(this.#advance(2, field));
  }

  u32(field: string): number {
    return this.#view.getUint32(this.#advance(4, field));
  }

  /** Reads an unsigned 64-bit integer up to 2^53 − 1, the largest that a JavaScript number holds exactly. */
  u64(field: string): number {
    const offset = this.#advance(8, field);
    const high = this.#view.getUint32(offset);
    if (high > 0x1f_ffff) throw this.error('WIRE_FIELD', field, offset, 'above 2^53 - 1');
    return high * 0x1_0000_0000 + this.#view.getUint32(offset + 4);
  }

  /** Reads a finite IEEE 754 double. */
  f64(field: string): number {
    const offset = this.#advance(8, field);
    const value = this.#view.getFloat64(offset);
    if (!Number.isFinite(value)) throw this.error('WIRE_FIELD', field, offset, 'not a finite number');
    return value;
  }

  bytes(size: number, field: string): Uint8Array {
    return this.view(this.#advance(size, field), this.#offset);
  }

  /** Returns a view of the input as a plain Uint8Array, even if the input is a Buffer. */
  view(start: number, end: number): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + start, end - start);
  }
}

const hexByte = (byte: number): string => `0x${byte.toString(16).padStart(2, '0')}`;

/** The buffer size, enough for the longest message: a full GOSSIP of 5,207 bytes. */
const writerBufferBytes = 8192;

export class WireWriter {
  readonly #bytes = new Uint8Array(writerBufferBytes);
  readonly #view = new DataView(this.#bytes.buffer);
  /** Names of the open nested values. They are joined only when an error occurs. */
  readonly #path: string[] = [];
  #offset = 0;

  /** Discards everything written before. */
  reset(): void {
    this.#offset = 0;
    this.#path.length = 0;
  }

  get offset(): number {
    return this.#offset;
  }

  /** Writes the header of the message; `closeMessage` fills in the length. */
  openMessage(type: number): void {
    this.#writeHeader(type);
  }

  /** Fills in the length of the message, including `pendingBytes` bytes that are still to be written. */
  closeMessage(pendingBytes: number): void {
    this.#fillLength(0, pendingBytes);
  }

  /** Writes the header of a nested value and returns its start; `close` fills in the length. */
  open(type: number, field: string): number {
    this.#path.push(field);
    return this.#writeHeader(type);
  }

  /** Fills in the length of the value opened at `start`. */
  close(start: number): void {
    this.#path.pop();
    this.#fillLength(start, 0);
  }

  u8(value: number, field: string): void {
    this.#view.setUint8(this.#advance(1), this.#requireInRange(value, 0xff, field));
  }

  u16(value: number, field: string): void {
    this.#view.setUint16(this.#advance(2), this.#requireInRange(value, 0xffff, field));
  }

  u32(value: number, field: string): void {
    this.#view.setUint32(this.#advance(4), this.#requireInRange(value, 0xffff_ffff, field));
  }

  u64(value: number, field: string): void {
    this.#requireInRange(value, Number.MAX_SAFE_INTEGER, field);
    const offset = this.#advance(8);
    this.#view.setUint32(offset, Math.floor(value / 0x1_0000_0000));
    this.#view.setUint32(offset + 4, value % 0x1_0000_0000);
  }

  f64(value: number, field: string): void {
    if (!Number.isFinite(value)) throw this.#fieldError(field, 'not a finite number');
    this.#view.setFloat64(this.#advance(8), value);
  }

  /** Writes exactly `size` bytes. */
  bytes(value: Uint8Array, size: number, field: string): void {
    if (value.length !== size) throw this.#fieldError(field, `${value.length} bytes, expected ${size}`);
    this.#bytes.set(value, this.#advance(size));
  }

  /** @throws WireError for the next field if `condition` is false */
  require(condition: boolean, field: string, rule: string): void {
    if (!condition) throw this.#fieldError(field, rule);
  }

  /** Returns a view of the bytes written since offset `start`. It is valid until the next `reset`. */
  written(start = 0): Uint8Array {
    return this.#bytes.subarray(start, this.#offset);
  }

  #requireInRange(value: number, max: number, field: string): number {
    if (!(Number.isInteger(value) && value >= 0 && value <= max))
      throw this.#fieldError(field, `${value} is not an integer in 0…${max}`);
    return value;
  }

  #fieldError(field: string, message: string): WireError {
    const names = field === '' ? this.#path : [...this.#path, field];
    return new WireError('WIRE_FIELD', names.join('.') || 'message', this.#offset, message);
  }

  #writeHeader(type: number): number {
    const start = this.#advance(tlvHeaderBytes);
    this.#view.setUint8(start, type);
    return start;
  }

  #fillLength(start: number, pendingBytes: number): void {
    this.#view.setUint16(start + 1, this.#offset - start - tlvHeaderBytes + pendingBytes);
  }

  #advance(size: number): number {
    const start = this.#offset;
    this.#offset += size;
    return start;
  }
}
