/**
 * Tracks the group keys, the public keys against which admission tokens are verified. After a routine key change, the
 * previous keys are accepted for a few more epochs, so that tokens that were already issued stay valid. A change that
 * comes with a revocation has no such grace period (actors/membership/enforcement.ts).
 */
import { equalBytes } from '../../protocol/crypto.ts';
import type { Members } from '../../protocol/membership/types.ts';
import { issuerClockSkewMs } from '../../protocol/membership/verify.ts';
import { epochAt } from '../../protocol/time/epochs.ts';
import { groupKeyOverlapEpochs, readShareHeader, thresholdOfShares } from '../../protocol/tokens/groupKey.ts';
import { memo } from '../../runtime/world/memory.ts';
import { currentEpoch, epochTiming, membersFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const storeKey = 'mat.groupKeys';
/** Each accepted key can cost a signature check, so only this many replaced keys keep their grace period. */
const retiringKeysMax = 4;

type GroupKey = {
  readonly key: Uint8Array;
  /** Number of validators that must sign together with this key. */
  readonly threshold: number;
  /** Whether the key's tokens are rejected, because a revoked validator had a share. Absent up to version 0.6. */
  readonly isRevoked?: boolean;
};
type RetiringKey = GroupKey & { readonly untilEpoch: number };
type StoredGroupKeys = {
  /** The current key. */
  readonly present: GroupKey;
  /** The previous key, while its tokens are still accepted. */
  readonly before: RetiringKey | null;
  /** The keys before that one whose tokens are still accepted, newest first. Absent up to version 0.6. */
  readonly earlier?: readonly RetiringKey[];
  /** The `revocationVersion` of the last membership with the current key. Absent up to version 0.6. */
  readonly revocationVersion?: number;
};

type TokenKeyWorld = Pick<NodeActorWorld, 'facts' | 'identity' | 'store' | 'memory'>;
type UpdateWorld = TokenKeyWorld & Pick<NodeActorWorld, 'config' | 'log' | 'metrics'>;

const groupKeysCache = memo(storeKey, (): StoredGroupKeys | undefined => undefined);

const loadGroupKeys = (world: TokenKeyWorld): StoredGroupKeys | undefined =>
  groupKeysCache.of(world) ?? (world.store.get(storeKey) as StoredGroupKeys | undefined);

const storeGroupKeys = (world: UpdateWorld, record: StoredGroupKeys): void => {
  groupKeysCache.set(world, record);
  tryStore(world, () => world.store.put(storeKey, record));
};

const currentKey = ({ facts, identity }: TokenKeyWorld): GroupKey | undefined => {
  const { groupKey: key, tokenShares } = facts.get(membersFact) ?? {};
  if (key === undefined) return undefined;
  // The membership is preferred, because this validator's own share is replaced a moment after the membership is.
  if (tokenShares !== undefined) return { key, threshold: thresholdOfShares(tokenShares) };
  const share = identity.groupShare();
  return { key, threshold: share === undefined ? 1 : readShareHeader(share).threshold };
};

/**
 * The last epoch in which this validator asks its peers about tokens that it cannot verify. A validator that starts
 * with an empty store lacks the previous group key, whose tokens may still be valid.
 */
export const peerVerificationEndEpoch = memo('mat.newUntil', () => -1);

const isSameKey = (a: GroupKey, b: GroupKey): boolean => equalBytes(a.key, b.key);

const retiringKeysOf = (record: StoredGroupKeys | undefined): readonly RetiringKey[] =>
  record?.before ? [record.before, ...(record.earlier ?? [])] : [];

/** Returns the keys that have a grace period once the current key is replaced. */
const retireKey = (world: UpdateWorld, record: StoredGroupKeys, members: Members, epoch: number) => {
  // Any new revocation counts, because this validator may have missed the membership that explains the key change.
  if (record.present.isRevoked === true || (record.revocationVersion ?? 0) !== members.revocationVersion) return [];
  // If the key changed while this validator was off, its return must not start the grace period again.
  const { issuedAtMs } = members;
  const wasOff = groupKeysCache.of(world) === undefined && issuedAtMs !== undefined;
  const changedEpoch = wasOff ? Math.min(epoch, epochAt(issuedAtMs + issuerClockSkewMs, epochTiming(world))) : epoch;
  const untilEpoch = changedEpoch + groupKeyOverlapEpochs(world.config.parameters);
  return [{ ...record.present, untilEpoch }, ...retiringKeysOf(record)].slice(0, retiringKeysMax);
};

/** Adopts a new group key from the membership, and drops the previous one after its grace period. */
export const updateGroupKeys = (world: UpdateWorld): void => {
  const epoch = currentEpoch(world);
  const members = world.facts.get(membersFact);
  const activeKey = currentKey(world);
  if (epoch === undefined || !members || activeKey === undefined) return;
  const { revocationVersion } = members;
  const record = loadGroupKeys(world);
  if (record === undefined) {
    peerVerificationEndEpoch.set(world, epoch + groupKeyOverlapEpochs(world.config.parameters));
    storeGroupKeys(world, { present: activeKey, before: null, revocationVersion });
    return;
  }
  const hasKeyChanged = !isSameKey(record.present, activeKey);
  const retiringKeys = hasKeyChanged ? retireKey(world, record, members, epoch) : retiringKeysOf(record);
  const validKeys = retiringKeys.filter(({ untilEpoch }) => untilEpoch >= epoch);
  const [before = null, ...earlier] = validKeys;
  if (hasKeyChanged || validKeys.length < retiringKeys.length || revocationVersion !== record.revocationVersion)
    storeGroupKeys(world, { present: hasKeyChanged ? activeKey : record.present, before, earlier, revocationVersion });
  else groupKeysCache.set(world, record);
};

/**
 * Stops accepting the keys that a revoked validator had a share of. If the membership has not replaced the key, it
 * stays in use unless that validator can sign with it alone.
 */
export const revokeGroupKeys = (world: UpdateWorld): void => {
  const record = loadGroupKeys(world);
  const activeKey = currentKey(world);
  if (record === undefined || activeKey === undefined) return;
  const { present } = record;
  const isRevoked = !isSameKey(present, activeKey) || present.threshold === 1;
  storeGroupKeys(world, { ...record, present: { ...present, isRevoked }, before: null, earlier: [] });
};

/** Checks whether the membership still names a group key that a revoked validator can sign with. */
export const isCurrentGroupKeyRevoked = (world: Pick<TokenKeyWorld, 'facts' | 'memory'>): boolean => {
  const present = groupKeysCache.of(world)?.present;
  const groupKey = world.facts.get(membersFact)?.groupKey;
  return present?.isRevoked === true && groupKey !== undefined && equalBytes(present.key, groupKey);
};

/**
 * Returns the accepted group keys and the lowest of their thresholds. The lowest is safe to use, because a valid
 * signature implies that its own key's threshold was met.
 */
export const acceptedGroupKeys = (
  world: TokenKeyWorld,
): { readonly keys: readonly Uint8Array[]; readonly threshold: number } => {
  const activeKey = groupKeysCache.of(world)?.present ?? currentKey(world);
  const groupKeys = [activeKey, ...retiringKeysOf(loadGroupKeys(world))].filter((groupKey) => groupKey !== undefined);
  return {
    keys: groupKeys.flatMap(({ isRevoked, key }) => (isRevoked === true ? [] : [key])),
    threshold: Math.min(...groupKeys.map(({ threshold }) => threshold)),
  };
};

/** Reading a share verifies its checksum, which is too slow to repeat for every token. */
const groupKeyByShare = new WeakMap<Uint8Array, Uint8Array>();

/** Checks whether a share belongs to the membership's key or to one in its grace period. No other token is accepted. */
export const isUsableShare = (world: TokenKeyWorld, share: Uint8Array): boolean => {
  const groupKey = groupKeyByShare.get(share) ?? readShareHeader(share).groupKey;
  groupKeyByShare.set(share, groupKey);
  const listedKey = world.facts.get(membersFact)?.groupKey ?? groupKey;
  return equalBytes(listedKey, groupKey) || acceptedGroupKeys(world).keys.some((key) => equalBytes(key, groupKey));
};
