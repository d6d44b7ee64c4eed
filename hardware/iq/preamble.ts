/**
 * Generates pilots: the legacy preamble (IEEE 802.11-2020 §17.3.3) followed by training symbols that identify the
 * cluster's own frames. At rates other than 20 Msps, only the spacing of the 64 tones changes.
 */
import FFT from 'fft.js';
import type { PilotPlan } from '../../protocol/messages.ts';
import { pilotTimes } from '../../protocol/time/featureConfig.ts';
import { SourceError } from '../ports.ts';

/** Number of tones, and of samples, in a symbol. */
export const symbolTones = 64;
/** Period of the short training field, in samples. */
export const shortPeriod = 16;
export const shortFieldSamples = 160;
/** Guard interval before the two long symbols. */
export const longGuardSamples = 32;
/** Guard interval before every later symbol. */
export const symbolGuardSamples = 16;

const outermostTone = 26;

/** Tones of a legacy frame: −26…26 without the carrier. */
export const usedTones: Int16Array = Int16Array.from({ length: 2 * outermostTone }, (_, i) =>
  i < outermostTone ? i - outermostTone : i - outermostTone + 1,
);

/** Index of a tone in FFT order: the carrier first, negative tones last. */
export const fftIndex = (tone: number): number => (tone + symbolTones) % symbolTones;

/** The long training symbol, ±1 for each of `usedTones` (equation 17-8). */
export const longTrainingSigns: Int8Array = Int8Array.from([
  1, 1, -1, -1, 1, 1, -1, 1, -1, 1, 1, 1, 1, 1, 1, -1, -1, 1, 1, -1, 1, -1, 1, 1, 1, 1, 1, -1, -1, 1, 1, -1, 1, -1, 1,
  -1, -1, -1, -1, -1, 1, 1, -1, -1, 1, -1, 1, -1, 1, 1, 1, 1,
]);

/** The short training symbol (equation 17-7): sign of both parts of each tone. */
const shortTrainingSigns = [
  ...[-24, -16, -4, 12, 16, 20, 24].map((tone) => ({ tone, sign: 1 })),
  ...[-20, -12, -8, 4, 8].map((tone) => ({ tone, sign: -1 })),
];
/** Scales the short symbol to the same power as 52 tones of ±1. */
const shortScale = Math.sqrt(13 / 6);

const fft = new FFT(symbolTones);

/** FFT of a symbol; real and imaginary parts alternate. `from` and `output` must be different arrays. */
export const toFrequencyDomain = (output: Float64Array, input: Float64Array): void => fft.transform(output, input);

export const toTimeDomain = (output: Float64Array, input: Float64Array): void => fft.inverseTransform(output, input);

/** One period of the signal with these tones. Scaled so that `usedTones` with amplitude 1 have a mean power of 1. */
export const toSamples = (tones: Float64Array): Float64Array => {
  const samples = new Float64Array(2 * symbolTones);
  toTimeDomain(samples, tones);
  const scale = symbolTones / Math.sqrt(usedTones.length);
  return samples.map((value) => value * scale);
};

/** Returns `length` samples of a signal with period 64, aligned so that they end on a full period. */
const repeatPeriod = (period: Float64Array, length: number): Float64Array => {
  const start = 2 * (symbolTones - (length % symbolTones));
  return Float64Array.from({ length: 2 * length }, (_, i) => period[(start + i) % period.length] ?? 0);
};

const shortSymbol = (): Float64Array => {
  const tones = new Float64Array(2 * symbolTones);
  for (const { tone, sign } of shortTrainingSigns)
    tones.fill(sign * shortScale, 2 * fftIndex(tone), 2 * fftIndex(tone) + 2);
  return toSamples(tones);
};

const symbolFromSigns = (signs: Int8Array): Float64Array => {
  const tones = new Float64Array(2 * symbolTones);
  usedTones.forEach((tone, i) => {
    tones[2 * fftIndex(tone)] = signs[i] ?? 0;
  });
  return toSamples(tones);
};

export const longSymbol: Float64Array = symbolFromSigns(longTrainingSigns);

/**
 * Maximum number of training pattern symbols. Eight are enough: an unrelated frame reaches a match of 0.5 over their
 * 416 bits with a probability of 10⁻²⁰.
 */
const patternSymbolsMax = 8;

/**
 * The training pattern of a pilot plan as symbols after the preamble. Each bit is one tone, 0 as +1 and 1 as −1,
 * beginning with the highest bit of the first byte. The pattern repeats until the last symbol is full.
 */
export const patternSigns = (pattern: Uint8Array): readonly Int8Array[] => {
  const bits = 8 * pattern.length;
  const symbols = Math.min(patternSymbolsMax, Math.ceil(bits / usedTones.length));
  return Array.from({ length: symbols }, (_, symbol) =>
    Int8Array.from(usedTones, (_tone, i) => {
      const bit = (symbol * usedTones.length + i) % bits;
      return ((pattern[bit >> 3] ?? 0) >> (7 - (bit & 7))) & 1 ? -1 : 1;
    }),
  );
};

/** Returns a complete pilot with mean power 1: the preamble followed by the training pattern symbols. */
export const pilotSamples = (pattern: Uint8Array = new Uint8Array()): Float64Array => {
  const parts = [
    repeatPeriod(shortSymbol(), shortFieldSamples),
    repeatPeriod(longSymbol, longGuardSamples + 2 * symbolTones),
    ...patternSigns(pattern).map((signs) => repeatPeriod(symbolFromSigns(signs), symbolGuardSamples + symbolTones)),
  ];
  return Float64Array.from(parts.flatMap((part) => [...part]));
};

// ── One frame of the pilot plan as a SigMF recording (1.2), which a transmitter repeats

const bytesPerSample = { ci8: 2, ci16_le: 4, cf32_le: 8 } as const;
type PilotDatatype = keyof typeof bytesPerSample;
export const pilotDatatypes = Object.keys(bytesPerSample) as readonly PilotDatatype[];

/** Maximum number of samples in a file, which is 1 GB at eight bytes per sample. */
const samplesMax = 2 ** 27;
/** Peak amplitude. It is below full scale (1), because transmitter filters overshoot. */
const peakAmplitude = 0.8;
const msPerSecond = 1_000;
/** The `core:recorder` value that identifies files written by Isochron. */
export const pilotRecorder = 'isochron pilots';

export interface PilotFileOptions {
  readonly plan: PilotPlan;
  readonly rateHz: number;
  readonly datatype: PilotDatatype;
}

export interface PilotFile {
  /** Content of the `.sigmf-meta` file. */
  readonly meta: string;
  /** Content of the `.sigmf-data` file. */
  readonly data: Uint8Array;
  readonly samples: number;
  /** First sample of each pilot. */
  readonly starts: readonly number[];
}

/**
 * Renders one frame of a pilot plan as a SigMF recording.
 * @throws SourceError if pilots would overlap, or the frame has too many samples for a file
 */
export const pilotFile = ({ plan, rateHz, datatype }: PilotFileOptions): PilotFile => {
  const { frameDurationMs, trainingPattern } = plan;
  const invalidRateError = (message: string) =>
    new SourceError('OPTION_INVALID', `rate: ${message}`, { field: 'rate' });
  const samples = Math.round((frameDurationMs * rateHz) / msPerSecond);
  if (samples > samplesMax)
    throw invalidRateError(`a frame of ${samples} samples exceeds the limit of ${samplesMax}; lower the rate`);
  const pilot = pilotSamples(trainingPattern);
  const pilotStarts = pilotTimes(plan, 0, frameDurationMs).map((ms) => Math.round((ms * rateHz) / msPerSecond));
  // The transmitter loops the recording, so the last pilot must end before the first pilot of the next repetition.
  const nextPilotStarts = [...pilotStarts.slice(1), samples + (pilotStarts[0] ?? 0)];
  if (pilotStarts.some((start, i) => start + pilot.length / 2 > (nextPilotStarts[i] ?? 0)))
    throw invalidRateError(`pilots of ${pilot.length / 2} samples would overlap; raise the rate`);
  const data = Buffer.alloc(samples * bytesPerSample[datatype]);
  const writeSample = createSampleWriter(data, datatype);
  const scale = peakAmplitude / pilot.reduce((max, value) => Math.max(max, Math.abs(value)), 0);
  for (const start of pilotStarts)
    for (const [i, value] of pilot.entries()) writeSample(value * scale, (2 * start + i) % (2 * samples));
  return {
    meta: buildSigmfMetadata({ rateHz, datatype, starts: pilotStarts, length: pilot.length / 2 }),
    data,
    samples,
    starts: pilotStarts,
  };
};

const createSampleWriter = (data: Buffer, datatype: PilotDatatype): ((value: number, index: number) => void) => {
  switch (datatype) {
    case 'ci8':
      return (value, index) => void data.writeInt8(Math.round(value * 0x7f), index);
    case 'ci16_le':
      return (value, index) => void data.writeInt16LE(Math.round(value * 0x7fff), 2 * index);
    case 'cf32_le':
      return (value, index) => void data.writeFloatLE(value, 4 * index);
  }
};

interface PilotMetadata {
  readonly rateHz: number;
  readonly datatype: PilotDatatype;
  readonly starts: readonly number[];
  readonly length: number;
}

const buildSigmfMetadata = ({ rateHz, datatype, starts: pilotStarts, length }: PilotMetadata): string => {
  const metadata = {
    global: {
      'core:datatype': datatype,
      'core:sample_rate': rateHz,
      'core:version': '1.2.0',
      'core:recorder': pilotRecorder,
      'core:description': 'One frame of the pilot plan. Transmit it in a loop, starting at an epoch boundary.',
    },
    captures: [{ 'core:sample_start': 0 }],
    annotations: pilotStarts.map((start) => ({
      'core:sample_start': start,
      'core:sample_count': length,
      'core:label': 'pilot',
    })),
  };
  return `${JSON.stringify(metadata, null, 2)}\n`;
};
