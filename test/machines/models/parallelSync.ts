/**
 * Model of parallel sync over four blocks. The range that starts at block 2 has two blocks, so that it can arrive in
 * parts. It is also the only one that fails, which keeps the number of states small.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type ParallelSyncContext,
  parallelSyncMachine,
  type RangeEvent,
  type TrackedRange,
} from '../../../machines/parallelSync.ts';
import { isIn, type ModelInvariant, model, type Step } from './model.ts';
import { failsOrReturns } from './predictions.ts';
import { controlEvents, isCalledWith, reportsTruthfully } from './syncStrategy.ts';

type SyncStep = Step<ParallelSyncContext>;

const targetHeight = 4;
const attemptsMax = 2;
const faultyFrom = 2;
const allRanges = [
  { from: 1, to: 1 },
  { from: faultyFrom, to: 3 },
  { from: 4, to: 4 },
];

const withStatus = ({ ranges }: ParallelSyncContext, status: TrackedRange['status']) =>
  ranges.filter((range) => range.status === status);
const downloadedPrefix = ({ ranges }: ParallelSyncContext) =>
  ranges.filter((_, i) => ranges.slice(0, i + 1).every(({ status }) => status === 'downloaded'));
const plannableRanges = ({ ranges, height, downloadsMax, rangesPerWrite }: ParallelSyncContext) =>
  allRanges
    .filter(({ from }) => from > (ranges.at(-1)?.to ?? height))
    .slice(0, Math.max(0, downloadsMax + rangesPerWrite - ranges.length));
const calls = ({ acts }: SyncStep, name: string): boolean => acts.some(({ effect }) => effect === name);
const isDone = ({ event }: SyncStep, task: string): boolean => event.type === `xstate.done.actor.${task}`;
const endsWithResult = (step: SyncStep): boolean => step.event.error !== undefined || isDone(step, 'verify');

const isBatchDue = (context: ParallelSyncContext): boolean => {
  const { length } = downloadedPrefix(context);
  const isLast = (context.ranges[length]?.status ?? 'unavailable') === 'unavailable';
  return length >= context.rangesPerWrite || (length > 0 && isLast);
};

const possibleReplies = ({ from, to, failedPeers }: TrackedRange): readonly RangeEvent[] => {
  const peer = `peer-${failedPeers.length}`;
  const success = { type: 'range.downloaded', from, to, peer } as const;
  if (from !== faultyFrom) return [success];
  const failure = { type: 'range.failed', from, peer } as const;
  return [success, { ...success, to: from }, failure, { ...failure, peer: null }];
};

const possibleApplyResults = ({ ranges: [first, second] }: ParallelSyncContext) => {
  const success = { height: first?.to, isNextBlockRejected: false };
  const canReject = second?.from === faultyFrom && second.status === 'downloaded';
  return canReject ? [success, { ...success, isNextBlockRejected: true }] : [success];
};

const expectedTopState = (step: SyncStep): string => {
  const { before, event, after } = step;
  const [topState = ''] = before.at.join().split('.');
  if (event.type === 'strategy.reset' || endsWithResult(step)) return 'idle';
  if (topState === 'idle') return event.type === 'strategy.start' ? 'linking' : 'idle';
  if (event.output?.height === targetHeight) return 'verifying';
  if (after.context.ranges[0]?.status === 'unavailable') return 'idle';
  return isDone(step, 'link') ? 'downloading' : topState;
};

/** Returns the faulty range as it is at the moment of a failure, or undefined if the step handles no failure. */
const handledFailure = ({ before, event, after }: SyncStep): TrackedRange | undefined => {
  const range = before.context.ranges.find(({ from }) => from === faultyFrom);
  const isPostponed = withStatus(after.context, 'failed').length > 0;
  if (range === undefined || isPostponed || !isIn(before, 'downloading')) return undefined;
  if (event.type === 'range.failed') return { ...range, peer: event.peer };
  return range.status === 'failed' || event.output?.isNextBlockRejected ? range : undefined;
};

const invariants: readonly ModelInvariant<ParallelSyncContext>[] = [
  reportsTruthfully,
  {
    description: 'it links, downloads and verifies, and reports every end except a cancellation',
    holds: (step) => {
      const { before, event, after } = step;
      const hasEnded = !isIn(before, 'idle') && isIn(after, 'idle') && event.type !== 'strategy.reset';
      return (
        isIn(after, expectedTopState(step)) &&
        calls(step, 'reportResult') === endsWithResult(step) &&
        calls(step, 'reportNoPeer') === (hasEnded && !endsWithResult(step))
      );
    },
  },
  {
    description: 'each state starts its task',
    holds: (step) =>
      Object.entries({ linking: 'linkHeaders', downloading: 'runDownloads', verifying: 'verifyChainTip' }).every(
        ([state, task]) => calls(step, task) === (isIn(step.after, state) && !isIn(step.before, state)),
      ),
  },
  {
    description: 'the window follows the local chain without gaps, and records each delivery',
    holds: ({ before, event, after }) => {
      const { height, ranges } = after.context;
      const isDelivery = event.type === 'range.downloaded' && isIn(before, 'downloading');
      const isRecorded = withStatus(after.context, 'downloaded').some(
        ({ to, peer }) => to === event.to && peer === event.peer,
      );
      return (
        height === (event.output?.height ?? height) &&
        ranges.every(({ from }, i) => from === (ranges[i - 1]?.to ?? height) + 1) &&
        (isRecorded || !isDelivery)
      );
    },
  },
  {
    description: 'it keeps the window and the download slots full, and exceeds neither',
    holds: (step) => {
      const { context } = step.after;
      const freeSlots = context.downloadsMax - withStatus(context, 'downloading').length;
      if (calls(step, 'planRanges')) return plannableRanges(context).length > 0 && !isDone(step, 'plan');
      if (!isIn(step.after, 'downloading.download.fetching')) return !isDone(step, 'plan') || isIn(step.after, 'idle');
      const areSlotsUsed = freeSlots === 0 || (freeSlots > 0 && withStatus(context, 'queued').length === 0);
      return areSlotsUsed && plannableRanges(context).length === 0 && withStatus(context, 'failed').length === 0;
    },
  },
  {
    description: 'every attempt at a range sends exactly one request',
    holds: ({ before, after, acts }) => {
      const attemptKey = ({ from, failedPeers }: TrackedRange): string => `${from} ${failedPeers}`;
      const earlierAttempts = withStatus(before.context, 'downloading').map(attemptKey);
      const attempts = withStatus(after.context, 'downloading').map(attemptKey);
      const requests = acts.filter(({ effect }) => effect === 'requestRange');
      return isDeepStrictEqual(
        requests.map(({ params }) => attemptKey(params as TrackedRange)),
        attempts.filter((attempt) => !earlierAttempts.includes(attempt)),
      );
    },
  },
  {
    description: 'a failed range is reassigned until no peer or no attempt is left',
    holds: (step) => {
      const failure = handledFailure(step);
      const { ranges, reassignments } = step.after.context;
      if (failure === undefined) return reassignments <= step.before.context.reassignments;
      const { status, failedPeers } = ranges.find(({ from }) => from === faultyFrom)!;
      if (failure.peer === null || failure.failedPeers.length === attemptsMax - 1) return status === 'unavailable';
      return failedPeers.includes(failure.peer) && reassignments === step.before.context.reassignments + 1;
    },
  },
  {
    description: 'downloaded ranges are applied in order, as soon as a batch is full or cannot grow',
    holds: (step) => {
      const { before, after } = step;
      const isFree = isIn(before, 'downloading.apply.waiting') || isDone(step, 'apply');
      if (!isFree || !isIn(after, 'downloading')) return !calls(step, 'applyRanges');
      return (
        calls(step, 'applyRanges') === isBatchDue(after.context) &&
        isIn(after, 'downloading.apply.applying') === isBatchDue(after.context) &&
        isCalledWith(step, 'applyRanges', { ranges: downloadedPrefix(after.context) })
      );
    },
  },
];

export const parallelSync = model<typeof parallelSyncMachine>({
  machine: parallelSyncMachine,
  inputs: [1, 2].map((limit) => ({ downloadsMax: limit, rangesPerWrite: limit, attemptsMax })),
  events: (context) => [...controlEvents(targetHeight), ...withStatus(context, 'downloading').flatMap(possibleReplies)],
  outcomes: (context) => ({
    linkHeaders: failsOrReturns({ height: 0 }, { height: 1 }, { height: targetHeight }),
    runDownloads: failsOrReturns(),
    planRanges: failsOrReturns({ ranges: plannableRanges(context) }),
    applyRanges: failsOrReturns(...possibleApplyResults(context)),
    verifyChainTip: failsOrReturns(undefined),
  }),
  equivalenceClass: ({ height, ranges }) =>
    `${height} ${ranges.slice(0, 2).map(({ status, failedPeers }) => `${status} ${failedPeers.length > 0}`)}`,
  unreachable: { 'downloading.download.reassigning': 'it is left in the step that enters it' },
  tags: {},
  invariants,
});
