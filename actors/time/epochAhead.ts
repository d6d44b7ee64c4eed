/**
 * Detects a follower that is ahead of its leader, and decides whether it may move the cluster forward.
 *
 * A validator never adopts a time that it has already used, and its epoch never decreases. If it is ahead, it therefore
 * claims the next term. The other nodes adopt a new leader's time, so this needs no new message and gives the validator
 * no power that it would not have had by winning the election.
 *
 * The time that a validator has used obeys the rules of `leaderTime.ts`. An epoch beyond that time was stored by
 * release 0.6 or earlier, which trusted any system clock. A step cannot be undone, and it shortens everything that
 * expires in cluster time, so a step to such an epoch is limited. Trade-off: a validator that is further ahead has no
 * keys and never leads, until it is replaced.
 */
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { epochAt, epochStart } from '../../protocol/time/epochs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clockFact, clusterNow, epochTiming } from '../facts.ts';
import { currentSnapshot } from '../membership/currentSnapshot.ts';
import type { NodeActorWorld } from '../world.ts';
import { earliestTime } from './storedTime.ts';

/** Maximum step that one clock may cause. A day covers a wrong time zone, the usual cause of a large clock error. */
const clockStepMaxMs = 86_400_000;
const nsPerMs = 1_000_000n;

/** Returns half of the time until the membership or its administrator's authorisation expires, in ms. */
export const halfRemainingLifetimeMs = (world: NodeActorWorld, nowMs: number): number => {
  const snapshot = currentSnapshot(world)?.snapshot;
  const remainingLifetimesMs = [snapshot?.expiresAtNs, snapshot?.adminProof.validToNs]
    .flatMap((expiryNs) => (expiryNs === undefined ? [] : [Number(expiryNs / nsPerMs) - nowMs]))
    .filter((lifetimeMs) => lifetimeMs > 0);
  return remainingLifetimesMs.length === 0 ? clockStepMaxMs : Math.min(...remainingLifetimesMs) / 2;
};

/** Returns the largest step of cluster time that one validator's clock may cause, in ms. */
export const allowedClockStepMs = (world: NodeActorWorld, nowMs: number): number =>
  Math.min(clockStepMaxMs, halfRemainingLifetimeMs(world, nowMs));

/** Checks whether this validator's epoch is so far beyond the cluster time that it must not lead. */
export const isEpochTooFarAhead = (world: NodeActorWorld): boolean => {
  const nowMs = earliestTime(world);
  const epoch = world.facts.get(clockFact)?.epoch ?? 0;
  return epochStart(epoch, epochTiming(world)) - nowMs > allowedClockStepMs(world, nowMs);
};

/** The term and epoch of the last leader whose time this validator rejected, because it has already used that time. */
export const laggingLeader = memo('epoch.laggingLeader', (): { term: number; epoch: number } | undefined => undefined);

export interface EpochsAhead {
  /** Number of epochs by which this validator is ahead of the cluster time. */
  readonly epochs: number;
  /** Whether the cluster clock may jump forward to this validator's epoch. */
  readonly mayStep: boolean;
}

/**
 * Compares this validator with the leader of `term`. Returns undefined if the difference is tolerated, or if this
 * validator has not measured that leader's clock.
 */
export const measureEpochsAhead = (world: NodeActorWorld, term: number): EpochsAhead | undefined => {
  const schedule = epochTiming(world);
  const mayStep = !isEpochTooFarAhead(world);
  const leader = laggingLeader.of(world);
  if (leader?.term === term) return { epochs: epochAt(earliestTime(world), schedule) - leader.epoch, mayStep };
  const clock = world.facts.get(clockFact);
  if (clock?.synchronized !== true || clock.term !== term) return undefined;
  const epochs = clock.epoch - epochAt(clusterNow(world), schedule);
  return epochs > keyRetentionEpochs(world.config.parameters) ? { epochs, mayStep } : undefined;
};
