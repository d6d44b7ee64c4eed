/**
 * Effects of `machines/mat.ts`: issues admission tokens to devices that prove possession of their pseudonym's keys, and
 * verifies tokens. With a threshold of one, this validator signs on its own. Otherwise the statechart chooses the
 * signers.
 */

import type { BusRequest } from '../../bus/bus.ts';
import { askVerb } from '../../bus/requester.ts';
import { matMachine } from '../../machines/mat.ts';
import { fromBase64, toHex } from '../../protocol/bytes.ts';
import { createSigner, equalBytes } from '../../protocol/crypto.ts';
import {
  type Commitment,
  groupKeyOverlapEpochs,
  parseGroupShare,
  readShareHeader,
  type SignatureShare,
} from '../../protocol/tokens/groupKey.ts';
import { decodeMat, type MatReason, validateMat } from '../../protocol/tokens/mats.ts';
import type { MatReply, SignRequest } from '../../protocol/tokens/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type AnswersOf, hears } from '../../runtime/core/define.ts';
import { audit } from '../../runtime/observability/audit.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { memo } from '../../runtime/world/memory.ts';
import {
  acceptedEpochs,
  assertEpochTolerated,
  clockFact,
  clusterNow,
  currentEpoch,
  membersFact,
  revocationsStaleFact,
} from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { recordIssued } from './issuedTokens.ts';
import { checkProof, pseudonymOfDevice } from './keys.ts';
import { revocations } from './revocations.ts';
import type { SignerResult } from './signer.ts';
import {
  collectCommitments,
  commitmentOf,
  commitmentToJson,
  getPendingRequests,
  matReply,
  NoShareError,
  newToken,
  runSigningRound,
  SigningRoundError,
  signedBytesOf,
  type TokenCaller,
  type TokenRequest,
  UnsignableError,
  validateSignRequest,
} from './signing.ts';

/**
 * Any caller can submit tokens, so rejections are logged only once per reason. Logging resumes after this long without
 * one.
 */
const rejectionLogBurstMs = 60_000;

/**
 * Maximum number of tokens queued for signing. A full queue takes about 30 seconds to sign, which matches the token
 * timeout.
 */
const queueMax = 1_024;

// ── Issuing ──────────────────────────────────────────────────────────────────

/** @throws EpochNotToleratedError, UnknownPseudonymError, BAD_PROOF, NoShareError, MAT_NOT_SIGNED */
const issueToken = async (world: NodeActorWorld, caller: TokenCaller, request: TokenRequest): Promise<MatReply> => {
  const { epoch, proof } = request;
  assertEpochTolerated(world, epoch);
  if (proof !== undefined) await checkProof(world, { ...request, proof });
  const signsAlone = thresholdOf(world) === 1;
  const token = signsAlone ? await signAlone(world, request) : await getPendingRequests(world).token(request, caller);
  world.metrics.count('tokens_issued_total');
  const reply = matReply(token, world.facts.get(membersFact));
  const { device, devicePseudonym, matId, issuers } = recordIssued(world, reply.mat);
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
const thresholdOf = ({ identity }: NodeActorWorld): number => {
  const share = identity.groupShare();
  if (share === undefined) throw new NoShareError();
  return readShareHeader(share).threshold;
};

/** Signers by key share. Importing the key takes several times as long as signing a token. */
const soleSigners = new WeakMap<Uint8Array, ReturnType<typeof createSigner>>();

const loadSoleSigner = async (bytes: Uint8Array) => {
  const share = await parseGroupShare(bytes);
  if (share.scheme !== 'ed25519') throw new NoShareError();
  const signer = createSigner(share.seed);
  soleSigners.set(bytes, signer);
  return signer;
};

const signAlone = async (world: NodeActorWorld, request: TokenRequest): Promise<Uint8Array> => {
  const share = world.identity.groupShare() ?? new Uint8Array();
  const { sign } = soleSigners.get(share) ?? (await loadSoleSigner(share));
  return signMessage(newToken(world, request, [world.identity.mac]), world.identity.cluster, sign);
};

/** Returns the sender's MAC if it is a device, so that devices do not have to send it. */
const deviceMacOf = ({ facts }: NodeActorWorld, name: string): string | undefined => {
  const member = facts.get(membersFact)?.byName(name);
  return member?.role === 'device' ? toHex(member.mac) : undefined;
};

// ── Verifying ────────────────────────────────────────────────────────────────

type VerifyWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'identity' | 'memory' | 'store'>;

/** Returns `ok` if a token is currently valid, or else the reason why it is not. */
export const verifyToken = (world: VerifyWorld, token: Uint8Array): MatReason => {
  const members = world.facts.get(membersFact);
  if (!members) return 'stale_view';
  const { keys, threshold } = acceptedGroupKeys(world);
  return validateMat(decodeMat(token), {
    clusterId: world.identity.cluster,
    genesisMs: world.config.genesisMs,
    members,
    groupKeys: keys,
    threshold,
    nowMs: clusterNow(world),
    toleratedEpochs: acceptedEpochs(world),
    region: world.config.parameters.matRegion,
    isRevoked: (mat) => revocations.of(world).known.covers(mat),
    isStale: world.facts.get(revocationsStaleFact) ?? true,
  });
};

/** Maximum length of a token in base64. Longer input is not decoded. */
const tokenCharsMax = 4_096;

const decodeTokenBase64 = (base64: string): Uint8Array => {
  try {
    return fromBase64(base64.length > tokenCharsMax ? '' : base64);
  } catch {
    return new Uint8Array();
  }
};

// ── Accepted group keys: the current one and, for a few epochs after a redeal, the previous one ──

const groupKeysKey = 'mat.groupKeys';

type GroupKey = {
  readonly key: Uint8Array;
  /** Number of validators that must sign together with this key. */
  readonly threshold: number;
};
type StoredGroupKeys = {
  readonly present: GroupKey;
  readonly before: (GroupKey & { readonly untilEpoch: number }) | null;
};

type TokenKeyWorld = Pick<NodeActorWorld, 'facts' | 'identity' | 'store' | 'memory'>;

const groupKeysCache = memo(groupKeysKey, (): StoredGroupKeys | undefined => undefined);

const storedKeys = (world: TokenKeyWorld): StoredGroupKeys | undefined =>
  groupKeysCache.of(world) ?? (world.store.get(groupKeysKey) as StoredGroupKeys | undefined);

const currentKey = ({ facts, identity }: TokenKeyWorld): GroupKey | undefined => {
  const key = facts.get(membersFact)?.groupKey;
  const share = identity.groupShare();
  return key && { key, threshold: share === undefined ? 1 : readShareHeader(share).threshold };
};

/**
 * The last epoch in which other validators may accept a previous group key that this validator lacks. This applies to a
 * new validator, or to one with a new disk.
 */
const askPeersUntilEpoch = memo('mat.newUntil', () => -1);

const sameKey = (a: GroupKey, b: GroupKey): boolean => equalBytes(a.key, b.key);

/** Adopts a new group key from the membership, and drops the previous one after its overlap period. */
export const updateGroupKeys = (world: NodeActorWorld): void => {
  const epoch = currentEpoch(world);
  const current = currentKey(world);
  if (epoch === undefined || current === undefined) return;
  const previous = storedKeys(world);
  if (previous === undefined) askPeersUntilEpoch.set(world, epoch + groupKeyOverlapEpochs(world.config.parameters));
  const isNew = previous !== undefined && !sameKey(previous.present, current);
  const before = isNew
    ? { ...previous.present, untilEpoch: epoch + groupKeyOverlapEpochs(world.config.parameters) }
    : (previous?.before ?? null);
  const next = { present: current, before: before !== null && before.untilEpoch >= epoch ? before : null };
  groupKeysCache.set(world, next);
  const isStored = previous !== undefined && !isNew && previous.before === next.before;
  if (!isStored) tryStore(world, () => world.store.put(groupKeysKey, next));
};

/**
 * Returns the accepted group keys and the lowest of their thresholds. The lowest is safe to use, because a valid
 * signature implies that its own key's threshold was met.
 */
export const acceptedGroupKeys = (
  world: TokenKeyWorld,
): { readonly keys: readonly Uint8Array[]; readonly threshold: number } => {
  const { present: current, before } = groupKeysCache.of(world) ?? {
    present: currentKey(world),
    before: storedKeys(world)?.before,
  };
  const all = [current, before].filter((one) => one !== undefined && one !== null);
  return { keys: all.map(({ key }) => key), threshold: Math.min(...all.map(({ threshold }) => threshold)) };
};

/** Asks whether another validator accepts a token, during the period in which this one may lack the signing key. */
const isAcceptedByOthers = async (world: NodeActorWorld, { from, payload }: BusRequest<VerbRequest<'mat.verify'>>) => {
  const { bus, config, facts, identity } = world;
  const members = facts.get(membersFact);
  // Requests from validators are not forwarded, because a validator asks only if it lacks the key too.
  if ((currentEpoch(world) ?? 0) > askPeersUntilEpoch.of(world) || members?.byName(from)?.role === 'validator')
    return false;
  const others = members?.validators.filter(({ name }) => name !== identity.name) ?? [];
  const requests = others.map(async ({ name }) => {
    const { valid } = await askVerb(bus, name, 'mat.verify', payload, { timeoutMs: config.parameters.answerTimeoutMs });
    return valid || Promise.reject(new Error('not valid'));
  });
  return Promise.any(requests).catch(() => false);
};

/** Verifies a token, and consults the other validators if this one may lack the key that signed it. */
const verifyWithPeers = async (
  world: NodeActorWorld,
  token: Uint8Array,
  request: BusRequest<VerbRequest<'mat.verify'>>,
): Promise<MatReason> => {
  const localResult = verifyToken(world, token);
  if (localResult !== 'bad_signature' || !(await isAcceptedByOthers(world, request))) return localResult;
  // The validator that accepted the token may not have received its revocation yet.
  const mat = decodeMat(token);
  return mat !== undefined && revocations.of(world).known.covers(mat) ? 'revoked' : 'ok';
};

// ── Signing for other validators ──

const prepareCommitments = async (world: NodeActorWorld, count: number): Promise<VerbReply<'signer.prepare'>> => {
  if (thresholdOf(world) === 1) throw new UnsignableError('threshold');
  const { groupKey } = readShareHeader(world.identity.groupShare() ?? new Uint8Array());
  const commitments = (await getPendingRequests(world).runTask({ type: 'prepare', count })) as readonly Commitment[];
  return { groupKey: toHex(groupKey), commitments: commitments.map(commitmentToJson) };
};

/**
 * Computes a signature share for another validator. Every signer validates the token itself, and trusts the coordinator
 * only for tokens granted by an operator.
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
  const part = (await getPendingRequests(world).runTask({
    type: 'sign',
    commitments: request.commitments.map(commitmentOf),
    message: signedBytesOf(mat, world.identity.cluster),
  })) as SignatureShare;
  return { part: toHex(part.part) };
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
    const pending = getPendingRequests(world);
    return {
      deliverToken: ({ requestId, token }) => pending.deliver(requestId, token),
      rejectTokens: ({ requestIds, reason }) => pending.reject(requestIds, reason),
      settleSignerTask: ({ requestId, outcome }) => pending.settle(requestId, outcome as SignerResult),
      updateGroupKeys: () => updateGroupKeys(world),
      collectCommitments: (_input, signal) => collectCommitments(world, signal),
      runSigningRound: (round) =>
        round === null
          ? Promise.reject(new SigningRoundError('no signers were selected'))
          : runSigningRound(world, round),
    };
  },
  hears: () => {
    let seen = '';
    return [
      hears(clockFact, ({ epoch, head }) => {
        const now = `${epoch} ${head === null}`;
        if (now === seen) return undefined;
        seen = now;
        return { type: 'epoch.began', epoch };
      }),
    ];
  },
  answers: (world): AnswersOf<typeof matMachine> => {
    const refusals = createBurstLog(world.log, world.clock, rejectionLogBurstMs);
    return {
      'mat.issue': (_, { payload, ...caller }) =>
        issueToken(world, caller, { ...payload, deviceMac: payload.deviceMac ?? deviceMacOf(world, caller.from) }),
      'mat.grant': (_, request) => {
        const { device = '', epoch } = request.payload;
        const devicePseudonym = request.payload.devicePseudonym ?? pseudonymOfDevice(world, device, epoch);
        audit(world.log, request, { devicePseudonym, epoch });
        return issueToken(world, request, { devicePseudonym, epoch });
      },
      'mat.verify': async (_, request) => {
        const token = decodeTokenBase64(request.payload.token);
        const reason = await verifyWithPeers(world, token, request);
        if (reason === 'ok') return { valid: true, reason };
        world.metrics.count('tokens_refused_total', { reason });
        const matId = decodeMat(token)?.matId;
        refusals.warn('token_refused', { reason, matId: matId && toHex(matId), from: request.from });
        return { valid: false, reason };
      },
      'signer.prepare': (_, { payload }) => prepareCommitments(world, payload.count),
      'signer.sign': (_, { payload, from }) => createSignatureShare(world, from, payload),
    };
  },
});
