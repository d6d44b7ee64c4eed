/**
 * Derives the keys of enrolled devices (the fleet), which are not cluster members, without storing them per device.
 *
 * Such a device's first keys of an epoch follow from its long-term link secret and one random *seed* for the whole
 * fleet. A validator derives them on request and stores only the seed, so a silent device costs nothing, and an active
 * one costs no write. The seed is stored before the first reply that depends on it, so the keys are the same after a
 * power cut.
 *
 * Stored format: the entry `keySeeds` lists the `EpochSeed` of each retained epoch. Versions up to 0.6 ignore it.
 */
import { z } from 'zod';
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
import type { KeyMaterial } from './epochKeys.ts';

export const seedsStoreKey = 'keySeeds';

const bytesSchema = z.custom<Uint8Array>((value) => value instanceof Uint8Array);
export const seedsSchema = z.array(
  z.object({
    epoch: z.int(),
    /** The derivation counter of the seeded keys. It grows whenever the seed is erased. */
    counter: z.int(),
    /** Null once the keys have been erased. */
    inputs: z.object({ nonce: bytesSchema, planDigest: bytesSchema }).nullable(),
  }),
);
export type EpochSeed = z.infer<typeof seedsSchema>[number];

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
    return device && inputs !== null ? deriveKeyMaterial(world, device, { counter, epoch, ...inputs }) : undefined;
  },
});
