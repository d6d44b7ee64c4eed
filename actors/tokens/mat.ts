/**
 * The `mat` actor (effects of `machines/mat.ts`), which issues, verifies and co-signs admission tokens (MATs). A token
 * is short-lived signed proof that a device is admitted. It names only a pseudonym, the device's identifier for one
 * epoch, and the device must prove that it has that pseudonym's keys.
 *
 * Tokens are signed with the cluster's group key. Each validator has a share of it, and the threshold is the number of
 * validators that must sign together.
 */

import { type MatEvent, matMachine } from '../../machines/mat.ts';
import { toHex } from '../../protocol/bytes.ts';
import { createSigner } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { parseGroupShare, readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { decodeToken, decodeTokenBase64 } from '../../protocol/tokens/mats.ts';
import type { TokenReply } from '../../protocol/tokens/verbs.ts';
import type { VerbRequest } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { hears } from '../../runtime/core/definition/define.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import type { AnswersOf } from '../answers.ts';
import { assertEpochTolerated, clockFact, membersFact, requireCurrentEpoch } from '../facts.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { collectCommitments, runSigningRound } from './coordinator.ts';
import { createSignatureShares, prepareCommitments } from './coSigning.ts';
import { isCurrentGroupKeyRevoked, isUsableShare } from './groupKeys.ts';
import { dropExpiredTokens, recordIssuedToken } from './issuedTokens.ts';
import { checkProof, findCurrentPseudonym, requireDevicePseudonym } from './keys.ts';
import type { SignerResult } from './signer.ts';
import { settleSignerOperation } from './signerOperations.ts';
import {
  buildTokenReply,
  NoShareError,
  newToken,
  pendingTokens,
  type TokenCaller,
  type TokenRequest,
} from './signing.ts';
import { countTokens } from './tokenCounts.ts';
import { verifyWithPeers } from './verify.ts';

/**
 * Any caller can submit tokens, so rejections are logged only once per reason. Logging resumes after this long without
 * one.
 */
const rejectionLogSuppressionMs = 60_000;

/** Maximum number of tokens queued for signing. */
const queueMax = 1_024;
/** Maximum wait for a token. It is shorter than the longest request timeout, so that the reply can give the reason. */
const tokenTimeoutMs = 30_000;

// ── Issuing ──────────────────────────────────────────────────────────────────

/** A threshold of one needs no decision, so such tokens bypass the statechart and its queue. */
const signToken = (world: NodeActorWorld, caller: TokenCaller, request: TokenRequest): Promise<Uint8Array> => {
  const share = world.identity.groupShare();
  if (share === undefined || !isUsableShare(world, share)) throw new NoShareError();
  if (singleKeySigners.has(share) || readShareHeader(share).threshold === 1) return signAlone(world, share, request);
  const timeoutMs = Math.min(caller.timeoutMs ?? tokenTimeoutMs, tokenTimeoutMs);
  const send = (event: MatEvent) => world.self.send(event);
  return pendingTokens(world).submit(request, {
    timeoutMs,
    start: (requestId) => send({ type: 'token.requested', requestId, timeoutMs }),
    onTimeout: (requestId) => send({ type: 'token.abandoned', requestId }),
  });
};

/** Fills in the pseudonym and the epoch, if an operator has omitted them. */
const resolveGrantee = (world: NodeActorWorld, { device = '', devicePseudonym, epoch }: VerbRequest<'mat.grant'>) => {
  if (devicePseudonym !== undefined) return { devicePseudonym, epoch: epoch ?? requireCurrentEpoch(world) };
  if (epoch === undefined) return findCurrentPseudonym(world, device);
  return { devicePseudonym: requireDevicePseudonym(world, device, epoch), epoch };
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
  if (proof === undefined) world.metrics.count('tokens_granted_total');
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

/** Caches the Ed25519 signer of each key share, because importing a key takes several times as long as signing. */
const singleKeySigners = new WeakMap<Uint8Array, ReturnType<typeof createSigner>>();

const loadSingleKeySigner = async (bytes: Uint8Array) => {
  const share = await parseGroupShare(bytes);
  if (share.scheme !== 'ed25519') throw new NoShareError();
  const signer = createSigner(share.seed);
  singleKeySigners.set(bytes, signer);
  return signer;
};

const signAlone = async (world: NodeActorWorld, share: Uint8Array, request: TokenRequest): Promise<Uint8Array> => {
  const { sign } = singleKeySigners.get(share) ?? (await loadSingleKeySigner(share));
  return signMessage(newToken(world, request, [world.identity.mac]), world.identity.cluster, sign);
};

/** Returns the sender's MAC if it is a device, so that devices do not have to send it. */
const findSenderDeviceMac = ({ facts }: NodeActorWorld, name: string): string | undefined => {
  const member = facts.get(membersFact)?.byName(name);
  return member?.role === 'device' ? toHex(member.mac) : undefined;
};

// ── Definition ───────────────────────────────────────────────────────────────

export const mat = defineNodeActor({
  name: 'mat',
  machine: matMachine,
  input: ({ identity }) => {
    const share = identity.groupShare();
    const threshold = share === undefined ? 1 : readShareHeader(share).threshold;
    return { threshold, capacity: queueMax };
  },
  effects: (world) => {
    const tokens = pendingTokens(world);
    return {
      deliverTokens: ({ signed }) => {
        for (const { requestId, token } of signed) tokens.get(requestId)?.resolve(token);
      },
      rejectTokens: ({ requestIds, reason }) => {
        const error = new IsochronError('MAT_NOT_SIGNED', 503, `the token was not signed: ${reason}`);
        for (const requestId of requestIds) tokens.get(requestId)?.reject(error);
      },
      settleSignerOperation: ({ requestId, outcome }) =>
        settleSignerOperation(world, requestId, outcome as SignerResult),
      dropExpiredTokens: () => dropExpiredTokens(world),
      collectCommitments: (_input, signal) => collectCommitments(world, signal),
      runSigningRound: (round) => runSigningRound(world, round),
    };
  },
  hears: () => {
    let lastClockKey = '';
    return [
      hears(clockFact, ({ epoch, head: leader }) => {
        const clockKey = `${epoch} ${leader === null}`;
        if (clockKey === lastClockKey) return undefined;
        lastClockKey = clockKey;
        return { type: 'epoch.began', epoch };
      }),
    ];
  },
  answers: (world): AnswersOf<typeof matMachine> => {
    const rejectionLog = createBurstLog(world.log, world.clock, rejectionLogSuppressionMs);
    return {
      'mat.issue': (_, { payload, ...caller }) =>
        issueToken(world, caller, {
          ...payload,
          deviceMac: payload.deviceMac ?? findSenderDeviceMac(world, caller.from),
        }),
      'mat.grant': async (_, request) => {
        const { devicePseudonym, epoch } = await resolveGrantee(world, request.payload);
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
      'signer.sign': (_, { payload, from }) => createSignatureShares(world, from, payload),
    };
  },
});
