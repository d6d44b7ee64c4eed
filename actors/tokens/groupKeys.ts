import { equalBytes } from '../../protocol/crypto.ts';
import { groupKeyOverlapEpochs, readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { memo } from '../../runtime/world/memory.ts';
import { currentEpoch, membersFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const groupKeysKey = 'mat.groupKeys';

type GroupKey = {
  readonly key: Uint8Array;
  /** Number of validators that must sign together with this key. */
  readonly threshold: number;
};
type StoredGroupKeys = {
  readonly present: GroupKey;
  readonly before: (GroupKey & { readonly untilEpoch: number }) | null;
};

type TokenKeyWorld = Pick<NodeActorWorld, 'facts' | 'identity' | 'store' | 'memory'>;

const groupKeysCache = memo(groupKeysKey, (): StoredGroupKeys | undefined => undefined);

const storedKeys = (world: TokenKeyWorld): StoredGroupKeys | undefined =>
  groupKeysCache.of(world) ?? (world.store.get(groupKeysKey) as StoredGroupKeys | undefined);

const currentKey = ({ facts, identity }: TokenKeyWorld): GroupKey | undefined => {
  const key = facts.get(membersFact)?.groupKey;
  const share = identity.groupShare();
  return key && { key, threshold: share === undefined ? 1 : readShareHeader(share).threshold };
};

/**
 * The last epoch in which other validators may accept a previous group key that this validator lacks. This applies to a
 * new validator, or to one with a new disk.
 */
export const askPeersUntilEpoch = memo('mat.newUntil', () => -1);

const sameKey = (a: GroupKey, b: GroupKey): boolean => equalBytes(a.key, b.key);

/** Adopts a new group key from the membership, and drops the previous one after its overlap period. */
export const updateGroupKeys = (world: NodeActorWorld): void => {
  const epoch = currentEpoch(world);
  const current = currentKey(world);
  if (epoch === undefined || current === undefined) return;
  const previous = storedKeys(world);
  if (previous === undefined) askPeersUntilEpoch.set(world, epoch + groupKeyOverlapEpochs(world.config.parameters));
  const isNew = previous !== undefined && !sameKey(previous.present, current);
  const before = isNew
    ? { ...previous.present, untilEpoch: epoch + groupKeyOverlapEpochs(world.config.parameters) }
    : (previous?.before ?? null);
  const next = { present: current, before: before !== null && before.untilEpoch >= epoch ? before : null };
  groupKeysCache.set(world, next);
  const isStored = previous !== undefined && !isNew && previous.before === next.before;
  if (!isStored) tryStore(world, () => world.store.put(groupKeysKey, next));
};

/**
 * Returns the accepted group keys and the lowest of their thresholds. The lowest is safe to use, because a valid
 * signature implies that its own key's threshold was met.
 */
export const acceptedGroupKeys = (
  world: TokenKeyWorld,
): { readonly keys: readonly Uint8Array[]; readonly threshold: number } => {
  const { present: current, before } = groupKeysCache.of(world) ?? {
    present: currentKey(world),
    before: storedKeys(world)?.before,
  };
  const all = [current, before].filter((one) => one !== undefined && one !== null);
  return { keys: all.map(({ key }) => key), threshold: Math.min(...all.map(({ threshold }) => threshold)) };
};
