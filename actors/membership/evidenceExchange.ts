/** Brings the memberships that a rebuild has superseded to every validator. See `inheritedRevocations.ts`. */

import { askVerb } from '../../bus/askVerb.ts';
import { downloadMembership, type TransferProgress } from '../../bus/membershipTransfer.ts';
import { toHex } from '../../protocol/bytes.ts';
import { errorText, ignoreIsochronError } from '../../protocol/errors.ts';
import { effectiveRebuild } from '../../protocol/membership/rebuild.ts';
import { type SnapshotSummary, snapshotSummaryOf } from '../../protocol/membership/successor.ts';
import { validatorNamesOf } from '../../protocol/membership/types.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { NodeActorWorld } from '../world.ts';
import { currentSnapshot, indexedMembers, inheritRevocations, type SignedSnapshot } from './currentSnapshot.ts';
import { inheritedRevocations, verifyEvidence, wantsEvidence } from './inheritedRevocations.ts';

/** Returns this validator's snapshot if its cluster was rebuilt. */
const rebuiltSnapshot = (world: NodeActorWorld) => {
  const snapshot = currentSnapshot(world)?.snapshot;
  return world.identity.role === 'validator' && snapshot && effectiveRebuild(snapshot) ? snapshot : undefined;
};

const isWantedEvidence = (world: NodeActorWorld, summary: SnapshotSummary): boolean => {
  const snapshot = rebuiltSnapshot(world);
  return snapshot !== undefined && wantsEvidence(world, snapshot, summary);
};

export const findEvidence = (world: NodeActorWorld, hash: string | undefined): SignedSnapshot | undefined =>
  inheritedRevocations.of(world).evidence.find(({ snapshot }) => toHex(snapshot.hash) === hash);

/** Offers this node's evidence to the validators. A failure is harmless, because each comparison repeats the offer. */
export const offerEvidence = (world: NodeActorWorld): void => {
  const { bus, identity } = world;
  const offer = async (summary: SnapshotSummary): Promise<void> => {
    const validators = validatorNamesOf(currentSnapshot(world)?.snapshot ?? { members: [] });
    for (const name of validators.filter((validator) => validator !== identity.name)) {
      const reply = await askVerb(bus, name, 'membership.offer', summary).catch(ignoreIsochronError);
      // One upload is enough for a device's link, because validators pass the evidence on.
      if (reply !== undefined && identity.role === 'device') return;
    }
  };
  for (const { snapshot } of inheritedRevocations.of(world).evidence) void offer(snapshotSummaryOf(snapshot));
};

/** Applies a membership's revocations if a rebuild has superseded it. @throws MembershipError */
const receiveEvidence = (world: NodeActorWorld, envelope: unknown): void => {
  const evidence = verifyEvidence(world, envelope);
  const { snapshot } = inheritRevocations(world, evidence) ?? {};
  if (snapshot === undefined) return;
  const isMember = indexedMembers(snapshot).byName(world.identity.name)?.peerId === world.identity.peerId;
  world.log.warn('revocations_inherited', { seq: evidence.snapshot.seq });
  world.self.send({ type: 'snapshot.accepted', snapshot, isMember });
  offerEvidence(world);
};

/** A whole fleet offers the same membership after a rebuild, and one copy is enough. */
const deviceDownloadsMax = 8;
const evidenceDownloads = memo('membership.evidenceDownloads', () => ({
  activeSources: new Set<string>(),
  progressBySource: new Map<string, TransferProgress>(),
}));

/** Returns whether an offered membership is wanted as evidence. If so, it starts or resumes the download. */
export const acceptEvidenceOffer = (world: NodeActorWorld, source: string, summary: SnapshotSummary): boolean => {
  if (!isWantedEvidence(world, summary)) return false;
  const { activeSources, progressBySource } = evidenceDownloads.of(world);
  const isValidator = validatorNamesOf(rebuiltSnapshot(world) ?? { members: [] }).includes(source);
  if (activeSources.has(source) || (!isValidator && activeSources.size >= deviceDownloadsMax)) return true;
  const earlier = progressBySource.get(source);
  const progress = earlier?.hash === summary.hash ? earlier : { hash: summary.hash };
  progressBySource.set(source, progress);
  activeSources.add(source);
  void downloadMembership(world, source, progress)
    .then((envelope) => receiveEvidence(world, envelope))
    .catch((error: unknown) => world.log.warn('refuse_snapshot_pull', { from: source, reason: errorText(error) }))
    .finally(() => activeSources.delete(source));
  return true;
};
