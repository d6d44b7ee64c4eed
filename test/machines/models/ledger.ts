/** Model of the ledger statechart: when the leader starts a round, and how often it retries. */
import { type LedgerContext, ledgerMachine } from '../../../machines/ledger.ts';
import { model, type Step } from './model.ts';
import { failsOrReturns, matchesPrediction, type Prediction } from './predictions.ts';

const startsRetrying = { state: 'retrying', delayMs: 1_000 };
const startsRound = { state: 'deciding', effects: ['decideBlock'] };
const allRetries = { hasPendingChanges: true, retriesLeft: 8 };

const afterRound = ({ before, event }: Step<LedgerContext>): Prediction<LedgerContext> => {
  const { hasPendingChanges = true } = event.output ?? {};
  const retriesLeft = hasPendingChanges ? before.context.retriesLeft : 0;
  const context = { hasPendingChanges, retriesLeft, reason: event.error === undefined ? null : 'CRASH' };
  return { ...(retriesLeft > 0 ? startsRetrying : { state: 'idle' }), context };
};

export const ledger = model<typeof ledgerMachine>({
  machine: ledgerMachine,
  inputs: [undefined],
  events: () => [
    { type: 'leadership.won', term: 1 },
    { type: 'leadership.won', term: 2 },
    { type: 'leadership.lost' },
    { type: 'epoch.started' },
    { type: 'validator.ready' },
    { type: 'recovery.authorised' },
  ],
  outcomes: () => ({ decideBlock: failsOrReturns({ hasPendingChanges: true }, { hasPendingChanges: false }) }),
  equivalenceClass: ({ hasPendingChanges, retriesLeft }) => `${hasPendingChanges} ${retriesLeft > 0}`,
  tags: { leading: ['leading'] },
  invariants: [
    matchesPrediction<LedgerContext>(
      'only the leader starts rounds: one per epoch, and limited retries while changes are pending',
      (state, trigger, step) => {
        const { term, hasPendingChanges, retriesLeft } = step.before.context;
        if (trigger === 'leadership.won' && (state === 'following' || step.event.term !== term))
          return { ...startsRetrying, context: { ...allRetries, term: step.event.term } };
        if (state === 'following' || trigger === 'leadership.lost') return { state: 'following' };
        if (trigger === 'done' || trigger === 'error') return afterRound(step);
        if (trigger === 'after') return { ...startsRound, context: { retriesLeft: retriesLeft - 1 } };
        if (trigger === 'epoch.started' && state !== 'deciding') return startsRound;
        const mayRetry = trigger === 'recovery.authorised' || (trigger === 'validator.ready' && hasPendingChanges);
        return mayRetry ? { ...(state === 'idle' && startsRetrying), context: allRetries } : {};
      },
    ),
  ],
});
