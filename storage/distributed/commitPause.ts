/**
 * Lets a backup briefly pause the commits of one kind of actor, to get a consistent snapshot. The backup
 * checks the snapshot's consistency itself, so a lost request or an expired pause only makes it retry.
 */
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import type { Broker, Subscription } from '../broker.ts';
import { type ActorAddress, baseSubject } from './layout.ts';

/**
 * Commits resume after this time, in case the backup has died. Senders retry for twice as long, so their events
 * survive.
 */
const commitPauseMaxMs = 10_000;

const commitPauseSubject = (address: ActorAddress): string => `${baseSubject(address)}.hold`;

export const setCommitsPaused = (broker: Broker, address: ActorAddress, isPaused: boolean): void =>
  broker.publish(commitPauseSubject(address), Uint8Array.of(Number(isPaused)));

export class CommitPause {
  readonly #subscription: Subscription;
  readonly #waitingCommits: (() => void)[] = [];
  readonly #timeout: Timeout;

  constructor({
    broker,
    address,
    clock,
  }: { readonly broker: Broker; readonly address: ActorAddress; readonly clock: Clock }) {
    this.#timeout = new Timeout(clock);
    this.#subscription = broker.subscribe(commitPauseSubject(address), ({ data }) => {
      if (data[0] !== 1) this.#release();
      else if (!this.#timeout.isPending) this.#timeout.start(commitPauseMaxMs, () => this.#release());
    });
  }

  /** Runs a commit now, or when the pause has ended. */
  run<T>(commit: () => Promise<T>): Promise<T> {
    if (!this.#timeout.isPending) return commit();
    return new Promise<void>((resolve) => this.#waitingCommits.push(resolve)).then(commit);
  }

  close(): void {
    this.#subscription.unsubscribe();
    this.#release();
  }

  #release(): void {
    this.#timeout.cancel();
    for (const resume of this.#waitingCommits.splice(0)) resume();
  }
}
