/**
 * Detects revocations that a conflicting membership has undone. If administrators revoke different keys on the two
 * sides of a network partition, only one membership survives, and neither command can know that. A validator therefore
 * remembers every key that it has seen revoked, and its health checks report each one that is in use again: a member's
 * key, the token key, or the operator and viewer keys.
 *
 * Stored format: the entry `membership.revoked` holds the administrator's generation, the keys, and whether the
 * operator and viewer keys were replaced. A hand-over clears it, because it may deliberately undo the revocations of a
 * stolen administrator key.
 */
import type { Member, Members } from '../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../protocol/nkeys.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const storeKey = 'membership.revoked';

type RevokedKeys = { readonly generation: number; readonly keys: readonly string[]; readonly hasLogins?: boolean };

interface LostRevocations {
  readonly members: readonly Member[];
  readonly hasTokenKey: boolean;
  readonly hasLogins: boolean;
}

const lostRevocations = memo(
  'membership.reinstated',
  (): LostRevocations => ({ members: [], hasTokenKey: false, hasLogins: false }),
);

/** Returns the parts of the current membership whose keys an earlier membership had revoked. */
export const findLostRevocations = (node: Pick<NodeActorWorld, 'memory'>): LostRevocations => lostRevocations.of(node);

export const trackRevokedKeys = (
  world: Pick<NodeActorWorld, 'log' | 'memory' | 'metrics' | 'store'>,
  members: Members,
): void => {
  const { adminProof, groupKey, logins, revoked } = members;
  const generation = adminProof?.generation ?? 0;
  const record = world.store.get(storeKey) as RevokedKeys | undefined;
  const earlier = record?.generation === generation ? record : undefined;
  const keys = new Set([...(earlier?.keys ?? []), ...revoked]);
  const hasLogins = logins !== undefined || earlier?.hasLogins === true;
  if (keys.size > (earlier?.keys.length ?? 0))
    tryStore(world, () => world.store.put(storeKey, { generation, keys: [...keys], hasLogins }));
  const isReinstated = (key: string): boolean => keys.has(key) && !revoked.has(key);
  lostRevocations.set(world, {
    members: members.all.filter(({ peerId }) => isReinstated(peerId)),
    hasTokenKey: groupKey !== undefined && isReinstated(encodeNkeyPublic(groupKey)),
    // A membership without `logins` admits the keys that `init` created, which it does not list.
    hasLogins: logins === undefined ? hasLogins && keys.size > revoked.size : isReinstated(logins.operator),
  });
};
