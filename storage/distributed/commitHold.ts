/**
 * Lets a backup briefly pause (hold) the commits of a definition, in order to get a consistent snapshot. The backup
 * checks the snapshot's consistency itself, so a lost request or an expired hold only makes it retry.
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

export const setCommitsPaused = (broker: Broker, address: ActorAddress, isHeld: boolean): void =>
  broker.publish(commitPauseSubject(address), Uint8Array.of(Number(isHeld)));

export class CommitHold {
  readonly #subscription: Subscription;
  readonly #heldCommits: (() => void)[] = [];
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

  run<T>(commit: () => Promise<T>): Promise<T> {
    if (!this.#timeout.isPending) return commit();
    return new Promise<void>((resolve) => this.#heldCommits.push(resolve)).then(commit);
  }

  close(): void {
    this.#subscription.unsubscribe();
    this.#release();
  }

  #release(): void {
    this.#timeout.cancel();
    for (const resume of this.#heldCommits.splice(0)) resume();
  }
}
