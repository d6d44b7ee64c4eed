/** Model of fast sync, with offers that save too little work, overshoot the target, or are worth installing. */
import { type FastSyncContext, fastSyncMachine } from '../../../machines/fastSync.ts';
import { model, type Step } from './model.ts';
import { failsOrReturns, matchesPrediction, type Prediction } from './predictions.ts';
import { controlEvents, endsWithReport, reportsTruthfully, startsVerifying } from './syncStrategy.ts';

type Expected = Prediction<FastSyncContext>;

const targetHeight = 100;
const tooLow = { id: 'tooLow', height: 10, peers: ['a'] };
const tooHigh = { id: 'tooHigh', height: 101, peers: ['a'] };
const worthwhileOffers = [
  { id: 'first', height: 100, peers: ['a'] },
  { id: 'second', height: 11, peers: ['b'] },
];
const startsLinking = { state: 'linking', effects: ['linkHeaders'] };

const afterListing = ({ before, event: { output } }: Step<FastSyncContext>): Expected => {
  const candidates: FastSyncContext['offers'] = output.isNextBlockPruned ? output.offers : worthwhileOffers;
  const chosenOffer = candidates.find(({ id }) => !before.context.failedOfferIds.includes(id));
  if (chosenOffer !== undefined)
    return { state: 'downloadingChunks', effects: ['downloadSnapshot'], context: { ...output, chosenOffer } };
  const isStuck = output.isNextBlockPruned && output.height === 0;
  return { ...(isStuck ? { state: 'idle', effects: ['reportNoPeer'] } : startsLinking), context: output };
};

const afterTask = (state: string, step: Step<FastSyncContext>): Expected => {
  const { output } = step.event;
  const { chosenOffer, failedOfferIds } = step.before.context;
  const triesNextOffer = (cleanUp: string): Expected => ({
    state: 'listingOffers',
    effects: [cleanUp, 'listOffers'],
    context: { chosenOffer: null, failedOfferIds: [...failedOfferIds, chosenOffer!.id], downloadedPercent: 0 },
  });
  switch (state) {
    case 'listingOffers':
      return afterListing(step);
    case 'downloadingChunks':
      if (!output.isComplete) return triesNextOffer('demoteOfferingPeers');
      return { state: 'verifyingSnapshot', effects: ['verifySnapshot'] };
    case 'verifyingSnapshot':
      if (!output.isValid) return triesNextOffer('discardChunks');
      return { state: 'replacingState', effects: ['installSnapshot'] };
    case 'replacingState':
      return { ...startsLinking, context: output };
    case 'linking':
      if (output.height === targetHeight) return { ...startsVerifying, context: output };
      return { state: 'downloading', effects: ['startCatchUp'], context: output };
    default:
      return endsWithReport;
  }
};

const afterStart = ({ supportsSnapshots }: FastSyncContext): Expected => ({
  ...(supportsSnapshots ? { state: 'listingOffers', effects: ['listOffers'] } : startsLinking),
  context: {
    height: 0,
    targetHeight,
    offers: [],
    isNextBlockPruned: false,
    chosenOffer: null,
    failedOfferIds: [],
    downloadedPercent: 0,
  },
});

export const fastSync = model<typeof fastSyncMachine>({
  machine: fastSyncMachine,
  inputs: [true, false].map((supportsSnapshots) => ({ supportsSnapshots, replayedBlocksMax: tooLow.height })),
  events: () => [
    ...controlEvents(targetHeight),
    { type: 'chunk.staged', downloadedPercent: 50 },
    { type: 'catchUp.ended', code: null, height: targetHeight },
    { type: 'catchUp.ended', code: 'NO_SYNC_PEER', height: 70 },
  ],
  outcomes: ({ chosenOffer }) => ({
    listOffers: failsOrReturns(
      { height: 0, isNextBlockPruned: false, offers: [tooLow, tooHigh, ...worthwhileOffers] },
      { height: 0, isNextBlockPruned: true, offers: [tooHigh] },
      { height: 0, isNextBlockPruned: true, offers: [] },
      { height: targetHeight, isNextBlockPruned: true, offers: [] },
    ),
    downloadSnapshot: failsOrReturns({ isComplete: true }, { isComplete: false }),
    verifySnapshot: failsOrReturns({ isValid: true }, { isValid: false }),
    installSnapshot: failsOrReturns({ height: chosenOffer?.height }),
    linkHeaders: failsOrReturns({ height: 50 }, { height: targetHeight }),
    verifyChainTip: failsOrReturns(undefined),
  }),
  equivalenceClass: ({ failedOfferIds }) => `${Math.min(failedOfferIds.length, worthwhileOffers.length)}`,
  unreachable: { 'installing.choosing': 'it is left in the step that enters it' },
  tags: {},
  invariants: [
    reportsTruthfully,
    matchesPrediction<FastSyncContext>(
      'each usable offer is tried once, only a verified snapshot is installed, and blocks are the fallback',
      (state, trigger, step) => {
        const { code, height, downloadedPercent } = step.event;
        if (trigger === 'strategy.reset') return { state: 'idle' };
        if (trigger === 'error') return endsWithReport;
        if (trigger === 'done') return afterTask(state, step);
        if (trigger === 'strategy.start' && state === 'idle') return afterStart(step.before.context);
        if (trigger === 'chunk.staged' && state === 'downloadingChunks') return { context: { downloadedPercent } };
        if (trigger !== 'catchUp.ended' || state !== 'downloading') return {};
        return { ...(code === null ? startsVerifying : endsWithReport), context: { height } };
      },
    ),
  ],
});
