/**
 * Statechart of one request to revoke admission tokens: a single token, or all tokens of a device or of one pseudonym,
 * which is a device's identifier for one epoch. The `gossip` actor runs it once per request, so that a revocation
 * neither waits for a signing round nor depends on the token service (`mat`), which an operator may have stopped.
 */
import { assign, setup } from 'xstate';
import { task } from '../runtime/core/definition/placeholder.ts';

/** The facts that determine whether a revocation can be stored, and whether it covers every token that it should. */
export type RevocationInput = {
  readonly scope: 'token' | 'pseudonym' | 'device';
  /** Number of entries that the revocation adds to the list. */
  readonly newEntries: number;
  /** Number of entries for which the list has space. */
  readonly freeEntries: number;
  /** The validators that did not list their tokens. */
  readonly unreachable: readonly string[];
};

export type RevocationOutcome =
  | { readonly type: 'complete' }
  | { readonly type: 'refused' }
  | { readonly type: 'incomplete'; readonly validators: readonly string[] };

export type RevocationContext = RevocationInput & { readonly outcome: RevocationOutcome };

const revocation = setup({
  types: {
    input: {} as RevocationInput,
    context: {} as RevocationContext,
    output: {} as RevocationOutcome,
  },
  actors: {
    storeRevocation: task<null>(),
  },
  actions: {
    refuse: assign({ outcome: { type: 'refused' } }),
    recordMissed: assign({ outcome: ({ context }) => ({ type: 'incomplete', validators: context.unreachable }) }),
  },
  guards: {
    isListFull: ({ context }) => context.newEntries > context.freeEntries,
    /** An unreachable validator may know another pseudonym of the device. */
    lacksValidatorReply: ({ context: { scope, unreachable } }) => unreachable.length > 0 && scope === 'device',
  },
});

export const revocationMachine = revocation.createMachine({
  id: 'revocation',
  description:
    'Carries out one request to revoke a token, or all tokens of a device or pseudonym. The revocation is stored and broadcast, and the final state tells the caller whether any token may have been missed. If it cannot be stored, the caller receives that error.',
  context: ({ input }) => ({ ...input, outcome: { type: 'complete' } }),
  output: ({ context }) => context.outcome,
  initial: 'checkingSpace',
  states: {
    checkingSpace: {
      description: 'Checks that the revocation list has space for the new entries.',
      always: [{ guard: 'isListFull', target: 'refused', actions: 'refuse' }, { target: 'storing' }],
    },
    storing: {
      description: 'Writes the entries to disk, and then broadcasts them to the validators and offline verifiers.',
      invoke: {
        id: 'storage',
        src: 'storeRevocation',
        onDone: [
          { guard: 'lacksValidatorReply', target: 'incomplete', actions: 'recordMissed' },
          { target: 'complete' },
        ],
      },
    },
    complete: { type: 'final', description: 'Every token that the request covers is revoked.' },
    incomplete: { type: 'final', description: 'The known tokens are revoked, but others may still be valid.' },
    refused: { type: 'final', description: 'The revocation list is full, so nothing was revoked.' },
  },
});
