/**
 * Finds out whether forwarded requests fail because of a broken route. That is so if a shard's owner replies to a
 * challenge (`challenges.ts`), although neither requests nor heartbeats pass between it and this process.
 */
import type { Clock } from '../../../timing/clock.ts';
import type { StoredClaim } from '../../commitLog/logShard.ts';
import type { ActorAddress } from '../layout.ts';
import { type ChallengedShard, challengeMs, sendChallenge } from './challenges.ts';

/** Failures that are further apart belong to different outages. */
const outageGapMs = 5_000;

interface UnreachableOwnersOptions {
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly openShard: (number: number) => Promise<ChallengedShard>;
  /** Whether this process receives no heartbeats from that one. */
  readonly isSilent: (processId: string) => boolean;
  readonly onUnreachable: () => void;
}

interface Outage {
  failedMs: number;
  readAtMs: number;
  challengedClaim?: StoredClaim | undefined;
}

export class UnreachableOwners {
  readonly #options: UnreachableOwnersOptions;
  readonly #outages = new Map<number, Outage>();

  constructor(options: UnreachableOwnersOptions) {
    this.#options = options;
  }

  noteResponse(number: number): void {
    this.#outages.delete(number);
  }

  noteFailure(number: number): void {
    const nowMs = this.#options.clock.elapsed();
    const outage = this.#outages.get(number);
    if (outage === undefined || nowMs > outage.failedMs + outageGapMs) {
      this.#outages.set(number, { failedMs: nowMs, readAtMs: nowMs + challengeMs });
      return;
    }
    outage.failedMs = nowMs;
    if (nowMs < outage.readAtMs) return;
    outage.readAtMs = nowMs + challengeMs;
    // If the store is unreachable too, the requests report that, and the next failure repeats the check.
    this.#check(number, outage).catch(() => undefined);
  }

  async #check(number: number, outage: Outage): Promise<void> {
    const { address, isSilent, onUnreachable, openShard } = this.#options;
    const shard = await openShard(number);
    const { owner, seq } = shard.previousClaim;
    if (this.#outages.get(number) !== outage || owner === '' || !isSilent(owner)) return;
    const { challengedClaim } = outage;
    outage.challengedClaim = shard.previousClaim;
    sendChallenge(address, number, shard);
    if (challengedClaim?.owner === owner && seq > challengedClaim.seq) onUnreachable();
  }
}
