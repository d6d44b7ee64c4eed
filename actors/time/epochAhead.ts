/**
 * Detects a follower whose epoch is ahead of the cluster's, and decides whether it may move the cluster forward.
 *
 * A validator that led alone with a fast clock keeps its epoch, because epochs never decrease. As a follower it has no
 * keys and cannot sign tokens until the cluster reaches that epoch. It therefore claims the next term. Every new leader
 * steps its clock to its epoch and the other nodes adopt its time, so this needs no new message and gives the validator
 * no power that it would not have had by winning the election.
 *
 * The step cannot be undone, and it shortens everything that expires in cluster time. It is therefore limited to a day,
 * and to half of the remaining lifetime of the membership and of its administrator's authorisation. Trade-off: a
 * validator that is further ahead stays without keys.
 */
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { epochAt, epochStart } from '../../protocol/time/epochs.ts';
import { clockFact, clusterNow, epochTiming } from '../facts.ts';
import { currentSnapshot } from '../membership/currentSnapshot.ts';
import type { NodeActorWorld } from '../world.ts';

/** Maximum forward step of cluster time. A day covers a wrong time zone, the usual cause of a large clock error. */
const clockStepMaxMs = 86_400_000;
const nsPerMs = 1_000_000n;

/** Returns the largest step of cluster time that a follower may cause, in ms. */
const allowedClockStepMs = (world: NodeActorWorld, nowMs: number): number => {
  const snapshot = currentSnapshot(world)?.snapshot;
  const remainingLifetimesMs = [snapshot?.expiresAtNs, snapshot?.adminProof.validToNs]
    .flatMap((expiryNs) => (expiryNs === undefined ? [] : [Number(expiryNs / nsPerMs) - nowMs]))
    .filter((lifetimeMs) => lifetimeMs > 0);
  return Math.min(clockStepMaxMs, ...remainingLifetimesMs.map((lifetimeMs) => lifetimeMs / 2));
};

export interface EpochsAhead {
  /** Number of epochs by which this validator is ahead of the cluster time. */
  readonly epochs: number;
  /** Whether the cluster clock may jump forward to this validator's epoch. */
  readonly mayStep: boolean;
}

/**
 * Compares this validator's epoch with the time of the leader of `term`. Returns undefined if the difference is
 * tolerated, or if the clock is not synchronised with that leader.
 */
export const measureEpochsAhead = (world: NodeActorWorld, term: number): EpochsAhead | undefined => {
  const clock = world.facts.get(clockFact);
  if (clock?.synchronized !== true || clock.term !== term) return undefined;
  const schedule = epochTiming(world);
  const nowMs = clusterNow(world);
  const epochs = clock.epoch - epochAt(nowMs, schedule);
  if (epochs <= keyRetentionEpochs(world.config.parameters)) return undefined;
  return { epochs, mayStep: epochStart(clock.epoch, schedule) - nowMs <= allowedClockStepMs(world, nowMs) };
};
