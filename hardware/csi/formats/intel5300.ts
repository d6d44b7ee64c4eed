/**
 * Reads logs of the Linux 802.11n CSI Tool (Intel 5300). The layout is defined in
 * github.com/dhalperi/linux-80211n-csitool-supplementary, netlink/log_to_file.c and matlab/read_bfee.c. The driver of
 * Harvard's WSR toolbox adds a timestamp and sender to each record (github.com/Harvard-REACT/WSR-Toolbox-cpp,
 * src/WSR_Util.cpp).
 */
import { type CsiFrame, csiFrame } from '../../ports.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  damagedRecord,
  hostTimestampField,
  incompleteRecord,
  macAt,
  measuredDbm,
  nonCsiRecord,
  outOfSyncRecord,
  type ParsedRecord,
  readSenderMac,
} from '../records.ts';
import { intelTones20Mhz, intelTones40Mhz } from '../tones.ts';

const csiCode = 0xbb;
/** The code of a record that holds a received packet. The next record holds its CSI. */
const packetCode = 0xc1;
/** The codes of the optional records without CSI, which hold received packets and their headers. */
const nonCsiCodes: readonly number[] = [0xc0, packetCode, 0xc3];
const headerBytes = 3;
const bodyBytes = 20;
/** Byte offsets of the fields in the body of a CSI record, which starts with a 32-bit timestamp. */
const bodyFields = {
  count: 4,
  receivers: 8,
  transmitters: 9,
  rssiA: 10,
  rssiB: 11,
  rssiC: 12,
  noise: 13,
  agc: 14,
  antennaSelection: 15,
  csiBytes: 16,
  rate: 18,
} as const;
/** Size of the WSR toolbox fields between header and values: Unix time (s, µs), sender and frame number. */
const wsrExtensionBytes = 18;
const toneGroupCount = 30;
const chainsMax = 3;
/** The bit in `rate_n_flags` that marks a 40 MHz packet. */
const bandwidth40MhzFlag = 0x800;
/** Offset between RSSI and dBm (get_total_rss.m). */
const rssiOffsetDb = 44;

/** Returns the size of the CSI matrix in bytes. Each subcarrier group is preceded by three unused bits. */
export const intelCsiBytes = (antennaPairs: number): number => (toneGroupCount * (antennaPairs * 16 + 3) + 7) >> 3;

/**
 * Returns the position of each chain when sorted by antenna. The chip assigns its chains to the strongest antennas
 * first. If the selection lists an antenna twice, it is invalid and the order is left unchanged.
 */
const sortChains = (antennaSelection: number, receivers: number): readonly number[] => {
  const antennas = Array.from({ length: receivers }, (_, chain) => (antennaSelection >> (2 * chain)) & 3);
  if (new Set(antennas).size < receivers) return antennas.map((_, chain) => chain);
  return antennas.map((antenna) => antennas.filter((candidate) => candidate < antenna).length);
};

/** Precomputed chain orders for each receiver count and each 6-bit antenna selection. */
const chainOrders = [0, 1, 2, 3].map((receivers) =>
  Array.from({ length: 64 }, (_, antennaSelection) => sortChains(antennaSelection, receivers)),
);

const chainOrderOf = (antennaSelection: number, receivers: number): readonly number[] =>
  chainOrders[receivers]?.[antennaSelection & 63] ?? [];

/** Reads the packed CSI values at `offset`. They are ordered by group, then receiver, then transmitter. */
export const readIntelCsi = (
  view: DataView,
  offset: number,
  receivers: number,
  transmitters: number,
  antennaSelection: number,
) => {
  const antennaPairs = receivers * transmitters;
  const csi = new Float64Array(2 * toneGroupCount * antennaPairs);
  const chains = chainOrderOf(antennaSelection, receivers);
  for (let pair = 0; pair < antennaPairs; pair++) {
    const chain = Math.floor(pair / transmitters);
    let outputIndex = 2 * toneGroupCount * ((chains[chain] as number) * transmitters + (pair - chain * transmitters));
    let bitOffset = 3 + 16 * pair;
    for (let group = 0; group < toneGroupCount; group++, bitOffset += 3 + 16 * antennaPairs) {
      const word = view.getUint32(offset + (bitOffset >> 3), true) >>> (bitOffset & 7);
      csi[outputIndex++] = (word << 24) >> 24;
      csi[outputIndex++] = (word << 16) >> 24;
    }
  }
  return csi;
};

/** A lookup table from RSSI in dB to linear power. An RSSI of 0 means no signal. */
const powerByRssi = Float64Array.from({ length: 256 }, (_, rssi) => (rssi === 0 ? 0 : 10 ** (rssi / 10)));

export const totalRssiDbm = (rssiA: number, rssiB: number, rssiC: number, agc: number): number | undefined => {
  const power = (powerByRssi[rssiA] ?? 0) + (powerByRssi[rssiB] ?? 0) + (powerByRssi[rssiC] ?? 0);
  return power === 0 ? undefined : 10 * Math.log10(power) - rssiOffsetDb - agc;
};

const readWsrFields = ({ buffer, view }: CaptureBytes, offset: number) => ({
  sender: macAt(buffer, offset + 8),
  details: {
    sequence: view.getUint32(offset + 14, true),
    ...hostTimestampField(1e6 * view.getUint32(offset, true) + view.getUint32(offset + 4, true)),
  },
});

/**
 * @param extraBytes number of bytes between header and values
 * @param sender the sender in the preceding packet record
 */
const readFrame = (bytes: CaptureBytes, offset: number, extraBytes: number, sender: string | undefined): CsiFrame => {
  const { view } = bytes;
  const wsrFields = extraBytes === wsrExtensionBytes ? readWsrFields(bytes, offset + bodyBytes) : undefined;
  const receivers = view.getUint8(offset + bodyFields.receivers);
  const transmitters = view.getUint8(offset + bodyFields.transmitters);
  const antennaSelection = view.getUint8(offset + bodyFields.antennaSelection);
  const rssiA = view.getUint8(offset + bodyFields.rssiA);
  const rssiB = view.getUint8(offset + bodyFields.rssiB);
  const rssiC = view.getUint8(offset + bodyFields.rssiC);
  const agc = view.getUint8(offset + bodyFields.agc);
  const rate = view.getUint16(offset + bodyFields.rate, true);
  const is40Mhz = (rate & bandwidth40MhzFlag) !== 0;
  const details = {
    count: view.getUint16(offset + bodyFields.count, true),
    rssiA,
    rssiB,
    rssiC,
    noise: view.getInt8(offset + bodyFields.noise),
    agc,
    antennas: antennaSelection,
    rate,
  };
  return csiFrame({
    format: 'intel5300',
    timeUs: view.getUint32(offset, true),
    sender: wsrFields?.sender ?? sender,
    rssiDbm: totalRssiDbm(rssiA, rssiB, rssiC, agc),
    noiseDbm: measuredDbm(view.getInt8(offset + bodyFields.noise)),
    bandwidthMhz: is40Mhz ? 40 : 20,
    receivers,
    transmitters,
    tones: is40Mhz ? intelTones40Mhz : intelTones20Mhz,
    csi: readIntelCsi(view, offset + bodyBytes + extraBytes, receivers, transmitters, antennaSelection),
    details: wsrFields === undefined ? details : { ...details, ...wsrFields.details },
  });
};

const isCountInRange = (value: number, max: number): boolean => value >= 1 && value <= max;

class IntelReader implements CaptureRecordReader {
  readonly headerBytes = headerBytes + bodyBytes;
  /** The sender in the preceding packet record. */
  #lastSender: string | undefined;

  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    if (view.getUint8(offset + 2) !== csiCode) return false;
    const bodyOffset = offset + headerBytes;
    const receivers = view.getUint8(bodyOffset + bodyFields.receivers);
    const transmitters = view.getUint8(bodyOffset + bodyFields.transmitters);
    const expectedBytes = intelCsiBytes(receivers * transmitters);
    return (
      isCountInRange(receivers, chainsMax) &&
      isCountInRange(transmitters, chainsMax) &&
      view.getUint16(bodyOffset + bodyFields.csiBytes, true) === expectedBytes &&
      [0, wsrExtensionBytes].includes(view.getUint16(offset) - 1 - bodyBytes - expectedBytes)
    );
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    const { view, end } = bytes;
    if (end - offset < headerBytes) return incompleteRecord(headerBytes);
    const recordBytes = 2 + view.getUint16(offset);
    const code = view.getUint8(offset + 2);
    if (code !== csiCode) {
      return nonCsiCodes.includes(code) && recordBytes >= headerBytes
        ? this.#skip(bytes, offset, recordBytes)
        : outOfSyncRecord('no record');
    }
    if (end - offset < this.headerBytes) return incompleteRecord(this.headerBytes);
    if (!this.isRecordStart(bytes, offset)) return this.#handleLengthMismatch(bytes, offset, recordBytes);
    if (end - offset < recordBytes) return incompleteRecord(recordBytes);
    const extraBytes =
      recordBytes - this.headerBytes - view.getUint16(offset + headerBytes + bodyFields.csiBytes, true);
    const frame = readFrame(bytes, offset + headerBytes, extraBytes, this.#lastSender);
    this.#lastSender = undefined;
    return { kind: 'frame', bytes: recordBytes, frame };
  }

  /** Skips a record without CSI. It has no checksum, so its length is trusted only if another record follows. */
  #skip({ buffer, view, end, isAtEnd }: CaptureBytes, offset: number, recordBytes: number): ParsedRecord {
    const nextOffset = offset + recordBytes;
    if (end < nextOffset || (end < nextOffset + headerBytes && !isAtEnd))
      return incompleteRecord(recordBytes + headerBytes);
    const code = end < nextOffset + headerBytes ? csiCode : view.getUint8(nextOffset + 2);
    if (code !== csiCode && !nonCsiCodes.includes(code)) return outOfSyncRecord('no record');
    if (view.getUint8(offset + 2) === packetCode)
      this.#lastSender = readSenderMac(buffer, offset + headerBytes, nextOffset);
    return nonCsiRecord(recordBytes);
  }

  /** Handles a record whose lengths disagree. The outer length is trusted if another record follows at that offset. */
  #handleLengthMismatch(bytes: CaptureBytes, offset: number, recordBytes: number): ParsedRecord {
    const nextOffset = offset + recordBytes;
    if (bytes.end - nextOffset < this.headerBytes) return outOfSyncRecord('lengths differ');
    return this.isRecordStart(bytes, nextOffset)
      ? damagedRecord(recordBytes, 'lengths differ')
      : outOfSyncRecord('lengths differ');
  }
}

/** A reader that is used only to test whether a file has this format. */
const detectionReader = new IntelReader();

/**
 * Whether the first record would be valid if its length were read as little-endian, as some custom loggers write it.
 */
export const hasLittleEndianLength = (firstBytes: Buffer): boolean => {
  const end = detectionReader.headerBytes;
  if (firstBytes.length < end) return false;
  const buffer = Buffer.from(firstBytes.subarray(0, end));
  buffer.writeUInt16BE(firstBytes.readUInt16LE());
  const view = new DataView(buffer.buffer, buffer.byteOffset, end);
  return detectionReader.isRecordStart({ buffer, view, end, isAtEnd: false }, 0);
};

export const intel5300: CaptureFormat = {
  format: 'intel5300',
  name: 'Intel 5300 (Linux 802.11n CSI Tool)',
  open(bytes, offset) {
    const { view, end } = bytes;
    if (end - offset < detectionReader.headerBytes) return undefined;
    // Skip any packet records that precede the first CSI record.
    let nextOffset = offset;
    while (nextOffset + detectionReader.headerBytes <= end && nonCsiCodes.includes(view.getUint8(nextOffset + 2))) {
      nextOffset += 2 + view.getUint16(nextOffset);
    }
    return nextOffset + detectionReader.headerBytes <= end && detectionReader.isRecordStart(bytes, nextOffset)
      ? new IntelReader()
      : undefined;
  },
};
