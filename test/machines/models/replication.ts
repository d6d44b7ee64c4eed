/** Model of the statechart that syncs a replica in rounds. */
import { type ReplicationContext, replicationMachine } from '../../../replication/statecharts/replication.ts';
import { isIn, model, type Step } from './model.ts';
import { failsOrReturns, matchesPrediction, type Prediction } from './predictions.ts';

type Result = Prediction<ReplicationContext>;

const input = { retryMinMs: 250, retryMaxMs: 800, pollIntervalMs: 30_000, isScanned: false };
const stepOutcomes = failsOrReturns({ hasMoreWork: false }, { hasMoreWork: true });
const fetching = { state: 'fetching', context: { needsRound: false }, effects: ['fetch'] };
const detecting = { state: 'detecting', effects: ['detect'] };
const applying = { state: 'applying', effects: ['apply'] };
const resolving = { state: 'resolving', effects: ['notifyResolver'], delayMs: 10_000 };

const offline = ({ failures }: ReplicationContext): Result => ({
  state: 'offline',
  context: { failures: failures + 1 },
  delayMs: failures === 0 ? 500 : input.retryMaxMs,
});

const predictAfterTask = (state: string, { before, event }: Step<ReplicationContext>): Result => {
  if (state === 'connecting') return { ...fetching, effects: ['watchConnection', 'fetch'] };
  const context = { needsRound: before.context.needsRound || event.output.hasMoreWork };
  if (state === 'fetching') return { ...(before.context.isScanned ? detecting : { state: 'awaitingScan' }), context };
  if (state === 'detecting') return { ...(event.output.conflicts > 0 ? resolving : applying), context };
  if (state === 'applying') return { state: 'pushing', context, effects: ['push'] };
  const reset = { failures: 0, needsRound: false };
  return context.needsRound
    ? { state: 'fetching', context: reset, effects: ['reportRound', 'fetch'] }
    : { state: 'inSync', context: reset, effects: ['reportRound'], delayMs: input.pollIntervalMs };
};

const predict = (state: string, trigger: string, step: Step<ReplicationContext>): Result => {
  const { before } = step;
  if (trigger === 'done') return predictAfterTask(state, step);
  if (trigger === 'error') return { ...offline(before.context), effects: ['reportFailure'] };
  if (trigger === 'connection.lost') return isIn(before, 'online') ? offline(before.context) : {};
  if (state === 'offline' && ['after', 'operator.sync'].includes(trigger))
    return { state: 'connecting', effects: ['connect'] };
  if (state === 'resolving' && ['after', 'conflicts.resolved'].includes(trigger)) return applying;
  if (trigger === 'conflicts.resolved') return {};
  if (state === 'inSync') return fetching;
  if (trigger !== 'folder.scanned') return { context: { needsRound: true } };
  return { ...(state === 'awaitingScan' && detecting), context: { isScanned: true, needsRound: true } };
};

export const replication = model<typeof replicationMachine>({
  machine: replicationMachine,
  inputs: [input],
  events: () => [
    { type: 'connection.lost' },
    { type: 'remote.changed' },
    { type: 'changes.queued' },
    { type: 'folder.scanned' },
    { type: 'conflicts.resolved' },
    { type: 'operator.sync' },
  ],
  outcomes: () => ({
    connect: failsOrReturns(undefined),
    fetch: stepOutcomes,
    detect: failsOrReturns(
      { hasMoreWork: false, conflicts: 0 },
      { hasMoreWork: true, conflicts: 0 },
      { hasMoreWork: true, conflicts: 1 },
    ),
    apply: stepOutcomes,
    push: stepOutcomes,
  }),
  equivalenceClass: ({ failures, isScanned, needsRound }) => `${failures > 0} ${isScanned} ${needsRound}`,
  tags: { online: ['online'], 'online.inSync': ['equal'] },
  invariants: [matchesPrediction('a round takes its steps in order, and every change causes another round', predict)],
});
