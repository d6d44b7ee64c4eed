/**
 * A validator's handlers for the `keys.*` requests, with which nodes get a device's keys for an epoch and operators
 * enrol devices. Keys are persisted before they are sent, and are sealed for the request's one-time key.
 *
 * A pseudonym is a device's identifier for one set of keys. Channel bits come from a radio measurement and are mixed
 * into the keys, and the `test` channel means that there was no measurement. A request with `prefetch` comes from the
 * device's node rather than an application, so the keys do not count as in use and may still be replaced.
 */
import type { BusRequest } from '../../bus/bus.ts';
import type { keyRotationMachine } from '../../machines/keyRotation.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { MeasuredBits } from '../../protocol/identity/featureKeys.ts';
import type { DeriveRequest, GetRequest, KeyMaterialReply, KeyRequest } from '../../protocol/identity/verbs.ts';
import { measurementField, removedDeviceKey } from '../../protocol/identity/verbs.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { delay } from '../../timing/waiting.ts';
import type { AnswersOf } from '../answers.ts';
import { assertEpochTolerated, currentEpoch, keyValidityPeriod, membersFact, NotSynchronizedError } from '../facts.ts';
import { confirmAgreedBits, handleAgree } from '../radio/links.ts';
import { checkNonceReplay } from '../signedMessages.ts';
import type { NodeActorWorld } from '../world.ts';
import { findEnrolled, isRemoved } from './enrolled.ts';
import { toEnrolledDevice } from './fleet.ts';
import { type KeyRecipient, sealForRecipient } from './keyExchange.ts';
import { describeKeys, receiveKeyBatch, replicateKeys } from './keyReplication.ts';
import { type KeyMaterial, keyring } from './keyring.ts';
import { assertAgreementAllowed, assertChannelAllowed, awaitAgreement, needsNewKeys } from './keyUse.ts';
import { replaceEnrolments } from './lockOut.ts';
import { fetchCurrentKeys, fetchKeysByPseudonym } from './peerKeys.ts';
import { assertNoRemovedKeys } from './removedKeys.ts';
import { assertRemovalsAreShared, handleFleetComparison, type KeyMethod } from './sharedFleet.ts';
import {
  deriveAndReplaceKeys,
  isDerivedFrom,
  type KeySpec,
  parseChannelBits,
  prepareEnrolledKeys,
  provideEnrolledKeys,
} from './validatorKeys.ts';

/**
 * Authorises a request and returns the member that sent it.
 * @throws EpochNotToleratedError
 */
const authorize = (
  world: NodeActorWorld,
  ownEpoch: number | null,
  { from, payload }: BusRequest<GetRequest>,
): Member => {
  const { deviceMac, epoch } = payload;
  const member = world.facts.get(membersFact)?.byName(from);
  const isOwner = member?.role === 'device' && (deviceMac === undefined || toHex(member.mac) === deviceMac);
  if (member?.role !== 'validator' && !isOwner) throw accessDeniedError(from, deviceMac ?? 'any device');
  if (ownEpoch === null) throw new NotSynchronizedError();
  if (epoch !== undefined) assertEpochTolerated(world, epoch);
  return member;
};

/**
 * Authorises a key agreement. Only the device itself may agree on channel bits, because only it has measured the link.
 */
const authorizeDevice = (world: NodeActorWorld, ownEpoch: number | null, request: BusRequest<KeyRequest>): Member => {
  const member = authorize(world, ownEpoch, request);
  if (member.role !== 'device') throw accessDeniedError(request.from, request.payload.deviceMac);
  return member;
};

const accessDeniedError = (from: string, deviceMac: string): IsochronError =>
  new IsochronError('KEYS_DENIED', 403, `${from} is not allowed to access the keys of ${deviceMac}`, {
    details: { deviceMac },
  });

/** Rejects a reused nonce. One that went into existing keys is stored with them, and stays rejected after a restart. */
const checkNonce = (
  world: NodeActorWorld,
  { payload, verb }: BusRequest<Pick<DeriveRequest, 'deviceMac' | 'nonce'>>,
): void => {
  const { deviceMac, nonce } = payload;
  if (nonce === undefined) return;
  const nodeKeyring = keyring.of(world);
  const isStoredNonce = nodeKeyring.epochs().some((epoch) => {
    const existingKeys = nodeKeyring.findDerivedKeys(epoch, deviceMac);
    return existingKeys !== undefined && toHex(existingKeys.nonce) === nonce;
  });
  const rejection = checkNonceReplay(world, { topic: 'keys', from: deviceMac, nonce: fromHex(nonce) });
  if (!isStoredNonce && rejection === undefined) return;
  const details = { deviceMac };
  if (!isStoredNonce && rejection?.refused === 'too_many_nonces') {
    const message = 'too many nonces in one epoch; omit the nonce, or wait for the next epoch';
    throw new IsochronError('TOO_MANY_NONCES', 429, message, { details });
  }
  world.metrics.count('nonces_replayed_total', { verb });
  throw new IsochronError('NONCE_REPLAYED', 409, 'this nonce has already been used; send a new random one', {
    details,
  });
};

/**
 * Returns the caller's nonce if the derivation must use it. That nonce has crossed the network in the clear, so a
 * member gets a secret one instead. An enrolled device derives its own keys from the nonce that it chose.
 */
const callerNonce = (
  { facts }: NodeActorWorld,
  { deviceMac, nonce }: Pick<DeriveRequest, 'deviceMac' | 'nonce'>,
): Uint8Array | undefined => {
  const getsSecretNonce = facts.get(membersFact)?.byMac(deviceMac) !== undefined;
  return nonce === undefined || getsSecretNonce ? undefined : fromHex(nonce, 16, 'nonce');
};

const deriveKeysWithMetrics = (world: NodeActorWorld, spec: KeySpec): void => {
  deriveAndReplaceKeys(world, spec);
  world.metrics.count('keys_made_total');
};

/**
 * Persists new keys before they are sent, so that no derivation counter is reused. Keys that are already stored are
 * served without a write, even if the disk is full.
 */
const ensureStored = (world: NodeActorWorld, { deviceMac, epoch, validatorMac }: KeyMaterial): void => {
  const nodeKeyring = keyring.of(world);
  if (equalBytes(validatorMac, world.identity.mac) && !nodeKeyring.isStored(epoch, toHex(deviceMac)))
    nodeKeyring.save();
};

/** How long new keys wait for others, so that one write and one disk sync store them all (group commit). */
const groupCommitDelayMs = 5;

const isAwaitingCommit = (world: NodeActorWorld, { deviceMac, epoch }: KeyRequest): boolean => {
  const nodeKeyring = keyring.of(world);
  return nodeKeyring.findDerivedKeys(epoch, deviceMac) !== undefined && !nodeKeyring.isStored(epoch, deviceMac);
};

/** Returns the current keys that this validator has derived for a device, after making sure that they are stored. */
const requireOwnKeys = (world: NodeActorWorld, { deviceMac, epoch }: KeyRequest): KeyMaterial => {
  const keys = keyring.of(world).findDerivedKeys(epoch, deviceMac);
  if (keys === undefined) {
    const message = `${deviceMac} has no keys for epoch ${epoch}; create them with keys.derive`;
    throw new IsochronError('KEYS_NOT_FOUND', 404, message, { details: { epoch, deviceMac } });
  }
  ensureStored(world, keys);
  return keys;
};

/** Records that an application receives these keys, and copies them to the other validators the first time. */
const markInUseAndReplicate = async (world: NodeActorWorld, keys: KeyMaterial): Promise<void> => {
  assertChannelAllowed(world, keys);
  const epochKeys = keyring.of(world).keysForEpoch(keys.epoch);
  const mac = toHex(keys.deviceMac);
  if (epochKeys.isInUse(mac)) return;
  epochKeys.markInUse(mac);
  const replicated = replicateKeys(world, keys);
  // Keys from an application's own channel bits replace earlier keys, which the other validators may have cached.
  // Replicate them before replying, or those validators would serve the old keys if this one stalls.
  if (keys.channel === 'request') await replicated;
};

const deriveIfNeeded = (world: NodeActorWorld, request: BusRequest<DeriveRequest>, bits: MeasuredBits | undefined) => {
  const { deviceMac, epoch } = request.payload;
  prepareEnrolledKeys(world, request.payload);
  if (!needsNewKeys(world, request.payload)) return;
  if (!request.payload.prefetch && bits === undefined) assertChannelAllowed(world, { channel: 'test', epoch });
  checkNonce(world, request);
  deriveKeysWithMetrics(world, {
    epoch,
    mac: deviceMac,
    nonce: callerNonce(world, request.payload),
    features: bits && { ...bits, channel: 'request' },
  });
};

/** Replies with a device's current keys. Only `keys.derive` replaces keys, or creates those of a later epoch. */
const serveCurrentKeys = async (
  world: NodeActorWorld,
  verb: KeyMethod,
  request: BusRequest<DeriveRequest>,
  recipient: KeyRecipient,
): Promise<KeyMaterialReply> => {
  const { payload } = request;
  const bits = parseChannelBits(world, payload);
  const peerReply = await fetchCurrentKeys(world, verb, request);
  if (peerReply !== undefined) {
    const { keys, measurement } = peerReply;
    assertChannelAllowed(world, keys);
    return { ...buildKeyReply(world, keys, recipient), ...measurementField(payload, { ...keys, measurement }) };
  }
  await awaitAgreement(world, payload);
  // The host may have been suspended for several epochs while it was waiting.
  assertEpochTolerated(world, payload.epoch);
  if (verb === 'keys.derive') deriveIfNeeded(world, request, bits);
  else provideEnrolledKeys(world, payload);
  if (isAwaitingCommit(world, payload)) await delay(world.clock, groupCommitDelayMs);
  const keys = requireOwnKeys(world, payload);
  if (payload.prefetch) keyring.of(world).keysForEpoch(keys.epoch).prefetchedMacs.add(payload.deviceMac);
  else await markInUseAndReplicate(world, keys);
  const reply = buildKeyReply(world, keys, recipient);
  if (bits === undefined) return reply;
  return { ...reply, measurement: isDerivedFrom(world, keys, bits) ? 'used' : 'ignored' };
};

/** Returns the epochs whose keys are still retained, which can include an epoch whose tokens have already expired. */
const validKeyEpochs = (world: NodeActorWorld): readonly number[] => {
  const ownEpoch = currentEpoch(world);
  if (ownEpoch === undefined) throw new NotSynchronizedError();
  const oldestEpoch = ownEpoch - keyRetentionEpochs(world.config.parameters);
  return keyring
    .of(world)
    .epochs()
    .filter((epoch) => epoch >= oldestEpoch);
};

/** Replies with the keys of a pseudonym, whichever validator derived them. A device finds only its own keys. */
const serveKeysByPseudonym = async (
  world: NodeActorWorld,
  pseudonym: string,
  request: GetRequest,
  recipient: KeyRecipient,
): Promise<KeyMaterialReply> => {
  const { epoch, own: isLocalOnly } = request;
  const { member } = recipient;
  const deviceMac = member.role === 'device' ? toHex(member.mac) : request.deviceMac;
  const epochs = epoch === undefined ? validKeyEpochs(world) : [epoch];
  const localKeys = await keyring.of(world).findOrRestore(world.clock, epochs, pseudonym, deviceMac);
  if (localKeys !== undefined) ensureStored(world, localKeys);
  // Validators set `own` in their requests to each other, so that a request is forwarded at most once.
  const mustFetch = localKeys === undefined && !isLocalOnly;
  const keys = mustFetch
    ? await fetchKeysByPseudonym(world, { epoch, deviceMac, devicePseudonym: pseudonym })
    : localKeys;
  if (keys === undefined || (deviceMac !== undefined && toHex(keys.deviceMac) !== deviceMac)) {
    const message = `no reachable validator has valid keys with the pseudonym ${pseudonym}`;
    const details = { pseudonym, ...(epoch !== undefined && { epoch }), ...(deviceMac !== undefined && { deviceMac }) };
    throw new IsochronError('KEYS_NOT_FOUND', 404, message, { details });
  }
  assertChannelAllowed(world, keys);
  return buildKeyReply(world, keys, recipient);
};

/** Returns the handlers. In them, `context.epoch` is this validator's epoch, or null while it is not synchronised. */
export const keyHandlers = (world: NodeActorWorld): AnswersOf<typeof keyRotationMachine> => ({
  'keys.enrol': async (_, request) => {
    const { devices } = request.payload;
    audit(world.log, request, { devices: devices.length });
    assertNoRemovedKeys(world, devices);
    await assertRemovalsAreShared(world, devices);
    const removedMacs = devices.flatMap(({ deviceMac, kexKey }) => (kexKey === removedDeviceKey ? [deviceMac] : []));
    const unknown = removedMacs.filter((mac) => {
      const device = findEnrolled(world, mac);
      return device === undefined || isRemoved(device);
    });
    replaceEnrolments(
      world,
      devices.map((device) => toEnrolledDevice(world, device)),
    );
    return { enrolled: devices.length, ...(removedMacs.length > 0 && { unknown }) };
  },

  'keys.enrolled': (_, { payload }) => handleFleetComparison(world, payload),

  'keys.replicate': (_, { from, payload }) => {
    const sender = world.facts.get(membersFact)?.byName(from);
    if (sender?.role !== 'validator') throw accessDeniedError(from, 'any device');
    return receiveKeyBatch(world, sender, payload);
  },

  'keys.get': ({ context }, request) => {
    const { announce, pseudonym, replyKey, ...selector } = request.payload;
    const recipient = { member: authorize(world, context.epoch, request), replyKey: announce ? undefined : replyKey };
    if (pseudonym !== undefined) return serveKeysByPseudonym(world, pseudonym, selector, recipient);
    // Without a pseudonym, the schema requires the device and the epoch.
    return serveCurrentKeys(world, 'keys.get', { ...request, payload: selector as KeyRequest }, recipient);
  },

  'keys.derive': ({ context }, request) => {
    const recipient = { member: authorize(world, context.epoch, request), replyKey: request.payload.replyKey };
    return serveCurrentKeys(world, 'keys.derive', request, recipient);
  },

  /** The first request of a key agreement on channel bits. */
  'keys.agree': ({ context }, request) => {
    authorizeDevice(world, context.epoch, request);
    checkNonce(world, request);
    assertAgreementAllowed(world, request.payload);
    return handleAgree(world, request.payload);
  },

  /** The second request of a key agreement, which derives new keys from the agreed bits. */
  'keys.confirm': ({ context }, request) => {
    const recipient = { member: authorizeDevice(world, context.epoch, request), replyKey: request.payload.replyKey };
    const { epoch, deviceMac } = request.payload;
    assertAgreementAllowed(world, request.payload);
    const { bits, entropy } = confirmAgreedBits(world, request.payload);
    deriveKeysWithMetrics(world, {
      epoch,
      mac: deviceMac,
      nonce: callerNonce(world, request.payload),
      features: { ...bits, channel: 'sampler' },
    });
    // A device that omits `prefetch` uses the keys at once.
    if (!request.payload.prefetch) keyring.of(world).keysForEpoch(epoch).markInUse(deviceMac);
    world.metrics.count('keys_agreed_total');
    const reply = buildKeyReply(world, requireOwnKeys(world, { epoch, deviceMac }), recipient);
    world.self.send({ type: 'device.agreed', epoch, entropy });
    return reply;
  },
});

const buildKeyReply = (world: NodeActorWorld, keys: KeyMaterial, recipient: KeyRecipient): KeyMaterialReply => {
  const description = describeKeys(world, keys);
  return {
    ...description,
    ...keyValidityPeriod(world, keys.epoch),
    ...sealForRecipient(world, recipient, keys, description),
  };
};
