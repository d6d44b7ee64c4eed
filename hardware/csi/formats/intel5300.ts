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
  lostSync,
  macAt,
  measuredDbm,
  needMore,
  otherRecord,
  type ParsedRecord,
  pcTimeDetail,
  readSenderMac,
} from '../records.ts';
import { intelTones20Mhz, intelTones40Mhz } from '../tones.ts';

const csiCode = 0xbb;
/** The code of a record that holds a received packet. The next record holds its CSI. */
const packetCode = 0xc1;
/** Records with received packets and headers, which are optional in a log. */
const otherCodes: readonly number[] = [0xc0, packetCode, 0xc3];
const headerBytes = 3;
const bodyBytes = 20;
/** Size of the WSR toolbox fields between header and values: Unix time (s, µs), sender and frame number. */
const wsrBytes = 18;
const toneGroupCount = 30;
const chainsMax = 3;
/** The bit in `rate_n_flags` that marks a 40 MHz packet. */
const wideFlag = 0x800;
/** Offset between RSSI and dBm (get_total_rss.m). */
const rssiOffsetDb = 44;

/** Returns the size of the CSI matrix. Each group is preceded by three unused bits. */
export const intelCsiBytes = (pairs: number): number => (toneGroupCount * (pairs * 16 + 3) + 7) >> 3;

/**
 * Returns the position of each chain when sorted by antenna. The chip assigns its chains to the strongest antennas
 * first. If the selection lists an antenna twice, it is invalid and the order is left unchanged.
 */
const sortChains = (selection: number, receivers: number): readonly number[] => {
  const antennas = Array.from({ length: receivers }, (_, chain) => (selection >> (2 * chain)) & 3);
  if (new Set(antennas).size < receivers) return antennas.map((_, chain) => chain);
  return antennas.map((antenna) => antennas.filter((candidate) => candidate < antenna).length);
};

/** Precomputed chain orders for each receiver count and each 6-bit antenna selection. */
const chainOrders = [0, 1, 2, 3].map((receivers) =>
  Array.from({ length: 64 }, (_, selection) => sortChains(selection, receivers)),
);

const chainOrderOf = (selection: number, receivers: number): readonly number[] =>
  chainOrders[receivers]?.[selection & 63] ?? [];

/** Reads the packed CSI values at `offset`. They are ordered by group, then receiver, then transmitter. */
export const readGroups = (
  view: DataView,
  offset: number,
  receivers: number,
  transmitters: number,
  selection: number,
) => {
  const pairs = receivers * transmitters;
  const csi = new Float64Array(2 * toneGroupCount * pairs);
  const chains = chainOrderOf(selection, receivers);
  for (let pair = 0; pair < pairs; pair++) {
    const chain = Math.floor(pair / transmitters);
    let outputIndex = 2 * toneGroupCount * ((chains[chain] as number) * transmitters + (pair - chain * transmitters));
    let bit = 3 + 16 * pair;
    for (let group = 0; group < toneGroupCount; group++, bit += 3 + 16 * pairs) {
      const word = view.getUint32(offset + (bit >> 3), true) >>> (bit & 7);
      csi[outputIndex++] = (word << 24) >> 24;
      csi[outputIndex++] = (word << 16) >> 24;
    }
  }
  return csi;
};

/** Power for each RSSI value; 0 means no signal. */
const powerByRssi = Float64Array.from({ length: 256 }, (_, rssi) => (rssi === 0 ? 0 : 10 ** (rssi / 10)));

export const totalRssiDbm = (a: number, b: number, c: number, agc: number): number | undefined => {
  const power = (powerByRssi[a] ?? 0) + (powerByRssi[b] ?? 0) + (powerByRssi[c] ?? 0);
  return power === 0 ? undefined : 10 * Math.log10(power) - rssiOffsetDb - agc;
};

const readWsr = ({ buffer, view }: CaptureBytes, offset: number) => ({
  sender: macAt(buffer, offset + 8),
  details: {
    sequence: view.getUint32(offset + 14, true),
    ...pcTimeDetail(1e6 * view.getUint32(offset, true) + view.getUint32(offset + 4, true)),
  },
});

/**
 * @param extraBytes number of bytes between header and values
 * @param sender the sender in the preceding packet record
 */
const readFrame = (bytes: CaptureBytes, offset: number, extraBytes: number, sender: string | undefined): CsiFrame => {
  const { view } = bytes;
  const wsr = extraBytes === wsrBytes ? readWsr(bytes, offset + bodyBytes) : undefined;
  const receivers = view.getUint8(offset + 8);
  const transmitters = view.getUint8(offset + 9);
  const selection = view.getUint8(offset + 15);
  const rssiA = view.getUint8(offset + 10);
  const rssiB = view.getUint8(offset + 11);
  const rssiC = view.getUint8(offset + 12);
  const agc = view.getUint8(offset + 14);
  const rate = view.getUint16(offset + 18, true);
  const isWide = (rate & wideFlag) !== 0;
  const details = {
    count: view.getUint16(offset + 4, true),
    rssiA,
    rssiB,
    rssiC,
    noise: view.getInt8(offset + 13),
    agc,
    antennas: selection,
    rate,
  };
  return csiFrame({
    format: 'intel5300',
    timeUs: view.getUint32(offset, true),
    sender: wsr?.sender ?? sender,
    rssiDbm: totalRssiDbm(rssiA, rssiB, rssiC, agc),
    noiseDbm: measuredDbm(view.getInt8(offset + 13)),
    bandwidthMhz: isWide ? 40 : 20,
    receivers,
    transmitters,
    tones: isWide ? intelTones40Mhz : intelTones20Mhz,
    csi: readGroups(view, offset + bodyBytes + extraBytes, receivers, transmitters, selection),
    details: wsr === undefined ? details : { ...details, ...wsr.details },
  });
};

const isOneToMax = (value: number, max: number): boolean => value >= 1 && value <= max;

class IntelReader implements CaptureRecordReader {
  readonly headerBytes = headerBytes + bodyBytes;
  /** The sender in the preceding packet record. */
  #lastSender: string | undefined;

  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    if (view.getUint8(offset + 2) !== csiCode) return false;
    const bodyOffset = offset + headerBytes;
    const receivers = view.getUint8(bodyOffset + 8);
    const transmitters = view.getUint8(bodyOffset + 9);
    const expectedBytes = intelCsiBytes(receivers * transmitters);
    return (
      isOneToMax(receivers, chainsMax) &&
      isOneToMax(transmitters, chainsMax) &&
      view.getUint16(bodyOffset + 16, true) === expectedBytes &&
      [0, wsrBytes].includes(view.getUint16(offset) - 1 - bodyBytes - expectedBytes)
    );
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    const { view, end } = bytes;
    if (end - offset < headerBytes) return needMore(headerBytes);
    const recordBytes = 2 + view.getUint16(offset);
    const code = view.getUint8(offset + 2);
    if (code !== csiCode) {
      return otherCodes.includes(code) && recordBytes >= headerBytes
        ? this.#skip(bytes, offset, recordBytes)
        : lostSync('no record');
    }
    if (end - offset < this.headerBytes) return needMore(this.headerBytes);
    if (!this.isRecordStart(bytes, offset)) return this.#handleLengthMismatch(bytes, offset, recordBytes);
    if (end - offset < recordBytes) return needMore(recordBytes);
    const extraBytes = recordBytes - this.headerBytes - view.getUint16(offset + headerBytes + 16, true);
    const frame = readFrame(bytes, offset + headerBytes, extraBytes, this.#lastSender);
    this.#lastSender = undefined;
    return { kind: 'frame', bytes: recordBytes, frame };
  }

  /** Skips a record without CSI. It has no checksum, so its length is trusted only if another record follows. */
  #skip({ buffer, view, end, isAtEnd: isFinal }: CaptureBytes, offset: number, recordBytes: number): ParsedRecord {
    const nextOffset = offset + recordBytes;
    if (end < nextOffset || (end < nextOffset + headerBytes && !isFinal)) return needMore(recordBytes + headerBytes);
    const code = end < nextOffset + headerBytes ? csiCode : view.getUint8(nextOffset + 2);
    if (code !== csiCode && !otherCodes.includes(code)) return lostSync('no record');
    if (view.getUint8(offset + 2) === packetCode)
      this.#lastSender = readSenderMac(buffer, offset + headerBytes, nextOffset);
    return otherRecord(recordBytes);
  }

  /** Handles a record whose lengths disagree. The outer length is trusted if another record follows at that offset. */
  #handleLengthMismatch(bytes: CaptureBytes, offset: number, recordBytes: number): ParsedRecord {
    const nextOffset = offset + recordBytes;
    if (bytes.end - nextOffset < this.headerBytes) return lostSync('lengths differ');
    return this.isRecordStart(bytes, nextOffset)
      ? damagedRecord(recordBytes, 'lengths differ')
      : lostSync('lengths differ');
  }
}

/** Used only to recognise the format. */
const detectionReader = new IntelReader();

/**
 * Whether the first record would be valid if its length were big-endian. Some custom loggers write the host's order.
 */
export const hasLittleEndianLength = (head: Buffer): boolean => {
  const end = detectionReader.headerBytes;
  if (head.length < end) return false;
  const buffer = Buffer.from(head.subarray(0, end));
  buffer.writeUInt16BE(head.readUInt16LE());
  const view = new DataView(buffer.buffer, buffer.byteOffset, end);
  return detectionReader.isRecordStart({ buffer, view, end, isAtEnd: false }, 0);
};

export const intel5300: CaptureFormat = {
  format: 'intel5300',
  name: 'Intel 5300 (Linux 802.11n CSI Tool)',
  open(bytes, offset) {
    const { view, end } = bytes;
    if (end - offset < detectionReader.headerBytes) return undefined;
    // The log may begin with packets.
    let nextOffset = offset;
    while (nextOffset + detectionReader.headerBytes <= end && otherCodes.includes(view.getUint8(nextOffset + 2))) {
      nextOffset += 2 + view.getUint16(nextOffset);
    }
    return nextOffset + detectionReader.headerBytes <= end && detectionReader.isRecordStart(bytes, nextOffset)
      ? new IntelReader()
      : undefined;
  },
};
