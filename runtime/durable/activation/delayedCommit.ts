/**
 * Repeats a commit that the store has refused, for example because it is full. Discarding the state instead would make
 * every retry of an event run its handler again.
 *
 * Meanwhile the actor refuses batches, and their senders retry. Once the commit has succeeded, a retry gets the stored
 * outcome. If only callers are waiting, the state is discarded after they have given up, which frees its memory.
 */
import { errorText } from '../../../protocol/errors.ts';
import { isBrokerFailure } from '../../../storage/broker.ts';
import { isStoreError } from '../../../storage/errors.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deferred } from '../../../timing/promises.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import type { Awaitable } from './awaitable.ts';
import type { Operation } from './operation.ts';
import { eventTimeoutMs } from './retryBudget.ts';
import type { WaitMonitor } from './waitMonitor.ts';

const retryBackoff = { minMs: 50, maxMs: 2_000 };

/** Whether the same write may succeed later. If this process has lost the record instead, its activation is aborted. */
export const isRefusedWrite = (error: unknown): boolean =>
  isBrokerFailure(error, 'full', 'timeout', 'unavailable') ||
  isStoreError(error, 'STORE_FULL') ||
  isStoreError(error, 'STORE_FAILED');

export class DelayedCommit {
  /** The store's last error. */
  error: unknown;
  /** Resolves when the write in progress has succeeded or failed. Undefined between two attempts. */
  attempt: Promise<void> | undefined;
  readonly #clock: Clock;
  readonly #waits: WaitMonitor;
  readonly #cancelled = deferred<void>();

  constructor(error: unknown, clock: Clock, waits: WaitMonitor) {
    this.error = error;
    this.#clock = clock;
    this.#waits = waits;
  }

  /**
   * Retries `write` with a backoff until it succeeds.
   * @param round the operations that share the commit
   * @throws the store's error if the commit is abandoned
   */
  async run<R>(round: readonly Operation<R>[], write: () => Awaitable<void>): Promise<void> {
    const clock = this.#clock;
    const waitsFor = (source: Operation<R>['source']): boolean => round.some((item) => item.source === source);
    const hasOnlyCallers = waitsFor('caller') && !waitsFor('outbox');
    const endMs = hasOnlyCallers ? clock.elapsed() + eventTimeoutMs : Number.POSITIVE_INFINITY;
    const wait = this.#waits.begin(`a state cannot be stored: ${errorText(this.error)}`);
    try {
      for (let failures = 0; ; failures++) {
        const delayMs = Math.max(0, Math.min(backoffMs(failures, retryBackoff), endMs - clock.elapsed()));
        if ((await settlesWithin(clock, delayMs, this.#cancelled.promise)) || clock.elapsed() >= endMs)
          throw this.error;
        const attempt = deferred<void>();
        this.attempt = attempt.promise;
        try {
          return await write();
        } catch (error) {
          if (!isRefusedWrite(error)) throw error;
          this.error = error;
        } finally {
          this.attempt = undefined;
          attempt.resolve();
        }
      }
    } finally {
      this.#waits.end(wait);
    }
  }

  cancel(): void {
    this.#cancelled.resolve();
  }
}
