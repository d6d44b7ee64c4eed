/** The retry loop of the storage and durable-actor layers. It retries transient errors and rethrows permanent ones. */

import { backoffMs } from '../timing/backoff.ts';
import type { Clock } from '../timing/clock.ts';
import { delay } from '../timing/waiting.ts';
import { isBrokerFailure } from './broker.ts';

/** Receives the failures of background operations, which have no caller to reject. */
export interface FailureReporter {
  failed(operation: string, error: unknown): void;
  succeeded(operation: string): void;
}

export interface RetryOptions {
  readonly clock: Clock;
  /** The time after which the last error is thrown. By default there is no limit. */
  readonly withinMs?: number;
  /** Whether the result is still needed. It is checked before every retry. */
  readonly isWanted?: () => boolean;
  readonly isTransient?: (error: unknown) => boolean;
  readonly reporter?: FailureReporter;
  /** The name under which `reporter` receives the results. */
  readonly operation?: string;
}

/** Whether a retry may succeed without any change to the request. */
const isTransient = (error: unknown): boolean => !isBrokerFailure(error, 'rejected');

/** Exponential backoff. It is capped low, because a failover takes only seconds and callers are waiting. */
export const retryDelayMs = (retries: number): number => backoffMs(retries, { minMs: 50, maxMs: 500, factor: 1.5 });

/** @throws the last error, if it is permanent, the time is up or the result is no longer wanted */
export const retry = async <T>(attempt: () => Promise<T>, options: RetryOptions): Promise<T> => {
  const {
    clock,
    withinMs = Number.POSITIVE_INFINITY,
    isWanted = () => true,
    reporter,
    operation = 'request',
  } = options;
  const endMs = clock.elapsed() + withinMs;
  for (let failures = 0; ; failures++) {
    try {
      const result = await attempt();
      reporter?.succeeded(operation);
      return result;
    } catch (error) {
      if (!isWanted()) throw error;
      reporter?.failed(operation, error);
      if (!(options.isTransient ?? isTransient)(error) || clock.elapsed() >= endMs) throw error;
      await delay(clock, retryDelayMs(failures));
      if (!isWanted()) throw error;
    }
  }
};

/** Restarts a consumer whenever it fails or the server ends it. */
export const consumeUntilAborted = async (
  signal: AbortSignal,
  options: Required<Pick<RetryOptions, 'clock' | 'reporter' | 'operation'>>,
  consume: () => Promise<void>,
): Promise<void> => {
  const attempt = async (): Promise<never> => {
    await consume();
    throw new Error('the server ended the consumer');
  };
  const isWanted = (): boolean => !signal.aborted;
  // The loop ends only through the signal, and has reported every failure before that.
  await retry(attempt, { ...options, isWanted, isTransient: isWanted }).catch(() => undefined);
};
