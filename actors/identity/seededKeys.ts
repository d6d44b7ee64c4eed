/**
 * Derives the keys of enrolled devices (the fleet), which are not cluster members, without storing them per device.
 *
 * Such a device's first keys of an epoch follow from its long-term link secret and one random *seed* for the whole
 * fleet. A validator derives them on request and stores only the seed, so a silent device costs nothing, and an active
 * one costs no write. The seed is stored before the first reply that depends on it, so the keys are the same after a
 * power cut.
 *
 * Each device gets its own nonce, HMAC(seed, MAC), so that one device's nonce reveals nothing about another's keys.
 *
 * Stored format, before encryption (`keyStorage.ts`): the counter as a u32. Unless the seed was erased, the 16-byte
 * seed, the 32-byte plan digest and a byte for `isShared` follow.
 */
import { concatBytes, u32Bytes } from '../../protocol/bytes.ts';
import { hmacSha256 } from '../../protocol/crypto.ts';
import {
  deriveFeatureKeys,
  type KeyContext,
  type MeasuredBits,
  pseudonymOf,
} from '../../protocol/identity/featureKeys.ts';
import { membersFact } from '../facts.ts';
import { type ChannelName, testChannel } from '../radio/links.ts';
import type { NodeActorWorld } from '../world.ts';
import { type EnrolledDevice, enrolledMacs, findEnrolled, isRemoved } from './enrolled.ts';
import type { EpochSeed, KeyMaterial } from './epochKeys.ts';

export const encodeSeed = ({ counter, inputs }: EpochSeed): Uint8Array =>
  inputs === null
    ? u32Bytes(counter)
    : concatBytes(u32Bytes(counter), inputs.nonce, inputs.planDigest, Uint8Array.of(inputs.isShared ? 1 : 0));

export const decodeSeed = (epoch: number, bytes: Uint8Array): EpochSeed => {
  const counter = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
  const inputs = { nonce: bytes.slice(4, 20), planDigest: bytes.slice(20, 52), isShared: bytes[52] === 1 };
  return { epoch, counter, inputs: bytes.length > 4 ? inputs : null };
};

export type SeedingWorld = Pick<NodeActorWorld, 'deriveKeys' | 'facts' | 'identity' | 'memory' | 'store'>;

/**
 * Derives keys between this validator and a device. Without measured radio bits (`features`), it uses the public bits
 * of the test channel.
 * @throws KeyEngineError
 */
export const deriveKeyMaterial = (
  { deriveKeys = deriveFeatureKeys, identity }: Pick<SeedingWorld, 'deriveKeys' | 'identity'>,
  device: EnrolledDevice,
  inputs: Pick<KeyContext, 'counter' | 'epoch' | 'nonce' | 'planDigest'>,
  features?: MeasuredBits & { readonly channel: ChannelName },
): KeyMaterial => {
  const context = { ...inputs, domain: identity.cluster, deviceMac: device.mac, validatorMac: identity.mac };
  const keys = deriveKeys(device.linkSecret, features ?? testChannel.bitsFor(context), context);
  const pseudonym = pseudonymOf(keys.featureKey, inputs.epoch, inputs.counter);
  return { ...context, ...keys, channel: features?.channel ?? testChannel.name, pseudonym };
};

/** Returns an enrolled device, unless it was removed or has become a member. The MAC is in hex. */
export const findFleetDevice = (world: SeedingWorld, mac: string): EnrolledDevice | undefined => {
  const device = world.facts.get(membersFact)?.byMac(mac) === undefined ? findEnrolled(world, mac) : undefined;
  return device === undefined || isRemoved(device) ? undefined : device;
};

/** The fleet, as the keyring needs it to derive seeded keys. */
export interface SeededFleet {
  macs(): Iterator<string>;
  derive(seed: EpochSeed, mac: string): KeyMaterial | undefined;
}

export const seededFleetOf = (world: SeedingWorld): SeededFleet => ({
  macs: () => enrolledMacs(world),
  derive: ({ counter, epoch, inputs }, mac) => {
    const device = findFleetDevice(world, mac);
    if (device === undefined || inputs === null) return undefined;
    const nonce = inputs.isShared ? inputs.nonce : hmacSha256(inputs.nonce, device.mac).slice(0, inputs.nonce.length);
    return deriveKeyMaterial(world, device, { counter, epoch, nonce, planDigest: inputs.planDigest });
  },
});
