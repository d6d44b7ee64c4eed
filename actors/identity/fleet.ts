/**
 * The devices for which a validator derives keys: those in the membership, and those enrolled with the validator (the
 * fleet). A link secret is the long-term secret that two nodes compute from their key-exchange keys (`kexKey`). Each
 * one is cached, because computing it takes longer than deriving all keys of an epoch.
 */
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { KeyAgreementError } from '../../protocol/cryptoTypes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { EnrolRequest } from '../../protocol/identity/verbs.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clusterNow, membersFact } from '../facts.ts';
import type { NodeActorWorld, NodeIdentity } from '../world.ts';
import { countEnrolled, type EnrolledDevice, findEnrolled, isRemoved } from './enrolled.ts';

export type DeviceWorld = Pick<NodeActorWorld, 'store' | 'memory' | 'identity' | 'facts'>;

/** No member or enrolled device has this MAC. */
export class UnknownDeviceError extends IsochronError {
  constructor(mac: string) {
    super('DEVICE_UNKNOWN', 404, `device ${mac} is neither a member nor enrolled with this validator`, {
      details: { deviceMac: mac },
    });
  }
}

/**
 * Looks up a device by its MAC in hex.
 * @throws UnknownDeviceError
 */
export const requireDevice = (world: DeviceWorld, mac: string): EnrolledDevice => {
  const member = world.facts.get(membersFact)?.byMac(mac);
  if (member?.role === 'device') return { mac: member.mac, linkSecret: linkSecret(world, member) };
  const enrolledDevice = findEnrolled(world, mac);
  if (enrolledDevice === undefined || isRemoved(enrolledDevice)) throw new UnknownDeviceError(mac);
  return enrolledDevice;
};

/** Returns a device's public key in hex, or undefined if this node does not know it. */
export const findDeviceKey = (world: Omit<DeviceWorld, 'identity'>, mac: string): string | undefined => {
  const kexKey = (world.facts.get(membersFact)?.byMac(mac) ?? findEnrolled(world, mac))?.kexKey;
  return kexKey && toHex(kexKey);
};

/** Counts the devices for which this validator derives keys. */
export const countDevices = (world: DeviceWorld): number =>
  (world.facts.get(membersFact)?.devices.length ?? 0) + countEnrolled(world);

interface CachedLinkSecret {
  readonly kexKey: Uint8Array;
  readonly secret: Uint8Array;
}
const linkSecretCache = memo('links', () => new Map<string, CachedLinkSecret>(), { isCopied: true });

/** Returns the secret that this node shares with another member. */
export const linkSecret = (
  world: Pick<NodeActorWorld, 'memory'> & { readonly identity: Pick<NodeIdentity, 'agree'> },
  { name, kexKey }: Member,
): Uint8Array => {
  const cachedLinks = linkSecretCache.of(world);
  const link = cachedLinks.get(name);
  if (link !== undefined && equalBytes(link.kexKey, kexKey)) return link.secret;
  const secret = world.identity.agree(kexKey);
  cachedLinks.set(name, { kexKey, secret });
  return secret;
};

/** Computes the link secret for a device in a `keys.enrol` request. */
export const toEnrolledDevice = (
  world: DeviceWorld & Pick<NodeActorWorld, 'clock'>,
  { deviceMac, kexKey }: EnrolRequest['devices'][number],
): EnrolledDevice => {
  const { facts, identity } = world;
  const member = facts.get(membersFact)?.byMac(deviceMac);
  if (member !== undefined) {
    const { name } = member;
    const message = `device ${deviceMac} is already a member (${name}) and has keys; remove it from the list`;
    throw new IsochronError('DEVICE_IS_MEMBER', 409, message, { details: { deviceMac, name } });
  }
  try {
    const previousEnrolmentMs = findEnrolled(world, deviceMac)?.enrolledAtMs ?? 0;
    return {
      mac: fromHex(deviceMac),
      linkSecret: identity.agree(fromHex(kexKey)),
      kexKey: fromHex(kexKey),
      // The latest enrolment wins, so the timestamp must exceed the previous one, even if that lies in the future.
      enrolledAtMs: Math.max(clusterNow(world), previousEnrolmentMs + 1),
    };
  } catch (cause) {
    if (!(cause instanceof KeyAgreementError)) throw cause;
    // A request can enrol thousands of devices, so the error identifies the one that failed.
    const message = `device ${deviceMac}: ${cause.message}`;
    throw new IsochronError(cause.code, cause.status, message, { cause, details: { deviceMac } });
  }
};
