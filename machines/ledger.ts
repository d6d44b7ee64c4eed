/**
 * Statechart of ledger consensus. The leader proposes a block with the latest changes, and the validators vote on it.
 */
import { assign, setup } from 'xstate';
import { task } from '../runtime/core/placeholder.ts';

export type LedgerContext = {
  readonly term: number;
  /** Error code that explains why the last block was not finalised, or null if it was. */
  readonly reason: string | null;
  /** Whether changes may be waiting, because no round has succeeded in this term or the last one did not. */
  readonly isPending: boolean;
  /** Number of rounds that may still start before the next epoch. */
  readonly retries: number;
};
export type LedgerEvent =
  | { readonly type: 'head.won'; readonly term: number }
  | { readonly type: 'head.lost' }
  | { readonly type: 'epoch.began' }
  /** A validator has returned or caught up, so a round that failed may now succeed. */
  | { readonly type: 'validator.ready' }
  | { readonly type: 'recovery.authorised' };
type Term = { readonly term: number };
type Result = Pick<LedgerContext, 'reason' | 'isPending'>;

/**
 * A returning validator needs a few seconds to learn the leader and catch up. Retries are limited, because each round
 * uses up a view and a disk write.
 */
const retriesMax = 8;
const retryMs = 1_000;

const ledger = setup({
  types: { context: {} as LedgerContext, events: {} as LedgerEvent, tags: {} as 'leading' },
  actors: { decideBlock: task<Pick<Result, 'isPending'>, Term>() },
  actions: {
    adoptTerm: assign((_, { term }: Term) => ({ term, isPending: true, retries: retriesMax })),
    recordResult: assign(({ context }, { reason, isPending }: Result) => ({
      reason,
      isPending,
      retries: isPending ? context.retries : 0,
    })),
    allowRetries: assign({ isPending: true, retries: retriesMax }),
    countRetry: assign(({ context }) => ({ retries: context.retries - 1 })),
  },
  guards: {
    isDifferentTerm: ({ context }, { term }: Term) => term !== context.term,
    isPending: ({ context }) => context.isPending,
    hasRetries: ({ context }) => context.retries > 0,
  },
  delays: { retryDelay: retryMs },
});

const termOf = ({ event }: { readonly event: Term }): Term => ({ term: event.term });
const failureOf = ({ event }: { readonly event: { readonly error: unknown } }): Result => ({
  reason: (event.error as { readonly code?: string } | undefined)?.code ?? 'CRASH',
  isPending: true,
});

export const ledgerMachine = ledger.createMachine({
  id: 'ledger',
  context: { term: 0, reason: null, isPending: false, retries: 0 },
  initial: 'following',
  on: { 'validator.ready': {}, 'recovery.authorised': {} },
  states: {
    following: {
      description: "Votes on the leader's proposals.",
      on: { 'head.won': { target: 'leading', actions: { type: 'adoptTerm', params: termOf } } },
    },
    leading: {
      description: 'This node is the leader and proposes blocks.',
      tags: 'leading',
      initial: 'idle',
      on: {
        'head.lost': 'following',
        'validator.ready': { guard: 'isPending', actions: 'allowRetries' },
        'recovery.authorised': { actions: 'allowRetries' },
        'head.won': {
          guard: { type: 'isDifferentTerm', params: termOf },
          target: 'leading',
          reenter: true,
          actions: { type: 'adoptTerm', params: termOf },
        },
      },
      states: {
        idle: {
          description: 'Waits for the next epoch, so that each epoch has at most one block.',
          always: { guard: 'hasRetries', target: 'retrying' },
          on: { 'epoch.began': 'deciding' },
        },
        retrying: {
          description: 'Changes are pending and a quorum may have returned, so it does not wait for the next epoch.',
          after: { retryDelay: { target: 'deciding', actions: 'countRetry' } },
          on: { 'epoch.began': 'deciding' },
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
            onError: { target: 'idle', actions: { type: 'recordResult', params: failureOf } },
          },
        },
      },
    },
  },
});
