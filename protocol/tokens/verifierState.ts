/**
 * A copy of the state with which validators verify tokens, and the RPC method that fetches it. The copy applies the
 * validators' own rules (`validateToken`), so a token can be verified without a request.
 *
 * Successive replies can come from different validators, one of which may lag. Revocations are therefore merged instead
 * of replaced. Group keys are tracked per validator, because a new validator lacks the previous key.
 */
import { z } from 'zod';
import { fromHex } from '../bytes.ts';
import { epochSchema, hex, nodeName, publicQueryOptions, type RpcMethodSpec } from '../declaration.ts';
import { IsochronError } from '../errors.ts';
import { epochAt, epochsAround } from '../time/epochs.ts';
import { decodeToken, hasClusterPrefix, type MatReason, Revocations, validateToken } from './mats.ts';

/** Maximum number of revocations per reply. A full reply takes about a third of the default NATS message size limit. */
export const revocationsPerReplyMax = 5_000;

const requestSchema = z.object({
  revocationsHash: hex(32)
    .optional()
    .describe('The hash from an earlier reply. If it is unchanged, no revocations are listed.'),
  after: hex(16).optional().describe('Lists only the revocations whose ID sorts after this one.'),
});

export const verifierStateMethod = {
  summary: 'Returns the keys, time and revocations that are needed to verify tokens offline.',
  request: requestSchema,
  reply: z.object({
    request: requestSchema.describe('The request, which determines the revocations that are omitted.'),
    validator: nodeName.describe('The validator that replied, from which any further pages must be requested.'),
    nowMs: z.number().describe('Cluster time, Unix ms.'),
    genesisMs: z.number().describe('The start of epoch 0, Unix ms.'),
    epochDurationMs: z.int().positive(),
    epochTolerance: z.int().min(0).max(255),
    ttlMs: z.int().positive().describe('The lifetime of new tokens.'),
    region: z.string(),
    groupKeys: z.array(hex(32)).describe('The current group key, followed by a recently replaced one.'),
    threshold: z.int().describe('The number of validators that must have signed a token.'),
    validatorMacs: z.array(hex(6)),
    stale: z.boolean().describe('Whether this validator may have missed a revocation.'),
    revocationsHash: hex(32),
    revocations: z.array(z.object({ matId: hex(16), epoch: epochSchema })).max(revocationsPerReplyMax),
    more: z.boolean().describe('Whether more revocations follow.'),
  }),
  ...publicQueryOptions,
  answeredBy: ['validator'],
} as const satisfies RpcMethodSpec;

export type VerifierStateRequest = z.infer<typeof verifierStateMethod.request>;
export type VerifierStateReply = z.infer<typeof verifierStateMethod.reply>;

interface ReplicaOptions {
  readonly cluster: string;
  readonly clock: { now(): number; elapsed(): number };
  /** Calls `mat.state` on a validator, or on `any`. */
  readonly fetchPage: (to: string, request: VerifierStateRequest) => Promise<VerifierStateReply>;
  /** Maximum age of the cached state, after which all tokens are rejected. Default: half of the token lifetime. */
  readonly maxAgeMs?: number | undefined;
}

interface TimedReply {
  readonly reply: VerifierStateReply;
  /** When the request was sent, on the local monotonic clock. */
  readonly sentAtMs: number;
  /** The same moment on the wall clock, which unlike the monotonic clock advances while the machine is suspended. */
  readonly sentAtWallMs: number;
  readonly roundTripMs: number;
}

export class VerifierStateReplica {
  readonly #options: ReplicaOptions;
  readonly #repliesByValidator = new Map<string, TimedReply>();
  #latestReply: TimedReply | undefined;
  /** The latest reply from a validator that had not missed any revocation. */
  #latestCompleteReply: TimedReply | undefined;
  #revocations: Revocations | undefined;

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  /**
   * Fetches the current state, and returns whether the revocations changed. Calls must not overlap.
   * @throws REPLY_INVALID or the errors of `fetchPage`, in which case the copy is unchanged
   */
  async refresh(): Promise<boolean> {
    const { clock } = this.#options;
    const sentAtMs = clock.elapsed();
    const sentAtWallMs = clock.now();
    const reply = await this.#fetchPage('any', { revocationsHash: this.#latestReply?.reply.revocationsHash });
    const timedReply = { reply, sentAtMs, sentAtWallMs, roundTripMs: clock.elapsed() - sentAtMs };
    const entries = [...reply.revocations];
    for (let page = reply; page.more; ) {
      page = await this.#fetchPage(reply.validator, { after: entries.at(-1)?.matId });
      entries.push(...page.revocations);
    }

    this.#latestReply = timedReply;
    this.#repliesByValidator.set(reply.validator, timedReply);
    if (!reply.stale) this.#latestCompleteReply = timedReply;
    this.#revocations ??= new Revocations(reply.epochTolerance);
    const epoch = epochAt(reply.nowMs, reply);
    const revocations = entries.map((entry) => ({ ...entry, matId: fromHex(entry.matId) }));
    const hasNewEntries = this.#revocations.merge(revocations, epoch).length > 0;
    const hasExpiredEntries = this.#revocations.forget(epoch);
    return hasNewEntries || hasExpiredEntries;
  }

  /** The time since a validator last confirmed that the revocations were complete. */
  get ageMs(): number {
    return this.#latestCompleteReply === undefined
      ? Number.POSITIVE_INFINITY
      : this.#replyAgeMs(this.#latestCompleteReply);
  }

  get maxAgeMs(): number {
    return this.#options.maxAgeMs ?? (this.#latestReply?.reply.ttlMs ?? 0) / 2;
  }

  get isStale(): boolean {
    return this.#latestCompleteReply === undefined || this.ageMs > this.maxAgeMs;
  }

  /** Returns the IDs of the revoked tokens in hex. The entries that revoke a whole pseudonym are omitted. */
  revokedTokenIds(): readonly string[] {
    const cluster = { clusterId: this.#options.cluster, genesisMs: this.#latestReply?.reply.genesisMs ?? 0 };
    const ids = this.#revocations?.entries(0).map(([matId]) => matId) ?? [];
    return ids.filter((matId) => hasClusterPrefix(cluster, fromHex(matId)));
  }

  verify(token: Uint8Array): MatReason {
    const latest = this.#latestReply;
    if (latest === undefined) return 'stale_view';
    const { reply } = latest;
    // As in NTP, the validator is assumed to have read its clock halfway through the round trip.
    const nowMs = reply.nowMs + this.#replyAgeMs(latest) - latest.roundTripMs / 2;
    const recentReplies = [...this.#repliesByValidator.values()]
      .filter((timedReply) => latest.sentAtMs - timedReply.sentAtMs <= reply.ttlMs / 2)
      .map((timedReply) => timedReply.reply);
    return validateToken(decodeToken(token), {
      clusterId: this.#options.cluster,
      genesisMs: reply.genesisMs,
      members: { byMac: (mac) => (reply.validatorMacs.includes(mac) ? { role: 'validator' } : undefined) },
      groupKeys: [...new Set(recentReplies.flatMap(({ groupKeys }) => groupKeys))].map((key) => fromHex(key)),
      threshold: Math.min(...recentReplies.map(({ threshold }) => threshold)),
      nowMs,
      toleratedEpochs: epochsAround(epochAt(nowMs, reply), reply.epochTolerance),
      region: reply.region,
      isRevoked: (mat) => this.#revocations?.covers(mat) === true,
      isStale: this.isStale,
    });
  }

  /**
   * Fetches a page, and checks that the reply matches this request. A client with the same credentials could redirect
   * its own reply to this client's inbox, and that reply might omit revocations.
   */
  async #fetchPage(to: string, request: VerifierStateRequest): Promise<VerifierStateReply> {
    const reply = await this.#options.fetchPage(to, request);
    if (reply.request.revocationsHash === request.revocationsHash && reply.request.after === request.after)
      return reply;
    throw new IsochronError('REPLY_INVALID', 502, `${reply.validator} replied to a different mat.state request`);
  }

  #replyAgeMs({ sentAtMs, sentAtWallMs }: TimedReply): number {
    const { clock } = this.#options;
    return Math.max(clock.elapsed() - sentAtMs, clock.now() - sentAtWallMs);
  }
}
