/**
 * Fetches a device's keys from other validators, and announces new keys to them. A device would derive different keys
 * with each validator, and normally has those of the leader (`head`). A request that is addressed to `any` validator
 * therefore gets the leader's keys, from a cache while the leader is unreachable. A validator falls back to its own
 * keys only if it has no usable ones from the leader.
 *
 * Every validator caches the keys that are in use, so that they outlive the validator that derived them. A pseudonym is
 * the device's identifier for one set of keys.
 */

import { askVerb } from '../../bus/askVerb.ts';
import type { BusRequest } from '../../bus/bus.ts';
import { AskTimeoutError } from '../../bus/errors.ts';
import { isRetryable } from '../../bus/hedgedRequests.ts';
import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { OpenedKeyReply } from '../../protocol/identity/keyTransport.ts';
import { type DeriveRequest, hasMeasurement, type KeyMaterialReply } from '../../protocol/identity/verbs.ts';
import { delay } from '../../timing/waiting.ts';
import { clockFact, membersFact } from '../facts.ts';
import { checkKeyReply, fetchKeysFromPeers, type KeyLookup, type KeyReplyWorld } from '../tokens/keys.ts';
import type { NodeActorWorld } from '../world.ts';
import { askForKeys } from './keyExchange.ts';
import { type KeyMaterial, keyring } from './keyring.ts';
import { replacesKeysInUse } from './keyUse.ts';
import { forwardKeyRequest, type KeyMethod } from './sharedFleet.ts';

interface FetchedKeys extends Pick<KeyMaterialReply, 'measurement'> {
  readonly keys: KeyMaterial;
}

/** Timeout for optional requests: announcements, and lookups for which this node has a fallback. */
export const optionalRequestTimeoutMs = 250;
/**
 * Timeouts of successive key requests to the leader. After the last one, a validator falls back to its own keys, which
 * differ from the leader's. The total is therefore long enough for a busy leader and a key agreement, but shorter than
 * the caller's default timeout.
 */
const leaderTimeoutsMs = [500, 1_000, 2_000];

/** Checks and caches the keys in a reply. */
export const cacheKeys = (world: KeyReplyWorld, reply: OpenedKeyReply): FetchedKeys => {
  const keys = checkKeyReply(world, reply);
  keyring.of(world).put(keys);
  return { keys, measurement: reply.measurement };
};

/**
 * Fetches a device's keys from the leader, or from a validator that knows the device if this one does not. Returns
 * undefined if this validator must reply itself.
 * @throws UnknownDeviceError, or the error with which the other validator rejects the request
 */
export const fetchCurrentKeys = async (
  world: NodeActorWorld,
  verb: KeyMethod,
  request: BusRequest<DeriveRequest>,
): Promise<FetchedKeys | undefined> => {
  const leaderKeys = request.any && (await askLeader(world, verb, request.payload));
  if (leaderKeys !== undefined) return leaderKeys;
  const reply = await forwardKeyRequest(world, verb, request);
  return reply && cacheKeys(world, reply);
};

/** Returns the leader's keys, from the cache if the leader is unavailable. */
const askLeader = async (
  world: NodeActorWorld,
  verb: KeyMethod,
  request: DeriveRequest,
): Promise<FetchedKeys | undefined> => {
  const { bus, facts, identity } = world;
  let cachedKeys: KeyMaterial | undefined;
  for (const timeoutMs of leaderTimeoutsMs) {
    const leader = facts.get(clockFact)?.head ?? identity.name;
    if (leader === identity.name) return undefined;
    const leaderMac = facts.get(membersFact)?.byName(leader)?.mac;
    cachedKeys = keyring.of(world).findReceivedKeys(request.epoch, request.deviceMac, leaderMac);
    const canUseCachedKeys = cachedKeys !== undefined && !hasMeasurement(request);
    try {
      const options = { timeoutMs: canUseCachedKeys ? optionalRequestTimeoutMs : timeoutMs };
      const reply = await askForKeys(world, request, (sent) => askVerb(bus, leader, verb, sent, options));
      return cacheKeys(world, reply);
    } catch (error) {
      // Rethrow errors that are not retryable, except `DEVICE_UNKNOWN`. The leader also returns that code if it
      // cannot reach the validator with which the device has just been enrolled.
      if (error instanceof IsochronError && !isRetryable(error) && error.code !== 'DEVICE_UNKNOWN') throw error;
      const leaderMayBeBusy = error instanceof AskTimeoutError && facts.get(clockFact)?.synchronized === true;
      if (canUseCachedKeys || !leaderMayBeBusy) break;
    }
  }
  return cachedKeys === undefined || replacesKeysInUse(request, cachedKeys) ? undefined : { keys: cachedKeys };
};

/**
 * Fetches keys that another validator derived. The leader is asked first, because it derived most of the keys that are
 * announced. Asking all validators would make the number of requests quadratic.
 */
export const fetchKeysByPseudonym = async (
  world: NodeActorWorld,
  lookup: KeyLookup,
): Promise<KeyMaterial | undefined> => {
  const leader = world.facts.get(clockFact)?.head;
  const leaderKeys = fetchKeysFromPeers(world, lookup, (name) => name === leader);
  const earlyReply = await Promise.race([
    leaderKeys,
    delay(world.clock, optionalRequestTimeoutMs).then(() => undefined),
  ]);
  // If the leader was slow or lacks the keys, ask the other validators, and finally wait for the leader's pending
  // reply.
  return earlyReply ?? (await fetchKeysFromPeers(world, lookup, (name) => name !== leader)) ?? leaderKeys;
};

/**
 * Announces keys to a validator by requesting them from it, whose cache miss then makes it fetch them. A validator that
 * misses this request fetches the keys when it first needs them, so a failure is ignored.
 */
const announceKeysTo = async (world: NodeActorWorld, validator: string, keys: KeyMaterial): Promise<void> => {
  const selector = { deviceMac: toHex(keys.deviceMac), epoch: keys.epoch, pseudonym: toHex(keys.pseudonym) };
  const options = { timeoutMs: optionalRequestTimeoutMs };
  await askVerb(world.bus, validator, 'keys.get', { ...selector, announce: true }, options).catch(() => undefined);
};

/** Announces a device's own keys to the validators that did not derive them. */
export const announceKeys = async (world: NodeActorWorld, keys: KeyMaterial): Promise<void> => {
  const peers = world.facts.get(membersFact)?.validators.filter(({ mac }) => !equalBytes(mac, keys.validatorMac)) ?? [];
  await Promise.all(peers.map(({ name }) => announceKeysTo(world, name, keys)));
};
