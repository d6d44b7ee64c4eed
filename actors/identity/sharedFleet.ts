/**
 * Replicates the fleet, the list of enrolled devices, between validators (anti-entropy). Only each device's
 * key-exchange public key (`kexKey`) is copied. Every validator computes its own link secret from that key.
 *
 * Each validator compares its fleet with the others' after connecting and then periodically, and copies the devices it
 * lacks. This covers a replaced disk, a new validator, and enrolments made while it was down. Until the first
 * comparison, and for unknown devices, it forwards requests to the other validators.
 *
 * Trade-off: after reconnecting, a validator forwards key requests until its comparison has finished.
 */

import { askVerb } from '../../bus/askVerb.ts';
import type { BusRequest } from '../../bus/bus.ts';
import { compareBytes, fromBase64, fromHex, toBase64, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { KeyAgreementError } from '../../protocol/cryptoTypes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { OpenedKeyReply } from '../../protocol/identity/keyTransport.ts';
import { type DeriveRequest, type EnrolRequest, removedDeviceKey } from '../../protocol/identity/verbs.ts';
import { epochAt } from '../../protocol/time/epochs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { everyAligned, sleepUnlessAborted } from '../../timing/waiting.ts';
import { clockFact, clusterNow, epochTiming, keyValidityPeriod, membersFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld, NodeIdentity } from '../world.ts';
import {
  bucketChecksums,
  type EnrolledDevice,
  enrol,
  enrolledDevices,
  findEnrolled,
  isRemoved,
  listDevicesInDifferingBuckets,
} from './enrolled.ts';
import { UnknownDeviceError } from './fleet.ts';
import { askForKeys } from './keyExchange.ts';
import { replaceEnrolments } from './lockOut.ts';
import { isRemovedKey } from './removedKeys.ts';

/** The validators that might know this device are unreachable. */
class FleetUnreachableError extends IsochronError {
  constructor(mac: string, unreachable: readonly string[]) {
    const message = `this validator does not know yet which devices are enrolled, and cannot ask ${unreachable.join(', ')} about ${mac}; retry when one of them is reachable`;
    super('FLEET_AWAY', 503, message, { details: { deviceMac: mac } });
  }
}

interface FleetSyncState {
  /** Whether this node has tried to compare its device list with every other validator since it connected. */
  isCurrent: boolean;
  /** Whether any other validator has replied since this node started. */
  hasCompared: boolean;
}
const fleetSyncState = memo('fleet.shared', (): FleetSyncState => ({ isCurrent: false, hasCompared: false }));

/** Returns the other validators, with the leader first. */
const otherValidators = ({ facts, identity }: NodeActorWorld): readonly string[] => {
  const leader = facts.get(clockFact)?.head;
  const names = facts.get(membersFact)?.validators.map(({ name }) => name) ?? [];
  return names.filter((name) => name !== identity.name).sort((a, b) => Number(b === leader) - Number(a === leader));
};

// ── Comparing fleets ──

/** How often to check whether a comparison should run. */
const checkIntervalMs = 1_000;
const comparisonIntervalMs = 30_000;
/** Retry delay after a validator did not reply. It may be the only one that knows of a removal. */
const unreachableRetryMs = 2_000;
/**
 * Maximum delay between comparisons that make no progress. This happens if a device has two different keys and neither
 * is newer.
 */
const stalledRetryMs = 600_000;
const compareTimeoutMs = 5_000;

/** Number of link secrets computed before yielding to the event loop (about 20 ms). */
const devicesPerYield = 256;

/** When to compare with one validator again, and how many consecutive comparisons made no progress. */
interface NextComparison {
  readonly atMs: number;
  readonly stalls: number;
}

type ComparisonOutcome = 'compared' | 'stalled' | 'unreachable';

/**
 * Returns the delay until the next comparison. Until then, this validator may serve a device that the other has
 * removed. A first stall usually means that the other validator is behind, so only repeated stalls back off.
 */
const comparisonDelayMs = (outcome: ComparisonOutcome, stalls: number): number => {
  if (outcome === 'unreachable') return unreachableRetryMs;
  return Math.min(stalledRetryMs, comparisonIntervalMs * 2 ** Math.max(0, stalls - 1));
};

/** Keeps comparing the fleet with those of all other validators until the signal aborts. */
export const replicateFleet = async (world: NodeActorWorld, signal: AbortSignal): Promise<void> => {
  const { bus, clock } = world;
  await renewSecrets(world, signal);
  const nextComparisons = new Map<string, NextComparison>();
  let isComparing = false;
  const compareIfDue = async (): Promise<void> => {
    if (bus.status().type !== 'connected') {
      fleetSyncState.of(world).isCurrent = false;
      nextComparisons.clear();
    }
    if (isComparing || bus.status().type !== 'connected' || !world.facts.get(membersFact)) return;
    isComparing = true;
    for (const name of otherValidators(world)) {
      const next = nextComparisons.get(name) ?? { atMs: 0, stalls: 0 };
      if (signal.aborted || clock.elapsed() < next.atMs) continue;
      const outcome = await syncFleetWith(world, name, signal);
      const stalls = outcome === 'stalled' ? next.stalls + 1 : 0;
      nextComparisons.set(name, { atMs: clock.elapsed() + comparisonDelayMs(outcome, stalls), stalls });
    }
    fleetSyncState.of(world).isCurrent = !signal.aborted;
    isComparing = false;
  };
  void compareIfDue();
  everyAligned(clock, checkIntervalMs, () => void compareIfDue(), signal);
};

/** Copies missing and newer devices from one validator. */
const syncFleetWith = async (world: NodeActorWorld, name: string, signal: AbortSignal): Promise<ComparisonOutcome> => {
  try {
    const { differing: differingCount, merged: mergedCount } = await pullDevicesFrom(world, name, signal);
    fleetSyncState.of(world).hasCompared = true;
    if (mergedCount > 0) world.log.info('fleet_learned', { from: name, devices: mergedCount });
    // A full disk also prevents progress, but only until there is space again.
    return differingCount > 0 && mergedCount === 0 && world.store.failure === undefined ? 'stalled' : 'compared';
  } catch (error) {
    if (signal.aborted) return 'unreachable';
    if (!(error instanceof IsochronError)) throw error;
    return error.status >= 500 ? 'unreachable' : 'compared';
  }
};

/** Yields pages of another validator's devices, which include every device whose key differs from the local one. */
async function* fetchDifferingDevices(world: NodeActorWorld, name: string, signal?: AbortSignal) {
  const checksums = toBase64(bucketChecksums(world));
  for (let firstBucket: number | null = 0; firstBucket !== null && !signal?.aborted; ) {
    const options = { timeoutMs: compareTimeoutMs, ...(signal && { signal }) };
    const { devices, next: nextBucket }: VerbReply<'keys.enrolled'> = await askVerb(
      world.bus,
      name,
      'keys.enrolled',
      { sums: checksums, from: firstBucket },
      options,
    );
    yield devices;
    firstBucket = nextBucket;
  }
}

const pullDevicesFrom = async (world: NodeActorWorld, name: string, signal: AbortSignal) => {
  const counts = { differing: 0, merged: 0 };
  for await (const devices of fetchDifferingDevices(world, name, signal)) {
    counts.differing += devices.length;
    for (let offset = 0; offset < devices.length; offset += devicesPerYield) {
      counts.merged += mergeDevices(world, devices.slice(offset, offset + devicesPerYield));
      await sleepUnlessAborted(world.clock, 0, signal);
    }
  }
  return counts;
};

/**
 * Refuses to enrol a removed device again while another validator may have missed the removal. Only the latest
 * enrolment is replicated, so with the same key, that validator would never end the earlier keys and tokens.
 * @throws FLEET_AWAY
 */
export const assertRemovalsAreShared = async (
  world: NodeActorWorld,
  devices: EnrolRequest['devices'],
): Promise<void> => {
  const removedAtMsByMac = new Map<string, number>();
  for (const { deviceMac, kexKey } of devices) {
    const device = findEnrolled(world, deviceMac);
    if (kexKey === removedDeviceKey || device === undefined || !isRemoved(device)) continue;
    const { enrolledAtMs: removedAtMs = 0 } = device;
    // Keys can be derived ahead of their epoch.
    const lastEpoch = epochAt(removedAtMs, epochTiming(world)) + 1 + world.config.parameters.epochTolerance;
    if (clusterNow(world) < keyValidityPeriod(world, lastEpoch).validUntilMs)
      removedAtMsByMac.set(deviceMac, removedAtMs);
  }
  const [firstMac] = removedAtMsByMac.keys();
  if (firstMac === undefined) return;
  const isBeforeRemoval = ({ deviceMac, kexKey, enrolledAtMs }: RemoteDevice): boolean =>
    kexKey !== removedDeviceKey && enrolledAtMs < (removedAtMsByMac.get(deviceMac) ?? 0);
  const assertSharedWith = async (name: string): Promise<void> => {
    let missed: RemoteDevice | undefined;
    try {
      for await (const page of fetchDifferingDevices(world, name)) missed ??= page.find(isBeforeRemoval);
    } catch (error) {
      throw error instanceof IsochronError ? removalPendingError(firstMac, name) : error;
    }
    if (missed !== undefined) throw removalPendingError(missed.deviceMac, name);
  };
  await Promise.all(otherValidators(world).map(assertSharedWith));
};

const removalPendingError = (deviceMac: string, validator: string): IsochronError => {
  const message = `device ${deviceMac} was removed, but ${validator} may not know that yet; enrol it again when that validator has caught up, or after the device's old keys have expired`;
  return new IsochronError('FLEET_AWAY', 503, message, { details: { deviceMac } });
};

type RemoteDevice = VerbReply<'keys.enrolled'>['devices'][number];

/** Enrols the devices that are unknown here or have a newer key, and returns how many there were. */
const mergeDevices = (world: NodeActorWorld, remoteDevices: readonly RemoteDevice[]): number => {
  const newerDevices = remoteDevices.filter((device) => isNewer(findEnrolled(world, device.deviceMac), device));
  const devices = newerDevices.map(({ deviceMac, kexKey, enrolledAtMs }): EnrolledDevice => {
    // A validator that never knew a removed key accepts it. This one's record then overrides that enrolment.
    const ownRecord = isRemovedKey(world, { deviceMac, kexKey }) ? findEnrolled(world, deviceMac) : undefined;
    if (ownRecord !== undefined) return { ...ownRecord, enrolledAtMs: enrolledAtMs + 1 };
    const key = fromHex(kexKey);
    return { mac: fromHex(deviceMac), linkSecret: world.identity.agree(key), kexKey: key, enrolledAtMs };
  });
  return devices.length > 0 && tryStore(world, () => replaceEnrolments(world, devices)) ? devices.length : 0;
};

/**
 * Returns true if the remote record should replace the local one. All validators break ties on the enrolment time in
 * the same way. A key without an enrolment time never replaces a known key.
 */
const isNewer = (localDevice: EnrolledDevice | undefined, { enrolledAtMs, kexKey }: RemoteDevice): boolean => {
  if (localDevice?.kexKey === undefined) return true;
  const { enrolledAtMs: localEnrolledAtMs = 0 } = localDevice;
  if (enrolledAtMs !== localEnrolledAtMs) return enrolledAtMs > localEnrolledAtMs;
  return enrolledAtMs > 0 && compareBytes(fromHex(kexKey), localDevice.kexKey) > 0;
};

/** Replies to another validator's comparison with the devices that it may lack. */
export const handleFleetComparison = (
  world: NodeActorWorld,
  { sums: checksums, from: firstBucket }: VerbRequest<'keys.enrolled'>,
): VerbReply<'keys.enrolled'> => {
  const { devices, next: nextBucket } = listDevicesInDifferingBuckets(world, fromBase64(checksums), firstBucket);
  const remoteDevices = devices.flatMap(({ mac, kexKey, enrolledAtMs = 0 }) =>
    kexKey === undefined ? [] : [{ deviceMac: toHex(mac), kexKey: toHex(kexKey), enrolledAtMs }],
  );
  return { devices: remoteDevices, next: nextBucket };
};

/**
 * Recovers the public keys of devices enrolled by version 0.1, and recomputes all link secrets if this validator's own
 * key has changed.
 */
const renewSecrets = async (world: NodeActorWorld, signal: AbortSignal): Promise<void> => {
  const { clock, identity } = world;
  const localDevice = enrolledDevices(world).find(({ kexKey }) => kexKey !== undefined);
  const hasKeyChanged =
    localDevice?.kexKey !== undefined && !equalBytes(identity.agree(localDevice.kexKey), localDevice.linkSecret);
  // If this validator's key has changed, recompute the secrets of the devices whose public keys are known. Otherwise,
  // only recover the missing public keys.
  const outdatedDevices = enrolledDevices(world).filter(({ kexKey }) => hasKeyChanged === (kexKey !== undefined));
  for (let offset = 0; offset < outdatedDevices.length && !signal.aborted; offset += devicesPerYield) {
    const renewedDevices = outdatedDevices
      .slice(offset, offset + devicesPerYield)
      .flatMap((device) => recomputeLinkSecret(identity, device) ?? []);
    tryStore(world, () => enrol(world, renewedDevices));
    await sleepUnlessAborted(clock, 0, signal);
  }
};

/** Returns the updated record, or undefined if its secret was provisioned rather than computed from a key. */
const recomputeLinkSecret = (identity: NodeIdentity, device: EnrolledDevice): EnrolledDevice | undefined => {
  const { kexKey, linkSecret } = device;
  try {
    return kexKey === undefined
      ? { ...device, kexKey: identity.peerKey(linkSecret) }
      : { ...device, linkSecret: identity.agree(kexKey) };
  } catch (error) {
    if (error instanceof KeyAgreementError) return undefined;
    throw error;
  }
};

// ── Forwarding key requests ──

export type KeyMethod = 'keys.get' | 'keys.derive';

/** Timeout for forwarding a key request to one validator. Validators are tried in turn, so the timeouts add up. */
const forwardTimeoutMs = 1_500;

/**
 * Fetches an enrolled device's keys from another validator, if this one does not know the device or may have missed a
 * newer key. Returns undefined if this validator must reply itself.
 * @throws UnknownDeviceError, FleetUnreachableError, or the error from a validator that knows the device and rejects
 * the request
 */
export const forwardKeyRequest = async (
  world: NodeActorWorld,
  verb: KeyMethod,
  { payload }: BusRequest<DeriveRequest>,
): Promise<OpenedKeyReply | undefined> => {
  const { deviceMac, own: isLocalOnly } = payload;
  const { hasCompared, isCurrent } = fleetSyncState.of(world);
  const isMember = world.facts.get(membersFact)?.byMac(deviceMac) !== undefined;
  const isKnown = isMember || findEnrolled(world, deviceMac) !== undefined;
  if (isMember || (isKnown && (isCurrent || isLocalOnly))) return undefined;
  const unreachable: string[] = [];
  for (const name of isLocalOnly ? [] : otherValidators(world)) {
    try {
      return await askForKeys(world, { ...payload, own: true } as const, (request) =>
        askVerb(world.bus, name, verb, request, { timeoutMs: forwardTimeoutMs }),
      );
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      if (error.status >= 500 || error.code === 'UNKNOWN_VERB') unreachable.push(name);
      else if (error.code !== 'DEVICE_UNKNOWN') throw error;
    }
  }
  if (isKnown) return undefined;
  throw unreachable.length > 0 && !hasCompared
    ? new FleetUnreachableError(deviceMac, unreachable)
    : new UnknownDeviceError(deviceMac);
};
