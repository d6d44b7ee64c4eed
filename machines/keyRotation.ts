/**
 * Statechart of key rotation. It derives new keys for every epoch and deletes them once their epoch is no longer
 * accepted.
 *
 * A validator derives the keys of all member devices, and those of enrolled devices on request. A device derives its
 * own keys with its home validator, which is the leader.
 *
 * Keys come from the link secret, a long-term secret of the two ends, and optionally from channel bits, which
 * both ends measure on their radio channel and reconcile in a key agreement. A device with a radio tries an agreement
 * first, so that applications get measured keys from the start. If that fails, it derives keys from the link secret
 * alone, and retries the agreement until an application has received those keys. Operators can inspect the machine's
 * context, so secrets stay in the effects.
 */
import { assign, setup } from 'xstate';
import type { AgreementEntropy } from '../protocol/radio/entropy.ts';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export type KeyRotationInput = {
  /** Delay before a retry. */
  readonly retryMs: number;
  /** Number of epochs for which keys are retained after their own epoch ends. */
  readonly retentionEpochs: number;
  /** Whether this node is a device with a radio, and therefore starts each epoch with a key agreement. */
  readonly isDeviceWithRadio?: boolean;
  /** Whether the keys from before a restart of this actor are still in service. */
  readonly hasEarlierKeys?: boolean;
};
export type KeyRotationContext = KeyRotationInput & {
  /** The current epoch, or null while the node does not know the time. */
  readonly epoch: number | null;
  /** The validator with which a device derives its keys. It is null on a validator, and while there is no leader. */
  readonly home: string | null;
  /** The validator that a device's keys come from instead, because its home validator could not serve it. */
  readonly substitute: string | null;
  /** Whether a derivation has failed in this epoch. A device then also tries the other validators. */
  readonly hasDerivationFailed: boolean;
  /** Whether the node has erased its keys in this epoch, because a validator was revoked. */
  readonly areKeysRevoked: boolean;
  /** Number of devices that have keys for this epoch. */
  readonly devices: number;
  /** Source of the channel bits. With `test` the bits are public, and only the link secret protects the keys. */
  readonly channel: 'test' | 'sampler';
  /** Number of channel key agreements in this epoch. */
  readonly agreements: number;
  /** Number of agreements for the next epoch, which begins slightly earlier on some devices. */
  readonly earlyAgreements: number;
  /** Number of times that this epoch's first agreement has been retried. */
  readonly retries: number;
  /** Error code that explains why the keys do not use a measured channel, or null if they do. */
  readonly reason: string | null;
  /** Entropy of the channel in the last agreement, or null before the first agreement. */
  readonly entropy: AgreementEntropy | null;
};

export type ClockUpdate = {
  readonly epoch: number;
  readonly home: string | null;
  /** Whether the node is synchronised, or is in a holdover that has not expired. */
  readonly knowsTime: boolean;
};
export type KeyRotationEvent =
  /** The epoch, the leader or the synchronisation status has changed. */
  | ({ readonly type: 'clock.updated' } & ClockUpdate)
  /** The device's radio has finished a measurement window. */
  | { readonly type: 'channel.measured' }
  /** A device has completed a key agreement with this validator. */
  | { readonly type: 'device.agreed'; readonly epoch: number; readonly entropy: AgreementEntropy }
  /** A validator that had copies of the keys was revoked, so this node has erased them. */
  | { readonly type: 'keys.revoked' }
  /** Holdover has lasted too long, or the cluster was rebuilt, so this node's keys are no longer valid. */
  | { readonly type: 'resync.forced' };

export type KeysInput = { readonly epoch: number; readonly home: string | null };
export type DerivationInput = KeysInput & { readonly maySubstitute: boolean };
/** `isAgreed` is set if the keys come from an earlier agreement, such as one before a restart. */
export type DerivedKeys = { readonly devices: number; readonly isAgreed?: boolean; readonly substitute?: string };
export type RotationParams = KeysInput & { readonly devices: number };
export type DeleteKeysParams = { readonly before: number };
export type KeyFailure = { readonly error: unknown };
export type AgreementParams = { readonly entropy: AgreementEntropy };
export type AgreementFailureParams = { readonly reason: string };

/** The key status at the start of an epoch. `NO_WINDOW` means that the radio has not measured the channel yet. */
const initialKeyStatus = {
  substitute: null,
  hasDerivationFailed: false,
  areKeysRevoked: false,
  devices: 0,
  channel: 'test',
  agreements: 0,
  earlyAgreements: 0,
  retries: 0,
  reason: 'NO_WINDOW',
} as const;
const measuredKeyStatus = { channel: 'sampler', reason: null, substitute: null } as const;

/**
 * Error codes after which the first agreement is retried. They are expected briefly, because the device and the leader
 * do not enter an epoch at exactly the same time.
 */
const transientReasons: ReadonlySet<string> = new Set([
  'CONFIG_DIFFERS',
  'EPOCH_NOT_TOLERATED',
  'NOT_SYNCHRONIZED',
  'ASK_TIMEOUT',
]);
/** Applications are waiting for the first agreement, so its retries are few and quick. */
const firstAgreementRetriesMax = 4;
const firstAgreementRetryMs = 150;

const keysInput = ({ context }: { context: KeyRotationContext }): KeysInput => ({
  epoch: context.epoch ?? 0,
  home: context.home,
});

const errorCode = (error: unknown): string => {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
  return typeof code === 'string' ? code : 'CRASH';
};
const failureReason = ({ event }: { event: { readonly error: unknown } }): AgreementFailureParams => ({
  reason: errorCode(event.error),
});

const keyRotation = setup({
  types: {
    input: {} as KeyRotationInput,
    context: {} as KeyRotationContext,
    events: {} as KeyRotationEvent,
    tags: {} as 'current',
  },
  actors: {
    deriveKeys: task<DerivedKeys, DerivationInput>(),
    agreeKeys: task<AgreementEntropy, KeysInput>(),
    /** Replicates the list of enrolled devices from the other validators. */
    replicateFleet: activity(),
  },
  actions: {
    deleteExpiredKeys: action<DeleteKeysParams>(),
    clearKeys: action(),
    reportRotation: action<RotationParams>(),
    reportFailure: action<KeyFailure>(),
    reportAgreementFailure: action<AgreementFailureParams>(),

    adoptEpoch: assign(({ context, event }) => {
      const { epoch, home } = narrowEvent(event, 'clock.updated');
      const agreements = context.earlyAgreements;
      return { epoch, home, ...initialKeyStatus, agreements, ...(agreements > 0 && measuredKeyStatus) };
    }),
    resetKeyStatus: assign({ ...initialKeyStatus, areKeysRevoked: true }),
    countDevices: assign((_, { devices, substitute }: DerivedKeys) => ({ devices, substitute: substitute ?? null })),
    recordFailure: assign({ hasDerivationFailed: true }),
    countAgreement: assign(({ context }, { entropy }: AgreementParams) => ({
      ...measuredKeyStatus,
      agreements: context.agreements + 1,
      entropy,
    })),
    adoptAgreement: assign(measuredKeyStatus),
    countEarlyAgreement: assign(({ context }, { entropy }: AgreementParams) => ({
      earlyAgreements: context.earlyAgreements + 1,
      entropy,
    })),
    countRetry: assign(({ context }) => ({ retries: context.retries + 1 })),
    recordReason: assign((_, { reason }: AgreementFailureParams) => ({ reason })),
    clearEpoch: assign({ epoch: null, hasEarlierKeys: false, ...initialKeyStatus }),
  },
  guards: {
    isDeviceWithRadio: ({ context }) => context.isDeviceWithRadio === true,
    canRetrySoon: ({ context }, { reason }: AgreementFailureParams) =>
      transientReasons.has(reason) && context.retries < firstAgreementRetriesMax,
    isAlreadyAgreed: (_, { isAgreed }: DerivedKeys) => isAgreed === true,
    areKeysInUse: (_, { reason }: AgreementFailureParams) => reason === 'KEYS_IN_USE',
    isForNextEpoch: ({ context, event }) => narrowEvent(event, 'device.agreed').epoch - 1 === context.epoch,
    knowsTime: ({ event }) => narrowEvent(event, 'clock.updated').knowsTime,
    isNewEpochOrLeader: ({ context, event }) => {
      const { epoch, home } = narrowEvent(event, 'clock.updated');
      return epoch !== context.epoch || home !== context.home;
    },
  },
  delays: { retryDelay: ({ context }) => context.retryMs, firstAgreementRetry: firstAgreementRetryMs },
});

const deleteExpiredKeys = {
  type: 'deleteExpiredKeys',
  params: ({ context, event }: { context: KeyRotationContext; event: ClockUpdate }): DeleteKeysParams => ({
    before: event.epoch - context.retentionEpochs,
  }),
} as const;

const derivedKeys = ({ event }: { event: { readonly output: DerivedKeys } }): DerivedKeys => event.output;
const countDevices = { type: 'countDevices', params: derivedKeys } as const;
const reportRotation = {
  type: 'reportRotation',
  params: ({ context }: { context: KeyRotationContext }): RotationParams => ({
    ...keysInput({ context }),
    home: context.substitute ?? context.home,
    devices: context.devices,
  }),
} as const;
const countAgreement = {
  type: 'countAgreement',
  params: ({ event }: { event: { readonly output: AgreementEntropy } }): AgreementParams => ({ entropy: event.output }),
} as const;
const recordAgreementFailure = [
  { type: 'recordReason', params: failureReason },
  { type: 'reportAgreementFailure', params: failureReason },
] as const;

export const keyRotationMachine = keyRotation.createMachine({
  id: 'keyRotation',
  description:
    'Derives new keys and pseudonyms in every epoch, and deletes expired ones. Most nodes go from `deriving` to `ready`. A device with a radio first runs a key agreement with the leader, which mixes channel measurements into its keys (`firstAgreement`). If that fails, the device derives fallback keys without measurements (`ready`), and retries the agreement (`agreeing`). The retries end when one succeeds (`agreed`), or when an application is already using the fallback keys (`inUse`). Each new epoch or leader restarts `active`, and so does the revocation of a validator.',
  context: ({ input }) => ({ ...input, epoch: null, home: null, entropy: null, ...initialKeyStatus }),
  initial: 'waiting',
  invoke: { id: 'fleet', src: 'replicateFleet' },
  states: {
    waiting: {
      description: 'Does not know the epoch yet, so it derives no keys.',
      on: {
        'clock.updated': [
          { guard: 'knowsTime', target: 'active', actions: ['adoptEpoch', deleteExpiredKeys] },
          { actions: deleteExpiredKeys },
        ],
      },
    },
    active: {
      description: 'Derives keys for every new epoch, even without a leader.',
      initial: 'starting',
      on: {
        'clock.updated': { guard: 'isNewEpochOrLeader', target: 'active', actions: ['adoptEpoch', deleteExpiredKeys] },
        'keys.revoked': { target: 'active', actions: 'resetKeyStatus' },
        // Only `ready` starts an agreement. The measurement is stored, so the other states can ignore the event.
        'channel.measured': {},
        'device.agreed': [
          { guard: 'isForNextEpoch', actions: { type: 'countEarlyAgreement', params: ({ event }) => event } },
          { actions: { type: 'countAgreement', params: ({ event }) => event } },
        ],
      },
      states: {
        starting: {
          description: 'A device with a radio starts with a key agreement. Other nodes derive their keys directly.',
          always: [{ guard: 'isDeviceWithRadio', target: 'firstAgreement' }, { target: 'deriving' }],
        },
        firstAgreement: {
          description:
            'Runs the key agreement before the device has any keys for this epoch, so applications wait for the result. If it fails, the device derives fallback keys.',
          invoke: {
            id: 'firstAgreement',
            src: 'agreeKeys',
            input: keysInput,
            onDone: {
              target: 'agreed',
              actions: [countAgreement, { type: 'countDevices', params: { devices: 1 } }, reportRotation],
            },
            onError: [
              {
                guard: { type: 'canRetrySoon', params: failureReason },
                target: 'awaitingLeader',
                actions: 'countRetry',
              },
              { target: 'deriving', actions: recordAgreementFailure },
            ],
          },
        },
        awaitingLeader: {
          description:
            'The leader is busy, or the two ends do not have the same epoch and configuration yet. Retries the first agreement shortly.',
          after: { firstAgreementRetry: 'firstAgreement' },
        },
        deriving: {
          description:
            "Derives this epoch's keys. A validator derives keys for all member devices, and a device derives its own.",
          invoke: {
            id: 'derivation',
            src: 'deriveKeys',
            input: ({ context }) => ({ ...keysInput({ context }), maySubstitute: context.hasDerivationFailed }),
            onDone: [
              {
                guard: { type: 'isAlreadyAgreed', params: derivedKeys },
                target: 'agreed',
                actions: [countDevices, 'adoptAgreement', reportRotation],
              },
              { target: 'ready', actions: [countDevices, reportRotation] },
            ],
            onError: {
              target: 'derivationFailed',
              actions: { type: 'reportFailure', params: ({ event }) => ({ error: event.error }) },
            },
          },
        },
        ready: {
          description:
            'Has usable keys for this epoch. On a device with a radio they are fallback keys, and the next channel measurement starts an attempt to replace them.',
          tags: 'current',
          on: { 'channel.measured': 'agreeing' },
        },
        agreeing: {
          description:
            'Runs the key agreement again, to replace the fallback keys. Unlike in `firstAgreement`, the device has usable keys in the meantime.',
          tags: 'current',
          invoke: {
            id: 'agreement',
            src: 'agreeKeys',
            input: keysInput,
            onDone: { target: 'agreed', actions: countAgreement },
            onError: [
              {
                guard: { type: 'areKeysInUse', params: failureReason },
                target: 'inUse',
                actions: recordAgreementFailure,
              },
              { target: 'agreementFailed', actions: recordAgreementFailure },
            ],
          },
        },
        inUse: {
          description:
            'An application has received the fallback keys, so replacing them would break its sessions. Unlike in `ready`, no further agreement is attempted in this epoch.',
          tags: 'current',
        },
        agreed: {
          description:
            'The agreement succeeded, so the keys for this epoch include bits measured from the radio channel.',
          tags: 'current',
        },
        agreementFailed: {
          description:
            'Key agreement on the channel failed. The fallback keys stay valid, and another attempt follows after a delay.',
          tags: 'current',
          after: { retryDelay: 'ready' },
        },
        derivationFailed: {
          description: 'Key derivation failed, and will be retried. A device then also tries the other validators.',
          entry: 'recordFailure',
          after: { retryDelay: 'deriving' },
        },
      },
    },
  },
  on: { 'resync.forced': { target: '.waiting', actions: ['clearKeys', 'clearEpoch'] } },
});
