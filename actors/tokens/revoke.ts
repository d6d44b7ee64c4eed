/**
 * The revocation effects of `machines/mat.ts`: finds the affected tokens, and stores and broadcasts their revocations.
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
import { askVerb } from '../../bus/requester.ts';
import { decideRevocation, type MatEvent, type matMachine, type RevocationCoverage } from '../../machines/mat.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { gossipEntriesMax, type Revocation } from '../../protocol/messages.ts';
import { cutoffId, hasClusterPrefix, revocationsMax } from '../../protocol/tokens/mats.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import type { EffectsOf } from '../../runtime/core/definition/define.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { memo } from '../../runtime/world/memory.ts';
import { DeadlineError } from '../../timing/waiting.ts';
import { clusterNow, currentEpoch, NotSynchronizedError } from '../facts.ts';
import { keyring } from '../identity/keyring.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { deviceName, mayHaveRestartedRecently, otherValidators, pollValidators, validTokens } from './issuedTokens.ts';
import { peerTimeoutMs, resolveDeviceMac } from './keys.ts';
import { PendingRequests } from './pendingRequests.ts';
import { revocations } from './revocations.ts';

/** Checks whether any validator knows a valid token with this ID. */
const isValidToken = async (world: NodeActorWorld, matId: string): Promise<boolean> => {
  const cluster = { clusterId: world.identity.cluster, genesisMs: world.config.genesisMs };
  if (!hasClusterPrefix(cluster, fromHex(matId))) return false;
  const isKnown = () => validTokens(world).some((token) => token.matId === matId);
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
  readonly coverage: RevocationCoverage;
}

/** Timeout for a whole revocation. It exceeds the sum of the timeouts of the requests that a revocation sends. */
const revocationTimeoutMs = 30_000;
/** If the `mat` actor does not finish a revocation in this time, the caller performs it. Revocations are idempotent. */
const tokenActorTimeoutMs = 250;

const pendingRevocations = perIncarnation(
  (world) => new PendingRequests<RevocationRequest, void>(world, 'the revocation'),
);

/** Gives the effects of `mat` access to the requests that `gossip` has received. */
const sharedPendingRevocations = memo(
  'mat.revocations',
  (): PendingRequests<RevocationRequest, void> | undefined => undefined,
);

const countUnrevoked = (world: NodeActorWorld, ids: readonly string[]): number =>
  ids.filter((id) => !revocations.of(world).inMemory.has(id)).length;

/**
 * Passes a revocation to the statechart, and returns whether any of its tokens was not already revoked.
 * @throws NotSynchronizedError, REVOCATIONS_FULL, StoreError, or REVOCATION_INCOMPLETE after revoking what is known
 */
const submitRevocation = async (world: NodeActorWorld, revocation: RevocationRequest): Promise<boolean> => {
  const newlyRevokedCount = countUnrevoked(world, revocation.matIds);
  const newEntries = newlyRevokedCount + countUnrevoked(world, revocation.cutoffIds);
  // The result is clamped, because revocations received by gossip can take the list beyond its limit.
  const freeEntries = Math.max(0, revocationsMax - revocations.of(world).inMemory.size);
  const requests = pendingRevocations(world);
  sharedPendingRevocations.set(world, requests);
  const submitTo = (statechart: { send(event: MatEvent): unknown }, timeoutMs: number): Promise<void> =>
    requests.submit(revocation, {
      timeoutMs,
      start: (requestId) => statechart.send({ type: 'revocation.requested', requestId, newEntries, freeEntries }),
    });
  try {
    await submitTo(world.actor('mat'), tokenActorTimeoutMs);
  } catch (error) {
    if (!(error instanceof DeadlineError)) throw error;
    await submitTo(createFallbackActor(world), revocationTimeoutMs);
  }
  return newlyRevokedCount > 0;
};

/** Carries out the decisions of the `mat` statechart while its actor is down. */
const createFallbackActor = (world: NodeActorWorld) => {
  const send = (event: MatEvent): void => {
    for (const { type, params } of decideRevocation(event)) void effects[type as keyof typeof effects](params as never);
  };
  const effects = revocationEffects(world, { send });
  return { send };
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
  // All Isochron versions support revocation by token ID, so the other validators need not be polled first.
  const coverage = { scope: 'token', unreachable: [], hasOlderValidator: false } as const;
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
  const tokens = validTokens(world);
  for (const token of tokens) if (name !== undefined && token.device === name) pseudonyms.add(token.devicePseudonym);
  const { unreachable, hasOlderValidator } = poll;
  return {
    subject: device ?? devicePseudonym ?? '',
    matIds: tokens.filter((token) => pseudonyms.has(token.devicePseudonym)).map(({ matId }) => matId),
    cutoffIds: [...pseudonyms].map((pseudonym) => cutoffId(fromHex(pseudonym), cutoffMs)),
    coverage: { scope: device === undefined ? 'pseudonym' : 'device', unreachable, hasOlderValidator },
  };
};

interface RevocationCallbacks {
  readonly send: (event: MatEvent) => void;
  readonly onRevoked?: (tokenCount: number) => void;
}

export const revocationEffects = (world: NodeActorWorld, { send, onRevoked }: RevocationCallbacks) => {
  const findRequest = (requestId: number) => sharedPendingRevocations.of(world)?.get(requestId);
  return {
    storeRevocation: ({ requestId }) => {
      const pendingRevocation = findRequest(requestId);
      if (pendingRevocation === undefined) return;
      try {
        const newTokens = countUnrevoked(world, pendingRevocation.request.matIds);
        storeAndBroadcast(world, pendingRevocation.request);
        onRevoked?.(newTokens);
        send({ type: 'revocation.stored', requestId, ...pendingRevocation.request.coverage });
      } catch (error) {
        pendingRevocation.reject(error);
      }
    },
    refuseRevocation: ({ requestId }) => {
      const message = `the limit of ${revocationsMax} revocations has been reached; retry after older revocations expire`;
      const details = { limit: revocationsMax };
      findRequest(requestId)?.reject(new IsochronError('REVOCATIONS_FULL', 507, message, { details }));
    },
    checkUptimes: async ({ requestId }) =>
      send({ type: 'uptimes.checked', requestId, restarted: await findRestartedValidators(world) }),
    confirmRevocation: ({ requestId }) => findRequest(requestId)?.resolve(),
    reportIncomplete: ({ requestId, validators, reason }) => {
      const pendingRevocation = findRequest(requestId);
      if (pendingRevocation === undefined) return;
      const { subject, matIds } = pendingRevocation.request;
      const message = `the known tokens of ${subject} are revoked, but others may still be valid, because ${validators.join(', ')} ${reason}; repeat the command later, or wait ${world.config.parameters.matTtlMs / 1_000} s for them to expire`;
      pendingRevocation.reject(
        new IsochronError('REVOCATION_INCOMPLETE', 409, message, { details: { validators, matIds } }),
      );
    },
  } satisfies Partial<EffectsOf<typeof matMachine>>;
};

/**
 * Returns the validators that restarted recently, and may therefore have forgotten the IDs of valid tokens. Validators
 * on version 0.5 or earlier need those IDs, because they cannot reject tokens by pseudonym.
 */
const findRestartedValidators = async (world: NodeActorWorld): Promise<readonly string[]> => {
  const { bus, clock, config, identity } = world;
  const { matTtlMs } = config.parameters;
  const hasRestartedRecently = async (name: string): Promise<boolean> => {
    if (name === identity.name) return clock.elapsed() - config.startedAtMs <= matTtlMs;
    return askVerb(bus, name, 'health.get', {}, { timeoutMs: peerTimeoutMs(world) }).then(
      ({ uptimeMs }) => uptimeMs <= matTtlMs,
      // Versions before 0.5 do not report their uptime to other validators, so infer it from their token index.
      () => mayHaveRestartedRecently(world, name),
    );
  };
  const names = [identity.name, ...otherValidators(world)];
  const outcomes = await Promise.allSettled(names.map(hasRestartedRecently));
  return names.filter((_, index) => {
    const outcome = outcomes[index];
    return outcome?.status !== 'fulfilled' || outcome.value;
  });
};

/** @throws NotSynchronizedError, StoreError */
const storeAndBroadcast = (world: NodeActorWorld, { matIds, cutoffIds }: RevocationRequest): void => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) throw new NotSynchronizedError();
  // A token ID does not reveal its epoch, so assume the latest epoch that is currently accepted.
  const latestEpoch = epoch + world.config.parameters.epochTolerance;
  const entries = [...matIds, ...cutoffIds].map((id) => ({ matId: fromHex(id), epoch: latestEpoch }));
  const revocationList = revocations.of(world);
  revocationList.merge(entries, epoch);
  revocationList.save();
  for (const bytes of encodeRevocationMessages(world, entries, epoch)) world.bus.say('gossip.revoked', bytes);
};

/** Returns the fields that every gossip message has in common. */
export const gossipHeader = (world: NodeActorWorld, epoch: number) =>
  ({ from: world.identity.mac, version: revocations.of(world).inMemory.version, epoch }) as const;

/** Encodes revocations as signed gossip messages. */
export const encodeRevocationMessages = (
  world: NodeActorWorld,
  revocations: readonly Revocation[],
  epoch: number,
): readonly Uint8Array[] => {
  const messageCount = Math.ceil(revocations.length / gossipEntriesMax);
  return Array.from({ length: messageCount }, (_, index) => {
    const batch = revocations.slice(index * gossipEntriesMax, (index + 1) * gossipEntriesMax);
    const gossip = {
      ...gossipHeader(world, epoch),
      type: 'gossip',
      revocations: batch,
      matCount: validTokens(world).length,
    } as const;
    return signMessage(gossip, world.identity.cluster, world.identity.sign);
  });
};
