/** The `backoff` option: the exponential delay between the restarts of a child or a keyed actor. */
import { backoffMs } from '../../timing/backoff.ts';

export interface Backoff {
  /**
   * The delay before the first restart. It doubles with each consecutive failure, up to `maxMs`. 0 restarts
   * immediately.
   */
  readonly minMs: number;
  /** The upper limit of the delay, in milliseconds. Default: 5,000. */
  readonly maxMs: number;
  /**
   * The fraction of the delay (0 to 1) that is randomised, so that children that fail together do not restart together.
   */
  readonly jitter: number;
  /** After the child has run for this long, the delay is reset to `minMs`. */
  readonly resetAfterMs: number;
}

/** The default exponential backoff. The first restart is fast, because a single failure is usually transient. */
export const defaultBackoff: Backoff = { minMs: 20, maxMs: 5_000, jitter: 0.2, resetAfterMs: 10_000 };

/** Fills in the missing parts of a backoff. */
export const withBackoffDefaults = ({
  minMs = defaultBackoff.minMs,
  maxMs = defaultBackoff.maxMs,
  jitter = defaultBackoff.jitter,
  resetAfterMs = defaultBackoff.resetAfterMs,
}: Partial<Backoff> = {}): Backoff => ({ minMs, maxMs, jitter, resetAfterMs });

/** Returns the delay after `failures` consecutive failures. `fraction` is a random number in [0, 1) for the jitter. */
export const backoffDelayMs = ({ minMs, maxMs, jitter }: Backoff, failures: number, fraction: number): number => {
  const delayMs = backoffMs(failures - 1, { minMs, maxMs });
  return delayMs * (1 - jitter * fraction);
};
