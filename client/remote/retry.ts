/** The retry policy that the remote client's requests and subscriptions share. */

import { backoffMs } from '../../timing/backoff.ts';
import { HttpError } from './responses.ts';

/** These statuses mean that a server or a proxy is temporarily unable to respond. */
export const isRetryableStatus = (status: number): boolean => [408, 429, 502, 503, 504].includes(status);

const backoffPolicy = { minMs: 200, maxMs: 3_000 };
/** The longest delay that `setTimeout` supports. A longer delay would fire at once. */
export const delayMsMax = 2 ** 31 - 1;

/** Waits for a time, or until the signal aborts. */
export const sleep = (delayMs: number, signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const finish = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', finish);
      resolve();
    };
    const timer = setTimeout(finish, Math.min(delayMs, delayMsMax));
    signal.addEventListener('abort', finish);
  });

/**
 * Returns an exponential backoff with jitter. It is added to `Retry-After`, so that clients do not all return at once.
 */
export const retryDelayMs = (failures: number, cause: unknown): number => {
  const jitteredMs = backoffMs(failures, backoffPolicy) * (0.5 + Math.random() / 2);
  return jitteredMs + (cause instanceof HttpError ? cause.retryAfterMs : 0);
};
