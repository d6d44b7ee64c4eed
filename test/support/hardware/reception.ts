/** Renders what an imperfect receiver makes of pilots that have passed through a known channel. */
import { type CsiFrame, iqCsi, pilotSamples, type SampleSource } from '../../../hardware/index.ts';
import { Noise } from '../../../hardware/noise.ts';
import { collect, never } from './samples.ts';

interface Echo {
  /** The delay in samples. */
  readonly delay: number;
  readonly re: number;
  readonly im: number;
}

const roomEchoes: readonly Echo[] = [
  { delay: 0, re: 0.8, im: 0.1 },
  { delay: 1, re: -0.2, im: 0.4 },
  { delay: 3, re: 0.25, im: -0.1 },
];

export interface Reception {
  readonly rateHz?: number;
  readonly pilot?: Float64Array;
  readonly pilots?: number;
  readonly echoes?: readonly Echo[];
  /** The RMS value of a pilot, where 1 is full scale. */
  readonly level?: number;
  readonly snrDb?: number;
  readonly offsetHz?: number;
  /** Returns the DC offset at a sample, relative to `level`. */
  readonly dc?: (sample: number) => number;
  /** The converter's limit. */
  readonly limit?: number;
}

export const pilotSpacing = 2_001;

export const receive = (reception: Reception): Float32Array => {
  const { rateHz = 2e6, pilot = pilotSamples(), pilots = 8, echoes = roomEchoes, level = 0.1 } = reception;
  const { snrDb = 30, offsetHz = 0, dc = () => 0, limit = 1 } = reception;
  const air = new Float64Array(2 * pilotSpacing * (pilots + 1));
  for (let n = 0; n < pilots; n++)
    for (const { delay, re, im } of echoes)
      for (let i = 0, to = 2 * (n * pilotSpacing + 700 + delay); i < pilot.length; i += 2) {
        air[to + i]! += re * pilot[i]! - im * pilot[i + 1]!;
        air[to + i + 1]! += re * pilot[i + 1]! + im * pilot[i]!;
      }
  const noise = new Noise(7);
  const noiseLevel = Math.sqrt(10 ** (-snrDb / 10) / 2);
  const convert = (value: number) => Math.max(-limit, Math.min(limit, level * (value + noiseLevel * noise.gaussian())));
  const iq = new Float32Array(air.length);
  for (let n = 0; 2 * n < air.length; n++) {
    const angle = (2 * Math.PI * offsetHz * n) / rateHz;
    iq[2 * n] = convert(air[2 * n]! * Math.cos(angle) - air[2 * n + 1]! * Math.sin(angle) + 0.6 * dc(n));
    iq[2 * n + 1] = convert(air[2 * n]! * Math.sin(angle) + air[2 * n + 1]! * Math.cos(angle) - 0.8 * dc(n));
  }
  return iq;
};

/** Estimates the channel from samples, and returns the frames with their source. */
export const analyse = async (iq: Float32Array, rateHz = 2e6, trainingPattern: Uint8Array = new Uint8Array()) => {
  const tuning = { centerHz: 0, rateHz, gainDb: undefined };
  const samples: SampleSource = {
    open: async () => tuning,
    tune: async () => tuning,
    async *stream() {
      yield { iq, ...tuning, firstSample: 0, droppedBefore: 0 };
    },
    close: async () => {},
  };
  const source = iqCsi(samples, { trainingPattern });
  return { source, frames: await collect(source.frames(never)) };
};

const normalise = (values: readonly number[]): number[] => values.map((value) => value / Math.hypot(...values));

/** Returns how far a frame's amplitudes are from those of `roomEchoes`, in dB. */
export const amplitudeErrorDb = ({ csi, tones }: CsiFrame): number => {
  const measured = normalise(Array.from(tones, (_, i) => Math.hypot(csi[2 * i]!, csi[2 * i + 1]!)));
  const expected = normalise(
    Array.from(tones, (tone) => {
      let sumRe = 0;
      let sumIm = 0;
      for (const { delay, re, im } of roomEchoes) {
        const angle = (-2 * Math.PI * tone * delay) / 64;
        sumRe += re * Math.cos(angle) - im * Math.sin(angle);
        sumIm += re * Math.sin(angle) + im * Math.cos(angle);
      }
      return Math.hypot(sumRe, sumIm);
    }),
  );
  return 20 * Math.log10(Math.hypot(...expected.map((value, i) => value - measured[i]!)));
};
