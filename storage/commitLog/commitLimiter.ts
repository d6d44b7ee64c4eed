/**
 * Limits the commits that the shards of one kind of actor have in flight to one stream. The server flushes them one at
 * a time anyway, and a shard that waits for its turn gathers more changes into its next log entry.
 */

import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';

const inFlightMax = 2;
/**
 * After this wait, all queued commits start despite the limit, because queuing would multiply a slow server's latency.
 */
const waitMaxMs = 25;

export class CommitLimiter {
  readonly #timeout: Timeout;
  readonly #queuedCommits: (() => Promise<void>)[] = [];
  #inFlightCount = 0;

  constructor(clock: Clock) {
    this.#timeout = new Timeout(clock);
  }

  /** @param commit must not reject */
  run(commit: () => Promise<void>): void {
    if (this.#inFlightCount < inFlightMax) {
      void this.#start(commit);
      return;
    }
    this.#queuedCommits.push(commit);
    if (!this.#timeout.isPending) this.#timeout.start(waitMaxMs, () => this.#startQueued(this.#queuedCommits.length));
  }

  #startQueued(count: number): void {
    for (const commit of this.#queuedCommits.splice(0, count)) void this.#start(commit);
    if (this.#queuedCommits.length === 0) this.#timeout.cancel();
  }

  async #start(commit: () => Promise<void>): Promise<void> {
    this.#inFlightCount++;
    await commit();
    this.#inFlightCount--;
    this.#startQueued(inFlightMax - this.#inFlightCount);
  }
}
