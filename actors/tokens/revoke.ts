/**
 * Revokes an admission token (`mat`), or all tokens of a device or of one pseudonym, which is a device's identifier for
 * one epoch. It finds the affected tokens, and stores and broadcasts their revocations, as the effects of
 * `machines/revocation.ts`.
 *
 * The record of a token is lost if its issuer stops or restarts. Revoking a device therefore also adds a cutoff for
 * each of its pseudonyms: an entry that revokes every token issued to that pseudonym so far, including those that no
 * validator can list. The pseudonyms survive, because keys are stored and copied to all validators. An unreachable
 * validator may still have handed out keys that no other has received, so the statechart then reports the result as
 * incomplete.
 *
 * `gossip` receives the requests, because an operator who has stopped `mat` must still be able to revoke tokens.
 */

import type { BusRequest } from '../../bus/bus.ts';
import { type MatEvent, zeroTokenCounts } from '../../machines/mat.ts';
import { type RevocationInput, type RevocationOutcome, revocationMachine } from '../../machines/revocation.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { cutoffId, hasClusterPrefix, revocationsMax } from '../../protocol/tokens/mats.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { brandPlaceholder } from '../../runtime/core/definition/placeholder.ts';
import { createActor, fromPromise } from '../../runtime/core/machine/xstate.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { clusterNow, currentEpoch, NotSynchronizedError } from '../facts.ts';
import { keyring } from '../identity/keyring.ts';
import type { NodeActorWorld } from '../world.ts';
import { deviceName, isKnownValidToken, pollValidators, validTokensOf } from './issuedTokens.ts';
import { resolveDeviceMac } from './keys.ts';
import { announceRevocations, publishRevokedTokens } from './revocationMessages.ts';
import { revocations } from './revocations.ts';

/** Checks whether any validator knows a valid token with this ID. */
const isValidToken = async (world: NodeActorWorld, matId: string): Promise<boolean> => {
  const cluster = { clusterId: world.identity.cluster, genesisMs: world.config.genesisMs };
  if (!hasClusterPrefix(cluster, fromHex(matId))) return false;
  const isKnown = () => isKnownValidToken(world, matId);
  if (isKnown()) return true;
  await pollValidators(world);
  return isKnown();
};

interface RevocationRequest {
  /** The token ID, device or pseudonym that the caller specified. */
  readonly subject: string;
  readonly matIds: readonly string[];
  /** IDs of the revocation entries that each cover all tokens issued to one pseudonym so far. */
  readonly cutoffIds: readonly string[];
  readonly coverage: Pick<RevocationInput, 'scope' | 'unreachable'>;
}

const countUnrevoked = (world: NodeActorWorld, ids: readonly string[]): number =>
  ids.filter((id) => !revocations.of(world).inMemory.has(id)).length;

/** Runs the statechart of one revocation until it reaches a final state. */
const runRevocation = (world: NodeActorWorld, revocation: RevocationRequest): Promise<RevocationOutcome> => {
  const input = {
    ...revocation.coverage,
    newEntries: countUnrevoked(world, [...revocation.matIds, ...revocation.cutoffIds]),
    // The result is clamped, because revocations received by gossip can take the list beyond its limit.
    freeEntries: Math.max(0, revocationsMax - revocations.of(world).inMemory.size),
  };
  const storeRevocation = fromPromise<null, undefined>(async () => {
    storeAndBroadcast(world, revocation);
    return null;
  });
  const actors = { storeRevocation: brandPlaceholder('task', storeRevocation) };
  const run = createActor(revocationMachine.provide({ actors }), { input });
  return new Promise((resolve, reject) => {
    run.subscribe({ complete: () => resolve(run.getSnapshot().context.outcome), error: reject });
    run.start();
  });
};

/**
 * Carries out a revocation, and returns whether any of its tokens was not already revoked.
 * @throws NotSynchronizedError, REVOCATIONS_FULL, StoreError, or REVOCATION_INCOMPLETE after revoking what is known
 */
const submitRevocation = async (world: NodeActorWorld, revocation: RevocationRequest): Promise<boolean> => {
  const { matIds, subject } = revocation;
  const hasUnrevokedTokens = countUnrevoked(world, matIds) > 0;
  const outcome = await runRevocation(world, revocation);
  if (outcome.type === 'complete') return hasUnrevokedTokens;
  if (outcome.type === 'refused') {
    const message = `the limit of ${revocationsMax} revocations has been reached; retry after older revocations expire, which they do only once the ledger has recorded them`;
    throw new IsochronError('REVOCATIONS_FULL', 507, message, { details: { limit: revocationsMax } });
  }
  const { validators } = outcome;
  const message = `the known tokens of ${subject} are revoked, but others may still be valid, because ${validators.join(', ')} did not reply; repeat the command later, or wait ${world.config.parameters.matTtlMs / 1_000} s for them to expire`;
  throw new IsochronError('REVOCATION_INCOMPLETE', 409, message, { details: { validators, matIds } });
};

/** Revokes a token by ID, or all tokens of a device or pseudonym. Each known token is written to the audit log. */
export const revokeTokens = async (
  world: NodeActorWorld,
  request: BusRequest<VerbRequest<'mat.revoke'>>,
): Promise<VerbReply<'mat.revoke'>> => {
  const { matId, device, devicePseudonym } = request.payload;
  audit(world.log, request, { matId, device, devicePseudonym });
  if (matId !== undefined) return revokeById(world, matId);
  const revocation = await findOwnerTokens(world, request.payload);
  const { matIds, cutoffIds } = revocation;
  for (const id of matIds) audit(world.log, request, { matId: id, device, devicePseudonym });
  return { revoked: await submitRevocation(world, revocation), matIds: [...matIds], cutoffs: cutoffIds.length };
};

const revokeById = async (world: NodeActorWorld, matId: string): Promise<VerbReply<'mat.revoke'>> => {
  const coverage = { scope: 'token', unreachable: [] } as const;
  const isNew = await submitRevocation(world, { subject: matId, matIds: [matId], cutoffIds: [], coverage });
  if (!isNew) return { revoked: false, already: true };
  return (await isValidToken(world, matId)) ? { revoked: true } : { revoked: false, already: false };
};

/** Collects the tokens and pseudonyms of a device, or the tokens of one pseudonym, from all validators. */
const findOwnerTokens = async (
  world: NodeActorWorld,
  { device, devicePseudonym }: VerbRequest<'mat.revoke'>,
): Promise<RevocationRequest> => {
  const cutoffMs = clusterNow(world);
  const mac = device && resolveDeviceMac(world, device);
  const name = device && deviceName(world, device);
  const poll = await pollValidators(world, mac);
  const pseudonyms = new Set([...poll.pseudonyms, ...(mac === undefined ? [] : keyring.of(world).listPseudonyms(mac))]);
  if (devicePseudonym !== undefined) pseudonyms.add(devicePseudonym);
  for (const token of validTokensOf(world, { devices: name === undefined ? [] : [name] }))
    pseudonyms.add(token.devicePseudonym);
  return {
    subject: device ?? devicePseudonym ?? '',
    matIds: validTokensOf(world, { pseudonyms: [...pseudonyms] }).map(({ matId }) => matId),
    cutoffIds: [...pseudonyms].map((pseudonym) => cutoffId(fromHex(pseudonym), cutoffMs)),
    coverage: { scope: device === undefined ? 'pseudonym' : 'device', unreachable: poll.unreachable },
  };
};

/** @throws NotSynchronizedError, StoreError */
const storeAndBroadcast = (world: NodeActorWorld, { matIds, cutoffIds }: RevocationRequest): void => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) throw new NotSynchronizedError();
  // A token ID does not reveal its epoch, so assume the latest epoch that is currently accepted.
  const latestEpoch = epoch + world.config.parameters.epochTolerance;
  const entries = [...matIds, ...cutoffIds].map((id) => ({ matId: fromHex(id), epoch: latestEpoch }));
  const revocationList = revocations.of(world);
  const newIds = matIds.filter((id) => !revocationList.inMemory.has(id));
  revocationList.merge(entries, epoch);
  revocationList.save();
  if (entries.length > 0) announceRevocations(world, entries);
  publishRevokedTokens(world, newIds);
  const counted: MatEvent = { type: 'tokens.counted', ...zeroTokenCounts, revoked: newIds.length };
  world.actor('mat').send(counted);
};
