/**
 * Parses the `CSI` segment of a PicoScenes frame. It has a versioned header, followed by the channel values in the
 * native format of the device: Atheros, Intel 5300, Intel AX or a software-defined radio (SDR).
 */
import { type CaptureBytes, readUint64 } from '../records.ts';
import { intelTones20Mhz, intelTones40Mhz, usedTonesForCount } from '../tones.ts';
import { atherosCsiBytes, readTenBitCsi } from './atheros.ts';
import { readInt16Pairs } from './feitcsi.ts';
import { intelCsiBytes, readIntelCsi } from './intel5300.ts';

export interface Segment {
  readonly name: string;
  readonly version: number;
  readonly offset: number;
  readonly end: number;
}

const tonesMax = 8192;
const chainsMax = 16;

/**
 * Length of the header by version. Later versions add the tone offset, the number of measurements, the firmware, and
 * a second carrier with a flag.
 */
const csiHeaderBytesByVersion: ReadonlyMap<number, number> = new Map([
  [1, 35],
  [2, 37],
  [3, 39],
  [4, 40],
  [5, 49],
  [6, 49],
  [7, 49],
]);

const secondCarrierVersionMin = 5;
const secondCarrierBytes = 9;

const modulations: readonly string[] = ['legacy', 'HT', 'VHT', 'HE', 'HE'];

interface CsiHeader {
  readonly device: number;
  readonly modulation: string;
  readonly bandwidthMhz: number;
  readonly carrierHz: number;
  readonly toneCount: number;
  readonly transmitters: number;
  readonly receivers: number;
  readonly antennas: number;
  readonly toneOffset: number;
  /** The byte offset at which the CSI values start. `bytes` is their length. */
  readonly offset: number;
  readonly bytes: number;
}

interface PicoCsi {
  readonly device: string;
  readonly modulation: string;
  readonly bandwidthMhz: number;
  readonly carrierHz: number;
  readonly receivers: number;
  readonly transmitters: number;
  readonly tones: Int16Array;
  readonly csi: Float64Array;
  /** Software radio clocks count nanoseconds, and network card clocks count microseconds. */
  readonly ticksPerMicrosecond: number;
}

const readCsiHeader = (view: DataView, offset: number, version: number, bytes: number): CsiHeader => {
  const firmwareBytes = version >= 4 ? 1 : 0;
  const fieldsOffset = offset + firmwareBytes;
  const end = offset + bytes;
  const countsOffset = fieldsOffset + (version >= secondCarrierVersionMin ? secondCarrierBytes : 0);
  return {
    device: view.getUint16(offset, true),
    modulation: modulations[view.getInt8(fieldsOffset + 2)] ?? 'unknown',
    bandwidthMhz: view.getUint16(fieldsOffset + 3, true),
    carrierHz: readUint64(view, fieldsOffset + 5, true),
    toneCount: view.getUint16(countsOffset + 25, true),
    transmitters: view.getUint8(countsOffset + 27),
    receivers: view.getUint8(countsOffset + 28),
    antennas: view.getUint8(end - (version === 1 ? 5 : 7)),
    toneOffset: version === 1 ? 0 : view.getInt16(end - 6, true),
    offset: end,
    bytes: view.getUint32(end - 4, true),
  };
};

interface CsiValues {
  readonly transmitters: number;
  readonly tones: Int16Array;
  readonly csi: Float64Array;
}

/** Reads the CSI values in one device's format. Returns `undefined` if they are incomplete. */
type CsiValuesReader = (view: DataView, header: CsiHeader, buffer: Buffer) => CsiValues | undefined;

/**
 * Reads Atheros values. The transmitter count is derived from the length, because the header omits extra sounding
 * streams.
 */
const readAtheros: CsiValuesReader = (view, { offset, bytes, toneCount, receivers }) => {
  const transmitters = Math.floor(bytes / atherosCsiBytes(toneCount, receivers));
  if (transmitters < 1 || transmitters > chainsMax) return undefined;
  return {
    transmitters,
    tones: usedTonesForCount(toneCount),
    csi: readTenBitCsi(view, offset, toneCount, receivers, transmitters),
  };
};

const readIntel5300: CsiValuesReader = (view, { offset, bytes, receivers, antennas, bandwidthMhz }) => {
  const transmitters = Math.floor((bytes - 12) / 60 / receivers);
  if (receivers > 3 || transmitters < 1 || transmitters > chainsMax || bytes < intelCsiBytes(receivers * transmitters))
    return undefined;
  const tones = bandwidthMhz === 40 ? intelTones40Mhz : intelTones20Mhz;
  return { transmitters, tones, csi: readIntelCsi(view, offset, receivers, transmitters, antennas) };
};

const readIntelAx: CsiValuesReader = (
  _view,
  { offset, bytes, toneCount, receivers, transmitters, modulation },
  buffer,
) => {
  const antennaPairs = receivers * transmitters;
  if (bytes < 4 * toneCount * antennaPairs) return undefined;
  const csi = readInt16Pairs(buffer, offset, {
    tones: toneCount,
    pairs: antennaPairs,
    modulation,
    isImaginaryFirst: true,
  });
  return { transmitters, tones: usedTonesForCount(csi.length / 2 / antennaPairs, modulation === 'VHT'), csi };
};

/** Reads the header of a matrix: "BB", version, number of dimensions, their sizes, and the number format. */
const readMatrixHeader = (view: DataView, offset: number, end: number) => {
  const dimensions = view.getUint8(offset + 4);
  const sizeBytes = view.getUint8(offset + 3) === '1'.charCodeAt(0) ? 4 : 8;
  const typeOffset = offset + 5 + dimensions * sizeBytes;
  if (view.getUint16(offset) !== 0x4242 || dimensions < 1 || dimensions > 4 || typeOffset + 4 > end) return undefined;
  const sizes = Array.from({ length: 4 }, (_, i) =>
    i < dimensions ? view.getUint32(offset + 5 + i * sizeBytes, true) : 1,
  );
  const bits = view.getUint8(typeOffset + 2);
  const isComplex = view.getUint8(typeOffset) === 'C'.charCodeAt(0);
  return isComplex && (bits === 64 || bits === 32)
    ? { sizes, bits, isRowMajor: view.getUint8(typeOffset + 3) === 'R'.charCodeAt(0), offset: typeOffset + 4 }
    : undefined;
};

const readSdr: CsiValuesReader = (
  view,
  { offset, bytes, toneCount, receivers, transmitters: declaredTransmitters },
) => {
  const end = offset + bytes;
  const matrix = 2 * toneCount + 5 > bytes ? undefined : readMatrixHeader(view, offset + 2 * toneCount, end);
  if (matrix === undefined) return undefined;
  const [tones = 0, transmitters = 0, receiverCount = 0, measurements = 0] = matrix.sizes;
  const valueBytes = matrix.bits / 4;
  const areSizesValid =
    tones === toneCount &&
    receiverCount === receivers &&
    transmitters >= declaredTransmitters &&
    transmitters <= chainsMax;
  if (
    !areSizesValid ||
    measurements < 1 ||
    matrix.offset + tones * transmitters * receiverCount * measurements * valueBytes > end
  )
    return undefined;
  const csi = new Float64Array(2 * tones * transmitters * receiverCount);
  const readFloat = (position: number): number =>
    matrix.bits === 64 ? view.getFloat64(position, true) : view.getFloat32(position, true);
  for (let i = 0; i < csi.length / 2; i++) {
    const tone = i % tones;
    const pair = Math.floor(i / tones);
    const transmitter = pair % transmitters;
    const receiver = Math.floor(pair / transmitters);
    // In column-major order the tone changes fastest, as in `csi`. In row-major order the last dimension changes
    // fastest.
    const position = matrix.isRowMajor
      ? ((tone * transmitters + transmitter) * receiverCount + receiver) * measurements
      : i;
    csi[2 * i] = readFloat(matrix.offset + position * valueBytes);
    csi[2 * i + 1] = readFloat(matrix.offset + position * valueBytes + valueBytes / 2);
  }
  return {
    transmitters,
    tones: Int16Array.from({ length: toneCount }, (_, i) => view.getInt16(offset + 2 * i, true)),
    csi,
  };
};

/** A network card or software radio. */
interface Device {
  readonly name: string;
  readonly read: CsiValuesReader;
  /** Returns the size of this device's CSI data in bytes, for a number of subcarriers and antenna pairs. */
  readonly csiBytes?: (tones: number, antennaPairs: number) => number;
}

const intelAxCsiBytes = (tones: number, antennaPairs: number): number => 4 * tones * antennaPairs;

const devices: ReadonlyMap<number, Device> = new Map<number, Device>([
  [0x9300, { name: 'QCA9300', read: readAtheros, csiBytes: atherosCsiBytes }],
  [0x5300, { name: 'IWL5300', read: readIntel5300, csiBytes: (_, antennaPairs) => intelCsiBytes(antennaPairs) }],
  [0x2000, { name: 'AX200', read: readIntelAx, csiBytes: intelAxCsiBytes }],
  [0x2100, { name: 'AX210', read: readIntelAx, csiBytes: intelAxCsiBytes }],
  [0x1234, { name: 'USRP', read: readSdr }],
]);

const deviceChangedReason = 'the device ID changes';
/** Values may be padded to a whole word. */
const paddingBytesMax = 3;

/**
 * Whether the data length matches the device. The device ID selects the number format, so a change of device within a
 * file is accepted only if the length matches.
 */
const matchesDevice = ({ bytes, toneCount, device, receivers, transmitters }: CsiHeader): boolean => {
  const expectedBytes = devices.get(device)?.csiBytes?.(toneCount, receivers * transmitters) ?? bytes;
  return Math.abs(bytes - expectedBytes) <= paddingBytesMax;
};

const shiftTones = (tones: Int16Array, offset: number): Int16Array =>
  offset === 0 ? tones : tones.map((tone) => tone + offset);

/**
 * Returns the CSI in a segment, or the reason why it is invalid.
 * @param previousDevice the device of the previous frame
 */
export const readPicoCsi = (
  { buffer, view }: CaptureBytes,
  { offset, end, version }: Segment,
  previousDevice: string | undefined,
): PicoCsi | string => {
  const bytes = csiHeaderBytesByVersion.get(version);
  if (bytes === undefined) return 'unknown version of CSI';
  if (offset + bytes > end) return 'CSI is too short';
  const header = readCsiHeader(view, offset, version, bytes);
  const { toneCount, receivers, transmitters } = header;
  const areCountsValid =
    toneCount > 0 && toneCount <= tonesMax && receivers > 0 && receivers <= chainsMax && transmitters <= chainsMax;
  if (!areCountsValid || transmitters < 1 || header.offset + header.bytes > end) return 'CSI is too short';
  // An unknown device is treated as a software radio.
  const { name: device, read } = devices.get(header.device) ?? {
    name: `0x${header.device.toString(16)}`,
    read: readSdr,
  };
  if (previousDevice !== undefined && device !== previousDevice && !matchesDevice(header)) return deviceChangedReason;
  const values = read(view, header, buffer);
  if (values === undefined) return 'CSI is too short';
  return {
    device,
    modulation: header.modulation,
    bandwidthMhz: header.bandwidthMhz,
    carrierHz: header.carrierHz,
    receivers,
    transmitters: values.transmitters,
    tones: shiftTones(values.tones, header.toneOffset),
    csi: values.csi,
    ticksPerMicrosecond: read === readSdr ? 1000 : 1,
  };
};
