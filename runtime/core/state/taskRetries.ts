/** Decides whether and when a failed idempotent task runs again, whether or not its failure restarts the actor. */
import { backoffMs } from '../../../timing/backoff.ts';
import type { RetryState } from '../machine/persistedState.ts';
import type { TaskRecord } from '../machine/taskRecord.ts';
import { isRetryable, RetryAfterError, requestedDelayMs } from '../retryErrors.ts';
import { type RestoreOptions, withTaskBackoffDefaults } from './restore.ts';

/**
 * How many times a failing idempotent task runs by default. The number is low, because each attempt repeats a side
 * effect.
 */
const defaultTaskAttempts = 3;

/**
 * Counts a failure, and returns the time of the next attempt and whether the task gets one. Even the first retry waits.
 * The failure count is never reset, because a task may run or wait for a long time before it fails.
 */
export const planTaskRetry = (
  record: Pick<TaskRecord, 'retry' | 'phase'>,
  error: unknown,
  nowMs: number,
  { attempts = defaultTaskAttempts, backoff, retriesErrors = true }: RestoreOptions,
): { readonly retry: RetryState; readonly mayRetry: boolean } => {
  const failures = (record.retry?.failures ?? 0) + 1;
  const requestedMs = requestedDelayMs(error);
  const delayMs = requestedMs ?? backoffMs(failures - 1, withTaskBackoffDefaults(backoff));
  // The durable job has used its own retries. Another attempt would wait, and then read the same stored failure.
  const isFinalJobError = record.phase === 'awaitingJob' && error instanceof RetryAfterError;
  return {
    retry: { failures, atMs: nowMs + delayMs, ...(requestedMs !== undefined && { requestedMs }) },
    mayRetry: failures < attempts && isRetryable(error, retriesErrors) && !isFinalJobError,
  };
};
