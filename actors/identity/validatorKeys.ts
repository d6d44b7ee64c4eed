/** Key derivation on a validator: for all devices when an epoch begins, and for a single device on request. */
import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import {
  deriveFeatureKeys,
  type MeasuredBits,
  parseFeatureBits,
  pseudonymOf,
} from '../../protocol/identity/featureKeys.ts';
import type { DeriveRequest } from '../../protocol/identity/verbs.ts';
import { quantiseVector } from '../../protocol/radio/quantise.ts';
import { delay } from '../../timing/waiting.ts';
import { configFact } from '../facts.ts';
import { type ChannelName, testChannel } from '../radio/links.ts';
import { NotConfiguredError } from '../time/featureConfig.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { devicesPerShard } from './epochKeys.ts';
import { allDeviceMacs, type DeviceWorld, recordRotationTime, requireDevice } from './fleet.ts';
import { type KeyMaterial, keyring } from './keyring.ts';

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
/** Number of devices timed as one batch. It is small enough that the process is rarely preempted during a batch. */
const devicesPerBatch = 32;
/**
 * Number of devices stored per commit. Commit time is dominated by the disk sync, so writing 350 KB is no slower than
 * writing 85 KB.
 */
const devicesPerCommit = 4 * devicesPerShard;

/**
 * Derives and stores keys for every device that has none for an epoch, yielding to the event loop between batches. All
 * keys share a nonce and differ by MAC. If the disk is full, keys are stored when they are requested.
 * @returns the number of devices that have keys
 */
export const rotateKeys = async (world: NodeActorWorld, epoch: number, signal: AbortSignal): Promise<number> => {
  const nodeKeyring = keyring.of(world);
  const nonce = world.random.bytes(nonceBytes);
  let deviceCount = 0;
  let derivedCount = 0;
  const startedMs = world.clock.elapsed();
  const batchTimes: number[] = [];
  const commitTimes: number[] = [];
  let batchStartMs = startedMs;
  /** Returns the time per device since the previous call, in ms. */
  const takeElapsedMsPerDevice = (deviceCount: number): number => {
    const previousStartMs = batchStartMs;
    batchStartMs = world.clock.elapsed();
    return (batchStartMs - previousStartMs) / deviceCount;
  };
  try {
    for (const mac of allDeviceMacs(world)) {
      deviceCount++;
      if (nodeKeyring.keysForEpoch(epoch).has(mac)) continue;
      deriveAndReplaceKeys(world, { epoch, mac, nonce });
      derivedCount++;
      if (derivedCount % devicesPerBatch !== 0) continue;
      batchTimes.push(takeElapsedMsPerDevice(devicesPerBatch));
      if (derivedCount % devicesPerCommit === 0) {
        persistKeys(world);
        commitTimes.push(takeElapsedMsPerDevice(devicesPerCommit));
      }
      if (derivedCount % devicesPerYield === 0) await delay(world.clock, 0, signal);
      // Reset the batch timer, so that the time spent yielding is not counted.
      takeElapsedMsPerDevice(1);
    }
    persistKeys(world);
  } finally {
    // Record the timings even if the next epoch has interrupted this rotation.
    recordRotationTime(world, { derivedCount, tookMs: world.clock.elapsed() - startedMs, batchTimes, commitTimes });
  }
  world.metrics.count('keys_made_total', {}, derivedCount);
  return deviceCount;
};

/**
 * Replaces a device's keys without storing them.
 * @throws UnknownDeviceError, NotConfiguredError, KeyEngineError
 */
export const deriveAndReplaceKeys = (
  world: DeviceWorld & Pick<NodeActorWorld, 'random' | 'deriveKeys'>,
  spec: KeySpec,
): void => {
  const { deriveKeys = deriveFeatureKeys } = world;
  const { epoch, mac, nonce = world.random.bytes(nonceBytes), features } = spec;
  const config = world.facts.get(configFact);
  if (config === undefined || config === null) throw new NotConfiguredError();
  const device = requireDevice(world, mac);
  const epochKeys = keyring.of(world).keysForEpoch(epoch);
  const context = {
    domain: world.identity.cluster,
    epoch,
    nonce,
    counter: epochKeys.derivationCount(mac),
    deviceMac: device.mac,
    validatorMac: world.identity.mac,
    planDigest: config.digest,
  };
  const channel = features?.channel ?? testChannel.name;
  const keys = deriveKeys(device.linkSecret, features ?? testChannel.bitsFor(context), context);
  const material: KeyMaterial = {
    ...context,
    ...keys,
    channel,
    pseudonym: pseudonymOf(keys.featureKey, epoch, context.counter),
  };
  epochKeys.put(mac, material);
};

/** Persists changed keys. If the disk is full, a later call retries. */
export const persistKeys = (world: Pick<NodeActorWorld, 'store' | 'memory' | 'log' | 'metrics'>): void => {
  const nodeKeyring = keyring.of(world);
  if (nodeKeyring.isChanged) tryStore(world, () => nodeKeyring.save());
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
