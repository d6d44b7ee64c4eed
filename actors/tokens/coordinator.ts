/**
 * Has several validators sign a batch of admission tokens together, with FROST threshold signatures (RFC 9591 §5). The
 * validator that received the requests collects single-use nonce commitments in advance, has each chosen co-signer
 * check and sign the tokens, and adds its own signature shares (`part`).
 */
import { askVerb } from '../../bus/askVerb.ts';
import type { ChosenSigner, CommitmentPool, RoundResult, SigningRound } from '../../machines/mat.ts';
import { fromHex, toBase64, toHex } from '../../protocol/bytes.ts';
import { signatureBytes } from '../../protocol/messages.ts';
import { readShareHeader } from '../../protocol/tokens/groupKey.ts';
import type { Commitment, SignatureShare } from '../../protocol/tokens/thresholdSigner.ts';
import { type SignRequest, tokensPerBatchMax } from '../../protocol/tokens/verbs.ts';
import { encodeUnsigned } from '../../protocol/wire.ts';
import { deferred } from '../../timing/promises.ts';
import { delay } from '../../timing/waiting.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { otherValidators } from './issuedTokens.ts';
import { prepareOwnCommitments, signWithOwnShare } from './signerOperations.ts';
import { commitmentFromJson, commitmentToJson, newToken, pendingTokens } from './signing.ts';

/** How long to wait for the remaining validators once enough have provided commitments. */
const stragglerWaitMs = 100;
/** Timeout for the signature shares of one validator. */
const signerTimeoutMs = 1_500;
/**
 * Timeout for collecting commitments. It is generous, because every queued token is rejected if too few validators
 * reply in time.
 */
const commitmentsTimeoutMs = 3_000;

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
 * Round one: collects commitments from the other validators whose key share belongs to the same group key. A validator
 * that joined after this one's share was dealt is skipped, because its signature shares could not be verified here.
 */
export const collectCommitments = async (world: NodeActorWorld, signal: AbortSignal): Promise<CommitmentPool> => {
  const { bus, clock, identity } = world;
  const keyShare = readShareHeader(identity.groupShare() ?? new Uint8Array());
  // The work for a token grows with the number of signers, so larger groups sign smaller batches.
  const count = Math.ceil(tokensPerBatchMax / Math.max(1, keyShare.threshold - 1));
  const requestCommitments = async (name: string): Promise<readonly Commitment[]> => {
    const reply = await askVerb(bus, name, 'signer.prepare', { count }, { timeoutMs: commitmentsTimeoutMs });
    if (reply.groupKey !== toHex(keyShare.groupKey)) return [];
    return reply.commitments
      .slice(0, count)
      .filter(({ index }) => index <= keyShare.validators && index !== keyShare.index)
      .map(commitmentFromJson);
  };
  const commitmentPool: Record<string, readonly Commitment[]> = {};
  const thresholdReached = deferred<void>();
  const requests = otherValidators(world).map(async (name) => {
    // A validator that fails to provide commitments is left out. The statechart checks whether enough remain.
    const newCommitments = await requestCommitments(name).catch(() => []);
    if (newCommitments.length === 0) return;
    commitmentPool[name] = newCommitments;
    if (Object.keys(commitmentPool).length === keyShare.threshold - 1) thresholdReached.resolve();
  });
  // Once enough validators have replied, wait only briefly for the rest, so that a hung one does not delay tokens.
  await Promise.race([
    Promise.all(requests),
    thresholdReached.promise.then(() => delay(clock, stragglerWaitMs, signal)),
  ]);
  return { ...commitmentPool };
};

/** A token that is being signed. */
interface Draft extends ReturnType<typeof encodeUnsigned> {
  readonly requestId: number;
  /** This validator's commitment, followed by those of the co-signers in their order. */
  readonly commitments: readonly Commitment[];
  readonly request: SignRequest;
}

/** Builds the tokens of a round, except those whose callers have stopped waiting. */
const draftTokens = async (world: NodeActorWorld, { requestIds, signers }: SigningRound): Promise<readonly Draft[]> => {
  const { facts, identity } = world;
  const ownCommitments = await prepareOwnCommitments(world, requestIds.length);
  const issuers = [identity.mac, ...signers.flatMap(({ name }) => facts.get(membersFact)?.byName(name)?.mac ?? [])];
  const commitmentLists = [ownCommitments, ...signers.map(({ commitments }) => commitments)];
  return requestIds.flatMap((requestId, position) => {
    const tokenRequest = pendingTokens(world).get(requestId)?.request;
    if (tokenRequest === undefined) return [];
    const commitments = commitmentLists.flatMap((list) => list[position] ?? []);
    const encoded = encodeUnsigned(newToken(world, tokenRequest, issuers), identity.cluster);
    const { proof, deviceMac } = tokenRequest;
    const token = toBase64(encoded.withSignature(new Uint8Array(signatureBytes)));
    const request = { token, proof, deviceMac, commitments: commitments.map(commitmentToJson) };
    return { ...encoded, requestId, commitments, request };
  });
};

/** Returns a co-signer's signature share for each token, or undefined where it did not provide one. */
const requestParts = async (world: NodeActorWorld, name: string, drafts: readonly Draft[]) => {
  const [first, ...more] = drafts.map(({ request }) => request);
  if (first === undefined) return [];
  const replies = await askVerb(
    world.bus,
    name,
    'signer.sign',
    { ...first, more },
    { timeoutMs: signerTimeoutMs },
  ).then(
    (reply) => ('parts' in reply ? reply.parts : [reply.part]),
    (error: unknown) => drafts.map(() => ({ refused: String(error) })),
  );
  const parts = drafts.map((_, position) => replies[position] ?? { refused: 'the reply has no signature share' });
  const refusal = parts.find((part) => typeof part === 'object');
  if (refusal !== undefined) reportExclusion(world, 'silent', name, refusal.refused);
  return parts.map((part) => (typeof part === 'string' ? fromHex(part) : undefined));
};

/** Returns the tokens that every co-signer has signed, and the co-signers that left any token unsigned. */
const collectShares = async (world: NodeActorWorld, signers: readonly ChosenSigner[], drafts: readonly Draft[]) => {
  const partsBySigner = await Promise.all(signers.map(({ name }) => requestParts(world, name, drafts)));
  const coSigned = drafts.flatMap((draft, position) => {
    const otherShares = draft.commitments.slice(1).flatMap(({ index }, signer): SignatureShare[] => {
      const part = partsBySigner[signer]?.[position];
      return part === undefined ? [] : [{ index, part }];
    });
    return otherShares.length === signers.length ? { ...draft, otherShares } : [];
  });
  const unresponsive = signers.flatMap(({ name }, signer) => (partsBySigner[signer]?.includes(undefined) ? name : []));
  return { coSigned, unresponsive };
};

/**
 * Round two: returns the tokens that were signed, and the co-signers to blame for the others.
 * @throws SignerError or DeadlineError if this validator's own signer fails
 */
export const runSigningRound = async (world: NodeActorWorld, round: SigningRound): Promise<RoundResult> => {
  const startedMs = world.clock.elapsed();
  const { signers } = round;
  const { coSigned, unresponsive } = await collectShares(world, signers, await draftTokens(world, round));
  const results = await signWithOwnShare(
    world,
    coSigned.map(({ commitments, otherShares, signed }) => ({ commitments, otherShares, unsignedToken: signed })),
  );
  const errorsByCheater = new Map<string, string>();
  const signed = coSigned.flatMap(({ otherShares, requestId, withSignature }, position) => {
    const result = results[position];
    if (result === undefined) return [];
    if ('value' in result) return { requestId, token: withSignature(result.value) };
    for (const [signer, { name }] of signers.entries())
      if (result.signers.includes(otherShares[signer]?.index ?? 0)) errorsByCheater.set(name, result.message);
    return [];
  });
  for (const [name, error] of errorsByCheater) reportExclusion(world, 'cheated', name, error);
  return { signed, unresponsive, faulty: [...errorsByCheater.keys()], tookMs: world.clock.elapsed() - startedMs };
};
