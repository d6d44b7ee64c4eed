/**
 * Makes frames comparable: finds the places where the channel was measured, and removes the gain of the receiver from
 * their amplitudes. Phases are dropped, because they depend on the offset between two clocks.
 */
import { fieldParameters } from '../../protocol/parameters.ts';
import { estimateEntropy } from '../../protocol/radio/entropy.ts';
import { drawPlaces } from '../../protocol/radio/quantise.ts';
import type { CsiFrame } from '../ports.ts';
import { pilotTones } from './tones.ts';

/** One element per place (receiver, transmitter, tone), in the order of `CsiFrame.csi`. */
export interface Amplitudes {
  /** 1 where the channel was measured; 0 at null tones, in unused parts of the band and for invalid values. */
  readonly usable: Uint8Array;
  /** 0 where not usable. Scaled so that the mean square for each pair of receiver and transmitter is 1. */
  readonly values: Float64Array;
}

/**
 * Tones of 20 MHz, and the largest distance from their centre that all kinds of packets use (IEEE 802.11-2020,
 * 17.3.5.10).
 */
const quarterTones = 64;
const sentTones = 26;

/**
 * A part of the band counts as unused if its median amplitude is below this share of the strongest part's. In captures
 * with known usage, unused parts reach 0.1 (a few frames 0.28), and used ones never fall below 0.22.
 */
const emptyShare = 0.2;

/** The first two values of most ESP32 chips are invalid, and not all tools report that. */
const invalidEsp32 = 2;

/** These formats contain all tones of the FFT, including unused ones. */
const writesAll = ({ format }: CsiFrame): boolean => format === 'nexmon' || format === 'esp32';

/** Intel's AX chips do not measure pilot tones: FeitCSI writes zeros there, PicoScenes arbitrary values. */
const lacksPilots = ({ format }: CsiFrame): boolean => format === 'feitcsi' || format === 'picoscenes';

/** Number of tones of the first training field, which every packet has. Later fields measure the same tones again. */
const firstField = (tones: Int16Array): number => {
  let end = tones.length;
  for (;;) {
    const seen = new Set<number | undefined>();
    let from = end;
    while (from > 0 && !seen.has(tones[from - 1])) seen.add(tones[--from]);
    if (from === 0) return end;
    end = from;
  }
};

/** Marks tones that cannot be compared. */
const nowhere = -1;

/**
 * The quarter of 80 MHz for each tone, or `nowhere` for a tone that not every kind of packet uses. That excludes the
 * centre and the edges of each 20 MHz, where Nexmon's firmware also overwrites some values.
 */
const findQuarters = (frame: CsiFrame): Int8Array => {
  const { tones } = frame;
  if (!writesAll(frame)) {
    const pilots = lacksPilots(frame) ? pilotTones(tones.length, frame.bandwidthMhz) : new Set<number>();
    return Int8Array.from(tones, (tone) => (tone === 0 || pilots.has(tone) ? nowhere : 0));
  }
  const isWide = tones.some((tone) => tone < -quarterTones / 2 || tone >= quarterTones / 2);
  const middle = isWide ? quarterTones / 2 : 0;
  const [from, to] = frame.format === 'esp32' ? [invalidEsp32, firstField(tones)] : [0, tones.length];
  return Int8Array.from(tones, (tone, i) => {
    const quarter = Math.round((tone - middle) / quarterTones);
    const distance = Math.abs(tone - middle - quarter * quarterTones);
    return i < from || i >= to || distance === 0 || distance > sentTones ? nowhere : quarter + 2;
  });
};

interface Known {
  readonly format: CsiFrame['format'];
  readonly bandwidthMhz: number | undefined;
  readonly quarters: Int8Array;
}

/** Cache by the shared array of tones, so that quarters are computed once for each kind of frame. */
const known = new WeakMap<Int16Array, Known>();

const quartersOf = (frame: CsiFrame): Int8Array => {
  const { tones, format, bandwidthMhz } = frame;
  const last = known.get(tones);
  if (last?.format === format && last.bandwidthMhz === bandwidthMhz) return last.quarters;
  const quarters = findQuarters(frame);
  known.set(tones, { format, bandwidthMhz, quarters });
  return quarters;
};

/** Median amplitude of each quarter; −1 for a quarter without tones. */
const mediansOf = (amplitudes: Float64Array, quarters: Int8Array): readonly number[] => {
  const sorted = new Float64Array(quarterTones);
  return [0, 1, 2, 3].map((quarter) => {
    let count = 0;
    for (let i = 0; i < quarters.length; i++) {
      if (quarters[i] === quarter) sorted[count++] = amplitudes[i] ?? 0;
    }
    return count === 0 ? -1 : (sorted.subarray(0, count).sort()[count >> 1] ?? 0);
  });
};

/** Marks the usable places of one pair of antennas, and scales their amplitudes. */
const compare = (amplitudes: Float64Array, usable: Uint8Array, quarters: Int8Array, isDivided: boolean): void => {
  const medians = isDivided ? mediansOf(amplitudes, quarters) : [0, 0, 0, 0];
  const least = emptyShare * Math.max(...medians);
  let count = 0;
  let power = 0;
  for (let i = 0; i < amplitudes.length; i++) {
    const amplitude = amplitudes[i] ?? 0;
    // Chips write zeros for tones that they did not measure.
    if (amplitude === 0 || (medians[quarters[i] ?? nowhere] ?? nowhere) < least) continue;
    usable[i] = 1;
    count++;
    power += amplitude * amplitude;
  }
  const scale = count === 0 ? 0 : Math.sqrt(count / power);
  for (let i = 0; i < amplitudes.length; i++) amplitudes[i] = usable[i] === 1 ? (amplitudes[i] ?? 0) * scale : 0;
};

/** The amplitudes of a frame, comparable with those of other frames, and where the channel was measured. */
export const amplitudesOf = (frame: CsiFrame): Amplitudes => {
  const { tones, csi, receivers, transmitters } = frame;
  const quarters = quartersOf(frame);
  const values = new Float64Array(tones.length * receivers * transmitters);
  for (let place = 0; place < values.length; place++) {
    const [real, imaginary] = [csi[2 * place] ?? 0, csi[2 * place + 1] ?? 0];
    values[place] = Math.sqrt(real * real + imaginary * imaginary);
  }
  const usable = new Uint8Array(values.length);
  // Only formats that contain all tones have more than one quarter.
  const isDivided = writesAll(frame) && tones.length > quarterTones;
  for (let from = 0; from < values.length; from += tones.length) {
    const to = from + tones.length;
    compare(values.subarray(from, to), usable.subarray(from, to), quarters, isDivided);
  }
  return { usable, values };
};

// ── Recent windows of one link, and their estimated entropy (docs/hardware.md)

export interface ChannelWindow {
  readonly usable: Uint8Array;
  readonly values: Float32Array;
}

/** Only frames of the same shape can be averaged. Nexmon sends a separate frame for each pair of core and stream. */
export const frameShapeOf = ({ receivers, transmitters, tones, details }: CsiFrame): string =>
  [receivers, transmitters, tones.length, tones[0], details.core, details.stream].join(' ');

/** The mean amplitude of each place over frames of one shape. Usable places were measured in all frames. */
export const averaged = (frames: readonly Amplitudes[]): ChannelWindow => {
  const places = frames[0]?.values.length ?? 0;
  const values = new Float32Array(places);
  const usable = new Uint8Array(places).fill(1);
  for (const frame of frames)
    for (let place = 0; place < places; place++) {
      values[place] = (values[place] ?? 0) + (frame.values[place] ?? 0) / frames.length;
      usable[place] = (usable[place] ?? 0) & (frame.usable[place] ?? 0);
    }
  return { usable, values };
};

/** Windows in an estimate: more would add at most half a bit and take longer. */
const windowsMax = 256;
/** With fewer windows an estimate is worthless. */
const windowsMin = 8;
/** Any fixed seed: places are selected as in a cluster. */
const subcarrierSeed = new Uint8Array(8);

export class ChannelHistory {
  #windows: ChannelWindow[] = [];
  #isNew = false;
  #bits: number | null = null;

  add(window: ChannelWindow): void {
    const isSame = this.#windows[0]?.values.length === window.values.length;
    this.#windows = [...(isSame ? this.#windows.slice(1 - windowsMax) : []), window];
    this.#isNew = true;
  }

  get newest(): ChannelWindow | undefined {
    return this.#windows.at(-1);
  }

  /** Min-entropy of one window, bits; null before there are enough of them. */
  get entropyBits(): number | null {
    if (this.#isNew) this.#bits = this.#estimate();
    this.#isNew = false;
    return this.#bits;
  }

  #estimate(): number | null {
    if (this.#windows.length < windowsMin) return null;
    const usable = (this.#windows[0]?.usable ?? new Uint8Array()).map((_, place) =>
      this.#windows.every((window) => window.usable[place] === 1) ? 1 : 0,
    );
    const places = usable.reduce((sum, one) => sum + one, 0);
    if (places < 2) return null;
    const { quantizationAlpha, subcarrierCount } = fieldParameters;
    const config = { subcarrierSeed, subcarrierCount: Math.min(subcarrierCount, places), quantizationAlpha };
    const drawn = drawPlaces(config, usable);
    const vectors = this.#windows.map(({ values }) => drawn.map((place) => values[place] ?? 0));
    return estimateEntropy(vectors, quantizationAlpha).freshBits;
  }
}
