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
/** `call` is the request ID. The token and its proof stay in the effects, because the context is public. */
export type SigningRound = { readonly call: number; readonly signers: readonly ChosenSigner[] };
/** Unused commitments by validator. */
export type CommitmentPool = Readonly<Record<string, readonly Commitment[]>>;

/** Why a signing round failed. If it lists no validator, the token itself cannot be signed. */
export type RoundFailure = {
  readonly message: string;
  readonly silent: readonly string[];
  readonly cheated: readonly string[];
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
  readonly stock: CommitmentPool;
  readonly cheaters: readonly string[];
  /** Whether commitments were requested from all validators for the first token in the queue. */
  readonly hasPrepared: boolean;
  /**
   * The last signing round for the first token in the queue, or null if no round has run since commitments were
   * collected.
   */
  readonly round: SigningRound | null;
};
export type MatEvent =
  | { readonly type: 'token.wanted'; readonly call: number; readonly timeoutMs: number }
  /** The caller's timeout has passed. */
  | { readonly type: 'token.abandoned'; readonly call: number }
  /** The signer actor has completed a task, or the task has failed. */
  | { readonly type: 'work.done'; readonly call: number; readonly outcome: unknown }
  | { readonly type: 'epoch.began'; readonly epoch: number };

export type SignedToken = { readonly token: Uint8Array; readonly tookMs: number };
export type DeliverParams = { readonly call: number; readonly token: Uint8Array };
export type RejectTokensParams = { readonly calls: readonly number[]; readonly reason: string };
export type SettleParams = { readonly call: number; readonly outcome: unknown };
type ExcludeParams = Pick<RoundFailure, 'silent' | 'cheated'>;

/** The assumed time per token until it has been measured. */
const initialSigningMs = 50;
/** Weight of the latest token in `signingMs`. It is low, so that one slow token causes no refusals. */
const latestTokenWeight = 1 / 8;
/** The fraction of a caller's timeout that the queue may take. The rest covers commitments and a wrong estimate. */
const timeoutFractionMax = 0.8;

/** Returns the validators that can sign now: this one first, then those with the most unused commitments. */
export const availableSigners = ({ self, stock, cheaters }: MatContext): readonly ChosenSigner[] =>
  Object.entries(stock)
    .filter(([name]) => !cheaters.includes(name))
    .sort(([a, some], [b, others]) => Number(b === self) - Number(a === self) || others.length - some.length)
    .flatMap(([name, [commitment]]) => (commitment === undefined ? [] : [{ name, commitment }]));

const withoutValidators = (stock: CommitmentPool, names: readonly string[]): CommitmentPool =>
  Object.fromEntries(Object.entries(stock).filter(([name]) => !names.includes(name)));

/** Removes the commitments of a round. A commitment is never reused, even if the round fails. */
const withoutUsedCommitments = (stock: CommitmentPool, signers: readonly ChosenSigner[]): CommitmentPool => ({
  ...stock,
  ...Object.fromEntries(signers.map(({ name }) => [name, (stock[name] ?? []).slice(1)])),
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
      queue: [...context.queue, narrowEvent(event, 'token.wanted').call],
    })),
    dequeue: assign(({ context }) => ({ queue: context.queue.slice(1), hasPrepared: false, round: null })),
    /** The first token stays in the queue, because its signing round is already running. */
    dropAbandoned: assign(({ context, event }) => ({
      queue: context.queue.filter((call, at) => at === 0 || call !== narrowEvent(event, 'token.abandoned').call),
    })),
    recordDuration: assign(({ context }, { tookMs }: Pick<SignedToken, 'tookMs'>) => ({
      signingMs: Math.round(context.signingMs + latestTokenWeight * (tookMs - context.signingMs)),
    })),
    clearQueue: assign({ queue: [], hasPrepared: false, round: null }),
    selectSigners: assign(({ context }) => {
      const signers = availableSigners(context).slice(0, context.threshold);
      return {
        round: { call: currentRequestId({ context }), signers },
        stock: withoutUsedCommitments(context.stock, signers),
      };
    }),
    storeCommitments: assign((_, { stock }: { readonly stock: CommitmentPool }) => ({
      stock,
      hasPrepared: true,
      round: null,
    })),
    excludeSigners: assign(({ context }, { silent, cheated }: ExcludeParams) => ({
      stock: withoutValidators(context.stock, [...silent, ...cheated]),
      cheaters: [...context.cheaters, ...cheated],
    })),
    /**
     * Readmits excluded signers. A validator may have signed incorrectly because its key share was outdated, and may
     * have a new one by now.
     */
    readmitSigners: assign({ cheaters: [] }),
  },
  guards: {
    isQueueEmpty: ({ context }) => context.queue.length === 0,
    hasEnoughSigners: ({ context }) => availableSigners(context).length >= context.threshold,
    hasRequestedCommitments: ({ context }) => context.hasPrepared,
    /**
     * Enough validators provided commitments but then declined to sign. The token itself is at fault, so it is
     * rejected.
     */
    wasRefusedBySigners: ({ context }) => context.hasPrepared && context.round !== null,
    isQueueFull: ({ context }) => context.queue.length >= context.capacity,
    wouldTimeOut: ({ context, event }) =>
      (context.queue.length + 1) * context.signingMs >
      timeoutFractionMax * narrowEvent(event, 'token.wanted').timeoutMs,
    hasFaultySigners: (_, { silent, cheated }: ExcludeParams) => silent.length + cheated.length > 0,
  },
});

const failureOf = ({ event }: { event: { readonly error: unknown } }): RoundFailure => event.error as RoundFailure;
const refuseToken = {
  type: 'rejectTokens',
  params: ({ event }: { event: { readonly call: number } }) => ({
    calls: [event.call],
    reason: 'too many tokens are waiting to be signed',
  }),
} as const;

export const matMachine = mat.createMachine({
  id: 'mat',
  context: ({ input }) => ({
    ...input,
    queue: [],
    signingMs: initialSigningMs,
    stock: {},
    cheaters: [],
    hasPrepared: false,
    round: null,
  }),
  initial: 'idle',
  on: {
    'token.wanted': [
      { guard: 'isQueueFull', actions: refuseToken },
      { guard: 'wouldTimeOut', actions: refuseToken },
      { actions: 'enqueue' },
    ],
    'token.abandoned': { actions: 'dropAbandoned' },
    'work.done': {
      actions: { type: 'settleSignerTask', params: ({ event }) => ({ call: event.call, outcome: event.outcome }) },
    },
    'epoch.began': { actions: ['readmitSigners', 'updateGroupKeys'] },
  },
  states: {
    idle: {
      description: 'No token is waiting to be signed.',
      on: { 'token.wanted': { target: 'selectingSigners', actions: 'enqueue' } },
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
                calls: [currentRequestId({ context })],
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
              params: ({ context }) => ({ calls: context.queue, reason: 'too few validators can sign now' }),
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
          actions: { type: 'storeCommitments', params: ({ event }) => ({ stock: event.output }) },
        },
        onError: { target: 'selectingSigners', actions: { type: 'storeCommitments', params: () => ({ stock: {} }) } },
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
              params: ({ context, event }) => ({ call: currentRequestId({ context }), token: event.output.token }),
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
                  calls: [currentRequestId({ context })],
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
