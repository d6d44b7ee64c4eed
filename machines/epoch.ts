/**
 * Statechart of a node's cluster clock and current epoch. It has four parallel regions: `clock` tracks whether the time
 * is trusted, `counter` advances the epoch, `calibration` measures the offset from the leader's clock, and
 * `configuration` keeps the feature configuration current.
 *
 * Cluster time is the monotonic clock plus `baseMs`, and the leader broadcasts it in signed beacons. Epochs are fixed
 * intervals of that time. They are counted from genesis, keep advancing without beacons (holdover), and never decrease.
 * The sole exception is a rebuild, whose validators cannot know the earlier time. A device then starts again, once.
 *
 * To prevent replay, an unsynchronised node accepts a beacon only inside a reply to its own nonce. A beacon with a
 * corrupt configuration still provides the time. A node that cannot reach the leader asks the other validators, whose
 * replies relay the leader's latest beacon.
 *
 * The feature configuration, which each beacon carries, tells the radios which subcarriers to measure for the keys.
 */
import { assign, not, setup } from 'xstate';
import { equalBytes } from '../protocol/crypto.ts';
import type { Beacon, FeatureConfig } from '../protocol/messages.ts';
import { epochStart, epochsAround } from '../protocol/time/epochs.ts';
import { action, activity } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

interface EpochTiming {
  readonly genesisMs: number;
  readonly epochDurationMs: number;
  readonly epochTolerance: number;
  readonly beaconIntervalMs: number;
  readonly beaconTimeoutMs: number;
  readonly answerTimeoutMs: number;
  readonly calibrationIntervalMs: number;
}

/** One round-trip clock measurement. `baseMs` is cluster time − monotonic time. */
export type ClockSample = { readonly baseMs: number; readonly rttMs: number; readonly atMs: number };

/**
 * The current epoch, and the term and sequence number of the last accepted beacon. The record is stored before the node
 * acts on it, so that a restart cannot move the epoch backwards.
 */
export type EpochRecord = {
  readonly epoch: number;
  readonly term: number;
  readonly seq: number;
  /** The administrator generation of the last rebuild that this device has followed. */
  readonly rebuild?: number;
};

export type EpochInput = {
  readonly timing: EpochTiming;
  readonly record: EpochRecord;
  /**
   * Initial clock offset (cluster time − monotonic time), from the previous incarnation or else from the wall clock.
   */
  readonly baseMs: number;
  /**
   * State of the previous incarnation, if it knew the time. It lets the epoch count continue across an actor restart.
   */
  readonly previous: {
    readonly leader: string;
    readonly holdoverStartEpoch: number;
    readonly config?: FeatureConfig | null;
  } | null;
};

/** The pending time request. Only a reply to this request is accepted. */
type TimeRequest = { readonly nonce: Uint8Array; readonly sentAtMs: number };

export type EpochContext = {
  readonly timing: EpochTiming;
  readonly record: EpochRecord;
  /** The clock offset: cluster time − monotonic time. */
  readonly baseMs: number;
  /** The most recent measurements, newest last. */
  readonly samples: readonly ClockSample[];
  /** How far this clock was ahead of the leader's at the last measurement, before it was corrected. */
  readonly skewMs: number | null;
  /** Drift of this clock relative to the leader's, in ms per ms. */
  readonly drift: number;
  /** Monotonic time at which `baseMs` was last corrected. */
  readonly correctedAtMs: number;
  /** The last accepted beacon. */
  readonly beacon: Beacon | null;
  /** The current feature configuration. It comes from the last beacon that carried an intact one. */
  readonly config: FeatureConfig | null;
  readonly leader: string | null;
  /** The validator from which to request the time instead of `leader`, such as the sender of an unconfirmed beacon. */
  readonly timeSource: string | null;
  /** How the last accepted beacon arrived: sent by this node, sent by the leader, or relayed by another validator. */
  readonly beaconPath: 'own' | 'direct' | 'relayed';
  readonly pendingRequest: TimeRequest | null;
  readonly everSynchronized: boolean;
  /** The epoch in which holdover began. It is null while beacons are arriving, and before the first beacon. */
  readonly holdoverStartEpoch: number | null;
};

/** `isConfigValid` is true if the configuration in the beacon is intact. */
type BeaconParams = { readonly leader: string; readonly beacon: Beacon; readonly isConfigValid: boolean };

export type EpochEvent =
  /** A valid, newer beacon has arrived, but it contradicts this node's clock or could be a replay. */
  | { readonly type: 'beacon.unconfirmed'; readonly leader: string }
  /** A valid, newer beacon has arrived, and its timestamp agrees with this node's clock. */
  | ({ readonly type: 'beacon.accepted' } & BeaconParams)
  /** This node is the leader and has broadcast this beacon. */
  | ({ readonly type: 'beacon.sent' } & BeaconParams)
  /** This node has become the leader, and leads with the clock offset `baseMs`. */
  | { readonly type: 'leadership.won'; readonly atMs: number; readonly baseMs: number }
  /** This node has requested the time with a fresh nonce. */
  | { readonly type: 'timeRequest.sent'; readonly pendingRequest: TimeRequest }
  /** A validator has replied to that nonce with its time and its last beacon. */
  | ({ readonly type: 'timeReply.received'; readonly from: string; readonly sample: ClockSample } & BeaconParams)
  /** Two UDP beacons have arrived at an interval that matches their timestamps. */
  | ({ readonly type: 'udpBeacon.verified'; readonly sample: ClockSample } & BeaconParams)
  /** Holdover has expired, so this node must request the time from a validator. */
  | { readonly type: 'resync.requested'; readonly leader: string }
  /** Another node has requested the time from this validator. */
  | {
      readonly type: 'timeRequest.received';
      readonly from: string;
      readonly nonce: Uint8Array;
      readonly timestampMs: number;
      readonly receivedMs: number;
    }
  /** The cluster clock has reached an epoch boundary. */
  | { readonly type: 'epoch.began'; readonly epoch: number; readonly atMs: number }
  /** The leader has sent the configuration that the last beacon refers to. */
  | { readonly type: 'config.fetched'; readonly config: FeatureConfig }
  /** This device's membership comes from a rebuild, which began this administrator generation. */
  | { readonly type: 'cluster.rebuilt'; readonly generation: number }
  /** An operator starts a clock measurement. */
  | { readonly type: 'operator.calibrate' };

/** `timeMs` is the cluster time of the beacon or epoch boundary that changed the record. */
type RecordParams = { readonly record: EpochRecord; readonly timeMs: number };
type TickInput = { readonly baseMs: number; readonly epoch: number };
/** Without a `validator`, the request goes to all validators. */
type TimeRequestInput = { readonly validator?: string | null; readonly epoch: number };
/** `beacon` is the last accepted beacon, which is included as proof of the time. */
type ReplyParams = {
  readonly request: Extract<EpochEvent, { readonly type: 'timeRequest.received' }>;
  readonly beacon: Beacon | null;
};
type ConfigParams = { readonly config: FeatureConfig | null };
export type ConfigFetchInput = { readonly leader: string | null; readonly configId: Uint8Array | null };

/** Number of recent measurements from which the clock filter chooses. */
const samplesMax = 8;
/** Number of measurements taken at short intervals after a start. */
const initialSampleCount = 4;
/**
 * Minimum clock correction. Smaller ones are ignored, because they are below the resolution of a beacon's timestamp.
 */
const correctionMinMs = 0.05;

/** Returns the epochs that are currently accepted. The list is empty before the first synchronisation. */
export const toleratedEpochs = ({ record, timing, everSynchronized }: EpochContext): number[] =>
  everSynchronized ? epochsAround(record.epoch, timing.epochTolerance) : [];

/** Checks whether (term, seq) is later than that of the last accepted beacon. */
export const isNewer = (record: EpochRecord, term: number, seq: number): boolean =>
  term > record.term || (term === record.term && seq > record.seq);

/** Returns the number of epochs spent in holdover, or null if the node is not in holdover. */
export const holdoverEpochs = ({ record, holdoverStartEpoch }: EpochContext): number | null =>
  holdoverStartEpoch === null ? null : record.epoch - holdoverStartEpoch;

const initialContext = ({ timing, record, baseMs, previous }: EpochInput): EpochContext => {
  const emptyContext = {
    samples: [],
    skewMs: null,
    drift: 0,
    correctedAtMs: 0,
    beacon: null,
    timeSource: null,
    beaconPath: 'direct',
    pendingRequest: null,
  } as const;
  const { leader = null, holdoverStartEpoch = null, config = null } = previous ?? {};
  return {
    timing,
    record,
    baseMs,
    leader,
    holdoverStartEpoch,
    config,
    everSynchronized: previous !== null,
    ...emptyContext,
  };
};

/** Maximum drift of a crystal oscillator (100 ppm). The error of a measurement grows with its age at this rate. */
const driftMax = 1e-4;
/** Rounding error of a measurement, because the remote clock is read in whole milliseconds. */
const roundingErrorMs = 0.5;

/**
 * Selects the measurement with the smallest error, which is half its round trip plus the drift since it was taken. This
 * is the NTP clock filter (RFC 5905 §10).
 */
const bestSample = (samples: readonly ClockSample[], nowMs: number): ClockSample | undefined => {
  const errorMs = ({ rttMs, atMs }: ClockSample) => rttMs / 2 + (nowMs - atMs) * driftMax;
  return samples.toSorted((a, b) => errorMs(a) - errorMs(b))[0];
};

/**
 * Estimates the drift relative to the remote clock from the first and last measurements. The estimate is scaled down
 * when the measurement error is large compared with crystal drift, using the weight that a Kalman filter would.
 */
const estimateDrift = (samples: readonly ClockSample[]): number => {
  const first = samples[0];
  const last = samples.at(-1);
  if (first === undefined || last === undefined || last.atMs <= first.atMs) return 0;
  const spanMs = last.atMs - first.atMs;
  const expectedErrorMs = (first.rttMs + last.rttMs) / 4 + roundingErrorMs;
  const weight = 1 / (1 + (expectedErrorMs / spanMs / driftMax) ** 2);
  const drift = (weight * (last.baseMs - first.baseMs)) / spanMs;
  // The two crystals can drift in opposite directions. Any higher rate is a measurement error.
  return Math.max(-2 * driftMax, Math.min(2 * driftMax, drift));
};

const beaconEventTypes = ['beacon.accepted', 'beacon.sent', 'timeReply.received', 'udpBeacon.verified'] as const;

/** Returns the validator that relayed the beacon in this event, or null if the beacon came from the leader. */
const relayOf = (event: EpochEvent): string | null =>
  event.type === 'timeReply.received' && event.from !== event.leader ? event.from : null;

const beaconPathOf = (event: EpochEvent): EpochContext['beaconPath'] => {
  if (event.type === 'beacon.sent') return 'own';
  return relayOf(event) === null ? 'direct' : 'relayed';
};

const epochSetup = setup({
  types: {
    input: {} as EpochInput,
    context: {} as EpochContext,
    events: {} as EpochEvent,
    tags: {} as 'synchronized' | 'alone',
  },
  actors: {
    tick: activity<TickInput>(),
    requestTime: activity<TimeRequestInput>(),
    fetchConfig: activity<ConfigFetchInput>(),
  },
  actions: {
    storeRecord: action<RecordParams>(),
    storeConfig: action<ConfigParams>(),
    replyWithTime: action<ReplyParams>(),
    reportReset: action<{ readonly epoch: number }>(),

    acceptBeacon: assign(({ context, event }) => {
      const { leader, beacon, isConfigValid } = narrowEvent(event, ...beaconEventTypes);
      return {
        leader,
        timeSource: relayOf(event),
        beaconPath: beaconPathOf(event),
        beacon,
        config: isConfigValid ? beacon.featureConfig : context.config,
        everSynchronized: true,
        holdoverStartEpoch: null,
        // Measurements against a previous leader's clock do not apply to the new leader.
        samples: beacon.term > context.record.term ? [] : context.samples,
        record: {
          ...context.record,
          epoch: Math.max(context.record.epoch, beacon.epoch),
          term: beacon.term,
          seq: beacon.beaconSeq,
        },
      };
    }),
    applyMeasurement: assign(({ context, event }) => {
      const { sample } = narrowEvent(event, 'timeReply.received', 'udpBeacon.verified');
      const samples = [...context.samples, sample].slice(-samplesMax);
      const chosenSample = bestSample(samples, sample.atMs) ?? sample;
      const baseMs =
        Math.abs(chosenSample.baseMs - context.baseMs) > correctionMinMs ? chosenSample.baseMs : context.baseMs;
      const skewMs = context.baseMs - sample.baseMs;
      return {
        samples,
        skewMs,
        pendingRequest: null,
        baseMs,
        correctedAtMs: chosenSample.atMs,
        drift: estimateDrift(samples),
      };
    }),
    /**
     * Sets a new leader's clock, from which the other nodes then take the time. A clock that has been synchronised only
     * moves forward. Any other clock shows the system time, which may be wrong in either direction.
     */
    setLeaderClock: assign(({ context, event }) => {
      const { atMs, baseMs } = narrowEvent(event, 'leadership.won');
      return !context.everSynchronized || baseMs > context.baseMs + correctionMinMs
        ? { baseMs, correctedAtMs: atMs, samples: [], pendingRequest: null }
        : {};
    }),
    /**
     * Discards the time and the beacons. The term stays, because a leader learns it from the device and then exceeds it.
     * The sequence number does not, because a rebuilt cluster can use the same term again.
     */
    discardTime: assign(({ context: { baseMs, record, timing }, event }) => {
      const rebuild = narrowEvent(event, 'cluster.rebuilt').generation;
      return initialContext({
        timing,
        baseMs,
        record: { epoch: 0, term: record.term, seq: 0, rebuild },
        previous: null,
      });
    }),
    advanceEpoch: assign(({ context: { record }, event }) => ({
      record: { ...record, epoch: narrowEvent(event, 'epoch.began').epoch },
    })),
    /** Corrects the clock offset by the last estimated drift, which keeps the clock accurate during holdover. */
    correctDrift: assign(({ context: { baseMs, drift, correctedAtMs }, event }) => {
      const { atMs } = narrowEvent(event, 'epoch.began');
      return drift === 0 ? {} : { baseMs: baseMs + drift * (atMs - correctedAtMs), correctedAtMs: atMs };
    }),
    startHoldover: assign(({ context }) => ({
      samples: [],
      holdoverStartEpoch: context.holdoverStartEpoch ?? context.record.epoch,
    })),
    adoptConfig: assign(({ event }) => ({ config: narrowEvent(event, 'config.fetched').config })),
    recordRequest: assign(({ event }) => ({ pendingRequest: narrowEvent(event, 'timeRequest.sent').pendingRequest })),
    clearRequest: assign({ pendingRequest: null }),
    clearTimeSource: assign({ timeSource: null }),
    recordLeader: assign(({ event }) => ({
      timeSource: narrowEvent(event, 'beacon.unconfirmed', 'resync.requested').leader,
    })),
  },
  guards: {
    isNewerBeacon: ({ context, event }) => {
      const { term, beaconSeq } = narrowEvent(event, ...beaconEventTypes).beacon;
      return isNewer(context.record, term, beaconSeq);
    },
    knowsLeader: ({ context }) => (context.timeSource ?? context.leader) !== null,
    isLeader: ({ context }) => context.beaconPath === 'own' && context.holdoverStartEpoch === null,
    receivesBeacons: ({ context }) =>
      context.everSynchronized && context.holdoverStartEpoch === null && context.beaconPath !== 'relayed',
    /** The leader that was asked may be dead, so a beacon from a different leader starts a new request. */
    isDifferentLeader: ({ context, event }) =>
      narrowEvent(event, 'beacon.unconfirmed').leader !== (context.timeSource ?? context.leader),
    isLaterEpoch: ({ context, event }) => narrowEvent(event, 'epoch.began').epoch > context.record.epoch,
    isNewerRebuild: ({ context, event }) =>
      narrowEvent(event, 'cluster.rebuilt').generation > (context.record.rebuild ?? 0),
    wasSynchronized: ({ context }) => context.everSynchronized,
    /** The leader is using a configuration that this node does not have. */
    lacksConfig: ({ context: { beacon, config } }) =>
      beacon !== null && (config === null || !equalBytes(config.configId, beacon.featureConfig.configId)),
    hasConfig: ({ context: { beacon, config } }) =>
      beacon !== null && config !== null && equalBytes(config.configId, beacon.featureConfig.configId),
  },
  delays: {
    beaconTimeout: ({ context }) => context.timing.beaconTimeoutMs,
    answerTimeout: ({ context }) => context.timing.answerTimeoutMs,
    /**
     * Clock measurements are frequent at first, while the estimate is still inaccurate. A node without the time uses
     * the normal interval, because the next beacon triggers a measurement anyway. A node that depends on a relay gets
     * its beacons only in replies, so it asks for each one.
     */
    calibrationInterval: ({ context: { beaconPath, everSynchronized, samples, holdoverStartEpoch, timing } }) => {
      if (!everSynchronized || holdoverStartEpoch !== null) return timing.calibrationIntervalMs;
      if (beaconPath === 'relayed') return timing.beaconIntervalMs;
      return samples.length < initialSampleCount ? timing.answerTimeoutMs : timing.calibrationIntervalMs;
    },
    refetchInterval: ({ context }) => context.timing.calibrationIntervalMs,
  },
});

const storeRecord = {
  type: 'storeRecord',
  params: ({ context: { beacon, record, timing } }: { context: EpochContext }): RecordParams => ({
    record,
    timeMs: beacon?.timestampMs ?? epochStart(record.epoch, timing),
  }),
} as const;
const storeNewEpoch = {
  type: 'storeRecord',
  params: ({ context: { record, timing } }: { context: EpochContext }): RecordParams => ({
    record,
    timeMs: epochStart(record.epoch, timing),
  }),
} as const;
const storeConfig = {
  type: 'storeConfig',
  params: ({ context }: { context: EpochContext }): ConfigParams => ({ config: context.config }),
} as const;

/** Accepts a beacon and persists its effects before other actors see them. */
const acceptBeacon = {
  guard: 'isNewerBeacon',
  target: 'synchronized',
  reenter: true,
  actions: ['acceptBeacon', storeRecord, storeConfig],
} as const;
/** The only events that can synchronise an unsynchronised node. A broadcast beacon on its own could be a replay. */
const synchronizingTransitions = {
  'timeReply.received': acceptBeacon,
  'udpBeacon.verified': acceptBeacon,
  'beacon.sent': acceptBeacon,
};

const measurementTriggers = {
  'beacon.unconfirmed': { target: 'measuring', actions: 'recordLeader' },
  'resync.requested': { target: 'measuring', actions: 'recordLeader' },
} as const;
const pendingRequestTransitions = {
  'resync.requested': { actions: 'recordLeader' },
  'timeRequest.sent': { actions: 'recordRequest' },
  'timeReply.received': { target: 'idle', actions: 'applyMeasurement' },
} as const;

export const epochMachine = epochSetup.createMachine({
  id: 'epoch',
  description:
    "Maintains a node's cluster clock and epoch in four parallel regions. `clock` tracks whether the time is trusted. A single beacon could be a replay, so it can only keep a node synchronised (`beacon.accepted`). To become synchronised, the node needs a reply to its own time request, or two consistent UDP beacons. `calibration` sends that request periodically, and whenever a beacon cannot be trusted yet (`beacon.unconfirmed`). If the leader does not reply, it asks all validators. `counter` advances the epoch even without beacons, and `configuration` fetches a missing feature configuration.",
  context: ({ input }) => initialContext(input),
  type: 'parallel',
  on: {
    'cluster.rebuilt': {
      guard: 'isNewerRebuild',
      target: ['.clock.unsynchronized', '.counter.waiting', '.calibration.askingAll', '.configuration.current'],
      actions: [
        { type: 'reportReset', params: ({ context }) => ({ epoch: context.record.epoch }) },
        'discardTime',
        storeNewEpoch,
      ],
    },
  },
  states: {
    clock: {
      initial: 'unsynchronized',
      states: {
        unsynchronized: {
          description: 'Has no verified cluster time yet, so no epoch is accepted.',
          always: { guard: 'wasSynchronized', target: 'progressing' },
          on: synchronizingTransitions,
        },
        synchronized: {
          description: 'A fresh beacon was accepted within beaconTimeout.',
          tags: 'synchronized',
          after: { beaconTimeout: 'progressing' },
          on: {
            'timeRequest.received': {
              actions: {
                type: 'replyWithTime',
                params: ({ context, event }) => ({ request: event, beacon: context.beacon }),
              },
            },
            'beacon.accepted': acceptBeacon,
            ...synchronizingTransitions,
          },
        },
        progressing: {
          description:
            'Holdover: no beacon for beaconTimeout. Advances epochs on its own clock until the time is verified again.',
          tags: 'alone',
          entry: 'startHoldover',
          on: synchronizingTransitions,
        },
      },
    },
    counter: {
      initial: 'waiting',
      states: {
        waiting: {
          description: 'The epoch boundaries are not known yet.',
          always: { guard: 'wasSynchronized', target: 'ticking' },
          on: {
            'timeReply.received': 'ticking',
            'leadership.won': { actions: 'setLeaderClock' },
          },
        },
        ticking: {
          description: 'Advances the epoch on its own clock, with or without beacons.',
          invoke: {
            id: 'ticker',
            src: 'tick',
            input: ({ context }) => ({ baseMs: context.baseMs, epoch: context.record.epoch }),
          },
          on: {
            'epoch.began': {
              guard: 'isLaterEpoch',
              target: 'ticking',
              reenter: true,
              actions: ['advanceEpoch', 'correctDrift', storeNewEpoch],
            },
            'timeReply.received': { target: 'ticking', reenter: true },
            'udpBeacon.verified': { guard: 'isNewerBeacon', target: 'ticking', reenter: true },
            'leadership.won': { target: 'ticking', reenter: true, actions: 'setLeaderClock' },
          },
        },
      },
    },
    calibration: {
      initial: 'idle',
      on: { 'udpBeacon.verified': { guard: 'isNewerBeacon', actions: 'applyMeasurement' } },
      states: {
        idle: {
          description: 'Uses the current clock correction until the next calibration.',
          always: { guard: 'isLeader', target: 'leading' },
          after: { calibrationInterval: [{ guard: 'knowsLeader', target: 'measuring' }, { target: 'askingAll' }] },
          on: { ...measurementTriggers, 'operator.calibrate': 'measuring' },
        },
        leading: {
          description: 'This node is the leader, so its clock is the reference and needs no calibration.',
          always: { guard: not('isLeader'), target: 'idle' },
          on: { ...measurementTriggers, 'operator.calibrate': {} },
        },
        measuring: {
          description: 'Has requested the time with a fresh nonce, and is waiting for the reply.',
          invoke: {
            id: 'timeRequest',
            src: 'requestTime',
            input: ({ context }) => ({ validator: context.timeSource ?? context.leader, epoch: context.record.epoch }),
          },
          after: {
            answerTimeout: [
              { guard: 'receivesBeacons', target: 'idle', actions: 'clearRequest' },
              { target: 'askingAll', actions: ['clearRequest', 'clearTimeSource'] },
            ],
          },
          on: {
            'beacon.unconfirmed': {
              guard: 'isDifferentLeader',
              target: 'measuring',
              reenter: true,
              actions: 'recordLeader',
            },
            ...pendingRequestTransitions,
          },
        },
        askingAll: {
          description: "Has no contact with a leader. Asks all validators, because one may relay the leader's time.",
          invoke: { id: 'relayRequest', src: 'requestTime', input: ({ context }) => ({ epoch: context.record.epoch }) },
          after: { answerTimeout: { target: 'idle', actions: 'clearRequest' } },
          on: { 'beacon.unconfirmed': measurementTriggers['beacon.unconfirmed'], ...pendingRequestTransitions },
        },
      },
    },
    configuration: {
      initial: 'current',
      states: {
        current: {
          description: 'Uses the feature configuration from the last beacon.',
          always: { guard: 'lacksConfig', target: 'fetching' },
        },
        fetching: {
          description:
            'The configuration in the beacon was corrupt. Keeps the previous one and requests a copy from the leader.',
          always: { guard: 'hasConfig', target: 'current' },
          invoke: {
            id: 'fetcher',
            src: 'fetchConfig',
            input: ({ context: { leader, beacon } }) => ({ leader, configId: beacon?.featureConfig.configId ?? null }),
          },
          after: { refetchInterval: { target: 'fetching', reenter: true } },
          on: {
            'config.fetched': { actions: ['adoptConfig', storeConfig] },
          },
        },
      },
    },
  },
});
