/** Model of incremental sync: two missing blocks, and two attempts for each. */
import { type IncrementalSyncContext, incrementalSyncMachine } from '../../../machines/incrementalSync.ts';
import { model, type Step } from './model.ts';
import { failsOrReturns, matchesPrediction, type Prediction } from './predictions.ts';
import { controlEvents, endsWithReport, isCalledWith, reportsTruthfully, startsVerifying } from './syncStrategy.ts';

type Expected = Prediction<IncrementalSyncContext>;

const targetHeight = 2;
const startsRequesting = { state: 'requesting', effects: ['requestBlock'] };
const runsOutOfPeers = { state: 'idle', effects: ['reportNoPeer'] };

const afterPeerFailure = ({ failedPeers }: IncrementalSyncContext, peer: string | null): Expected => {
  if (peer === null) return { ...runsOutOfPeers, context: { peer } };
  const context = { peer, failedPeers: [...failedPeers, peer] };
  return { ...(failedPeers.length === 0 ? startsRequesting : runsOutOfPeers), context };
};

const afterTask = (state: string, { before: { context }, event }: Step<IncrementalSyncContext>): Expected => {
  if (state === 'verifying') return endsWithReport;
  const { height, peer = context.peer, hasReplied, isValid, isNextBlockRejected } = event.output;
  if (hasReplied === false || isValid === false || isNextBlockRejected) return afterPeerFailure(context, peer);
  if (state === 'requesting') return { state: 'validating', effects: ['validateBlock'], context: { peer } };
  if (state === 'validating') return { state: 'applying', effects: ['applyBlock'] };
  const appliedBlocks = context.appliedBlocks + (state === 'applying' ? 1 : 0);
  const nextStep = height === targetHeight ? startsVerifying : startsRequesting;
  return { ...nextStep, context: { height, appliedBlocks, failedPeers: [] } };
};

export const incrementalSync = model<typeof incrementalSyncMachine>({
  machine: incrementalSyncMachine,
  inputs: [{ attemptsMax: 2 }],
  events: () => controlEvents(targetHeight),
  outcomes: ({ height, failedPeers }) => ({
    linkHeaders: failsOrReturns({ height: 0 }, { height: 1 }, { height: targetHeight }),
    requestBlock: failsOrReturns(
      ...[true, false].map((hasReplied) => ({ peer: `peer-${failedPeers.length}`, hasReplied })),
      { peer: null, hasReplied: false },
    ),
    validateBlock: failsOrReturns({ isValid: true }, { isValid: false }),
    applyBlock: failsOrReturns(
      { height: height + 1, isNextBlockRejected: false },
      { height, isNextBlockRejected: true },
    ),
    verifyChainTip: failsOrReturns(undefined),
  }),
  equivalenceClass: ({ height, failedPeers }) => `${Math.min(height, targetHeight)} ${Math.min(failedPeers.length, 2)}`,
  unreachable: { 'downloading.changingPeer': 'it is left in the step that enters it' },
  tags: {},
  invariants: [
    reportsTruthfully,
    {
      description: 'it requests only the next block, and never from a peer that has failed it',
      holds: (step) => {
        const { height, failedPeers } = step.after.context;
        return isCalledWith(step, 'requestBlock', { height: height + 1, excludedPeers: failedPeers });
      },
    },
    matchesPrediction<IncrementalSyncContext>(
      "only a valid block is applied, a peer's failure changes the peer, and a local failure ends the strategy",
      (state, trigger, step) => {
        if (trigger === 'strategy.cancel') return { state: 'idle' };
        if (trigger === 'error') return endsWithReport;
        if (trigger === 'done') return afterTask(state, step);
        const context = { height: 0, targetHeight, appliedBlocks: 0, peer: null, failedPeers: [] };
        return state === 'idle' ? { state: 'linking', effects: ['linkHeaders'], context } : {};
      },
    ),
  ],
});
