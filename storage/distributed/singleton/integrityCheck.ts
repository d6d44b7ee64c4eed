/**
 * Tracks whether a singleton's stored data has been deleted or rolled back. The check runs periodically. After a
 * reconnect or a failed write, the state is `unverified`, which tells the caller to check before its next write.
 */
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { FailureReporter } from '../../retry.ts';

/** The state stays `lost` until the data is restored, or an operator chooses to continue without it. */
type Integrity = 'unverified' | 'intact' | 'lost';

const intervalsMs = { unverified: 5_000, intact: 5_000, lost: 1_000 };

interface IntegrityCheckOptions {
  readonly clock: Clock;
  readonly reporter: FailureReporter;
  /** The check itself. It resolves with false if stored data is missing. */
  readonly isComplete: () => Promise<boolean>;
  readonly onLost: () => void;
  readonly onRecovered: () => void;
}

export class IntegrityCheck {
  readonly #options: IntegrityCheckOptions;
  readonly #timeout: Timeout;
  #state: Integrity = 'unverified';
  #runningCheck: Promise<void> | undefined;
  #isStopped = false;

  constructor(options: IntegrityCheckOptions) {
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
    this.#schedule();
  }

  get state(): Integrity {
    return this.#state;
  }

  get isLost(): boolean {
    return this.#state === 'lost';
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  markUnverified(): void {
    if (this.#state === 'intact') this.#state = 'unverified';
  }

  markLost(): void {
    if (this.isLost || this.#isStopped) return;
    this.#state = 'lost';
    this.#options.onLost();
  }

  /** Runs the check and updates the state. Concurrent calls share one check. @throws BrokerError */
  verify(): Promise<void> {
    this.#runningCheck ??= this.#options
      .isComplete()
      .then((isComplete) => (isComplete ? this.#markIntact() : this.markLost()))
      .finally(() => {
        this.#runningCheck = undefined;
        this.#schedule();
      });
    return this.#runningCheck;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timeout.cancel();
  }

  #markIntact(): void {
    const wasLost = this.isLost;
    if (this.#isStopped) return;
    this.#state = 'intact';
    if (wasLost) this.#options.onRecovered();
  }

  #schedule(): void {
    const { reporter } = this.#options;
    if (this.#isStopped) return;
    this.#timeout.start(intervalsMs[this.#state], () => {
      this.verify().then(
        () => reporter.succeeded('check'),
        (error: unknown) => this.#isStopped || reporter.failed('check', error),
      );
    });
  }
}
