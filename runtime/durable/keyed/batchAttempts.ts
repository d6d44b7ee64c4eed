/** Decides whether a batch of events for a keyed actor, or a group of requests with ids, may be sent again. */
import { AskTimeoutError, PayloadTooLargeError } from '../../../bus/errors.ts';
import { isBrokerFailure } from '../../../storage/broker.ts';
import type { Clock } from '../../../timing/clock.ts';
import { StateTooLargeError } from '../../core/errors.ts';
import type { StoredEvent } from '../../core/messaging/recipient.ts';
import { RetryBudget } from '../activation/retryBudget.ts';
import { RetryWindow } from '../activation/retryWindow.ts';
import { UnreadableRecordError } from '../record.ts';
import type { Attempts } from './forwarder.ts';

/**
 * Why a batch has no outcome: it timed out, no process can read the actor's state, or it does not fit into a message.
 */
export type DeliveryFailure = 'away' | 'unreadable' | 'unsendable';

export const isUnsendable = (error: unknown): boolean =>
  error instanceof PayloadTooLargeError || error instanceof StateTooLargeError || isBrokerFailure(error, 'rejected');

export class BatchAttempts implements Attempts {
  /** The time spent queued for a busy but responsive process, which does not count towards the timeout. */
  queuedMs = 0;
  failureCount = 0;
  /** Whether an attempt has timed out. It may have killed the owner, so a retry counts as a possible poison message. */
  hasTimedOut = false;
  /** The outbox entries in the batch. They are retried without a time limit. */
  readonly stored: readonly StoredEvent[];
  readonly #window: RetryWindow;
  readonly #budget: RetryBudget;
  #lastError: unknown;
  #isWithinBudget = true;

  constructor(clock: Clock, startedAtMs: number, stored: readonly StoredEvent[] = []) {
    this.stored = stored;
    this.#window = new RetryWindow(clock);
    this.#budget = new RetryBudget(clock, startedAtMs);
  }

  /**
   * Returns whether an attempt may be sent now. An outbox event may not leave once its actor has moved, because the new
   * owner may have sent it and later ones.
   */
  admit(): boolean {
    return this.stored.length === 0 ? this.#window.admitAttempt() : this.stored.every(({ mayLeave }) => mayLeave);
  }

  noteFailure(error: unknown): void {
    this.failureCount++;
    this.hasTimedOut ||= error instanceof AskTimeoutError;
    this.#lastError = error;
    this.#isWithinBudget = this.#budget.allowsRetry(error, this.queuedMs);
  }

  /** Whether the usual timeout has passed. */
  get isOverdue(): boolean {
    return !this.#isWithinBudget || this.#budget.hasExpired(this.queuedMs) || this.#window.hasClosed;
  }

  /** Why no further attempt may be made, if that is so. */
  get failure(): DeliveryFailure | undefined {
    if (this.stored.length > 0) return this.admit() ? undefined : 'away';
    if (this.failureCount === 0 || !this.isOverdue) return undefined;
    return this.#lastError instanceof UnreadableRecordError ? 'unreadable' : 'away';
  }
}
