/**
 * Locks out devices that were removed or given a new key, by revoking their admission tokens and erasing their keys.
 *
 * A token (`mat`) names only a pseudonym, the device's identifier for one set of keys. A validator therefore bans every
 * pseudonym of the device that it knows before it erases the keys. Gossip spreads the bans, like any other revocation,
 * to the other validators and to offline verifiers. Each validator does this when it learns of the change, so together
 * they cover every pseudonym.
 */
import type { EventBus } from '../../bus/publishEvent.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { removedDeviceKey } from '../../protocol/identity/verbs.ts';
import type { formerDevices } from '../../protocol/membership/trust.ts';
import type { Members } from '../../protocol/membership/types.ts';
import { banId } from '../../protocol/tokens/mats.ts';
import { type FactBoard, fact } from '../../runtime/core/messaging/facts.ts';
import { clusterNow, currentEpoch, membersFact } from '../facts.ts';
import { validTokensOf } from '../tokens/issuedTokens.ts';
import { announceRevocations, publishRevokedTokens } from '../tokens/revocationMessages.ts';
import { revocations } from '../tokens/revocations.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { type EnrolledDevice, enrol, findEnrolled, isRemoved } from './enrolled.ts';
import { toEnrolledDevice } from './fleet.ts';
import { keyring, loadKeyring } from './keyring.ts';
import { recordRemovedKeys } from './removedKeys.ts';

export type LockOutWorld = Pick<
  NodeActorWorld,
  'clock' | 'config' | 'deriveKeys' | 'facts' | 'identity' | 'log' | 'memory' | 'metrics' | 'random' | 'store'
> & { readonly bus: EventBus };

interface FormerDevice {
  /** The MAC address in hex. */
  readonly mac: string;
  /** The name under which its tokens are listed. */
  readonly name: string;
  /** The cluster time from which tokens under that name may belong to its replacement. */
  readonly replacedAtMs: number;
}

/** Bans the pseudonyms and tokens of these devices, and erases their keys. `saveLockOuts` persists the result. */
const lockOut = (world: LockOutWorld, devices: readonly FormerDevice[]): void => {
  if (devices.length === 0) return;
  const nodeKeyring = loadKeyring(world);
  const replacedAtMsByName = new Map(devices.map(({ name, replacedAtMs }) => [name, replacedAtMs]));
  const keys = devices.flatMap(({ mac }) => nodeKeyring.listKeys(mac));
  const knownPseudonyms = new Set(keys.map(({ pseudonym }) => toHex(pseudonym)));
  // The token index adds the pseudonyms whose keys never reached this validator.
  const owners = { pseudonyms: [...knownPseudonyms], devices: [...replacedAtMsByName.keys()] };
  const tokens = (currentEpoch(world) === undefined ? [] : validTokensOf(world, owners)).filter(
    ({ device = '', devicePseudonym, issuedAtMs }) =>
      knownPseudonyms.has(devicePseudonym) || issuedAtMs < (replacedAtMsByName.get(device) ?? 0),
  );
  const entries = [
    ...keys.map(({ epoch, pseudonym }) => ({ id: banId(pseudonym), epoch })),
    ...tokens.map(({ devicePseudonym, epoch }) => ({ id: banId(fromHex(devicePseudonym)), epoch })),
    // Applications (`nodeFacts.revocations`) recognise only token IDs.
    ...tokens.map(({ epoch, matId }) => ({ id: matId, epoch })),
  ];
  const newTokenIds = tokens.map(({ matId }) => matId).filter((id) => !revocations.of(world).inMemory.has(id));
  // Each entry is merged in its own epoch, because a validator that has just started does not know the current one.
  const newEntries = entries.flatMap(({ epoch, id }) =>
    revocations.of(world).merge([{ matId: fromHex(id), epoch }], epoch),
  );
  for (const { mac } of devices) nodeKeyring.eraseDevice(mac);
  if (newEntries.length > 0) announceRevocations(world, newEntries);
  publishRevokedTokens(world, newTokenIds);
};

/**
 * Persists the bans before the erasures, because only the keys reveal which pseudonyms to ban.
 * @throws StoreError
 */
export const saveLockOuts = (world: LockOutWorld): void => {
  revocations.of(world).save();
  if (keyring.of(world).isChanged) keyring.of(world).save();
};

/** Locks out the devices that a membership change has removed or given new keys. */
export const lockOutMembers = (
  world: LockOutWorld,
  members: Members,
  devices: ReturnType<typeof formerDevices>,
): void => {
  const replacedAtMs = (mac: string): number =>
    members.byMac(mac) === undefined ? Number.POSITIVE_INFINITY : (members.issuedAtMs ?? clusterNow(world));
  lockOut(
    world,
    devices.map(({ mac, name }) => ({ mac, name, replacedAtMs: replacedAtMs(mac) })),
  );
  // A device that was enrolled before it became a member would otherwise fall back to its enrolment.
  const removals = devices
    .filter(({ mac }) => members.byMac(mac) === undefined && findEnrolled(world, mac) !== undefined)
    .map(({ mac }) => toEnrolledDevice(world, { deviceMac: mac, kexKey: removedDeviceKey }));
  if (removals.length === 0) return;
  tryStore(world, () => {
    recordRemovedKeys(world, removals);
    enrol(world, removals);
  });
};

/**
 * Enrols devices, and locks out the previous holder of each MAC address that is removed or gets a new key.
 * @throws StoreError
 */
export const replaceEnrolments = (world: LockOutWorld, devices: readonly EnrolledDevice[]): void => {
  const replacedDevices = devices.flatMap((device): FormerDevice[] => {
    const mac = toHex(device.mac);
    if (world.facts.get(membersFact)?.byMac(mac) !== undefined) return [];
    if (isRemoved(device)) return [{ mac, name: mac, replacedAtMs: Number.POSITIVE_INFINITY }];
    const previous = findEnrolled(world, mac);
    const hasNewKey = previous !== undefined && !equalBytes(previous.linkSecret, device.linkSecret);
    return hasNewKey ? [{ mac, name: mac, replacedAtMs: device.enrolledAtMs ?? 0 }] : [];
  });
  lockOut(world, replacedDevices);
  if (replacedDevices.length > 0) saveLockOuts(world);
  recordRemovedKeys(world, devices);
  enrol(world, devices);
};

/** Counts how often this node has erased all its device keys because a validator was revoked. */
export const keyErasuresFact = fact<number>('membership.keyErasures');

/** Erases every device key, and has `keyRotation` derive new ones. */
export const eraseAllKeys = (world: LockOutWorld & { readonly facts: FactBoard }): void => {
  loadKeyring(world).clear();
  world.facts.state(keyErasuresFact, (world.facts.get(keyErasuresFact) ?? 0) + 1);
};
