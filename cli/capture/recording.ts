/**
 * One end's recording for `capture --keys`. The file is read several times instead of being held in memory, so a
 * recording can have any length.
 */
import { amplitudesOf, frameShapeKey } from '../../hardware/csi/amplitudes.ts';
import { ElapsedTimeTracker, unixUsOf } from '../../hardware/csi/frameTime.ts';
import type { CsiFrame, CsiSource } from '../../hardware/ports.ts';

/** The parts of a received frame that key agreement needs. */
export interface ReceivedFrame {
  /** Seconds since the first frame, or Unix time in seconds. */
  readonly seconds: number;
  /** Amplitudes by receiver, transmitter and tone. */
  readonly values: Float64Array;
  readonly usable: Uint8Array;
  readonly snrDb: number | undefined;
}

/** The frames of a file that have the most common sender and layout (antennas and subcarriers). */
export interface ChannelRecording {
  readonly receivers: number;
  readonly transmitters: number;
  readonly bandwidthMhz: number | undefined;
  /** The tones that the first frame has measured. */
  readonly usableTones: readonly number[];
  readonly hasUnixTimes: boolean;
  /** The times of the first frames, in the unit of `ReceivedFrame`. */
  readonly firstSeconds: readonly number[];
  readonly endSeconds: number;
  /** Reads the frames from the beginning, restricted to the given tones in the given order. */
  frames(tones: readonly number[]): AsyncIterable<ReceivedFrame>;
}

/** Maximum number of senders and layouts that are considered. A crowded area has thousands of senders. */
const groupsMax = 4_096;
/** Number of frames whose times are retained, which is enough to estimate the frame rate. */
const timedFramesMax = 2_048;

interface FrameGroup {
  readonly first: CsiFrame;
  readonly hasUnixTimes: boolean;
  readonly firstSeconds: number[];
  endSeconds: number;
  count: number;
}

async function* timedFrames(open: () => Promise<CsiSource>, signal: AbortSignal) {
  const source = await open();
  const elapsed = new ElapsedTimeTracker();
  try {
    for await (const frame of source.frames(signal)) {
      const elapsedSeconds = elapsed.at(frame);
      if (elapsedSeconds !== undefined) yield { frame, elapsedSeconds, key: `${frame.sender} ${frameShapeKey(frame)}` };
    }
  } finally {
    await source.close();
  }
}

/** Returns NaN for a frame without a date in a dated recording, which can come from a damaged line. */
const secondsOf = ({ hasUnixTimes }: FrameGroup, frame: CsiFrame, elapsedSeconds: number): number =>
  hasUnixTimes ? (unixUsOf(frame) ?? Number.NaN) / 1e6 : elapsedSeconds;

/** Returns the positions of the given tones in a frame's amplitudes, for all antenna pairs. */
const positionsOf = ({ receivers, tones: allTones, transmitters }: CsiFrame, tones: readonly number[]) =>
  Array.from({ length: receivers * transmitters }, (_, pair) =>
    tones.map((tone) => pair * allTones.length + allTones.indexOf(tone)),
  ).flat();

const selectPositions = (frame: CsiFrame, positions: readonly number[]) => {
  const amplitudes = amplitudesOf(frame);
  const values = new Float64Array(positions.length);
  const usable = new Uint8Array(positions.length);
  for (let i = 0; i < positions.length; i++) {
    values[i] = amplitudes.values[positions[i] as number] ?? 0;
    usable[i] = amplitudes.usable[positions[i] as number] ?? 0;
  }
  return { values, usable };
};

/** Surveys a file. Returns undefined if no frame has a timestamp. */
export const surveyRecording = async (
  open: () => Promise<CsiSource>,
  signal: AbortSignal,
): Promise<ChannelRecording | undefined> => {
  const groups = new Map<string, FrameGroup>();
  for await (const { frame, elapsedSeconds, key } of timedFrames(open, signal)) {
    let group = groups.get(key);
    if (group === undefined) {
      if (groups.size === groupsMax) continue;
      group = { first: frame, hasUnixTimes: unixUsOf(frame) !== undefined, firstSeconds: [], endSeconds: 0, count: 0 };
      groups.set(key, group);
    }
    const seconds = secondsOf(group, frame, elapsedSeconds);
    if (Number.isNaN(seconds)) continue;
    if (group.count++ < timedFramesMax) group.firstSeconds.push(seconds);
    group.endSeconds = seconds;
  }
  const [largest] = [...groups].sort(([, a], [, b]) => b.count - a.count);
  if (largest === undefined) return undefined;
  const [largestKey, group] = largest;
  const { first, hasUnixTimes, firstSeconds, endSeconds } = group;
  const { receivers, transmitters, bandwidthMhz } = first;
  const { usable } = amplitudesOf(first);
  return {
    receivers,
    transmitters,
    bandwidthMhz,
    usableTones: [...first.tones].filter((_, index) => usable[index] === 1),
    hasUnixTimes,
    firstSeconds,
    endSeconds,
    async *frames(tones) {
      const positions = positionsOf(first, tones);
      for await (const { frame, elapsedSeconds, key } of timedFrames(open, signal)) {
        const seconds = key === largestKey ? secondsOf(group, frame, elapsedSeconds) : Number.NaN;
        if (!Number.isNaN(seconds)) yield { seconds, snrDb: frame.snrDb, ...selectPositions(frame, positions) };
      }
    },
  };
};
