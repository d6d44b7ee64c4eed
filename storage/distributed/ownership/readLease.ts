/**
 * Decides when a shard's owner may serve a read from memory. Normally, the read waits for a write that began after it.
 * While reads are frequent, the owner instead holds a read lease, which each acknowledged write extends. It first
 * announces the lease in its stored claim, so that a successor knows whether it has to wait for one (`challenges.ts`).
 */
import type { Clock } from '../../../timing/clock.ts';
import { coalesced } from '../../../timing/promises.ts';

/**
 * A lease ends this long after its last write was sent. A successor waits 100 ms longer, because clocks run at slightly
 * different speeds.
 */
export const readLeaseMs = 1_400;

export class ReadLease {
  /** Whether the owner's claims must announce a lease. */
  isWanted = false;
  /** The monotonic time at which the last acknowledged write was sent. Until then, the shard was certainly ours. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  readonly #clock: Clock;
  readonly #writeClaim: () => Promise<boolean>;
  #isAnnounced = false;
  #isWriting = false;
  #lastReadMs = Number.NEGATIVE_INFINITY;

  /** @param writeClaim confirms the ownership, and resolves with false if a full store allowed only a read for that */
  constructor(clock: Clock, writeClaim: () => Promise<boolean>) {
    this.#clock = clock;
    this.#writeClaim = writeClaim;
  }

  /** Returns undefined if a read may be served at once, and otherwise a promise to wait for. */
  admitRead(): Promise<void> | undefined {
    this.isWanted ||= this.#hasRecentRead;
    this.#lastReadMs = this.#clock.elapsed();
    return this.#isValid ? undefined : this.#confirm();
  }

  /** Ends a lease that no read has used lately. If it returns true, the caller should store the claim again. */
  endIfUnused(): boolean {
    if (!this.isWanted || this.#isWriting || this.#hasRecentRead) return false;
    this.isWanted = false;
    this.#isAnnounced = false;
    return true;
  }

  get #hasRecentRead(): boolean {
    return this.#clock.elapsed() < this.#lastReadMs + readLeaseMs;
  }

  get #isValid(): boolean {
    return this.#isAnnounced && this.#clock.elapsed() < this.confirmedMs + readLeaseMs;
  }

  /** A read never joins a write that is in flight, because its reply may arrive long after a takeover. */
  readonly #confirm = coalesced(async (): Promise<void> => {
    if (this.#isValid) return;
    const { isWanted } = this;
    this.#isWriting = true;
    try {
      if (await this.#writeClaim()) this.#isAnnounced = isWanted;
    } finally {
      this.#isWriting = false;
    }
  });
}
