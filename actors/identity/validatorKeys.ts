/**
 * Derives device keys on a validator: for all member devices when an epoch begins, and for a single device on request.
 * Enrolled devices, which are not members, usually get seeded keys, which follow from one stored seed per epoch.
 * Channel bits (`features`) come from a radio measurement and are mixed into the keys.
 */
import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { deriveFeatureKeys, type MeasuredBits, parseFeatureBits } from '../../protocol/identity/featureKeys.ts';
import { type DeriveRequest, hasMeasurement, type KeyRequest } from '../../protocol/identity/verbs.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { quantiseVector } from '../../protocol/radio/quantise.ts';
import { StoreError } from '../../storage/errors.ts';
import { delay } from '../../timing/waiting.ts';
import { configFact, currentEpoch, keyValidityPeriod, membersFact } from '../facts.ts';
import type { ChannelName } from '../radio/links.ts';
import { NotConfiguredError } from '../time/featureConfig.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { clearEntryNames, purgeClearKeys } from './clearKeys.ts';
import { countDevices, type DeviceWorld, requireDevice } from './fleet.ts';
import { type KeyMaterial, keyring } from './keyring.ts';
import { deriveKeyMaterial, findFleetDevice } from './seededKeys.ts';

export interface KeySpec {
  readonly epoch: number;
  /** The device's MAC in hex. */
  readonly mac: string;
  /** A 16-byte nonce. It is random by default. */
  readonly nonce?: Uint8Array | undefined;
  /** The bits that both ends agreed on, and their source. The default is the test channel. */
  readonly features?: (MeasuredBits & { readonly channel: ChannelName }) | undefined;
}

const nonceBytes = 16;
/** Number of devices whose keys are derived before yielding to the event loop (about 10 ms). */
const devicesPerYield = 256;

/**
 * Derives and stores keys for every member device that has none for an epoch. Each gets its own secret nonce.
 * If the disk is full, keys are stored when they are requested. Members' keys are not seeded, because a revocation must
 * find their pseudonyms after the membership has replaced their link secrets.
 * @returns the number of devices that can get keys, including enrolled ones
 */
export const rotateKeys = async (world: NodeActorWorld, epoch: number, signal: AbortSignal): Promise<number> => {
  let derivedCount = 0;
  for (const device of world.facts.get(membersFact)?.devices ?? []) {
    const mac = toHex(device.mac);
    if (keyring.of(world).keysForEpoch(epoch).has(mac)) continue;
    deriveAndReplaceKeys(world, { epoch, mac });
    if (++derivedCount % devicesPerYield === 0) await delay(world.clock, 0, signal);
  }
  persistKeys(world);
  world.metrics.count('keys_made_total', {}, derivedCount);
  return countDevices(world);
};

/**
 * Returns the digest of the current radio measurement settings, which is an input of every derivation.
 * @throws NotConfiguredError
 */
const requirePlanDigest = ({ facts }: Pick<NodeActorWorld, 'facts'>): Uint8Array => {
  const config = facts.get(configFact);
  if (!config) throw new NotConfiguredError();
  return config.digest;
};

/** Derives the keys of an enrolled device that has none, without storing them. */
const deriveEnrolledKeys = (world: NodeActorWorld, { deviceMac: mac, epoch }: KeyRequest): void => {
  const nodeKeyring = keyring.of(world);
  if (nodeKeyring.findDerivedKeys(epoch, mac) !== undefined || findFleetDevice(world, mac) === undefined) return;
  const createInputs = () => ({ nonce: world.random.bytes(nonceBytes), planDigest: requirePlanDigest(world) });
  if (!nodeKeyring.deriveFromSeed(epoch, mac, createInputs)) deriveAndReplaceKeys(world, { epoch, mac });
  world.metrics.count('keys_made_total');
};

/**
 * Provides the keys that every enrolled device has once an epoch has begun.
 * @throws NotConfiguredError, KeyEngineError
 */
export const provideEnrolledKeys = (world: NodeActorWorld, request: KeyRequest): void => {
  const ownEpoch = currentEpoch(world);
  if (ownEpoch === undefined) return;
  const age = ownEpoch - request.epoch;
  if (age >= 0 && age <= keyRetentionEpochs(world.config.parameters)) deriveEnrolledKeys(world, request);
};

/**
 * Like `provideEnrolledKeys`, for `keys.derive`, unless the request brings its own inputs. Its nonce counts only if the
 * device had no keys when the epoch began.
 */
export const prepareEnrolledKeys = (world: NodeActorWorld, request: DeriveRequest): void => {
  if (hasMeasurement(request)) return;
  const enrolledAtMs = findFleetDevice(world, request.deviceMac)?.enrolledAtMs ?? 0;
  if (request.nonce === undefined) deriveEnrolledKeys(world, request);
  else if (enrolledAtMs < keyValidityPeriod(world, request.epoch).validFromMs) provideEnrolledKeys(world, request);
};

/**
 * Replaces a device's keys without storing them.
 * @throws UnknownDeviceError, NotConfiguredError, KeyEngineError
 */
export const deriveAndReplaceKeys = (
  world: DeviceWorld & Pick<NodeActorWorld, 'random' | 'deriveKeys'>,
  spec: KeySpec,
): void => {
  const { epoch, mac, nonce = world.random.bytes(nonceBytes), features } = spec;
  const planDigest = requirePlanDigest(world);
  const device = requireDevice(world, mac);
  const nodeKeyring = keyring.of(world);
  const inputs = { epoch, nonce, planDigest, counter: nodeKeyring.nextCounter(epoch, mac) };
  nodeKeyring.keysForEpoch(epoch).put(mac, deriveKeyMaterial(world, device, inputs, features));
};

/** Persists changed keys. If the disk is full, a later call retries. */
export const persistKeys = (world: Pick<NodeActorWorld, 'store' | 'memory' | 'log' | 'metrics' | 'random'>): void => {
  const nodeKeyring = keyring.of(world);
  if (nodeKeyring.isChanged) tryStore(world, () => nodeKeyring.save());
};

/** Encrypts the keys that an earlier version stored in the clear, and removes the traces of its deleted keys. */
export const migrateStoredKeys = (world: NodeActorWorld): void => {
  try {
    if (clearEntryNames(world.store).length > 0) keyring.of(world).save();
    purgeClearKeys(world.store);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    world.log.warn('old_keys_not_removed', { error: error.message });
  }
};

/** Checks whether the keys were derived from the given channel bits, by deriving the keys again and comparing them. */
export const isDerivedFrom = (world: NodeActorWorld, keys: KeyMaterial, bits: MeasuredBits): boolean => {
  if (keys.channel !== 'request') return false;
  const { deriveKeys = deriveFeatureKeys } = world;
  const { counter, deviceMac, epoch, nonce, planDigest, validatorMac } = keys;
  const context = { domain: world.identity.cluster, epoch, nonce, counter, deviceMac, validatorMac, planDigest };
  const { linkSecret } = requireDevice(world, toHex(deviceMac));
  return equalBytes(deriveKeys(linkSecret, bits, context).featureKey, keys.featureKey);
};

/**
 * Returns the channel bits in a request, if any.
 * @throws BytesTextError, FeatureVectorError, NotConfiguredError
 */
export const parseChannelBits = (
  { facts }: Pick<NodeActorWorld, 'facts'>,
  { features, featureVector }: Pick<DeriveRequest, 'features' | 'featureVector'>,
): MeasuredBits | undefined => {
  if (features !== undefined) return parseFeatureBits(features.count, features.bits);
  if (featureVector === undefined) return undefined;
  const config = facts.get(configFact);
  if (!config) throw new NotConfiguredError();
  return { ...quantiseVector(featureVector, config), vector: featureVector };
};
