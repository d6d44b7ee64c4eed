/**
 * Effects of `machines/mat.ts`: issues admission tokens to devices that prove possession of their pseudonym's keys, and
 * serves requests to verify and co-sign tokens.
 */

import { type MatEvent, matMachine } from '../../machines/mat.ts';
import { toHex } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { parseGroupShare, readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { decodeToken, decodeTokenBase64 } from '../../protocol/tokens/mats.ts';
import type { Commitment, SignatureShare } from '../../protocol/tokens/thresholdSigner.ts';
import type { SignRequest, TokenReply } from '../../protocol/tokens/verbs.ts';
import type { VerbReply } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type AnswersOf, hears } from '../../runtime/core/definition/define.ts';
import { fact } from '../../runtime/core/messaging/facts.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { assertEpochTolerated, clockFact, membersFact } from '../facts.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { isCurrentGroupKeyRevoked } from './groupKeys.ts';
import { dropExpiredTokens, recordIssuedToken } from './issuedTokens.ts';
import { checkProof, requireDevicePseudonym } from './keys.ts';
import type { SignerResult } from './signer.ts';
import { runSignerTask, settleSignerTask } from './signerTasks.ts';
import {
  buildTokenReply,
  collectCommitments,
  commitmentFromJson,
  commitmentToJson,
  NoShareError,
  newToken,
  pendingTokens,
  runSigningRound,
  SigningRoundError,
  type TokenCaller,
  type TokenRequest,
  tokenSignedBytes,
  UnsignableError,
  validateSignRequest,
} from './signing.ts';
import { countTokens } from './tokenCounts.ts';
import { verifyWithPeers } from './verify.ts';

/**
 * Any caller can submit tokens, so rejections are logged only once per reason. Logging resumes after this long without
 * one.
 */
const rejectionLogSuppressionMs = 60_000;

/**
 * Maximum number of tokens queued for signing. A full queue takes about 30 seconds to sign, which matches the token
 * timeout.
 */
const queueMax = 1_024;
/** Maximum wait for a token. It is shorter than the longest request timeout, so that the reply can give the reason. */
const tokenTimeoutMs = 30_000;

// ── Issuing ──────────────────────────────────────────────────────────────────

/**
 * True while the statechart is in `signingAlone`. Requests are then signed directly instead of being sent to it,
 * because a transition per token would cost as much as the signature.
 */
const signingAloneFact = fact<boolean>('mat.signingAlone', { orphaned: () => false });

const signToken = (world: NodeActorWorld, caller: TokenCaller, request: TokenRequest): Promise<Uint8Array> => {
  if (world.facts.get(signingAloneFact) === true) return signAlone(world, request);
  const threshold = requireSigningThreshold(world);
  const timeoutMs = Math.min(caller.timeoutMs ?? tokenTimeoutMs, tokenTimeoutMs);
  const send = (event: MatEvent) => world.self.send(event);
  return pendingTokens(world).submit(request, {
    timeoutMs,
    start: (requestId) => send({ type: 'token.requested', requestId, threshold, timeoutMs }),
    onTimeout: (requestId) => send({ type: 'token.abandoned', requestId }),
  });
};

/** @throws EpochNotToleratedError, UnknownPseudonymError, BAD_PROOF, NoShareError, MAT_NOT_SIGNED */
const issueToken = async (world: NodeActorWorld, caller: TokenCaller, request: TokenRequest): Promise<TokenReply> => {
  const { epoch, proof } = request;
  assertEpochTolerated(world, epoch);
  if (isCurrentGroupKeyRevoked(world)) {
    const message = 'the token was not signed: a revoked validator has the signing key; run isochron mat redeal';
    throw new IsochronError('MAT_NOT_SIGNED', 503, message);
  }
  if (proof !== undefined) await checkProof(world, { ...request, proof });
  const token = await signToken(world, caller, request);
  world.metrics.count('tokens_issued_total');
  countTokens(world, 'issued');
  const reply = buildTokenReply(token, world.facts.get(membersFact));
  const { device, devicePseudonym, matId, issuers } = recordIssuedToken(world, reply.mat);
  world.log.info('token_issued', {
    matId,
    device,
    devicePseudonym,
    epoch,
    issuers: issuers.join(' '),
    to: caller.from,
  });
  return reply;
};

/**
 * Returns the number of validators that must sign together.
 * @throws NoShareError
 */
const requireSigningThreshold = ({ identity }: NodeActorWorld): number => {
  const share = identity.groupShare();
  if (share === undefined) throw new NoShareError();
  return readShareHeader(share).threshold;
};

/** Caches the Ed25519 signer of each key share, because importing a key takes several times as long as signing. */
const singleKeySigners = new WeakMap<Uint8Array, ReturnType<typeof createSigner>>();

const loadSingleKeySigner = async (bytes: Uint8Array) => {
  const share = await parseGroupShare(bytes);
  if (share.scheme !== 'ed25519') throw new NoShareError();
  const signer = createSigner(share.seed);
  singleKeySigners.set(bytes, signer);
  return signer;
};

const signAlone = async (world: NodeActorWorld, request: TokenRequest): Promise<Uint8Array> => {
  const share = world.identity.groupShare() ?? new Uint8Array();
  const { sign } = singleKeySigners.get(share) ?? (await loadSingleKeySigner(share));
  return signMessage(newToken(world, request, [world.identity.mac]), world.identity.cluster, sign);
};

/** Returns the sender's MAC if it is a device, so that devices do not have to send it. */
const findSenderDeviceMac = ({ facts }: NodeActorWorld, name: string): string | undefined => {
  const member = facts.get(membersFact)?.byName(name);
  return member?.role === 'device' ? toHex(member.mac) : undefined;
};

// ── Signing for other validators ──

const prepareCommitments = async (world: NodeActorWorld, count: number): Promise<VerbReply<'signer.prepare'>> => {
  if (requireSigningThreshold(world) === 1) throw new UnsignableError('threshold');
  const { groupKey } = readShareHeader(world.identity.groupShare() ?? new Uint8Array());
  const commitments = (await runSignerTask(world, { type: 'prepare', count })) as readonly Commitment[];
  return { groupKey: toHex(groupKey), commitments: commitments.map(commitmentToJson) };
};

/**
 * Computes a signature share for the validator that coordinates the signing. Each signer validates the token
 * independently. Only an operator's grant, which has no device proof, is accepted on the coordinator's word.
 */
const createSignatureShare = async (
  world: NodeActorWorld,
  from: string,
  request: SignRequest,
): Promise<VerbReply<'signer.sign'>> => {
  const mat = validateSignRequest(world, request);
  const { deviceMac, proof } = request;
  const claim = { epoch: mat.epoch, devicePseudonym: toHex(mat.devicePseudonym), deviceMac };
  if (proof === undefined) world.log.info('grant_signed', { from, matId: toHex(mat.matId) });
  else await checkProof(world, { ...claim, proof });
  const signatureShare = (await runSignerTask(world, {
    type: 'sign',
    commitments: request.commitments.map(commitmentFromJson),
    unsignedToken: tokenSignedBytes(mat, world.identity.cluster),
  })) as SignatureShare;
  return { part: toHex(signatureShare.part) };
};

// ── Definition ───────────────────────────────────────────────────────────────

export const mat = defineNodeActor({
  name: 'mat',
  machine: matMachine,
  input: ({ identity }) => {
    const share = identity.groupShare();
    const threshold = share === undefined ? 1 : readShareHeader(share).threshold;
    return { self: identity.name, threshold, capacity: queueMax };
  },
  effects: (world) => {
    const tokens = pendingTokens(world);
    return {
      signAlone: ({ requestId }) => {
        const pendingToken = tokens.get(requestId);
        pendingToken?.resolve(signAlone(world, pendingToken.request));
      },
      deliverToken: ({ requestId, token }) => tokens.get(requestId)?.resolve(token),
      rejectTokens: ({ requestIds, reason }) => {
        const error = new IsochronError('MAT_NOT_SIGNED', 503, `the token was not signed: ${reason}`);
        for (const requestId of requestIds) tokens.get(requestId)?.reject(error);
      },
      settleSignerTask: ({ requestId, outcome }) => settleSignerTask(world, requestId, outcome as SignerResult),
      dropExpiredTokens: () => dropExpiredTokens(world),
      collectCommitments: (_input, signal) => collectCommitments(world, signal),
      runSigningRound: (round) =>
        round === null
          ? Promise.reject(new SigningRoundError('no signers were selected'))
          : runSigningRound(world, round),
    };
  },
  hears: () => {
    let lastClockKey = '';
    return [
      hears(clockFact, ({ epoch, head }) => {
        const clockKey = `${epoch} ${head === null}`;
        if (clockKey === lastClockKey) return undefined;
        lastClockKey = clockKey;
        return { type: 'epoch.began', epoch };
      }),
    ];
  },
  states: (state) => [state(signingAloneFact, (snapshot) => snapshot.hasTag('signingAlone'))],
  answers: (world): AnswersOf<typeof matMachine> => {
    const rejectionLog = createBurstLog(world.log, world.clock, rejectionLogSuppressionMs);
    return {
      'mat.issue': (_, { payload, ...caller }) =>
        issueToken(world, caller, {
          ...payload,
          deviceMac: payload.deviceMac ?? findSenderDeviceMac(world, caller.from),
        }),
      'mat.grant': (_, request) => {
        const { device = '', epoch } = request.payload;
        const devicePseudonym = request.payload.devicePseudonym ?? requireDevicePseudonym(world, device, epoch);
        audit(world.log, request, { devicePseudonym, epoch });
        return issueToken(world, request, { devicePseudonym, epoch });
      },
      'mat.verify': async (_, request) => {
        const token = decodeTokenBase64(request.payload.token);
        const reason = await verifyWithPeers(world, token, request);
        countTokens(world, reason === 'ok' ? 'verified' : 'rejected');
        if (reason === 'ok' && request.payload.forwarded)
          return { valid: true, reason, revocationVersion: world.facts.get(membersFact)?.revocationVersion };
        if (reason === 'ok') return { valid: true, reason };
        world.metrics.count('tokens_refused_total', { reason });
        const matId = decodeToken(token)?.matId;
        rejectionLog.warn('token_refused', { reason, matId: matId && toHex(matId), from: request.from });
        return { valid: false, reason };
      },
      'signer.prepare': (_, { payload }) => prepareCommitments(world, payload.count),
      'signer.sign': (_, { payload, from }) => createSignatureShare(world, from, payload),
    };
  },
});
