/**
 * Model of the token signing statechart: requests arrive faster than they are signed, co-signers may lack commitments,
 * and some co-signers do not reply, refuse a token or return invalid shares.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type CommitmentPool,
  type MatContext,
  matMachine,
  type RoundResult,
  type SigningRound,
} from '../../../machines/mat.ts';
import type { Commitment } from '../../../protocol/tokens/thresholdSigner.ts';
import { isIn, model, type Step } from './model.ts';

const capacity = 3;
const tookMs = 130;
/** Commitments differ by their index here, so that a reused one is noticed. */
const commitment = (index: number): Commitment => ({ index, hiding: new Uint8Array(), binding: new Uint8Array() });
const poolOf = (names: string, count: number): CommitmentPool =>
  Object.fromEntries([...names].map((name) => [name, Array.from({ length: count }, (_, at) => commitment(at + 1))]));

const resultsOf = ({ requestIds, signers }: SigningRound): readonly RoundResult[] => {
  const signed = requestIds.map((requestId) => ({ requestId, token: Uint8Array.of(requestId) }));
  const success = { signed, unresponsive: [], faulty: [], tookMs };
  const blamed = signers.map(({ name }) => name);
  const partial = { ...success, signed: signed.slice(1) };
  return [success, partial, { ...partial, unresponsive: blamed }, { ...success, signed: [], faulty: blamed }];
};

type MatStep = Step<MatContext>;
const paramsOf = ({ acts }: MatStep, effect: string): readonly unknown[] =>
  acts.filter((act) => act.effect === effect).map(({ params }) => params);
const text = (value: unknown): string => JSON.stringify(value);
const sorted = (ids: readonly number[]): string => text(ids.toSorted((a, b) => a - b));
const hasCollected = ({ event }: MatStep): boolean => /^xstate\.(done|error)\.actor\.preparation$/.test(event.type);
const resultOf = ({ event }: MatStep): RoundResult | undefined =>
  event.type === 'xstate.done.actor.round' ? event.output : undefined;
const roundsOf = (step: MatStep) => paramsOf(step, 'runSigningRound') as readonly SigningRound[];
const rejectedIn = (step: MatStep): readonly number[] =>
  paramsOf(step, 'rejectTokens').flatMap((params) => (params as { requestIds: readonly number[] }).requestIds);
const signedIn = (step: MatStep): readonly number[] => resultOf(step)?.signed.map(({ requestId }) => requestId) ?? [];
const hasRotated = (step: MatStep): boolean => paramsOf(step, 'dropExpiredTokens').length === 1;

const tokenCounts = { issued: 1, verified: 2, rejected: 3, revoked: 4 };
const transient = 'It is left in the step that enters it.';

export const mat = model<typeof matMachine>({
  machine: matMachine,
  inputs: [{ threshold: 2, capacity }],
  events: ({ queue, round }) => {
    const requestId = Math.max(0, ...queue, ...round.requestIds) + 1;
    return [
      ...(requestId === 1 ? [{ type: 'tokens.counted', ...tokenCounts } as const] : []),
      { type: 'token.requested', requestId, timeoutMs: 5_000 },
      { type: 'token.requested', requestId, timeoutMs: 10 },
      { type: 'token.abandoned', requestId: queue.at(-1) ?? 0 },
      { type: 'signer.replied', requestId: 9, outcome: 'done' },
      { type: 'epoch.began', epoch: 8 },
    ];
  },
  outcomes: ({ round }) => ({
    collectCommitments: { done: [poolOf('bc', 2), poolOf('b', 1), {}], failed: [new Error('no share')] },
    runSigningRound: { done: resultsOf(round), failed: [new Error('the signer is not running')] },
  }),
  equivalenceClass: (context) => {
    const { queue, retries, commitmentPool, excludedSigners, hasRequestedCommitments, round, isRotationDue } = context;
    const counts = Object.values(commitmentPool).flatMap(({ length }) => length || []);
    return isRotationDue
      ? text([queue.length, excludedSigners.length])
      : text([
          queue.length,
          retries.length,
          counts.sort(),
          excludedSigners.length,
          hasRequestedCommitments,
          round.requestIds.length,
        ]);
  },
  tags: {},
  unreachable: { selectingSigners: transient, rotating: transient },
  invariants: [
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
        const isBetweenTasks = isIn(before, 'idle') || event.type.startsWith('xstate.');
        return (
          hasRotated(step) === (isDue && isBetweenTasks) && after.context.isRotationDue === (isDue && !isBetweenTasks)
        );
      },
    },
    {
      description: 'a token leaves the queue exactly when it is delivered, rejected or abandoned',
      holds: (step) => {
        const { before, event, after } = step;
        const known = [...before.context.queue, ...(event.type === 'token.requested' ? [event.requestId] : [])];
        const abandoned = event.type === 'token.abandoned' ? [event.requestId] : [];
        const settled = [...signedIn(step), ...rejectedIn(step), ...abandoned].filter((id) => known.includes(id));
        return sorted(known) === sorted([...settled, ...after.context.queue]);
      },
    },
    {
      description: 'a busy validator refuses a request if its queue is full or too slow, and accepts all others',
      holds: (step) => {
        const { before, event } = step;
        if (event.type !== 'token.requested') return true;
        const mustRefuse =
          !isIn(before, 'idle') && (event.timeoutMs === 10 || before.context.queue.length === capacity);
        return rejectedIn(step).includes(event.requestId) === mustRefuse;
      },
    },
    {
      description: 'the delivered tokens are the ones that were signed',
      holds: (step) => isDeepStrictEqual(paramsOf(step, 'deliverTokens'), resultOf(step) ? [resultOf(step)] : []),
    },
    {
      description: 'each round that did not wait for a co-signer moves the estimated signing time towards its own',
      holds: (step) => {
        const { signingMs } = step.before.context;
        const isSample = resultOf(step)?.unresponsive.length === 0;
        return step.after.context.signingMs === (isSample ? Math.round((7 * signingMs + tookMs) / 8) : signingMs);
      },
    },
    {
      description: 'it is idle only with an empty queue',
      holds: ({ after }) => !isIn(after, 'idle') || after.context.queue.length === 0,
    },
    {
      description:
        'a round signs the oldest tokens, retries apart, for as many as a permitted co-signer has commitments',
      holds: (step) =>
        roundsOf(step).every(({ requestIds, signers: [signer, ...others] }) => {
          const { commitmentPool, excludedSigners, queue, retries } = step.after.context;
          if (signer === undefined || others.length > 0 || excludedSigners.includes(signer.name)) return false;
          const available = signer.commitments.length + commitmentPool[signer.name]!.length;
          const expectedIds = (retries.length > 0 ? retries : queue).slice(0, available);
          return text(requestIds) === text(expectedIds) && signer.commitments.length === requestIds.length;
        }),
    },
    {
      description: 'only a round or an exclusion consumes commitments, and none is used twice',
      holds: (step) => {
        const { before, event, after } = step;
        const { unresponsive = [], faulty = [] } = resultOf(step) ?? {};
        const pool = hasCollected(step) ? ((event.output ?? {}) as CommitmentPool) : before.context.commitmentPool;
        const usedBy = (name: string) => roundsOf(step)[0]?.signers.find((one) => one.name === name)?.commitments ?? [];
        const kept = Object.entries(pool).filter(([name]) => ![...unresponsive, ...faulty].includes(name));
        const accounted = Object.entries(after.context.commitmentPool).map(([name, rest]) => [
          name,
          [...usedBy(name), ...rest],
        ]);
        return text(kept) === text(accounted);
      },
    },
    {
      description: 'a co-signer that returned an invalid share is excluded until the next epoch',
      holds: (step) => {
        const { before, after } = step;
        if (hasRotated(step)) return after.context.excludedSigners.length === 0;
        const { faulty = [] } = resultOf(step) ?? {};
        return text(after.context.excludedSigners) === text([...before.context.excludedSigners, ...faulty]);
      },
    },
    {
      description: 'commitments are requested when no co-signer has any, and once per token',
      holds: (step) => {
        const { before, after } = step;
        const requests = paramsOf(step, 'collectCommitments').length;
        const { commitmentPool, excludedSigners, queue } = after.context;
        const canSign = Object.entries(commitmentPool).some(
          ([name, { length }]) => length > 0 && !excludedSigners.includes(name),
        );
        const isRepeat = before.context.hasRequestedCommitments && before.context.round.requestIds.includes(queue[0]!);
        return (
          requests === (isIn(after, 'collectingCommitments') && !isIn(before, 'collectingCommitments') ? 1 : 0) &&
          (requests === 0 || !(canSign || isRepeat))
        );
      },
    },
    {
      description: 'a failed round rejects only its own tokens, and none while another attempt is possible',
      holds: (step) => {
        const { before, event } = step;
        if (!event.type.endsWith('.actor.round')) return true;
        const { unresponsive = [], faulty = [] } = resultOf(step) ?? {};
        const mustRetry = unresponsive.length + faulty.length > 0 && !before.context.hasRequestedCommitments;
        return rejectedIn(step).every((id) => !mustRetry && before.context.round.requestIds.includes(id));
      },
    },
    {
      description: 'collecting commitments always ends, whatever its result',
      holds: (step) => !hasCollected(step) || !isIn(step.after, 'collectingCommitments'),
    },
    {
      description: 'signer results are forwarded',
      holds: (step) =>
        text(paramsOf(step, 'settleSignerOperation')) ===
        text(step.event.type === 'signer.replied' ? [{ requestId: 9, outcome: 'done' }] : []),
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
