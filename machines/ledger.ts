/**
 * Statechart of ledger consensus. The leader proposes a block with the latest changes, and the validators vote on it.
 */
import { assign, setup } from 'xstate';
import { task } from '../runtime/core/definition/placeholder.ts';

export type LedgerContext = {
  readonly term: number;
  /** Error code that explains why the last block was not finalised, or null if it was. */
  readonly reason: string | null;
  /**
   * Whether there may be changes that are not in a block yet. It is true in a new term and after a failed voting round.
   */
  readonly hasPendingChanges: boolean;
  /** Number of further voting rounds that may start without waiting for the next epoch. */
  readonly retriesLeft: number;
};
export type LedgerEvent =
  /** This node has become the leader for a term. */
  | { readonly type: 'leadership.won'; readonly term: number }
  /** This node is not the leader. */
  | { readonly type: 'leadership.lost' }
  /** A new epoch has started, so the leader may propose a block. */
  | { readonly type: 'epoch.started' }
  /** A validator has returned or caught up, so a round that failed may now succeed. */
  | { readonly type: 'validator.ready' }
  /** An administrator has authorised the current validators to continue a ledger that lost its quorum. */
  | { readonly type: 'recovery.authorised' };
type TermParams = { readonly term: number };
type RoundResult = Pick<LedgerContext, 'reason' | 'hasPendingChanges'>;

/**
 * Maximum number of extra voting rounds. They give a returning validator a few seconds to learn the leader and catch
 * up. The number is limited because each round uses up a consensus view number and a disk write.
 */
const retriesMax = 8;
const retryMs = 1_000;

const ledger = setup({
  types: { context: {} as LedgerContext, events: {} as LedgerEvent, tags: {} as 'leading' },
  actors: { decideBlock: task<Pick<RoundResult, 'hasPendingChanges'>, TermParams>() },
  actions: {
    adoptTerm: assign((_, { term }: TermParams) => ({ term, hasPendingChanges: true, retriesLeft: retriesMax })),
    recordResult: assign(({ context }, { reason, hasPendingChanges }: RoundResult) => ({
      reason,
      hasPendingChanges,
      retriesLeft: hasPendingChanges ? context.retriesLeft : 0,
    })),
    allowRetries: assign({ hasPendingChanges: true, retriesLeft: retriesMax }),
    countRetry: assign(({ context }) => ({ retriesLeft: context.retriesLeft - 1 })),
  },
  guards: {
    isDifferentTerm: ({ context }, { term }: TermParams) => term !== context.term,
    hasPendingChanges: ({ context }) => context.hasPendingChanges,
    hasRetries: ({ context }) => context.retriesLeft > 0,
  },
  delays: { retryDelay: retryMs },
});

const eventTerm = ({ event }: { readonly event: TermParams }): TermParams => ({ term: event.term });
const roundFailure = ({ event }: { readonly event: { readonly error: unknown } }): RoundResult => ({
  reason: (event.error as { readonly code?: string } | undefined)?.code ?? 'CRASH',
  hasPendingChanges: true,
});

export const ledgerMachine = ledger.createMachine({
  id: 'ledger',
  description:
    "Runs consensus on the cluster's ledger. In each epoch in which something has changed, the leader proposes a block and the validators vote on it.",
  context: { term: 0, reason: null, hasPendingChanges: false, retriesLeft: 0 },
  initial: 'following',
  on: { 'validator.ready': {}, 'recovery.authorised': {} },
  states: {
    following: {
      description: "Votes on the leader's proposals.",
      on: { 'leadership.won': { target: 'leading', actions: { type: 'adoptTerm', params: eventTerm } } },
    },
    leading: {
      description: 'This node is the leader and proposes blocks.',
      tags: 'leading',
      initial: 'idle',
      on: {
        'leadership.lost': 'following',
        'validator.ready': { guard: 'hasPendingChanges', actions: 'allowRetries' },
        'recovery.authorised': { actions: 'allowRetries' },
        'leadership.won': {
          guard: { type: 'isDifferentTerm', params: eventTerm },
          target: 'leading',
          reenter: true,
          actions: { type: 'adoptTerm', params: eventTerm },
        },
      },
      states: {
        idle: {
          description: 'Waits for the next epoch, so that each epoch has at most one block.',
          always: { guard: 'hasRetries', target: 'retrying' },
          on: { 'epoch.started': 'deciding' },
        },
        retrying: {
          description: 'Changes are pending and a quorum may have returned, so it does not wait for the next epoch.',
          after: { retryDelay: { target: 'deciding', actions: 'countRetry' } },
          on: { 'epoch.started': 'deciding' },
        },
        deciding: {
          description:
            'Collects votes for a block if anything has changed. Without a quorum, the changes stay pending.',
          invoke: {
            id: 'decide',
            src: 'decideBlock',
            input: ({ context }) => ({ term: context.term }),
            onDone: {
              target: 'idle',
              actions: { type: 'recordResult', params: ({ event }) => ({ reason: null, ...event.output }) },
            },
            onError: { target: 'idle', actions: { type: 'recordResult', params: roundFailure } },
          },
        },
      },
    },
  },
});
