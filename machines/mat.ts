/**
 * Statechart of the admission token service (`mat`), which issues and verifies tokens.
 *
 * With a threshold of one, this validator signs on its own. Otherwise it coordinates FROST threshold signatures (RFC
 * 9591), one token at a time. Nonce commitments are collected in advance, so a token takes one round. A signer that
 * does not reply is excluded until it provides new commitments. A signer that returns an invalid signature share is
 * excluded until the next epoch.
 *
 * The queue sheds load: it refuses a request that could not be signed before its caller's timeout, and drops one whose
 * timeout has passed.
 */
import { assign, setup } from 'xstate';
import type { Commitment } from '../protocol/tokens/thresholdSigner.ts';
import { action, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export type ChosenSigner = { readonly name: string; readonly commitment: Commitment };
/** One attempt to sign a token. The token itself stays in the effects, because operators can inspect the context. */
export type SigningRound = { readonly requestId: number; readonly signers: readonly ChosenSigner[] };
/** Unused commitments by validator. */
export type CommitmentPool = Readonly<Record<string, readonly Commitment[]>>;

/** Why a signing round failed. If `unresponsive` and `faulty` are both empty, the token itself was the cause. */
export type RoundFailure = {
  readonly message: string;
  readonly unresponsive: readonly string[];
  readonly faulty: readonly string[];
};

export type MatInput = {
  readonly self: string;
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
  /** Whether an epoch has begun since the last rotation. */
  readonly isRotationDue: boolean;
  /** Request IDs of the queued tokens. The first one is being signed. */
  readonly queue: readonly number[];
  /** Moving average of the time that it takes to sign one token. */
  readonly signingMs: number;
  readonly commitmentPool: CommitmentPool;
  readonly excludedSigners: readonly string[];
  /** Whether commitments were requested from all validators for the first token in the queue. */
  readonly hasRequestedCommitments: boolean;
  /**
   * The last signing round for the first token in the queue, or null if no round has run since commitments were
   * collected.
   */
  readonly round: SigningRound | null;
};

export type MatEvent =
  /** A device has proved its keys, or an operator grants a token. `threshold` validators must sign it. */
  | {
      readonly type: 'token.requested';
      readonly requestId: number;
      readonly threshold: number;
      readonly timeoutMs: number;
    }
  /** The caller's timeout has passed. */
  | { readonly type: 'token.abandoned'; readonly requestId: number }
  /** The `signer` actor has completed a task, or the task has failed. */
  | { readonly type: 'signer.replied'; readonly requestId: number; readonly outcome: unknown }
  /** Reports how many tokens were issued, verified, rejected and revoked since the last report. */
  | ({ readonly type: 'tokens.counted' } & TokenCounts)
  /** A new epoch has begun, or this validator has just learned the epoch. */
  | { readonly type: 'epoch.began'; readonly epoch: number };

export type SignedToken = { readonly token: Uint8Array; readonly tookMs: number };
export type DeliverTokenParams = { readonly requestId: number; readonly token: Uint8Array };
export type RejectTokensParams = { readonly requestIds: readonly number[]; readonly reason: string };
export type SignerResultParams = { readonly requestId: number; readonly outcome: unknown };
type RequestParams = { readonly requestId: number };
type ExcludeSignersParams = Pick<RoundFailure, 'unresponsive' | 'faulty'>;

/** The assumed time per token until it has been measured. */
const initialSigningMs = 50;
/**
 * Weight of the latest sample in the moving average `signingMs`. It is low, so that one slow signature does not make
 * the queue refuse requests.
 */
const signingTimeSmoothingFactor = 1 / 8;
/**
 * Maximum expected queueing time, as a fraction of the caller's timeout. The remainder allows for collecting
 * commitments and for errors in the estimate.
 */
const queueWaitFractionMax = 0.8;

/** Returns the validators that can sign now: this one first, then those with the most unused commitments. */
export const availableSigners = ({ self, commitmentPool, excludedSigners }: MatContext): readonly ChosenSigner[] =>
  Object.entries(commitmentPool)
    .filter(([name]) => !excludedSigners.includes(name))
    .sort(
      ([nameA, commitmentsA], [nameB, commitmentsB]) =>
        Number(nameB === self) - Number(nameA === self) || commitmentsB.length - commitmentsA.length,
    )
    .flatMap(([name, [commitment]]) => (commitment === undefined ? [] : [{ name, commitment }]));

const withoutValidators = (commitmentPool: CommitmentPool, names: readonly string[]): CommitmentPool =>
  Object.fromEntries(Object.entries(commitmentPool).filter(([name]) => !names.includes(name)));

/** Removes the commitments of a round. A commitment is never reused, even if the round fails. */
const withoutUsedCommitments = (commitmentPool: CommitmentPool, signers: readonly ChosenSigner[]): CommitmentPool => ({
  ...commitmentPool,
  ...Object.fromEntries(signers.map(({ name }) => [name, (commitmentPool[name] ?? []).slice(1)])),
});

const currentRequestId = ({ context }: { context: MatContext }): number => context.queue[0] ?? 0;

const matSetup = setup({
  types: {
    input: {} as MatInput,
    context: {} as MatContext,
    events: {} as MatEvent,
    tags: {} as 'signingAlone',
  },
  actors: {
    runSigningRound: task<SignedToken, SigningRound | null>(),
    collectCommitments: task<CommitmentPool>(),
  },
  actions: {
    deliverToken: action<DeliverTokenParams>(),
    rejectTokens: action<RejectTokensParams>(),
    settleSignerTask: action<SignerResultParams>(),
    signAlone: action<RequestParams>(),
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
    dequeue: assign(({ context }) => ({ queue: context.queue.slice(1), hasRequestedCommitments: false, round: null })),
    /**
     * Removes a timed-out request from the queue, unless it is the first one, whose signing round is already running.
     */
    dropAbandoned: assign(({ context, event }) => ({
      queue: context.queue.filter(
        (requestId, position) => position === 0 || requestId !== narrowEvent(event, 'token.abandoned').requestId,
      ),
    })),
    recordDuration: assign(({ context }, { tookMs }: Pick<SignedToken, 'tookMs'>) => ({
      signingMs: Math.round(context.signingMs + signingTimeSmoothingFactor * (tookMs - context.signingMs)),
    })),
    clearQueue: assign({ queue: [], hasRequestedCommitments: false, round: null }),
    selectSigners: assign(({ context }) => {
      const signers = availableSigners(context).slice(0, context.threshold);
      return {
        round: { requestId: currentRequestId({ context }), signers },
        commitmentPool: withoutUsedCommitments(context.commitmentPool, signers),
      };
    }),
    storeCommitments: assign((_, { commitmentPool }: { readonly commitmentPool: CommitmentPool }) => ({
      commitmentPool,
      hasRequestedCommitments: true,
      round: null,
    })),
    excludeSigners: assign(({ context }, { unresponsive, faulty }: ExcludeSignersParams) => ({
      commitmentPool: withoutValidators(context.commitmentPool, [...unresponsive, ...faulty]),
      excludedSigners: [...context.excludedSigners, ...faulty],
    })),
    /**
     * Readmits excluded signers. A validator may have signed incorrectly because its key share was outdated, and may
     * have a new one by now.
     */
    readmitSigners: assign({ excludedSigners: [] }),
  },
  guards: {
    /** The threshold comes with the request, because the key share can be replaced while this actor is running. */
    isThresholdOne: ({ event }) => narrowEvent(event, 'token.requested').threshold === 1,
    isRotationDue: ({ context }) => context.isRotationDue,
    isQueueEmpty: ({ context }) => context.queue.length === 0,
    hasEnoughSigners: ({ context }) => availableSigners(context).length >= context.threshold,
    /** Too few validators can sign, although all were just asked for commitments. */
    areSignersUnavailable: ({ context }) => context.hasRequestedCommitments,
    /**
     * Enough validators provided commitments but then declined to sign. The token itself is at fault, so it is
     * rejected.
     */
    wasRefusedBySigners: ({ context }) => context.hasRequestedCommitments && context.round !== null,
    isQueueFull: ({ context }) => context.queue.length >= context.capacity,
    wouldTimeOut: ({ context, event }) =>
      (context.queue.length + 1) * context.signingMs >
      queueWaitFractionMax * narrowEvent(event, 'token.requested').timeoutMs,
    hasFaultySigners: (_, { unresponsive, faulty }: ExcludeSignersParams) => unresponsive.length + faulty.length > 0,
  },
  delays: { burstWindow: 500 },
});

const roundFailure = ({ event }: { event: { readonly error: unknown } }): RoundFailure => event.error as RoundFailure;
const requestParams = ({ event }: { event: RequestParams }): RequestParams => ({ requestId: event.requestId });
const signAloneIfAllowed = { guard: 'isThresholdOne', actions: { type: 'signAlone', params: requestParams } } as const;
const startThresholdSigning = { target: 'selectingSigners', actions: 'enqueue' } as const;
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
    'Issues admission tokens (MATs). If one signature is enough, `signingAlone` issues tokens at once. Otherwise, requests are queued, and several validators sign each token together. Each signer must first supply a commitment, which is a single-use random value (`collectingCommitments`). When `signing` is done, the caller receives the token. After an error, the failed signer is replaced, or the request is rejected if too few signers remain. At each new epoch, `rotating` drops expired tokens.',
  context: ({ input }) => ({
    tokens: zeroTokenCounts,
    epoch: 0,
    ...input,
    isRotationDue: false,
    queue: [],
    signingMs: initialSigningMs,
    commitmentPool: {},
    excludedSigners: [],
    hasRequestedCommitments: false,
    round: null,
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
        type: 'settleSignerTask',
        params: ({ event }) => ({ requestId: event.requestId, outcome: event.outcome }),
      },
    },
    'tokens.counted': { actions: 'addCounts' },
    'epoch.began': { actions: 'scheduleRotation' },
  },
  states: {
    idle: {
      description: 'No token is being issued.',
      always: { guard: 'isRotationDue', target: 'rotating' },
      on: {
        'token.requested': [{ ...signAloneIfAllowed, target: 'signingAlone' }, startThresholdSigning],
      },
    },
    signingAlone: {
      description:
        'Issuing with a threshold of one: signs each token as its request arrives and returns it to the caller. The state lasts half a second, so that it covers a burst of requests.',
      tags: 'signingAlone',
      after: { burstWindow: 'idle' },
      on: { 'token.requested': [signAloneIfAllowed, startThresholdSigning] },
    },
    rotating: {
      description: 'After an epoch boundary, drops the records of expired tokens and readmits excluded signers.',
      entry: ['dropExpiredTokens', 'readmitSigners'],
      exit: 'finishRotation',
      always: [{ guard: 'isQueueEmpty', target: 'idle' }, { target: 'selectingSigners' }],
    },
    selectingSigners: {
      description:
        'Threshold issuing, first step: chooses the validators that will sign the next queued token, or rejects the request if too few can sign.',
      always: [
        { guard: 'isQueueEmpty', target: 'idle' },
        { guard: 'isRotationDue', target: 'rotating' },
        { guard: 'hasEnoughSigners', target: 'signing', actions: 'selectSigners' },
        {
          guard: 'wasRefusedBySigners',
          target: 'selectingSigners',
          actions: [
            {
              type: 'rejectTokens',
              params: ({ context }) => ({
                requestIds: [currentRequestId({ context })],
                reason: 'too few validators agreed to sign the token',
              }),
            },
            'dequeue',
          ],
        },
        {
          guard: 'areSignersUnavailable',
          target: 'idle',
          actions: [
            {
              type: 'rejectTokens',
              params: ({ context }) => ({ requestIds: context.queue, reason: 'too few validators can sign now' }),
            },
            'clearQueue',
          ],
        },
        { target: 'collectingCommitments' },
      ],
    },
    collectingCommitments: {
      description:
        'Threshold issuing, when too few nonce commitments are left: requests more from every validator, for this token and the following ones.',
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
        'Threshold issuing, last step: combines the signature shares of the chosen validators and returns the token to the caller. If a signer fails, others are chosen.',
      invoke: {
        id: 'round',
        src: 'runSigningRound',
        input: ({ context }) => context.round,
        onDone: {
          target: 'selectingSigners',
          actions: [
            {
              type: 'deliverToken',
              params: ({ context, event }) => ({ requestId: currentRequestId({ context }), token: event.output.token }),
            },
            { type: 'recordDuration', params: ({ event }) => ({ tookMs: event.output.tookMs }) },
            'dequeue',
          ],
        },
        onError: [
          {
            guard: { type: 'hasFaultySigners', params: roundFailure },
            target: 'selectingSigners',
            actions: { type: 'excludeSigners', params: roundFailure },
          },
          {
            target: 'selectingSigners',
            actions: [
              {
                type: 'rejectTokens',
                params: ({ context, event }) => ({
                  requestIds: [currentRequestId({ context })],
                  reason: roundFailure({ event }).message,
                }),
              },
              'dequeue',
            ],
          },
        ],
      },
    },
  },
});
