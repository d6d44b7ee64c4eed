/** Exponential backoff without jitter. Callers add the jitter, because they use different random number generators. */

interface BackoffPolicy {
  /** The first delay. */
  readonly minMs: number;
  readonly maxMs: number;
  /** The growth per retry. The default is 2. */
  readonly factor?: number;
}

/** Caps the exponent. Otherwise the power could overflow to Infinity, which gives NaN when `minMs` is zero. */
const exponentMax = 64;

/** Returns the delay before the next retry, given the number of earlier retries. */
export const backoffMs = (retries: number, { minMs, maxMs, factor = 2 }: BackoffPolicy): number =>
  Math.min(maxMs, minMs * factor ** Math.min(retries, exponentMax));
