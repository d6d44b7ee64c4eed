/**
 * Statechart of the signer, which computes this validator's part of the threshold signatures on admission tokens
 * (FROST, RFC 9591). It uses the validator's share of the group key. Each operation covers a batch of tokens.
 *
 * The key share is loaded for the first operation, and operations that arrive in the meantime are queued. Operators can
 * inspect the machine's context, so it holds neither the key share nor any secret derived from it.
 */
import { assign, setup } from 'xstate';
import type { Commitment, SignatureShare } from '../protocol/tokens/thresholdSigner.ts';
import { action, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

/**
 * One token to sign. Inspection redacts `unsignedToken` because of its name. Otherwise, a viewer could combine it with
 * the signature in the reply, and obtain a valid token.
 */
export type SigningItem = {
  readonly commitments: readonly Commitment[];
  readonly unsignedToken: Uint8Array;
  /** The other signers' shares, if this validator is the coordinator. The result is then the whole signature. */
  readonly otherShares?: readonly SignatureShare[];
};
/** An operation that needs the key share. */
export type SignerOperation =
  /** Round one: generate nonce commitments. */
  | { readonly type: 'prepare'; readonly count: number }
  /** Round two: compute this validator's signature shares. */
  | { readonly type: 'sign'; readonly items: readonly SigningItem[] };
export type SignerRequest = {
  /** The request ID, which is repeated in the reply. */
  readonly requestId: number;
  /** The ID of the actor that sent the request. */
  readonly replyTo: string;
  readonly operation: SignerOperation;
};

export type SignerContext = { readonly queue: readonly SignerRequest[]; readonly reason: string | null };
export type SignerEvent =
  /** The `mat` actor needs nonce commitments, signature shares or aggregated signatures. */
  | { readonly type: 'operation.requested'; readonly request: SignerRequest }
  /** An operator requests another attempt to load the key share. */
  | { readonly type: 'operator.open' };

export type SignerRequestsParams = { readonly requests: readonly SignerRequest[] };
export type RejectRequestsParams = SignerRequestsParams & { readonly reason: string };

const signer = setup({
  types: {
    context: {} as SignerContext,
    events: {} as SignerEvent,
    tags: {} as 'ready',
  },
  actors: { loadKeyShare: task<null>() },
  actions: {
    runOperations: action<SignerRequestsParams>(),
    rejectOperations: action<RejectRequestsParams>(),
    enqueue: assign(({ context, event }) => ({
      queue: [...context.queue, narrowEvent(event, 'operation.requested').request],
    })),
    clearQueue: assign({ queue: [] }),
    recordReason: assign((_, { reason }: { readonly reason: string }) => ({ reason })),
  },
});

const incomingRequests = ({ event }: { event: { readonly request: SignerRequest } }): SignerRequestsParams => ({
  requests: [event.request],
});
const queuedRequests = ({ context }: { context: SignerContext }): SignerRequestsParams => ({ requests: context.queue });
const failureReason = ({ event }: { event: { readonly error: unknown } }) => ({
  reason: (event.error as Error).message,
});

export const signerMachine = signer.createMachine({
  id: 'signer',
  description:
    "Holds a validator's share of the group key, and computes its part of each threshold signature (FROST). It runs only if the threshold is above one.",
  context: { queue: [], reason: null },
  initial: 'idle',
  states: {
    idle: {
      description: 'No token has been requested yet.',
      on: { 'operation.requested': { target: 'loadingKeyShare', actions: 'enqueue' } },
    },
    loadingKeyShare: {
      description: "Loads this validator's key share and checks that it belongs to the group key.",
      invoke: {
        id: 'keyShare',
        src: 'loadKeyShare',
        onDone: { target: 'ready', actions: [{ type: 'runOperations', params: queuedRequests }, 'clearQueue'] },
        onError: {
          target: 'noKeyShare',
          actions: [
            { type: 'recordReason', params: failureReason },
            {
              type: 'rejectOperations',
              params: ({ context, event }) => ({ requests: context.queue, ...failureReason({ event }) }),
            },
            'clearQueue',
          ],
        },
      },
      on: { 'operation.requested': { actions: 'enqueue' } },
    },
    ready: {
      description: 'Generates commitments, signs and aggregates signature shares, one operation at a time.',
      tags: 'ready',
      on: { 'operation.requested': { actions: { type: 'runOperations', params: incomingRequests } } },
    },
    noKeyShare: {
      description: 'Has no usable key share. The other validators sign without this one.',
      on: {
        'operation.requested': {
          actions: {
            type: 'rejectOperations',
            params: ({ context, event }) => ({ requests: [event.request], reason: context.reason ?? '' }),
          },
        },
        'operator.open': 'loadingKeyShare',
      },
    },
  },
});
