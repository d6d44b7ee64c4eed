/** What the nodes of a ledger say to one another (docs/ledger.md); bytes are laid out as in docs/wire.md, section 8. */
import { z } from 'zod';
import { by, everyone, hex, nodeName, nothing, operators, type Verbs } from '../declaration.ts';
import { strategies } from './config.ts';

const height = z.int().min(0);
/** Checked where they are read. */
const bytes = (what: string) =>
  z.unknown().describe(`${what}: bytes (docs/wire.md, section 8); ask in CBOR.`) as unknown as z.ZodType<Uint8Array>;

// ── Catching up ─────────────────────────────────────────────────────────────

const deflate = z.boolean().optional().describe('Whether the bytes may be compressed (raw deflate, RFC 1951).');

export const questionSchema = z.discriminatedUnion('want', [
  z.object({ want: z.literal('head') }).describe('Its last block, with the proof that it is final.'),
  z.object({ want: z.literal('headers'), from: height, to: height, deflate }).describe('Headers, ascending.'),
  z
    .object({ want: z.literal('payloads'), from: height, to: height, deflate })
    .describe('Payloads, ascending; as many as fit.'),
  z
    .object({ want: z.literal('blocks'), from: height, to: height, deflate })
    .describe('Blocks that bring their own signatures, ascending; as many as fit.'),
  z.object({ want: z.literal('sets'), after: height }).describe('The changes of the validator set after this number.'),
  z
    .object({ want: z.literal('snapshot'), height: height.optional() })
    .describe('The block of its newest snapshot, or of that height, with proof.'),
  z
    .object({
      want: z.literal('chunk'),
      height,
      bucket: z.int().min(0).max(1_023),
      buckets: z.int().min(1).max(1_024).optional().describe('At most so many; default: as many as fit.'),
      at: height.optional().describe('From this byte on, for who can join a long chunk that comes in parts.'),
      deflate,
    })
    .describe('Part of that snapshot.'),
  z.object({ want: z.literal('leaves'), height }).describe('The hashes of all buckets of that snapshot.'),
]);
export type Question = z.infer<typeof questionSchema>;

/** Why a peer does not answer: none of these is a fault. */
export const refusals = ['busy', 'pruned', 'unknown'] as const;
export type LedgerRefusal = (typeof refusals)[number];

/** Bytes, or why not. */
export const replySchema = z.object({
  bytes: bytes('What was asked for').optional(),
  refused: z.enum(refusals).optional(),
  first: height.optional().describe('Lowest height that this node has.'),
  afterMs: z.int().optional().describe('When to ask again, after `busy`.'),
  deflated: z.boolean().optional().describe('Whether `bytes` are compressed (raw deflate, RFC 1951).'),
});
export type Reply = Readonly<z.infer<typeof replySchema>>;

/** Largest reply: with its envelope it fits into a NATS message of 1 MiB. */
export const replyBytesMax = 655_360;
export const headersMax = 3_900;

// ── Deciding on a block ─────────────────────────────────────────────────────

/** What the head asks of the other validators for a block. */
export const roundSchema = z.discriminatedUnion('step', [
  z.object({ step: z.literal('lock'), view: height }).describe('What are you locked on? Vote in no earlier view.'),
  z
    .object({
      step: z.literal('prepare'),
      view: height,
      block: bytes('The block'),
      justify: bytes('Its certificate').optional(),
    })
    .describe('A vote for this block.'),
  z.object({ step: z.literal('commit'), certificate: bytes('Its certificate') }).describe('A vote to make it final.'),
  z.object({ step: z.literal('decided'), block: bytes('The block'), proof: bytes('Its header and commit proof') }),
]);

export const roundReplySchema = z.object({
  height,
  refused: z.string().optional().describe('Why there is no vote.'),
  signature: bytes('The vote').optional(),
  certificate: bytes('What it is locked on').optional(),
  block: bytes('The block of that certificate').optional(),
});

export type RoundRequest = z.infer<typeof roundSchema>;
export type RoundReply = z.infer<typeof roundReplySchema>;

/** Views of a term: a head that writes one block a minute needs two years for them. */
export const viewsPerTerm = 2 ** 20;
/** The election term whose head may propose in a view. */
export const termOfView = (view: number): number => Math.floor(view / viewsPerTerm);

// ── Status ──────────────────────────────────────────────────────────────────

export const syncProgressSchema = z.object({
  currentHeight: height,
  targetHeight: height,
  syncedBlocks: height,
  remainingBlocks: height,
  syncPercentage: z.number(),
  estimatedCompletionMs: z.number().nullable(),
  downloadRate: z.number().describe('Blocks per second.'),
  currentStrategy: z.enum(strategies).nullable(),
  trend: z.enum(['faster', 'steady', 'slower', 'stalled']),
});

export const ledgerStatusSchema = z.object({
  state: z.enum(['looking', 'syncing', 'inStep', 'waiting', 'stopped', 'halted']),
  height,
  targetHeight: height.describe('The highest block that another validator has proved.'),
  strategy: z.enum(strategies).nullable(),
  peers: z.int(),
  reason: z.string().nullable().describe('Code of the failure that it waits after.'),
  votes: z.boolean().describe('Whether this validator takes part in decisions now.'),
  hash: hex(32).nullable().describe('Of the last block.'),
  progress: syncProgressSchema,
});
export type LedgerStatus = z.infer<typeof ledgerStatusSchema>;

export const shownBlockSchema = z.object({
  height,
  hash: hex(32),
  parent: hex(32),
  view: z.int(),
  timeMs: z.number(),
  proposer: nodeName.nullable().describe('Null if it is no member any more.'),
  entries: z
    .array(z.object({ key: z.string(), value: z.string().nullable().describe('Null if it was deleted.') }))
    .describe('What the block has changed.'),
});
export type ShownBlock = z.infer<typeof shownBlockSchema>;

// ── Verbs ───────────────────────────────────────────────────────────────────

export const ledgerVerbs = {
  'ledger.status': {
    summary: 'How far this validator’s ledger is, and how it catches up.',
    request: nothing,
    reply: ledgerStatusSchema,
    askedBy: everyone,
    answeredBy: ['validator'],
    any: true,
    reads: true,
  },
  'ledger.show': {
    summary: 'One block of the ledger.',
    request: z.object({ height: height.optional().describe('Default: the last.') }),
    reply: shownBlockSchema,
    askedBy: everyone,
    answeredBy: ['validator'],
    any: true,
    reads: true,
  },
  'ledger.start': {
    summary: 'Catch up now, also after a stop or a halt.',
    request: z.object({ to: height.optional(), strategy: z.enum(strategies).optional(), by }),
    reply: nothing,
    askedBy: operators,
    answeredBy: ['validator'],
    any: false,
    audited: true,
  },
  'ledger.stop': {
    summary: 'Fetch no more blocks, and take no part in decisions, until `ledger.start`.',
    request: z.object({ by }),
    reply: nothing,
    askedBy: operators,
    answeredBy: ['validator'],
    any: false,
    audited: true,
  },
  'ledger.fetch': {
    summary: 'Blocks, proofs and snapshots for a node that was away.',
    request: questionSchema,
    reply: replySchema,
    askedBy: ['validator', 'device', 'client'],
    answeredBy: ['validator'],
    any: false,
  },
  'ledger.origin': {
    summary: 'The membership, as it was signed, whose validators decided on the first block.',
    request: nothing,
    reply: z.object({ envelope: z.unknown() }),
    askedBy: ['validator'],
    answeredBy: ['validator'],
    any: false,
  },
  'ledger.round': {
    summary: 'The head asks for votes, and says what was decided.',
    request: roundSchema,
    reply: roundReplySchema,
    askedBy: ['validator'],
    answeredBy: ['validator'],
    any: false,
  },
} as const satisfies Verbs;
