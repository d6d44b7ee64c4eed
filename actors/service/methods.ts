/**
 * Implements the local API through which applications ask their node for the time, keys and admission tokens
 * (docs/client.md). `createServiceMethods` lists the methods. Most of them forward the request to one of this node's
 * actors, or to a validator (a node that can lead the cluster) if this node cannot serve it.
 *
 * In every epoch, a numbered interval of cluster time, a device shares new keys with the leader. It also gets a new
 * pseudonym, which identifies those keys. An admission token (`mat`) is signed proof that a pseudonym is admitted.
 *
 * A device asks a validator for its current keys on every request, because the leader must know that they are in use,
 * and may have replaced them. Its cached keys are only a fallback.
 */

import { askVerb } from '../../bus/askVerb.ts';
import type { AskOptions } from '../../bus/bus.ts';
import { BadRequestError, UnknownVerbError } from '../../bus/errors.ts';
import { isRetryable } from '../../bus/hedgedRequests.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import type { RpcMethodSpec } from '../../protocol/declaration.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { computeTokenRequestProof } from '../../protocol/identity/featureKeys.ts';
import { type DeriveRequest, hasMeasurement, measurementField } from '../../protocol/identity/verbs.ts';
import { toServerUrls } from '../../protocol/membership/multiaddr.ts';
import type { ServiceKeys, ServiceMethodName, ServiceReply, ServiceRequest } from '../../protocol/service/methods.ts';
import { serviceTimeoutMs } from '../../protocol/service/methods.ts';
import { type GivenRequest, type Verb, type VerbReply, verbs } from '../../protocol/verbs.ts';
import type { FactReader } from '../../runtime/core/messaging/facts.ts';
import type { MemoStore } from '../../runtime/world/memory.ts';
import { clockFact, keyValidityPeriod, membersFact } from '../facts.ts';
import { askForKeys } from '../identity/keyExchange.ts';
import { type KeyMaterial, keyring } from '../identity/keyring.ts';
import { assertChannelAllowed } from '../identity/keyUse.ts';
import { parseChannelBits } from '../identity/validatorKeys.ts';
import { checkKeyReply, fetchKeysFromPeers, UnknownPseudonymError } from '../tokens/keys.ts';
import type { NodeWorld } from '../world.ts';

/** The parts of a node that its service uses. */
export interface ServedNode
  extends Pick<NodeWorld, 'bus' | 'clock' | 'config' | 'identity' | 'log' | 'metrics' | 'random' | 'store'> {
  readonly facts: FactReader;
  readonly memory: MemoStore;
  /** Sends a request to this node's own actors (`BusCore.askOwnNode`). */
  readonly askOwnNode: (verb: string, request: unknown, timeoutMs?: number) => Promise<unknown>;
}

/** `get_health` covers the whole cluster, so cluster/service/health.ts handles it. */
type ServiceMethods = {
  readonly [M in Exclude<ServiceMethodName, 'get_health'>]: (request: ServiceRequest<M>) => Promise<ServiceReply<M>>;
};

/** Sends an RPC request (`verb`) to this node's own actors if its role serves that method, or else to a validator. */
const askSelfOrValidator = async <V extends Verb>(
  node: ServedNode,
  verb: V,
  request: GivenRequest<V>,
  options?: AskOptions,
): Promise<VerbReply<V>> => {
  const { bus, identity, askOwnNode } = node;
  const { answeredBy, askedBy }: RpcMethodSpec = verbs[verb];
  if (!answeredBy.includes(identity.role)) {
    // This node cannot handle the method, so it asks a validator, unless its role is not permitted to.
    if (!askedBy.includes(identity.role)) {
      const message = `a ${identity.role} may not use ${verb}; send the request to a validator instead`;
      throw new IsochronError('ROLE_DENIED', 403, message, { details: { role: identity.role } });
    }
    return askVerb(bus, 'any', verb, request, options);
  }
  try {
    return await askVerb({ ask: () => askOwnNode(verb, request, serviceTimeoutMs) }, identity.name, verb, request);
  } catch (error) {
    if (!(error instanceof UnknownVerbError)) throw error;
    const message = `the actor that handles ${verb} is not running; try again in a moment`;
    throw new IsochronError('NOT_READY', 503, message, { details: { verb } });
  }
};

// ── Keys ────────────────────────────────────────────────────────────────────

/** Converts keys to the form that applications receive, with bytes in hex. */
const toServiceKeys = (node: ServedNode, material: KeyMaterial): ServiceKeys => {
  const { epoch, counter, deviceMac, validatorMac, nonce, pseudonym, digest, featureKey, sessionKey } = material;
  return {
    epoch,
    counter,
    deviceMac: toHex(deviceMac),
    validator: node.facts.get(membersFact)?.byMac(validatorMac)?.name ?? '',
    nonce: toHex(nonce),
    pseudonym: toHex(pseudonym),
    digest: toHex(digest),
    featureKey: toHex(featureKey),
    sessionKey: toHex(sessionKey),
    channel: material.channel,
    ...keyValidityPeriod(node, epoch),
  };
};

type KeyRequest = ServiceRequest<'get_key_material'> & Pick<DeriveRequest, 'features' | 'featureVector'>;

/** Key request timeout on a device that has cached keys to fall back on. It leaves time to skip one hung validator. */
const cacheFallbackTimeoutMs = 1_500;

/**
 * Returns this device's cached keys, preferably those that it shares with the leader. Returns undefined if there are
 * none, if this node is not a device, or if the request is for another device.
 */
const findCachedKeys = (node: ServedNode, { deviceMac, epoch, pseudonym }: KeyRequest): KeyMaterial | undefined => {
  const { facts, identity } = node;
  const mac = toHex(identity.mac);
  if (identity.role !== 'device' || (deviceMac ?? mac) !== mac) return undefined;
  const nodeKeyring = keyring.of(node);
  if (pseudonym !== undefined)
    return nodeKeyring.findInEpochs(epoch === undefined ? nodeKeyring.epochs() : [epoch], pseudonym);
  if (epoch === undefined) return undefined;
  const leaderName = facts.get(clockFact)?.head ?? '';
  const leader = facts.get(membersFact)?.byName(leaderName);
  return nodeKeyring.findReceivedKeys(epoch, mac, leader?.mac) ?? nodeKeyring.findReceivedKeys(epoch, mac);
};

/**
 * Checks whether a device may serve its cached keys after this error. That includes a rejected epoch, because with an
 * `epochTolerance` of 0, keys stay valid for one epoch longer than validators accept requests for them.
 */
const allowsCacheFallback = (error: unknown): boolean =>
  isRetryable(error) || (error instanceof IsochronError && error.code === 'EPOCH_NOT_TOLERATED');

/** Returns the keys for a request. A device falls back to its cached keys if no validator can reply. */
const fetchServiceKeys = async (
  node: ServedNode,
  verb: 'keys.get' | 'keys.derive',
  request: KeyRequest,
): Promise<ServiceKeys> => {
  // This throws for a malformed radio measurement, so that the request is rejected just as a validator would reject it.
  parseChannelBits(node, request);
  const cachedKeys = findCachedKeys(node, request);
  const fromCache = (keys: KeyMaterial): ServiceKeys => {
    assertChannelAllowed(node, keys);
    return { ...toServiceKeys(node, keys), ...measurementField(request, keys) };
  };
  // The keys of a pseudonym never change, so the cached copy can be served without asking a validator.
  if (cachedKeys !== undefined && request.pseudonym !== undefined) return fromCache(cachedKeys);
  try {
    const options = cachedKeys === undefined || hasMeasurement(request) ? {} : { timeoutMs: cacheFallbackTimeoutMs };
    const reply = await askForKeys(node, request, (sent) => askSelfOrValidator(node, verb, sent, options));
    const material = checkKeyReply(node, reply);
    if (node.identity.role === 'device') keyring.of(node).put(material);
    return { ...toServiceKeys(node, material), ...measurementField(request, reply) };
  } catch (error) {
    const latestCachedKeys = findCachedKeys(node, request);
    if (latestCachedKeys === undefined || !allowsCacheFallback(error)) throw error;
    return fromCache(latestCachedKeys);
  }
};

// ── Tokens ──────────────────────────────────────────────────────────────────

/**
 * Requests an admission token for a pseudonym. The caller must present the pseudonym's session key.
 * @throws UnknownPseudonymError, BadRequestError
 */
const issueToken = async (node: ServedNode, request: ServiceRequest<'issue_mat_token'>) => {
  const { pseudonym, epoch, sessionKey } = request;
  let material = await keyring.of(node).findOrRestore(node.clock, [epoch], pseudonym);
  // The copy from the validator that derived the keys may not have arrived yet.
  if (node.identity.role === 'validator')
    material ??= await fetchKeysFromPeers(node, { epoch, devicePseudonym: pseudonym });
  if (material === undefined) throw new UnknownPseudonymError(epoch);
  if (!equalBytes(material.sessionKey, fromHex(sessionKey)))
    throw new BadRequestError('sessionKey', 'expected the session key for this pseudonym');
  return askSelfOrValidator(node, 'mat.issue', {
    devicePseudonym: pseudonym,
    epoch,
    proof: toHex(computeTokenRequestProof(material.featureKey, epoch, material.pseudonym)),
    deviceMac: toHex(material.deviceMac),
  });
};

/**
 * Returns the addresses of the NATS servers, without a scheme such as `nats://`. The node tracks membership changes,
 * whereas an application's configuration files may be outdated.
 */
const currentServers = ({ bus, facts }: ServedNode): string[] => {
  const status = bus.status();
  const memberServers = facts.get(membersFact)?.all.flatMap(({ addresses }) => addresses.flatMap(toServerUrls)) ?? [];
  const connectedServers = status.type === 'connected' ? [status.server] : [];
  return [...new Set([...connectedServers, ...memberServers.map((url) => url.replace(/^\w+:\/\//, ''))])];
};

export const createServiceMethods = (node: ServedNode): ServiceMethods => ({
  get_current_epoch: () => askSelfOrValidator(node, 'epoch.get', {}),
  is_epoch_valid: (request) => askSelfOrValidator(node, 'epoch.valid', request),
  get_feature_config: () => askSelfOrValidator(node, 'config.get', {}),
  get_servers: async () => ({ servers: currentServers(node) }),
  get_key_material: (request) => fetchServiceKeys(node, 'keys.get', request),
  generate_or_get_key_material: (request) => fetchServiceKeys(node, 'keys.derive', request),
  issue_mat_token: (request) => issueToken(node, request),
  verify_mat_token: (request) => askSelfOrValidator(node, 'mat.verify', request),
  revoke_mat_token: (request) => askSelfOrValidator(node, 'mat.revoke', { ...request, by: 'service' }),
});
