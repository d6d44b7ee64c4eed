/**
 * Serves what a client needs to verify admission tokens (`mat`) without asking a validator each time: the public keys,
 * the timing parameters and the revoked token IDs.
 */
import { toHex } from '../../protocol/bytes.ts';
import { signedStateBytes } from '../../protocol/tokens/stateTrust.ts';
import {
  revocationsPerReplyMax,
  type VerifierStateReply,
  type VerifierStateRequest,
} from '../../protocol/tokens/verifierState.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clusterNow, currentEpoch, membersFact, NotSynchronizedError, revocationsStaleFact } from '../facts.ts';
import { currentSnapshot } from '../membership/currentSnapshot.ts';
import type { NodeActorWorld } from '../world.ts';
import { unconfirmedMs } from './confirmations.ts';
import { acceptedGroupKeys } from './groupKeys.ts';
import { revocations } from './revocations.ts';
import { tokenRules } from './tokenRules.ts';

/** Identifies the lifetime of the revocations in memory, within which their version only grows. */
const runId = memo('revocations.run', ({ random }: Pick<NodeActorWorld, 'random'>) => toHex(random.bytes(8)));

/** Returns the changes since the verifier's cursor if they fit in one reply, and otherwise the rest of the list. */
const listEntries = (world: NodeActorWorld, { after, since }: VerifierStateRequest, epoch: number) => {
  const revocationSet = revocations.of(world).inMemory;
  const ownCursor = since?.find(({ run, validator }) => validator === world.identity.name && run === runId.of(world));
  const cursor = after === undefined ? ownCursor : undefined;
  const changes = cursor && revocationSet.changesSince(cursor.version, epoch);
  if (changes !== undefined && changes.length <= revocationsPerReplyMax) return changes;
  return revocationSet.entries(epoch).filter(([matId]) => matId > (after ?? ''));
};

/** Returns the keys, parameters and one page of revocations. Throws `NotSynchronizedError` if the epoch is unknown. */
export const readVerifierState = (world: NodeActorWorld, request: VerifierStateRequest): VerifierStateReply => {
  const { config, facts, identity } = world;
  const epoch = currentEpoch(world);
  const members = facts.get(membersFact);
  if (epoch === undefined || !members) throw new NotSynchronizedError();
  const { keys, threshold } = acceptedGroupKeys(world);
  const revocationSet = revocations.of(world).inMemory;
  const revocationsHash = toHex(revocationSet.hash(epoch));
  const remainingEntries = revocationsHash === request.revocationsHash ? [] : listEntries(world, request, epoch);
  const snapshot = currentSnapshot(world)?.snapshot;
  const ageMs = unconfirmedMs(world);
  const reply = {
    request,
    validator: identity.name,
    nowMs: clusterNow(world),
    genesisMs: config.genesisMs,
    epochDurationMs: config.parameters.epochDurationMs,
    epochTolerance: config.parameters.epochTolerance,
    ttlMs: tokenRules(world).matTtlMs,
    region: tokenRules(world).matRegion,
    groupKeys: keys.map((key) => toHex(key)),
    threshold,
    validatorMacs: members.validators.map(({ mac }) => toHex(mac)),
    stale: facts.get(revocationsStaleFact) ?? true,
    revocationsHash,
    revocations: remainingEntries.slice(0, revocationsPerReplyMax).map(([matId, epoch]) => ({ matId, epoch })),
    more: remainingEntries.length > revocationsPerReplyMax,
    cursor: { run: runId.of(world), version: revocationSet.version },
    unconfirmedMs: Number.isFinite(ageMs) ? ageMs : null,
    membership: snapshot && toHex(snapshot.hash),
    revocationVersion: members.revocationVersion,
  };
  if (request.nonce === undefined) return reply;
  return { ...reply, signature: toHex(identity.sign(signedStateBytes(identity.cluster, reply))) };
};
