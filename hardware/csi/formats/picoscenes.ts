/**
 * Reads PicoScenes files from any supported device. A frame consists of named segments. The layout follows the MATLAB
 * toolbox (github.com/wifisensing/PicoScenes-MATLAB-Toolbox-Core) and the csiread documentation.
 */

import { csiFrame } from '../../ports.ts';
import {
  type CaptureBytes,
  type CaptureFormat,
  type CaptureRecordReader,
  damagedRecord,
  incompleteRecord,
  outOfSyncRecord,
  measuredDbm,
  nonCsiRecord,
  type ParsedRecord,
  hostTimestampField,
  readSenderMac,
  readUint64,
  wifiChannelNumber,
} from '../records.ts';
import { readPicoCsi, type Segment } from './picoscenesCsi.ts';

const headerBytes = 11;
const magic = 0x20150315;
/** Maximum frame size. A frame may include its samples, and 5.5 ms at 160 Msps take 14 MB as doubles. */
const frameBytesMax = 2 ** 24;
/** Size of the fixed segment fields: length, name length and version. */
const segmentHeaderBytes = 7;

/** Returns the segments of a frame and their end offset, or `undefined` if a segment extends beyond the frame. */
const readSegments = ({ buffer, view }: CaptureBytes, offset: number, end: number) => {
  const segments: Segment[] = [];
  let segmentOffset = offset + headerBytes;
  for (let remainingSegments = view.getUint8(offset + 10); remainingSegments > 0; remainingSegments--) {
    if (segmentOffset + segmentHeaderBytes > end) return undefined;
    const segmentEnd = segmentOffset + 4 + view.getUint32(segmentOffset, true);
    const nameEnd = segmentOffset + 5 + view.getUint8(segmentOffset + 4);
    if (segmentEnd > end || nameEnd + 2 > segmentEnd) return undefined;
    // In some versions, the name length includes the terminating NUL.
    const name = buffer.toString('latin1', segmentOffset + 5, buffer[nameEnd - 1] === 0 ? nameEnd - 1 : nameEnd);
    segments.push({ name, version: view.getUint16(nameEnd, true), offset: nameEnd + 2, end: segmentEnd });
    segmentOffset = segmentEnd;
  }
  return { segments, end: segmentOffset };
};

// ── The RxSBasic segment (reception metadata)

interface ReceptionInfo {
  readonly ticks: number;
  /** PC clock in µs, or 0 before version 4. */
  readonly hostTimeUs: number;
  readonly noiseDbm: number | undefined;
  readonly rssiDbm: number | undefined;
}

/** Offset of the noise floor in the segment, by version; RSSI follows it. Version 6 and later use floats. */
const noiseOffsets: ReadonlyMap<number, number> = new Map([
  [1, 21],
  [2, 23],
  [3, 27],
  [4, 35],
  [5, 37],
  [6, 37],
]);
const firstFloatVersion = 6;
const firstPcClockVersion = 4;

/** Returns `undefined` if the version is unknown or the segment is too short. */
const readReception = (view: DataView, { version, offset, end }: Segment): ReceptionInfo | undefined => {
  const noiseOffset = noiseOffsets.get(version);
  const bytes = version >= firstFloatVersion ? 4 : 1;
  if (noiseOffset === undefined || offset + noiseOffset + 2 * bytes > end) return undefined;
  const read = (position: number): number =>
    bytes === 4 ? Number(view.getFloat32(position, true).toPrecision(6)) : view.getInt8(position);
  const noise = read(offset + noiseOffset);
  const rssi = read(offset + noiseOffset + bytes);
  const isMeasured = noise !== 0 || rssi !== 0;
  // In the first two versions, RSSI is relative to the noise floor.
  const rssiDbm = version < 3 ? noise + rssi : rssi;
  return {
    ticks: readUint64(view, offset + 2, true),
    hostTimeUs: version >= firstPcClockVersion ? readUint64(view, offset + 10, true) / 1_000 : 0,
    noiseDbm: measuredDbm(noise),
    rssiDbm: isMeasured ? rssiDbm : undefined,
  };
};

// ── Frames ───────────────────────────────────────────────────────────────────

/**
 * Offset of the chip's microsecond clock in `MVMExtra`. It follows a 2-byte length and the first 88 bytes of the
 * firmware header.
 */
const chipClockOffset = 2 + 88;

const readChipClock = (view: DataView, segments: readonly Segment[]): number | undefined => {
  const extraSegment = segments.find(({ name }) => name === 'MVMExtra');
  if (extraSegment === undefined || extraSegment.offset + chipClockOffset + 4 > extraSegment.end) return undefined;
  return view.getUint32(extraSegment.offset + chipClockOffset, true) || undefined;
};

/**
 * Puts all frames of a capture on the clock that its first frame uses. An AX200 leaves the time in `RxSBasic` at 0 for
 * many frames, but every frame has the chip clock. The two clocks differ by a constant.
 */
class Timeline {
  /** The last frame that had both clocks. */
  #clockReference: { readonly receptionUs: number; readonly chipUs: number } | undefined;
  #usesChipClock = false;

  toCaptureTimeUs(receptionUs: number | undefined, chipUs: number | undefined): number | undefined {
    if (chipUs === undefined) return receptionUs;
    if (receptionUs !== undefined && !this.#usesChipClock) this.#clockReference = { receptionUs, chipUs };
    this.#usesChipClock = this.#clockReference === undefined;
    // The chip clock wraps at 32 bits, so the difference is taken modulo 2³².
    return this.#clockReference === undefined
      ? chipUs
      : this.#clockReference.receptionUs + ((chipUs - this.#clockReference.chipUs) >>> 0);
  }
}

/** State carried over from earlier frames of the capture. */
interface CaptureState {
  readonly timeline: Timeline;
  device: string | undefined;
}

const readFrame = (
  bytes: CaptureBytes,
  segments: readonly Segment[],
  packetOffset: number,
  end: number,
  state: CaptureState,
) => {
  const { buffer, view } = bytes;
  const segment = segments.find(({ name }) => name === 'CSI');
  if (segment === undefined) return undefined;
  const measurement = readPicoCsi(bytes, segment, state.device);
  if (typeof measurement === 'string') return measurement;
  const basicSegment = segments.find(({ name }) => name === 'RxSBasic');
  const reception = basicSegment && readReception(view, basicSegment);
  if (basicSegment !== undefined && reception === undefined) return 'unknown version of RxSBasic';
  state.device = measurement.device;
  const receptionUs = reception?.ticks ? Math.floor(reception.ticks / measurement.ticksPerMicrosecond) : undefined;
  return csiFrame({
    format: 'picoscenes',
    timeUs: state.timeline.toCaptureTimeUs(receptionUs, readChipClock(view, segments)),
    sender: readSenderMac(buffer, packetOffset, end),
    rssiDbm: reception?.rssiDbm,
    noiseDbm: reception?.noiseDbm,
    channel: wifiChannelNumber(measurement.carrierHz / 1e6),
    bandwidthMhz: measurement.bandwidthMhz,
    receivers: measurement.receivers,
    transmitters: measurement.transmitters,
    tones: measurement.tones,
    csi: measurement.csi,
    details: {
      device: measurement.device,
      modulation: measurement.modulation,
      carrierHz: measurement.carrierHz,
      ...hostTimestampField(reception?.hostTimeUs ?? 0),
    },
  });
};

class PicoScenesReader implements CaptureRecordReader {
  readonly headerBytes = headerBytes;
  readonly #state: CaptureState = { timeline: new Timeline(), device: undefined };

  isRecordStart({ view }: CaptureBytes, offset: number): boolean {
    return view.getUint32(offset + 4, true) === magic && view.getUint32(offset, true) >= headerBytes - 4;
  }

  read(bytes: CaptureBytes, offset: number): ParsedRecord {
    if (bytes.end - offset < headerBytes) return incompleteRecord(headerBytes);
    const recordBytes = 4 + bytes.view.getUint32(offset, true);
    if (!this.isRecordStart(bytes, offset) || recordBytes > frameBytesMax) return outOfSyncRecord('no frame');
    if (bytes.end - offset < recordBytes) return incompleteRecord(recordBytes);
    const segmentList = readSegments(bytes, offset, offset + recordBytes);
    if (segmentList === undefined) return outOfSyncRecord('segments reach beyond the frame');
    // If no frame follows, the length may be damaged. In that case skip only the segments, so that no valid frame is
    // lost.
    const isFollowedByFrame =
      bytes.end - offset < recordBytes + headerBytes || this.isRecordStart(bytes, offset + recordBytes);
    const consumedBytes = isFollowedByFrame ? recordBytes : segmentList.end - offset;
    const frame = readFrame(bytes, segmentList.segments, segmentList.end, offset + recordBytes, this.#state);
    if (frame === undefined) return nonCsiRecord(consumedBytes);
    return typeof frame === 'string'
      ? damagedRecord(consumedBytes, frame)
      : { kind: 'frame', bytes: consumedBytes, frame };
  }
}

/** A reader that is used only to test whether a file has this format. */
const detectionReader = new PicoScenesReader();

export const picoscenes: CaptureFormat = {
  format: 'picoscenes',
  name: 'PicoScenes',
  open(bytes, offset) {
    return bytes.end - offset >= headerBytes && detectionReader.isRecordStart(bytes, offset)
      ? new PicoScenesReader()
      : undefined;
  },
};
