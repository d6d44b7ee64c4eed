/**
 * Statechart of ledger sync. It keeps this node up to date with a chain and chooses the strategy for catching up.
 *
 * The state `looking` polls the peers, and `inStep` means up to date. The node does not take part in consensus while it
 * is behind. If it finds two final blocks at the same height, it halts until an operator intervenes.
 */
import { assign, setup } from 'xstate';
import { type StrategyName, syncRetryMsMax } from '../protocol/ledger/config.ts';
import { action, task } from '../runtime/core/definition/placeholder.ts';
import { backoffMs } from '../timing/backoff.ts';
import { taskFailure } from './syncStrategy.ts';

/** The states in which syncing is paused until a `sync.start` event arrives. */
export type SyncPause = 'stopped' | 'halted';
export type SyncInput = {
  /** Interval at which peers are polled for their chain tip while this node is up to date. */
  readonly pollIntervalMs: number;
  /** Delay after the first failure. It doubles with each further failure. */
  readonly retryMs: number;
  /** Maximum delay while too few peers reply. Default: the maximum for other failures. */
  readonly peerRetryMsMax?: number;
  readonly defaultStrategy: StrategyName;
  /** The paused state to restore after an actor restart. A `sync.start` event clears it. */
  readonly initialPause?: SyncPause | null;
};
/** A sync request from an operator or an application. Once it is fulfilled, the node follows the chain as usual. */
export type SyncRequest = {
  /** The height to sync to first, or null for the whole chain. */
  readonly to: number | null;
  readonly strategy: StrategyName | null;
};
export type SyncMachineContext = SyncInput & {
  /** The height and strategy of the `sync.start` that is being fulfilled, if it specified them. */
  readonly requestedHeight: number | null;
  readonly requestedStrategy: StrategyName | null;
  /** The height of the highest block for which a peer has sent a finality proof. */
  readonly targetHeight: number;
  readonly activeStrategy: StrategyName | null;
  /** Whether a snapshot was installed since the node was last up to date. If so, the rest is fetched as blocks. */
  readonly hasSnapshot: boolean;
  readonly failures: number;
  /** Error code of the last failure, or null after a success. */
  readonly reason: string | null;
};

/** The result of asking the peers for their chain tips. `height` is the local height. */
export type ChainTipPollResult = {
  readonly height: number;
  readonly targetHeight: number;
  /** Whether enough peers have replied to determine the chain tip. */
  readonly isCertain: boolean;
  /** Whether so few blocks are missing that fetching them one by one is fast enough. */
  readonly isNearTip: boolean;
  /** Whether a snapshot is required because every peer has pruned the next block. */
  readonly needsSnapshot: boolean;
};
export type SyncEvent =
  /** An operator or an application requests a sync, optionally with a height and a strategy. */
  | ({ readonly type: 'sync.start' } & SyncRequest)
  /** An operator or an application stops the sync. */
  | { readonly type: 'sync.stop' }
  /** A peer announced a block that this node does not have. */
  | { readonly type: 'block.announced' }
  /** A final block differs from the local chain, or from another final block. */
  | { readonly type: 'conflict.found' }
  /** A validator has become reachable again. */
  | { readonly type: 'peer.returned' }
  /** A strategy has fetched all blocks, or has failed with an error code. */
  | { readonly type: 'strategy.ended'; readonly strategy: StrategyName; readonly code: string | null };

/**
 * Parameters for pausing consensus. Consensus pauses if the node is far behind `targetHeight`. If `targetHeight` is
 * null, it always pauses.
 */
export type PauseConsensusParams = { readonly targetHeight: number | null };
export type StrategyParams = { readonly strategy: StrategyName | null };
type StoredPause = { readonly pause: SyncPause | null };
type SyncPlan = { readonly targetHeight: number; readonly activeStrategy: StrategyName | null };
type SyncFailure = { readonly code: string };
type StrategyOutcome = { readonly strategy: StrategyName; readonly code: string | null };

/** Error code for two final blocks at the same height. Neither another peer nor a retry can repair that. */
const conflictCode = 'LEDGER_CONFLICT';
const tooFewPeersCode = 'TOO_FEW_PEERS';
const clearedSyncRequest = { requestedHeight: null, requestedStrategy: null };

const sync = setup({
  types: {
    input: {} as SyncInput,
    context: {} as SyncMachineContext,
    events: {} as SyncEvent,
    tags: {} as 'paused' | 'inStep',
  },
  actors: { pollPeers: task<ChainTipPollResult, Pick<SyncMachineContext, 'requestedHeight'>>() },
  actions: {
    acceptRequest: assign((_, { to, strategy }: SyncRequest) => ({
      requestedHeight: to,
      requestedStrategy: strategy,
      failures: 0,
      reason: null,
      initialPause: null,
    })),
    setTarget: assign((_, { targetHeight, activeStrategy }: SyncPlan) => ({ targetHeight, activeStrategy })),
    recordInSync: assign({ ...clearedSyncRequest, hasSnapshot: false, failures: 0, reason: null }),
    recordSuccess: assign(({ context }) => ({
      ...clearedSyncRequest,
      hasSnapshot: context.hasSnapshot || context.activeStrategy === 'fast',
      failures: 0,
      reason: null,
    })),
    recordFailure: assign(({ context }, { code }: SyncFailure) => ({ failures: context.failures + 1, reason: code })),
    clearRequestedStrategy: assign({ requestedStrategy: null }),
    startStrategy: action<StrategyParams>(),
    cancelStrategy: action<StrategyParams>(),
    pauseConsensus: action<PauseConsensusParams>(),
    resumeConsensus: action(),
    clearConflict: action(),
    storePause: action<StoredPause>(),
    resetBackoff: assign({ failures: 0 }),
  },
  guards: {
    wasPaused: ({ context }, { pause }: StoredPause) => context.initialPause === pause,
    hasAllBlocks: (_, { height, targetHeight }: ChainTipPollResult) => height >= targetHeight,
    isConfirmedInSync: (_, { height, targetHeight, isCertain }: ChainTipPollResult) =>
      height >= targetHeight && isCertain,
    isStrategyRequested: ({ context }) => context.requestedStrategy !== null,
    needsSnapshot: (_, { needsSnapshot }: ChainTipPollResult) => needsSnapshot,
    isNearTip: (_, { isNearTip }: ChainTipPollResult) => isNearTip,
    hasSnapshot: ({ context }) => context.hasSnapshot,
    isConflict: (_, { code }: SyncFailure) => code === conflictCode,
    hasSucceeded: ({ context }, { strategy, code }: StrategyOutcome) =>
      code === null && strategy === context.activeStrategy,
    isActiveStrategy: ({ context }, { strategy }: StrategyOutcome) => strategy === context.activeStrategy,
  },
  delays: {
    pollInterval: ({ context }) => context.pollIntervalMs,
    retryDelay: ({ context: { retryMs, failures, reason, peerRetryMsMax = syncRetryMsMax } }) =>
      backoffMs(Math.max(0, failures - 1), {
        minMs: retryMs,
        maxMs: reason === tooFewPeersCode ? peerRetryMsMax : syncRetryMsMax,
      }),
  },
});

type PollDoneArgs = { readonly context: SyncMachineContext; readonly event: { readonly output: ChainTipPollResult } };

const pollResult = ({ event }: PollDoneArgs): ChainTipPollResult => event.output;
const strategyResult = ({ event }: { readonly event: StrategyOutcome }): StrategyOutcome => ({
  strategy: event.strategy,
  code: event.code,
});
const strategyFailure = ({ event }: { readonly event: StrategyOutcome }): SyncFailure => ({
  code: event.code ?? 'CRASH',
});
const activeStrategyParams = ({ context }: { readonly context: SyncMachineContext }): StrategyParams => ({
  strategy: context.activeStrategy,
});

const catchUpTransition = (choose: (context: SyncMachineContext) => StrategyName | null) =>
  ({
    target: 'syncing',
    actions: {
      type: 'setTarget',
      params: ({ context, event }: PollDoneArgs): SyncPlan => ({
        targetHeight: event.output.targetHeight,
        activeStrategy: choose(context),
      }),
    },
  }) as const;
const setReachedTarget = {
  type: 'setTarget',
  params: ({ event }: PollDoneArgs): SyncPlan => ({ targetHeight: event.output.targetHeight, activeStrategy: null }),
} as const;
const acceptRequest = {
  type: 'acceptRequest',
  params: ({ event }: { readonly event: SyncRequest }): SyncRequest => ({ to: event.to, strategy: event.strategy }),
} as const;
const pauseConsensus = { type: 'pauseConsensus', params: { targetHeight: null } } as const;
const storePause = (pause: SyncPause | null) => ({ type: 'storePause', params: { pause } }) as const;
const startTransition = { target: 'looking', actions: acceptRequest } as const;

export const syncMachine = sync.createMachine({
  id: 'sync',
  description:
    'Keeps the local ledger up to date. It polls the peers for a proven chain tip, chooses one of the three sync strategies if blocks are missing, and pauses voting until they have arrived.',
  context: ({ input }) => ({
    ...input,
    ...clearedSyncRequest,
    targetHeight: 0,
    activeStrategy: null,
    hasSnapshot: false,
    failures: 0,
    reason: null,
  }),
  initial: 'looking',
  on: {
    'sync.stop': '.stopped',
    'conflict.found': { target: '.halted', actions: { type: 'recordFailure', params: { code: conflictCode } } },
    'peer.returned': {},
  },
  states: {
    looking: {
      description: 'Polls the peers for their chain tips, and accepts only those with a finality proof.',
      always: [
        { guard: { type: 'wasPaused', params: { pause: 'stopped' } }, target: 'stopped' },
        {
          guard: { type: 'wasPaused', params: { pause: 'halted' } },
          target: 'halted',
          actions: { type: 'recordFailure', params: { code: conflictCode } },
        },
      ],
      invoke: {
        id: 'pollPeers',
        src: 'pollPeers',
        input: ({ context }) => ({ requestedHeight: context.requestedHeight }),
        onDone: [
          {
            guard: { type: 'isConfirmedInSync', params: pollResult },
            target: 'inStep',
            actions: [setReachedTarget, 'recordInSync'],
          },
          {
            guard: { type: 'hasAllBlocks', params: pollResult },
            target: 'waiting',
            actions: { type: 'recordFailure', params: { code: tooFewPeersCode } },
          },
          { guard: 'isStrategyRequested', ...catchUpTransition(({ requestedStrategy }) => requestedStrategy) },
          { guard: { type: 'needsSnapshot', params: pollResult }, ...catchUpTransition(() => 'fast') },
          { guard: { type: 'isNearTip', params: pollResult }, ...catchUpTransition(() => 'incremental') },
          { guard: 'hasSnapshot', ...catchUpTransition(() => 'parallel') },
          catchUpTransition(({ defaultStrategy }) => defaultStrategy),
        ],
        onError: [
          {
            guard: { type: 'isConflict', params: taskFailure },
            target: 'halted',
            actions: { type: 'recordFailure', params: taskFailure },
          },
          { target: 'waiting', actions: { type: 'recordFailure', params: taskFailure } },
        ],
      },
      on: { 'sync.start': { ...startTransition, reenter: true } },
    },
    syncing: {
      description: 'A sync strategy is downloading, verifying and applying the missing blocks.',
      tags: 'paused',
      entry: [
        { type: 'pauseConsensus', params: ({ context }) => ({ targetHeight: context.targetHeight }) },
        { type: 'startStrategy', params: activeStrategyParams },
      ],
      exit: { type: 'cancelStrategy', params: activeStrategyParams },
      on: {
        'strategy.ended': [
          { guard: { type: 'hasSucceeded', params: strategyResult }, target: 'looking', actions: 'recordSuccess' },
          {
            guard: { type: 'isConflict', params: strategyFailure },
            target: 'halted',
            actions: { type: 'recordFailure', params: strategyFailure },
          },
          {
            guard: { type: 'isActiveStrategy', params: strategyResult },
            target: 'waiting',
            // The requested strategy may be impossible, so the next attempt selects one automatically.
            actions: [{ type: 'recordFailure', params: strategyFailure }, 'clearRequestedStrategy'],
          },
        ],
        'sync.start': startTransition,
      },
    },
    inStep: {
      description: 'Has every block that is known to be final, and takes part in consensus.',
      tags: 'inStep',
      entry: 'resumeConsensus',
      after: { pollInterval: 'looking' },
      on: { 'block.announced': 'looking', 'sync.start': startTransition },
    },
    waiting: {
      description: 'The last attempt failed. Retries with exponential backoff, so that peers are not overloaded.',
      tags: 'paused',
      entry: pauseConsensus,
      after: { retryDelay: 'looking' },
      on: { 'peer.returned': { target: 'looking', actions: 'resetBackoff' }, 'sync.start': startTransition },
    },
    stopped: {
      description: 'An operator has stopped synchronisation.',
      tags: 'paused',
      entry: [pauseConsensus, storePause('stopped')],
      on: { 'sync.start': { ...startTransition, actions: [storePause(null), acceptRequest] } },
    },
    halted: {
      description:
        'Two conflicting blocks were finalised at the same height. The proofs are kept, and an operator must intervene.',
      tags: 'paused',
      entry: [pauseConsensus, storePause('halted')],
      on: { 'sync.start': { ...startTransition, actions: [storePause(null), 'clearConflict', acceptRequest] } },
    },
  },
});
