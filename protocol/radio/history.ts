/**
 * The history of measured windows at one end of a link, used to derive keys and to estimate the channel's entropy.
 * Radios order subcarriers by receiver and transmitter, which are swapped at the other end, so amplitudes are
 * rearranged into one order for both ends. An end may receive on more antennas than it transmits on. The two ends then
 * measure different antenna pairs and have only some in common.
 *
 * A window is a short period in which both ends measure the radio channel. Subcarriers are counted per
 * antenna pair. A mask marks the subcarriers that yielded a key bit (`quantise.ts`).
 */
import { toHex, unpackBits } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import { BandwidthCheck } from './bandwidth.ts';
import { type EntropyEstimate, entropyBitsMin, estimateEntropy, mostCommonValueEntropy } from './entropy.ts';
import { AgreementError, type AgreementErrorCode, type QuantiserConfig, selectUsableSubcarriers } from './quantise.ts';

/** The channel measurements of one time window, as the radio sampler reports them. */
export interface MeasuredWindow {
  readonly epoch: number;
  /** Number of the window within its epoch. It is the same at both ends. */
  readonly window: number;
  /** Number of antennas at this end and at the other. */
  readonly receivers: number;
  readonly transmitters: number;
  /**
   * One flag per receiver, transmitter and subcarrier, in that order. It is 1 if most frames measured that subcarrier.
   */
  readonly usable: Uint8Array;
  /** The amplitudes of all subcarriers for each frame, normalised for each frame and pair of antennas. */
  readonly frames: readonly Float64Array[];
  readonly snrDb: number | undefined;
  readonly bandwidthMhz?: number | undefined;
}

/** Identifies a window at both ends. */
export type WindowId = Pick<MeasuredWindow, 'epoch' | 'window'>;

/**
 * Maximum number of validator antennas. It is fixed so that a pair's position does not depend on the antenna counts.
 */
const validatorAntennasMax = 8;

/** The number of antennas at each end of a measured window. */
interface AntennaCounts {
  readonly validator: number;
  readonly device: number;
}

/**
 * The mean amplitudes of one measurement window, in an order that is the same at both ends of the link: by device
 * antenna, then validator antenna (always eight), then subcarrier. The vector ends with the last measured antenna pair.
 */
export interface LinkVector extends WindowId {
  readonly tones: number;
  readonly usable: Uint8Array;
  readonly values: Float32Array;
}

const antennaPairIndex = (validator: number, device: number): number => device * validatorAntennasMax + validator;

/** Infers the antenna counts from the length of a `LinkVector`. */
export const inferAntennaCounts = (positionCount: number, subcarrierCount: number): AntennaCounts => {
  const lastPairIndex = Math.max(0, Math.floor(positionCount / subcarrierCount) - 1);
  return {
    validator: (lastPairIndex % validatorAntennasMax) + 1,
    device: Math.floor(lastPairIndex / validatorAntennasMax) + 1,
  };
};

/** Returns the length of a `LinkVector` for these antenna counts. */
export const vectorLength = ({ validator, device }: AntennaCounts, subcarrierCount: number): number =>
  subcarrierCount * (antennaPairIndex(validator - 1, device - 1) + 1);

/** Checks whether an index into a `LinkVector` belongs to an antenna pair within the given antenna counts. */
export const isWithinAntennaCounts = (
  { validator, device }: AntennaCounts,
  position: number,
  subcarrierCount: number,
): boolean => {
  const pair = Math.floor(position / subcarrierCount);
  return pair % validatorAntennasMax < validator && pair / validatorAntennasMax < device;
};

/** Drops repeated frames, which are not new measurements. */
const distinctFrames = (frames: readonly Float64Array[]): readonly Float64Array[] => {
  const framesByHash = new Map(
    frames.map((frame) => [toHex(sha256(new Uint8Array(frame.buffer, frame.byteOffset, frame.byteLength))), frame]),
  );
  return [...framesByHash.values()];
};

/**
 * Computes the mean amplitude of each subcarrier over a window's frames.
 * @param framesMin the required number of distinct frames
 * @throws AgreementError TOO_FEW_FRAMES
 */
export const computeLinkVector = (
  measurement: MeasuredWindow,
  role: 'device' | 'validator',
  framesMin: number,
): LinkVector => {
  const { epoch, window, usable, receivers, transmitters } = measurement;
  const frames = distinctFrames(measurement.frames);
  if (frames.length < framesMin) throw new AgreementError('TOO_FEW_FRAMES', { frames: frames.length, framesMin });
  const subcarrierCount = usable.length / (receivers * transmitters);
  const isDevice = role === 'device';
  const validatorAntennaCount = Math.min(isDevice ? transmitters : receivers, validatorAntennasMax);
  const positionCount = vectorLength(
    { validator: validatorAntennaCount, device: isDevice ? receivers : transmitters },
    subcarrierCount,
  );
  const vector = {
    epoch,
    window,
    tones: subcarrierCount,
    usable: new Uint8Array(positionCount),
    values: new Float32Array(positionCount),
  };
  for (let sourceIndex = 0; sourceIndex < usable.length; sourceIndex++) {
    const pair = Math.floor(sourceIndex / subcarrierCount);
    const receiver = Math.floor(pair / transmitters);
    const transmitter = pair % transmitters;
    const validator = isDevice ? transmitter : receiver;
    const device = isDevice ? receiver : transmitter;
    if (validator >= validatorAntennaCount) continue;
    const targetIndex = antennaPairIndex(validator, device) * subcarrierCount + (sourceIndex % subcarrierCount);
    let sum = 0;
    for (const frame of frames) sum += frame[sourceIndex] ?? 0;
    vector.usable[targetIndex] = usable[sourceIndex] ?? 0;
    vector.values[targetIndex] = sum / frames.length;
  }
  return vector;
};

// ── Recent windows ───────────────────────────────────────────────────────────

/**
 * Number of measurement windows retained per link. With two antennas, they take 60 KB. This sample size limits the
 * entropy estimate to 5.2 bits.
 */
const historyWindowsMax = 128;
/**
 * Minimum number of windows in an agreement. From the masks alone, an attacker can guess the bits of one window in 1 of
 * 12 attempts, but those of three windows in only 1 of 250.
 */
const agreedWindowsMin = 3;

/** The ways in which an agreement fails if the channel is flat. */
const flatChannelSymptoms: readonly string[] = ['STATIC_CHANNEL', 'NOT_RECIPROCAL', 'TOO_FEW_BITS'];

const isEqual = (a: Float32Array, b: Float32Array): boolean =>
  a.length === b.length && a.every((value, i) => value === b[i]);

export const isSameWindow = (a: WindowId, b: WindowId): boolean => a.epoch === b.epoch && a.window === b.window;

const isRecent = (window: WindowId, epoch: number): boolean => window.epoch === epoch || window.epoch === epoch - 1;

export class LinkHistory {
  readonly #role: 'device' | 'validator';
  /** The windows, oldest first. */
  #windows: readonly LinkVector[] = [];
  readonly #usedWindows = new WeakSet<LinkVector>();
  /** For each window whose mask has been sent to the peer, the bitmap of subcarriers that the mask was computed for. */
  readonly #revealedSubcarriers = new WeakMap<LinkVector, Uint8Array>();
  /** Why the last window was rejected. */
  #lastRejection: AgreementErrorCode | undefined;
  readonly #bandwidth = new BandwidthCheck();

  /** @param role the role of this end */
  constructor(role: 'device' | 'validator') {
    this.#role = role;
  }

  /**
   * Adds a window unless it is already known.
   * @param sampleCount the number of frames that the configuration requires
   */
  add(measurement: MeasuredWindow, sampleCount: number): void {
    if (this.#windows.some((storedWindow) => isSameWindow(storedWindow, measurement))) return;
    this.#bandwidth.add(measurement);
    try {
      const vector = computeLinkVector(measurement, this.#role, Math.ceil(sampleCount / 2));
      const isRepeated = this.#windows.some(({ values }) => isEqual(values, vector.values));
      this.#lastRejection = isRepeated ? 'WINDOW_REPEATED' : undefined;
      if (!isRepeated) this.#windows = [...this.#windows.slice(1 - historyWindowsMax), vector];
    } catch (error) {
      if (!(error instanceof AgreementError)) throw error;
      this.#lastRejection = 'TOO_FEW_FRAMES';
    }
  }

  /**
   * Returns the unused windows of this and the previous epoch, newest first.
   * @throws AgreementError with the reason if there are none
   */
  unusedWindows(epoch: number): readonly LinkVector[] {
    const windows = this.#windows.filter(
      (storedWindow) => isRecent(storedWindow, epoch) && !this.#usedWindows.has(storedWindow),
    );
    if (windows.length === 0) throw new AgreementError(this.#lastRejection ?? 'NO_WINDOW');
    return windows.toReversed();
  }

  get hasTooLittleBandwidth(): boolean {
    return this.#bandwidth.hasTooLittleBandwidth;
  }

  /** Whether a narrow band is the real cause of an agreement that failed with this error code. */
  isCausedByBandwidth(code: string): boolean {
    return flatChannelSymptoms.includes(code) && this.hasTooLittleBandwidth;
  }

  /** Whether any window was measured in this or the previous epoch. */
  hasWindowsFor(epoch: number): boolean {
    return this.#windows.some((storedWindow) => isRecent(storedWindow, epoch));
  }

  /** Marks windows as used, so that no second key is derived from them. */
  markUsed(ids: readonly WindowId[]): void {
    for (const window of this.#select(ids)) this.#usedWindows.add(window);
  }

  /**
   * Records the set of subcarriers for which these windows' quantisation masks are disclosed to the peer. A later call
   * with a different set throws, because comparing the masks would leak key bits. Call this method before sending masks
   * or accepting the peer's error-correction data.
   * @throws AgreementError TOO_FEW_WINDOWS, WINDOW_UNKNOWN
   */
  recordMaskDisclosure(ids: readonly WindowId[], usable: Uint8Array): void {
    const windows = this.#select(ids);
    if (windows.length < agreedWindowsMin)
      throw new AgreementError('TOO_FEW_WINDOWS', { windows: windows.length, windowsMin: agreedWindowsMin });
    if (windows.some((window) => !equalBytes(this.#revealedSubcarriers.get(window) ?? usable, usable)))
      throw new AgreementError('WINDOW_UNKNOWN');
    for (const window of windows) this.#revealedSubcarriers.set(window, usable);
  }

  #select(ids: readonly WindowId[]): readonly LinkVector[] {
    return this.#windows.filter((window) => ids.some((id) => isSameWindow(id, window)));
  }

  /**
   * Estimates a window's entropy at the subcarriers that a configuration selects.
   * @throws AgreementError TOO_FEW_PLACES
   */
  estimate(config: QuantiserConfig, usable: Uint8Array): EntropyEstimate {
    const selectedIndices = selectUsableSubcarriers(config, usable);
    const completeWindows = this.#windows.filter((window) =>
      selectedIndices.every((position) => window.usable[position] === 1),
    );
    return estimateEntropy(
      completeWindows.map(({ values }) => selectedIndices.map((position) => values[position] ?? 0)),
      config.quantizationAlpha,
    );
  }

  /**
   * Like `estimate`, but takes a packed bitmap, and throws if the channel changes too little to yield secret bits.
   * @throws AgreementError STATIC_CHANNEL, or TOO_FEW_WINDOWS if there are too few windows to tell
   */
  requireMinEntropy(config: QuantiserConfig, usable: Uint8Array): EntropyEstimate {
    const estimate = this.estimate(config, unpackBits(usable, 8 * usable.length));
    const { freshBits, windows } = estimate;
    if (freshBits >= entropyBitsMin) return estimate;
    if (mostCommonValueEntropy(1, windows - 1) < entropyBitsMin)
      throw new AgreementError('TOO_FEW_WINDOWS', { windows });
    throw new AgreementError('STATIC_CHANNEL', {
      freshBits: Number(freshBits.toFixed(2)),
      freshBitsMin: entropyBitsMin,
      windows,
    });
  }
}
