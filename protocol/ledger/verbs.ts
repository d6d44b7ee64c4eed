/**
 * The ledger's RPC methods (docs/ledger.md). The byte layouts are described in docs/wire.md, section 8.
 *
 * Consensus follows HotStuff-2, in numbered rounds called views. Snapshots of the state are fetched in chunks, each of
 * which is a range of hash buckets (`state.ts`).
 */

import {
  allRoles,
  callerSchema,
  emptySchema,
  hex,
  nodeName,
  operatorRoles,
  type RpcMethodTable,
} from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { envelopeSchema } from '../membership/envelope.ts';
import { strategies } from './syncStrategies.ts';

const heightSchema = z.int().min(0);
/** Declares a byte field. Its content is validated when it is decoded. */
const bytesField = (description: string) =>
  z
    .unknown()
    .describe(
      `${description}, as bytes (docs/wire.md, section 8). Requires a CBOR request.`,
    ) as unknown as z.ZodType<Uint8Array>;

// ── Catching up ─────────────────────────────────────────────────────────────

const deflateField = z.boolean().optional().describe('Whether the bytes may be compressed (raw deflate, RFC 1951).');

/** A sync request to a peer. `want` specifies the kind of data to return. */
export const questionSchema = z.discriminatedUnion('want', [
  z.object({ want: z.literal('head') }).describe("Requests the peer's last block with its commit proof."),
  z
    .object({ want: z.literal('headers'), from: heightSchema, to: heightSchema, deflate: deflateField })
    .describe('Requests headers in ascending order.'),
  z
    .object({ want: z.literal('payloads'), from: heightSchema, to: heightSchema, deflate: deflateField })
    .describe('Requests as many payloads as fit in a reply, in ascending order.'),
  z
    .object({ want: z.literal('blocks'), from: heightSchema, to: heightSchema, deflate: deflateField })
    .describe('Requests as many blocks as fit in a reply, in ascending order. Each block carries its own signatures.'),
  z
    .object({ want: z.literal('sets'), after: heightSchema })
    .describe('Requests the validator set changes that follow the given set number.'),
  z
    .object({ want: z.literal('snapshot'), height: heightSchema.optional() })
    .describe('Requests the block and proof for the newest snapshot, or for the snapshot at the given height.'),
  z
    .object({
      want: z.literal('chunk'),
      height: heightSchema,
      bucket: z.int().min(0).max(1_023),
      buckets: z.int().min(1).max(1_024).optional().describe('Maximum number of buckets. Default: as many as fit.'),
      at: heightSchema
        .optional()
        .describe('Byte offset within the chunk. Set it to receive an oversized chunk in parts.'),
      deflate: deflateField,
    })
    .describe('Requests one chunk of a snapshot.'),
  z.object({ want: z.literal('leaves'), height: heightSchema }).describe("Requests all of a snapshot's bucket hashes."),
]);
export type SyncPeerRequest = z.infer<typeof questionSchema>;

/** Reasons for which a peer may decline a request. None of them counts as misbehaviour. */
const rejectionReasons = ['busy', 'pruned', 'unknown'] as const;

/** The requested bytes, or the reason why the request was declined. */
export const replySchema = z.object({
  bytes: bytesField('The requested data').optional(),
  refused: z.enum(rejectionReasons).optional(),
  first: heightSchema.optional().describe('The lowest block height stored on this node.'),
  afterMs: z.int().optional().describe('How long to wait before retrying after `busy`.'),
  deflated: z.boolean().optional().describe('Whether `bytes` are compressed (raw deflate, RFC 1951).'),
});
export type SyncPeerReply = Readonly<z.infer<typeof replySchema>>;

/** Maximum reply size. With its envelope, a reply must fit in a 1 MiB NATS message. */
export const replyBytesMax = 655_360;
/** Maximum number of block headers in one reply. */
export const headersMax = 3_900;

// ── Consensus ──

/** The consensus messages that the leader sends to the other validators. */
export const roundRequestSchema = z.discriminatedUnion('step', [
  z
    .object({ step: z.literal('lock'), view: heightSchema })
    .describe("Requests the validator's locked block and a promise not to vote in an earlier view."),
  z
    .object({
      step: z.literal('prepare'),
      view: heightSchema,
      block: bytesField('The block'),
      justify: bytesField("The block's certificate").optional(),
    })
    .describe('Requests a prepare vote for this block.'),
  z
    .object({ step: z.literal('commit'), certificate: bytesField("The block's certificate") })
    .describe('Requests a commit vote for this certificate.'),
  z.object({
    step: z.literal('decided'),
    block: bytesField('The block'),
    proof: bytesField("The block's header and commit proof"),
  }),
]);

export const roundReplySchema = z.object({
  height: heightSchema,
  refused: z.string().optional().describe('Why the validator did not vote.'),
  signature: bytesField('The vote').optional(),
  certificate: bytesField('The certificate that the validator is locked on').optional(),
  block: bytesField('The locked block').optional(),
});

export type RoundRequest = z.infer<typeof roundRequestSchema>;
export type RoundReply = z.infer<typeof roundReplySchema>;

/** Number of views per term. Every round uses one, even if it fails. A leader that runs out claims a new term. */
export const viewsPerTerm = 2 ** 20;
/** Returns the election term whose leader may propose in a view. */
export const termOfView = (view: number): number => Math.floor(view / viewsPerTerm);

// ── Status ──────────────────────────────────────────────────────────────────

const syncProgressSchema = z.object({
  currentHeight: heightSchema,
  targetHeight: heightSchema,
  syncedBlocks: heightSchema,
  remainingBlocks: heightSchema,
  syncPercentage: z.number(),
  estimatedCompletionMs: z.number().nullable(),
  downloadRate: z.number().describe('Blocks per second.'),
  currentStrategy: z.enum(strategies).nullable(),
  trend: z.enum(['faster', 'steady', 'slower', 'stalled']),
});

export const ledgerStatusSchema = z.object({
  state: z.enum(['looking', 'syncing', 'inStep', 'waiting', 'stopped', 'halted']),
  height: heightSchema,
  targetHeight: heightSchema.describe('The highest block that another validator has proved to be final.'),
  strategy: z.enum(strategies).nullable(),
  peers: z.int(),
  reason: z.string().nullable().describe('Error code of the failure that caused the current backoff.'),
  votes: z.boolean().describe('Whether this validator is currently voting.'),
  hasVoted: z.boolean().describe('Whether the store holds a commit vote. False after the store was lost.'),
  hash: hex(32).nullable().describe('Hash of the last block.'),
  progress: syncProgressSchema,
  nextSet: z
    .object({
      number: heightSchema,
      keys: z.array(hex(32)),
      needsRecovery: z.boolean().describe('Whether the membership has too few of these keys for a quorum.'),
    })
    .nullable()
    .describe('The validator set that votes on the next block. Null until it is known.'),
});
export type LedgerStatus = z.infer<typeof ledgerStatusSchema>;

export const blockSummarySchema = z.object({
  height: heightSchema,
  hash: hex(32),
  parent: hex(32),
  view: z.int(),
  timeMs: z.number(),
  proposer: nodeName.nullable().describe('Null if the proposer is no longer a member.'),
  entries: z
    .array(z.object({ key: z.string(), value: z.string().nullable().describe('Null if the entry was deleted.') }))
    .describe('The state changes made by the block.'),
});
export type BlockSummary = z.infer<typeof blockSummarySchema>;

// ── RPC methods ──

export const ledgerMethods = {
  'ledger.status': {
    summary: "Returns this validator's ledger height and sync progress.",
    request: emptySchema,
    reply: ledgerStatusSchema,
    askedBy: allRoles,
    answeredBy: ['validator'],
    any: true,
    reads: true,
  },
  'ledger.show': {
    summary: 'Returns one block of the ledger.',
    request: z.object({ height: heightSchema.optional().describe('Default: the last block.') }),
    reply: blockSummarySchema,
    askedBy: allRoles,
    answeredBy: ['validator'],
    any: true,
    reads: true,
  },
  'ledger.start': {
    summary: 'Starts syncing now, even after a stop or a halt.',
    request: z.object({
      to: heightSchema.optional(),
      strategy: z.enum(strategies).optional(),
      acceptLoss: z
        .boolean()
        .optional()
        .describe('Whether a sole validator continues without the blocks that it has lost.'),
      by: callerSchema,
    }),
    reply: emptySchema,
    askedBy: operatorRoles,
    answeredBy: ['validator'],
    any: false,
    audited: true,
  },
  'ledger.stop': {
    summary: 'Stops fetching blocks and voting until `ledger.start` is called.',
    request: z.object({ by: callerSchema }),
    reply: emptySchema,
    askedBy: operatorRoles,
    answeredBy: ['validator'],
    any: false,
    audited: true,
  },
  'ledger.recover': {
    summary:
      "Stores an administrator's authorisation for the current validators to continue a ledger without a quorum.",
    request: z.object({ envelope: envelopeSchema, by: callerSchema }),
    reply: emptySchema,
    askedBy: operatorRoles,
    answeredBy: ['validator'],
    any: false,
    audited: true,
  },
  'ledger.fetch': {
    summary: 'Returns blocks, proofs and snapshots to a node that is catching up.',
    request: questionSchema,
    reply: replySchema,
    askedBy: ['validator', 'device', 'client'],
    answeredBy: ['validator'],
    any: false,
  },
  'ledger.origin': {
    summary: 'Returns the signed membership whose validators voted on the first block.',
    request: emptySchema,
    reply: z.object({ envelope: z.unknown() }),
    askedBy: ['validator'],
    answeredBy: ['validator'],
    any: false,
  },
  'ledger.round': {
    summary: 'Carries one consensus step, in which the leader requests votes or announces a committed block.',
    request: roundRequestSchema,
    reply: roundReplySchema,
    askedBy: ['validator'],
    answeredBy: ['validator'],
    any: false,
  },
} as const satisfies RpcMethodTable;
