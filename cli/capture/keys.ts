/**
 * Implements `capture device.csv validator.pcap --keys`, which tests whether recordings from both ends of a link would
 * have produced keys. It runs the cluster's key agreement protocol (docs/hardware.md) on time-aligned windows.
 *
 * A tone is an OFDM subcarrier, and a window is a group of consecutive frames that are averaged into one measurement.
 * Fresh bits are the entropy of a window that cannot be predicted from earlier windows.
 */
import { amplitudesOf, frameShapeKey } from '../../hardware/csi/amplitudes.ts';
import { ElapsedTimeTracker, unixUsOf } from '../../hardware/csi/frameTime.ts';
import type { CsiFrame, CsiSource } from '../../hardware/ports.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { fieldParameters } from '../../protocol/parameters.ts';
import {
  type AgreementParty,
  replyToSubcarrierOffer,
  createSubcarrierOffer,
  recoverBits,
  createSketchMessage,
} from '../../protocol/radio/agreement.ts';
import { entropyBitsMin } from '../../protocol/radio/entropy.ts';
import { LinkHistory, type LinkVector, computeLinkVector } from '../../protocol/radio/history.ts';

/** The parts of a received frame that key agreement needs. */
interface ReceivedFrame {
  /** Seconds since the first frame, or Unix time in seconds. */
  readonly seconds: number;
  /** Amplitudes by receiver, transmitter and tone. */
  readonly values: Float64Array;
  readonly usable: Uint8Array;
}

export interface ChannelRecording {
  readonly receivers: number;
  readonly transmitters: number;
  readonly tones: readonly number[];
  readonly hasUnixTimes: boolean;
  readonly frames: readonly ReceivedFrame[];
}

interface FrameGroup {
  readonly first: CsiFrame;
  readonly frames: { readonly frame: CsiFrame; readonly seconds: number }[];
}

/**
 * Reads the frames that have the most common sender and layout (antennas and subcarriers). Returns undefined if no
 * frame has a timestamp.
 */
export const readRecording = async (source: CsiSource, signal: AbortSignal): Promise<ChannelRecording | undefined> => {
  const elapsed = new ElapsedTimeTracker();
  const groups = new Map<string, FrameGroup>();
  for await (const frame of source.frames(signal)) {
    const seconds = elapsed.at(frame);
    if (seconds === undefined) continue;
    const key = `${frame.sender} ${frameShapeKey(frame)}`;
    const group = groups.get(key) ?? { first: frame, frames: [] };
    group.frames.push({ frame, seconds });
    groups.set(key, group);
  }
  const [largestGroup] = [...groups.values()].sort((a, b) => b.frames.length - a.frames.length);
  if (largestGroup === undefined) return undefined;
  const { receivers, transmitters, tones } = largestGroup.first;
  const hasUnixTimes = unixUsOf(largestGroup.first) !== undefined;
  const frames = largestGroup.frames.flatMap(({ frame, seconds }) => {
    const frameSeconds = hasUnixTimes ? (unixUsOf(frame) ?? Number.NaN) / 1e6 : seconds;
    // Skip frames without a date, which can come from a damaged line.
    return Number.isNaN(frameSeconds) ? [] : [{ seconds: frameSeconds, ...amplitudesOf(frame) }];
  });
  return { receivers, transmitters, tones: [...tones], hasUnixTimes, frames };
};

// ── Matching the tones of both recordings ───────────────────────────────────

/** Restricts a recording to the given tones, in the given order. */
const restrictToTones = (recording: ChannelRecording, tones: readonly number[]): ChannelRecording => {
  const sourceIndices = tones.map((tone) => recording.tones.indexOf(tone));
  const selectTones = <Numbers extends Float64Array | Uint8Array>(allValues: Numbers): Numbers => {
    const selectedValues = allValues.slice(0, (allValues.length / recording.tones.length) * tones.length) as Numbers;
    for (let i = 0; i < selectedValues.length; i++) {
      const pair = Math.floor(i / tones.length);
      selectedValues[i] = allValues[pair * recording.tones.length + (sourceIndices[i % tones.length] ?? 0)] ?? 0;
    }
    return selectedValues;
  };
  const frames = recording.frames.map(({ seconds, values, usable }) => ({
    seconds,
    values: selectTones(values),
    usable: selectTones(usable),
  }));
  return { ...recording, tones, frames };
};

const usableTones = ({ frames, tones }: ChannelRecording): readonly number[] => {
  const [first] = frames;
  return tones.filter((_, index) => first?.usable[index] === 1);
};

// ── Aligning the clocks ─────────────────────────────────────────────────────

/** The number of frames averaged per window, as in a cluster. */
const { sampleCount } = fieldParameters;
/** The maximum clock offset between two recordings. */
const shiftSecondsMax = 5;
/** The step size of the search for the clock offset. */
const shiftStepSeconds = 0.05;
/** How many seconds of the recordings are compared. A longer span would be slower but no more accurate. */
const correlationSpanSeconds = 60;

/** Returns the amplitudes per time step with their mean removed, which leaves only the variation. */
const amplitudeDeviations = (recording: ChannelRecording, startSeconds: number): ReadonlyMap<number, Float64Array> => {
  const frames = recording.frames.filter(
    ({ seconds }) => seconds >= startSeconds - shiftSecondsMax && seconds < startSeconds + correlationSpanSeconds,
  );
  const valueCount = frames[0]?.values.length ?? 0;
  const mean = new Float64Array(valueCount);
  for (const { values } of frames)
    for (let i = 0; i < valueCount; i++) mean[i] = (mean[i] ?? 0) + (values[i] ?? 0) / frames.length;
  return new Map(
    frames.map(({ seconds, values }) => [
      Math.round((seconds - startSeconds) / shiftStepSeconds),
      values.map((value, i) => value - (mean[i] ?? 0)),
    ]),
  );
};

/** Returns the normalised cross-correlation of two series when `b` is shifted by `shift` time steps. */
const correlation = (
  a: ReadonlyMap<number, Float64Array>,
  b: ReadonlyMap<number, Float64Array>,
  shift: number,
): number => {
  let dotProduct = 0;
  let energyA = 0;
  let energyB = 0;
  for (const [step, values] of a) {
    const shiftedValues = b.get(step + shift);
    if (shiftedValues === undefined) continue;
    for (let i = 0; i < Math.min(values.length, shiftedValues.length); i++) {
      dotProduct += (values[i] ?? 0) * (shiftedValues[i] ?? 0);
      energyA += (values[i] ?? 0) ** 2;
      energyB += (shiftedValues[i] ?? 0) ** 2;
    }
  }
  return energyA * energyB === 0 ? 0 : dotProduct / Math.sqrt(energyA * energyB);
};

/** Returns the lag of the second recording in seconds, found by maximising the cross-correlation. */
const estimateLag = (a: ChannelRecording, b: ChannelRecording, startA: number, startB: number): number => {
  const deviationsA = amplitudeDeviations(a, startA);
  const deviationsB = amplitudeDeviations(b, startB);
  const steps = Math.round(shiftSecondsMax / shiftStepSeconds);
  const shifts = Array.from({ length: 2 * steps + 1 }, (_, i) => i - steps);
  const candidates = shifts.map((shift) => ({ shift, score: correlation(deviationsA, deviationsB, shift) }));
  // Among equal scores, the smallest shift wins.
  const [bestMatch] = candidates.sort((x, y) => y.score - x.score || Math.abs(x.shift) - Math.abs(y.shift));
  return (bestMatch?.shift ?? 0) * shiftStepSeconds;
};

// ── Windows and key agreement ───────────────────────────────────────────────

/** The minimum window spacing in seconds. Closer windows would measure the same channel twice. */
const spacingSecondsMin = 0.5;

const splitIntoWindows = (
  recording: ChannelRecording,
  role: 'device' | 'validator',
  startSeconds: number,
  spacingSeconds: number,
) => {
  const framesByWindow = new Map<number, ReceivedFrame[]>();
  for (const frame of recording.frames) {
    const window = Math.floor((frame.seconds - startSeconds) / spacingSeconds);
    const windowFrames = framesByWindow.get(window) ?? [];
    if (windowFrames.length < sampleCount) windowFrames.push(frame);
    framesByWindow.set(window, windowFrames);
  }
  const { receivers, transmitters } = recording;
  return [...framesByWindow].flatMap(([window, windowFrames]) => {
    const [first] = windowFrames;
    if (window < 0 || first === undefined || windowFrames.length < sampleCount) return [];
    const usable = first.usable.map((_, index) => (windowFrames.every((frame) => frame.usable[index] === 1) ? 1 : 0));
    const values = windowFrames.map((frame) => frame.values);
    const measurement = { epoch: 0, window, receivers, transmitters, usable, frames: values, snrDb: undefined };
    return [{ measured: measurement, vector: computeLinkVector(measurement, role, 1) }];
  });
};

/** Returns a duration within which `sampleCount` frames usually arrive. */
const estimateWindowSpacing = ({ frames }: ChannelRecording): number => {
  const durations = frames.slice(sampleCount).map(({ seconds }, i) => seconds - (frames[i]?.seconds ?? seconds));
  const upperQuartile = durations.sort((a, b) => a - b)[Math.floor(0.75 * durations.length)] ?? 0;
  return 1.5 * upperQuartile;
};

/** Returns the time at which the comparison starts in each recording, in seconds. */
const alignedStartTimes = (a: ChannelRecording, b: ChannelRecording) => {
  const startA = a.frames[0]?.seconds ?? 0;
  const startB = b.frames[0]?.seconds ?? 0;
  const endA = a.frames.at(-1)?.seconds ?? 0;
  const endB = b.frames.at(-1)?.seconds ?? 0;
  // If the recordings are undated or do not overlap, assume that they start together. Timestamps without a time zone
  // can be hours off.
  if (!a.hasUnixTimes || !b.hasUnixTimes || startA >= endB || startB >= endA) return { startA, startB };
  const start = Math.max(startA, startB);
  return { startA: start, startB: start };
};

/** Returns the windows that both ends measured simultaneously, and the lag of the second clock in seconds. */
const pairWindows = (device: ChannelRecording, validator: ChannelRecording) => {
  const { startA, startB } = alignedStartTimes(device, validator);
  const shiftSeconds = estimateLag(device, validator, startA, startB);
  const spacingSeconds = Math.max(spacingSecondsMin, estimateWindowSpacing(device), estimateWindowSpacing(validator));
  const validatorWindows = splitIntoWindows(validator, 'validator', startB + shiftSeconds, spacingSeconds);
  const validatorWindowsByNumber = new Map(validatorWindows.map((window) => [window.vector.window, window]));
  const pairs = splitIntoWindows(device, 'device', startA, spacingSeconds).flatMap((deviceWindow) => {
    const validatorWindow = validatorWindowsByNumber.get(deviceWindow.vector.window);
    return validatorWindow === undefined ? [] : [{ device: deviceWindow, validator: validatorWindow }];
  });
  return { pairs, shiftSeconds };
};

/**
 * In a cluster, these key agreement parameters are secret or random. Constants are safe here, because the resulting key
 * is never used.
 */
const dummyKeyAgreementParams: Pick<AgreementParty, 'terms' | 'linkSecret'> = {
  terms: {
    domain: 'recordings',
    epoch: 0,
    nonce: new Uint8Array(16),
    deviceMac: Uint8Array.of(2, 0, 0, 0, 0, 1),
    validatorMac: Uint8Array.of(2, 0, 0, 0, 0, 2),
    planDigest: new Uint8Array(32),
  },
  linkSecret: new Uint8Array(32),
};

/** Returns the result of `compute`, or the error code if it fails. */
const resultOrErrorCode = (compute: () => number): number | string => {
  try {
    return compute();
  } catch (error) {
    if (error instanceof IsochronError) return error.code;
    throw error;
  }
};

/** Returns the number of agreed bits, or an error code if the agreement fails. */
const runAgreement = (
  config: AgreementParty['config'],
  device: readonly LinkVector[],
  validator: readonly LinkVector[],
) => {
  const deviceParty = { ...dummyKeyAgreementParams, config, windows: device };
  const validatorParty = { ...dummyKeyAgreementParams, config, windows: validator };
  return resultOrErrorCode(() => {
    const offer = createSubcarrierOffer(deviceParty);
    const { sketch, bits } = createSketchMessage(
      deviceParty,
      offer,
      replyToSubcarrierOffer(validatorParty, offer),
      (length) => new Uint8Array(length),
    );
    recoverBits(validatorParty, sketch);
    return bits.count;
  });
};

/** The number of measurement windows used for one key agreement. A real cluster uses the same number. */
const windowsPerAgreement = 4;

/** Returns the bit count of each successful agreement, and the number of failures by reason. */
const runAgreements = (pairs: ReturnType<typeof pairWindows>['pairs'], config: AgreementParty['config']) => {
  const bits: number[] = [];
  const failureCounts: Record<string, number> = {};
  for (let start = 0; start + windowsPerAgreement <= pairs.length; start += windowsPerAgreement) {
    const batch = pairs.slice(start, start + windowsPerAgreement);
    const result = runAgreement(
      config,
      batch.map(({ device }) => device.vector),
      batch.map(({ validator }) => validator.vector),
    );
    if (typeof result === 'number') bits.push(result);
    else failureCounts[result] = (failureCounts[result] ?? 0) + 1;
  }
  return { bits, refused: failureCounts };
};

export interface KeyAgreementStats {
  /** The number of windows that both ends measured. */
  readonly windows: number;
  readonly tones: number;
  /** The estimated clock offset between the two recordings. */
  readonly shiftSeconds: number;
  /** The number of key agreements attempted. */
  readonly agreements: number;
  /** The number of key agreements that succeeded. */
  readonly agreed: number;
  /** The mean number of bits per successful agreement. */
  readonly commonBits: number;
  /** The number of failed agreements by error code (docs/hardware.md). */
  readonly refused: Readonly<Record<string, number>>;
  /** The fresh entropy per window, or null if there are too few windows to estimate it. */
  readonly freshBits: number | null;
  /** Whether most agreements succeeded with enough fresh entropy for a key. */
  readonly isEnough: boolean;
}

/** Minimum number of windows for a meaningful entropy estimate. */
const entropyWindowsMin = 8;

const estimateEntropyBits = (
  windows: ReturnType<typeof splitIntoWindows>,
  role: 'device' | 'validator',
  config: AgreementParty['config'],
) => {
  const history = new LinkHistory(role);
  for (const { measured: measurement } of windows) history.add(measurement, sampleCount);
  const valueCount = Math.min(...windows.map(({ vector }) => vector.usable.length));
  const usable = Uint8Array.from({ length: valueCount }, (_, i) =>
    windows.every(({ vector }) => vector.usable[i] === 1) ? 1 : 0,
  );
  const freshBits = resultOrErrorCode(() => history.estimate(config, usable).freshBits);
  return typeof freshBits === 'number' ? freshBits : 0;
};

export const evaluateKeyAgreement = (first: ChannelRecording, second: ChannelRecording): KeyAgreementStats => {
  const commonTones = usableTones(first).filter((tone) => usableTones(second).includes(tone));
  const tones = commonTones.toSorted((a, b) => a - b);
  const { pairs, shiftSeconds } = pairWindows(restrictToTones(first, tones), restrictToTones(second, tones));
  const { quantizationAlpha, subcarrierCount } = fieldParameters;
  const config = { subcarrierSeed: new Uint8Array(8), subcarrierCount, quantizationAlpha };
  const { bits, refused: failureCounts } = runAgreements(pairs, config);
  const estimateEntropyForRole = (role: 'device' | 'validator'): number =>
    estimateEntropyBits(
      pairs.map((pair) => pair[role]),
      role,
      config,
    );
  const canEstimateEntropy = pairs.length >= entropyWindowsMin && tones.length > 1;
  const freshBits = canEstimateEntropy ? Math.min(estimateEntropyForRole('device'), estimateEntropyForRole('validator')) : null;
  const agreements = Math.floor(pairs.length / windowsPerAgreement);
  return {
    windows: pairs.length,
    tones: tones.length,
    shiftSeconds: Number(shiftSeconds.toFixed(2)),
    agreements,
    agreed: bits.length,
    commonBits: bits.length === 0 ? 0 : Math.round(bits.reduce((sum, bitCount) => sum + bitCount, 0) / bits.length),
    refused: failureCounts,
    freshBits,
    isEnough: 2 * bits.length > agreements && (freshBits ?? 0) >= entropyBitsMin,
  };
};

export const formatKeyAgreement = (stats: KeyAgreementStats): readonly string[] => {
  const {
    agreements,
    agreed,
    commonBits,
    freshBits,
    isEnough,
    refused: failureCounts,
    shiftSeconds,
    tones,
    windows,
  } = stats;
  const reasons = Object.entries(failureCounts).map(([code, failureCount]) => `${failureCount} × ${code}`);
  const direction = shiftSeconds > 0 ? 'late' : 'early';
  const clockNote = shiftSeconds === 0 ? '' : `; the second clock is ${Math.abs(shiftSeconds)} s ${direction}`;
  if (agreements === 0)
    return [
      `too little overlap: ${windows} simultaneous windows of ${sampleCount} frames, but ${windowsPerAgreement} are needed`,
    ];
  const bitsNote = agreed === 0 ? '' : `, on ${commonBits} bits`;
  const failureNote = reasons.length === 0 ? '' : ` (${reasons.join(', ')})`;
  return [
    `both ends measured ${windows} windows at the same time, with ${tones} tones in common${clockNote}`,
    `the two ends agree in ${agreed} of ${agreements} attempts${bitsNote}${failureNote}`,
    `fresh bits per window: ${freshBits === null ? `unknown (needs at least ${entropyWindowsMin} windows)` : freshBits.toFixed(1)}`,
    isEnough
      ? 'this link can produce keys'
      : `this link cannot produce keys: most attempts must agree, with at least ${entropyBitsMin} fresh bits per window (docs/hardware.md)`,
  ];
};
