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
  /** Whether any validator may run version 0.5 or earlier, which rejects tokens only by their ID. */
  readonly hasOlderValidator: boolean;
};

export type RevocationOutcome =
  | { readonly type: 'complete' }
  | { readonly type: 'refused' }
  | { readonly type: 'incomplete'; readonly validators: readonly string[]; readonly reason: string };

export type RevocationContext = RevocationInput & { readonly outcome: RevocationOutcome };

type MissedValidators = { readonly validators: readonly string[]; readonly reason: string };

const revocation = setup({
  types: {
    input: {} as RevocationInput,
    context: {} as RevocationContext,
    output: {} as RevocationOutcome,
  },
  actors: {
    storeRevocation: task<null>(),
    /** Lists the validators that have recently restarted, and may therefore have lost the IDs of valid tokens. */
    findRestartedValidators: task<readonly string[]>(),
  },
  actions: {
    refuse: assign({ outcome: { type: 'refused' } }),
    recordMissed: assign((_, missed: MissedValidators) => ({ outcome: { type: 'incomplete', ...missed } as const })),
  },
  guards: {
    isListFull: ({ context }) => context.newEntries > context.freeEntries,
    /**
     * An unreachable validator may know another pseudonym of the device. It may also know token IDs, which validators
     * up to 0.5 need in order to reject the tokens.
     */
    lacksValidatorReply: ({ context: { hasOlderValidator, scope, unreachable } }) =>
      unreachable.length > 0 && (scope === 'device' || hasOlderValidator),
    isUpgradeInProgress: ({ context }) => context.hasOlderValidator,
    mayHaveLostTokenIds: (_, { validators }: Pick<MissedValidators, 'validators'>) => validators.length > 0,
  },
});

const restartedValidators = ({ event }: { event: { readonly output: readonly string[] } }): MissedValidators => ({
  validators: event.output,
  reason: 'may have restarted and not all validators are upgraded',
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
          {
            guard: 'lacksValidatorReply',
            target: 'incomplete',
            actions: {
              type: 'recordMissed',
              params: ({ context }) => ({ validators: context.unreachable, reason: 'did not reply' }),
            },
          },
          { guard: 'isUpgradeInProgress', target: 'checkingUptimes' },
          { target: 'complete' },
        ],
      },
    },
    checkingUptimes: {
      description:
        'Validators on version 0.5 or earlier reject tokens only by their ID. Checks that no validator has lost token IDs in a restart.',
      invoke: {
        id: 'uptimes',
        src: 'findRestartedValidators',
        onDone: [
          {
            guard: { type: 'mayHaveLostTokenIds', params: restartedValidators },
            target: 'incomplete',
            actions: { type: 'recordMissed', params: restartedValidators },
          },
          { target: 'complete' },
        ],
      },
    },
    complete: { type: 'final', description: 'Every token that the request covers is revoked.' },
    incomplete: { type: 'final', description: 'The known tokens are revoked, but others may still be valid.' },
    refused: { type: 'final', description: 'The revocation list is full, so nothing was revoked.' },
  },
});
