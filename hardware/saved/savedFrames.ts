/**
 * Extracts frames from NumPy and MATLAB files: Isochron's own exports, the output of the Intel 5300 and Atheros
 * toolboxes, and any complex array whose dimensions are unambiguous. Many data sets exist only in this form.
 */
import { totalRssiDbm } from '../csi/formats/intel5300.ts';
import { measuredDbm, wifiChannelNumber } from '../csi/records.ts';
import { fftOrder, intelTones20Mhz, intelTones40Mhz, usedTonesForCount } from '../csi/tones.ts';
import { type CsiFormat, type CsiFrame, csiFormats, csiFrame, SourceError } from '../ports.ts';
import { isArray, product, type SavedArray, type SavedRecords, type SavedVariable } from './arrays.ts';

/** The frames in a file, and the assumptions made while reading it. */
export interface SavedFrames {
  readonly format: CsiFormat;
  readonly count: number;
  readonly remarks: readonly string[];
  frameAt(index: number): CsiFrame;
}

/** Advice on how to save an array unambiguously. */
const layoutAdvice =
  'Save it as csi (frames × receivers × transmitters × tones, complex) with tones (subcarrier indices, 0 is the carrier), using numpy.savez or scipy.io.savemat';

const ambiguousLayoutError = (problem: string): SourceError =>
  new SourceError('CAPTURE_UNKNOWN_FORMAT', `${problem}. ${layoutAdvice}`);

// ── A single array: inferring its axes

/** The position of each axis among the array's dimensions, or undefined if the array lacks that axis. */
interface Axes {
  readonly frames: number | undefined;
  readonly receivers: number | undefined;
  readonly transmitters: number | undefined;
  readonly tones: number;
}

const axisLength = ({ sizes }: SavedArray, axis: number | undefined): number =>
  axis === undefined ? 1 : (sizes[axis] ?? 1);

const computeStrides = ({ sizes, isColumnOrder }: SavedArray): readonly number[] =>
  sizes.map((_, axis) => product(isColumnOrder ? sizes.slice(0, axis) : sizes.slice(axis + 1)));

/** Returns a function that extracts one frame in the layout of `CsiFrame.csi`. NaN (not measured) becomes 0. */
const createFrameExtractor = (array: SavedArray, axes: Axes) => {
  const strides = computeStrides(array);
  const axisStride = (axis: number | undefined): number => (axis === undefined ? 0 : (strides[axis] ?? 0));
  const receivers = axisLength(array, axes.receivers);
  const transmitters = axisLength(array, axes.transmitters);
  const tones = axisLength(array, axes.tones);
  const { real, imaginary = [] } = array;
  return (frame: number): Float64Array => {
    const csi = new Float64Array(2 * receivers * transmitters * tones);
    let outputIndex = 0;
    for (let receiver = 0; receiver < receivers; receiver++)
      for (let transmitter = 0; transmitter < transmitters; transmitter++)
        for (let tone = 0; tone < tones; tone++) {
          const index =
            frame * axisStride(axes.frames) +
            receiver * axisStride(axes.receivers) +
            transmitter * axisStride(axes.transmitters) +
            tone * axisStride(axes.tones);
          csi[outputIndex++] = real[index] || 0;
          csi[outputIndex++] = imaginary[index] || 0;
        }
    return csi;
  };
};

/** Numbers of tones that chips and tools write (docs/hardware.md). */
const toneCounts: readonly number[] = [
  30, 52, 53, 56, 57, 64, 114, 117, 128, 192, 234, 242, 245, 256, 484, 490, 498, 512, 996, 1992, 2020, 2048,
];
const antennasMax = 8;

/**
 * Infers the meaning of each dimension from its size.
 * @throws SourceError if the sizes are ambiguous
 */
const findAxes = (array: SavedArray, isSingleFrame: boolean): Axes => {
  const { name, sizes } = array;
  const shape = `${name} is ${sizes.join(' × ')}`;
  const axes = sizes.map((size, axis) => ({ size, axis })).filter(({ size }) => size > 1);
  const [tones, secondCandidate] = axes.filter(({ size }) => toneCounts.includes(size));
  if (tones === undefined) throw ambiguousLayoutError(`${shape}, and no dimension matches a known number of tones`);
  if (secondCandidate !== undefined)
    throw ambiguousLayoutError(
      `${shape}, and either ${tones.size} or ${secondCandidate.size} could be the number of tones`,
    );
  const nonToneAxes = axes.filter((dimension) => dimension !== tones);
  const frames = isSingleFrame ? undefined : nonToneAxes.toSorted((a, b) => b.size - a.size)[0];
  const antennas = nonToneAxes.filter((dimension) => dimension !== frames);
  if (antennas.length > 2 || antennas.some(({ size }) => size > antennasMax))
    throw ambiguousLayoutError(`${shape}, which has more dimensions than frames, antennas and tones`);
  return {
    frames: frames?.axis,
    receivers: antennas[0]?.axis,
    transmitters: antennas[1]?.axis,
    tones: tones.axis,
  };
};

/** Returns the upper or lower quartile of the amplitudes at these indices. */
const quartileAt = (
  frames: readonly Float64Array[],
  indices: readonly number[],
  quartile: 'lower' | 'upper',
): number => {
  const amplitudes = frames.flatMap((csi) =>
    indices.map((index) => Math.hypot(csi[2 * index] ?? 0, csi[2 * index + 1] ?? 0)),
  );
  return amplitudes.toSorted((a, b) => (quartile === 'upper' ? b - a : a - b))[amplitudes.length >> 2] ?? 0;
};

/**
 * Whether the tones are in ascending order. Tools write the carrier first, which puts the unused band edges in the
 * middle of the array. A sorted array is instead weak at its ends and strong in the middle.
 */
const areTonesAscending = (frames: readonly Float64Array[], count: number): boolean => {
  const probeDistances = [-5, -4, -3, -2, 2, 3, 4];
  const middleIndices = probeDistances.map((distance) => count / 2 + distance);
  const edgeIndices = probeDistances.map((distance) => (distance + count) % count);
  const allIndices = Array.from({ length: count }, (_, index) => index);
  const middleAmplitude = quartileAt(frames, middleIndices, 'lower');
  return (
    middleAmplitude > 2 * quartileAt(frames, edgeIndices, 'lower') &&
    middleAmplitude > quartileAt(frames, allIndices, 'upper') / 4
  );
};

const inferTones = (frames: readonly Float64Array[], count: number): Int16Array => {
  if (count === 30) return intelTones20Mhz;
  if (![64, 128, 256, 512, 2048].includes(count)) return usedTonesForCount(count);
  const tones = fftOrder(count);
  return areTonesAscending(frames, count) ? tones.toSorted() : tones;
};

/** Number of frames sampled to determine the tone order. */
const sampledFrameCount = 32;

const framesFromArray = (array: SavedArray, { isSingleFrame = false } = {}): SavedFrames => {
  const axes = findAxes(array, isSingleFrame);
  const valuesAt = createFrameExtractor(array, axes);
  const count = axisLength(array, axes.frames);
  const sampleFrames = Array.from({ length: Math.min(count, sampledFrameCount) }, (_, index) => valuesAt(index));
  const tones = inferTones(sampleFrames, axisLength(array, axes.tones));
  const axisLabels = array.sizes.map((size, axis) => {
    const axisName = (['frames', 'receivers', 'transmitters', 'tones'] as const).find((name) => axes[name] === axis);
    return `${size}${axisName === undefined ? '' : ` ${axisName}`}`;
  });
  const antennas = { receivers: axisLength(array, axes.receivers), transmitters: axisLength(array, axes.transmitters) };
  return {
    format: 'array',
    count,
    remarks: [`read ${array.name} as ${axisLabels.join(' × ')}`],
    frameAt: (index) => csiFrame({ ...antennas, format: 'array', tones, csi: valuesAt(index) }),
  };
};

// ── Files exported by Isochron

const numberAt = (variable: SavedVariable | undefined, index: number): number | undefined => {
  const value = isArray(variable) ? variable.real[index] : undefined;
  return value === undefined || Number.isNaN(value) ? undefined : value;
};

const textAt = (variable: SavedVariable | undefined, index: number): string | undefined =>
  (variable !== undefined && 'lines' in variable && variable.lines[index]) || undefined;

/** Numeric fields of `details` that are saved, each as an array of the same name. */
export const numericDetailNames: readonly string[] = ['core', 'stream', 'agc', 'rssiA', 'rssiB', 'rssiC', 'rate'];
export const textDetailNames: readonly string[] = ['pcTime', 'modulation', 'device', 'chip', 'file'];

const framesFromExport = (
  csi: SavedArray,
  variablesByName: ReadonlyMap<string, SavedVariable>,
  indices: SavedArray,
): SavedFrames => {
  const valuesAt = createFrameExtractor(csi, { frames: 0, receivers: 1, transmitters: 2, tones: 3 });
  const tones = Int16Array.from(indices.real);
  const formatAt = (index: number): CsiFormat => {
    const text = textAt(variablesByName.get('format'), index) ?? textAt(variablesByName.get('format'), 0);
    return csiFormats.find((format) => format === text) ?? 'array';
  };
  const readNumber = (name: string, index: number): number | undefined => numberAt(variablesByName.get(name), index);
  const detailsAt = (index: number): CsiFrame['details'] => {
    const texts = textDetailNames.map((name) => [name, textAt(variablesByName.get(name), index)] as const);
    const numbers = numericDetailNames.map((name) => [name, readNumber(name, index)] as const);
    return Object.fromEntries(
      [...numbers, ...texts].flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    );
  };
  return {
    format: formatAt(0),
    count: csi.sizes[0] ?? 0,
    remarks: [],
    frameAt: (index) =>
      csiFrame({
        format: formatAt(index),
        timeUs: readNumber('time_us', index),
        sender: textAt(variablesByName.get('sender'), index),
        rssiDbm: readNumber('rssi', index),
        noiseDbm: readNumber('noise', index),
        channel: readNumber('channel', index),
        bandwidthMhz: readNumber('bandwidth', index),
        receivers: csi.sizes[1] ?? 1,
        transmitters: csi.sizes[2] ?? 1,
        tones,
        csi: valuesAt(index),
        details: detailsAt(index),
      }),
  };
};

// ── Toolbox records

type SavedRecord = SavedRecords['records'][number];

/** Converts a record from the Intel 5300 toolbox. Its `read_bf_file` puts the transmitter axis first. */
const intelFrame = (record: SavedRecord, csi: SavedArray): CsiFrame => {
  const readNumber = (name: string): number => numberAt(record.get(name), 0) ?? 0;
  const rssiA = readNumber('rssi_a');
  const rssiB = readNumber('rssi_b');
  const rssiC = readNumber('rssi_c');
  const agc = readNumber('agc');
  const is40Mhz = (readNumber('rate') & 0x800) !== 0;
  return csiFrame({
    format: 'intel5300',
    timeUs: numberAt(record.get('timestamp_low'), 0),
    rssiDbm: totalRssiDbm(rssiA, rssiB, rssiC, agc),
    noiseDbm: measuredDbm(readNumber('noise')),
    bandwidthMhz: is40Mhz ? 40 : 20,
    receivers: csi.sizes[1] ?? 1,
    transmitters: csi.sizes[0] ?? 1,
    tones: is40Mhz ? intelTones40Mhz : intelTones20Mhz,
    csi: createFrameExtractor(csi, { frames: undefined, transmitters: 0, receivers: 1, tones: 2 })(0),
    details: {
      count: readNumber('bfee_count'),
      rssiA,
      rssiB,
      rssiC,
      noise: readNumber('noise'),
      agc,
      rate: readNumber('rate'),
    },
  });
};

/** Converts a record from the Atheros toolbox. Its `read_log_file` puts the receiver axis first. */
const atherosFrame = (record: SavedRecord, csi: SavedArray): CsiFrame => {
  const mhz = numberAt(record.get('channel'), 0) ?? 0;
  const rssi = numberAt(record.get('rssi'), 0);
  return csiFrame({
    format: 'atheros',
    timeUs: numberAt(record.get('timestamp'), 0),
    rssiDbm: rssi === undefined ? undefined : rssi - 95,
    channel: wifiChannelNumber(mhz),
    receivers: csi.sizes[0] ?? 1,
    transmitters: csi.sizes[1] ?? 1,
    tones: usedTonesForCount(csi.sizes[2] ?? 1),
    csi: createFrameExtractor(csi, { frames: undefined, receivers: 0, transmitters: 1, tones: 2 })(0),
    details: { mhz },
  });
};

const framesFromRecords = ({ name, records }: SavedRecords): SavedFrames | undefined => {
  const complexRecords = records.flatMap((record) => {
    const csi = record.get('csi');
    return isArray(csi) && csi.imaginary !== undefined ? [{ record, csi }] : [];
  });
  const [firstRecord] = complexRecords;
  if (firstRecord === undefined) return undefined;
  const isIntel = firstRecord.record.has('rssi_a');
  // A lone struct is a wrapper around an array of all frames, rather than one frame.
  if (!isIntel && complexRecords.length === 1) return framesFromArray({ ...firstRecord.csi, name: `${name}.csi` });
  if (!isIntel && !firstRecord.record.has('nr')) {
    const frames = framesFromArray({ ...firstRecord.csi, name }, { isSingleFrame: true });
    return {
      ...frames,
      count: complexRecords.length,
      frameAt: (index) =>
        framesFromArray(complexRecords[index]?.csi ?? firstRecord.csi, { isSingleFrame: true }).frameAt(0),
    };
  }
  const read = isIntel ? intelFrame : atherosFrame;
  return {
    format: isIntel ? 'intel5300' : 'atheros',
    count: complexRecords.length,
    remarks: [],
    frameAt: (index) => {
      const { record, csi } = complexRecords[index] ?? firstRecord;
      return read(record, csi);
    },
  };
};

// ── Dispatch

/** @throws SourceError if there are no channel values, or it is not clear how to read them */
export const extractFrames = (variables: readonly SavedVariable[]): SavedFrames => {
  const variablesByName = new Map(variables.map((variable) => [variable.name, variable]));
  const csi = variablesByName.get('csi');
  const tones = variablesByName.get('tones');
  if (isArray(csi) && csi.sizes.length === 4 && isArray(tones) && tones.real.length === csi.sizes[3])
    return framesFromExport(csi, variablesByName, tones);
  const records = variables
    .flatMap((variable) => ('records' in variable ? [framesFromRecords(variable)] : []))
    .find((frames) => frames !== undefined);
  if (records !== undefined) return records;
  const arrays = variables.filter(isArray).toSorted((a, b) => b.real.length - a.real.length);
  const complexArray = arrays.find(({ imaginary }) => imaginary !== undefined);
  if (complexArray !== undefined) return framesFromArray(complexArray);
  const [largestArray] = arrays;
  throw new SourceError(
    'CAPTURE_UNKNOWN_FORMAT',
    largestArray === undefined ? 'it contains no numeric array' : explainRealArray(largestArray),
  );
};

/** Explains what a real-valued array probably contains. Amplitudes are never negative, and phases are not integers. */
const explainRealArray = ({ name, real, sizes }: SavedArray): string => {
  const array = `its largest array, ${name} (${sizes.join(' × ')})`;
  const sample = Array.from({ length: Math.min(real.length, sampledValueCount) }, (_, index) => real[index] ?? 0);
  if (sample.every((value) => !(value < 0)))
    return `${array}, has no complex values, only amplitudes or features: use the original capture instead`;
  const lastDimension = sizes.at(-1) ?? 0;
  const isInterleaved =
    lastDimension === 2 || (toneCounts.includes(lastDimension / 2) && sample.every(Number.isInteger));
  if (!isInterleaved)
    return `${array}, has no complex values. It may contain phases, features, or separate real and imaginary parts. ${layoutAdvice}`;
  const conversionHint = 'a[..., 1::2] + 1j * a[..., ::2] for an ESP32, which writes the imaginary part first';
  return `${array}, appears to contain interleaved I/Q values, but the file does not say which part comes first. Save it again as a complex array: ${conversionHint}`;
};

/** Number of values sampled to guess what a real-valued array contains. */
const sampledValueCount = 65_536;
