/**
 * Obtains a device's keys for an epoch, on the device. Its home validator (the leader) derives the keys from a secret
 * nonce and the link secret, a long-term secret of the two. It sends the keys and the nonce in sealed form, and the
 * device derives the same keys and compares them. If both have measured their radio channel, they first agree on
 * channel bits from that measurement, which also go into the keys (docs/hardware.md). A pseudonym is the device's
 * identifier for one set of keys.
 *
 * A device has different keys, and a different pseudonym, with each validator. Cluster-wide keys would need a secret
 * that all validators share, so one stolen validator would compromise every link. As it is, a stolen validator exposes
 * only its own links and the keys that others have sent it. Trade-off: devices derive new keys whenever the leader
 * changes.
 *
 * A device announces its new keys to all validators. Applications keep using their existing keys after the leader
 * fails, so the other validators must already have those keys to verify the device's proofs. The device names its
 * pseudonym to each validator, and a validator that lacks them fetches them, encrypted, from the leader.
 * Trade-off: two small requests per device, epoch and additional validator.
 */

import { askVerb } from '../../bus/askVerb.ts';
import { isRetryable } from '../../bus/hedgedRequests.ts';
import type { DerivationInput, DerivedKeys, KeysInput } from '../../machines/keyRotation.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError, ignoreIsochronError } from '../../protocol/errors.ts';
import { deriveFeatureKeys, type MeasuredBits } from '../../protocol/identity/featureKeys.ts';
import type { OpenedKeyReply } from '../../protocol/identity/keyTransport.ts';
import type { Member } from '../../protocol/membership/types.ts';
import {
  type AgreementParty,
  agreementToJson,
  createSketchMessage,
  createSubcarrierOffer,
  measuredVector,
  replyFromJson,
} from '../../protocol/radio/agreement.ts';
import { type AgreementEntropy, summariseEntropy } from '../../protocol/radio/entropy.ts';
import { AgreementError } from '../../protocol/radio/quantise.ts';
import { configVersionAt } from '../../protocol/time/featureConfig.ts';
import { configFact, membersFact } from '../facts.ts';
import { type ChannelName, links, testChannel } from '../radio/links.ts';
import { NotConfiguredError } from '../time/featureConfig.ts';
import type { NodeActorWorld } from '../world.ts';
import { linkSecret } from './fleet.ts';
import { askForKeys } from './keyExchange.ts';
import { announceKeys, cacheKeys } from './peerKeys.ts';

const nonceBytes = 16;

/** A device and its validator derived different keys. Either one is an impostor, or their radio measurements differ. */
class KeysDifferError extends IsochronError {
  constructor(validator: string, field: string) {
    super('KEYS_DIFFER', 409, `${validator} and this device derived different keys (${field} differs)`, {
      details: { validator, field },
    });
  }
}

const requireHomeValidator = ({ facts }: NodeActorWorld, homeValidator: string | null): Member => {
  const validator = homeValidator === null ? undefined : facts.get(membersFact)?.byName(homeValidator);
  if (validator === undefined)
    throw new IsochronError(
      'NO_HOME',
      503,
      'cannot derive keys because the cluster has no leader; retry after the next election',
    );
  return validator;
};

/**
 * Derives the same keys as the home validator and compares them, if this node has the channel bits. It lacks them if an
 * application supplied them, or if the keys come from an earlier agreement.
 * @throws KeysDifferError
 */
const verifyKeys = (
  world: NodeActorWorld,
  homeValidator: Member,
  reply: OpenedKeyReply,
  agreedBits?: MeasuredBits,
): void => {
  if (reply.validator !== homeValidator.name) throw new KeysDifferError(homeValidator.name, 'reply');
  const context = {
    domain: world.identity.cluster,
    epoch: reply.epoch,
    nonce: reply.secrets.nonce,
    counter: reply.counter,
    deviceMac: world.identity.mac,
    validatorMac: homeValidator.mac,
    planDigest: fromHex(reply.planDigest),
  };
  const channelBits = agreedBits ?? (reply.channel === testChannel.name ? testChannel.bitsFor(context) : undefined);
  if (channelBits === undefined) return;
  const { deriveKeys = deriveFeatureKeys } = world;
  const keys = deriveKeys(linkSecret(world, homeValidator), channelBits, context);
  if (toHex(keys.digest) !== reply.digest) throw new KeysDifferError(homeValidator.name, 'digest');
  const validatorKeys = reply.secrets;
  if (!equalBytes(validatorKeys.featureKey, keys.featureKey) || !equalBytes(validatorKeys.sessionKey, keys.sessionKey))
    throw new KeysDifferError(homeValidator.name, 'sealed');
};

/**
 * Verifies, caches and announces the keys in a reply. If this node lacks the channel bits to verify them, it adopts
 * them anyway, because applications may already be using them.
 */
const adoptKeys = (
  world: NodeActorWorld,
  homeValidator: Member,
  reply: OpenedKeyReply,
  agreedBits?: MeasuredBits,
): void => {
  verifyKeys(world, homeValidator, reply, agreedBits);
  void announceKeys(world, cacheKeys(world, reply).keys);
};

/** Derives this device's keys for an epoch with the home validator, and returns the source of their channel bits. */
export const deriveDeviceKeys = async (
  world: NodeActorWorld,
  { epoch, home: homeValidator }: KeysInput,
  signal: AbortSignal,
): Promise<ChannelName> => {
  const validator = requireHomeValidator(world, homeValidator);
  const { bus, config, identity } = world;
  const request = { deviceMac: toHex(identity.mac), epoch, prefetch: true } as const;
  const options = { timeoutMs: config.parameters.answerTimeoutMs, signal };
  const reply = await askForKeys(world, request, (sent) => askVerb(bus, validator.name, 'keys.derive', sent, options));
  adoptKeys(world, validator, reply);
  return reply.channel;
};

/**
 * Derives this device's keys with the home validator. If that validator cannot serve the device, any other one does,
 * because every validator accepts keys by their pseudonym.
 * @throws the home validator's error if no validator provides keys
 */
export const obtainDeviceKeys = async (
  world: NodeActorWorld,
  { epoch, home, maySubstitute }: DerivationInput,
  signal: AbortSignal,
): Promise<DerivedKeys> => {
  try {
    return { devices: 1, isAgreed: (await deriveDeviceKeys(world, { epoch, home }, signal)) === 'sampler' };
  } catch (error) {
    const validators = maySubstitute && isRetryable(error) ? (world.facts.get(membersFact)?.validators ?? []) : [];
    for (const { name } of validators.filter((validator) => validator.name !== home)) {
      const channel = await deriveDeviceKeys(world, { epoch, home: name }, signal).catch(ignoreIsochronError);
      if (channel !== undefined) return { devices: 1, substitute: name };
    }
    throw error;
  }
};

/**
 * Returns this device's input to a key agreement.
 * @throws NotConfiguredError, AgreementError
 */
const buildAgreementInput = (
  world: NodeActorWorld,
  homeValidator: Member,
  epoch: number,
): AgreementParty & { readonly planDigest: Uint8Array } => {
  const config = world.facts.get(configFact);
  if (config === undefined || config === null) throw new NotConfiguredError();
  // Do not start if the leader is about to rotate the configuration. A rotation during the agreement would make it fail
  // and use up its measurement windows.
  if (config.version < configVersionAt(epoch, world.config.parameters)) throw new AgreementError('CONFIG_DIFFERS');
  const { identity, random } = world;
  const agreementParams = {
    domain: identity.cluster,
    epoch,
    nonce: random.bytes(nonceBytes),
    deviceMac: identity.mac,
    validatorMac: homeValidator.mac,
    planDigest: config.digest,
  };
  const unusedWindows = links.of(world).historyFor(homeValidator.mac).unusedWindows(epoch);
  return {
    terms: agreementParams,
    config,
    windows: unusedWindows,
    linkSecret: linkSecret(world, homeValidator),
    planDigest: config.digest,
  };
};

/**
 * Runs the two requests of a key agreement. `keys.agree` settles which measurement windows and subcarriers both ends
 * use. `keys.confirm` sends the error-correction data (`sketch`) with which the validator reconstructs the same bits.
 */
const runAgreement = async (
  world: NodeActorWorld,
  homeValidator: Member,
  input: KeysInput,
  signal: AbortSignal,
): Promise<AgreementEntropy> => {
  const radioLinks = links.of(world);
  const agreementInput = buildAgreementInput(world, homeValidator, input.epoch);
  const { nonce, deviceMac, planDigest } = agreementInput.terms;
  const terms = {
    deviceMac: toHex(deviceMac),
    epoch: input.epoch,
    nonce: toHex(nonce),
    planDigest: toHex(planDigest),
    prefetch: true,
  } as const;
  const options = { timeoutMs: world.config.parameters.answerTimeoutMs, signal };

  const offer = createSubcarrierOffer(agreementInput);
  const request = { ...terms, ...agreementToJson(offer) };
  const answer = replyFromJson(await askVerb(world.bus, homeValidator.name, 'keys.agree', request, options));
  const { sketch, bits } = createSketchMessage(agreementInput, offer, answer, (length) => world.random.bytes(length));
  const estimate = radioLinks.historyFor(homeValidator.mac).requireMinEntropy(agreementInput.config, answer.usable);

  radioLinks.historyFor(homeValidator.mac).markUsed(answer.windows);
  try {
    const { name } = homeValidator;
    const confirmation = await askForKeys(world, { ...terms, ...agreementToJson(sketch) }, (sent) =>
      askVerb(world.bus, name, 'keys.confirm', sent, options),
    );
    adoptKeys(world, homeValidator, confirmation, { ...bits, vector: measuredVector(agreementInput, answer) });
    return summariseEntropy(estimate, answer.windows.length, bits.count);
  } catch (error) {
    // The home validator may have replaced the keys even though its reply was lost, so fetch its current keys.
    if (!signal.aborted) await deriveDeviceKeys(world, input, signal);
    throw error;
  }
};

/**
 * Derives new keys for an epoch that also depend on the measured channel to the home validator.
 * @throws AgreementError from either end if the channel is not good enough. The existing keys stay valid.
 */
export const agreeDeviceKeys = async (
  world: NodeActorWorld,
  input: KeysInput,
  signal: AbortSignal,
): Promise<AgreementEntropy> => {
  const homeValidator = requireHomeValidator(world, input.home);
  try {
    return await runAgreement(world, homeValidator, input, signal);
  } catch (error) {
    if (error instanceof IsochronError && links.of(world).historyFor(homeValidator.mac).isCausedByBandwidth(error.code))
      throw new AgreementError('TOO_LITTLE_BANDWIDTH', { symptom: error.code });
    throw error;
  }
};
