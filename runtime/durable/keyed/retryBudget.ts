/** The time limits for retrying a request to a keyed actor, for example while another process is taking it over. */
import { retry } from '../../../storage/retry.ts';
import type { Clock } from '../../../timing/clock.ts';
import { MachineStartError } from '../../core/errors.ts';
import { UnreadableRecordError } from '../record.ts';

/** The timeout of an event. It is longer than a takeover from a killed process. */
export const eventTimeoutMs = 20_000;
/**
 * How long an unreadable state is retried. Within this time, a process that can read it would have taken over or
 * restarted.
 */
const unreadableTimeoutMs = 5_000;

/** Decides how long a failed request is retried, which depends on the error. */
export class RetryBudget {
  readonly #clock: Clock;
  readonly #startedAtMs: number;
  #unreadableSinceMs: number | undefined;

  constructor(clock: Clock, startedAtMs = clock.elapsed()) {
    this.#clock = clock;
    this.#startedAtMs = startedAtMs;
  }

  /** Whether another attempt may succeed. @param queuedMs time that does not count towards the timeout */
  allowsRetry(error: unknown, queuedMs = 0): boolean {
    const nowMs = this.#clock.elapsed();
    if (!(error instanceof UnreadableRecordError)) this.#unreadableSinceMs = undefined;
    else if (error.isTemporary) this.#unreadableSinceMs ??= nowMs;
    else return false;
    const eventDeadlineMs = this.#startedAtMs + queuedMs + eventTimeoutMs;
    const unreadableDeadlineMs = (this.#unreadableSinceMs ?? nowMs) + unreadableTimeoutMs;
    return nowMs < Math.min(eventDeadlineMs, unreadableDeadlineMs);
  }
}

/** Retries a request while its partition has no owner, or while another process may be able to read its state. */
export const retryRequest = <T>(clock: Clock, request: () => Promise<T>, isWanted: () => boolean): Promise<T> => {
  const budget = new RetryBudget(clock);
  const isTransient = (error: unknown): boolean => !(error instanceof MachineStartError) && budget.allowsRetry(error);
  return retry(request, { clock, isWanted, isTransient });
};
