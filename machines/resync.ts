/**
 * Statechart that limits holdover, the time for which a node keeps working without the leader's time beacons.
 *
 * In holdover (`progressing`), a node advances up to `maxLocalEpochs` epochs on its own clock and keeps its keys. After
 * that it discards the keys and requests the time with exponential backoff (`resyncing`). The epoch machine sends those
 * requests and validates the replies.
 */
import { assign, setup } from 'xstate';
import { action } from '../runtime/core/definition/placeholder.ts';
import { backoffMs } from '../timing/backoff.ts';
import { narrowEvent } from './assertedEvent.ts';

export type ResyncInput = {
  readonly maxLocalEpochs: number;
  /** Delay between the first two time requests. It doubles after each further request. */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
};
export type ResyncContext = ResyncInput & {
  /** Number of time requests since this node stopped trusting its own clock. */
  readonly timeRequests: number;
};
export type ResyncEvent =
  /** The cluster clock is synchronised with a leader. */
  | { readonly type: 'time.known' }
  /** Beacons have stopped, and `epochs` epochs have begun since then. */
  | { readonly type: 'time.lost'; readonly epochs: number };
export type HoldoverParams = { readonly epochs: number };

const resync = setup({
  types: {
    input: {} as ResyncInput,
    context: {} as ResyncContext,
    events: {} as ResyncEvent,
    tags: {} as 'alone' | 'forced',
  },
  actions: {
    reportHoldover: action<HoldoverParams>(),
    reportResync: action<HoldoverParams>(),
    reportRecovery: action(),
    countRequest: assign(({ context }) => ({ timeRequests: context.timeRequests + 1 })),
    resetRequests: assign({ timeRequests: 0 }),
  },
  guards: {
    isHoldoverExpired: ({ context, event }) => narrowEvent(event, 'time.lost').epochs > context.maxLocalEpochs,
  },
  delays: {
    backoff: ({ context: { backoffMinMs, backoffMaxMs, timeRequests } }) =>
      backoffMs(timeRequests - 1, { minMs: backoffMinMs, maxMs: backoffMaxMs }),
  },
});

const holdoverParams = ({ event }: { event: HoldoverParams }): HoldoverParams => ({ epochs: event.epochs });
const forceResync = {
  guard: 'isHoldoverExpired',
  target: 'resyncing',
  actions: { type: 'reportResync', params: holdoverParams },
} as const;
const reportHoldover = { type: 'reportHoldover', params: holdoverParams } as const;

export const resyncMachine = resync.createMachine({
  id: 'resync',
  description:
    'Limits holdover, the time for which a node works without beacons. After maxLocalEpochs epochs, the node discards its keys and requests the time with exponential backoff.',
  context: ({ input }) => ({ ...input, timeRequests: 0 }),
  initial: 'listening',
  states: {
    listening: {
      description: 'Does not know the cluster time yet, and has no keys.',
      on: { 'time.known': 'synchronized', 'time.lost': [forceResync, { target: 'progressing' }] },
    },
    synchronized: {
      description: 'Beacons are arriving.',
      on: { 'time.lost': [forceResync, { target: 'progressing', actions: reportHoldover }] },
    },
    progressing: {
      description: 'Holdover: advances up to maxLocalEpochs epochs on its own clock.',
      tags: 'alone',
      on: {
        'time.known': { target: 'synchronized', actions: 'reportRecovery' },
        'time.lost': [forceResync, { actions: reportHoldover }],
      },
    },
    resyncing: {
      description: 'Holdover has expired. Discards its keys and requests the time from the leader and every validator.',
      tags: ['alone', 'forced'],
      entry: 'countRequest',
      after: { backoff: { target: 'resyncing', reenter: true } },
      on: { 'time.known': { target: 'synchronized', actions: ['resetRequests', 'reportRecovery'] } },
    },
  },
});
