/**
 * Delays each *observation* of a singleton until the dispatch that caused it is committed: the calls to its observers,
 * its facts, and the state that the tree and the flight recorder show.
 */
import type { Clock } from '../../../timing/clock.ts';

export interface HeldObservationsOptions {
  readonly clock: Clock;
  /** Resolves once everything up to now is committed, and rejects if it never will be. */
  readonly whenCommitted: () => Promise<unknown>;
}

export class HeldObservations {
  readonly #options: HeldObservationsOptions;
  readonly #held: { readonly announce: () => void; readonly survivesRollback: boolean }[] = [];
  /** The number of observations that have left `#held`. */
  #removedCount = 0;
  #isCheckScheduled = false;

  constructor(options: HeldObservationsOptions) {
    this.#options = options;
  }

  add(announce: () => void, survivesRollback = false): void {
    this.#held.push({ announce, survivesRollback });
    this.#scheduleCheck();
  }

  /** Call this when a commit begins. The result releases the observations that this commit covers. */
  prepareRelease(): () => void {
    const end = this.#removedCount + this.#held.length;
    return () => {
      // A listener may cause further observations, and even their release, so each is removed before it is passed on.
      while (this.#removedCount < end) {
        this.#removedCount++;
        this.#held.shift()?.announce();
      }
    };
  }

  /** Drops the observations of dispatches that have been undone. */
  discard(): void {
    this.#removedCount += this.#held.length;
    for (const { announce, survivesRollback } of this.#held.splice(0)) if (survivesRollback) announce();
  }

  /** A dispatch that changes nothing causes no commit, so its observations need a release of their own. */
  #scheduleCheck(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#options.clock.soon(() => {
      this.#isCheckScheduled = false;
      if (this.#held.length > 0) this.#options.whenCommitted().then(this.prepareRelease(), () => this.discard());
    });
  }
}
