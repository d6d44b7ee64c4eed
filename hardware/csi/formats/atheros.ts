/**
 * Reads logs of the Atheros CSI Tool (ath9k). The layout is defined in
 * github.com/xieyaxiongfly/Atheros-CSI-Tool-UserSpace-APP, recvCSI/csi_fun.c. Routers write it in big-endian order.
 *
 * A record consists of its length, a status block, the CSI matrix and the received packet.
 */
import { type CsiFrame, csiFrame } from '../../ports.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  headerRecord,
  incompleteRecord,
  outOfSyncRecord,
  nonCsiRecord,
  type ParsedRecord,
  readSenderMac,
  readUint64,
  wifiChannelNumber,
} from '../records.ts';
import { usedTonesForCount } from '../tones.ts';

const lengthBytes = 2;
const statusBytes = 25;
const chainsMax = 3;

/** Byte offsets of the fields in the status block, which starts with a 64-bit timestamp. */
const statusFields = {
  csiBytes: 8,
  frequencyMhz: 10,
  error: 12,
  noise: 13,
  rate: 14,
  bandwidth: 15,
  toneCount: 16,
  receivers: 17,
  transmitters: 18,
  rssi: 19,
  rssi1: 20,
  rssi2: 21,
  rssi3: 22,
  packetBytes: 23,
} as const;
/** The driver reports RSSI relative to this level, dBm (ATH_DEFAULT_NOISE_FLOOR). */
const noiseFloorDbm = -95;

/** The driver's RSSI is a signed byte, with this value for "not measured" (ATH9K_RSSI_BAD). */
const rssiNotMeasured = -128;

/** Returns the size of the CSI matrix. Each complex value consists of two 10-bit numbers. */
export const atherosCsiBytes = (tones: number, antennaPairs: number): number =>
  Math.ceil((tones * antennaPairs * 20) / 8);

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
  const antennaPairs = receivers * transmitters;
  const csi = new Float64Array(2 * tones * antennaPairs);
  let outputIndex = 0;
  for (let pair = 0; pair < antennaPairs; pair++) {
    const receiver = Math.floor(pair / transmitters);
    let bitOffset = 20 * ((pair - receiver * transmitters) * receivers + receiver);
    for (let tone = 0; tone < tones; tone++, bitOffset += 20 * antennaPairs) {
      // Each 20-bit value starts on a byte or nibble boundary.
      const word = view.getUint32(offset + (bitOffset >> 3), true) >>> (bitOffset & 7);
      // The shifts extract and sign-extend the two 10-bit numbers.
      csi[outputIndex++] = (word << 12) >> 22;
      csi[outputIndex++] = (word << 22) >> 22;
    }
  }
  return csi;
};

const isCountInRange = (value: number, max: number): boolean => value >= 1 && value <= max;

class AtherosReader implements CaptureRecordReader {
  readonly headerBytes = lengthBytes + statusBytes;
  readonly #isLittleEndian: boolean;
  /** Whether the log starts with a byte-order flag, which newer tools write. */
  #hasByteOrderFlag: boolean;

  constructor(isLittleEndian: boolean, hasByteOrderFlag: boolean) {
    this.#isLittleEndian = isLittleEndian;
    this.#hasByteOrderFlag = hasByteOrderFlag;
  }

  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    const statusOffset = offset + lengthBytes;
    const tones = view.getUint8(statusOffset + statusFields.toneCount);
    const receivers = view.getUint8(statusOffset + statusFields.receivers);
    const transmitters = view.getUint8(statusOffset + statusFields.transmitters);
    const csiBytes = view.getUint16(statusOffset + statusFields.csiBytes, this.#isLittleEndian);
    const isCsi =
      (tones === 56 || tones === 114) &&
      isCountInRange(receivers, chainsMax) &&
      isCountInRange(transmitters, chainsMax) &&
      csiBytes === atherosCsiBytes(tones, receivers * transmitters);
    return (isCsi || csiBytes === 0) && this.#areLengthsConsistent(view, offset, csiBytes);
  }

  #areLengthsConsistent(view: DataView, offset: number, csiBytes: number): boolean {
    const length = view.getUint16(offset, this.#isLittleEndian);
    const expectedBytes =
      statusBytes + csiBytes + view.getUint16(offset + lengthBytes + statusFields.packetBytes, this.#isLittleEndian);
    // Some versions of the tool also count the two-byte length field at the end of the driver's buffer.
    return length === expectedBytes || length === expectedBytes + 2;
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    const { view, end } = bytes;
    if (this.#hasByteOrderFlag) {
      this.#hasByteOrderFlag = false;
      return headerRecord(1);
    }
    if (end - offset < this.headerBytes) return incompleteRecord(this.headerBytes);
    if (!this.isRecordStart(bytes, offset)) return outOfSyncRecord('no record');
    const recordBytes = lengthBytes + view.getUint16(offset, this.#isLittleEndian);
    if (end - offset < recordBytes) return incompleteRecord(recordBytes);
    if (view.getUint16(offset + lengthBytes + statusFields.csiBytes, this.#isLittleEndian) === 0)
      return nonCsiRecord(recordBytes);
    return {
      kind: 'frame',
      bytes: recordBytes,
      frame: this.#readFrame(bytes, offset + lengthBytes, offset + recordBytes),
    };
  }

  /** Reads one frame. In the record, the CSI values are followed by the packet itself. */
  #readFrame({ buffer, view }: CaptureBytes, offset: number, end: number): CsiFrame {
    const readByte = (fieldOffset: number): number => view.getUint8(offset + fieldOffset);
    const toneCount = readByte(statusFields.toneCount);
    const receivers = readByte(statusFields.receivers);
    const transmitters = readByte(statusFields.transmitters);
    const rssi = view.getInt8(offset + statusFields.rssi);
    const mhz = view.getUint16(offset + statusFields.frequencyMhz, this.#isLittleEndian);
    return csiFrame({
      format: 'atheros',
      timeUs: readUint64(view, offset, this.#isLittleEndian),
      sender: readSenderMac(
        buffer,
        offset + statusBytes + view.getUint16(offset + statusFields.csiBytes, this.#isLittleEndian),
        end,
      ),
      rssiDbm: rssi === rssiNotMeasured ? undefined : rssi + noiseFloorDbm,
      channel: wifiChannelNumber(mhz),
      bandwidthMhz: readByte(statusFields.bandwidth) === 0 ? 20 : 40,
      receivers,
      transmitters,
      tones: usedTonesForCount(toneCount),
      csi: readTenBitCsi(view, offset + statusBytes, toneCount, receivers, transmitters),
      details: {
        mhz,
        error: readByte(statusFields.error),
        noise: readByte(statusFields.noise),
        rate: readByte(statusFields.rate),
        rssi1: readByte(statusFields.rssi1),
        rssi2: readByte(statusFields.rssi2),
        rssi3: readByte(statusFields.rssi3),
      },
    });
  }
}

/** Newer tools start a big-endian log (from a router) with this byte. On a PC they write a different value. */
const bigEndianFlag = 0xff;
/** One reader per byte order, used only to test whether a file has this format. */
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
      for (const recordOffset of [offset, offset + 1]) {
        const matchesFlag = recordOffset === offset || (view.getUint8(offset) === bigEndianFlag) !== isLittleEndian;
        if (end - recordOffset < reader.headerBytes || !matchesFlag) continue;
        const hasCsi = view.getUint16(recordOffset + lengthBytes + statusFields.csiBytes, isLittleEndian) > 0;
        if (hasCsi && reader.isRecordStart(bytes, recordOffset))
          return new AtherosReader(isLittleEndian, recordOffset > offset);
      }
    }
    return undefined;
  },
};
