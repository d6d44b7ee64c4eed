/**
 * Generates pilots: the legacy preamble (IEEE 802.11-2020 §17.3.3) followed by training symbols that identify the
 * cluster's own frames, and a signature that identifies the sender. At rates other than 20 Msps, only the spacing of
 * the 64 tones changes.
 */
import FFT from 'fft.js';

/** The FFT size, which is both the number of subcarriers and the number of samples in an OFDM symbol. */
export const fftSize = 64;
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
export const fftIndex = (tone: number): number => (tone + fftSize) % fftSize;

/** The long training symbol, ±1 for each of `usedTones` (equation 17-8). */
export const longTrainingSigns: Int8Array = Int8Array.from([
  1, 1, -1, -1, 1, 1, -1, 1, -1, 1, 1, 1, 1, 1, 1, -1, -1, 1, 1, -1, 1, -1, 1, 1, 1, 1, 1, -1, -1, 1, 1, -1, 1, -1, 1,
  -1, -1, -1, -1, -1, 1, 1, -1, -1, 1, -1, 1, -1, 1, 1, 1, 1,
]);

/** The signs of the short training symbol's subcarriers (IEEE 802.11-2020, equation 17-7). */
const shortTrainingSigns = [
  ...[-24, -16, -4, 12, 16, 20, 24].map((tone) => ({ tone, sign: 1 })),
  ...[-20, -12, -8, 4, 8].map((tone) => ({ tone, sign: -1 })),
];
/** Scales the short symbol to the same power as 52 tones of ±1. */
const shortSymbolScale = Math.sqrt(13 / 6);

const fft = new FFT(fftSize);

/** FFT of a symbol; real and imaginary parts alternate. `input` and `output` must be different arrays. */
export const toFrequencyDomain = (output: Float64Array, input: Float64Array): void => fft.transform(output, input);

export const toTimeDomain = (output: Float64Array, input: Float64Array): void => fft.inverseTransform(output, input);

/** Converts subcarrier values to one time-domain symbol. Unit amplitudes on `usedTones` give a mean power of 1. */
export const toSamples = (tones: Float64Array): Float64Array => {
  const samples = new Float64Array(2 * fftSize);
  toTimeDomain(samples, tones);
  const scale = fftSize / Math.sqrt(usedTones.length);
  return samples.map((value) => value * scale);
};

/** Returns `length` samples of a signal with period 64, aligned so that they end on a full period. */
const repeatPeriod = (period: Float64Array, length: number): Float64Array => {
  const start = 2 * (fftSize - (length % fftSize));
  return Float64Array.from({ length: 2 * length }, (_, i) => period[(start + i) % period.length] ?? 0);
};

const shortSymbol = (): Float64Array => {
  const tones = new Float64Array(2 * fftSize);
  for (const { tone, sign } of shortTrainingSigns)
    tones.fill(sign * shortSymbolScale, 2 * fftIndex(tone), 2 * fftIndex(tone) + 2);
  return toSamples(tones);
};

const symbolFromSigns = (signs: Int8Array): Float64Array => {
  const tones = new Float64Array(2 * fftSize);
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

/** Number of symbols in a sender's signature (`signature.ts`). They carry one bit per tone. */
export const signatureSymbols = 2;
export const signatureBytes = (signatureSymbols * usedTones.length) / 8;

/**
 * Returns a complete pilot with mean power 1: the preamble, the training pattern and the sender's signature.
 * @param signature the sender's 13 bytes, as docs/wire.md defines them. Without them, the pilot does not identify its sender.
 */
export const pilotSamples = (
  pattern: Uint8Array = new Uint8Array(),
  signature: Uint8Array = new Uint8Array(),
): Float64Array => {
  const symbols = [...patternSigns(pattern), ...patternSigns(signature)];
  const parts = [
    repeatPeriod(shortSymbol(), shortFieldSamples),
    repeatPeriod(longSymbol, longGuardSamples + 2 * fftSize),
    ...symbols.map((signs) => repeatPeriod(symbolFromSigns(signs), symbolGuardSamples + fftSize)),
  ];
  return Float64Array.from(parts.flatMap((part) => [...part]));
};
