/**
 * Builds captures in every format from the documented layouts, independently of the readers. Each value encodes its
 * receiver, transmitter and tone, so a misplaced value is detected.
 */
import type { CsiFormat } from '../../../hardware/ports.ts';
import { pack, packBits } from './pack.ts';

/** The expected 8-bit value at each position. */
const realAt = (receiver: number, transmitter: number, index: number): number =>
  ((index * 7 + transmitter * 31 + receiver * 57) % 199) - 99;
const imaginaryAt = (receiver: number, transmitter: number, index: number): number =>
  ((index * 11 + transmitter * 17 + receiver * 41) % 193) - 96;

export interface Shape {
  readonly receivers: number;
  readonly transmitters: number;
  readonly tones: number;
}

/** Returns the expected values in the layout of `CsiFrame.csi`. */
export const expectedCsi = ({ receivers, transmitters, tones }: Shape): number[] => {
  const csi: number[] = [];
  for (let r = 0; r < receivers; r++)
    for (let t = 0; t < transmitters; t++)
      for (let i = 0; i < tones; i++) csi.push(realAt(r, t, i), imaginaryAt(r, t, i));
  return csi;
};

const mac = Buffer.from('0016ea123456', 'hex');

// ── Nexmon ──────────────────────────────────────────────────────────────────

export interface Nexmon {
  readonly chip: number;
  readonly tones: number;
  /** Generates the CSI words. Default: int16 pairs. */
  readonly word?: (index: number) => number;
  /** Whether to use the old header, which has no RSSI. */
  readonly isOld?: boolean;
  readonly trailing?: number;
}

const words16 = (low: number, high: number): number => ((low & 0xffff) | ((high & 0xffff) << 16)) >>> 0;
const int16Word = (index: number): number => words16(realAt(0, 0, index), imaginaryAt(0, 0, index));
/** The older firmware has the imaginary part first. */
const oldWord = (index: number): number => words16(imaginaryAt(0, 0, index), realAt(0, 0, index));

export const nexmonDatagram = ({ chip, tones, isOld = false, trailing = 0, ...options }: Nexmon): Buffer => {
  const word = options.word ?? (isOld ? oldWord : int16Word);
  const width = { 64: 2, 128: 3, 256: 4 }[tones] ?? 0;
  const magic = isOld ? 0x11111111 : 0x88c61111;
  const header = pack('IsHHHH', magic, mac, 77, 0x0a, 0xc000 | (width << 11) | 42, chip);
  const words = Array.from({ length: tones }, (_, index) => word(index));
  return Buffer.concat([header, pack('I'.repeat(tones), ...words), Buffer.alloc(trailing)]);
};

/** The "-plus" firmware: three addresses, frame control, sequence, RSSI, ten reserved bytes. */
export const plusDatagram = (tones: number): Buffer => {
  const datagram = nexmonDatagram({ chip: 0x65, tones });
  const header = pack('IsssHHHs', 0x11111111, mac, mac, mac, 0x88, 77, 0xffd0, Buffer.alloc(10));
  return Buffer.concat([header, datagram.subarray(12)]);
};

const linkHeads: Readonly<Record<number, number>> = { 1: 14, 101: 0, 108: 4, 113: 16, 228: 0 };

/** Wraps a datagram in an IPv4 broadcast from 10.10.10.10 to port 5500. */
export const packet = (datagram: Uint8Array, linkType = 1, port = 5500): Buffer =>
  Buffer.concat([
    Buffer.alloc(linkHeads[linkType] ?? 0),
    pack('>BBHIBB', 0x45, 0, 28 + datagram.length, 0x00010000, 1, 17),
    Buffer.from('00000a0a0a0affffffff', 'hex'),
    pack('>HHHHs', port, port, 8 + datagram.length, 0, datagram),
  ]);

export interface Pcap {
  readonly isLittle?: boolean;
  readonly isNano?: boolean;
  readonly linkType?: number;
}

export const buildPcap = (
  packets: readonly Uint8Array[],
  { isLittle = true, isNano = false, linkType = 1 }: Pcap = {},
) => {
  const order = isLittle ? '' : '>';
  const record = (bytes: Uint8Array, index: number): Buffer =>
    pack(`${order}IIIIs`, 1_600_000_000, (index + 1) * (isNano ? 1000 : 1), bytes.length, bytes.length, bytes);
  const magic = isNano ? 0xa1b23c4d : 0xa1b2c3d4;
  return Buffer.concat([pack(`${order}IHHQII`, magic, 2, 4, 0, 262_144, linkType), ...packets.map(record)]);
};

export const pcapngBlock = (type: number, body: Uint8Array, isLittle = true): Buffer => {
  const padded = Buffer.concat([body, Buffer.alloc((4 - (body.length % 4)) % 4)]);
  const length = padded.length + 12;
  return pack(isLittle ? 'IIsI' : '>IIsI', type, length, padded, length);
};

export const buildPcapng = (packets: readonly Uint8Array[], isLittle = true): Buffer => {
  const block = (type: number, format: string, ...fields: readonly (number | Uint8Array)[]): Buffer =>
    pcapngBlock(type, pack(isLittle ? format : `>${format}`, ...fields), isLittle);
  return Buffer.concat([
    block(0x0a0d0d0a, 'IHHQ', 0x1a2b3c4d, 1, 0, 0),
    // One Ethernet interface with 1 ns resolution.
    block(1, 'HHIHHBBHI', 1, 0, 0, 9, 1, 9, 0, 0, 0),
    ...packets.map((bytes, index) => block(6, 'IIIIIs', 0, 0, 1000 * (index + 1), bytes.length, bytes.length, bytes)),
  ]);
};

// ── Network cards ───────────────────────────────────────────────────────────

/** `antennas[chain]` is the antenna that each chain is connected to. */
const intelBits = ({ receivers, transmitters }: Omit<Shape, 'tones'>, antennas: readonly number[]): Buffer => {
  const fields: (readonly [number, number])[] = [];
  for (let group = 0; group < 30; group++) {
    fields.push([0, 3]);
    for (let chain = 0; chain < receivers; chain++)
      for (let t = 0; t < transmitters; t++)
        fields.push(
          [realAt(antennas[chain] ?? chain, t, group), 8],
          [imaginaryAt(antennas[chain] ?? chain, t, group), 8],
        );
  }
  return packBits(fields);
};

const encodeAntennaSelection = (antennas: readonly number[]): number =>
  antennas.reduce((sum, antenna, chain) => sum | (antenna << (2 * chain)), 0);

export const intelRecord = (shape: Omit<Shape, 'tones'>, antennas: readonly number[], rate = 0x101): Buffer => {
  const bits = intelBits(shape, antennas);
  const { receivers, transmitters } = shape;
  const radio = Uint8Array.of(receivers, transmitters, 33, 37, 41, 0x81, 38, encodeAntennaSelection(antennas));
  const body = pack('IHHsHHs', 1_000_000, 7, 0, radio, bits.length, rate, bits);
  return pack('>HBs', body.length + 1, 0xbb, body);
};

const tenBits = ({ receivers, transmitters, tones }: Shape): Buffer => {
  const fields: (readonly [number, number])[] = [];
  for (let i = 0; i < tones; i++)
    for (let t = 0; t < transmitters; t++)
      for (let r = 0; r < receivers; r++) fields.push([imaginaryAt(r, t, i), 10], [realAt(r, t, i), 10]);
  return packBits(fields);
};

export const atherosRecord = (shape: Shape, isLittle = true, payload = 100): Buffer => {
  const bits = tenBits(shape);
  const { receivers, transmitters, tones } = shape;
  const radio = Uint8Array.of(0, 0, 0x8f, tones === 114 ? 1 : 0, tones, receivers, transmitters, 50, 40, 41, 42);
  const length = 25 + bits.length + payload;
  const fields = [length, 123_456_789, bits.length, 2437, radio, payload, bits, Buffer.alloc(payload, 0xa5)];
  return pack(isLittle ? 'HQHHsHss' : '>HQHHsHss', ...fields);
};

const int16Pairs = (shape: Shape): Buffer => Buffer.from(Int16Array.from(expectedCsi(shape)).buffer);

/** Bits 8 to 10 of `rate` give the modulation (2 HT, 3 VHT, 4 HE), and bits 11 to 13 the width. */
export const feitRecord = (shape: Shape, rate = 0x200): Buffer => {
  const numbers = int16Pairs(shape);
  const header = Buffer.alloc(272);
  header.writeUInt32LE(numbers.length, 0);
  header.writeUInt32LE(99, 8);
  header.set([shape.receivers, shape.transmitters], 46);
  header.writeUInt32LE(shape.tones, 52);
  header.writeUInt32LE(47, 60);
  header.writeUInt32LE(46, 64);
  header.set(mac, 68);
  header.writeUInt32LE(5_000_000, 88);
  header.writeUInt32LE(rate, 92);
  return Buffer.concat([header, numbers]);
};

// ── PicoScenes ──────────────────────────────────────────────────────────────

export const segment = (name: string, version: number, body: Uint8Array): Buffer =>
  pack('IBsHs', 3 + name.length + body.length, name.length, Buffer.from(name), version, body);

const radioNumbers = (shape: Shape): Buffer => {
  const { receivers, transmitters, tones } = shape;
  const places = Int16Array.from({ length: tones }, (_, i) => i - tones / 2);
  const values = Buffer.from(Float64Array.from(expectedCsi(shape)).buffer);
  const sizes = pack('BQQQ', 3, tones, transmitters, receivers);
  return Buffer.concat([Buffer.from(places.buffer), Buffer.from('BBv2'), sizes, Buffer.from('CD@C'), values]);
};

/** PicoScenes has the imaginary part of an AX200 first. */
const swappedPairs = (shape: Shape): Buffer => {
  const csi = expectedCsi(shape);
  return Buffer.from(Int16Array.from(csi, (_, i) => csi[i ^ 1] ?? 0).buffer);
};

const picoNumbers: Readonly<Record<number, (shape: Shape) => Buffer>> = {
  37632: tenBits,
  21248: (shape) => intelBits(shape, [2, 1, 0]),
  8192: swappedPairs,
  8448: swappedPairs,
};

export const picoFrame = (device: number, shape: Shape, version = 4, [noise, rssi] = [-90, -50]): Buffer => {
  const numbers = (picoNumbers[device] ?? radioNumbers)(shape);
  const { receivers, transmitters, tones } = shape;
  // Each version adds one field.
  const since = (first: number, letter: string, value: number): Buffer =>
    version >= first ? pack(letter, value) : Buffer.alloc(0);
  const csi = Buffer.concat([
    pack('HsBHQQI', device, since(4, 'B', 67), 1, 20, 2_412_000_000, 20_000_000, 312_500),
    pack('HBBBsB', tones, transmitters, receivers, 0, since(3, 'H', 1), 0b000110),
    pack('sIs', since(2, 'H', 0), numbers.length, numbers),
  ]);
  const basic = Buffer.alloc(32);
  basic.writeBigUInt64LE(7_000_000n, 2);
  basic.writeInt8(noise, 27);
  basic.writeInt8(rssi, 28);
  const segments = Buffer.concat([segment('RxSBasic', 3, basic), segment('CSI', version, csi)]);
  const received = Buffer.concat([Buffer.alloc(10), mac, Buffer.alloc(14)]);
  const length = 7 + segments.length + received.length;
  return pack('IIHBss', length, 0x20150315, 1, 2, segments, received);
};

// ── ESP32 ───────────────────────────────────────────────────────────────────

export interface Line {
  readonly pairs: number;
  readonly secondary?: number;
  readonly isWide?: boolean;
  /** Indices of the null tones. */
  readonly nulls?: readonly number[];
}

/** Returns the values with the imaginary part first. */
const csiValues = ({ pairs, nulls = [] }: Line): number[] =>
  Array.from({ length: pairs }, (_, i) =>
    nulls.includes(i) ? [0, 0] : [imaginaryAt(0, 0, i), realAt(0, 0, i)],
  ).flat();

const radioColumns = ({ secondary = 0, isWide = false }: Line): string =>
  `-52,11,1,7,${isWide ? 1 : 0},1,1,1,0,0,0,-96,0,8,${secondary},7313,0,101,0`;

/** Builds a line as ESP32-CSI-Tool prints it. */
export const toolLine = (line: Line): string =>
  `CSI_DATA,AP,00:16:EA:12:34:56,${radioColumns(line)},0,7.3,${2 * line.pairs},[${csiValues(line).join(' ')} ]\n`;
/** Builds an esp-csi line for chips up to Wi-Fi 4. */
export const espCsiLine = (line: Line): string =>
  `CSI_DATA,3,00:16:ea:12:34:56,${radioColumns(line)},${2 * line.pairs},1,"[${csiValues(line).join(',')}]"\r\n`;
/** Builds an esp-csi line for the ESP32-C5 and -C6. */
export const espCsi6Line = (line: Line): string =>
  `CSI_DATA,3,00:16:ea:12:34:56,-52,11,-96,30,40,8,7313,101,0,${2 * line.pairs},0,"[${csiValues(line).join(',')}]"\n`;

// ── One of each ─────────────────────────────────────────────────────────────

export interface Capture {
  readonly name: string;
  readonly format: CsiFormat;
  readonly head: Uint8Array;
  /** One record, whose dimensions are given by `shape`. */
  readonly record: Uint8Array;
  readonly shape: Shape;
}

const defineCapture = (
  name: string,
  format: CsiFormat,
  record: Uint8Array | string,
  shape: Shape,
  header = Buffer.alloc(0),
): Capture => ({
  name,
  format,
  head: header,
  record: typeof record === 'string' ? Buffer.from(record) : record,
  shape,
});

const shape = (receivers: number, transmitters: number, tones: number): Shape => ({ receivers, transmitters, tones });

const pcapHead = buildPcap([]);
const pcapRecord = (nexmon: Nexmon): Buffer => buildPcap([packet(nexmonDatagram(nexmon))]).subarray(pcapHead.length);

/** One typical capture for each parser. */
export const captures: readonly Capture[] = [
  defineCapture('Nexmon', 'nexmon', pcapRecord({ chip: 0x65, tones: 256 }), shape(1, 1, 256), pcapHead),
  defineCapture('Intel 5300', 'intel5300', intelRecord({ receivers: 3, transmitters: 2 }, [1, 2, 0]), shape(3, 2, 30)),
  defineCapture('ESP32', 'esp32', toolLine({ pairs: 64 }), shape(1, 1, 64)),
  defineCapture('Atheros', 'atheros', atherosRecord(shape(3, 2, 56)), shape(3, 2, 56)),
  defineCapture('FeitCSI', 'feitcsi', feitRecord(shape(2, 1, 242)), shape(2, 1, 242)),
  defineCapture('PicoScenes', 'picoscenes', picoFrame(0x2000, shape(2, 1, 56)), shape(2, 1, 56)),
];

/** Returns a capture with `count` copies of its record. */
export const repeated = ({ head: header, record }: Capture, count: number): Buffer =>
  Buffer.concat([header, ...Array.from({ length: count }, () => record)]);
