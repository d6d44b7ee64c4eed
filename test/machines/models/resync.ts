/** Model of the resync statechart: holdover up to and beyond its limit, and recovery of the time. */
import { type ResyncContext, resyncMachine } from '../../../machines/resync.ts';
import { isIn, model, type Step } from './model.ts';

const input = { maxLocalEpochs: 5, backoffMinMs: 600, backoffMaxMs: 5_000 };

type ResyncStep = Step<ResyncContext>;
const lostFor = ({ event }: ResyncStep): number => (event.type === 'time.lost' ? (event.epochs as number) : 0);
const isForced = ({ tags }: { readonly tags: readonly string[] }): boolean => tags.includes('forced');
const isBackoff = ({ event }: ResyncStep): boolean => event.type.startsWith('xstate.after.backoff.');

/** Returns the effect that a step must trigger. Events from before the actor started are not reported again. */
const expectedReport = (step: ResyncStep): string => {
  const { before, event, after } = step;
  const epochs = JSON.stringify({ epochs: lostFor(step) });
  if (isForced(after)) return isForced(before) ? '' : `reportResync ${epochs}`;
  if (event.type === 'time.lost') return isIn(before, 'listening') ? '' : `reportHoldover ${epochs}`;
  return before.tags.includes('alone') && isIn(after, 'synchronized') ? 'reportRecovery undefined' : '';
};

export const resync = model<typeof resyncMachine>({
  machine: resyncMachine,
  inputs: [input],
  events: () => [
    { type: 'time.known' },
    { type: 'time.lost', epochs: 0 },
    { type: 'time.lost', epochs: input.maxLocalEpochs },
    { type: 'time.lost', epochs: input.maxLocalEpochs + 1 },
  ],
  outcomes: () => ({}),
  equivalenceClass: ({ timeRequests }) => `${Math.min(timeRequests, 6)}`,
  tags: { progressing: ['alone'], resyncing: ['alone', 'forced'] },
  invariants: [
    {
      description: 'holdover lasts for maxLocalEpochs, and the next epoch forces a resync',
      holds: (step) => {
        const { before, event, after } = step;
        if (event.type === 'time.known') return isIn(after, 'synchronized');
        if (event.type !== 'time.lost') return after.at.join() === before.at.join();
        const isTooLong = lostFor(step) > input.maxLocalEpochs;
        return isIn(after, isTooLong || isForced(before) ? 'resyncing' : 'progressing');
      },
    },
    {
      description: 'each holdover epoch, the forced resync and the recovery are reported once',
      holds: (step) => {
        const noted = step.acts.map(({ effect, params }) => `${effect} ${JSON.stringify(params)}`);
        return noted.join() === expectedReport(step);
      },
    },
    {
      description: 'it requests the time immediately, then with exponential backoff, until the time is known',
      holds: (step) => {
        const { before, after, waits } = step;
        if (!isForced(after)) return after.context.timeRequests === 0 && waits.length === 0;
        const isAsking = !isForced(before) || isBackoff(step);
        const asked = before.context.timeRequests + (isAsking ? 1 : 0);
        const pauses = isAsking ? [Math.min(input.backoffMaxMs, input.backoffMinMs * 2 ** (asked - 1))] : [];
        return after.context.timeRequests === asked && waits.map(({ ms }) => ms).join() === pauses.join();
      },
    },
  ],
});
