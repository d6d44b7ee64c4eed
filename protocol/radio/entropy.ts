/**
 * Estimates how hard it is to guess the key bits that are extracted from a radio link (their min-entropy). The estimate
 * comes from measured windows rather than from a channel model.
 *
 * A window is one measurement of the radio channel on the subcarriers of all antenna pairs. A window's mask
 * is public, and marks the subcarriers that yielded a bit (`quantise.ts`).
 *
 * Four predictors that know all masks guess the bits of each window. They use the previous window, the earlier window
 * with the most similar mask (as when a door opens and closes), the average of all windows, and the mask alone. The
 * errors of each guess form a pattern. The most-common-value estimate of NIST SP 800-90B (§6.3.1, with its 99% bound)
 * is applied to these patterns and to the bits themselves, and the smallest of the five results is used. An estimate
 * from n windows never exceeds log2(n / 3.6), even for a perfect channel.
 *
 * The estimate over the bits alone gives 1 to 4 bits for real recordings of static rooms, because it ignores that the
 * room looked the same a moment earlier.
 */

import { leakedBitCount } from './bch.ts';
import { type Bits, type Quantised, quantise } from './quantise.ts';

/** Number of earlier windows that are searched for the most similar mask. The limit bounds CPU time. */
const lookbackWindows = 64;
/** Quantile of the normal distribution for the upper 99 % bound (SP 800-90B §6.3.1). */
const zScore99 = 2.576;
/**
 * Assumed correlation between the amplitudes measured by this end and by a nearby attacker. Antennas a few centimetres
 * apart reach this value in a room with little multipath.
 */
const nearbyAttackerCorrelation = 0.95;
/**
 * Below this entropy, a channel is considered static. A static room, or a recording with added noise, has under 0.1
 * bits.
 */
export const entropyBitsMin = 0.5;

/**
 * Computes the most-common-value estimate (SP 800-90B §6.3.1).
 * @param maxCount how often the most common of `total` values occurred
 */
export const mostCommonValueEntropy = (maxCount: number, total: number): number => {
  if (total < 2) return 0;
  const fraction = maxCount / total;
  const bound = Math.min(1, fraction + zScore99 * Math.sqrt((fraction * (1 - fraction)) / (total - 1)));
  return Math.max(0, -Math.log2(bound));
};

const patternEntropyBits = (patterns: readonly string[]): number => {
  const counts = new Map<string, number>();
  let maxCount = 0;
  for (const pattern of patterns) {
    const count = (counts.get(pattern) ?? 0) + 1;
    counts.set(pattern, count);
    maxCount = Math.max(maxCount, count);
  }
  return mostCommonValueEntropy(maxCount, patterns.length);
};

export interface EntropyEstimate {
  readonly windows: number;
  /**
   * A naive min-entropy estimate for one measurement window, in bits (NIST's most-common-value estimate). It is too
   * high, because it treats the public mask as secret.
   */
  readonly plainBits: number;
  /** Min-entropy of a window for an attacker that knows all earlier windows and all masks, but is not nearby. */
  readonly freshBits: number;
  /** A window's min-entropy for a nearby attacker (see `nearbyAttackerCorrelation`). */
  readonly nearBits: number;
}

/**
 * Estimates the min-entropy of one window, for each kind of attacker.
 * @param windows the amplitudes at the selected subcarriers of each window
 * @param correlation the channel correlation of a nearby attacker
 */
export const estimateEntropy = (
  windows: readonly ArrayLike<number>[],
  alpha: number,
  correlation = nearbyAttackerCorrelation,
): EntropyEstimate => {
  const quantisedWindows = windows.map((values) => quantiseWindow(values, alpha));
  const average = sumDeviations(quantisedWindows);
  const predictor = new MaskOnlyPredictor(quantisedWindows);
  const entropyOfGuesses = (guess: (window: QuantisedWindow, last: QuantisedWindow, index: number) => string) =>
    patternEntropyBits(
      quantisedWindows.slice(1).map((window, i) => guess(window, quantisedWindows[i] ?? window, i + 1)),
    );
  const plainBits = patternEntropyBits(quantisedWindows.map(({ mask, bits }) => `${mask.join('')}${bits.join('')}`));
  const freshBits = Math.min(
    plainBits,
    entropyOfGuesses((window) => errorPattern(window, average)),
    entropyOfGuesses((window) => errorPattern(window, predictor.guess(window.mask))),
    entropyOfGuesses((window, last) => errorPattern(window, last.deviations)),
    entropyOfGuesses((window, last, index) =>
      errorPattern(window, (findMostSimilarWindow(quantisedWindows, index) ?? last).deviations),
    ),
  );
  const nearBits = entropyOfGuesses((window, last) =>
    errorPattern(window, simulateAttackerAmplitudes(window, last, correlation)),
  );
  return { windows: quantisedWindows.length, plainBits, freshBits, nearBits: Math.min(freshBits, nearBits) };
};

/** A quantised measurement window, with each subcarrier's deviation from the mean amplitude. */
interface QuantisedWindow extends Quantised {
  readonly deviations: Float64Array;
}

const quantiseWindow = (values: ArrayLike<number>, alpha: number): QuantisedWindow => {
  let sum = 0;
  for (let i = 0; i < values.length; i++) sum += values[i] ?? 0;
  const mean = sum / values.length;
  return { ...quantise(values, alpha), deviations: Float64Array.from(values, (value) => value - mean) };
};

/** Returns the positions at which a guess is wrong, encoded as a string that is empty for a correct guess. */
const errorPattern = ({ mask, bits }: QuantisedWindow, guess: ArrayLike<number>): string => {
  let text = '';
  for (let i = 0; i < mask.length; i++) {
    const guessedBit = (guess[i] ?? 0) > 0 ? 1 : 0;
    if (mask[i] === 1 && bits[i] !== guessedBit) text += String.fromCharCode(i);
  }
  return text;
};

const countEqualBits = (a: Bits, b: Bits): number => {
  let count = 0;
  for (let i = 0; i < a.length; i++) if (a[i] === b[i]) count++;
  return count;
};

const findMostSimilarWindow = (
  quantisedWindows: readonly QuantisedWindow[],
  index: number,
): QuantisedWindow | undefined => {
  let best: QuantisedWindow | undefined;
  let maxCount = -1;
  for (let i = Math.max(0, index - lookbackWindows); i < index; i++) {
    const window = quantisedWindows[i];
    const count = window === undefined ? 0 : countEqualBits(window.mask, quantisedWindows[index]?.mask ?? window.mask);
    if (count > maxCount) {
      best = window;
      maxCount = count;
    }
  }
  return best;
};

/** Sums each subcarrier's deviations over all windows. Only the sign is used, so the sum serves as the average. */
const sumDeviations = (quantisedWindows: readonly QuantisedWindow[]): Float64Array => {
  const sum = new Float64Array(quantisedWindows[0]?.deviations.length ?? 0);
  for (const { deviations } of quantisedWindows)
    for (let i = 0; i < sum.length; i++) sum[i] = (sum[i] ?? 0) + (deviations[i] ?? 0);
  return sum;
};

/** Simulates a nearby attacker's amplitudes by mixing this window with another one. */
const simulateAttackerAmplitudes = (
  window: QuantisedWindow,
  otherWindow: QuantisedWindow,
  correlation: number,
): Float64Array =>
  window.deviations.map(
    (value, i) => correlation * value + Math.sqrt(1 - correlation ** 2) * (otherWindow.deviations[i] ?? 0),
  );

// ── Predicting from the mask alone ──

/** Maximum length of a run of subcarriers, or of a gap between runs, in the statistics. Longer ones are clamped. */
const runLengthMax = 16;
/** Below this correlation, neighbouring subcarriers are assumed to be on different antennas and independent. */
const correlationMin = 0.5;

/** A run of adjacent subcarriers that all yielded a bit. */
interface SubcarrierRun {
  readonly from: number;
  readonly to: number;
  /** Number of subcarriers since the previous run, or 0 for an antenna's first run. */
  readonly gap: number;
}

/** Frequency estimates by length, with Laplace smoothing so that they are never exactly 0 or 1. */
class FrequenciesByLength {
  readonly #hits = new Float64Array(runLengthMax + 1).fill(1);
  readonly #totals = new Float64Array(runLengthMax + 1).fill(2);

  count(length: number, isHit: boolean): void {
    const index = Math.min(length, runLengthMax);
    this.#totals[index] = (this.#totals[index] ?? 0) + 1;
    if (isHit) this.#hits[index] = (this.#hits[index] ?? 0) + 1;
  }

  probability(length: number): number {
    const index = Math.min(length, runLengthMax);
    return (this.#hits[index] ?? 1) / (this.#totals[index] ?? 2);
  }
}

type QuantisedWindows = readonly (Quantised & { readonly deviations: ArrayLike<number> })[];

/** Determines whether each subcarrier's amplitude is correlated with the previous one. */
const findCorrelatedNeighbours = (quantisedWindows: QuantisedWindows): readonly boolean[] =>
  Array.from({ length: quantisedWindows[0]?.mask.length ?? 0 }, (_, i) => {
    let sumOfProducts = 0;
    let previousSumOfSquares = 0;
    let sumOfSquares = 0;
    for (const { deviations } of quantisedWindows) {
      const a = deviations[i - 1] ?? 0;
      const b = deviations[i] ?? 0;
      sumOfProducts += a * b;
      previousSumOfSquares += a * a;
      sumOfSquares += b * b;
    }
    return sumOfProducts > correlationMin * Math.sqrt(previousSumOfSquares * sumOfSquares);
  });

const findRuns = (mask: Uint8Array, isCorrelatedWithPrevious: readonly boolean[]): readonly SubcarrierRun[] => {
  const runs: SubcarrierRun[] = [];
  let isFirstRunOfAntenna = true;
  for (let index = 0; index < mask.length; index++) {
    if (isCorrelatedWithPrevious[index] !== true) isFirstRunOfAntenna = true;
    if (mask[index] !== 1) continue;
    const from = index;
    while (mask[index + 1] === 1 && isCorrelatedWithPrevious[index + 1] === true) index++;
    runs.push({ from, to: index, gap: isFirstRunOfAntenna ? 0 : from - (runs.at(-1)?.to ?? from) });
    isFirstRunOfAntenna = false;
  }
  return runs;
};

/**
 * Models an attacker who predicts key bits from the public masks, which show the subcarriers that yielded a bit. A run
 * of adjacent subcarriers has the same bit, and the bit usually flips after a gap. The probabilities are learned from
 * all of the link's measurement windows.
 */
class MaskOnlyPredictor {
  readonly #isCorrelatedWithPrevious: readonly boolean[];
  /** The probability that the bit flips across a gap, by gap length. */
  readonly #bitFlipFrequencies = new FrequenciesByLength();
  /** The probability that a run's bits are 1, by run length. */
  readonly #highRunFrequencies = new FrequenciesByLength();

  constructor(quantisedWindows: QuantisedWindows) {
    this.#isCorrelatedWithPrevious = findCorrelatedNeighbours(quantisedWindows);
    for (const { mask, bits } of quantisedWindows) {
      let last = 0;
      for (const { from, to, gap } of findRuns(mask, this.#isCorrelatedWithPrevious)) {
        const bit = bits[from] ?? 0;
        if (gap > 0) this.#bitFlipFrequencies.count(gap, bit !== last);
        this.#highRunFrequencies.count(to - from + 1, bit === 1);
        last = bits[to] ?? 0;
      }
    }
  }

  /** Returns the most likely bits (Viterbi algorithm), as 1 or −1 for each subcarrier in the mask. */
  guess(mask: Uint8Array): Int8Array {
    const runs = findRuns(mask, this.#isCorrelatedWithPrevious);
    const guessedBits = new Int8Array(mask.length);
    /** Viterbi back pointers: for each run and each of its two bit values, the most likely bit of the previous run. */
    const backPointers: (readonly [number, number])[] = [];
    let logLikelihoods: readonly [number, number] = [0, 0];
    for (const { from, to, gap } of runs) {
      const flipProbability = gap === 0 ? 0.5 : this.#bitFlipFrequencies.probability(gap);
      const highProbability = this.#highRunFrequencies.probability(to - from + 1);
      const logStay = Math.log(1 - flipProbability);
      const logFlip = Math.log(flipProbability);
      const best = [
        logLikelihoods[0] + logStay >= logLikelihoods[1] + logFlip ? 0 : 1,
        logLikelihoods[1] + logStay >= logLikelihoods[0] + logFlip ? 1 : 0,
      ] as const;
      backPointers.push(best);
      logLikelihoods = [
        Math.max(logLikelihoods[0] + logStay, logLikelihoods[1] + logFlip) + Math.log(1 - highProbability),
        Math.max(logLikelihoods[1] + logStay, logLikelihoods[0] + logFlip) + Math.log(highProbability),
      ];
    }
    let bit: 0 | 1 = logLikelihoods[1] > logLikelihoods[0] ? 1 : 0;
    for (let index = runs.length - 1; index >= 0; index--) {
      const { from, to } = runs[index] as SubcarrierRun;
      guessedBits.fill(bit === 1 ? 1 : -1, from, to + 1);
      bit = backPointers[index]?.[bit] === 1 ? 1 : 0;
    }
    return guessedBits;
  }
}

// ── Entropy of an agreement ──

/** Entropy of an agreement, rounded to hundredths of a bit for display. */
export interface AgreementEntropy extends EntropyEstimate {
  /** The number of windows used, and the number of common bits. */
  readonly usedWindows: number;
  readonly usedBits: number;
  /** Number of bits that the error-correction data has revealed to an eavesdropper. */
  readonly leakBits: number;
  /**
   * Key entropy from the channel alone: the entropy of all used windows for a nearby attacker, minus the leaked bits.
   */
  readonly secretBits: number;
}

const roundToHundredths = (bits: number): number => Math.round(100 * bits) / 100;

export const summariseEntropy = (
  estimate: EntropyEstimate,
  usedWindows: number,
  usedBits: number,
): AgreementEntropy => {
  const { windows, plainBits, freshBits, nearBits } = estimate;
  const leakBits = leakedBitCount(usedBits);
  const secretBits = roundToHundredths(Math.max(0, usedWindows * nearBits - leakBits));
  const bits = {
    plainBits: roundToHundredths(plainBits),
    freshBits: roundToHundredths(freshBits),
    nearBits: roundToHundredths(nearBits),
  };
  return { windows, ...bits, usedWindows, usedBits, leakBits, secretBits };
};
