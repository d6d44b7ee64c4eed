/** Polls for a condition that has no event to wait on. */
// The Vitest configuration loads this file, and would have to compile the whole library for the entry point.
import { createClock } from '../../runtime/clock/clock.ts';
import { backoffMs } from '../../timing/backoff.ts';
import { delay } from '../../timing/waiting.ts';

const clock = createClock();
/** The interval doubles, because most conditions hold within a few milliseconds. */
const pollBackoff = { minMs: 2, maxMs: 50 };
/** The timeout is far longer than any machine needs, unless something is hung. */
const timeoutMs = 120_000;

/**
 * Polls `probe` until it returns a value other than undefined. Errors are retried, and the last one is reported on
 * timeout.
 */
export const until = async <T>(
  description: string,
  probe: () => Promise<T | undefined> | T | undefined,
): Promise<T> => {
  const endMs = clock.elapsed() + timeoutMs;
  let lastError: unknown;
  for (let retries = 0; ; retries++) {
    try {
      const result = await probe();
      if (result !== undefined) return result;
    } catch (error) {
      lastError = error;
    }
    if (clock.elapsed() > endMs) throw new Error(`timed out waiting for ${description}`, { cause: lastError });
    await delay(clock, backoffMs(retries, pollBackoff));
  }
};
