/**
 * Preserves revocations that are missing from a cluster that was rebuilt from an older backup. A surviving device keeps
 * the membership that the rebuild has superseded, as signed evidence, and passes it to the validators. They exclude the
 * devices that it revokes, and report each revocation until an administrator has repeated it.
 *
 * Stored format: the entry `membership.superseded` lists the signed envelopes.
 */
import { toHex } from '../../protocol/bytes.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import {
  effectiveRebuild,
  generationOf,
  inheritsFrom,
  withoutRevokedDevices,
} from '../../protocol/membership/rebuild.ts';
import type { SnapshotSummary } from '../../protocol/membership/successor.ts';
import { type Member, MembershipError, type Snapshot } from '../../protocol/membership/types.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const storeKey = 'membership.superseded';

type EvidenceWorld = Pick<NodeActorWorld, 'config' | 'identity' | 'log' | 'memory' | 'metrics' | 'store'>;
type Evidence = { readonly envelope: unknown; readonly snapshot: Snapshot };

/** @throws MembershipError */
export const verifyEvidence = ({ config, identity }: Omit<EvidenceWorld, 'memory'>, envelope: unknown): Evidence => ({
  envelope,
  snapshot: verifySnapshot(envelope, { systemKey: config.systemKey, clusterId: identity.cluster }),
});

const storedEvidence = memo(storeKey, (world: Omit<EvidenceWorld, 'memory'>): readonly Evidence[] =>
  ((world.store.get(storeKey) ?? []) as readonly unknown[]).flatMap((envelope) => {
    try {
      return verifyEvidence(world, envelope);
    } catch (error) {
      if (!(error instanceof MembershipError)) throw error;
      world.log.warn('membership_ignored', { reason: error.message });
      return [];
    }
  }),
);
const examinedHashes = memo('membership.examined', () => new Set<string>());

interface InheritedRevocations {
  /** The members that the current membership lists although they were revoked. */
  readonly members: readonly Member[];
  readonly evidence: readonly Evidence[];
}

export const inheritedRevocations = memo(
  'membership.inherited',
  (): InheritedRevocations => ({ members: [], evidence: [] }),
);

const membersRevokedBy = ({ snapshot }: Evidence, current: Snapshot): readonly Member[] => {
  if (!inheritsFrom(current, generationOf(snapshot))) return [];
  const revoked = new Set(snapshot.revoked);
  return current.members.filter(({ peerId }) => revoked.has(peerId));
};

/** Checks whether another node's membership is worth transferring. Most devices have the same one. */
export const wantsEvidence = (world: EvidenceWorld, current: Snapshot, summary: SnapshotSummary): boolean =>
  summary.revoked > 0 && inheritsFrom(current, summary.generation) && !examinedHashes.of(world).has(summary.hash);

/** Retains a superseded membership if it revokes a further member of `current`, and returns whether it does. */
export const retainEvidence = (world: EvidenceWorld, current: Snapshot, evidence: Evidence): boolean => {
  if (!inheritsFrom(current, generationOf(evidence.snapshot))) return false;
  examinedHashes.of(world).add(toHex(evidence.snapshot.hash));
  const known = new Set(storedEvidence.of(world).flatMap((earlier) => membersRevokedBy(earlier, current)));
  if (membersRevokedBy(evidence, current).every((member) => known.has(member))) return false;
  const all = [...storedEvidence.of(world), evidence];
  storedEvidence.set(world, all);
  const envelopes = all.map(({ envelope }) => envelopeSchema.parse(envelope));
  tryStore(world, () => world.store.put(storeKey, envelopes));
  return true;
};

/** Returns the snapshot on which this node acts. On a validator, it lacks the devices that the evidence revokes. */
export const applyInheritedRevocations = (world: EvidenceWorld, signed: Snapshot): Snapshot => {
  const candidates = effectiveRebuild(signed) === undefined ? [] : storedEvidence.of(world);
  const evidence = candidates.filter((candidate) => membersRevokedBy(candidate, signed).length > 0);
  const members = [...new Set(evidence.flatMap((item) => membersRevokedBy(item, signed)))];
  inheritedRevocations.set(world, { members, evidence });
  if (members.length === 0 || world.identity.role !== 'validator') return signed;
  return { ...signed, members: withoutRevokedDevices(signed.members, new Set(members.map(({ peerId }) => peerId))) };
};
