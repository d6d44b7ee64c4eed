/**
 * Statechart of the token service (`mat`), which issues admission tokens: short-lived signed proof that a device is
 * admitted to the cluster.
 *
 * It coordinates FROST threshold signatures (RFC 9591). Each round signs a batch: as many queued tokens as the chosen
 * co-signers have unused nonce commitments. Commitments are collected in advance, so a batch takes one round trip. A
 * co-signer that leaves a token unsigned is excluded until it provides new commitments, and the token is retried apart
 * from later ones. A co-signer that returns an invalid signature share is excluded until the next epoch. With a
 * threshold of one, a validator signs on its own, and the statechart only counts its tokens.
 *
 * The queue sheds load: it refuses a request that could not be signed before its caller's timeout, and drops one whose
 * timeout has passed.
 */
import { assign, setup } from 'xstate';
import type { Commitment } from '../protocol/tokens/thresholdSigner.ts';
import { action, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

/** A co-signer, with one commitment for each token of the round. */
export type ChosenSigner = { readonly name: string; readonly commitments: readonly Commitment[] };
/** One attempt to sign a batch. The tokens stay in the effects, because operators can inspect the context. */
export type SigningRound = { readonly requestIds: readonly number[]; readonly signers: readonly ChosenSigner[] };
/** The unused commitments of the other validators, by name. */
export type CommitmentPool = Readonly<Record<string, readonly Commitment[]>>;

export type SignedToken = { readonly requestId: number; readonly token: Uint8Array };
export type RoundResult = {
  readonly signed: readonly SignedToken[];
  /** The co-signers that did not reply, or refused a token. */
  readonly unresponsive: readonly string[];
  /** The co-signers that sent an invalid commitment or signature share. */
  readonly faulty: readonly string[];
  readonly tookMs: number;
};

export type MatInput = {
  /** Number of validators that must sign together. */
  readonly threshold: number;
  /** Maximum number of queued tokens. Further requests are rejected, and the device tries another validator. */
  readonly capacity: number;
};
/** Numbers of tokens. `verified` and `rejected` count the two results of a verification. */
export type TokenCounts = Readonly<Record<'issued' | 'verified' | 'rejected' | 'revoked', number>>;
export const zeroTokenCounts: TokenCounts = { issued: 0, verified: 0, rejected: 0, revoked: 0 };

export type MatContext = MatInput & {
  /** The totals since this actor started. */
  readonly tokens: TokenCounts;
  readonly epoch: number;
  /** Whether an epoch has begun since the last rotation, which drops expired tokens and readmits excluded signers. */
  readonly isRotationDue: boolean;
  /** Request IDs of the queued tokens, including those that are being signed. */
  readonly queue: readonly number[];
  /** The queued tokens that the last round left unsigned. The next round is limited to them. */
  readonly retries: readonly number[];
  /** Moving average of the time that a signing round takes. */
  readonly signingMs: number;
  /** The number of tokens that one round can sign, according to the last commitments. */
  readonly batchSize: number;
  readonly commitmentPool: CommitmentPool;
  readonly excludedSigners: readonly string[];
  /** Whether commitments were requested from all validators for the first token in the queue. */
  readonly hasRequestedCommitments: boolean;
  /** The last round for the first token in the queue. It is empty if none has run since commitments were collected. */
  readonly round: SigningRound;
};

export type MatEvent =
  /** A device has proved its keys, or an operator grants a token, and several validators must sign it. */
  | { readonly type: 'token.requested'; readonly requestId: number; readonly timeoutMs: number }
  /** The caller's timeout has passed. */
  | { readonly type: 'token.abandoned'; readonly requestId: number }
  /** The `signer` actor has completed an operation, or the operation has failed. */
  | { readonly type: 'signer.replied'; readonly requestId: number; readonly outcome: unknown }
  /** Reports how many tokens were issued, verified, rejected and revoked since the last report. */
  | ({ readonly type: 'tokens.counted' } & TokenCounts)
  /** A new epoch has begun, or this validator has just learned the epoch. */
  | { readonly type: 'epoch.began'; readonly epoch: number };

export type RejectTokensParams = { readonly requestIds: readonly number[]; readonly reason: string };
export type SignerResultParams = { readonly requestId: number; readonly outcome: unknown };

const noRound: SigningRound = { requestIds: [], signers: [] };
/** The assumed time and size of a round until they have been measured. */
const initialSigningMs = 50;
const initialBatchSize = 8;
/**
 * Weight of the latest sample in the moving average `signingMs`. It is low, so that one slow round does not make
 * the queue refuse requests.
 */
const signingTimeSmoothingFactor = 1 / 8;
/**
 * Maximum expected queueing time, as a fraction of the caller's timeout. The remainder allows for collecting
 * commitments and for errors in the estimate.
 */
const queueWaitFractionMax = 0.8;

/** Returns the co-signers for the next round: those with the most unused commitments. There may be too few. */
const chooseSigners = ({ commitmentPool, excludedSigners, threshold }: MatContext): readonly ChosenSigner[] =>
  Object.entries(commitmentPool)
    .map(([name, commitments]) => ({ name, commitments }))
    .filter(({ name, commitments }) => commitments.length > 0 && !excludedSigners.includes(name))
    .sort((a, b) => b.commitments.length - a.commitments.length)
    .slice(0, threshold - 1);

/** Returns the number of tokens that these co-signers can sign together. */
const batchSizeOf = (signers: readonly ChosenSigner[]): number => signers.at(-1)?.commitments.length ?? 1;

const without = (requestIds: readonly number[], removed: readonly number[]): readonly number[] =>
  requestIds.filter((requestId) => !removed.includes(requestId));

/** Starts a round. Its commitments are never used again, even if the round fails. */
const startRound = (context: MatContext): Partial<MatContext> => {
  const { commitmentPool, queue, retries } = context;
  const signers = chooseSigners(context);
  const requestIds = (retries.length > 0 ? retries : queue).slice(0, batchSizeOf(signers));
  const { length } = requestIds;
  const remaining = signers.map(({ name, commitments }) => [name, commitments.slice(length)] as const);
  return {
    round: {
      requestIds,
      signers: signers.map(({ name, commitments }) => ({ name, commitments: commitments.slice(0, length) })),
    },
    commitmentPool: { ...commitmentPool, ...Object.fromEntries(remaining) },
  };
};

/** The context from which the attempts for the next batch start. */
const firstAttempt = { retries: [], hasRequestedCommitments: false, round: noRound } as const;

/** Dequeues the signed tokens, and excludes the co-signers that are to blame for the others. */
const finishRound = (context: MatContext, result: RoundResult): Partial<MatContext> => {
  const { signed, unresponsive, faulty, tookMs } = result;
  const signedIds = signed.map(({ requestId }) => requestId);
  const queue = without(context.queue, signedIds);
  const retries = context.round.requestIds.filter((requestId) => queue.includes(requestId));
  const isKept = ([name]: readonly [string, unknown]): boolean =>
    !unresponsive.includes(name) && !faulty.includes(name);
  // A round that waited for an unresponsive co-signer says nothing about the next one.
  const sampleMs = unresponsive.length === 0 ? tookMs : context.signingMs;
  return {
    queue,
    ...(retries.length === 0 ? firstAttempt : { retries }),
    commitmentPool: Object.fromEntries(Object.entries(context.commitmentPool).filter(isKept)),
    excludedSigners: [...context.excludedSigners, ...faulty],
    signingMs: Math.round(context.signingMs + signingTimeSmoothingFactor * (sampleMs - context.signingMs)),
  };
};

const matSetup = setup({
  types: {
    input: {} as MatInput,
    context: {} as MatContext,
    events: {} as MatEvent,
  },
  actors: {
    runSigningRound: task<RoundResult, SigningRound>(),
    collectCommitments: task<CommitmentPool>(),
  },
  actions: {
    deliverTokens: action<Pick<RoundResult, 'signed'>>(),
    rejectTokens: action<RejectTokensParams>(),
    settleSignerOperation: action<SignerResultParams>(),
    dropExpiredTokens: action(),

    addCounts: assign(({ context: { tokens }, event }) => {
      const { issued, verified, rejected, revoked } = narrowEvent(event, 'tokens.counted');
      return {
        tokens: {
          issued: tokens.issued + issued,
          verified: tokens.verified + verified,
          rejected: tokens.rejected + rejected,
          revoked: tokens.revoked + revoked,
        },
      };
    }),
    scheduleRotation: assign(({ event }) => ({ epoch: narrowEvent(event, 'epoch.began').epoch, isRotationDue: true })),
    finishRotation: assign({ isRotationDue: false }),
    enqueue: assign(({ context, event }) => ({
      queue: [...context.queue, narrowEvent(event, 'token.requested').requestId],
    })),
    dequeueRound: assign(({ context }) => ({
      queue: without(context.queue, context.round.requestIds),
      ...firstAttempt,
    })),
    dropAbandoned: assign(({ context, event }) => {
      const abandoned = [narrowEvent(event, 'token.abandoned').requestId];
      return { queue: without(context.queue, abandoned), retries: without(context.retries, abandoned) };
    }),
    clearQueue: assign({ queue: [], ...firstAttempt }),
    selectSigners: assign(({ context }) => startRound(context)),
    finishRound: assign(({ context }, result: RoundResult) => finishRound(context, result)),
    storeCommitments: assign(({ context }, { commitmentPool }: { readonly commitmentPool: CommitmentPool }) => {
      const signers = chooseSigners({ ...context, commitmentPool });
      const batchSize = signers.length === 0 ? context.batchSize : batchSizeOf(signers);
      return { commitmentPool, batchSize, hasRequestedCommitments: true, round: noRound };
    }),
    /**
     * Readmits excluded signers. A validator may have signed incorrectly because its key share was outdated, and may
     * have a new one by now.
     */
    readmitSigners: assign({ excludedSigners: [] }),
  },
  guards: {
    isRotationDue: ({ context }) => context.isRotationDue,
    isQueueEmpty: ({ context }) => context.queue.length === 0,
    hasEnoughSigners: ({ context }) => chooseSigners(context).length === Math.max(1, context.threshold - 1),
    /** Too few validators can sign, although all were just asked for commitments. */
    areSignersUnavailable: ({ context }) => context.hasRequestedCommitments,
    /**
     * Enough validators provided commitments but then declined to sign. The tokens themselves are at fault, so
     * they are rejected.
     */
    wasRefusedBySigners: ({ context }) => context.hasRequestedCommitments && context.round.requestIds.length > 0,
    isQueueFull: ({ context }) => context.queue.length >= context.capacity,
    wouldTimeOut: ({ context, event }) =>
      Math.ceil((context.queue.length + 1) / context.batchSize) * context.signingMs >
      queueWaitFractionMax * narrowEvent(event, 'token.requested').timeoutMs,
    /** A token is unsigned although no co-signer is to blame, so another round would fail in the same way. */
    isUnexplainedFailure: ({ context }, { signed, unresponsive, faulty }: RoundResult) =>
      signed.length < context.round.requestIds.length && unresponsive.length + faulty.length === 0,
  },
});

const roundResult = ({ event }: { event: { readonly output: RoundResult } }): RoundResult => event.output;
const finishRoundActions = [
  { type: 'deliverTokens', params: roundResult },
  { type: 'finishRound', params: roundResult },
] as const;
const rejectRound = (reason: string) =>
  ({
    type: 'rejectTokens',
    params: ({ context }: { context: MatContext }) => ({
      requestIds: context.round.requestIds.filter((requestId) => context.queue.includes(requestId)),
      reason,
    }),
  }) as const;
const refuseToken = {
  type: 'rejectTokens',
  params: ({ event }: { event: { readonly requestId: number } }) => ({
    requestIds: [event.requestId],
    reason: 'too many tokens are waiting to be signed',
  }),
} as const;

export const matMachine = matSetup.createMachine({
  id: 'mat',
  description:
    'Issues admission tokens (MATs) that several validators sign together. Requests are queued, and signed in batches. Each co-signer must first supply one commitment per token, which is a single-use random value (`collectingCommitments`). When `signing` is done, the callers receive their tokens. Unsigned tokens are retried with another co-signer, or rejected if too few remain. A validator that signs alone needs no queue, and stays `idle`. At each new epoch, `rotating` drops expired tokens.',
  context: ({ input }) => ({
    tokens: zeroTokenCounts,
    epoch: 0,
    ...input,
    isRotationDue: false,
    queue: [],
    signingMs: initialSigningMs,
    batchSize: initialBatchSize,
    commitmentPool: {},
    excludedSigners: [],
    ...firstAttempt,
  }),
  initial: 'idle',
  on: {
    'token.requested': [
      { guard: 'isQueueFull', actions: refuseToken },
      { guard: 'wouldTimeOut', actions: refuseToken },
      { actions: 'enqueue' },
    ],
    'token.abandoned': { actions: 'dropAbandoned' },
    'signer.replied': {
      actions: {
        type: 'settleSignerOperation',
        params: ({ event }) => ({ requestId: event.requestId, outcome: event.outcome }),
      },
    },
    'tokens.counted': { actions: 'addCounts' },
    'epoch.began': { actions: 'scheduleRotation' },
  },
  states: {
    idle: {
      description: 'No token is waiting for a threshold signature.',
      always: { guard: 'isRotationDue', target: 'rotating' },
      entry: 'clearQueue',
      on: { 'token.requested': { target: 'selectingSigners', actions: 'enqueue' } },
    },
    rotating: {
      description: 'After an epoch boundary, drops the records of expired tokens and readmits excluded signers.',
      entry: ['dropExpiredTokens', 'readmitSigners'],
      exit: 'finishRotation',
      always: [{ guard: 'isQueueEmpty', target: 'idle' }, { target: 'selectingSigners' }],
    },
    selectingSigners: {
      description:
        'Threshold issuing, first step: chooses the validators that will sign the next batch of queued tokens, or rejects the requests if too few can sign.',
      always: [
        { guard: 'isQueueEmpty', target: 'idle' },
        { guard: 'isRotationDue', target: 'rotating' },
        { guard: 'hasEnoughSigners', target: 'signing', actions: 'selectSigners' },
        {
          guard: 'wasRefusedBySigners',
          target: 'selectingSigners',
          actions: [rejectRound('too few validators agreed to sign the token'), 'dequeueRound'],
        },
        {
          guard: 'areSignersUnavailable',
          target: 'idle',
          actions: [
            {
              type: 'rejectTokens',
              params: ({ context }) => ({ requestIds: context.queue, reason: 'too few validators can sign now' }),
            },
          ],
        },
        { target: 'collectingCommitments' },
      ],
    },
    collectingCommitments: {
      description:
        'Threshold issuing, when too few nonce commitments are left: requests more from every other validator, for the following batches.',
      invoke: {
        id: 'preparation',
        src: 'collectCommitments',
        onDone: {
          target: 'selectingSigners',
          actions: { type: 'storeCommitments', params: ({ event }) => ({ commitmentPool: event.output }) },
        },
        onError: {
          target: 'selectingSigners',
          actions: { type: 'storeCommitments', params: () => ({ commitmentPool: {} }) },
        },
      },
    },
    signing: {
      description:
        'Threshold issuing, last step: combines the signature shares of the chosen validators and returns the tokens to their callers. If a signer fails, others are chosen.',
      invoke: {
        id: 'round',
        src: 'runSigningRound',
        input: ({ context }) => context.round,
        onDone: [
          {
            guard: { type: 'isUnexplainedFailure', params: roundResult },
            target: 'selectingSigners',
            actions: [...finishRoundActions, rejectRound('the signature shares do not match'), 'dequeueRound'],
          },
          { target: 'selectingSigners', actions: finishRoundActions },
        ],
        onError: {
          target: 'selectingSigners',
          actions: [
            {
              type: 'rejectTokens',
              params: ({ context, event }) => ({
                requestIds: context.round.requestIds,
                reason: (event.error as Error).message,
              }),
            },
            'dequeueRound',
          ],
        },
      },
    },
  },
});
