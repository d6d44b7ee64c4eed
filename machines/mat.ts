/**
 * Statechart of the coordinator that signs admission tokens (`mat`) with FROST threshold signatures (RFC 9591). Tokens
 * are signed one at a time, each by `threshold` validators.
 *
 * Nonce commitments are collected in advance, so signing a token takes one round. A signer that does not reply is
 * excluded until it provides new commitments. A signer that returns an invalid signature share is excluded until the
 * next epoch. With a threshold of one, this machine stays in `idle`, because each validator signs on its own.
 *
 * The queue sheds load: it refuses a request that could not be signed before its caller's timeout, and drops one whose
 * timeout has passed.
 */
import { assign, setup } from 'xstate';
import type { Commitment } from '../protocol/tokens/groupKey.ts';
import { action, task } from '../runtime/core/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export type ChosenSigner = { readonly name: string; readonly commitment: Commitment };
/** The token and its proof stay in the effects, because the context is public. */
export type SigningRound = { readonly requestId: number; readonly signers: readonly ChosenSigner[] };
/** Unused commitments by validator. */
export type CommitmentPool = Readonly<Record<string, readonly Commitment[]>>;

/** Why a signing round failed. If it lists no validator, the token itself cannot be signed. */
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
export type MatContext = MatInput & {
  /** Request IDs of the queued tokens. The first one is being signed. */
  readonly queue: readonly number[];
  /** Moving average of the time that one token takes. */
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
  | { readonly type: 'token.requested'; readonly requestId: number; readonly timeoutMs: number }
  /** The caller's timeout has passed. */
  | { readonly type: 'token.abandoned'; readonly requestId: number }
  /** The signer actor has completed a task, or the task has failed. */
  | { readonly type: 'signer.replied'; readonly requestId: number; readonly outcome: unknown }
  | { readonly type: 'epoch.began'; readonly epoch: number };

export type SignedToken = { readonly token: Uint8Array; readonly tookMs: number };
export type DeliverParams = { readonly requestId: number; readonly token: Uint8Array };
export type RejectTokensParams = { readonly requestIds: readonly number[]; readonly reason: string };
export type SettleParams = { readonly requestId: number; readonly outcome: unknown };
type ExcludeParams = Pick<RoundFailure, 'unresponsive' | 'faulty'>;

/** The assumed time per token until it has been measured. */
const initialSigningMs = 50;
/** Weight of the latest token in `signingMs`. It is low, so that one slow token causes no refusals. */
const latestTokenWeight = 1 / 8;
/** The fraction of a caller's timeout that the queue may take. The rest covers commitments and a wrong estimate. */
const timeoutFractionMax = 0.8;

/** Returns the validators that can sign now: this one first, then those with the most unused commitments. */
export const availableSigners = ({ self, commitmentPool, excludedSigners }: MatContext): readonly ChosenSigner[] =>
  Object.entries(commitmentPool)
    .filter(([name]) => !excludedSigners.includes(name))
    .sort(([a, some], [b, others]) => Number(b === self) - Number(a === self) || others.length - some.length)
    .flatMap(([name, [commitment]]) => (commitment === undefined ? [] : [{ name, commitment }]));

const withoutValidators = (commitmentPool: CommitmentPool, names: readonly string[]): CommitmentPool =>
  Object.fromEntries(Object.entries(commitmentPool).filter(([name]) => !names.includes(name)));

/** Removes the commitments of a round. A commitment is never reused, even if the round fails. */
const withoutUsedCommitments = (commitmentPool: CommitmentPool, signers: readonly ChosenSigner[]): CommitmentPool => ({
  ...commitmentPool,
  ...Object.fromEntries(signers.map(({ name }) => [name, (commitmentPool[name] ?? []).slice(1)])),
});

const currentRequestId = ({ context }: { context: MatContext }): number => context.queue[0] ?? 0;

const mat = setup({
  types: {
    input: {} as MatInput,
    context: {} as MatContext,
    events: {} as MatEvent,
  },
  actors: {
    runSigningRound: task<SignedToken, SigningRound | null>(),
    collectCommitments: task<CommitmentPool>(),
  },
  actions: {
    deliverToken: action<DeliverParams>(),
    rejectTokens: action<RejectTokensParams>(),
    settleSignerTask: action<SettleParams>(),
    updateGroupKeys: action(),

    enqueue: assign(({ context, event }) => ({
      queue: [...context.queue, narrowEvent(event, 'token.requested').requestId],
    })),
    dequeue: assign(({ context }) => ({ queue: context.queue.slice(1), hasRequestedCommitments: false, round: null })),
    /** The first token stays in the queue, because its signing round is already running. */
    dropAbandoned: assign(({ context, event }) => ({
      queue: context.queue.filter(
        (requestId, at) => at === 0 || requestId !== narrowEvent(event, 'token.abandoned').requestId,
      ),
    })),
    recordDuration: assign(({ context }, { tookMs }: Pick<SignedToken, 'tookMs'>) => ({
      signingMs: Math.round(context.signingMs + latestTokenWeight * (tookMs - context.signingMs)),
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
    excludeSigners: assign(({ context }, { unresponsive, faulty }: ExcludeParams) => ({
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
    isQueueEmpty: ({ context }) => context.queue.length === 0,
    hasEnoughSigners: ({ context }) => availableSigners(context).length >= context.threshold,
    hasRequestedCommitments: ({ context }) => context.hasRequestedCommitments,
    /**
     * Enough validators provided commitments but then declined to sign. The token itself is at fault, so it is
     * rejected.
     */
    wasRefusedBySigners: ({ context }) => context.hasRequestedCommitments && context.round !== null,
    isQueueFull: ({ context }) => context.queue.length >= context.capacity,
    wouldTimeOut: ({ context, event }) =>
      (context.queue.length + 1) * context.signingMs >
      timeoutFractionMax * narrowEvent(event, 'token.requested').timeoutMs,
    hasFaultySigners: (_, { unresponsive, faulty }: ExcludeParams) => unresponsive.length + faulty.length > 0,
  },
});

const failureOf = ({ event }: { event: { readonly error: unknown } }): RoundFailure => event.error as RoundFailure;
const refuseToken = {
  type: 'rejectTokens',
  params: ({ event }: { event: { readonly requestId: number } }) => ({
    requestIds: [event.requestId],
    reason: 'too many tokens are waiting to be signed',
  }),
} as const;

export const matMachine = mat.createMachine({
  id: 'mat',
  context: ({ input }) => ({
    ...input,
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
    'epoch.began': { actions: ['readmitSigners', 'updateGroupKeys'] },
  },
  states: {
    idle: {
      description: 'No token is waiting to be signed.',
      on: { 'token.requested': { target: 'selectingSigners', actions: 'enqueue' } },
    },
    selectingSigners: {
      description: 'Takes the next token from the queue and chooses its signers.',
      always: [
        { guard: 'isQueueEmpty', target: 'idle' },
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
          guard: 'hasRequestedCommitments',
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
      description: 'Requests nonce commitments from every validator, for this token and the following ones.',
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
      description: 'Collects signature shares from the chosen validators and aggregates them.',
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
            guard: { type: 'hasFaultySigners', params: failureOf },
            target: 'selectingSigners',
            actions: { type: 'excludeSigners', params: failureOf },
          },
          {
            target: 'selectingSigners',
            actions: [
              {
                type: 'rejectTokens',
                params: ({ context, event }) => ({
                  requestIds: [currentRequestId({ context })],
                  reason: failureOf({ event }).message,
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
