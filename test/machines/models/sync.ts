/** Model of the sync statechart: the choice of a strategy, backoff after failures, and the two pauses. */
import { type ChainTipPollResult, type SyncMachineContext, syncMachine } from '../../../machines/sync.ts';
import { model, type Step } from './model.ts';
import { matchesPrediction, type Prediction } from './predictions.ts';

type Expected = Prediction<SyncMachineContext>;

const input = { pollIntervalMs: 5_000, retryMs: 100, defaultStrategy: 'fast' } as const;
const farBehind: ChainTipPollResult = {
  height: 0,
  targetHeight: 9,
  isCertain: true,
  isNearTip: false,
  needsSnapshot: false,
};
const errorCodes = ['NO_SYNC_PEER', 'LEDGER_CONFLICT'];
const cleared = { requestedHeight: null, requestedStrategy: null, failures: 0, reason: null };
const startsPolling = { state: 'looking', effects: ['pollPeers'] };
const pauseEffects = ['pauseConsensus', 'storePause'];
const resumeEffects: Record<string, string[]> = { stopped: ['storePause'], halted: ['storePause', 'clearConflict'] };

const afterFailure = ({ failures }: SyncMachineContext, reason: string, changeForRetry = {}): Expected => {
  const context = { failures: failures + 1, reason };
  if (reason === 'LEDGER_CONFLICT') return { state: 'halted', effects: pauseEffects, context };
  const delayMs = input.retryMs * 2 ** failures;
  return { state: 'waiting', effects: ['pauseConsensus'], delayMs, context: { ...context, ...changeForRetry } };
};

const automaticStrategy = ({ hasSnapshot }: SyncMachineContext, { needsSnapshot, isNearTip }: ChainTipPollResult) => {
  if (needsSnapshot) return 'fast';
  if (isNearTip) return 'incremental';
  return hasSnapshot ? 'parallel' : input.defaultStrategy;
};

const afterPoll = (context: SyncMachineContext, poll: ChainTipPollResult): Expected => {
  const { height, targetHeight, isCertain } = poll;
  if (height < targetHeight) {
    const activeStrategy = context.requestedStrategy ?? automaticStrategy(context, poll);
    return {
      state: 'syncing',
      effects: ['pauseConsensus', 'startStrategy'],
      context: { targetHeight, activeStrategy },
    };
  }
  if (!isCertain) return afterFailure(context, 'TOO_FEW_PEERS');
  return {
    state: 'inStep',
    effects: ['resumeConsensus'],
    delayMs: input.pollIntervalMs,
    context: { ...cleared, targetHeight, activeStrategy: null, hasSnapshot: false },
  };
};

const afterStrategy = ({ before: { context }, event: { strategy, code } }: Step<SyncMachineContext>): Expected => {
  if (strategy !== context.activeStrategy && code !== 'LEDGER_CONFLICT') return {};
  if (code !== null) return afterFailure(context, code, { requestedStrategy: null });
  return { ...startsPolling, context: { ...cleared, hasSnapshot: context.hasSnapshot || strategy === 'fast' } };
};

const predict = (state: string, trigger: string, step: Step<SyncMachineContext>): Expected => {
  const { before, event } = step;
  if (trigger === 'sync.stop') return { state: 'stopped', effects: pauseEffects };
  if (trigger === 'sync.start') {
    const context = { ...cleared, requestedHeight: event.to, requestedStrategy: event.strategy, initialPause: null };
    return { state: 'looking', effects: [...(resumeEffects[state] ?? []), 'pollPeers'], context };
  }
  if (trigger === 'conflict.found') return afterFailure(before.context, 'LEDGER_CONFLICT');
  if (trigger === 'done') return afterPoll(before.context, event.output);
  if (trigger === 'error') return afterFailure(before.context, event.error.code);
  if (trigger === 'strategy.ended' && state === 'syncing') return afterStrategy(step);
  if (trigger === 'peer.returned' && state === 'waiting') return { ...startsPolling, context: { failures: 0 } };
  return trigger === 'after' || (trigger === 'block.announced' && state === 'inStep') ? startsPolling : {};
};

const takenAtStart = 'it is taken at the start, before the first recorded step';

export const sync = model<typeof syncMachine>({
  machine: syncMachine,
  inputs: ([null, 'stopped', 'halted'] as const).map((initialPause) => ({ ...input, initialPause })),
  events: () => [
    { type: 'sync.start', to: 5, strategy: 'parallel' },
    { type: 'sync.stop' },
    { type: 'block.announced' },
    { type: 'peer.returned' },
    { type: 'conflict.found' },
    ...[null, ...errorCodes].map((code) => ({ type: 'strategy.ended', strategy: 'fast', code }) as const),
    { type: 'strategy.ended', strategy: 'parallel', code: 'NO_SYNC_PEER' },
  ],
  outcomes: () => ({
    pollPeers: {
      done: [
        farBehind,
        { ...farBehind, isNearTip: true },
        { ...farBehind, isNearTip: true, needsSnapshot: true },
        { ...farBehind, height: 9 },
        { ...farBehind, height: 9, isCertain: false },
      ],
      failed: errorCodes.map((code) => ({ code })),
    },
  }),
  equivalenceClass: ({ requestedStrategy, hasSnapshot }) => requestedStrategy ?? `${hasSnapshot}`,
  unreachable: {
    'looking: always [wasPaused] → stopped': takenAtStart,
    'looking: always [wasPaused] → halted': takenAtStart,
  },
  tags: { syncing: ['paused'], waiting: ['paused'], stopped: ['paused'], halted: ['paused'], inStep: ['inStep'] },
  invariants: [
    {
      description: 'a stop or a halt survives a restart of the actor',
      holds: ({ before: { at, context } }) => {
        if (context.initialPause === 'halted' && context.reason !== 'LEDGER_CONFLICT') return false;
        return context.initialPause === null || [context.initialPause, 'stopped', 'halted'].includes(at.join());
      },
    },
    matchesPrediction<SyncMachineContext>(
      'it chooses the cheapest possible strategy, backs off after a failure, and halts on a conflict',
      (state, trigger, step) => {
        const prediction = predict(state, trigger, step);
        const leavesSyncing = state === 'syncing' && prediction.state !== undefined;
        return leavesSyncing ? { ...prediction, effects: ['cancelStrategy', ...prediction.effects!] } : prediction;
      },
    ),
  ],
});
