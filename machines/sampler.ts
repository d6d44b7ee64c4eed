/**
 * Statechart of the channel sampler, which measures the radio channel to every other node, so that keys can be derived
 * from it. Nodes transmit reference frames (pilots), and the leader's pilot plan specifies the tones (subcarriers) to
 * measure and the time windows in which to do so. Each window yields one channel vector per peer.
 *
 * Each radio fault is a state with a reason, and is retried with exponential backoff. Only a bug terminates the actor.
 * The measurements stay in the effects, because operators can inspect the context.
 */
import { assign, setup } from 'xstate';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { backoffMs } from '../timing/backoff.ts';
import { narrowEvent } from './assertedEvent.ts';

export type SamplerInput = {
  /** Delay after the first fault. It doubles with each consecutive fault. */
  readonly retryMs: number;
  readonly retryMaxMs: number;
  /** Timeout for opening the device. */
  readonly openTimeoutMs: number;
  /** Set if the radio is simulated, so that an operator does not mistake it for real hardware. */
  readonly simulated?: true;
};

/**
 * Capture faults: the window was read too late (`overrun`), the stream lost data (`gap`), or too few frames arrived.
 */
export type CaptureFault = 'overrun' | 'gap' | 'tooFewFrames';
/** Faults that are detected from the contents of the frames. */
export type EstimateFault = 'lowSnr' | 'antennaLost' | 'clipping';
export type SamplerFault = CaptureFault | EstimateFault | 'deviceLost';

/** The interval in which one channel vector is measured. All nodes use the same windows. */
export type MeasurementWindow = {
  readonly epoch: number;
  /** Zero-based index of the window within its epoch. */
  readonly window: number;
  /** Cluster time in Unix milliseconds. */
  readonly startMs: number;
  readonly endMs: number;
};

/** The result of capturing one window. `reason` describes the fault, if there was one. */
export type Capture = {
  /** Number of frames from peers. */
  readonly frames: number;
  /** Whether the device has delivered any input since the previous window, even if it was only noise. */
  readonly isReceiving: boolean;
  readonly fault: CaptureFault | null;
  readonly reason: string | null;
};

/** A summary of one window, without the channel measurements. */
export type Estimate = {
  readonly epoch: number;
  readonly window: number;
  /** Number of nodes whose channel was measured. */
  readonly peers: number;
  readonly frames: number;
  /** SNR of the best peer, or null if the radio does not report it. */
  readonly snrDb: number | null;
  readonly fault: EstimateFault | null;
  readonly reason: string | null;
};

export type SamplerContext = SamplerInput & {
  /** Version of the current feature configuration, or null while the time or the pilot plan is unknown. */
  readonly version: number | null;
  readonly window: MeasurementWindow | null;
  /** Summary of the last window that produced a vector. */
  readonly estimate: Estimate | null;
  readonly consecutiveFaults: number;
  /** Number of consecutive windows in which the device delivered nothing. */
  readonly emptyWindows: number;
  /** Description of the last fault. It is reset to null by the next successful measurement. */
  readonly reason: string | null;
};

export type PlanUpdate = { readonly version: number | null };
export type SamplerEvent =
  /** The pilot plan has changed. `version` is null if the plan or the time is unknown. */
  | ({ readonly type: 'plan.updated' } & PlanUpdate)
  /** The radio is ready to deliver frames. */
  | { readonly type: 'radio.opened' }
  /** The radio could not be opened, or was disconnected. */
  | { readonly type: 'radio.lost'; readonly reason: string }
  /** An operator reopens the radio without waiting for the backoff. */
  | { readonly type: 'operator.reopen' };

export type FaultParams = { readonly fault: SamplerFault; readonly reason: string };

type FaultResult = Pick<Capture | Estimate, 'fault' | 'reason'>;

/** The device is reopened after this many windows without input, because a hung device reports no error. */
const emptyWindowsMax = 3;

type Reception = Pick<Capture, 'frames' | 'isReceiving'>;
const isEmpty = ({ frames, isReceiving }: Reception): boolean => frames === 0 && !isReceiving;

const sampler = setup({
  types: {
    input: {} as SamplerInput,
    context: {} as SamplerContext,
    events: {} as SamplerEvent,
    tags: {} as 'attached' | 'trouble' | SamplerFault,
  },
  actors: {
    receive: activity(),
    /** Writes this node's pilots to `hardware.sink`. It continues during faults, because peers measure them. */
    transmit: activity(),
    awaitWindow: task<MeasurementWindow>(),
    capture: task<Capture, MeasurementWindow>(),
    estimate: task<Estimate, MeasurementWindow>(),
  },
  actions: {
    reportFault: action<FaultParams>(),

    adoptPlan: assign(({ event }) => ({ version: narrowEvent(event, 'plan.updated').version })),
    setWindow: assign((_, window: MeasurementWindow) => ({ window })),
    countEmptyWindow: assign(({ context }, reception: Reception) => ({
      emptyWindows: isEmpty(reception) ? context.emptyWindows + 1 : 0,
    })),
    countFault: assign(({ context }, { reason }: FaultParams) => ({
      consecutiveFaults: context.consecutiveFaults + 1,
      reason,
    })),
    recordEstimate: assign((_, estimate: Estimate) => ({ estimate, consecutiveFaults: 0, reason: null })),
    resetEmptyWindows: assign({ emptyWindows: 0 }),
    reset: assign({ version: null, estimate: null, window: null, consecutiveFaults: 0, emptyWindows: 0, reason: null }),
  },
  guards: {
    hasPlan: ({ event }) => narrowEvent(event, 'plan.updated').version !== null,
    hasNoPlan: ({ event }) => narrowEvent(event, 'plan.updated').version === null,
    isNewPlan: ({ context, event }) => narrowEvent(event, 'plan.updated').version !== context.version,
    isOverrun: (_, { fault }: FaultResult) => fault === 'overrun',
    isGap: (_, { fault }: FaultResult) => fault === 'gap',
    hasTooFewFrames: (_, { fault }: FaultResult) => fault === 'tooFewFrames',
    isLowSnr: (_, { fault }: FaultResult) => fault === 'lowSnr',
    isAntennaLost: (_, { fault }: FaultResult) => fault === 'antennaLost',
    isClipping: (_, { fault }: FaultResult) => fault === 'clipping',
    isDeviceSilent: ({ context }, reception: Reception) =>
      isEmpty(reception) && context.emptyWindows + 1 >= emptyWindowsMax,
  },
  delays: {
    openTimeout: ({ context }) => context.openTimeoutMs,
    retryDelay: ({ context }) =>
      backoffMs(context.consecutiveFaults - 1, { minMs: context.retryMs, maxMs: context.retryMaxMs }),
  },
});

type TaskDone<Output> = { event: { readonly output: Output } };
const taskOutput = <Output>({ event }: TaskDone<Output>): Output => event.output;

const countEmptyWindow = { type: 'countEmptyWindow', params: taskOutput<Reception> } as const;

const faultActions = <Fault extends SamplerFault>(fault: Fault) => {
  const params = ({ event }: TaskDone<FaultResult>): FaultParams => ({ fault, reason: event.output.reason ?? '' });
  return [
    { type: 'countFault', params },
    { type: 'reportFault', params },
  ] as const;
};

/** Builds the transition for a fault in one window. */
const faultTransition = <Guard extends string, Fault extends SamplerFault>(guard: Guard, fault: Fault) =>
  ({
    guard: { type: guard, params: taskOutput<FaultResult> },
    target: fault,
    actions: faultActions(fault),
  }) as const;

/** Builds the transition for a fault during a capture. */
const captureFaultTransition = <Guard extends string, Fault extends CaptureFault>(guard: Guard, fault: Fault) =>
  ({ ...faultTransition(guard, fault), actions: [countEmptyWindow, ...faultActions(fault)] }) as const;

/** Builds the transition for a device that was disconnected or has stopped sending. */
const deviceLostTransition = (getReason: (args: { event: unknown }) => string) => {
  const params = (args: { event: unknown }): FaultParams => ({ fault: 'deviceLost', reason: getReason(args) });
  return {
    target: '#sampler.deviceLost',
    actions: [
      { type: 'countFault', params },
      { type: 'reportFault', params },
    ],
  } as const;
};

const describeSilence = ({ event }: { event: unknown }): string =>
  `no frames in ${emptyWindowsMax} windows (${(event as TaskDone<Capture>['event']).output.reason})`;

/** Builds the state for a fault in one window. The device stays open. */
const faultState = <Fault extends SamplerFault>(fault: Fault, description: string) =>
  ({ description, tags: ['trouble', fault], after: { retryDelay: 'armed' } }) as const;

export const samplerMachine = sampler.createMachine({
  id: 'sampler',
  description:
    'Measures the radio channel to other nodes during the windows of the pilot plan, which provides bits for the keys. Each radio fault has its own state, and is retried with exponential backoff.',
  context: ({ input }) => ({
    ...input,
    version: null,
    window: null,
    estimate: null,
    consecutiveFaults: 0,
    emptyWindows: 0,
    reason: null,
  }),
  initial: 'idle',
  invoke: { id: 'transmitter', src: 'transmit' },
  states: {
    idle: {
      description: 'The time or the pilot plan is unknown, so the radio stays closed.',
      on: { 'plan.updated': { guard: 'hasPlan', target: 'attached', actions: 'adoptPlan' } },
    },
    attached: {
      description: 'The radio is open and receiving frames.',
      tags: 'attached',
      invoke: { id: 'receiver', src: 'receive' },
      initial: 'opening',
      on: {
        'radio.lost': deviceLostTransition(({ event }) => (event as { readonly reason: string }).reason),
        'plan.updated': [{ guard: 'hasNoPlan', target: 'idle', actions: 'reset' }, { actions: 'adoptPlan' }],
      },
      states: {
        opening: {
          description: 'Opens the radio.',
          on: { 'radio.opened': 'measuring' },
          after: { openTimeout: deviceLostTransition(() => 'the device did not open in time') },
        },
        measuring: {
          description: 'Measures consecutive windows.',
          initial: 'armed',
          on: {
            'plan.updated': [
              { guard: 'hasNoPlan', target: '#sampler.idle', actions: 'reset' },
              { guard: 'isNewPlan', target: 'measuring', actions: 'adoptPlan' },
            ],
          },
          states: {
            armed: {
              description: 'Waits for the next window in the pilot plan.',
              invoke: {
                id: 'window',
                src: 'awaitWindow',
                onDone: { target: 'capturing', actions: { type: 'setWindow', params: taskOutput<MeasurementWindow> } },
              },
            },
            capturing: {
              description:
                'Collects the required pilot frames from every node, and waits for those that the radio delivers late.',
              invoke: {
                id: 'capture',
                src: 'capture',
                input: ({ context }) => context.window as MeasurementWindow,
                onDone: [
                  {
                    guard: { type: 'isDeviceSilent', params: taskOutput<Capture> },
                    ...deviceLostTransition(describeSilence),
                  },
                  captureFaultTransition('isOverrun', 'overrun'),
                  captureFaultTransition('isGap', 'gap'),
                  captureFaultTransition('hasTooFewFrames', 'tooFewFrames'),
                  { target: 'estimating', actions: countEmptyWindow },
                ],
              },
            },
            estimating: {
              description: 'Scales and averages the frames, and selects the tones listed in the pilot plan.',
              invoke: {
                id: 'estimation',
                src: 'estimate',
                input: ({ context }) => context.window as MeasurementWindow,
                onDone: [
                  faultTransition('isLowSnr', 'lowSnr'),
                  faultTransition('isAntennaLost', 'antennaLost'),
                  faultTransition('isClipping', 'clipping'),
                  { target: 'armed', actions: { type: 'recordEstimate', params: taskOutput<Estimate> } },
                ],
              },
            },
            overrun: faultState('overrun', 'The thread ran so late that frames may belong to another window.'),
            gap: faultState('gap', 'Samples or records are missing within the window.'),
            tooFewFrames: faultState('tooFewFrames', 'No node sent as many frames as the pilot plan requires.'),
            lowSnr: faultState('lowSnr', 'The signal-to-noise ratio is too low to measure the channel.'),
            antennaLost: faultState('antennaLost', 'A receive chain that was working no longer picks up any signal.'),
            clipping: faultState('clipping', 'The signal is so strong that the receiver clips it.'),
          },
        },
      },
    },
    deviceLost: {
      description: 'The radio cannot be opened, was disconnected or is sending no data. It is reopened after a delay.',
      tags: ['trouble', 'deviceLost'],
      entry: 'resetEmptyWindows',
      after: { retryDelay: 'attached' },
      on: {
        'operator.reopen': 'attached',
        'plan.updated': [{ guard: 'hasNoPlan', target: 'idle', actions: 'reset' }, { actions: 'adoptPlan' }],
      },
    },
  },
});
