/** The time limits for retrying a request to a keyed actor, for example while another process is taking it over. */
import { retry } from '../../../storage/retry.ts';
import type { Clock } from '../../../timing/clock.ts';
import { MachineStartError } from '../../core/errors.ts';
import { tryDecodeRecord, UnreadableRecordError } from '../record.ts';
import type { RetrySlots } from './retrySlots.ts';

/** The timeout of an event. It is longer than a takeover from a killed process. */
export const eventTimeoutMs = 20_000;
/**
 * How long an unreadable state is retried. Within this time, a process that can read it would have taken over or
 * restarted.
 */
const unreadableTimeoutMs = 5_000;

/**
 * Whether a stored record has handled an event whose timeout has not passed yet.
 * @param currentTimesMs the current time with and without the jumps of this clock, because either may be the right one
 */
export const mayReceiveRetry = (data: Uint8Array, currentTimesMs: readonly number[]): boolean =>
  Object.values(tryDecodeRecord(data)?.senders ?? {}).some(({ atMs }) =>
    currentTimesMs.some((nowMs) => Math.abs(nowMs - atMs) < eventTimeoutMs),
  );

/** Decides how long a failed request is retried, which depends on the error. */
export class RetryBudget {
  readonly #clock: Clock;
  readonly #startedAtMs: number;
  #unreadableSinceMs: number | undefined;

  constructor(clock: Clock, startedAtMs = clock.elapsed()) {
    this.#clock = clock;
    this.#startedAtMs = startedAtMs;
  }

  /** @param queuedMs time that does not count towards the timeout */
  hasExpired(queuedMs = 0): boolean {
    return this.#clock.elapsed() >= this.#startedAtMs + queuedMs + eventTimeoutMs;
  }

  /** Whether another attempt may succeed. @param queuedMs time that does not count towards the timeout */
  allowsRetry(error: unknown, queuedMs = 0): boolean {
    const nowMs = this.#clock.elapsed();
    if (!(error instanceof UnreadableRecordError)) this.#unreadableSinceMs = undefined;
    else if (error.isTemporary) this.#unreadableSinceMs ??= nowMs;
    else return false;
    return !this.hasExpired(queuedMs) && nowMs < (this.#unreadableSinceMs ?? nowMs) + unreadableTimeoutMs;
  }
}

/**
 * Retries a request while its partition has no owner, or while another process may be able to read its state.
 * @param slots limits concurrent retries. The first attempt needs no slot.
 */
export const retryRequest = async <T>(
  clock: Clock,
  request: () => Promise<T>,
  isWanted: () => boolean,
  slots?: RetrySlots,
): Promise<T> => {
  const budget = new RetryBudget(clock);
  const isTransient = (error: unknown): boolean => !(error instanceof MachineStartError) && budget.allowsRetry(error);
  let lastError: unknown;
  let hasSlot = false;
  const attempt = async (): Promise<T> => {
    if (lastError !== undefined && !hasSlot) {
      await slots?.acquire();
      hasSlot = true;
      // The time may have run out during the wait for the slot.
      if (!isWanted() || !isTransient(lastError)) throw lastError;
    }
    try {
      const result = await request();
      slots?.onSuccess();
      return result;
    } catch (error) {
      lastError = error;
      slots?.onFailure();
      throw error;
    }
  };
  try {
    return await retry(attempt, { clock, isWanted, isTransient });
  } finally {
    if (hasSlot) slots?.release();
  }
};
