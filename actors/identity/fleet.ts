/**
 * The devices for which a validator derives keys: those in the membership, and those enrolled with the validator (the
 * fleet). Each link secret is cached, because computing it takes longer than deriving all keys of an epoch.
 */
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { KeyAgreementError } from '../../protocol/cryptoTypes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { EnrolRequest } from '../../protocol/identity/verbs.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { VerbReply } from '../../protocol/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clusterNow, membersFact } from '../facts.ts';
import type { NodeActorWorld, NodeIdentity } from '../world.ts';
import { type EnrolledDevice, enrolledMacs, findEnrolled, isRemoved } from './enrolled.ts';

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

/** Yields the MAC, in hex, of every device for which this validator derives keys. */
export function* allDeviceMacs(world: DeviceWorld): Generator<string> {
  for (const { mac } of world.facts.get(membersFact)?.devices ?? []) yield toHex(mac);
  yield* enrolledMacs(world);
}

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

// ── Capacity: whether an epoch is long enough for the fleet ──

type CapacityWorld = DeviceWorld & Pick<NodeActorWorld, 'config' | 'memory'>;

/** Assumed derivation time per device until it has been measured. It is typical for a server. */
const msPerDeviceDefault = 0.03;
/** Lower bound on the derivation time per device. */
const msPerDeviceMin = 0.001;
/** Minimum number of devices for a meaningful measurement. */
const measuredDevicesMin = 1_000;
/** Maximum fraction of an epoch that deriving all device keys may take on an otherwise idle machine. */
const idleDerivationBudgetFraction = 0.15;
/** Maximum fraction of an epoch that deriving all device keys may take on a busy machine. */
const busyDerivationBudgetFraction = 0.5;

/** Number of recent epochs used to estimate the derivation time per device. */
const derivationSamplesMax = 31;
const derivationTimes = memo('keys.paces', (): readonly number[] => []);
/** Number of recent epochs used to estimate the elapsed time per device, including other load on the machine. */
const recentEpochsMax = 5;
/** Minimum number of epochs before the machine is reported as busy, so that a brief spike is ignored. */
const recentEpochsMin = 3;
const elapsedMsPerDevice = memo('keys.lately', (): readonly number[] => []);

const quantile = (values: readonly number[], fraction: number): number | undefined =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length * fraction)];

/** The reason why devices are getting their keys late, or undefined if they are not. */
const keyDelayReason = memo('keys.late', (): string | undefined => undefined);
export const getKeyDelayReason = (system: Pick<NodeActorWorld, 'memory'>): string | undefined =>
  keyDelayReason.of(system);

/** Returns the device count, the maximum count that the epoch duration supports, and the minimum epoch duration. */
export const estimateFleetCapacity = (world: CapacityWorld): VerbReply<'keys.fleet'> => {
  const { epochDurationMs } = world.config.parameters;
  const msPerDevice = quantile(derivationTimes.of(world), 0.5) ?? msPerDeviceDefault;
  const devices = [...allDeviceMacs(world)].length;
  return {
    devices,
    devicesMax: Math.floor((epochDurationMs * idleDerivationBudgetFraction) / msPerDevice),
    epochDurationMs,
    epochDurationMsMin: Math.ceil((devices * msPerDevice) / idleDerivationBudgetFraction),
  };
};

const formatSeconds = (ms: number): string => `${Math.ceil(ms / 1_000)} s`;

/** Describes the problem if epochs are too short for the fleet, or returns undefined. */
export const describeCapacityProblem = (fleet: VerbReply<'keys.fleet'>): string | undefined =>
  fleet.devices <= fleet.devicesMax
    ? undefined
    : `${formatSeconds(fleet.epochDurationMs)} epochs allow key derivation for only ${fleet.devicesMax} devices; ${fleet.devices} devices need epochs of ${formatSeconds(fleet.epochDurationMsMin)} (init --epoch-duration)`;

/** Timings of the key derivation at the start of an epoch. */
interface RotationTimings {
  readonly derivedCount: number;
  readonly tookMs: number;
  /** Derivation time per device in ms, measured over small batches. */
  readonly batchTimes: readonly number[];
  /** Storage time per device in ms, measured per commit. */
  readonly commitTimes: readonly number[];
}

/**
 * Records the timings of a rotation, and logs a warning if keys are late. The time per device is taken from the fastest
 * batches, because the slower ones include time spent in other processes.
 */
export const recordRotationTime = (
  world: CapacityWorld & Pick<NodeActorWorld, 'log'>,
  rotation: RotationTimings,
): void => {
  const { commitTimes, derivedCount, batchTimes, tookMs } = rotation;
  if (derivedCount >= measuredDevicesMin) {
    const msPerDeviceMeasured = (quantile(batchTimes, 0.25) ?? 0) + (quantile(commitTimes, 0.25) ?? 0);
    derivationTimes.set(
      world,
      [...derivationTimes.of(world), Math.max(msPerDeviceMin, msPerDeviceMeasured)].slice(-derivationSamplesMax),
    );
    elapsedMsPerDevice.set(world, [...elapsedMsPerDevice.of(world), tookMs / derivedCount].slice(-recentEpochsMax));
  }
  const fleet = estimateFleetCapacity(world);
  const problem = describeCapacityProblem(fleet) ?? describeOverload(fleet, elapsedMsPerDevice.of(world));
  if (problem !== undefined && keyDelayReason.of(world) === undefined) world.log.warn('fleet_too_large', { ...fleet });
  keyDelayReason.set(world, problem);
};

/** Returns a warning if other load on the machine has made key derivation too slow in most of the recent epochs. */
const describeOverload = (
  { devices, epochDurationMs }: VerbReply<'keys.fleet'>,
  recentTimes: readonly number[],
): string | undefined => {
  const tookMs = devices * (quantile(recentTimes, 0.5) ?? 0);
  return recentTimes.length < recentEpochsMin || tookMs <= busyDerivationBudgetFraction * epochDurationMs
    ? undefined
    : `key derivation for ${devices} devices is running late because this machine is busy; reduce its load or use longer epochs`;
};
