/**
 * Statechart of fast sync, which catches up with a ledger by installing a state snapshot at a proven block instead of
 * fetching the older blocks.
 *
 * A block is proven if it comes with a finality proof, and an offer is a snapshot that at least one peer can supply.
 * Each snapshot is tried once per run. The offers are listed again after every failure, because the peers may have
 * replaced their snapshots during the download.
 */
import { assign, setup } from 'xstate';
import { action, task } from '../runtime/core/definition/placeholder.ts';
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

type FastSyncInput = {
  /** Whether the chain's state can be restored from a snapshot. */
  readonly supportsSnapshots: boolean;
  /** Up to this many blocks are cheaper to replay than to skip with a snapshot. */
  readonly replayedBlocksMax: number;
};

/** A snapshot and the peers that offer it. `id` is the hash of its block. */
export type Offer = { readonly id: string; readonly height: number; readonly peers: readonly string[] };

type OfferList = LocalHeight & {
  /** The snapshots above the local chain tip, those of the most reliable peers first. */
  readonly offers: readonly Offer[];
  /** Whether every peer has pruned the next block, so that only a snapshot can help. */
  readonly isNextBlockPruned: boolean;
};

export type FastSyncContext = FastSyncInput &
  Heights &
  OfferList & {
    readonly chosenOffer: Offer | null;
    readonly failedOfferIds: readonly string[];
    /** How much of the chosen snapshot has been downloaded, from 0 to 100. */
    readonly downloadedPercent: number;
  };

type FastSyncEvent =
  | StrategyEvent
  /** Another chunk of the snapshot has been verified and written to disk. */
  | { readonly type: 'chunk.staged'; readonly downloadedPercent: number }
  /** `parallelSync` has fetched the remaining blocks, or has failed with an error code. */
  | ({ readonly type: 'catchUp.ended' } & StrategyResult & LocalHeight);

type DownloadResult = { readonly isComplete: boolean };
type Verification = { readonly isValid: boolean };

const initialProgress = {
  offers: [],
  isNextBlockPruned: false,
  chosenOffer: null,
  failedOfferIds: [],
  downloadedPercent: 0,
};

/**
 * Returns the best untried snapshot offer that skips enough blocks and is not above the target height. If the peers
 * have pruned the next block, any untried offer qualifies.
 */
const findUsableOffer = (context: FastSyncContext): Offer | undefined =>
  context.offers.find(({ id, height }) => {
    const skipsEnoughBlocks = height <= context.targetHeight && height - context.height > context.replayedBlocksMax;
    return !context.failedOfferIds.includes(id) && (skipsEnoughBlocks || context.isNextBlockPruned);
  });

const fastSync = setup({
  types: { input: {} as FastSyncInput, context: {} as FastSyncContext, events: {} as FastSyncEvent },
  actors: {
    listOffers: task<OfferList>(),
    downloadSnapshot: task<DownloadResult, { readonly offer: Offer | null }>(),
    verifySnapshot: task<Verification>(),
    installSnapshot: task<LocalHeight>(),
    linkHeaders: task<LocalHeight>(),
    verifyChainTip: task(),
  },
  actions: {
    startCatchUp: action<Heights>(),
    /**
     * Penalises the peers that failed to deliver the chosen snapshot, so that their offers are listed last from now on.
     */
    demoteOfferingPeers: action(),
    discardChunks: action(),
    reportResult: action<StrategyResult>(),
    reportNoPeer: action<HeightRange>(),

    setTarget: assign(({ event }) => {
      const { height, targetHeight } = narrowEvent(event, 'strategy.start');
      return { ...initialProgress, height, targetHeight };
    }),
    setHeight: assign((_, { height }: LocalHeight) => ({ height })),
    setOffers: assign((_, offerList: OfferList) => offerList),
    chooseOffer: assign(({ context }) => ({ chosenOffer: findUsableOffer(context) ?? null })),
    rejectOffer: assign(({ context: { chosenOffer, failedOfferIds } }) => ({
      chosenOffer: null,
      failedOfferIds: failedOfferIds.concat(chosenOffer?.id ?? []),
      downloadedPercent: 0,
    })),
    setProgress: assign(({ event }) => ({ downloadedPercent: narrowEvent(event, 'chunk.staged').downloadedPercent })),
  },
  guards: {
    supportsSnapshots: ({ context }) => context.supportsSnapshots,
    hasUsableOffer: ({ context }) => findUsableOffer(context) !== undefined,
    canFallBackToBlocks: ({ context }) => !context.isNextBlockPruned || context.height >= context.targetHeight,
    isComplete: (_, { isComplete }: DownloadResult) => isComplete,
    isValid: (_, { isValid }: Verification) => isValid,
    isTargetReached: ({ context }, { height }: LocalHeight) => height >= context.targetHeight,
    hasCaughtUp: ({ event }) => narrowEvent(event, 'catchUp.ended').code === null,
  },
});

const setHeight = { type: 'setHeight', params: taskOutput<LocalHeight> } as const;
const setCatchUpHeight = { type: 'setHeight', params: ({ event }: { readonly event: LocalHeight }) => event } as const;
const endWithError = { target: '#fastSync.idle', actions: reportFailure } as const;

export const fastSyncMachine = fastSync.createMachine({
  id: 'fastSync',
  description:
    'Catches up by installing a verified state snapshot, and then fetches only the blocks after it. If a snapshot fails, it tries the next offer. If no offer is left, it falls back to fetching every block, unless the peers have pruned those blocks.',
  context: ({ input }) => ({ ...input, ...initialProgress, height: 0, targetHeight: 0 }),
  initial: 'idle',
  on: { 'strategy.reset': '.idle' },
  states: {
    idle: {
      on: {
        'strategy.start': [
          { guard: 'supportsSnapshots', target: 'installing', actions: 'setTarget' },
          { target: 'linking', actions: 'setTarget' },
        ],
      },
    },
    installing: {
      initial: 'listingOffers',
      states: {
        listingOffers: {
          description: 'Asks the peers for their snapshots, and accepts only those with a finality proof.',
          invoke: {
            id: 'list',
            src: 'listOffers',
            onDone: { target: 'choosing', actions: { type: 'setOffers', params: taskOutput<OfferList> } },
            onError: endWithError,
          },
        },
        choosing: {
          description: 'Chooses the best snapshot that has not failed, or falls back to blocks.',
          always: [
            { guard: 'hasUsableOffer', target: 'downloadingChunks', actions: 'chooseOffer' },
            { guard: 'canFallBackToBlocks', target: '#fastSync.linking' },
            {
              target: '#fastSync.idle',
              actions: {
                type: 'reportNoPeer',
                params: ({ context }) => ({ from: context.height + 1, to: context.targetHeight }),
              },
            },
          ],
        },
        downloadingChunks: {
          description: 'Downloads the missing chunks from the peers that offer the snapshot.',
          invoke: {
            id: 'download',
            src: 'downloadSnapshot',
            input: ({ context }) => ({ offer: context.chosenOffer }),
            onDone: [
              { guard: { type: 'isComplete', params: taskOutput<DownloadResult> }, target: 'verifyingSnapshot' },
              { target: 'listingOffers', actions: ['demoteOfferingPeers', 'rejectOffer'] },
            ],
            onError: endWithError,
          },
          on: { 'chunk.staged': { actions: 'setProgress' } },
        },
        verifyingSnapshot: {
          description: 'Checks that all chunks, including those from earlier attempts, produce the proven state root.',
          invoke: {
            id: 'check',
            src: 'verifySnapshot',
            onDone: [
              { guard: { type: 'isValid', params: taskOutput<Verification> }, target: 'replacingState' },
              { target: 'listingOffers', actions: ['discardChunks', 'rejectOffer'] },
            ],
            onError: endWithError,
          },
        },
        replacingState: {
          description: 'Replaces the state and the chain tip in one transaction.',
          invoke: {
            id: 'install',
            src: 'installSnapshot',
            onDone: { target: '#fastSync.linking', actions: setHeight },
            onError: endWithError,
          },
        },
      },
    },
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
      description: 'Catches up by having `parallelSync` fetch the remaining blocks.',
      entry: { type: 'startCatchUp', params: ({ context: { height, targetHeight } }) => ({ height, targetHeight }) },
      on: {
        'catchUp.ended': [
          { guard: 'hasCaughtUp', target: 'verifying', actions: setCatchUpHeight },
          {
            target: 'idle',
            actions: [setCatchUpHeight, { type: 'reportResult', params: ({ event }) => ({ code: event.code }) }],
          },
        ],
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
