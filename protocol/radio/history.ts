/**
 * Measured windows of a link at one end, from which keys are made and the entropy of the channel is estimated. Radios
 * order places by receiver and transmitter, which are swapped at the other end, so a vector of amplitudes has one order
 * for both ends. An end may receive with more antennas than it sends streams; then the two measure different pairs, of
 * which only some are common.
 */
import { toHex } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import { type EntropyEstimate, estimateEntropy, freshBitsMin, mostCommonValueBits } from './entropy.ts';
import { AgreementError, type AgreementFault, type BitsConfig, drawPlaces, unpackBits } from './quantise.ts';

/** A window as the sampler reports it. */
export interface MeasuredWindow {
  readonly epoch: number;
  /** Number of the window within its epoch, the same at both ends. */
  readonly window: number;
  /** Number of antennas at this end and at the other. */
  readonly receivers: number;
  readonly transmitters: number;
  /** One element per place (receiver, transmitter, tone; the tone changes fastest): 1 if most frames measured it. */
  readonly usable: Uint8Array;
  /** The amplitudes of all places for each frame, normalised for each frame and pair of antennas. */
  readonly frames: readonly Float64Array[];
  readonly snrDb: number | undefined;
}

/** Identifies a window at both ends. */
export type WindowId = Pick<MeasuredWindow, 'epoch' | 'window'>;

/** Antennas of a validator that count. The place of a pair must not depend on how many each end has. */
const validatorAntennasMax = 8;

/** Antennas of both ends between which a window was measured. */
interface LinkShape {
  readonly validator: number;
  readonly device: number;
}

/**
 * One element per place: antenna of the device, antenna of the validator (of eight), tone; the tone changes fastest. The
 * vector ends with the last pair that was measured.
 */
export interface LinkVector extends WindowId {
  readonly tones: number;
  readonly usable: Uint8Array;
  readonly values: Float32Array;
}

const pairAt = (validator: number, device: number): number => device * validatorAntennasMax + validator;

/** The antennas between which an end has measured, by the number of places in its vector. */
export const linkShapeOf = (places: number, tones: number): LinkShape => {
  const last = Math.max(0, Math.floor(places / tones) - 1);
  return { validator: (last % validatorAntennasMax) + 1, device: Math.floor(last / validatorAntennasMax) + 1 };
};

/** Number of places in a vector between these antennas. */
export const placesOf = ({ validator, device }: LinkShape, tones: number): number =>
  tones * (pairAt(validator - 1, device - 1) + 1);

/** Whether a place is between antennas within `shape`. */
export const isWithinShape = ({ validator, device }: LinkShape, place: number, tones: number): boolean => {
  const pair = Math.floor(place / tones);
  return pair % validatorAntennasMax < validator && pair / validatorAntennasMax < device;
};

/** Drops repeated frames, which are no new measurements. */
const distinct = (frames: readonly Float64Array[]): readonly Float64Array[] => {
  const known = new Map(
    frames.map((frame) => [toHex(sha256(new Uint8Array(frame.buffer, frame.byteOffset, frame.byteLength))), frame]),
  );
  return [...known.values()];
};

/**
 * The mean amplitude of each place over the frames of a window.
 * @param framesMin required number of different frames
 * @throws AgreementError TOO_FEW_FRAMES
 */
export const linkVectorOf = (measured: MeasuredWindow, role: 'device' | 'validator', framesMin: number): LinkVector => {
  const { epoch, window, usable, receivers, transmitters } = measured;
  const frames = distinct(measured.frames);
  if (frames.length < framesMin) throw new AgreementError('TOO_FEW_FRAMES', { frames: frames.length, framesMin });
  const tones = usable.length / (receivers * transmitters);
  const isDevice = role === 'device';
  const validators = Math.min(isDevice ? transmitters : receivers, validatorAntennasMax);
  const places = placesOf({ validator: validators, device: isDevice ? receivers : transmitters }, tones);
  const vector = { epoch, window, tones, usable: new Uint8Array(places), values: new Float32Array(places) };
  for (let from = 0; from < usable.length; from++) {
    const pair = Math.floor(from / tones);
    const [receiver, transmitter] = [Math.floor(pair / transmitters), pair % transmitters];
    const [validator, device] = isDevice ? [transmitter, receiver] : [receiver, transmitter];
    if (validator >= validators) continue;
    const to = pairAt(validator, device) * tones + (from % tones);
    let sum = 0;
    for (const frame of frames) sum += frame[from] ?? 0;
    vector.usable[to] = usable[from] ?? 0;
    vector.values[to] = sum / frames.length;
  }
  return vector;
};

// ── Recent windows ───────────────────────────────────────────────────────────

/** Windows kept for each link: 60 KB with two antennas, enough to estimate up to 5.2 bits. */
const historyWindowsMax = 128;
/** With the masks alone, an attacker guesses the bits of one window in 1 of 12 attempts, of three in 1 of 250. */
const agreedWindowsMin = 3;

const isEqual = (a: Float32Array, b: Float32Array): boolean =>
  a.length === b.length && a.every((value, i) => value === b[i]);

const isSame = (a: WindowId, b: WindowId): boolean => a.epoch === b.epoch && a.window === b.window;

export class LinkHistory {
  readonly #role: 'device' | 'validator';
  /** Oldest first. */
  #windows: readonly LinkVector[] = [];
  readonly #spent = new WeakSet<LinkVector>();
  /** The places for which this end has revealed its mask of a window. */
  readonly #told = new WeakMap<LinkVector, Uint8Array>();
  /** Why the last window was refused. */
  #fault: AgreementFault | undefined;

  /** @param role of this end */
  constructor(role: 'device' | 'validator') {
    this.#role = role;
  }

  /** Adds a window unless it is known. @param sampleCount frames that the configuration requires */
  add(measured: MeasuredWindow, sampleCount: number): void {
    if (this.#windows.some((known) => isSame(known, measured))) return;
    try {
      const vector = linkVectorOf(measured, this.#role, Math.ceil(sampleCount / 2));
      const isRepeated = this.#windows.some(({ values }) => isEqual(values, vector.values));
      this.#fault = isRepeated ? 'WINDOW_REPEATED' : undefined;
      if (!isRepeated) this.#windows = [...this.#windows.slice(1 - historyWindowsMax), vector];
    } catch (error) {
      if (!(error instanceof AgreementError)) throw error;
      this.#fault = 'TOO_FEW_FRAMES';
    }
  }

  /**
   * Unused windows of this epoch and the one before, newest first.
   * @throws AgreementError with the reason if there are none
   */
  unspent(epoch: number): readonly LinkVector[] {
    const windows = this.#windows.filter(
      (known) => known.epoch <= epoch && known.epoch >= epoch - 1 && !this.#spent.has(known),
    );
    if (windows.length === 0) throw new AgreementError(this.#fault ?? 'NO_WINDOW');
    return windows.toReversed();
  }

  /** Marks windows as used. */
  spend(ids: readonly WindowId[]): void {
    for (const window of this.#named(ids)) this.#spent.add(window);
  }

  /**
   * Call it before this end sends its masks, and before it accepts a sketch. It requires enough windows, and reveals
   * the mask of a window for one set of places only, because masks for several sets would reveal bits.
   * @throws AgreementError TOO_FEW_WINDOWS, WINDOW_UNKNOWN
   */
  tellOnce(ids: readonly WindowId[], usable: Uint8Array): void {
    const windows = this.#named(ids);
    if (windows.length < agreedWindowsMin)
      throw new AgreementError('TOO_FEW_WINDOWS', { windows: windows.length, windowsMin: agreedWindowsMin });
    if (windows.some((window) => !equalBytes(this.#told.get(window) ?? usable, usable)))
      throw new AgreementError('WINDOW_UNKNOWN');
    for (const window of windows) this.#told.set(window, usable);
  }

  #named(ids: readonly WindowId[]): readonly LinkVector[] {
    return this.#windows.filter((window) => ids.some((id) => isSame(id, window)));
  }

  /** Entropy of a window at the places that a configuration selects. @throws AgreementError TOO_FEW_PLACES */
  estimate(config: BitsConfig, usable: Uint8Array): EntropyEstimate {
    const places = drawPlaces(config, usable);
    const whole = this.#windows.filter((window) => places.every((place) => window.usable[place] === 1));
    return estimateEntropy(
      whole.map(({ values }) => places.map((place) => values[place] ?? 0)),
      config.quantizationAlpha,
    );
  }

  /**
   * The same for packed places, but refuses a channel that does not change.
   * @throws AgreementError STATIC_CHANNEL, or TOO_FEW_WINDOWS if no channel could reach the limit yet
   */
  requireFresh(config: BitsConfig, usable: Uint8Array): EntropyEstimate {
    const estimate = this.estimate(config, unpackBits(usable, 8 * usable.length));
    const { freshBits, windows } = estimate;
    if (freshBits >= freshBitsMin) return estimate;
    if (mostCommonValueBits(1, windows - 1) < freshBitsMin) throw new AgreementError('TOO_FEW_WINDOWS', { windows });
    throw new AgreementError('STATIC_CHANNEL', { freshBits: Number(freshBits.toFixed(2)), freshBitsMin, windows });
  }
}
