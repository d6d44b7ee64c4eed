/** Brings the memberships that a rebuild has superseded to every validator. See `inheritedRevocations.ts`. */
import { askVerb } from '../../bus/askVerb.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import { effectiveRebuild, generationOf, inheritsFrom } from '../../protocol/membership/rebuild.ts';
import { type SnapshotSummary, snapshotSummaryOf } from '../../protocol/membership/successor.ts';
import { validatorNamesOf } from '../../protocol/membership/types.ts';
import type { NodeActorWorld } from '../world.ts';
import { currentSnapshot, indexedMembers, inheritRevocations, type SignedSnapshot } from './currentSnapshot.ts';
import { inheritedRevocations, verifyEvidence, wantsEvidence } from './inheritedRevocations.ts';

/** Returns this validator's snapshot if its cluster was rebuilt. */
const rebuiltSnapshot = (world: NodeActorWorld) => {
  const snapshot = currentSnapshot(world)?.snapshot;
  return world.identity.role === 'validator' && snapshot && effectiveRebuild(snapshot) ? snapshot : undefined;
};

export const isWantedEvidence = (world: NodeActorWorld, summary: SnapshotSummary): boolean => {
  const snapshot = rebuiltSnapshot(world);
  return snapshot !== undefined && wantsEvidence(world, snapshot, summary);
};

/** Offers this node's evidence to the validators. A failure is harmless, because each comparison repeats the offer. */
export const offerEvidence = (world: NodeActorWorld): void => {
  const { bus, identity } = world;
  const offer = async (name: string, { envelope, snapshot }: SignedSnapshot): Promise<void> => {
    const { wanted } = await askVerb(bus, name, 'membership.offer', snapshotSummaryOf(snapshot));
    if (wanted) await askVerb(bus, name, 'membership.push', { envelope, by: identity.name });
  };
  for (const evidence of inheritedRevocations.of(world).evidence)
    for (const name of validatorNamesOf(currentSnapshot(world)?.snapshot ?? { members: [] }))
      if (name !== identity.name) void offer(name, evidence).catch(ignoreIsochronError);
};

/**
 * Applies a membership's revocations if a rebuild has superseded it, and returns whether one has.
 * @throws MembershipError if the cluster was rebuilt and the envelope is invalid
 */
export const receiveEvidence = (world: NodeActorWorld, envelope: unknown): boolean => {
  const current = rebuiltSnapshot(world);
  if (current === undefined) return false;
  const evidence = verifyEvidence(world, envelope);
  if (!inheritsFrom(current, generationOf(evidence.snapshot))) return false;
  const { snapshot } = inheritRevocations(world, evidence) ?? {};
  if (snapshot === undefined) return true;
  const isMember = indexedMembers(snapshot).byName(world.identity.name)?.peerId === world.identity.peerId;
  world.log.warn('revocations_inherited', { seq: evidence.snapshot.seq });
  world.self.send({ type: 'snapshot.accepted', snapshot, isMember });
  offerEvidence(world);
  return true;
};

/**
 * Devices up to 0.8 discard their membership for a newer one, so it is fetched before they receive the rebuilt one.
 * Returns undefined if there is nothing to wait for.
 */
export const collectEvidence = (world: NodeActorWorld, name: string): Promise<void> | undefined => {
  const current = rebuiltSnapshot(world);
  if (current === undefined || indexedMembers(current).byName(name)?.role !== 'device') return undefined;
  const collect = async (): Promise<void> => {
    const { snapshot: summary } = await askVerb(world.bus, name, 'membership.status', { brief: true });
    if (summary === null || !isWantedEvidence(world, summary)) return;
    receiveEvidence(world, (await askVerb(world.bus, name, 'membership.get', {})).envelope);
  };
  // The caller may be an application with the device's login, whose node is not running.
  return collect().catch(ignoreIsochronError);
};
