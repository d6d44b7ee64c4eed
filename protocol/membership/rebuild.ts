/**
 * Orders a cluster that was rebuilt from a backup against the memberships that the backup lacks. The rebuilt membership
 * must always win, because the others list validators that no longer exist. It therefore begins a new administrator
 * generation, which every release ranks first. Unlike a hand-over, it is not meant to undo any revocation.
 */
import type { Member, Snapshot } from './types.ts';

const msPerGeneration = 1_000;

export const generationOf = ({ adminProof }: Pick<Snapshot, 'adminProof'>): number => adminProof.generation ?? 0;

/** A later hand-over ends a rebuild's effect, because it may deliberately undo revocations. */
export const effectiveRebuild = (snapshot: Snapshot): Snapshot['rebuild'] =>
  snapshot.rebuild?.generation === generationOf(snapshot) ? snapshot.rebuild : undefined;

/** The generation is the cluster's age in seconds, so that it also exceeds unknown hand-overs and earlier rebuilds. */
export const nextRebuild = (current: Snapshot, nowMs: number): NonNullable<Snapshot['rebuild']> => ({
  base: effectiveRebuild(current)?.base ?? generationOf(current),
  generation: Math.max(generationOf(current) + 1, Math.floor((nowMs - current.genesisMs) / msPerGeneration)),
});

/** Checks whether a rebuild has superseded the memberships of this generation, whose revocations then still apply. */
export const inheritsFrom = (snapshot: Snapshot, generation: number): boolean => {
  const rebuild = effectiveRebuild(snapshot);
  return rebuild !== undefined && generation >= rebuild.base && generation < rebuild.generation;
};

/** A revoked validator stays in the list, because only a signed change can replace the secrets that it knows. */
export const withoutRevokedDevices = (members: readonly Member[], revoked: ReadonlySet<string>): readonly Member[] =>
  members.filter(({ peerId, role }) => role === 'validator' || !revoked.has(peerId));

/** Adds the revocations of conflicting and superseded memberships, except those that a hand-over may have undone. */
export const withRevocationsOf = (
  base: Snapshot,
  others: readonly Snapshot[],
): Pick<Snapshot, 'members' | 'revoked'> => {
  const sources = [base, ...others].filter(
    (other) => generationOf(other) === generationOf(base) || inheritsFrom(base, generationOf(other)),
  );
  const revoked = new Set(sources.flatMap((source) => source.revoked ?? []));
  return { members: withoutRevokedDevices(base.members, revoked), revoked: [...revoked] };
};

/**
 * Returns the generation that the last rebuild began, or 0 if there was none. It counts only if the system key has
 * authorised that generation, so that an administrator's key alone cannot declare one rebuild after another.
 */
export const lastRebuildGeneration = (snapshot: Snapshot): number => {
  const generation = snapshot.rebuild?.generation ?? 0;
  return generation <= generationOf(snapshot) ? generation : 0;
};
