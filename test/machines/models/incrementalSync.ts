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

const predict = (state: string, trigger: string, { before: { context }, event }: Step<IncrementalSyncContext>): Expected => {
  const { height, peer = context.peer } = event;
  if (trigger === 'strategy.reset') return { state: 'idle' };
  if (trigger === 'error') return endsWithReport;
  switch (`${state}: ${trigger}`) {
    case 'idle: strategy.start':
      return { state: 'linking', effects: ['linkHeaders'], context: { height, targetHeight, appliedBlocks: 0, peer: null, failedPeers: [] } };
    case 'linking: done':
      if (event.output.height === targetHeight) return { ...startsVerifying, context: event.output };
      return { state: 'requesting', effects: ['runDownloads', 'requestBlock'], context: event.output };
    case 'requesting: block.received':
      return { state: 'validating', effects: ['validateBlock'], context: { peer } };
    case 'validating: block.validated':
      return { state: 'applying', effects: ['applyBlock'] };
    case 'requesting: request.failed':
    case 'validating: block.rejected':
    case 'applying: block.rejected':
      return afterPeerFailure(context, peer);
    case 'applying: block.applied':
      return {
        ...(height === targetHeight ? startsVerifying : startsRequesting),
        context: { height, appliedBlocks: context.appliedBlocks + 1, failedPeers: [] },
      };
    case 'verifying: done':
      return endsWithReport;
    default:
      return {};
  }
};

export const incrementalSync = model<typeof incrementalSyncMachine>({
  machine: incrementalSyncMachine,
  inputs: [{ attemptsMax: 2 }],
  events: ({ height, failedPeers }) => [
    ...controlEvents(targetHeight),
    { type: 'block.received', peer: `peer-${failedPeers.length}` },
    { type: 'request.failed', peer: `peer-${failedPeers.length}` },
    { type: 'request.failed', peer: null },
    { type: 'block.validated' },
    { type: 'block.rejected' },
    { type: 'block.applied', height: height + 1 },
  ],
  outcomes: () => ({
    linkHeaders: failsOrReturns({ height: 0 }, { height: 1 }, { height: targetHeight }),
    runDownloads: failsOrReturns(),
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
      predict,
    ),
  ],
});
