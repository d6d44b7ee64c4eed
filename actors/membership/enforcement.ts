/**
 * Enforces one rule: once a node knows that a member is revoked, it accepts nothing that derives from that member's
 * keys. Signed messages and connections are checked against the current membership anyway. This file invalidates the
 * keys and admission tokens that would otherwise outlive a membership change.
 *
 * - A device that left or has a new key loses its epoch keys, pseudonyms and tokens (actors/identity/lockOut.ts).
 * - A revoked validator has copies of all device keys that are in use, so every node erases its device keys and derives
 * new ones. The token key gets no grace period either. That holds at any threshold, because the validator could have
 * asked the others to sign tokens before it was revoked.
 *
 * The rule runs whenever the members are published, and not in an actor. No request can therefore see the new members
 * with the old keys, and stopping an actor does not suspend the rule.
 *
 * Stored format: on validators, the entry `membership.trusted` holds the `TrustedKeys` that were last enforced. It lets
 * a validator enforce the changes that were made while it was off. Devices store no keys, and need no such entry.
 */
import {
  exposesValidatorSecrets,
  formerDevices,
  type TrustedKeys,
  trustedKeysOf,
} from '../../protocol/membership/trust.ts';
import type { Members } from '../../protocol/membership/types.ts';
import type { FactBoard } from '../../runtime/core/messaging/facts.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clockFact, currentEpoch, membersFact } from '../facts.ts';
import { eraseAllKeys, type LockOutWorld, lockOutMembers, saveLockOuts } from '../identity/lockOut.ts';
import { revokeGroupKeys, updateGroupKeys } from '../tokens/groupKeys.ts';
import { announceRevocations } from '../tokens/revocationMessages.ts';
import { tryStore } from '../tryStore.ts';
import { trackRevokedKeys } from './lostRevocations.ts';
import { peerTable } from './peerTable.ts';

const storeKey = 'membership.trusted';

type EnforcementWorld = LockOutWorld & { readonly facts: FactBoard };

/** The member keys for which the rule was last applied, and whether that record is on disk. */
const enforced = memo(storeKey, ({ store }: Pick<LockOutWorld, 'store'>) => ({
  keys: store.get(storeKey) as TrustedKeys | undefined,
  isStored: true,
}));

/** Writes the record last, so that a crash or a full disk makes the next start repeat the work. */
const persist = (world: EnforcementWorld): void => {
  const state = enforced.of(world);
  if (state.isStored) return;
  state.isStored = tryStore(world, () => {
    saveLockOuts(world);
    world.store.put(storeKey, state.keys ?? null);
  });
};

const enforceOnValidator = (world: EnforcementWorld, members: Members, before: TrustedKeys): void => {
  // Devices come first, because their pseudonyms are found through their keys.
  const devices = formerDevices(before, members);
  lockOutMembers(world, members, devices);
  for (const { name } of devices) peerTable.of(world).requestPing(name);
  if (!exposesValidatorSecrets(before, members)) return;
  revokeGroupKeys(world);
  eraseAllKeys(world);
  // Offline verifiers refresh their state when they receive a broadcast, even one without entries.
  announceRevocations(world, []);
};

const enforce = (world: EnforcementWorld, members: Members): void => {
  const before = enforced.of(world).keys;
  const keys = trustedKeysOf(members);
  if (JSON.stringify(before) === JSON.stringify(keys)) return;
  enforced.set(world, { keys, isStored: false });
  if (before === undefined) return;
  if (world.identity.role === 'validator') enforceOnValidator(world, members, before);
  else if (exposesValidatorSecrets(before, members)) eraseAllKeys(world);
};

/** Applies the rule to every membership of this node. Call it before any actor subscribes to the facts. */
export const enforceRevocations = (world: EnforcementWorld): void => {
  const isValidator = world.identity.role === 'validator';
  world.facts.hear(membersFact, (members) => {
    if (!members) return;
    enforce(world, members);
    if (!isValidator) return;
    persist(world);
    updateGroupKeys(world);
    trackRevokedKeys(world, members);
  });
  if (!isValidator) return;
  let lastEpoch: number | undefined;
  world.facts.hear(clockFact, () => {
    if (currentEpoch(world) === lastEpoch) return;
    lastEpoch = currentEpoch(world);
    persist(world);
    updateGroupKeys(world);
  });
};
