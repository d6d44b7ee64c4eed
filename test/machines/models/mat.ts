/**
 * Model of the token signing statechart: requests arrive faster than they are signed, signers may lack commitments, and
 * some signers do not reply or return invalid shares.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  availableSigners,
  type CommitmentPool,
  type MatContext,
  type MatEvent,
  matMachine,
  type RoundFailure,
  type SigningRound,
} from '../../../machines/mat.ts';
import type { Commitment } from '../../../protocol/tokens/thresholdSigner.ts';
import { isIn, model, type Step } from './model.ts';

const self = 'a';
const capacity = 3;
const tookMs = 130;
const commitment = (index: number): Commitment => ({ index, hiding: new Uint8Array(), binding: new Uint8Array() });
const poolOf = (names: string, count: number): CommitmentPool =>
  Object.fromEntries(
    [...names].map((name, index) => [name, Array.from({ length: count }, () => commitment(index + 1))]),
  );
const failure: RoundFailure = { message: 'no signature', unresponsive: [], faulty: [] };

type MatStep = Step<MatContext>;
const lastSigner = (round: SigningRound | null): readonly string[] =>
  (round?.signers ?? []).slice(-1).map(({ name }) => name);
const paramsOf = ({ acts }: MatStep, ...effects: readonly string[]): readonly unknown[] =>
  acts.filter(({ effect }) => effects.includes(effect)).map(({ params }) => params);
const text = (value: unknown): string => JSON.stringify(value);
const counts = (commitmentPool: CommitmentPool): string =>
  text(Object.entries(commitmentPool).map(([name, { length }]) => [name, length]));
const hasRequestedCommitments = ({ event }: MatStep): boolean =>
  /^xstate\.(done|error)\.actor\.preparation$/.test(event.type);
/** An idle validator accepts every request. */
const queueLimitFor = (timeoutMs: number): number => (timeoutMs === 100 ? 1 : capacity);
const isNew = ({ event, before }: MatStep): boolean =>
  event.type === 'token.requested' &&
  event.threshold > 1 &&
  before.context.queue.length < queueLimitFor(event.timeoutMs);

const requestId = 7;
const tokenCounts = { issued: 1, verified: 2, rejected: 3, revoked: 4 };
const idleEvents: readonly MatEvent[] = [
  { type: 'token.requested', requestId, threshold: 1, timeoutMs: 100 },
  { type: 'tokens.counted', ...tokenCounts },
];
const hasRotated = (step: MatStep): boolean => paramsOf(step, 'dropExpiredTokens').length === 1;
const transient = 'It is left in the step that enters it.';

export const mat = model<typeof matMachine>({
  machine: matMachine,
  inputs: [{ self, threshold: 2, capacity }],
  events: ({ queue }) => [
    ...(queue.length === 0 ? idleEvents : []),
    { type: 'token.requested', requestId: (queue.at(-1) ?? 0) + 1, threshold: 2, timeoutMs: 5_000 },
    { type: 'token.requested', requestId: (queue.at(-1) ?? 0) + 1, threshold: 2, timeoutMs: 100 },
    { type: 'token.abandoned', requestId: queue.at(-1) ?? 0 },
    { type: 'signer.replied', requestId: 9, outcome: 'done' },
    { type: 'epoch.began', epoch: 8 },
  ],
  outcomes: ({ round }) => ({
    collectCommitments: {
      done: [poolOf('abc', 2), poolOf('ba', 1), poolOf('a', 2)],
      failed: [new Error('no share')],
    },
    runSigningRound: {
      done: [{ token: Uint8Array.of(1), tookMs }],
      failed: [failure, { ...failure, unresponsive: lastSigner(round) }, { ...failure, faulty: lastSigner(round) }],
    },
  }),
  equivalenceClass: ({ queue, commitmentPool, excludedSigners, hasRequestedCommitments, round, isRotationDue }) =>
    isRotationDue
      ? text([queue.length, excludedSigners.length])
      : text([queue.length, counts(commitmentPool), excludedSigners, hasRequestedCommitments, round !== null]),
  tags: { signingAlone: ['signingAlone'] },
  unreachable: { selectingSigners: transient, rotating: transient },
  invariants: [
    {
      description: 'it signs alone exactly when the threshold is one',
      holds: (step) => text(paramsOf(step, 'signAlone')) === text(step.event.threshold === 1 ? [{ requestId }] : []),
    },
    {
      description: 'a burst ends 500 ms after its first request, so that constant load cannot postpone a rotation',
      holds: ({ before, event, after, waits }) => {
        if (event.type.startsWith('xstate.after.')) return isIn(after, 'idle');
        const startsBurst = isIn(before, 'idle') && event.threshold === 1;
        return text(waits.map(({ ms }) => ms)) === text(startsBurst ? [500] : []);
      },
    },
    {
      description: 'it records the token counts',
      holds: ({ event, after }) =>
        event.type !== 'tokens.counted' || isDeepStrictEqual(after.context.tokens, tokenCounts),
    },
    {
      description: 'it rotates once per epoch, as soon as no task is running',
      holds: (step) => {
        const { before, event, after } = step;
        const isDue = before.context.isRotationDue || event.type === 'epoch.began';
        const endsBurst = isIn(before, 'signingAlone') && event.threshold > 1;
        const isBetweenTasks = isIn(before, 'idle') || endsBurst || event.type.startsWith('xstate.');
        return (
          hasRotated(step) === (isDue && isBetweenTasks) && after.context.isRotationDue === (isDue && !isBetweenTasks)
        );
      },
    },
    {
      description:
        'each token is queued, delivered or rejected once and in order, and a full queue rejects immediately',
      holds: (step) => {
        const { before, event, after } = step;
        const settled = paramsOf(step, 'deliverToken', 'rejectTokens', 'signAlone').flatMap((params) => {
          const { requestId, requestIds } = params as {
            readonly requestId?: number;
            readonly requestIds?: readonly number[];
          };
          return requestIds ?? requestId ?? [];
        });
        if (event.type === 'token.requested' && !isNew(step)) {
          return text(settled) === text([event.requestId]) && text(after.context.queue) === text(before.context.queue);
        }
        const { queue } = before.context;
        if (event.type === 'token.abandoned')
          return text(after.context.queue) === text(queue.length > 1 ? queue.slice(0, -1) : queue);
        const accepted = [...before.context.queue, ...(isNew(step) ? [event.requestId] : [])];
        return text(accepted) === text([...settled, ...after.context.queue]);
      },
    },
    {
      description: 'the delivered token is the one that was signed',
      holds: (step) => {
        const isSigned = step.event.type === 'xstate.done.actor.round';
        const tokens = paramsOf(step, 'deliverToken').map((params) => (params as { token: unknown }).token);
        return tokens.length === (isSigned ? 1 : 0) && tokens.every((token) => token === step.event.output.token);
      },
    },
    {
      description: 'each signed token moves the estimated signing time towards its own',
      holds: ({ before, event, after }) =>
        event.type !== 'xstate.done.actor.round' ||
        after.context.signingMs === Math.round((7 * before.context.signingMs + tookMs) / 8),
    },
    {
      description: 'it is idle or signing alone exactly when the queue is empty',
      holds: ({ after }) => (isIn(after, 'idle') || isIn(after, 'signingAlone')) === (after.context.queue.length === 0),
    },
    {
      description: 'a round signs the first queued token with a threshold of non-excluded signers, itself first',
      holds: (step) => {
        const rounds = paramsOf(step, 'runSigningRound') as readonly SigningRound[];
        const { queue, excludedSigners, threshold } = step.after.context;
        return rounds.every(
          ({ requestId, signers }) =>
            requestId === queue[0] &&
            new Set(signers.map(({ name }) => name)).size === threshold &&
            signers.every(({ name }) => !excludedSigners.includes(name)) &&
            (signers[0]?.name === self || !availableSigners(step.before.context).some(({ name }) => name === self)),
        );
      },
    },
    {
      description: 'only a round or an exclusion consumes commitments, and a round takes one from each signer',
      holds: (step) => {
        const { before, event, after } = step;
        const [round] = paramsOf(step, 'runSigningRound') as readonly SigningRound[];
        const { unresponsive = [], faulty = [] } = (event.error ?? {}) as Partial<RoundFailure>;
        const isLeftOut = (name: string): boolean => [...unresponsive, ...faulty].includes(name);
        const isFilled = hasRequestedCommitments(step);
        const commitmentPool = isFilled ? ((event.output ?? {}) as CommitmentPool) : before.context.commitmentPool;
        const remaining = Object.entries(commitmentPool)
          .filter(([name]) => !isLeftOut(name))
          .map(([name, { length }]) => [
            name,
            length - (round?.signers.some((signer) => signer.name === name) ? 1 : 0),
          ]);
        return counts(after.context.commitmentPool) === text(remaining) || event.type === 'epoch.began';
      },
    },
    {
      description: 'a signer that returned an invalid share is excluded until the next epoch',
      holds: (step) => {
        const { before, event, after } = step;
        if (hasRotated(step)) return after.context.excludedSigners.length === 0;
        const { faulty = [] } = (event.error ?? {}) as Partial<RoundFailure>;
        return text(after.context.excludedSigners) === text([...before.context.excludedSigners, ...faulty]);
      },
    },
    {
      description: 'commitments are requested when too few validators can sign, once per token',
      holds: (step) => {
        const { before, after } = step;
        const requests = paramsOf(step, 'collectCommitments').length;
        const isSameToken = before.context.queue[0] === after.context.queue[0];
        return (
          requests === (isIn(after, 'collectingCommitments') && !isIn(before, 'collectingCommitments') ? 1 : 0) &&
          (requests === 0 || availableSigners(after.context).length < after.context.threshold) &&
          (requests === 0 || !isSameToken || !before.context.hasRequestedCommitments)
        );
      },
    },
    {
      description: 'a failed round rejects at most its own token',
      holds: ({ before, event, after }) =>
        event.type !== 'xstate.error.actor.round' || after.context.queue.length >= before.context.queue.length - 1,
    },
    {
      description: 'collecting commitments always ends, whatever its result',
      holds: (step) => !hasRequestedCommitments(step) || !isIn(step.after, 'collectingCommitments'),
    },
    {
      description: 'signer results are forwarded',
      holds: (step) => {
        const { type } = step.event;
        return (
          text(paramsOf(step, 'settleSignerTask')) ===
          text(type === 'signer.replied' ? [{ requestId: 9, outcome: 'done' }] : [])
        );
      },
    },
    {
      description: 'every rejection includes a reason',
      holds: (step) =>
        paramsOf(step, 'rejectTokens').every(
          (params) => (params as { reason?: string }).reason?.includes(' ') === true,
        ),
    },
  ],
});
