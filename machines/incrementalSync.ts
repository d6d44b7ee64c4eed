/**
 * Statechart of incremental sync, which catches up with a ledger by fetching and applying one block at a time.
 *
 * A failure is either the peer's or this node's. If a peer fails, another peer is asked for the same block. If a valid
 * block cannot be applied, no other peer would help, so the strategy ends. The rollback is part of the failed
 * transaction rather than a state of its own, because no other actor may ever see a half-applied block.
 */
import { assign, setup } from 'xstate';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';
import {
  type HeightRange,
  type Heights,
  type LocalHeight,
  reportFailure,
  reportSuccess,
  type StrategyEvent,
  type StrategyResult,
  taskOutput,
} from './syncStrategy.ts';

type IncrementalSyncInput = {
  /** Maximum number of peers to try for one block. */
  readonly attemptsMax: number;
};
export type IncrementalSyncContext = IncrementalSyncInput &
  Heights & {
    readonly appliedBlocks: number;
    /** The peer that was asked last. */
    readonly peer: string | null;
    /** The peers that have failed to deliver the next block. */
    readonly failedPeers: readonly string[];
  };

type BlockRequest = { readonly height: number; readonly excludedPeers: readonly string[] };
type PeerParams = { readonly peer: string | null };

export type BlockEvent =
  /** A peer has replied to the request for the next block. */
  | { readonly type: 'block.received'; readonly peer: string }
  /** The peer refused the request or did not reply in time, or no remaining peer has the block. */
  | { readonly type: 'request.failed'; readonly peer: string | null }
  /** The block matches its header. */
  | { readonly type: 'block.validated' }
  /** The block does not match its header, or the signatures of a block in a custom format are invalid. */
  | { readonly type: 'block.rejected' }
  /** The block and the resulting state are on disk. */
  | { readonly type: 'block.applied'; readonly height: number };

const initialProgress = { appliedBlocks: 0, peer: null, failedPeers: [] };

const incrementalSync = setup({
  types: {
    input: {} as IncrementalSyncInput,
    context: {} as IncrementalSyncContext,
    events: {} as StrategyEvent | BlockEvent,
  },
  actors: {
    linkHeaders: task<LocalHeight>(),
    /**
     * Holds the current block in memory and sends a `BlockEvent` after each step. Fails if the block cannot be applied.
     */
    runDownloads: activity(),
    verifyChainTip: task(),
  },
  actions: {
    requestBlock: action<BlockRequest>(),
    validateBlock: action(),
    applyBlock: action(),
    reportResult: action<StrategyResult>(),
    reportNoPeer: action<HeightRange>(),

    setTarget: assign(({ event }) => {
      const { height, targetHeight } = narrowEvent(event, 'strategy.start');
      return { ...initialProgress, height, targetHeight };
    }),
    setHeight: assign((_, { height }: LocalHeight) => ({ height })),
    setPeer: assign((_, { peer }: PeerParams) => ({ peer })),
    excludePeer: assign(({ context: { failedPeers, peer } }) => ({ failedPeers: failedPeers.concat(peer ?? []) })),
    countBlock: assign(({ context }, { height }: LocalHeight) => ({
      height,
      appliedBlocks: context.appliedBlocks + 1,
      failedPeers: [],
    })),
  },
  guards: {
    isTargetReached: ({ context }, { height }: LocalHeight) => height >= context.targetHeight,
    canTryAnotherPeer: ({ context }) => context.peer !== null && context.failedPeers.length < context.attemptsMax,
  },
});

const eventHeight = ({ event }: { readonly event: LocalHeight }): LocalHeight => event;
const setHeight = { type: 'setHeight', params: taskOutput<LocalHeight> } as const;
const setPeer = { type: 'setPeer', params: ({ event }: { readonly event: PeerParams }) => event } as const;
const countBlock = { type: 'countBlock', params: eventHeight } as const;
const endWithError = { target: '#incrementalSync.idle', actions: reportFailure } as const;

export const incrementalSyncMachine = incrementalSync.createMachine({
  id: 'incrementalSync',
  description:
    'Catches up block by block, for a node that is only slightly behind. It first verifies the chain of block headers (`linking`). Each block is then requested, validated and applied before the next one. A peer that fails is replaced, and a block that cannot be applied is rolled back.',
  context: ({ input }) => ({ ...input, ...initialProgress, height: 0, targetHeight: 0 }),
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
          {
            guard: { type: 'isTargetReached', params: taskOutput<LocalHeight> },
            target: 'verifying',
            actions: setHeight,
          },
          { target: 'downloading', actions: setHeight },
        ],
        onError: endWithError,
      },
    },
    downloading: {
      invoke: { id: 'downloads', src: 'runDownloads', onError: endWithError },
      initial: 'requesting',
      states: {
        requesting: {
          description: 'Requests the next block from the best peer that has not failed to deliver it.',
          entry: {
            type: 'requestBlock',
            params: ({ context }) => ({ height: context.height + 1, excludedPeers: context.failedPeers }),
          },
          on: {
            'block.received': { target: 'validating', actions: setPeer },
            'request.failed': { target: 'changingPeer', actions: setPeer },
          },
        },
        validating: {
          description: 'Checks the block against its header.',
          entry: 'validateBlock',
          on: { 'block.validated': 'applying', 'block.rejected': 'changingPeer' },
        },
        applying: {
          description: 'Executes and stores the block in one transaction, which is rolled back if it fails.',
          entry: 'applyBlock',
          on: {
            'block.applied': [
              {
                guard: { type: 'isTargetReached', params: eventHeight },
                target: '#incrementalSync.verifying',
                actions: countBlock,
              },
              { target: 'requesting', actions: countBlock },
            ],
            'block.rejected': 'changingPeer',
          },
        },
        changingPeer: {
          description: 'The peer did not deliver a valid block, so it is not asked for this block again.',
          entry: 'excludePeer',
          always: [
            { guard: 'canTryAnotherPeer', target: 'requesting' },
            {
              target: '#incrementalSync.idle',
              actions: {
                type: 'reportNoPeer',
                params: ({ context }) => ({ from: context.height + 1, to: context.height + 1 }),
              },
            },
          ],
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
