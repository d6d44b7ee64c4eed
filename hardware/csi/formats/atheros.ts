/**
 * Reads logs of the Atheros CSI Tool (ath9k). The layout is defined in
 * github.com/xieyaxiongfly/Atheros-CSI-Tool-UserSpace-APP, recvCSI/csi_fun.c. Routers write it in big-endian order.
 */
import { type CsiFrame, csiFrame } from '../../ports.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  channelOf,
  headerRecord,
  lostSync,
  needMore,
  otherRecord,
  type ParsedRecord,
  readSenderMac,
  readUint64,
} from '../records.ts';
import { usedTonesForCount } from '../tones.ts';

const lengthBytes = 2;
const statusBytes = 25;
const chainsMax = 3;
/** The driver reports RSSI relative to this level, dBm (ATH_DEFAULT_NOISE_FLOOR). */
const noiseFloorDbm = -95;

/** The driver's RSSI is a signed byte, with this value for "not measured" (ATH9K_RSSI_BAD). */
const rssiBad = -128;

/** Returns the size of the CSI matrix. Each complex value consists of two 10-bit numbers. */
export const atherosCsiBytes = (tones: number, pairs: number): number => Math.ceil((tones * pairs * 20) / 8);

/**
 * Reads the packed CSI values at `offset`. They are ordered by tone, then transmitter, then receiver, with the
 * imaginary part first.
 */
export const readTenBitCsi = (
  view: DataView,
  offset: number,
  tones: number,
  receivers: number,
  transmitters: number,
) => {
  const pairs = receivers * transmitters;
  const csi = new Float64Array(2 * tones * pairs);
  let outputIndex = 0;
  for (let pair = 0; pair < pairs; pair++) {
    const receiver = Math.floor(pair / transmitters);
    let bit = 20 * ((pair - receiver * transmitters) * receivers + receiver);
    for (let tone = 0; tone < tones; tone++, bit += 20 * pairs) {
      // Each 20-bit value starts on a byte or nibble boundary.
      const word = view.getUint32(offset + (bit >> 3), true) >>> (bit & 7);
      csi[outputIndex++] = (word << 12) >> 22;
      csi[outputIndex++] = (word << 22) >> 22;
    }
  }
  return csi;
};

const isOneToMax = (value: number, max: number): boolean => value >= 1 && value <= max;

class AtherosReader implements CaptureRecordReader {
  readonly headerBytes = lengthBytes + statusBytes;
  readonly #isLittleEndian: boolean;
  /** Whether the log starts with a byte-order flag, which newer tools write. */
  #hasByteOrderFlag: boolean;

  constructor(isLittleEndian: boolean, hasFlag: boolean) {
    this.#isLittleEndian = isLittleEndian;
    this.#hasByteOrderFlag = hasFlag;
  }

  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    const statusOffset = offset + lengthBytes;
    const tones = view.getUint8(statusOffset + 16);
    const receivers = view.getUint8(statusOffset + 17);
    const transmitters = view.getUint8(statusOffset + 18);
    const csiBytes = view.getUint16(statusOffset + 8, this.#isLittleEndian);
    const isCsi =
      (tones === 56 || tones === 114) &&
      isOneToMax(receivers, chainsMax) &&
      isOneToMax(transmitters, chainsMax) &&
      csiBytes === atherosCsiBytes(tones, receivers * transmitters);
    return (isCsi || csiBytes === 0) && this.#areLengthsConsistent(view, offset, csiBytes);
  }

  #areLengthsConsistent(view: DataView, offset: number, csiBytes: number): boolean {
    const length = view.getUint16(offset, this.#isLittleEndian);
    const expectedBytes = statusBytes + csiBytes + view.getUint16(offset + lengthBytes + 23, this.#isLittleEndian);
    // Some versions of the tool also count the two-byte length field at the end of the driver's buffer.
    return length === expectedBytes || length === expectedBytes + 2;
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    const { view, end } = bytes;
    if (this.#hasByteOrderFlag) {
      this.#hasByteOrderFlag = false;
      return headerRecord(1);
    }
    if (end - offset < this.headerBytes) return needMore(this.headerBytes);
    if (!this.isRecordStart(bytes, offset)) return lostSync('no record');
    const recordBytes = lengthBytes + view.getUint16(offset, this.#isLittleEndian);
    if (end - offset < recordBytes) return needMore(recordBytes);
    if (view.getUint16(offset + lengthBytes + 8, this.#isLittleEndian) === 0) return otherRecord(recordBytes);
    return {
      kind: 'frame',
      bytes: recordBytes,
      frame: this.#readFrame(bytes, offset + lengthBytes, offset + recordBytes),
    };
  }

  /** Reads one frame. In the record, the CSI values are followed by the packet itself. */
  #readFrame({ buffer, view }: CaptureBytes, offset: number, end: number): CsiFrame {
    const readByte = (fieldOffset: number): number => view.getUint8(offset + fieldOffset);
    const toneCount = readByte(16);
    const receivers = readByte(17);
    const transmitters = readByte(18);
    const rssi = view.getInt8(offset + 19);
    const mhz = view.getUint16(offset + 10, this.#isLittleEndian);
    return csiFrame({
      format: 'atheros',
      timeUs: readUint64(view, offset, this.#isLittleEndian),
      sender: readSenderMac(buffer, offset + statusBytes + view.getUint16(offset + 8, this.#isLittleEndian), end),
      rssiDbm: rssi === rssiBad ? undefined : rssi + noiseFloorDbm,
      channel: channelOf(mhz),
      bandwidthMhz: readByte(15) === 0 ? 20 : 40,
      receivers,
      transmitters,
      tones: usedTonesForCount(toneCount),
      csi: readTenBitCsi(view, offset + statusBytes, toneCount, receivers, transmitters),
      details: {
        mhz,
        error: readByte(12),
        noise: readByte(13),
        rate: readByte(14),
        rssi1: readByte(20),
        rssi2: readByte(21),
        rssi3: readByte(22),
      },
    });
  }
}

/** Newer tools start a big-endian log (from a router) with this byte. On a PC they write a different value. */
const bigEndianFlag = 0xff;
/** Used only to recognise the format. */
const detectionReaders = [true, false].map((isLittleEndian) => ({
  isLittleEndian,
  reader: new AtherosReader(isLittleEndian, false),
}));

export const atheros: CaptureFormat = {
  format: 'atheros',
  name: 'Atheros CSI Tool',
  open(bytes, offset) {
    const { view, end } = bytes;
    for (const { isLittleEndian, reader } of detectionReaders) {
      for (const from of [offset, offset + 1]) {
        const matchesFlag = from === offset || (view.getUint8(offset) === bigEndianFlag) !== isLittleEndian;
        if (end - from < reader.headerBytes || !matchesFlag) continue;
        const hasCsi = view.getUint16(from + lengthBytes + 8, isLittleEndian) > 0;
        if (hasCsi && reader.isRecordStart(bytes, from)) return new AtherosReader(isLittleEndian, from > offset);
      }
    }
    return undefined;
  },
};
