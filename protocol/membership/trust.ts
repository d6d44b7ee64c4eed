/**
 * Decides which keys a membership change revokes. Validators, devices and offline verifiers all compare memberships in
 * this way, so the result does not depend on the command or the release that signed the change.
 *
 * The token key (`groupKey`) signs the tokens that admit devices, and each validator holds a share of it. A hand-over
 * replaces the administrators, and raises `adminGeneration`.
 */
import { toHex } from '../bytes.ts';
import { encodeNkeyPublic } from '../nkeys.ts';
import type { Members } from './types.ts';

/** The part of a membership that later ones are compared with. It is plain data, so that it can be stored. */
export type TrustedKeys = {
  readonly adminGeneration: number;
  /** The token key, in the form in which a membership revokes it. */
  readonly groupKey: string;
  /** Each validator's signing key (`U…`), by name. */
  readonly validators: Readonly<Record<string, string>>;
  /** Each device's name and X25519 key in hex, by MAC address in hex. */
  readonly devices: Readonly<Record<string, { readonly name: string; readonly kexKey: string }>>;
};

export const trustedKeysOf = ({ adminProof, devices, groupKey, validators }: Members): TrustedKeys => ({
  groupKey: groupKey === undefined ? '' : encodeNkeyPublic(groupKey),
  adminGeneration: adminProof?.generation ?? 0,
  validators: Object.fromEntries(validators.map(({ name, peerId }) => [name, peerId])),
  devices: Object.fromEntries(devices.map(({ kexKey, mac, name }) => [toHex(mac), { name, kexKey: toHex(kexKey) }])),
});

/**
 * Checks whether the secrets that validators share are exposed. They are if a validator was revoked, and after a
 * hand-over, because the former administrator dealt the token key and could have added a validator. Revoking the token
 * key declares the same of a validator that has already left.
 */
export const exposesValidatorSecrets = (before: TrustedKeys, members: Members): boolean =>
  (members.adminProof?.generation ?? 0) > before.adminGeneration ||
  members.revoked.has(before.groupKey) ||
  Object.values(before.validators).some((peerId) => members.revoked.has(peerId));

/** Returns the devices that have left the membership or have a new key. */
export const formerDevices = (before: TrustedKeys, members: Members) =>
  Object.entries(before.devices).flatMap(([mac, device]) => {
    const member = members.byMac(mac);
    return member?.role === 'device' && toHex(member.kexKey) === device.kexKey ? [] : [{ mac, ...device }];
  });
