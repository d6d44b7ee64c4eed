/** Interfaces and helpers shared by all capture format readers. */
import type { CsiFormat, CsiFrame } from '../ports.ts';

/** A buffer of capture data, which ends at `end`. At least `readPaddingBytes` bytes of arbitrary padding follow. */
export interface CaptureBytes {
  readonly buffer: Buffer;
  /** A view of the same memory. */
  readonly view: DataView;
  readonly end: number;
  /** Whether the capture ends here. */
  readonly isAtEnd: boolean;
}

/**
 * Extra readable bytes at the end of the buffer. Bit fields are read as whole words, so a read may go past the end of
 * the data.
 */
export const readPaddingBytes = 8;

/** The record at a position of a capture, and its length. */
export type ParsedRecord = RecordContent & {
  /** Set if this record is part of the stream's header. `first` starts a new header, and `next` continues it. */
  readonly headerPart?: 'first' | 'next';
};

type RecordContent =
  | { readonly kind: 'frame'; readonly bytes: number; readonly frame: CsiFrame }
  /** A file or section header, which is not included in the capture's record counts. */
  | { readonly kind: 'header'; readonly bytes: number }
  /** A record without CSI. */
  | { readonly kind: 'other'; readonly bytes: number }
  /** A damaged record with a known end. */
  | { readonly kind: 'damaged'; readonly bytes: number; readonly reason: string }
  /** No record, or one with a wrong length: the scanner searches for the next one. */
  | { readonly kind: 'outOfSync'; readonly reason: string }
  /** The record is incomplete, and the reader needs at least `bytes` bytes to continue. */
  | { readonly kind: 'incomplete'; readonly bytes: number };

/** Reads the records of one capture and holds any state from its headers. */
export interface CaptureRecordReader {
  /** Reads the record at `offset`. Never throws, and reads at most `readPaddingBytes` beyond `bytes.end`. */
  read(bytes: CaptureBytes, offset: number): ParsedRecord;
  /** Whether a record seems to begin at `offset`. The caller guarantees `headerBytes` bytes. */
  isRecordStart(bytes: CaptureBytes, offset: number): boolean;
  readonly headerBytes: number;
  /**
   * Buffers frames until it is clear how to interpret them.
   * @param isFinal whether these are the last frames of the capture
   */
  releaseFrames?(frames: readonly CsiFrame[], isFinal: boolean): readonly CsiFrame[];
  /** Returns a caveat about these values for the user. It is called with the first frame. */
  warningFor?(frame: CsiFrame): string | undefined;
}

export interface CaptureFormat {
  readonly format: CsiFormat;
  /** Name for display. */
  readonly name: string;
  /** Returns a reader if a capture of this format begins at `offset`. */
  open(bytes: CaptureBytes, offset: number): CaptureRecordReader | undefined;
}

export const incompleteRecord = (bytes: number): ParsedRecord => ({ kind: 'incomplete', bytes });
export const headerRecord = (bytes: number): ParsedRecord => ({ kind: 'header', bytes });
export const nonCsiRecord = (bytes: number): ParsedRecord => ({ kind: 'other', bytes });
export const outOfSyncRecord = (reason: string): ParsedRecord => ({ kind: 'outOfSync', reason });
export const damagedRecord = (bytes: number, reason: string): ParsedRecord => ({ kind: 'damaged', bytes, reason });

/** Reads a 64-bit number; exact up to 2⁵³. */
export const readUint64 = (view: DataView, offset: number, isLittleEndian: boolean): number =>
  view.getUint32(offset + (isLittleEndian ? 4 : 0), isLittleEndian) * 2 ** 32 +
  view.getUint32(offset + (isLittleEndian ? 0 : 4), isLittleEndian);

/** Returns the frequency from which the channels of the 2.4, 5 or 6 GHz band are counted, or 0 outside these bands. */
const bandStartMhz = (mhz: number): number => {
  if (mhz > 2407 && mhz < 2484) return 2407;
  if (mhz > 5000 && mhz < 5950) return 5000;
  return mhz > 5950 && mhz <= 7125 ? 5950 : 0;
};

/** Returns the Wi-Fi channel number for a centre frequency, if there is one (802.11, 17.3.8.4.2 and 19.3.15). */
export const wifiChannelNumber = (mhz: number): number | undefined => {
  if (mhz === 2484) return 14;
  const base = bandStartMhz(mhz);
  const channel = (mhz - base) / 5;
  return base > 0 && Number.isInteger(channel) ? channel : undefined;
};

/** The last address, cached because most frames have the same sender as the one before. */
let macCache = { key: Number.NaN, mac: '' };

/** Returns the MAC address at an offset as 12 hex digits. */
export const macAt = (buffer: Buffer, offset: number): string => {
  const key = buffer.readUIntBE(offset, 6);
  if (key !== macCache.key) macCache = { key, mac: buffer.toString('hex', offset, offset + 6) };
  return macCache.mac;
};

/** Offset of the transmitter address (address 2) in an 802.11 header. */
const senderOffset = 10;

/**
 * Returns the sender of the packet between two offsets, or `undefined` if the address is truncated, zeroed or a group
 * address.
 */
export const readSenderMac = (buffer: Buffer, offset: number, end: number): string | undefined => {
  if (offset + senderOffset + 6 > end || ((buffer[offset + senderOffset] ?? 0) & 1) === 1) return undefined;
  const sender = macAt(buffer, offset + senderOffset);
  return sender === '000000000000' ? undefined : sender;
};

/** Plausible range of PC timestamps in µs (2001 to 2100). The field may hold garbage if no time was written. */
const pcTimeRangeUs = { min: 1e15, max: 4.1e15 };

/** Returns `details.pcTime` for the Unix time at which the PC saved a record. */
export const hostTimestampField = (unixUs: number): { readonly pcTime?: string } => {
  if (unixUs < pcTimeRangeUs.min || unixUs > pcTimeRangeUs.max) return {};
  const seconds = new Date(unixUs / 1_000).toISOString().slice(0, 19);
  return { pcTime: `${seconds}.${String(Math.floor(unixUs % 1e6)).padStart(6, '0')}Z` };
};

/** Whether a level was measured. Intel chips report −127 or −128 for an unmeasured level, and other chips report 0. */
const isMeasured = (dbm: number): boolean => dbm < 0 && dbm > -127;

/** Converts a level to a signed value, because some firmware prints it as an unsigned byte. */
export const signedDbm = (dbm: number): number => (dbm > 127 && dbm < 256 ? dbm - 256 : dbm);

export const measuredDbm = (dbm: number | undefined): number | undefined =>
  dbm !== undefined && isMeasured(signedDbm(dbm)) ? signedDbm(dbm) : undefined;
