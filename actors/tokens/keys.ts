/**
 * Verifies that a device that requests an admission token holds the keys of its pseudonym, which is its identifier for
 * one set of keys. Keys that are unknown here are fetched from other validators, and checked against the revocations.
 */

import { askVerb } from '../../bus/askVerb.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { computeTokenRequestProof, pseudonymOf } from '../../protocol/identity/featureKeys.ts';
import type { KeySecrets, OpenedKeyReply } from '../../protocol/identity/keyTransport.ts';
import { type KeyDescription, removedDeviceKey } from '../../protocol/identity/verbs.ts';
import { readMac } from '../../protocol/mac.ts';
import { banId } from '../../protocol/tokens/mats.ts';
import { delay } from '../../timing/waiting.ts';
import { membersFact, requireCurrentEpoch } from '../facts.ts';
import { findDeviceKey } from '../identity/fleet.ts';
import { askForKeys, type KeyExchangeWorld } from '../identity/keyExchange.ts';
import { type KeyMaterial, keyring } from '../identity/keyring.ts';
import { assertChannelAllowed } from '../identity/keyUse.ts';
import { persistKeys, provideEnrolledKeys } from '../identity/validatorKeys.ts';
import type { NodeActorWorld } from '../world.ts';
import { revocations } from './revocations.ts';

/** No validator has keys for this pseudonym and epoch. */
export class UnknownPseudonymError extends IsochronError {
  constructor(epoch: number) {
    super('UNKNOWN_PSEUDONYM', 404, `this pseudonym has no keys for epoch ${epoch}`, { details: { epoch } });
  }
}

export interface KeyLookup {
  /** Default: any accepted epoch. */
  readonly epoch?: number | undefined;
  /** The pseudonym in hex. */
  readonly devicePseudonym: string;
  /** The device's MAC in hex. */
  readonly deviceMac?: string | undefined;
}

export interface KeyClaim extends KeyLookup {
  readonly epoch: number;
  readonly proof: string;
}

/** Resolves a member's name or a MAC to a MAC in hex. */
export const resolveDeviceMac = ({ facts }: NodeActorWorld, device: string): string | undefined => {
  const member = facts.get(membersFact)?.byName(device);
  return member === undefined ? readMac(device) : toHex(member.mac);
};

/**
 * Returns the pseudonym that a device uses with this validator in an epoch.
 * @param device the name of a member, or a MAC in hex
 * @throws KEYS_NOT_FOUND
 */
export const requireDevicePseudonym = (world: NodeActorWorld, device: string, epoch: number): string => {
  const mac = resolveDeviceMac(world, device);
  const nodeKeyring = keyring.of(world);
  if (mac !== undefined) provideEnrolledKeys(world, { deviceMac: mac, epoch });
  persistKeys(world);
  const keys =
    mac === undefined
      ? undefined
      : (nodeKeyring.findDerivedKeys(epoch, mac) ?? nodeKeyring.findReceivedKeys(epoch, mac));
  if (keys !== undefined) return toHex(keys.pseudonym);
  const message = `${device} has no keys for epoch ${epoch}, so it has no pseudonym; check that it is running and synchronized`;
  throw new IsochronError('KEYS_NOT_FOUND', 404, message, { details: { epoch, device } });
};

/** A device has no keys for a moment after an epoch begins. The wait fits into a client's usual timeout. */
const newKeysTimeoutMs = 1_500;
const newKeysPollMs = 50;

/** Returns a device's pseudonym in the current epoch. @throws NotSynchronizedError, KEYS_NOT_FOUND */
export const findCurrentPseudonym = async (world: NodeActorWorld, device: string) => {
  const deadlineMs = world.clock.elapsed() + newKeysTimeoutMs;
  for (;;) {
    const epoch = requireCurrentEpoch(world);
    try {
      return { devicePseudonym: requireDevicePseudonym(world, device, epoch), epoch };
    } catch (error) {
      const hasNoKeys = error instanceof IsochronError && error.code === 'KEYS_NOT_FOUND';
      if (!hasNoKeys || world.clock.elapsed() >= deadlineMs) throw error;
    }
    await delay(world.clock, newKeysPollMs);
  }
};

/**
 * Checks that the proof in a token request was computed from the pseudonym's keys.
 * @throws UnknownPseudonymError, BAD_PROOF, MEASUREMENT_REQUIRED
 */
export const checkProof = async (world: NodeActorWorld, claim: KeyClaim): Promise<void> => {
  const { epoch, devicePseudonym, proof } = claim;
  const localKeys = await keyring.of(world).findOrRestore(world.clock, [epoch], devicePseudonym, claim.deviceMac);
  const material = localKeys ?? (await fetchKeysFromPeers(world, claim));
  if (material === undefined) throw new UnknownPseudonymError(epoch);
  const expectedProof = computeTokenRequestProof(material.featureKey, epoch, material.pseudonym);
  if (!equalBytes(expectedProof, fromHex(proof)))
    throw new IsochronError('BAD_PROOF', 403, "the proof does not match this pseudonym's keys");
  assertChannelAllowed(world, material);
};

/** Minimum timeout for a request to another validator, so that a busy one is not mistaken for one that is down. */
const peerTimeoutMinMs = 2_000;

export const peerTimeoutMs = ({ config }: Pick<NodeActorWorld, 'config'>): number =>
  Math.max(peerTimeoutMinMs, config.parameters.answerTimeoutMs);

/** Fetches keys from the first validator that has them, and caches them. */
export const fetchKeysFromPeers = async (
  world: KeyExchangeWorld & KeyReplyWorld & { readonly bus: Pick<NodeActorWorld['bus'], 'ask'> },
  claim: KeyLookup,
  shouldAsk: (validator: string) => boolean = () => true,
): Promise<KeyMaterial | undefined> => {
  const { bus, facts, identity } = world;
  const { deviceMac, devicePseudonym, epoch } = claim;
  const peers =
    facts.get(membersFact)?.validators.filter(({ name }) => name !== identity.name && shouldAsk(name)) ?? [];
  const requests = peers.map(async ({ name }) => {
    // `own` tells the peer to reply from its own keys, without forwarding the request.
    const request = { deviceMac, epoch, pseudonym: devicePseudonym, own: true } as const;
    const options = { timeoutMs: peerTimeoutMs(world) };
    const reply = await askForKeys(world, request, (sent) => askVerb(bus, name, 'keys.get', sent, options));
    return checkKeyReply(world, reply);
  });
  // One reply is enough. Validators that lack the keys or do not reply are ignored.
  const fetchedKeys = await Promise.any(requests).catch(() => undefined);
  if (fetchedKeys !== undefined) keyring.of(world).put(fetchedKeys);
  return fetchedKeys;
};

export type KeyReplyWorld = Pick<NodeActorWorld, 'config' | 'facts' | 'identity' | 'memory' | 'random' | 'store'>;

/**
 * Rejects keys that may belong to a revoked member, from a validator that has not learned of the revocation yet. The
 * error is retryable, because that validator soon catches up, and another one may already have.
 * @throws KEYS_OUTDATED
 */
const assertNotRevoked = (world: KeyReplyWorld, reply: KeyDescription): void => {
  const { deviceKey, deviceMac, pseudonym, revocationVersion } = reply;
  const knownKey = findDeviceKey(world, deviceMac) ?? deviceKey;
  const isCurrent =
    revocationVersion >= (world.facts.get(membersFact)?.revocationVersion ?? 0) &&
    knownKey !== removedDeviceKey &&
    knownKey === (deviceKey ?? knownKey) &&
    !revocations.of(world).inMemory.has(banId(fromHex(pseudonym)));
  if (isCurrent) return;
  const message = `the keys of ${deviceMac} were rejected, because their sender and this node know different revocations; retry in a moment`;
  throw new IsochronError('KEYS_OUTDATED', 503, message, { details: { deviceMac } });
};

/**
 * Checks the keys in a reply.
 * @throws the errors of `checkReceivedKeys`
 */
export const checkKeyReply = (world: KeyReplyWorld, reply: OpenedKeyReply): KeyMaterial =>
  checkReceivedKeys(world, reply, reply.secrets);

/**
 * Checks keys against their description and the known revocations. Every key that a node receives passes through here.
 * @throws KEYS_OUTDATED, or UnknownPseudonymError if they belong to another pseudonym
 */
export const checkReceivedKeys = (world: KeyReplyWorld, reply: KeyDescription, keys: KeySecrets): KeyMaterial => {
  const validator = world.facts.get(membersFact)?.byName(reply.validator);
  if (validator === undefined) throw new UnknownPseudonymError(reply.epoch);
  assertNotRevoked(world, reply);
  const pseudonym = pseudonymOf(keys.featureKey, reply.epoch, reply.counter);
  if (!equalBytes(pseudonym, fromHex(reply.pseudonym))) throw new UnknownPseudonymError(reply.epoch);
  return {
    ...keys,
    pseudonym,
    epoch: reply.epoch,
    counter: reply.counter,
    digest: fromHex(reply.digest),
    deviceMac: fromHex(reply.deviceMac),
    validatorMac: validator.mac,
    channel: reply.channel,
    planDigest: fromHex(reply.planDigest),
  };
};
