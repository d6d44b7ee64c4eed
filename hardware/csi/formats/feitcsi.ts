/**
 * Reads FeitCSI files (Intel AX200, AX210). The layout is defined in github.com/KuskoSoft/FeitCSI, include/Csi.h and
 * src/Csi.cpp.
 */
import { type CsiFrame, csiFrame } from '../../ports.ts';
import { readInt16 } from '../int16.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  incompleteRecord,
  outOfSyncRecord,
  macAt,
  type ParsedRecord,
  hostTimestampField,
  readUint64,
} from '../records.ts';
import { usedTonesForCount } from '../tones.ts';

const headerBytes = 272;
/** Byte offsets of the fields in a record's header. */
const headerFields = {
  csiBytes: 0,
  ftmClock: 8,
  pcTime: 12,
  receivers: 46,
  transmitters: 47,
  toneCount: 52,
  rssi1: 60,
  rssi2: 64,
  sender: 68,
  timeUs: 88,
  rate: 92,
} as const;
const chainsMax = 4;
/** The range of valid subcarrier counts. A legacy packet has 52, and a 320 MHz packet has 3,984. */
const tonesMin = 52;
const tonesMax = 4096;
/** Bytes of one complex value: two int16 from the device, or two doubles after processing by FeitCSI. */
const rawValueBytes = 4;
const processedValueBytes = 16;

/** Modulation names by their code in the driver's `rate_n_flags` field, version 2 (iwlwifi, fw/api/rs.h). */
const modulations = ['CCK', 'legacy', 'HT', 'VHT', 'HE', 'EHT'];
const decodeModulation = (rate: number): string => modulations[(rate >> 8) & 7] ?? 'unknown';
const decodeBandwidthMhz = (rate: number): number => 20 << ((rate >> 11) & 7);

/**
 * Returns the first and last invalid tone. Some firmware leaves invalid values in the middle of a 160 MHz channel (see
 * Csi::fixCsiBug).
 */
const invalidToneRange = (modulation: string, tones: number): { from: number; to: number } | undefined => {
  if (modulation === 'VHT' && tones === 498) return { from: 242, to: 255 };
  return modulation === 'HE' && tones === 2020 ? { from: 996, to: 1023 } : undefined;
};

export interface CsiMatrixLayout {
  readonly tones: number;
  readonly pairs: number;
  readonly modulation: string;
  readonly isImaginaryFirst?: boolean;
}

/** Reads int16 pairs at `offset`, without the invalid tones. */
export const readInt16Pairs = (buffer: Buffer, offset: number, matrix: CsiMatrixLayout): Float64Array => {
  const { tones, pairs: antennaPairs, modulation, isImaginaryFirst = false } = matrix;
  const values = new Float64Array(2 * antennaPairs * tones);
  readInt16(buffer, offset, values, isImaginaryFirst);
  const invalidRange = invalidToneRange(modulation, tones);
  if (invalidRange === undefined) return values;
  const { from, to } = invalidRange;
  const validTones = tones - (to - from + 1);
  const csi = new Float64Array(2 * antennaPairs * validTones);
  for (let pair = 0; pair < antennaPairs; pair++) {
    const sourceStart = 2 * pair * tones;
    const targetStart = 2 * pair * validTones;
    csi.set(values.subarray(sourceStart, sourceStart + 2 * from), targetStart);
    csi.set(values.subarray(sourceStart + 2 * (to + 1), sourceStart + 2 * tones), targetStart + 2 * from);
  }
  return csi;
};

const readDoubles = (view: DataView, offset: number, count: number): Float64Array =>
  Float64Array.from({ length: count }, (_, i) => view.getFloat64(offset + 8 * i, true));

/**
 * Returns the RSSI of the stronger antenna in dBm. The chip reports each level in dB below 1 mW, with 0 for no signal.
 */
const strongestRssi = (rssiA: number, rssiB: number): number | undefined => {
  const levels = [rssiA, rssiB].filter((level) => level > 0 && level < 128);
  return levels.length === 0 ? undefined : -Math.min(...levels);
};

const readFrame = ({ buffer, view }: CaptureBytes, offset: number): CsiFrame => {
  const readWord = (fieldOffset: number): number => view.getUint32(offset + fieldOffset, true);
  const receivers = view.getUint8(offset + headerFields.receivers);
  const transmitters = view.getUint8(offset + headerFields.transmitters);
  const rate = readWord(headerFields.rate);
  const matrix = {
    tones: readWord(headerFields.toneCount),
    pairs: receivers * transmitters,
    modulation: decodeModulation(rate),
  };
  const isRaw = readWord(headerFields.csiBytes) === rawValueBytes * matrix.tones * matrix.pairs;
  const csi = isRaw
    ? readInt16Pairs(buffer, offset + headerBytes, matrix)
    : readDoubles(view, offset + headerBytes, 2 * matrix.tones * matrix.pairs);
  return csiFrame({
    format: 'feitcsi',
    timeUs: readWord(headerFields.timeUs),
    sender: macAt(buffer, offset + headerFields.sender),
    rssiDbm: strongestRssi(readWord(headerFields.rssi1), readWord(headerFields.rssi2)),
    bandwidthMhz: decodeBandwidthMhz(rate),
    receivers,
    transmitters,
    tones: usedTonesForCount(csi.length / 2 / matrix.pairs, matrix.modulation === 'VHT'),
    csi,
    details: {
      modulation: matrix.modulation,
      rate,
      rssi1: readWord(headerFields.rssi1),
      rssi2: readWord(headerFields.rssi2),
      ftmClock: readWord(headerFields.ftmClock),
      ...hostTimestampField(readUint64(view, offset + headerFields.pcTime, true)),
    },
  });
};

class FeitCsiReader implements CaptureRecordReader {
  readonly headerBytes = headerBytes;

  warningFor(): string {
    return 'FeitCSI phases have the opposite sign to those of PicoScenes and Nexmon: swap the real and imaginary parts to compare them';
  }

  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    const receivers = view.getUint8(offset + headerFields.receivers);
    const transmitters = view.getUint8(offset + headerFields.transmitters);
    const tones = view.getUint32(offset + headerFields.toneCount, true);
    if (receivers < 1 || receivers > chainsMax || transmitters < 1 || transmitters > chainsMax) return false;
    if (tones < tonesMin || tones > tonesMax) return false;
    const bytesPerValue = view.getUint32(offset, true) / (receivers * transmitters * tones);
    return bytesPerValue === rawValueBytes || bytesPerValue === processedValueBytes;
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    if (bytes.end - offset < headerBytes) return incompleteRecord(headerBytes);
    if (!this.isRecordStart(bytes, offset)) return outOfSyncRecord('no record');
    const recordBytes = headerBytes + bytes.view.getUint32(offset, true);
    return bytes.end - offset < recordBytes
      ? incompleteRecord(recordBytes)
      : { kind: 'frame', bytes: recordBytes, frame: readFrame(bytes, offset) };
  }
}

/** The reader is stateless, so all captures share one instance. */
const reader = new FeitCsiReader();

export const feitcsi: CaptureFormat = {
  format: 'feitcsi',
  name: 'FeitCSI (Intel AX200, AX210)',
  open(bytes, offset) {
    return bytes.end - offset >= headerBytes && reader.isRecordStart(bytes, offset) ? reader : undefined;
  },
};
