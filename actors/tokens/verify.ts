/** Verifies admission tokens (`mat`) against the validators' public signing (group) keys, the epoch and revocations. */

import { askVerb } from '../../bus/askVerb.ts';
import type { BusRequest } from '../../bus/bus.ts';
import { decodeToken, type MatReason, validateToken } from '../../protocol/tokens/mats.ts';
import type { VerbRequest } from '../../protocol/verbs.ts';
import { acceptedEpochs, clusterNow, currentEpoch, membersFact, revocationsStaleFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { acceptedGroupKeys, peerVerificationEndEpoch } from './groupKeys.ts';
import { revocations } from './revocations.ts';
import { tokenRules } from './tokenRules.ts';

type VerifyWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'identity' | 'memory' | 'store'>;

/** Returns `ok` if a token is valid, or else the reason. `stale_view` means that this node's data may be outdated. */
export const verifyToken = (world: VerifyWorld, token: Uint8Array): MatReason => {
  const members = world.facts.get(membersFact);
  if (!members) return 'stale_view';
  const { keys, threshold } = acceptedGroupKeys(world);
  return validateToken(decodeToken(token), {
    clusterId: world.identity.cluster,
    genesisMs: world.config.genesisMs,
    members,
    groupKeys: keys,
    threshold,
    nowMs: clusterNow(world),
    toleratedEpochs: acceptedEpochs(world),
    region: tokenRules(world).matRegion,
    isRevoked: (mat) => revocations.of(world).inMemory.covers(mat),
    isStale: world.facts.get(revocationsStaleFact) ?? true,
  });
};

/** Asks the other validators to verify a token. It does so only while this node may lack the previous group key. */
const isAcceptedByPeers = async (world: NodeActorWorld, { from, payload }: BusRequest<VerbRequest<'mat.verify'>>) => {
  const { bus, config, facts, identity } = world;
  const members = facts.get(membersFact);
  // Never forward a request from another validator, because that request has already been forwarded once.
  if ((currentEpoch(world) ?? 0) > peerVerificationEndEpoch.of(world) || members?.byName(from)?.role === 'validator')
    return false;
  const peers = members?.validators.filter(({ name }) => name !== identity.name) ?? [];
  const requests = peers.map(async ({ name }) => {
    const options = { timeoutMs: config.parameters.answerTimeoutMs };
    const reply = await askVerb(bus, name, 'mat.verify', { ...payload, forwarded: true }, options);
    // A peer that has missed a revocation, or whose release does not enforce it, may still accept a revoked key.
    const isInformed = (reply.revocationVersion ?? 0) >= (members?.revocationVersion ?? 0);
    return (reply.valid && isInformed) || Promise.reject(new Error('not valid'));
  });
  // `Promise.any` rejects if no reachable validator accepts the token.
  return Promise.any(requests).catch(() => false);
};

/** Verifies a token, and consults the other validators if this one may lack the key that signed it. */
export const verifyWithPeers = async (
  world: NodeActorWorld,
  token: Uint8Array,
  request: BusRequest<VerbRequest<'mat.verify'>>,
): Promise<MatReason> => {
  const localResult = verifyToken(world, token);
  if (localResult !== 'bad_signature' || !(await isAcceptedByPeers(world, request))) return localResult;
  // Check the local revocations too, because the validator that accepted the token may not have received them yet.
  const mat = decodeToken(token);
  return mat !== undefined && revocations.of(world).inMemory.covers(mat) ? 'revoked' : 'ok';
};
