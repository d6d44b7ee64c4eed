/**
 * Implements `capture device.csv validator.pcap --keys`, which tests whether recordings from both ends of a link would
 * have produced keys. It runs the cluster's key agreement protocol (docs/hardware.md) on time-aligned windows.
 *
 * A tone is an OFDM subcarrier, and a window is a group of consecutive frames that are averaged into one measurement.
 * Fresh bits are the entropy of a window that cannot be predicted from earlier windows.
 */
import { IsochronError } from '../../protocol/errors.ts';
import { fieldParameters } from '../../protocol/parameters.ts';
import {
  type AgreementParty,
  createSketchMessage,
  createSubcarrierOffer,
  recoverBits,
  replyToSubcarrierOffer,
} from '../../protocol/radio/agreement.ts';
import { tooLittleBandwidthMessage } from '../../protocol/radio/bandwidth.ts';
import { entropyBitsMin } from '../../protocol/radio/entropy.ts';
import { computeLinkVector, LinkHistory, type LinkVector, type MeasuredWindow } from '../../protocol/radio/history.ts';
import { amplitudeDeviations, estimateLag } from './clockOffset.ts';
import type { ChannelRecording, ReceivedFrame } from './recording.ts';

// ── Windows ─────────────────────────────────────────────────────────────────

/** The number of frames averaged per window, as in a cluster. */
const { sampleCount } = fieldParameters;
/** The minimum window spacing in seconds. Closer windows would measure the same channel twice. */
const spacingSecondsMin = 0.5;

/** Yields the first `sampleCount` frames of every interval that has that many, in ascending order. */
async function* splitIntoWindows(
  recording: ChannelRecording,
  tones: readonly number[],
  startSeconds: number,
  spacingSeconds: number,
): AsyncGenerator<MeasuredWindow, void> {
  const { receivers, transmitters, bandwidthMhz } = recording;
  let window = 0;
  let lastWindow = -1;
  let frames: ReceivedFrame[] = [];
  for await (const frame of recording.frames(tones)) {
    const frameWindow = Math.floor((frame.seconds - startSeconds) / spacingSeconds);
    if (frameWindow <= lastWindow) continue;
    if (frameWindow !== window) frames = [];
    window = frameWindow;
    if (frames.push(frame) < sampleCount) continue;
    lastWindow = window;
    const usable = frame.usable.map((_, index) => (frames.every((other) => other.usable[index] === 1) ? 1 : 0));
    const values = frames.map((other) => other.values);
    yield { epoch: 0, window, receivers, transmitters, bandwidthMhz, usable, frames: values, snrDb: frame.snrDb };
  }
}

/** Yields the windows that both ends have measured. */
async function* pairWindows(device: AsyncIterable<MeasuredWindow>, validator: AsyncGenerator<MeasuredWindow, void>) {
  try {
    let next = await validator.next();
    for await (const deviceWindow of device) {
      while (!next.done && next.value.window < deviceWindow.window) next = await validator.next();
      if (next.done) return;
      if (next.value.window === deviceWindow.window) yield { device: deviceWindow, validator: next.value };
    }
  } finally {
    await validator.return();
  }
}

/** Returns a duration within which `sampleCount` frames usually arrive. */
const estimateWindowSpacing = ({ firstSeconds }: ChannelRecording): number => {
  const durations = firstSeconds.slice(sampleCount).map((seconds, i) => seconds - (firstSeconds[i] ?? seconds));
  const upperQuartile = durations.sort((a, b) => a - b)[Math.floor(0.75 * durations.length)] ?? 0;
  return 1.5 * upperQuartile;
};

/** Returns the time at which the comparison starts in each recording, in seconds. */
const alignedStartTimes = (a: ChannelRecording, b: ChannelRecording) => {
  const [startA = 0] = a.firstSeconds;
  const [startB = 0] = b.firstSeconds;
  // If the recordings are undated or do not overlap, assume that they start together. Timestamps without a time zone
  // can be hours off.
  if (!a.hasUnixTimes || !b.hasUnixTimes || startA >= b.endSeconds || startB >= a.endSeconds) return { startA, startB };
  const start = Math.max(startA, startB);
  return { startA: start, startB: start };
};

// ── Key agreement ───────────────────────────────────────────────────────────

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

export interface KeyAgreementStats {
  /** The number of windows that both ends measured. */
  readonly windows: number;
  readonly tones: number;
  /** The clock offset between the two recordings that was applied. It is 0 if it could not be estimated. */
  readonly shiftSeconds: number;
  /** Whether the recordings clearly show their clock offset. */
  readonly isShiftEstimated: boolean;
  /** The number of key agreements attempted. */
  readonly agreements: number;
  /** The number of key agreements that succeeded. */
  readonly agreed: number;
  /** The mean number of bits per successful agreement. */
  readonly commonBits: number;
  /** The number of failed agreements by error code (docs/hardware-reference.md). */
  readonly refused: Readonly<Record<string, number>>;
  /** The fresh entropy per window, or null if there are too few windows to estimate it. */
  readonly freshBits: number | null;
  /** Whether most agreements succeeded with enough fresh entropy for a key. */
  readonly isEnough: boolean;
  /** Whether the link fails because its band is too narrow. */
  readonly hasTooLittleBandwidth: boolean;
}

/** Minimum number of windows for a meaningful entropy estimate. */
const entropyWindowsMin = 8;

const quantiserConfig = {
  subcarrierSeed: new Uint8Array(8),
  subcarrierCount: fieldParameters.subcarrierCount,
  quantizationAlpha: fieldParameters.quantizationAlpha,
};

/** What one end remembers of its windows. */
class LinkEnd {
  readonly #role: 'device' | 'validator';
  readonly history: LinkHistory;
  /** The windows since the last agreement. */
  readonly unusedWindows: LinkVector[] = [];
  /** The subcarriers that all windows have measured. */
  #usable: Uint8Array | undefined;

  constructor(role: 'device' | 'validator') {
    this.#role = role;
    this.history = new LinkHistory(role);
  }

  add(measurement: MeasuredWindow): void {
    const vector = computeLinkVector(measurement, this.#role, 1);
    this.unusedWindows.push(vector);
    this.history.add(measurement, sampleCount);
    this.#usable = vector.usable.map((isUsable, i) => isUsable & (this.#usable?.[i] ?? 1));
  }

  get freshBits(): number {
    const bits = resultOrErrorCode(
      () => this.history.estimate(quantiserConfig, this.#usable ?? new Uint8Array()).freshBits,
    );
    return typeof bits === 'number' ? bits : 0;
  }
}

export const evaluateKeyAgreement = async (
  first: ChannelRecording,
  second: ChannelRecording,
): Promise<KeyAgreementStats> => {
  const tones = first.usableTones.filter((tone) => second.usableTones.includes(tone)).sort((a, b) => a - b);
  const { startA, startB } = alignedStartTimes(first, second);
  const lagSeconds = estimateLag(
    await amplitudeDeviations(first.frames(tones), startA),
    await amplitudeDeviations(second.frames(tones), startB),
  );
  const spacingSeconds = Math.max(spacingSecondsMin, estimateWindowSpacing(first), estimateWindowSpacing(second));
  const device = new LinkEnd('device');
  const validator = new LinkEnd('validator');
  const failureCounts: Record<string, number> = {};
  let windows = 0;
  let agreed = 0;
  let totalBits = 0;
  for await (const pair of pairWindows(
    splitIntoWindows(first, tones, startA, spacingSeconds),
    splitIntoWindows(second, tones, startB + (lagSeconds ?? 0), spacingSeconds),
  )) {
    device.add(pair.device);
    validator.add(pair.validator);
    if (++windows % windowsPerAgreement !== 0) continue;
    const result = runAgreement(quantiserConfig, device.unusedWindows.splice(0), validator.unusedWindows.splice(0));
    if (typeof result === 'string') failureCounts[result] = (failureCounts[result] ?? 0) + 1;
    else {
      agreed++;
      totalBits += result;
    }
  }
  const canEstimateEntropy = windows >= entropyWindowsMin && tones.length > 1;
  const freshBits = canEstimateEntropy ? Math.min(device.freshBits, validator.freshBits) : null;
  const agreements = Math.floor(windows / windowsPerAgreement);
  const isEnough = 2 * agreed > agreements && (freshBits ?? 0) >= entropyBitsMin;
  return {
    windows,
    tones: tones.length,
    shiftSeconds: Number((lagSeconds ?? 0).toFixed(2)),
    isShiftEstimated: lagSeconds !== undefined,
    agreements,
    agreed,
    commonBits: agreed === 0 ? 0 : Math.round(totalBits / agreed),
    refused: failureCounts,
    freshBits,
    isEnough,
    hasTooLittleBandwidth: !isEnough && device.history.hasTooLittleBandwidth,
  };
};

const describeClocks = ({ isShiftEstimated, shiftSeconds }: KeyAgreementStats): readonly string[] => {
  if (!isShiftEstimated) return ['the recordings do not reveal an offset between their clocks, so none is assumed'];
  const direction = shiftSeconds > 0 ? 'late' : 'early';
  return shiftSeconds === 0 ? [] : [`the second clock is estimated to be ${Math.abs(shiftSeconds)} s ${direction}`];
};

export const formatKeyAgreement = (stats: KeyAgreementStats): readonly string[] => {
  const { agreements, agreed, commonBits, freshBits, isEnough, refused: failureCounts, tones, windows } = stats;
  const reasons = Object.entries(failureCounts).map(([code, failureCount]) => `${failureCount} × ${code}`);
  if (agreements === 0)
    return [
      `too little overlap: ${windows} simultaneous windows of ${sampleCount} frames, but ${windowsPerAgreement} are needed`,
    ];
  const bitsNote = agreed === 0 ? '' : `, on ${commonBits} bits`;
  const failureNote = reasons.length === 0 ? '' : ` (${reasons.join(', ')})`;
  return [
    `both ends measured ${windows} windows at the same time, with ${tones} tones in common`,
    ...describeClocks(stats),
    `the two ends agree in ${agreed} of ${agreements} attempts${bitsNote}${failureNote}`,
    `fresh bits per window: ${freshBits === null ? `unknown (needs at least ${entropyWindowsMin} windows)` : freshBits.toFixed(1)}`,
    isEnough
      ? 'this link can produce keys'
      : `this link cannot produce keys: most attempts must agree, with at least ${entropyBitsMin} fresh bits per window (docs/hardware.md)`,
    ...(stats.hasTooLittleBandwidth ? [tooLittleBandwidthMessage] : []),
  ];
};
