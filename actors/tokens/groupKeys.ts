/**
 * Tracks the group keys, the public keys against which admission tokens are verified. After a key change, the previous
 * key is accepted for a few more epochs, so that tokens that were already issued stay valid.
 */
import { equalBytes } from '../../protocol/crypto.ts';
import { groupKeyOverlapEpochs, readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { memo } from '../../runtime/world/memory.ts';
import { currentEpoch, membersFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const storeKey = 'mat.groupKeys';

type GroupKey = {
  readonly key: Uint8Array;
  /** Number of validators that must sign together with this key. */
  readonly threshold: number;
};
type StoredGroupKeys = {
  /** The current key. */
  readonly present: GroupKey;
  /** The previous key, while its tokens are still accepted. */
  readonly before: (GroupKey & { readonly untilEpoch: number }) | null;
};

type TokenKeyWorld = Pick<NodeActorWorld, 'facts' | 'identity' | 'store' | 'memory'>;

const groupKeysCache = memo(storeKey, (): StoredGroupKeys | undefined => undefined);

const loadGroupKeys = (world: TokenKeyWorld): StoredGroupKeys | undefined =>
  groupKeysCache.of(world) ?? (world.store.get(storeKey) as StoredGroupKeys | undefined);

const currentKey = ({ facts, identity }: TokenKeyWorld): GroupKey | undefined => {
  const key = facts.get(membersFact)?.groupKey;
  const share = identity.groupShare();
  return key && { key, threshold: share === undefined ? 1 : readShareHeader(share).threshold };
};

/**
 * The last epoch in which this validator asks its peers about tokens that it cannot verify. A validator that starts
 * with an empty store lacks the previous group key, whose tokens may still be valid.
 */
export const peerVerificationEndEpoch = memo('mat.newUntil', () => -1);

const isSameKey = (a: GroupKey, b: GroupKey): boolean => equalBytes(a.key, b.key);

/** Adopts a new group key from the membership, and drops the previous one after its overlap period. */
export const updateGroupKeys = (world: NodeActorWorld): void => {
  const epoch = currentEpoch(world);
  const activeKey = currentKey(world);
  if (epoch === undefined || activeKey === undefined) return;
  const storedRecord = loadGroupKeys(world);
  if (storedRecord === undefined) peerVerificationEndEpoch.set(world, epoch + groupKeyOverlapEpochs(world.config.parameters));
  const hasKeyChanged = storedRecord !== undefined && !isSameKey(storedRecord.present, activeKey);
  const retiringKey = hasKeyChanged
    ? { ...storedRecord.present, untilEpoch: epoch + groupKeyOverlapEpochs(world.config.parameters) }
    : (storedRecord?.before ?? null);
  const nextRecord = {
    present: activeKey,
    before: retiringKey !== null && retiringKey.untilEpoch >= epoch ? retiringKey : null,
  };
  groupKeysCache.set(world, nextRecord);
  const isStored = storedRecord !== undefined && !hasKeyChanged && storedRecord.before === nextRecord.before;
  if (!isStored) tryStore(world, () => world.store.put(storeKey, nextRecord));
};

/**
 * Returns the accepted group keys and the lowest of their thresholds. The lowest is safe to use, because a valid
 * signature implies that its own key's threshold was met.
 */
export const acceptedGroupKeys = (
  world: TokenKeyWorld,
): { readonly keys: readonly Uint8Array[]; readonly threshold: number } => {
  const { present: activeKey, before: retiringKey } = groupKeysCache.of(world) ?? {
    present: currentKey(world),
    before: loadGroupKeys(world)?.before,
  };
  const groupKeys = [activeKey, retiringKey].filter((groupKey) => groupKey !== undefined && groupKey !== null);
  return { keys: groupKeys.map(({ key }) => key), threshold: Math.min(...groupKeys.map(({ threshold }) => threshold)) };
};
