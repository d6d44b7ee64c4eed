/**
 * Remembers the public keys of enrolled devices that were removed, so that an outdated device list cannot admit them
 * again. A tombstone alone cannot, because it replaces the key.
 *
 * Stored format: one entry `fleetRemoved.<MAC>.<public key>`, both in hex, with the value `true`.
 */
import { toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { EnrolRequest } from '../../protocol/identity/verbs.ts';
import type { NodeActorWorld } from '../world.ts';
import { type EnrolledDevice, findEnrolled, isRemoved } from './enrolled.ts';

type StoreWorld = Pick<NodeActorWorld, 'memory' | 'store'>;
type Enrolment = EnrolRequest['devices'][number];

const entryOf = ({ deviceMac, kexKey }: Enrolment): string => `fleetRemoved.${deviceMac}.${kexKey}`;

export const isRemovedKey = ({ store }: StoreWorld, device: Enrolment): boolean => store.get(entryOf(device)) === true;

/** Records the keys that the tombstones among these records are about to replace. @throws StoreError */
export const recordRemovedKeys = (world: StoreWorld, devices: readonly EnrolledDevice[]): void => {
  const entries = devices.filter(isRemoved).flatMap(({ mac }) => {
    const previous = findEnrolled(world, toHex(mac));
    if (previous?.kexKey === undefined || isRemoved(previous)) return [];
    return [[entryOf({ deviceMac: toHex(mac), kexKey: toHex(previous.kexKey) }), true] as const];
  });
  if (entries.length > 0) world.store.putAll(Object.fromEntries(entries));
};

/** @throws DEVICE_KEY_REVOKED */
export const assertNoRemovedKeys = (world: StoreWorld, devices: readonly Enrolment[]): void => {
  const deviceMac = devices.find((device) => isRemovedKey(world, device))?.deviceMac;
  if (deviceMac === undefined) return;
  const message = `device ${deviceMac} was removed, so this key is revoked; give it a new key, or take it off the list`;
  throw new IsochronError('DEVICE_KEY_REVOKED', 409, message, { details: { deviceMac } });
};
