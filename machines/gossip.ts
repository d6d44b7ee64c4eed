/**
 * Statechart of revocation gossip, an anti-entropy protocol in which validators exchange the list of revoked tokens. It
 * has three parallel regions: `peers`, `consistency` and `exchange`.
 *
 * A validator's list is confirmed when its digest matches another validator's. A validator that can reach others but
 * has not confirmed its list may have missed a revocation, so it rejects all tokens. A validator that cannot reach any
 * other relies on the revocations it already knows. The tag `heard` means that a peer is reachable.
 */
import { setup } from 'xstate';
import type { Revocation } from '../protocol/messages.ts';
import { action, activity } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export type GossipInput = {
  /** A validator that receives nothing from other validators for this long considers itself isolated. */
  readonly peerTimeoutMs: number;
  /** How long the revocation list counts as confirmed after it matched a peer's list (one epoch). */
  readonly confirmationTimeoutMs: number;
};
export type GossipContext = GossipInput;

/** The result of comparing another validator's revocations with the local ones. */
type RevocationComparison = {
  readonly from: string;
  /** The sender's epoch, which determines the revocations that are compared. */
  readonly epoch: number;
  readonly isMatch: boolean;
};
export type GossipEvent =
  /** Another validator has started an exchange by sending the digest of its revocations. */
  | ({ readonly type: 'digest.received' } & RevocationComparison)
  /** Another validator has replied to this validator's digest with its own. */
  | ({ readonly type: 'digestReply.received' } & RevocationComparison)
  /** Another validator has sent revocations. */
  | { readonly type: 'revocations.received'; readonly revocations: readonly Revocation[] }
  /** The membership lists no other validator. */
  | { readonly type: 'peers.none' }
  /** A new epoch has begun. If the host was suspended (`wasSuspended`), the last confirmation no longer counts. */
  | { readonly type: 'epoch.began'; readonly epoch: number; readonly wasSuspended: boolean };

export type DigestReplyParams = { readonly to: string };
export type SendRevocationsParams = { readonly to: string; readonly epoch: number };

const gossip = setup({
  types: {
    input: {} as GossipInput,
    context: {} as GossipContext,
    events: {} as GossipEvent,
    tags: {} as 'heard' | 'confirmed',
  },
  actors: { sendDigests: activity() },
  actions: {
    sendDigestReply: action<DigestReplyParams>(),
    sendRevocations: action<SendRevocationsParams>(),
    mergeRevocations: action<{ readonly revocations: readonly Revocation[] }>(),
    pruneRevocations: action<{ readonly epoch: number }>(),
  },
  guards: {
    digestMatches: ({ event }) => narrowEvent(event, 'digest.received', 'digestReply.received').isMatch,
    digestDiffers: ({ event }) => !narrowEvent(event, 'digest.received', 'digestReply.received').isMatch,
    wasSuspended: ({ event }) => narrowEvent(event, 'epoch.began').wasSuspended,
  },
  delays: {
    peerTimeout: ({ context }) => context.peerTimeoutMs,
    confirmationTimeout: ({ context }) => context.confirmationTimeoutMs,
  },
});

type ComparisonEvent = { readonly event: RevocationComparison };
const sendDigestReply = {
  type: 'sendDigestReply',
  params: ({ event }: ComparisonEvent) => ({ to: event.from }),
} as const;
const sendRevocations = {
  type: 'sendRevocations',
  params: ({ event }: ComparisonEvent) => ({ to: event.from, epoch: event.epoch }),
} as const;

const stayReachable = { target: 'reachable', reenter: true } as const;
const confirmOnMatch = { guard: 'digestMatches', target: 'confirmed' } as const;
const reconfirmOnMatch = { ...confirmOnMatch, reenter: true } as const;
/** Timers do not run while the host is suspended, so the revocation list must be compared with a peer's again. */
const unconfirmAfterSuspend = { guard: 'wasSuspended', target: 'unconfirmed' } as const;
const pruneRevocations = {
  type: 'pruneRevocations',
  params: ({ event }: { readonly event: { readonly epoch: number } }) => ({ epoch: event.epoch }),
} as const;

export const gossipMachine = gossip.createMachine({
  id: 'gossip',
  description:
    'Spreads token revocations between validators (anti-entropy). They compare digests of their lists and exchange entries if these differ. A validator rejects all tokens while it can reach its peers but has not confirmed its list.',
  context: ({ input }) => input,
  type: 'parallel',
  states: {
    peers: {
      initial: 'reachable',
      states: {
        reachable: {
          description: 'Has recently received gossip from another validator, or has just started.',
          tags: 'heard',
          after: { peerTimeout: 'isolated' },
          on: {
            'digest.received': stayReachable,
            'digestReply.received': stayReachable,
            'revocations.received': stayReachable,
            'peers.none': 'isolated',
          },
        },
        isolated: {
          description: 'No other validator is reachable, so only the local revocations apply.',
          on: {
            'digest.received': 'reachable',
            'digestReply.received': 'reachable',
            'revocations.received': 'reachable',
          },
        },
      },
    },
    consistency: {
      initial: 'unconfirmed',
      states: {
        unconfirmed: {
          description: 'Other validators may know of revocations that are missing here.',
          on: { 'digest.received': confirmOnMatch, 'digestReply.received': confirmOnMatch },
        },
        confirmed: {
          description: 'Revocations matched those of another validator less than an epoch ago.',
          tags: 'confirmed',
          after: { confirmationTimeout: 'unconfirmed' },
          on: {
            'digest.received': reconfirmOnMatch,
            'digestReply.received': reconfirmOnMatch,
            'epoch.began': unconfirmAfterSuspend,
          },
        },
      },
    },
    exchange: {
      initial: 'waiting',
      states: {
        waiting: {
          description: 'Does not know the epoch yet, so it cannot tell which revocations still apply.',
          on: { 'epoch.began': { target: 'gossiping', actions: pruneRevocations } },
        },
        gossiping: {
          description:
            'Sends a digest of its revocations to a few validators in each round. Entries are sent only if digests differ.',
          invoke: { id: 'rounds', src: 'sendDigests' },
          on: {
            'digest.received': [
              { guard: 'digestDiffers', actions: [sendRevocations, sendDigestReply] },
              { actions: sendDigestReply },
            ],
            'digestReply.received': { guard: 'digestDiffers', actions: sendRevocations },
            'revocations.received': {
              actions: { type: 'mergeRevocations', params: ({ event }) => ({ revocations: event.revocations }) },
            },
            'epoch.began': { actions: pruneRevocations },
          },
        },
      },
    },
  },
});
