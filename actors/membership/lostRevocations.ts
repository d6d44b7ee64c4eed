/**
 * Detects revocations that a conflicting membership has undone. If administrators revoke different members on the two
 * sides of a network partition, only one membership survives, and neither command can know that. A validator therefore
 * remembers every key that it has seen revoked, and its health checks report a member that has one.
 *
 * Stored format: the entry `membership.revoked` holds the administrator's generation and the keys. A hand-over clears
 * it, because it may deliberately undo the revocations of a stolen administrator key.
 */
import type { Member, Members } from '../../protocol/membership/types.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const storeKey = 'membership.revoked';

type RevokedKeys = { readonly generation: number; readonly keys: readonly string[] };

const reinstatedMembers = memo('membership.reinstated', (): readonly Member[] => []);

/** Returns the members whose keys an earlier membership had revoked. */
export const findReinstatedMembers = (node: Pick<NodeActorWorld, 'memory'>): readonly Member[] =>
  reinstatedMembers.of(node);

export const trackRevokedKeys = (
  world: Pick<NodeActorWorld, 'log' | 'memory' | 'metrics' | 'store'>,
  members: Members,
): void => {
  const generation = members.adminProof?.generation ?? 0;
  const record = world.store.get(storeKey) as RevokedKeys | undefined;
  const earlierKeys = record?.generation === generation ? record.keys : [];
  const keys = new Set([...earlierKeys, ...members.revoked]);
  if (keys.size > earlierKeys.length) tryStore(world, () => world.store.put(storeKey, { generation, keys: [...keys] }));
  reinstatedMembers.set(
    world,
    members.all.filter(({ peerId }) => keys.has(peerId)),
  );
};
