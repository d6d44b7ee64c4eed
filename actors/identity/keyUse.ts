/**
 * The rules for when a validator may hand out or replace a device's keys.
 *
 * A device's keys mix its link secret with channel bits. The keys' `channel` names the source of those bits: `test` for
 * public placeholder bits, `sampler` for the node's radio, and `request` for an application's measurement. Keys are
 * derived in advance from the `test` bits, and a measurement may replace them until an application has received them.
 * From then on they are *in use*, and every request gets them, whatever its nonce and feature vector. Either end of a
 * link may ask first, and a reply can be lost, so a second request must not produce different keys. Bits that both ends
 * have agreed on (`features`) replace even `test` keys that are in use, because both ends send them. A request with
 * `prefetch` comes from the device's node rather than an application, and does not put the keys in use.
 */
import { IsochronError } from '../../protocol/errors.ts';
import { type DeriveRequest, hasMeasurement, type KeyRequest } from '../../protocol/identity/verbs.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { clockFact, clusterNow, keyValidityPeriod } from '../facts.ts';
import { links } from '../radio/links.ts';
import { tokenRules } from '../tokens/tokenRules.ts';
import type { NodeActorWorld } from '../world.ts';
import { type KeyMaterial, keyring } from './keyring.ts';

type ConfigWorld = Pick<NodeActorWorld, 'config' | 'facts'>;

const isChannelAllowed = (world: ConfigWorld, channel: KeyMaterial['channel']): boolean =>
  channel !== 'test' || tokenRules(world).onlyMeasuredKeys !== true;

/** @throws MEASUREMENT_REQUIRED if the keys have no measurement and the cluster requires one */
export const assertChannelAllowed = (
  world: ConfigWorld,
  { channel, epoch }: Pick<KeyMaterial, 'channel' | 'epoch'>,
): void => {
  if (isChannelAllowed(world, channel)) return;
  const message = `the keys for epoch ${epoch} have no channel measurement, which onlyMeasuredKeys requires; send features or a featureVector, or check the radios with isochron hardware`;
  throw new IsochronError('MEASUREMENT_REQUIRED', 409, message, { details: { epoch } });
};

const isInUse = (world: NodeActorWorld, { deviceMac, epoch }: KeyRequest): boolean => {
  const nodeKeyring = keyring.of(world);
  const keys = nodeKeyring.findDerivedKeys(epoch, deviceMac);
  return (
    keys !== undefined && isChannelAllowed(world, keys.channel) && nodeKeyring.keysForEpoch(epoch).isInUse(deviceMac)
  );
};

/** Checks whether a request replaces these keys even if they are in use. */
export const replacesKeysInUse = ({ channel, features }: DeriveRequest, keys: KeyMaterial): boolean =>
  keys.channel === 'test' ? features !== undefined : channel === 'test';

/** Checks whether a `keys.derive` request creates or replaces keys. */
export const needsNewKeys = (world: NodeActorWorld, request: DeriveRequest): boolean => {
  const existingKeys = keyring.of(world).findDerivedKeys(request.epoch, request.deviceMac);
  if (existingKeys === undefined || replacesKeysInUse(request, existingKeys)) return true;
  return hasMeasurement(request) && existingKeys.channel !== 'request' && !isInUse(world, request);
};

/**
 * Rejects a key agreement that would replace keys that an application is using. A device that omits `prefetch` is
 * exempt, because its keys always count as in use and could never be replaced.
 * @throws KEYS_IN_USE
 */
export const assertAgreementAllowed = (world: NodeActorWorld, request: DeriveRequest): void => {
  if (!request.prefetch || !isInUse(world, request)) return;
  const message = `an application already has the keys for epoch ${request.epoch}; the next epoch will use the channel`;
  throw new IsochronError('KEYS_IN_USE', 409, message);
};

/** How long a request waits for a key agreement, which takes two round trips unless the device is down. */
const agreementWaitMs = 2_000;
const agreementPollMs = 10;
/** A device's epoch may begin this much earlier than the leader's. */
const epochStartToleranceMs = 500;

/** Checks whether this node is the leader and the device is about to run its first key agreement of the epoch. */
const isAgreementExpected = (world: NodeActorWorld, request: KeyRequest): boolean => {
  const { deviceMac, epoch } = request;
  const clusterClock = world.facts.get(clockFact);
  if (clusterClock?.head !== world.identity.name || !links.of(world).isMeasured(deviceMac, epoch)) return false;
  if (
    epoch < clusterClock.epoch ||
    keyValidityPeriod(world, epoch).validFromMs > clusterNow(world) + epochStartToleranceMs
  )
    return false;
  const epochKeys = keyring.of(world).keysForEpoch(epoch);
  const channel = epochKeys.findByDevice(deviceMac)?.channel ?? 'test';
  return channel === 'test' && !epochKeys.prefetchedMacs.has(deviceMac) && !isInUse(world, request);
};

/**
 * Delays an application's key request until the key agreement at the start of the epoch has finished. Otherwise, an
 * early request would always get the placeholder (`test`) keys, which include no radio measurement.
 */
export const awaitAgreement = async (world: NodeActorWorld, request: DeriveRequest): Promise<void> => {
  if (request.prefetch || hasMeasurement(request)) return;
  await pollUntil(world.clock, () => !isAgreementExpected(world, request), {
    intervalMs: agreementPollMs,
    timeoutMs: agreementWaitMs,
  });
};
