/**
 * Lets a client verify admission tokens (`mat`) without a request for each one. It keeps a copy of the validators'
 * time, revocations and group keys, which sign the tokens, and applies the validators' own rules (`validateToken`).
 * This file also declares the RPC method that fetches that state.
 *
 * Successive replies can come from different validators, one of which may lag. Revocations are therefore merged instead
 * of replaced. Group keys are tracked per validator, because a new validator lacks the previous key.
 */

import { fromHex, toHex } from '../bytes.ts';
import { epochSchema, hex, nodeName, publicQueryOptions, type RpcMethodSpec } from '../declaration.ts';
import { IsochronError } from '../errors.ts';
import type { RandomBytes } from '../identity/identity.ts';
import * as z from '../lazyZod.ts';
import type { Mat } from '../messages.ts';
import { epochAt, epochsAround } from '../time/epochs.ts';
import { hasClusterPrefix, type MatReason, Revocations, validateToken } from './mats.ts';

/** Maximum number of revocations per reply. A full reply takes about a third of the default NATS message size limit. */
export const revocationsPerReplyMax = 5_000;

/** Maximum number of cursors in a request. A verifier drops those of the validators that replied least recently. */
const cursorsMax = 16;

const cursorSchema = z.object({
  run: hex(8).describe("Identifies the validator's process, because versions start again in each one."),
  version: z.int().min(0),
});
type Cursor = z.infer<typeof cursorSchema>;

const requestSchema = z.object({
  since: z
    .array(cursorSchema.extend({ validator: nodeName }))
    .max(cursorsMax)
    .optional()
    .describe('The `cursor` of earlier replies. A validator that finds its own lists only the changes since then.'),
  revocationsHash: hex(32)
    .optional()
    .describe('The hash from an earlier reply. If it is unchanged, no revocations are listed.'),
  after: hex(16).optional().describe('Lists only the revocations whose ID sorts after this one.'),
  nonce: hex(16).optional().describe('A random value that asks for a signed reply, and proves that it is fresh.'),
  confirmWithinMs: z
    .number()
    .min(0)
    .optional()
    .describe('If `unconfirmedMs` would be higher, the validator first compares its revocations with the others.'),
});

export const verifierStateMethod = {
  summary: 'Returns the keys, time and revocations that are needed to verify tokens offline.',
  request: requestSchema,
  // Unknown fields are retained, because the signature covers them.
  reply: z.looseObject({
    request: requestSchema.describe('The request, which determines the revocations that are omitted.'),
    validator: nodeName.describe('The validator that replied, from which any further pages must be requested.'),
    nowMs: z.number().describe('Cluster time, Unix ms.'),
    genesisMs: z.number().describe('The start of epoch 0, Unix ms.'),
    epochDurationMs: z.int().positive(),
    epochTolerance: z.int().min(0).max(255),
    ttlMs: z.int().positive().describe('The maximum lifetime of new tokens.'),
    region: z.string(),
    groupKeys: z.array(hex(32)).describe('The current group key, followed by the recently replaced ones.'),
    threshold: z.int().describe('The number of validators that must have signed a token.'),
    validatorMacs: z.array(hex(6)),
    stale: z.boolean().describe('Whether this validator may have missed a revocation.'),
    revocationsHash: hex(32),
    revocations: z.array(z.object({ matId: hex(16), epoch: epochSchema })).max(revocationsPerReplyMax),
    more: z.boolean().describe('Whether more revocations follow.'),
    cursor: cursorSchema.describe('The state of the revocations that this reply completes.'),
    unconfirmedMs: z
      .number()
      .min(0)
      .nullable()
      .describe(
        "The time since this validator's revocations matched those of a majority, or null if they have not since it started.",
      ),
    membership: hex(32).optional().describe("The hash of this validator's membership."),
    revocationVersion: z.int().describe('Grows with every revocation in that membership.'),
    signature: hex(64).optional().describe("The validator's signature (docs/wire.md), if the request has a `nonce`."),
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
  /** Whether the copy only lists revocations, so that the validators need not confirm them with each other. */
  readonly isListOnly?: boolean;
  /** Authenticates the replies (`stateTrust.ts`). A validator that reads its own state can do without it. */
  readonly trust?: {
    readonly random: RandomBytes;
    authenticate(reply: VerifierStateReply): Promise<VerifierStateReply>;
    countKeyRevocations?(): number;
  };
}

interface TimedReply {
  readonly reply: VerifierStateReply;
  /** When the request was sent, on the local monotonic clock. */
  readonly sentAtMs: number;
  /** The same moment on the wall clock, which unlike the monotonic clock advances while the machine is suspended. */
  readonly sentAtWallMs: number;
  readonly roundTripMs: number;
  /** The number of group key revocations that were known when the reply was accepted. */
  readonly keyRevocations: number;
}

/**
 * The state is refreshed at least this many times per `maxAgeMs`, so that one failed refresh does not make it stale.
 */
export const refreshesPerMaxAge = 4;
const nonceBytes = 16;

export class VerifierStateReplica {
  readonly #options: ReplicaOptions;
  readonly #repliesByValidator = new Map<string, TimedReply>();
  /** For each validator, the state of its list up to which every entry has been merged here. */
  readonly #cursors = new Map<string, Cursor>();
  #latestReply: TimedReply | undefined;
  /** The latest reply from a validator that had not missed any revocation. */
  #latestCompleteReply: TimedReply | undefined;
  /** The complete reply whose revocations a majority of the validators confirmed most recently. */
  #bestConfirmedReply: TimedReply | undefined;
  #revocations: Revocations | undefined;

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  /**
   * Fetches the current state, and returns whether the revocations changed. Calls must not overlap.
   * @throws REPLY_INVALID or the errors of `fetchPage`, in which case the copy is unchanged
   */
  async refresh(): Promise<boolean> {
    const { clock, isListOnly, trust } = this.#options;
    const sentAtMs = clock.elapsed();
    const sentAtWallMs = clock.now();
    const { reply, roundTripMs } = await this.#fetchPage('any', {
      revocationsHash: this.#latestReply?.reply.revocationsHash,
      since:
        this.#cursors.size === 0
          ? undefined
          : [...this.#cursors].map(([validator, cursor]) => ({ ...cursor, validator })),
      confirmWithinMs:
        isListOnly || !trust ? undefined : Math.min(this.maxAgeMs / refreshesPerMaxAge, Number.MAX_SAFE_INTEGER),
    });
    const timedReply = {
      reply,
      sentAtMs,
      sentAtWallMs,
      roundTripMs,
      keyRevocations: trust?.countKeyRevocations?.() ?? 0,
    };
    const entries = [...reply.revocations];
    for (let page = reply; page.more; ) {
      page = (await this.#fetchPage(reply.validator, { after: entries.at(-1)?.matId })).reply;
      entries.push(...page.revocations);
    }

    this.#latestReply = timedReply;
    this.#repliesByValidator.set(reply.validator, timedReply);
    if (!reply.stale) this.#latestCompleteReply = timedReply;
    if (!reply.stale && this.#confirmedAgeMs(timedReply) <= this.ageMs) this.#bestConfirmedReply = timedReply;
    this.#revocations ??= new Revocations(reply.epochTolerance);
    const epoch = epochAt(reply.nowMs, reply);
    const revocations = entries.map((entry) => ({ ...entry, matId: fromHex(entry.matId) }));
    const hasNewEntries = this.#revocations.merge(revocations, epoch).length > 0;
    const hasExpiredEntries = this.#revocations.forget(epoch);
    const isComplete = entries.every(({ matId }) => this.#revocations?.has(matId));
    if (isComplete) this.#advanceCursor(reply, this.#revocations);
    return hasNewEntries || hasExpiredEntries;
  }

  /**
   * A cursor hides everything before it, so it advances only if this copy holds the validator's whole list. A reply that
   * omits its entries proves nothing, because the matching hash may have come from a stolen validator.
   */
  #advanceCursor(reply: VerifierStateReply, revocations: Revocations): void {
    const { cursor, request, revocationsHash, validator } = reply;
    const hasOmittedEntries = request.revocationsHash === revocationsHash;
    const holdsList = (): boolean => toHex(revocations.hash(epochAt(reply.nowMs, reply))) === revocationsHash;
    if (hasOmittedEntries && !holdsList()) return;
    this.#cursors.delete(validator);
    this.#cursors.set(validator, cursor);
    for (const name of [...this.#cursors.keys()].slice(0, -cursorsMax)) this.#cursors.delete(name);
  }

  /** The time for which revocations may have been missed, here or by the validators that replied. */
  get ageMs(): number {
    return this.#bestConfirmedReply === undefined
      ? Number.POSITIVE_INFINITY
      : this.#confirmedAgeMs(this.#bestConfirmedReply);
  }

  get maxAgeMs(): number {
    return this.#options.maxAgeMs ?? (this.#latestReply?.reply.ttlMs ?? 0) / 2;
  }

  /** Whether revocations may have been missed for longer than `maxAgeMs`, in which case all tokens are rejected. */
  get isStale(): boolean {
    const complete = this.#latestCompleteReply;
    if (complete === undefined) return true;
    // Each of two validators is meant to serve alone while the other is down, so by default it needs no confirmation.
    const acceptsLoneValidator = this.#options.maxAgeMs === undefined && complete.reply.validatorMacs.length === 2;
    return (acceptsLoneValidator ? this.#replyAgeMs(complete) : this.ageMs) > this.maxAgeMs;
  }

  /** Returns the IDs of the revoked tokens in hex. The entries that revoke a whole pseudonym are omitted. */
  revokedTokenIds(): readonly string[] {
    const cluster = { clusterId: this.#options.cluster, genesisMs: this.#latestReply?.reply.genesisMs ?? 0 };
    const ids = this.#revocations?.entries(0).map(([matId]) => matId) ?? [];
    return ids.filter((matId) => hasClusterPrefix(cluster, fromHex(matId)));
  }

  verify(mat: Mat | undefined): MatReason {
    const latest = this.#latestReply;
    const keyRevocations = this.#options.trust?.countKeyRevocations?.() ?? 0;
    if (latest?.keyRevocations !== keyRevocations) return 'stale_view';
    const { reply } = latest;
    // As in NTP, the validator is assumed to have read its clock halfway through the round trip.
    const nowMs = reply.nowMs + this.#replyAgeMs(latest) - latest.roundTripMs / 2;
    const recentReplies = [...this.#repliesByValidator.values()]
      .filter((timedReply) => timedReply.keyRevocations === keyRevocations)
      .filter((timedReply) => latest.sentAtMs - timedReply.sentAtMs <= reply.ttlMs / 2)
      .map((timedReply) => timedReply.reply);
    return validateToken(mat, {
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
  async #fetchPage(to: string, pageRequest: VerifierStateRequest) {
    const { clock, fetchPage, trust } = this.#options;
    const request = { ...pageRequest, nonce: trust && toHex(trust.random(nonceBytes)) };
    const sentAtMs = clock.elapsed();
    const reply = await fetchPage(to, request);
    const roundTripMs = clock.elapsed() - sentAtMs;
    const { after, nonce, revocationsHash, since } = reply.request;
    const isFresh = nonce === request.nonce;
    const hasOwnCursors = JSON.stringify(since) === JSON.stringify(request.since);
    if (!isFresh || !hasOwnCursors || revocationsHash !== request.revocationsHash || after !== request.after)
      throw new IsochronError('REPLY_INVALID', 502, `${reply.validator} replied to a different mat.state request`);
    return { reply: (await trust?.authenticate(reply)) ?? reply, roundTripMs };
  }

  #confirmedAgeMs(timedReply: TimedReply): number {
    return this.#replyAgeMs(timedReply) + (timedReply.reply.unconfirmedMs ?? Number.POSITIVE_INFINITY);
  }

  #replyAgeMs({ sentAtMs, sentAtWallMs }: TimedReply): number {
    const { clock } = this.#options;
    return Math.max(clock.elapsed() - sentAtMs, clock.now() - sentAtWallMs);
  }
}
