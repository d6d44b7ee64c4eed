/**
 * Collects what a dispatch of a durable actor shows to others: its facts, its state in the tree and the calls to its
 * observer. They wait until the new state is saved, and are dropped if the dispatch fails.
 */
import type { SingletonTransaction } from './transaction.ts';

export class Announcements {
  readonly #transaction: SingletonTransaction | undefined;
  readonly #onError: (error: unknown) => void;
  readonly #pending: (() => void)[] = [];

  constructor(transaction: SingletonTransaction | undefined, onError: (error: unknown) => void) {
    this.#transaction = transaction;
    this.#onError = onError;
  }

  afterSave(announce: () => void): void {
    this.#pending.push(announce);
  }

  /** Like `afterSave`, except that a singleton's state is committed only some time after it is saved. */
  afterCommit(announce: () => void): void {
    const guarded = (): void => {
      try {
        announce();
      } catch (error) {
        this.#onError(error);
      }
    };
    this.afterSave(() => (this.#transaction === undefined ? guarded() : this.#transaction.afterCommit(guarded)));
  }

  /** A listener may cause a further dispatch, so each announcement is removed before it is made. */
  onSaved(): void {
    while (this.#pending.length > 0) this.#pending.shift()?.();
  }

  /** Drops what is not saved. `announce` follows what is, and is called even if that is never committed. */
  onExit(announce: () => void): void {
    this.discard();
    if (this.#transaction === undefined) announce();
    else this.#transaction.afterCommit(announce, /* survivesRollback */ true);
  }

  discard(): void {
    this.#pending.length = 0;
  }
}
