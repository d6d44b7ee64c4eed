/**
 * Lets the store decide whether a shard's owner is alive. Missing heartbeats and "no responders" only make it a suspect,
 * because a route between two servers may have failed. Before a process takes a shard that was not released, it does
 * the following:
 *
 * 1. It reads the shard's position, which is the sequence number that the next write must name.
 * 2. It challenges the owner by way of the stream's leader (`../relay.ts`). An owner replies with a write.
 * 3. It waits, and then claims the shard by compare-and-set on that position.
 *
 * The claim therefore succeeds only if the owner has stored nothing during the wait, which also outlasts its read lease.
 */
import type { Clock } from '../../../timing/clock.ts';
import type { Broker, Subscription } from '../../broker.ts';
import type { StoredClaim } from '../../commitLog/logShard.ts';
import { type ActorAddress, blockedSubject, challengeSubject } from '../layout.ts';
import { type Relay, relaySignal } from '../relay.ts';
import { heartbeatMs } from './combinedHeartbeats.ts';
import { readLeaseMs } from './readLease.ts';

/** How long an owner has to reply. After a crash, this time runs while the peers still wait for its heartbeats. */
export const challengeMs = readLeaseMs + 100;
/**
 * A process has no such head start after its own restart, or after an election. It waits only this long if everything
 * points to a crash: the owner has no subscriptions, holds no read lease, and has never competed with this process.
 */
const shortChallengeMs = 100;
/**
 * An owner that has replied from behind a failed route gets time to repeat a lost write, because it is probably
 * reconnecting to another server.
 */
const longChallengeMs = 4_000;

/** The parts of an opened shard that a challenge needs. */
export interface ChallengedShard extends Relay {
  readonly previousClaim: StoredClaim;
}

interface Challenge {
  readonly shard: ChallengedShard;
  /** When the position was first read, or when the owner's watchdog last showed that it is only blocked. */
  sinceMs: number;
  /** When the position was last read. */
  readonly readMs: number;
  /** Whether the owner has replied to a challenge since its heartbeats timed out. */
  readonly hasReplied: boolean;
}

export const sendChallenge = (address: ActorAddress, number: number, shard: ChallengedShard): void =>
  relaySignal(shard, challengeSubject(address, number, shard.previousClaim.seq));

/** Calls the listener with the position that each challenge names. */
export const subscribeToChallenges = (
  broker: Broker,
  address: ActorAddress,
  number: number,
  listener: (seq: number) => void,
): Subscription =>
  broker.subscribe(challengeSubject(address, number, '*'), ({ subject }) =>
    listener(Number(subject.split('.').at(-1))),
  );

interface ChallengesOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
}

/** The challenges of one process, for the shards of one definition. */
export class Challenges {
  readonly #options: ChallengesOptions;
  readonly #byShard = new Map<number, Challenge>();
  /** The shards that this process has tried to claim, or whose position has changed during a challenge. */
  readonly #contestedShards = new Set<number>();
  readonly #blockedOwners: Subscription;

  constructor(options: ChallengesOptions) {
    const { broker, address, clock } = options;
    this.#options = options;
    this.#blockedOwners = broker.subscribe(blockedSubject(address, '*'), ({ subject }) => {
      for (const challenge of this.#byShard.values())
        if (subject === blockedSubject(address, challenge.shard.previousClaim.owner))
          challenge.sinceMs = clock.elapsed();
    });
  }

  /**
   * Challenges the owner of a shard that has just been read. The wait continues if the position is unchanged.
   * @param isSilent whether the owner's heartbeats have timed out
   * @returns whether it has replied to a challenge since then
   */
  send(number: number, shard: ChallengedShard, isSilent: boolean): boolean {
    const { address, clock } = this.#options;
    const earlier = this.#byShard.get(number);
    const { owner, seq } = earlier?.shard.previousClaim ?? {};
    const isSameOwner = owner === shard.previousClaim.owner;
    const isUnchanged = earlier !== undefined && isSameOwner && seq === shard.previousClaim.seq;
    const readMs = clock.elapsed();
    const sinceMs = isUnchanged ? earlier.sinceMs : readMs;
    const hasReplied = earlier !== undefined && isSameOwner && isSilent && (earlier.hasReplied || !isUnchanged);
    // Keep only these fields, so that the rest of the opened shard can be collected.
    const { stream, relaySubject, previousClaim } = shard;
    this.#byShard.set(number, { shard: { stream, relaySubject, previousClaim }, sinceMs, readMs, hasReplied });
    if (earlier !== undefined && !isUnchanged) this.#contestedShards.add(number);
    sendChallenge(address, number, shard);
    return hasReplied;
  }

  /** Returns how much longer the owner has to reply. @param isConnected whether it has subscriptions, or may have */
  remainingMs(number: number, isConnected: boolean): number {
    const { broker, clock } = this.#options;
    const challenge = this.#byShard.get(number);
    if (challenge === undefined) return challengeMs;
    if (challenge.hasReplied) return challenge.sinceMs + longChallengeMs - clock.elapsed();
    const mayBeAlive =
      isConnected || challenge.shard.previousClaim.mayHoldReadLease || this.#contestedShards.has(number);
    // A single server knows every subscription, so its "no responders" needs no confirmation.
    const shortWaitMs = broker.mayBeClustered ? shortChallengeMs : 0;
    return challenge.sinceMs + (mayBeAlive ? challengeMs : shortWaitMs) - clock.elapsed();
  }

  /**
   * Repeats a challenge, because it may have been lost, and returns true while it is too early to read the shard again.
   * @param mayRelease tells whether an owner may give up the shard at any moment
   */
  repeatIfPending(number: number, mayRelease: (ownerId: string) => boolean): boolean {
    const { address, clock } = this.#options;
    const challenge = this.#byShard.get(number);
    if (challenge === undefined || mayRelease(challenge.shard.previousClaim.owner)) return false;
    if (clock.elapsed() >= Math.min(challenge.sinceMs, challenge.readMs) + challengeMs - heartbeatMs) return false;
    sendChallenge(address, number, challenge.shard);
    return true;
  }

  /** Ends a challenge, because the shard is about to be claimed. */
  end(number: number): void {
    this.#byShard.delete(number);
    this.#contestedShards.add(number);
  }

  /** Forgets all other shards, because this process no longer wants them. */
  retain(numbers: ReadonlySet<number>): void {
    for (const number of this.#byShard.keys()) if (!numbers.has(number)) this.#byShard.delete(number);
    for (const number of this.#contestedShards) if (!numbers.has(number)) this.#contestedShards.delete(number);
  }

  close(): void {
    this.#blockedOwners.unsubscribe();
  }
}
