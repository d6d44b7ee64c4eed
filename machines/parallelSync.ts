/**
 * Statechart of parallel sync, which catches up with a ledger from several peers at once. A sliding window of block
 * ranges is downloaded in any order and applied in order. The context holds only the status of each range, never its
 * blocks.
 *
 * A range that no peer delivers does not end the strategy at once. The ranges below it are applied first, so that every
 * attempt makes as much progress as the peers allow.
 */
import { assign, setup } from 'xstate';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';
import {
  type ApplyResult,
  type HeightRange,
  type Heights,
  type LocalHeight,
  reportFailure,
  reportSuccess,
  type StrategyEvent,
  type StrategyResult,
  taskOutput,
} from './syncStrategy.ts';

type ParallelSyncInput = {
  /** Maximum number of concurrent downloads. */
  readonly downloadsMax: number;
  /** Number of ranges to apply in one transaction, which amortises the cost of the disk write. */
  readonly rangesPerWrite: number;
  /** Maximum number of peers to try for one range. */
  readonly attemptsMax: number;
};

type RangeStatus = 'queued' | 'downloading' | 'downloaded' | 'failed' | 'unavailable';
export type TrackedRange = HeightRange & {
  readonly status: RangeStatus;
  /** The peer that last delivered or failed the range, or null if there was none. */
  readonly peer: string | null;
  readonly failedPeers: readonly string[];
};

export type ParallelSyncContext = ParallelSyncInput &
  Heights & {
    /** The window: the ranges that are planned but not yet applied, in ascending order. */
    readonly ranges: readonly TrackedRange[];
    readonly reassignments: number;
  };

export type RangeEvent =
  /** A peer has delivered a range, or the start of it, and the blocks are valid. */
  | ({ readonly type: 'range.downloaded'; readonly peer: string } & HeightRange)
  /** A peer has stalled on a range, refused it or sent invalid blocks, or no remaining peer has the range. */
  | { readonly type: 'range.failed'; readonly from: number; readonly peer: string | null };

export type PlanRequest = HeightRange & { readonly rangesMax: number };
type RangeList = { readonly ranges: readonly HeightRange[] };

const queuedRange = ({ from, to }: HeightRange): TrackedRange => ({
  from,
  to,
  status: 'queued',
  peer: null,
  failedPeers: [],
});

const countRanges = ({ ranges }: ParallelSyncContext, status: RangeStatus): number =>
  ranges.filter((range) => range.status === status).length;

/** Returns the lowest range with a status. A guard must have checked that there is one. */
const lowestRange = ({ ranges }: ParallelSyncContext, status: RangeStatus): TrackedRange => {
  const lowest = ranges.find((range) => range.status === status);
  if (lowest === undefined) throw new RangeError(`no range is ${status}`);
  return lowest;
};

const updateRange = ({ ranges }: ParallelSyncContext, from: number | undefined, change: Partial<TrackedRange>) => ({
  ranges: ranges.map((range) => (range.from === from ? { ...range, ...change } : range)),
});

/** Returns the downloaded ranges that follow the local chain without a gap. */
const rangesReadyToApply = ({ ranges }: ParallelSyncContext): readonly TrackedRange[] => {
  const gapIndex = ranges.findIndex(({ status }) => status !== 'downloaded');
  return gapIndex < 0 ? ranges : ranges.slice(0, gapIndex);
};

/** Returns the next heights to split into ranges, and how many more ranges the sliding window can hold. */
const nextPlanRequest = (context: ParallelSyncContext): PlanRequest => ({
  from: (context.ranges.at(-1)?.to ?? context.height) + 1,
  to: context.targetHeight,
  rangesMax: context.downloadsMax + context.rangesPerWrite - context.ranges.length,
});

const parallelSync = setup({
  types: {
    input: {} as ParallelSyncInput,
    context: {} as ParallelSyncContext,
    events: {} as StrategyEvent | RangeEvent,
  },
  actors: {
    linkHeaders: task<LocalHeight>(),
    /** Holds the downloaded blocks and reports each download. Leaving its state cancels all requests. */
    runDownloads: activity(),
    /** Splits blocks into ranges that each fit in one reply. */
    planRanges: task<RangeList, PlanRequest>(),
    applyRanges: task<ApplyResult, RangeList>(),
    verifyChainTip: task(),
  },
  actions: {
    /** Requests a range from the best peer that has not failed it. */
    requestRange: action<TrackedRange>(),
    reportResult: action<StrategyResult>(),
    reportNoPeer: action<HeightRange>(),

    setTarget: assign(({ event }) => {
      const { height, targetHeight } = narrowEvent(event, 'strategy.start');
      return { height, targetHeight, ranges: [], reassignments: 0 };
    }),
    advanceWindow: assign(({ context }, { height }: LocalHeight) => ({
      height,
      ranges: context.ranges.filter(({ to }) => to > height),
    })),
    /** Queues the planned ranges. It skips ranges whose blocks were announced and applied during the planning. */
    queueRanges: assign(({ context }, { ranges }: RangeList) => ({
      ranges: [...context.ranges, ...ranges.filter(({ to }) => to > context.height).map(queuedRange)],
    })),
    markDownloading: assign(({ context }) =>
      updateRange(context, lowestRange(context, 'queued').from, { status: 'downloading' }),
    ),
    /** If only the start of a range fitted in the reply, the rest is queued as a new range. */
    markDownloaded: assign(({ context, event }) => {
      const { from, to, peer } = narrowEvent(event, 'range.downloaded');
      const ranges = context.ranges.flatMap((range): TrackedRange[] => {
        if (range.from !== from) return [range];
        const remainder = to < range.to ? [queuedRange({ from: to + 1, to: range.to })] : [];
        return [{ ...range, to, peer, status: 'downloaded' }, ...remainder];
      });
      return { ranges };
    }),
    markFailed: assign(({ context, event }) => {
      const { from, peer } = narrowEvent(event, 'range.failed');
      return updateRange(context, from, { status: 'failed', peer });
    }),
    rejectNextRange: assign(({ context }) => updateRange(context, context.ranges[0]?.from, { status: 'failed' })),
    requeueRange: assign(({ context }) => {
      const { from, peer, failedPeers } = lowestRange(context, 'failed');
      return {
        ...updateRange(context, from, { status: 'queued', peer: null, failedPeers: failedPeers.concat(peer ?? []) }),
        reassignments: context.reassignments + 1,
      };
    }),
    markUnavailable: assign(({ context }) =>
      updateRange(context, lowestRange(context, 'failed').from, { status: 'unavailable' }),
    ),
  },
  guards: {
    isTargetReached: ({ context }, { height }: LocalHeight) => height >= context.targetHeight,
    hasFailedRange: ({ context }) => countRanges(context, 'failed') > 0,
    canStartDownload: ({ context }) =>
      countRanges(context, 'queued') > 0 && countRanges(context, 'downloading') < context.downloadsMax,
    canPlanMore: ({ context }) => {
      const { from, to, rangesMax } = nextPlanRequest(context);
      return from <= to && rangesMax > 0;
    },
    canTryAnotherPeer: ({ context }) => {
      const { peer, failedPeers } = lowestRange(context, 'failed');
      return peer !== null && failedPeers.length + 1 < context.attemptsMax;
    },
    /** A batch is ready when it is full, or when no further range is about to join it. */
    isBatchReady: ({ context }) => {
      const batchSize = rangesReadyToApply(context).length;
      const nextRange = context.ranges[batchSize];
      const canBatchGrow = nextRange !== undefined && nextRange.status !== 'unavailable';
      return batchSize >= (canBatchGrow ? context.rangesPerWrite : 1);
    },
    isNextRangeUnavailable: ({ context }) => context.ranges[0]?.status === 'unavailable',
    isRejected: (_, { isNextBlockRejected }: ApplyResult) => isNextBlockRejected,
  },
});

const isTargetReached = { type: 'isTargetReached', params: taskOutput<LocalHeight> } as const;
const advanceWindow = { type: 'advanceWindow', params: taskOutput<LocalHeight> } as const;
const endWithError = { target: '#parallelSync.idle', actions: reportFailure } as const;

export const parallelSyncMachine = parallelSync.createMachine({
  id: 'parallelSync',
  description:
    'Catches up from several peers at once, for a node that is far behind. It first verifies the chain of block headers (`linking`). One region then plans block ranges, downloads them and reassigns those that time out or fail. The other applies the downloaded ranges in order.',
  context: ({ input }) => ({ ...input, height: 0, targetHeight: 0, ranges: [], reassignments: 0 }),
  initial: 'idle',
  on: { 'strategy.reset': '.idle' },
  states: {
    idle: { on: { 'strategy.start': { target: 'linking', actions: 'setTarget' } } },
    linking: {
      description: 'Follows the headers from the proven block back to the local chain tip.',
      invoke: {
        id: 'link',
        src: 'linkHeaders',
        onDone: [
          { guard: isTargetReached, target: 'verifying', actions: advanceWindow },
          { target: 'downloading', actions: advanceWindow },
        ],
        onError: endWithError,
      },
    },
    downloading: {
      type: 'parallel',
      invoke: { id: 'downloads', src: 'runDownloads', onError: endWithError },
      on: {
        'range.downloaded': { actions: 'markDownloaded' },
        'range.failed': { actions: 'markFailed' },
      },
      states: {
        download: {
          initial: 'planning',
          states: {
            planning: {
              description: 'Fills the window with the next ranges.',
              invoke: {
                id: 'plan',
                src: 'planRanges',
                input: ({ context }) => nextPlanRequest(context),
                onDone: { target: 'fetching', actions: { type: 'queueRanges', params: taskOutput<RangeList> } },
                onError: endWithError,
              },
            },
            fetching: {
              description: 'Requests the queued ranges, lowest first, up to the concurrency limit.',
              always: [
                { guard: 'hasFailedRange', target: 'reassigning' },
                {
                  guard: 'canStartDownload',
                  actions: [
                    { type: 'requestRange', params: ({ context }) => lowestRange(context, 'queued') },
                    'markDownloading',
                  ],
                },
                { guard: 'canPlanMore', target: 'planning' },
              ],
            },
            reassigning: {
              description: 'A range has stalled or failed, so it goes to another peer.',
              always: [
                { guard: 'canTryAnotherPeer', target: 'fetching', actions: 'requeueRange' },
                { target: 'fetching', actions: 'markUnavailable' },
              ],
            },
          },
        },
        apply: {
          initial: 'waiting',
          states: {
            waiting: {
              description: 'Waits for the ranges that follow the local chain tip.',
              always: [
                { guard: 'isBatchReady', target: 'applying' },
                {
                  guard: 'isNextRangeUnavailable',
                  target: '#parallelSync.idle',
                  actions: { type: 'reportNoPeer', params: ({ context }) => lowestRange(context, 'unavailable') },
                },
              ],
            },
            applying: {
              description: 'Executes and stores a batch of consecutive ranges.',
              invoke: {
                id: 'apply',
                src: 'applyRanges',
                input: ({ context }) => ({ ranges: rangesReadyToApply(context) }),
                onDone: [
                  { guard: isTargetReached, target: '#parallelSync.verifying', actions: advanceWindow },
                  {
                    guard: { type: 'isRejected', params: taskOutput<ApplyResult> },
                    target: 'waiting',
                    actions: [advanceWindow, 'rejectNextRange'],
                  },
                  { target: 'waiting', actions: advanceWindow },
                ],
                onError: endWithError,
              },
            },
          },
        },
      },
    },
    verifying: {
      description: 'Checks the new chain tip and its state against the proof.',
      invoke: {
        id: 'verify',
        src: 'verifyChainTip',
        onDone: { target: 'idle', actions: reportSuccess },
        onError: endWithError,
      },
    },
  },
});
