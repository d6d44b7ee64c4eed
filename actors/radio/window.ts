/**
 * Pure functions for one measurement window, the interval in which all nodes measure their radio channels: the
 * frames received in it, and the channel estimate. A frame's `csi` is its complex gain at each subcarrier (tone), and a
 * pilot is a reference frame that a node transmits to be measured.
 */
import { type Amplitudes, amplitudesOf, frameShapeKey } from '../../hardware/csi/amplitudes.ts';
import { isSigned } from '../../hardware/iq/signature.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import type { EstimateFault } from '../../machines/sampler.ts';
import type { MeasuredWindow } from '../../protocol/radio/history.ts';
import type { LoggedFrame } from './frameLog.ts';

// ── Frames ──

/** Maximum number of frame groups in one window. It bounds memory use where a radio receives thousands of senders. */
const groupsMax = 1_024;

/** Frames that have the same sender and shape, and can therefore be averaged. */
interface FrameGroup {
  /** The sender's MAC in hex. */
  readonly sender: string;
  readonly frames: CsiFrame[];
}

export class FrameCollection {
  readonly #framesMax: number;
  readonly #groups = new Map<string, FrameGroup>();
  /** Number of frames received, including those that were discarded. */
  receivedCount = 0;

  /** @param framesMax the maximum number of frames retained per group */
  constructor(framesMax: number) {
    this.#framesMax = framesMax;
  }

  add(sender: string, frame: CsiFrame): void {
    this.receivedCount++;
    const key = `${sender} ${frameShapeKey(frame)}`;
    const group = this.#groups.get(key) ?? { sender, frames: [] };
    if (group.frames.length === this.#framesMax) return;
    if (group.frames.length === 0 && this.#groups.size === groupsMax) return;
    group.frames.push(frame);
    this.#groups.set(key, group);
  }

  /** Returns the group with the most frames for each sender. */
  largestGroups(): readonly FrameGroup[] {
    const largestBySender = new Map<string, FrameGroup>();
    for (const group of this.#groups.values()) {
      const largestGroup = largestBySender.get(group.sender);
      if (largestGroup === undefined || group.frames.length > largestGroup.frames.length)
        largestBySender.set(group.sender, group);
    }
    return [...largestBySender.values()];
  }

  /** Returns the groups that have as many frames as the plan requires. */
  completeGroups(): readonly FrameGroup[] {
    return this.largestGroups().filter(({ frames }) => frames.length === this.#framesMax);
  }
}

/** A pilot counts as damaged by a collision if its mismatch is this many times that of its sender's cleaner pilots. */
const collisionMismatchRatio = 5;
/** A mismatch below this value (−17 dB) is harmless, however clean the other pilots are. */
const harmlessMismatch = 0.02;

/** Returns the fraction of a pilot's power that does not match its training pattern, or 0 for other frames. */
const mismatchOf = ({ details }: CsiFrame): number => 1 - Number(details.pattern ?? 1) ** 2;

/** Returns the frames of one sender that are fit to be averaged. */
const selectCleanFrames = (frames: readonly LoggedFrame[]): readonly LoggedFrame[] => {
  // If this peer signs its pilots, unsigned ones are from another radio, and were attributed to it only by default.
  const signedFrames = frames.filter(({ frame }) => isSigned(frame));
  const ownFrames = signedFrames.length > 0 ? signedFrames : frames;
  const mismatches = ownFrames.map(({ frame }) => mismatchOf(frame)).sort((a, b) => a - b);
  const lowerQuartile = mismatches[Math.floor(mismatches.length / 4)] ?? 0;
  const mismatchMax = Math.max(harmlessMismatch, collisionMismatchRatio * lowerQuartile);
  return ownFrames.filter(({ frame }) => !(mismatchOf(frame) > mismatchMax));
};

const amplitudeAt = ({ frame: { csi } }: LoggedFrame, index: number): number =>
  Math.hypot(csi[index] ?? 0, csi[index + 1] ?? 0);

/** Returns a frame with the amplitudes at a time, interpolated between the nearest frames. It has no phases. */
const interpolateFrame = (frames: readonly LoggedFrame[], offsetMs: number): CsiFrame => {
  const after = frames.find((candidate) => candidate.offsetMs >= offsetMs) ?? (frames.at(-1) as LoggedFrame);
  const before = frames.findLast((candidate) => candidate.offsetMs < offsetMs) ?? after;
  const weight = before === after ? 0 : (offsetMs - before.offsetMs) / (after.offsetMs - before.offsetMs);
  const csi = before.frame.csi.map((_, index) =>
    index % 2 === 0 ? (1 - weight) * amplitudeAt(before, index) + weight * amplitudeAt(after, index) : 0,
  );
  return { ...(weight < 0.5 ? before : after).frame, csi };
};

/**
 * Groups the frames of a window so that both ends average the same moments. The two ends transmit in different turns
 * and lose different pilots to collisions, so signed pilots are resampled at common times. Of other frames, the
 * earliest are used, as in every release.
 * @param spacingMs the interval between the common times
 */
export const collectWindow = (frames: readonly LoggedFrame[], sampleCount: number, spacingMs: number) => {
  const framesBySender = new Map<string, LoggedFrame[]>();
  for (const loggedFrame of frames) {
    const senderFrames = framesBySender.get(loggedFrame.sender) ?? [];
    senderFrames.push(loggedFrame);
    framesBySender.set(loggedFrame.sender, senderFrames);
  }
  const collection = new FrameCollection(sampleCount);
  for (const [sender, senderFrames] of framesBySender) {
    const cleanFrames = selectCleanFrames(senderFrames);
    const canResample = cleanFrames.length >= sampleCount && cleanFrames.every(({ frame }) => isSigned(frame));
    const selectedFrames = canResample
      ? Array.from({ length: sampleCount }, (_, i) => interpolateFrame(cleanFrames, (i + 1) * spacingMs))
      : cleanFrames.map(({ frame }) => frame);
    for (const frame of selectedFrames) collection.add(sender, frame);
  }
  return collection;
};

// ── Channel estimation and fault detection ──

/** Below this SNR the two ends of a link measure different channels, even if they average many frames. */
const snrMinDb = 5;
/**
 * A receive chain that is this much weaker than the strongest has a failed antenna or amplifier. Fading alone never
 * causes such a gap.
 */
const antennaFailureThresholdDb = 30;

export type Measurements = Readonly<Record<string, MeasuredWindow>>;

interface ChannelEstimate {
  readonly measurements: Measurements;
  /** SNR of the best node, or null if the radio does not report it. */
  readonly snrDb: number | null;
  readonly fault: EstimateFault | null;
  readonly reason: string | null;
}

/** Estimates the channel to each node from its complete group of frames, and detects faults in the signal. */
export const estimateChannel = (
  groups: readonly FrameGroup[],
  { epoch, window }: Pick<MeasuredWindow, 'epoch' | 'window'>,
  receiveChainCount: number,
): ChannelEstimate => {
  const antennaProblem = findAntennaFault(
    groups.flatMap(({ frames }) => frames),
    receiveChainCount,
  );
  const allLinks = groups.map(({ sender, frames }) => [sender, { epoch, window, ...measureWindow(frames) }] as const);
  const clippedSenders = new Set(groups.filter(isClipped).map(({ sender }) => sender));
  const usableLinks = allLinks.filter(
    ([sender, { snrDb }]) => !clippedSenders.has(sender) && (snrDb === undefined || snrDb >= snrMinDb),
  );
  const bestSnrDb = Math.max(...allLinks.map(([, { snrDb }]) => snrDb ?? Number.NEGATIVE_INFINITY));
  const snrDb = Number.isFinite(bestSnrDb) ? bestSnrDb : null;
  if (antennaProblem !== undefined) return { measurements: {}, snrDb, fault: 'antennaLost', reason: antennaProblem };
  if (usableLinks.length > 0)
    return { measurements: Object.fromEntries(usableLinks), snrDb, fault: null, reason: null };
  if (clippedSenders.size > 0)
    return { measurements: {}, snrDb, fault: 'clipping', reason: 'the receiver clips the pilots; reduce the gain' };
  return {
    measurements: {},
    snrDb,
    fault: 'lowSnr',
    reason: `the best SNR is ${bestSnrDb.toFixed(1)} dB, but at least ${snrMinDb} dB is required`,
  };
};

/** Whether the receiver was overdriven in more than half of the frames. */
export const isClipped = ({ frames }: FrameGroup): boolean =>
  2 * frames.filter(({ details }) => details.clipped !== undefined).length > frames.length;

const mean = (values: readonly number[]): number | undefined =>
  values.length === 0 ? undefined : values.reduce((sum, value) => sum + value, 0) / values.length;

/** Returns the source's own SNR estimate, or else the signal level minus the noise level. */
const frameSnr = ({ snrDb, rssiDbm, noiseDbm }: CsiFrame): number | undefined =>
  snrDb ?? (rssiDbm === undefined || noiseDbm === undefined ? undefined : rssiDbm - noiseDbm);

export const meanSnrDb = (frames: readonly CsiFrame[]): number | undefined =>
  mean(frames.map(frameSnr).filter((snrDb) => snrDb !== undefined));

const powerPerAntenna = (frames: readonly CsiFrame[]): readonly number[] => {
  const powers: number[] = [];
  for (const { csi, receivers } of frames) {
    const length = csi.length / receivers;
    for (let chain = 0; chain < receivers; chain++) {
      let power = 0;
      for (let index = chain * length; index < (chain + 1) * length; index++) power += (csi[index] ?? 0) ** 2;
      powers[chain] = (powers[chain] ?? 0) + power;
    }
  }
  return powers;
};

/**
 * Describes an antenna failure, or returns undefined.
 * @param chains the number of receive chains this device had before
 */
const findAntennaFault = (frames: readonly CsiFrame[], chains: number): string | undefined => {
  const powers = powerPerAntenna(frames);
  if (powers.length < chains) return `found ${powers.length} receive chains, expected ${chains}`;
  const strongestPower = Math.max(...powers);
  const failedAntennaIndex = powers.findIndex(
    (power) => power <= strongestPower / 10 ** (antennaFailureThresholdDb / 10),
  );
  return failedAntennaIndex < 0 || powers.length < 2
    ? undefined
    : `receive chain ${failedAntennaIndex} is ${antennaFailureThresholdDb} dB weaker than the strongest`;
};

/**
 * Marks the tones that are usable in most frames. Chips report integers, so a fading tone is zero in some frames, while
 * an unmeasured tone is zero in all.
 */
const usableSubcarrierMask = (frames: readonly Amplitudes[]): Uint8Array =>
  Uint8Array.from(frames[0]?.usable ?? [], (_, subcarrier) => {
    const usableFrameCount = frames.reduce((sum, { usable }) => sum + (usable[subcarrier] ?? 0), 0);
    return 2 * usableFrameCount > frames.length ? 1 : 0;
  });

const measureWindow = (frames: readonly CsiFrame[]): Omit<MeasuredWindow, 'epoch' | 'window'> => {
  const amplitudes = frames.map(amplitudesOf);
  const [{ receivers, transmitters, bandwidthMhz }] = frames as readonly [CsiFrame];
  return {
    receivers,
    transmitters,
    usable: usableSubcarrierMask(amplitudes),
    frames: amplitudes.map(({ values }) => values),
    snrDb: meanSnrDb(frames),
    bandwidthMhz,
  };
};
