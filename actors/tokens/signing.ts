/**
 * Threshold signing of a token with FROST (RFC 9591 §5). The validator that received the request is the coordinator. It
 * collects commitments in advance, has each chosen validator check and sign the token, and aggregates the signature
 * shares.
 */

import type { BusRequest } from '../../bus/bus.ts';
import { askVerb } from '../../bus/requester.ts';
import type { ChosenSigner, CommitmentPool, RoundFailure, SignedToken, SigningRound } from '../../machines/mat.ts';
import { fromBase64, fromHex, toBase64, toHex } from '../../protocol/bytes.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import type { Members } from '../../protocol/membership/types.ts';
import { type Mat, type MatFields, signatureBytes } from '../../protocol/messages.ts';
import { readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { decodeToken, generateTokenId } from '../../protocol/tokens/mats.ts';
import type { Commitment, SignatureShare } from '../../protocol/tokens/thresholdSigner.ts';
import type { CommitmentJson, SignRequest, TokenReply } from '../../protocol/tokens/verbs.ts';
import { encodeUnsigned, signedBytes } from '../../protocol/wire.ts';
import { deferred } from '../../timing/promises.ts';
import { delay } from '../../timing/waiting.ts';
import { assertEpochTolerated, clusterNow, membersFact } from '../facts.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { PendingRequests } from './pendingRequests.ts';
import { runSignerTask, SignerError } from './signerTasks.ts';

/** This validator has no share of the group key. */
export class NoShareError extends IsochronError {
  constructor() {
    super('NO_GROUP_SHARE', 503, 'this validator has no share of the group key');
  }
}

/** Another validator requested a signature on a token that this one would not issue. */
export class UnsignableError extends IsochronError {
  constructor(field: string) {
    super('MAT_UNSIGNABLE', 403, `this validator refuses to sign the token: ${field} is not acceptable`, {
      details: { field },
    });
  }
}

// ── Pending requests ──

/** A request for a token. */
export interface TokenRequest {
  readonly devicePseudonym: string;
  readonly epoch: number;
  /** The device's proof of its keys, or undefined for a token that an operator grants. */
  readonly proof?: string | undefined;
  readonly deviceMac?: string | undefined;
}

export type TokenCaller = Pick<BusRequest, 'from' | 'timeoutMs'>;

export const pendingTokens = perIncarnation(
  (world) => new PendingRequests<TokenRequest, Uint8Array>(world, 'the validators'),
);

// ── The two rounds ───────────────────────────────────────────────────────────

/** Number of commitments per request. Each takes 1.5 ms of CPU time and saves one round trip for a token. */
const commitmentsPerRequest = 8;
/** How long to wait for the remaining validators once enough have provided commitments. */
const stragglerWaitMs = 100;
/** Timeout for one validator. A signature share takes 9 to 18 ms. */
const signerTimeoutMs = 1_500;
/**
 * Timeout for collecting commitments. It is generous, because every queued token is rejected if too few validators
 * reply in time.
 */
const commitmentsTimeoutMs = 3_000;

export class SigningRoundError extends Error implements RoundFailure {
  readonly unresponsive: readonly string[];
  readonly faulty: readonly string[];

  constructor(message: string, { unresponsive = [], faulty = [] }: Partial<RoundFailure> = {}) {
    super(message);
    this.unresponsive = unresponsive;
    this.faulty = faulty;
  }
}

const reportExclusion = (
  { log, metrics }: NodeActorWorld,
  reason: 'silent' | 'cheated',
  signer: string,
  error: string,
): void => {
  log.warn('signer_left_out', { signer, reason, error });
  metrics.count('signers_left_out_total', { reason, signer });
};

/**
 * Round one: collects commitments from all validators whose key share belongs to the same group key. A validator that
 * joined after this one's share was dealt is skipped, because its signature shares could not be verified here.
 */
export const collectCommitments = async (world: NodeActorWorld, signal: AbortSignal): Promise<CommitmentPool> => {
  const { bus, clock, facts, identity } = world;
  const share = readShareHeader(identity.groupShare() ?? new Uint8Array());
  const ownGroupKey = toHex(share.groupKey);
  const requestCommitments = async (name: string): Promise<readonly Commitment[]> => {
    if (name === identity.name)
      return (await runSignerTask(world, {
        type: 'prepare',
        count: commitmentsPerRequest,
      })) as Commitment[];
    const options = { timeoutMs: commitmentsTimeoutMs };
    const { groupKey, commitments } = await askVerb(
      bus,
      name,
      'signer.prepare',
      { count: commitmentsPerRequest },
      options,
    );
    return groupKey === ownGroupKey
      ? commitments.map(commitmentFromJson).filter(({ index }) => index <= share.validators)
      : [];
  };
  const commitmentPool: Record<string, readonly Commitment[]> = {};
  const thresholdReached = deferred<void>();
  const requests = (facts.get(membersFact)?.validators ?? []).map(async ({ name }) => {
    // A validator that fails to provide commitments is left out. The statechart checks whether enough remain.
    const newCommitments = await requestCommitments(name).catch(() => []);
    if (newCommitments.length === 0) return;
    commitmentPool[name] = newCommitments;
    if (Object.keys(commitmentPool).length === share.threshold) thresholdReached.resolve();
  });
  // Once enough validators have replied, wait only briefly for the rest, so that a hung one does not delay tokens.
  await Promise.race([
    Promise.all(requests),
    thresholdReached.promise.then(() => delay(clock, stragglerWaitMs, signal)),
  ]);
  return { ...commitmentPool };
};

/**
 * Round two: returns the signed token.
 * @throws SigningRoundError listing the validators that did not reply or sent invalid shares
 */
export const runSigningRound = async (
  world: NodeActorWorld,
  { requestId, signers }: SigningRound,
): Promise<SignedToken> => {
  const startedMs = world.clock.elapsed();
  const tokenRequest = pendingTokens(world).get(requestId)?.request;
  const members = world.facts.get(membersFact);
  if (tokenRequest === undefined || !members) throw new SigningRoundError('the token request timed out');
  const chosenSigners = [...signers].sort((a, b) => a.commitment.index - b.commitment.index);
  const issuers = chosenSigners.flatMap(({ name }) => members.byName(name)?.mac ?? []);
  const { signed: messageToSign, withSignature } = encodeUnsigned(
    newToken(world, tokenRequest, issuers),
    world.identity.cluster,
  );
  const commitments = chosenSigners.map(({ commitment }) => commitment);
  const { proof, deviceMac } = tokenRequest;
  const request: SignRequest = {
    token: toBase64(withSignature(new Uint8Array(signatureBytes))),
    ...(proof === undefined ? {} : { proof }),
    ...(deviceMac === undefined ? {} : { deviceMac }),
    commitments: commitments.map(commitmentToJson),
  };
  const signatureShares = await collectShares(world, chosenSigners, request, messageToSign);
  try {
    const signature = await runSignerTask(world, {
      type: 'join',
      commitments,
      unsignedToken: messageToSign,
      parts: signatureShares,
    });
    return { token: withSignature(signature as Uint8Array), tookMs: world.clock.elapsed() - startedMs };
  } catch (error) {
    const faultyIndices = error instanceof SignerError ? error.signers : [];
    const faulty = chosenSigners
      .filter(({ commitment }) => faultyIndices.includes(commitment.index))
      .map(({ name }) => name);
    const message = errorText(error);
    for (const name of faulty) reportExclusion(world, 'cheated', name, message);
    throw new SigningRoundError(message, { faulty });
  }
};

const collectShares = async (
  world: NodeActorWorld,
  chosenSigners: readonly ChosenSigner[],
  request: SignRequest,
  message: Uint8Array,
): Promise<readonly SignatureShare[]> => {
  const { bus, identity } = world;
  const commitments = chosenSigners.map(({ commitment }) => commitment);
  const requestShare = async ({ name, commitment }: ChosenSigner): Promise<SignatureShare> => {
    if (name === identity.name)
      return (await runSignerTask(world, { type: 'sign', commitments, unsignedToken: message })) as SignatureShare;
    const { part } = await askVerb(bus, name, 'signer.sign', request, { timeoutMs: signerTimeoutMs });
    return { index: commitment.index, part: fromHex(part) };
  };
  const outcomes = await Promise.allSettled(chosenSigners.map(requestShare));
  const unresponsive = chosenSigners
    .filter((_, index) => outcomes[index]?.status === 'rejected')
    .map(({ name }) => name);
  for (const [index, outcome] of outcomes.entries())
    if (outcome.status === 'rejected')
      reportExclusion(world, 'silent', chosenSigners[index]?.name ?? '', String(outcome.reason));
  if (unresponsive.length > 0) throw new SigningRoundError('a validator did not sign', { unresponsive });
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
};

// ── Token encoding ──

/** Builds the fields of an unsigned token. `issuers` are the MACs of the validators that will sign it. */
export const newToken = (
  world: Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'identity' | 'random'>,
  request: TokenRequest,
  issuers: readonly Uint8Array[],
): MatFields => ({
  type: 'mat',
  issuers: [...issuers].sort((a, b) => (toHex(a) < toHex(b) ? -1 : 1)),
  devicePseudonym: fromHex(request.devicePseudonym),
  epoch: request.epoch,
  ttlMs: world.config.parameters.matTtlMs,
  region: world.config.parameters.matRegion,
  matId: generateTokenId({ clusterId: world.identity.cluster, genesisMs: world.config.genesisMs }, (length) =>
    world.random.bytes(length),
  ),
  issuedAtMs: Math.floor(clusterNow(world)),
});

/**
 * Decodes a token that another validator wants signed, and checks that this one would issue it too.
 * @throws UnsignableError naming the unacceptable field, EpochNotToleratedError
 */
export const validateSignRequest = (world: NodeActorWorld, { token, commitments }: SignRequest): Mat => {
  const mat = decodeToken(fromBase64(token));
  if (mat === undefined) throw new UnsignableError('token');
  const { beaconFreshnessMs, matRegion, matTtlMs } = world.config.parameters;
  const members = world.facts.get(membersFact);
  const areIssuersValidators = mat.issuers.every((mac) => members?.byMac(mac)?.role === 'validator');
  const ownMac = toHex(world.identity.mac);
  if (
    !areIssuersValidators ||
    mat.issuers.length !== commitments.length ||
    !mat.issuers.some((mac) => toHex(mac) === ownMac)
  )
    throw new UnsignableError('issuers');
  if (mat.region !== matRegion) throw new UnsignableError('region');
  if (mat.ttlMs !== matTtlMs) throw new UnsignableError('ttlMs');
  if (Math.abs(mat.issuedAtMs - clusterNow(world)) > beaconFreshnessMs) throw new UnsignableError('issuedAtMs');
  assertEpochTolerated(world, mat.epoch);
  return mat;
};

/** Returns the bytes that the signature covers. */
export const tokenSignedBytes = (mat: Mat, clusterId: string): Uint8Array =>
  signedBytes('mat', clusterId, mat.bytes.subarray(0, -signatureBytes));

export const buildTokenReply = (token: Uint8Array, members: Members | null | undefined): TokenReply => {
  const mat = decodeToken(token);
  if (mat === undefined) throw new TypeError('cannot decode the newly signed token');
  const { epoch, issuedAtMs, region, ttlMs } = mat;
  return {
    mat: {
      matId: toHex(mat.matId),
      issuers: mat.issuers.map((mac) => members?.byMac(mac)?.name ?? ''),
      devicePseudonym: toHex(mat.devicePseudonym),
      epoch,
      ttlMs,
      region,
      issuedAtMs,
    },
    token: toBase64(token),
  };
};

export const commitmentToJson = ({ index, hiding, binding }: Commitment): CommitmentJson => ({
  index,
  hiding: toHex(hiding),
  binding: toHex(binding),
});
export const commitmentFromJson = ({ index, hiding, binding }: CommitmentJson): Commitment => ({
  index,
  hiding: fromHex(hiding),
  binding: fromHex(binding),
});
