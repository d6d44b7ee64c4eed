/**
 * Normalises CSI amplitudes so that frames can be compared: finds the tones that were really measured, and removes the
 * receiver gain. Phases are discarded because they depend on the clock offset between sender and receiver. A *tone* is
 * an OFDM subcarrier.
 */
import { fieldParameters } from '../../protocol/parameters.ts';
import { estimateEntropy } from '../../protocol/radio/entropy.ts';
import { selectUsableSubcarriers } from '../../protocol/radio/quantise.ts';
import type { CsiFrame } from '../ports.ts';
import { pilotTones } from './tones.ts';

/** Normalised amplitudes, with one element per (receiver, transmitter, tone) in the order of `CsiFrame.csi`. */
export interface Amplitudes {
  /** 1 where the channel was measured; 0 at null tones, in unused parts of the band and for invalid values. */
  readonly usable: Uint8Array;
  /** The amplitudes, scaled to a mean square of 1 for each antenna pair. Unusable subcarriers are 0. */
  readonly values: Float64Array;
}

/**
 * The number of tones per 20 MHz sub-band, and the outermost tone that every packet type uses (IEEE 802.11-2020,
 * 17.3.5.10).
 */
const subbandTones = 64;
const outermostCommonTone = 26;

/**
 * A sub-band counts as unused if its median amplitude is below this fraction of the strongest sub-band's. In captures
 * with known usage, unused sub-bands reach 0.1 (0.28 in a few frames), and used ones never fall below 0.22.
 */
const unusedSubbandRatio = 0.2;

/**
 * Number of leading values that are invalid on most ESP32 chips. They are always skipped, because not all tools flag
 * them.
 */
const invalidEsp32Values = 2;

/** Whether the frame's format contains every subcarrier of the FFT, including the unused ones. */
const hasAllFftTones = ({ format }: CsiFrame): boolean => format === 'nexmon' || format === 'esp32';

/**
 * Whether the pilot tones are unmeasured, as on Intel's AX chips. FeitCSI writes zeros for them, and PicoScenes writes
 * arbitrary values.
 */
const lacksPilots = ({ format }: CsiFrame): boolean => format === 'feitcsi' || format === 'picoscenes';

/**
 * Returns the number of tones in the first training field, which every packet has. Later fields measure the same tones
 * again.
 */
const firstFieldLength = (tones: Int16Array): number => {
  let end = tones.length;
  for (;;) {
    const seenTones = new Set<number | undefined>();
    let from = end;
    while (from > 0 && !seenTones.has(tones[from - 1])) seenTones.add(tones[--from]);
    if (from === 0) return end;
    end = from;
  }
};

/** The sub-band index of subcarriers that are excluded when frames are compared. */
const noSubband = -1;

/**
 * Maps each tone to its 20 MHz sub-band, or to `noSubband` if some packet types do not use it. This excludes the centre
 * and edges of each sub-band, where Nexmon firmware also overwrites some values.
 */
const findSubbands = (frame: CsiFrame): Int8Array => {
  const { tones } = frame;
  if (!hasAllFftTones(frame)) {
    const pilots = lacksPilots(frame) ? pilotTones(tones.length, frame.bandwidthMhz) : new Set<number>();
    return Int8Array.from(tones, (tone) => (tone === 0 || pilots.has(tone) ? noSubband : 0));
  }
  const isWide = tones.some((tone) => tone < -subbandTones / 2 || tone >= subbandTones / 2);
  const centreOffset = isWide ? subbandTones / 2 : 0;
  const isEsp32 = frame.format === 'esp32';
  const from = isEsp32 ? invalidEsp32Values : 0;
  const to = isEsp32 ? firstFieldLength(tones) : tones.length;
  return Int8Array.from(tones, (tone, i) => {
    const subband = Math.round((tone - centreOffset) / subbandTones);
    const distance = Math.abs(tone - centreOffset - subband * subbandTones);
    const isComparable = i >= from && i < to && distance > 0 && distance <= outermostCommonTone;
    // The sub-bands of an 80 MHz channel are −2…1, so adding 2 gives an array index.
    return isComparable ? subband + 2 : noSubband;
  });
};

interface CachedSubbands {
  readonly format: CsiFrame['format'];
  readonly bandwidthMhz: number | undefined;
  readonly subbands: Int8Array;
}

/** Sub-band maps, cached by the shared tone array so that they are computed once per frame type. */
const subbandCache = new WeakMap<Int16Array, CachedSubbands>();

const cachedSubbands = (frame: CsiFrame): Int8Array => {
  const { tones, format, bandwidthMhz } = frame;
  const cacheEntry = subbandCache.get(tones);
  if (cacheEntry?.format === format && cacheEntry.bandwidthMhz === bandwidthMhz) return cacheEntry.subbands;
  const subbands = findSubbands(frame);
  subbandCache.set(tones, { format, bandwidthMhz, subbands });
  return subbands;
};

/** Returns the median amplitude of each sub-band, or −1 for a sub-band without tones. */
const subbandMedians = (amplitudes: Float64Array, subbands: Int8Array): readonly number[] => {
  const subbandAmplitudes = new Float64Array(subbandTones);
  return [0, 1, 2, 3].map((subband) => {
    let count = 0;
    for (let i = 0; i < subbands.length; i++) {
      if (subbands[i] === subband) subbandAmplitudes[count++] = amplitudes[i] ?? 0;
    }
    return count === 0 ? -1 : (subbandAmplitudes.subarray(0, count).sort()[count >> 1] ?? 0);
  });
};

/** Marks the usable tones of one antenna pair and normalises their amplitudes in place. */
const normalise = (amplitudes: Float64Array, usable: Uint8Array, subbands: Int8Array, hasSubbands: boolean): void => {
  const medians = hasSubbands ? subbandMedians(amplitudes, subbands) : [0, 0, 0, 0];
  const threshold = unusedSubbandRatio * Math.max(...medians);
  let count = 0;
  let power = 0;
  for (let i = 0; i < amplitudes.length; i++) {
    const amplitude = amplitudes[i] ?? 0;
    // Skip tones in unused sub-bands, and zeros, which chips write for tones that they did not measure.
    if (amplitude === 0 || (medians[subbands[i] ?? noSubband] ?? noSubband) < threshold) continue;
    usable[i] = 1;
    count++;
    power += amplitude * amplitude;
  }
  const scale = count === 0 ? 0 : Math.sqrt(count / power);
  for (let i = 0; i < amplitudes.length; i++) amplitudes[i] = usable[i] === 1 ? (amplitudes[i] ?? 0) * scale : 0;
};

/** Returns the normalised amplitudes of a frame, and a mask of the tones that were measured. */
export const amplitudesOf = (frame: CsiFrame): Amplitudes => {
  const { tones, csi, receivers, transmitters } = frame;
  const subbands = cachedSubbands(frame);
  const values = new Float64Array(tones.length * receivers * transmitters);
  for (let index = 0; index < values.length; index++) {
    const real = csi[2 * index] ?? 0;
    const imaginary = csi[2 * index + 1] ?? 0;
    values[index] = Math.sqrt(real * real + imaginary * imaginary);
  }
  const usable = new Uint8Array(values.length);
  // Only formats that contain all FFT tones have more than one sub-band.
  const hasSubbands = hasAllFftTones(frame) && tones.length > subbandTones;
  for (let from = 0; from < values.length; from += tones.length) {
    const to = from + tones.length;
    normalise(values.subarray(from, to), usable.subarray(from, to), subbands, hasSubbands);
  }
  return { usable, values };
};

// ── Recent measurement windows of one link, and their estimated entropy (docs/hardware.md)

export interface ChannelWindow {
  readonly usable: Uint8Array;
  readonly values: Float32Array;
}

/**
 * Returns a key for the shape of a frame. Only frames of the same shape can be averaged. Nexmon sends a separate frame
 * for each combination of core and stream.
 */
export const frameShapeKey = ({ receivers, transmitters, tones, details }: CsiFrame): string =>
  [receivers, transmitters, tones.length, tones[0], details.core, details.stream].join(' ');

/** Averages the amplitudes of frames that have the same shape. A tone is usable only if every frame measured it. */
export const averageAmplitudes = (frames: readonly Amplitudes[]): ChannelWindow => {
  const toneCount = frames[0]?.values.length ?? 0;
  const values = new Float32Array(toneCount);
  const usable = new Uint8Array(toneCount).fill(1);
  for (const frame of frames)
    for (let index = 0; index < toneCount; index++) {
      values[index] = (values[index] ?? 0) + (frame.values[index] ?? 0) / frames.length;
      usable[index] = (usable[index] ?? 0) & (frame.usable[index] ?? 0);
    }
  return { usable, values };
};

/** Maximum number of measurement windows in an entropy estimate. More would raise the estimate by at most 0.5 bits. */
const windowsMax = 256;
/** Minimum number of windows for a meaningful estimate. */
const windowsMin = 8;
/** An arbitrary fixed seed, used to select subcarriers in the same way as a cluster does. */
const subcarrierSeed = new Uint8Array(8);

export class ChannelHistory {
  #windows: ChannelWindow[] = [];
  #isEstimateStale = false;
  #entropyBits: number | null = null;

  add(window: ChannelWindow): void {
    const hasSameShape = this.#windows[0]?.values.length === window.values.length;
    this.#windows = [...(hasSameShape ? this.#windows.slice(1 - windowsMax) : []), window];
    this.#isEstimateStale = true;
  }

  get newest(): ChannelWindow | undefined {
    return this.#windows.at(-1);
  }

  /** Min-entropy of one window in bits, or null until enough windows have been collected. */
  get entropyBits(): number | null {
    if (this.#isEstimateStale) this.#entropyBits = this.#estimateEntropy();
    this.#isEstimateStale = false;
    return this.#entropyBits;
  }

  #estimateEntropy(): number | null {
    if (this.#windows.length < windowsMin) return null;
    const usable = (this.#windows[0]?.usable ?? new Uint8Array()).map((_, index) =>
      this.#windows.every((window) => window.usable[index] === 1) ? 1 : 0,
    );
    const toneCount = usable.reduce((sum, flag) => sum + flag, 0);
    if (toneCount < 2) return null;
    const { quantizationAlpha, subcarrierCount } = fieldParameters;
    const config = { subcarrierSeed, subcarrierCount: Math.min(subcarrierCount, toneCount), quantizationAlpha };
    const selectedIndices = selectUsableSubcarriers(config, usable);
    const vectors = this.#windows.map(({ values }) => selectedIndices.map((index) => values[index] ?? 0));
    return estimateEntropy(vectors, quantizationAlpha).freshBits;
  }
}
