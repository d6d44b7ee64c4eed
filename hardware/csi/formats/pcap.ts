/**
 * Reads Nexmon datagrams from tcpdump and Wireshark packet captures. The formats are specified in
 * draft-ietf-opsawg-pcap (both byte orders, µs and ns resolution) and draft-ietf-opsawg-pcapng.
 */
import type { CsiFrame } from '../../ports.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  damagedRecord,
  headerRecord,
  incompleteRecord,
  outOfSyncRecord,
  nonCsiRecord,
  type ParsedRecord,
} from '../records.ts';
import { ChipIdValidator, isNexmon, readNexmon } from './nexmon.ts';
import { IqOrderDetector } from './nexmonOrder.ts';

/** Bytes before the IP header, by link type: loopback (two kinds), Ethernet, raw IP, Linux "any" (two versions). */
const headerBytesByLinkType: ReadonlyMap<number, number> = new Map([
  [0, 4],
  [1, 14],
  [12, 0],
  [14, 0],
  [101, 0],
  [108, 4],
  [113, 16],
  [228, 0],
  [276, 20],
]);
/** Longest packet in a capture (MAXIMUM_SNAPLEN of libpcap). */
const packetBytesMax = 262_144;
const csiPort = 5500;
const udpProtocol = 17;
const ipHeaderBytesMin = 20;
const udpHeaderBytes = 8;
const secondsPerDay = 86_400;

const ethernetLinkType = 1;
const vlanBytes = 4;
/** VLAN EtherTypes: IEEE 802.1Q, 802.1ad, and the legacy QinQ outer tag. */
const vlanTypes: readonly number[] = [0x8100, 0x88a8, 0x9100];

/** Returns the offset of the IP header. */
const ipHeaderOffset = (view: DataView, packet: number, end: number, linkType: number): number => {
  let ipOffset = packet + (headerBytesByLinkType.get(linkType) ?? packetBytesMax);
  while (
    linkType === ethernetLinkType &&
    ipOffset + vlanBytes < end &&
    vlanTypes.includes(view.getUint16(ipOffset - 2))
  )
    ipOffset += vlanBytes;
  return ipOffset;
};

/** Returns the payload offset of a UDP datagram sent to the Nexmon port, or `undefined` for any other packet. */
const csiPayloadOffset = (view: DataView, packet: number, end: number, linkType: number): number | undefined => {
  const ipOffset = ipHeaderOffset(view, packet, end, linkType);
  if (ipOffset + ipHeaderBytesMin + udpHeaderBytes > end) return undefined;
  const ipVersion = view.getUint8(ipOffset) >> 4;
  if (ipVersion !== 4 || view.getUint8(ipOffset + 9) !== udpProtocol) return undefined;
  const udpOffset = ipOffset + 4 * (view.getUint8(ipOffset) & 15);
  const payloadOffset = udpOffset + udpHeaderBytes;
  return payloadOffset <= end && view.getUint16(udpOffset + 2) === csiPort ? payloadOffset : undefined;
};

interface Packet {
  readonly offset: number;
  readonly bytes: number;
  readonly linkType: number;
  readonly timeUs: number | undefined;
}

/**
 * Base class of the pcap and pcapng readers. It holds the per-capture state: the chip ID and the real/imaginary order.
 */
abstract class PacketReader {
  readonly #iqOrderDetector = new IqOrderDetector();
  readonly #chipIds = new ChipIdValidator();

  /** @param recordLength length of the record that contains the packet */
  protected readPacket(
    capture: CaptureBytes,
    { offset, bytes, linkType, timeUs }: Packet,
    recordLength: number,
  ): ParsedRecord {
    const { view } = capture;
    const payloadOffset = csiPayloadOffset(view, offset, offset + bytes, linkType);
    if (payloadOffset === undefined || !isNexmon(view, payloadOffset, offset + bytes - payloadOffset))
      return nonCsiRecord(recordLength);
    const frame = readNexmon(capture, payloadOffset, offset + bytes - payloadOffset, timeUs, this.#chipIds);
    return typeof frame === 'string'
      ? damagedRecord(recordLength, frame)
      : { kind: 'frame', bytes: recordLength, frame };
  }

  releaseFrames(frames: readonly CsiFrame[], isFinal: boolean): readonly CsiFrame[] {
    return this.#iqOrderDetector.releaseFrames(frames, isFinal);
  }

  warningFor(frame: CsiFrame): string | undefined {
    return this.#iqOrderDetector.warningFor(frame);
  }
}

// ── pcap ────────────────────────────────────────────────────────────────────

const fileHeaderBytes = 24;
const recordHeaderBytes = 16;

/** Byte order and ticks per microsecond, by the first four bytes (big-endian). */
const variantsByMagic = new Map([
  [0xa1b2c3d4, { isLittleEndian: false, ticksPerMicrosecond: 1 }],
  [0xd4c3b2a1, { isLittleEndian: true, ticksPerMicrosecond: 1 }],
  [0xa1b23c4d, { isLittleEndian: false, ticksPerMicrosecond: 1000 }],
  [0x4d3cb2a1, { isLittleEndian: true, ticksPerMicrosecond: 1000 }],
]);

class PcapReader extends PacketReader implements CaptureRecordReader {
  readonly headerBytes = recordHeaderBytes;
  #isLittleEndian = true;
  #ticksPerMicrosecond = 1;
  #linkType = 0;
  /** The timestamp of the last CSI frame, in seconds. Other records are not used, because their time may be invalid. */
  #lastSeconds: number | undefined;

  /**
   * Whether a record starts at `offset`. To rule out chance matches in corrupt data, its timestamp must be close to the
   * previous frame's. If there is no previous frame, the next record's timestamp is used.
   */
  isRecordStart({ view, end }: CaptureBytes, offset: number): boolean {
    if (variantsByMagic.has(view.getUint32(offset))) return true;
    if (!this.#isRecordHeader(view, offset)) return false;
    const seconds = view.getUint32(offset, this.#isLittleEndian);
    const nextOffset = offset + recordHeaderBytes + view.getUint32(offset + 8, this.#isLittleEndian);
    if (this.#lastSeconds !== undefined) return Math.abs(seconds - this.#lastSeconds) <= secondsPerDay;
    if (nextOffset === end) return true;
    return (
      nextOffset + recordHeaderBytes <= end &&
      nextOffset > offset + recordHeaderBytes &&
      this.#isRecordHeader(view, nextOffset) &&
      Math.abs(seconds - view.getUint32(nextOffset, this.#isLittleEndian)) <= secondsPerDay
    );
  }

  #isRecordHeader(view: DataView, offset: number): boolean {
    const capturedBytes = view.getUint32(offset + 8, this.#isLittleEndian);
    return (
      capturedBytes <= packetBytesMax &&
      capturedBytes <= view.getUint32(offset + 12, this.#isLittleEndian) &&
      view.getUint32(offset + 4, this.#isLittleEndian) < 1e6 * this.#ticksPerMicrosecond
    );
  }

  /** Reads a file header. Concatenated captures have several. */
  #readFileHeader({ view, end }: CaptureBytes, offset: number): ParsedRecord | undefined {
    const variant = variantsByMagic.get(view.getUint32(offset));
    if (variant === undefined) return undefined;
    if (end - offset < fileHeaderBytes) return incompleteRecord(fileHeaderBytes);
    this.#isLittleEndian = variant.isLittleEndian;
    this.#ticksPerMicrosecond = variant.ticksPerMicrosecond;
    this.#linkType = view.getUint32(offset + 20, this.#isLittleEndian) & 0xffff;
    this.#lastSeconds = undefined;
    return { ...headerRecord(fileHeaderBytes), headerPart: 'first' };
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    if (bytes.end - offset < recordHeaderBytes) return incompleteRecord(recordHeaderBytes);
    return this.#readFileHeader(bytes, offset) ?? this.#readRecord(bytes, offset);
  }

  #readRecord(bytes: CaptureBytes, offset: number): ParsedRecord {
    const { view } = bytes;
    if (!this.#isRecordHeader(view, offset)) return outOfSyncRecord('no packet');
    const capturedBytes = view.getUint32(offset + 8, this.#isLittleEndian);
    const recordLength = recordHeaderBytes + capturedBytes;
    if (bytes.end - offset < recordLength) return incompleteRecord(recordLength);
    const seconds = view.getUint32(offset, this.#isLittleEndian);
    const timeUs =
      seconds * 1e6 + Math.floor(view.getUint32(offset + 4, this.#isLittleEndian) / this.#ticksPerMicrosecond);
    const packet = { offset: offset + recordHeaderBytes, bytes: capturedBytes, linkType: this.#linkType, timeUs };
    const record = this.readPacket(bytes, packet, recordLength);
    if (record.kind === 'frame') this.#lastSeconds = seconds;
    return record;
  }
}

export const pcap: CaptureFormat = {
  format: 'nexmon',
  name: 'Nexmon (pcap)',
  open({ view, end }, offset) {
    return end - offset >= fileHeaderBytes && variantsByMagic.has(view.getUint32(offset))
      ? new PcapReader()
      : undefined;
  },
};

// ── pcapng ──────────────────────────────────────────────────────────────────

const sectionBlock = 0x0a0d0d0a;
/** The first byte of a section's byte-order magic if the section is little-endian. */
const littleEndianMagicByte = 0x4d;
const interfaceBlock = 1;
/** Packet block types: enhanced (current), obsolete (written until 2012) and simple (no timestamp or interface). */
const packetBlock = 6;
const obsoletePacketBlock = 2;
const simplePacketBlock = 3;
/** Size of the fixed block fields: the type, the length, and the trailing copy of the length. */
const blockOverheadBytes = 12;
/** Maximum size of other blocks, such as name resolution blocks. */
const otherBlockBytesMax = 2 ** 22;
/** Maximum number of interfaces. Real captures have only a few. */
const interfacesMax = 256;

interface CaptureInterface {
  readonly linkType: number;
  readonly ticksPerMicrosecond: number;
  readonly offsetSeconds: number;
}

class PcapngReader extends PacketReader implements CaptureRecordReader {
  readonly headerBytes = blockOverheadBytes;
  #isLittleEndian: boolean;
  #interfaces: CaptureInterface[] = [];

  constructor(isLittleEndian: boolean) {
    super();
    this.#isLittleEndian = isLittleEndian;
  }

  /** Accepts only known block types, because a search after damage may find data that looks like a block. */
  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    const type = view.getUint32(offset, this.#isLittleEndian);
    const isKnownType = type === sectionBlock || (type > 0 && type <= 10);
    return isKnownType && this.#isValidLength(view.getUint32(offset + 4, this.#isLittleEndian), packetBytesMax + 1024);
  }

  #isValidLength(length: number, max: number): boolean {
    return length >= blockOverheadBytes && length % 4 === 0 && length <= max;
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    if (bytes.end - offset < blockOverheadBytes) return incompleteRecord(blockOverheadBytes);
    const { view } = bytes;
    if (view.getUint32(offset) === sectionBlock) {
      this.#isLittleEndian = view.getUint8(offset + 8) === littleEndianMagicByte;
      this.#interfaces = [];
    }
    const recordLength = view.getUint32(offset + 4, this.#isLittleEndian);
    if (!this.#isValidLength(recordLength, otherBlockBytesMax)) return outOfSyncRecord('no block');
    if (bytes.end - offset < recordLength) return incompleteRecord(recordLength);
    if (view.getUint32(offset + recordLength - 4, this.#isLittleEndian) !== recordLength) return outOfSyncRecord('no block');
    const type = view.getUint32(offset, this.#isLittleEndian);
    if (type === interfaceBlock && recordLength >= 20) this.#addInterface(view, offset, recordLength);
    if (type === sectionBlock || type === interfaceBlock)
      return { ...headerRecord(recordLength), headerPart: type === sectionBlock ? 'first' : 'next' };
    if (type === simplePacketBlock && recordLength >= 16) return this.#readSimplePacket(bytes, offset, recordLength);
    const isPacket = (type === packetBlock || type === obsoletePacketBlock) && recordLength >= 32;
    return isPacket
      ? this.#readBlock(bytes, offset, recordLength, type === obsoletePacketBlock)
      : headerRecord(recordLength);
  }

  #addInterface(view: DataView, offset: number, recordLength: number): void {
    let ticksPerMicrosecond = 1;
    let offsetSeconds = 0;
    for (let optionOffset = offset + 16; optionOffset + 8 <= offset + recordLength - 4; ) {
      const code = view.getUint16(optionOffset, this.#isLittleEndian);
      const length = view.getUint16(optionOffset + 2, this.#isLittleEndian);
      // The if_tsresol option gives the timestamp resolution as a power of 10, or of 2 if the highest bit is set.
      if (code === 9) {
        const exponent = view.getUint8(optionOffset + 4);
        ticksPerMicrosecond = (exponent & 0x80 ? 2 ** (exponent & 0x7f) : 10 ** exponent) / 1e6;
      }
      // The if_tsoffset option gives a number of seconds to add to every timestamp.
      if (code === 14 && length === 8 && optionOffset + 12 <= offset + recordLength)
        offsetSeconds = Number(view.getBigInt64(optionOffset + 4, this.#isLittleEndian));
      optionOffset += 4 + 4 * Math.ceil(length / 4);
    }
    const linkType = view.getUint16(offset + 8, this.#isLittleEndian);
    if (this.#interfaces.length < interfacesMax)
      this.#interfaces.push({ linkType, ticksPerMicrosecond, offsetSeconds });
  }

  #readBlock(bytes: CaptureBytes, offset: number, recordLength: number, isObsoleteBlock: boolean): ParsedRecord {
    const { view } = bytes;
    const interfaceId = isObsoleteBlock
      ? view.getUint16(offset + 8, this.#isLittleEndian)
      : view.getUint32(offset + 8, this.#isLittleEndian);
    const capturedBytes = view.getUint32(offset + 20, this.#isLittleEndian);
    const captureInterface = this.#interfaces[interfaceId];
    if (captureInterface === undefined || capturedBytes > recordLength - 32)
      return damagedRecord(recordLength, 'no packet');
    const ticks =
      view.getUint32(offset + 12, this.#isLittleEndian) * 2 ** 32 + view.getUint32(offset + 16, this.#isLittleEndian);
    const timeUs = Math.floor(ticks / captureInterface.ticksPerMicrosecond) + 1e6 * captureInterface.offsetSeconds;
    return this.readPacket(
      bytes,
      { offset: offset + 28, bytes: capturedBytes, linkType: captureInterface.linkType, timeUs },
      recordLength,
    );
  }

  /** Reads a simple packet block. It stores only the original packet length, so fewer bytes may have been captured. */
  #readSimplePacket(bytes: CaptureBytes, offset: number, recordLength: number): ParsedRecord {
    const [captureInterface] = this.#interfaces;
    if (captureInterface === undefined) return damagedRecord(recordLength, 'no packet');
    const capturedBytes = Math.min(bytes.view.getUint32(offset + 8, this.#isLittleEndian), recordLength - 16);
    const packet = {
      offset: offset + 12,
      bytes: capturedBytes,
      linkType: captureInterface.linkType,
      timeUs: undefined,
    };
    return this.readPacket(bytes, packet, recordLength);
  }
}

export const pcapng: CaptureFormat = {
  format: 'nexmon',
  name: 'Nexmon (pcapng)',
  open({ view, end }, offset) {
    const isPcapng = end - offset >= blockOverheadBytes && view.getUint32(offset) === sectionBlock;
    return isPcapng ? new PcapngReader(view.getUint8(offset + 8) === littleEndianMagicByte) : undefined;
  },
};
