/** Delays what a singleton's observers see until the dispatch that caused it is committed. */
import type { AnyEventObject } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import type { Observer } from '../../core/runtimeWorld.ts';

export interface HeldObservationsOptions {
  readonly clock: Clock;
  /** Resolves once everything up to now is committed, and rejects if it never will be. */
  readonly whenCommitted: () => Promise<unknown>;
  /** Returns the event that is being dispatched, as its sender passed it. */
  readonly currentEvent: () => AnyEventObject | undefined;
}

export class HeldObservations {
  readonly #options: HeldObservationsOptions;
  readonly #held: (() => void)[] = [];
  /** The number of observations that have left `#held`. */
  #removedCount = 0;
  #isCheckScheduled = false;

  constructor(options: HeldObservationsOptions) {
    this.#options = options;
  }

  /** Returns an observer that passes each observation on after its commit. */
  wrap(observer: Observer | undefined): Observer | undefined {
    if (observer === undefined) return undefined;
    return (event, view, taken, isEmitted) => {
      const sentEvent = this.#options.currentEvent();
      this.#held.push(() => observer(event, view, taken, isEmitted, sentEvent));
      this.#scheduleCheck();
    };
  }

  /** Call this when a commit begins. The result releases the observations that this commit covers. */
  prepareRelease(): () => void {
    const end = this.#removedCount + this.#held.length;
    return () => {
      // A listener may cause further observations, and even their release, so each is removed before it is passed on.
      while (this.#removedCount < end) {
        this.#removedCount++;
        this.#held.shift()?.();
      }
    };
  }

  /** Drops the observations of dispatches that have been undone. */
  discard(): void {
    this.#removedCount += this.#held.splice(0).length;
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
