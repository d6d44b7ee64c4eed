/** Model of the conflict resolver: every strategy with every kind of conflict. */
import { isDeepStrictEqual } from 'node:util';
import {
  type ConflictResolverContext,
  conflictResolverMachine,
  type FileConflict,
  type FileVersion,
} from '../../../machines/conflictResolver.ts';
import { model, type Step } from './model.ts';
import { failsOrReturns, matchesPrediction, type Prediction } from './predictions.ts';

type Result = Prediction<ConflictResolverContext>;

const conflictOf = (path: string, newer: Partial<FileVersion>, older: Partial<FileVersion> = {}): FileConflict => ({
  path,
  isInGitRepository: path.startsWith('.git/'),
  versions: [
    { index: 0, replica: 'eu', vectorClock: { eu: 1 }, content: 'present', isSuperseded: false, ...newer },
    { index: 1, replica: 'us', vectorClock: { us: 1 }, content: 'present', isSuperseded: false, ...older },
  ],
});

/** Each conflict, with the index of its winner under last-writer-wins. */
const winners = new Map([
  [conflictOf('edited', {}), 0],
  [conflictOf('.git/HEAD', {}), 0],
  [conflictOf('emptied', { content: 'empty' }), 1],
  [conflictOf('deleted', { content: 'deleted' }, { content: 'empty' }), 1],
  [conflictOf('touched', { isSuperseded: true }), 1],
]);

const comparing = { state: 'comparingClocks', context: { hasNewConflicts: false }, effects: ['compareNextFile'] };

const predictStrategy = ({ strategy }: ConflictResolverContext, conflict: FileConflict): Result => {
  const context = { ...conflict, winner: null };
  if (strategy === 'custom' && conflict.path !== '.git/HEAD')
    return { state: 'customResolver', context, effects: ['callResolver'] };
  if (strategy === 'fork' && ['edited', 'emptied', 'deleted'].includes(conflict.path))
    return { state: 'forking', context, effects: ['keepAllVersions'] };
  const winner = conflict.versions[winners.get(conflict) ?? -1] ?? null;
  return { state: 'lastWriterWins', context: { ...conflict, winner }, effects: ['keepWinner'] };
};

const predict = (
  state: string,
  trigger: string,
  { before: { context }, event }: Step<ConflictResolverContext>,
): Result => {
  if (trigger === 'conflicts.found' && state !== 'idle')
    return state === 'failed' ? {} : { context: { hasNewConflicts: true } };
  if (state === 'customResolver')
    return {
      state: 'publishingWinner',
      context: { winner: context.versions[event.output?.index === 1 ? 1 : 0] ?? null },
      effects: trigger === 'error' ? ['reportResolverFailure', 'publishWinner'] : ['publishWinner'],
    };
  if (trigger === 'error') return { state: 'failed', effects: ['reportFailure'], delayMs: 1_000 };
  if (state !== 'comparingClocks') return comparing;
  if (event.output !== null) return predictStrategy(context, event.output);
  return context.hasNewConflicts ? comparing : { state: 'idle', effects: ['notifyResolved'] };
};

export const conflictResolver = model<typeof conflictResolverMachine>({
  machine: conflictResolverMachine,
  inputs: [{ strategy: 'lww' }, { strategy: 'fork' }, { strategy: 'custom' }],
  events: () => [{ type: 'conflicts.found' }],
  outcomes: () => ({
    compareNextFile: failsOrReturns(null, ...winners.keys()),
    keepWinner: failsOrReturns(undefined),
    keepAllVersions: failsOrReturns(undefined),
    callResolver: failsOrReturns({ index: 1 }, { index: -1 }),
    publishWinner: failsOrReturns(undefined),
  }),
  equivalenceClass: ({ hasNewConflicts, winner }) => `${hasNewConflicts} ${winner === null}`,
  tags: {},
  unreachable: { 'resolving.selectingStrategy': 'it is left in the step that enters it' },
  invariants: [
    matchesPrediction('each conflict gets the strategy and the winner that all replicas expect', predict),
    {
      description: 'the stored winner is the one in the context',
      holds: ({ acts, after }) =>
        acts
          .filter(({ effect }) => effect.endsWith('Winner'))
          .every(({ params }) => isDeepStrictEqual(params, { index: after.context.winner?.index })),
    },
  ],
});
