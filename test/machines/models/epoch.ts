/**
 * Model of the epoch statechart: new and stale beacons and time replies from two leaders, and a node that becomes the
 * leader itself.
 */
import {
  type ClockSample,
  type EpochContext,
  type EpochEvent,
  epochMachine,
  holdoverEpochs,
  isNewer,
} from '../../../machines/epoch.ts';
import { type Beacon, type FeatureConfig, termOf } from '../../../protocol/messages.ts';
import { epochStart } from '../../../protocol/time/epochs.ts';
import { isIn, model, type Step } from './model.ts';

const self = 'validator-1';
const leaders = ['validator-2', 'validator-3'] as const;
const timing = {
  genesisMs: 1_000_000,
  epochDurationMs: 5_000,
  epochTolerance: 1,
  beaconTimeoutMs: 3_000,
  answerTimeoutMs: 300,
  calibrationIntervalMs: 2_000,
  beaconIntervalMs: 1_000,
};
const baseMs = 1_030_000;
/** Number of measurements that the machine retains. */
const samplesMax = 8;

// ── Events ──

const configOf = (id: number): FeatureConfig => ({ configId: new Uint8Array(16).fill(id) }) as unknown as FeatureConfig;
const [oldConfig, newConfig] = [configOf(1), configOf(2)];

/** The statechart reads only these fields. The effects have already verified the rest. */
const beaconOf = (epoch: number, term: number, beaconSeq: number, featureConfig = oldConfig): Beacon =>
  ({ type: 'beacon', epoch, term, beaconSeq, featureConfig, timestampMs: baseMs + 7 }) as unknown as Beacon;

/** A repeat of the last accepted beacon, a later one in the same term, and the first one of a later term. */
const beaconsAfter = ({ record: { epoch, term, seq } }: EpochContext): Beacon[] => [
  beaconOf(epoch + 1, term, seq),
  beaconOf(epoch, Math.max(term, termOf(1, 2)), seq + 1),
  beaconOf(Math.max(epoch - 1, 0), term + 256, 1),
];

const verifiedBeacons = (context: EpochContext): EpochEvent[] =>
  beaconsAfter(context).flatMap((beacon): EpochEvent[] => [
    { type: 'beacon.sent', leader: self, beacon, isConfigValid: true },
    { type: 'beacon.accepted', leader: leaders[0], beacon, isConfigValid: true },
    // The second reply comes from a validator that relays the leader's beacon.
    ...[leaders[1], leaders[0]].map((from): EpochEvent => {
      const sample = sampleAfter(context);
      return { type: 'timeReply.received', from, leader: leaders[1], beacon, isConfigValid: true, sample };
    }),
    { type: 'udpBeacon.verified', leader: leaders[0], beacon, isConfigValid: true, sample: sampleAfter(context) },
  ]);

/** A clock that loses one millisecond per second relative to the leader's. */
const sampleAfter = ({ samples }: EpochContext): ClockSample => {
  const count = samples.length;
  return { baseMs: baseMs + 40 + 10 * count, rttMs: 4, atMs: 10 + 10_000 * count };
};

/** A beacon whose new configuration was corrupted in transit. */
const corruptConfig = ({ record: { epoch, term, seq } }: EpochContext): EpochEvent => ({
  type: 'beacon.accepted',
  leader: leaders[0],
  beacon: beaconOf(epoch, Math.max(term, termOf(1, 2)), seq + 1, newConfig),
  isConfigValid: false,
});

const request = {
  type: 'timeRequest.received',
  from: 'device-1',
  nonce: new Uint8Array(16),
  timestampMs: 1,
  receivedMs: 2,
} as const;

// ── Invariants ──

type EpochStep = Step<EpochContext>;
const same = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);
const callsTo = ({ acts }: EpochStep, effect: string): readonly unknown[] =>
  acts.filter((act) => act.effect === effect).map(({ params }) => params);
const beaconIn = ({ event }: EpochStep): Beacon | undefined => (event as { readonly beacon?: Beacon }).beacon;
const isSynchronized = ({ tags }: { readonly tags: readonly string[] }): boolean => tags.includes('synchronized');

const waitsMs: Readonly<Record<string, (context: EpochContext) => number>> = {
  beaconTimeout: () => timing.beaconTimeoutMs,
  answerTimeout: () => timing.answerTimeoutMs,
  refetchInterval: () => timing.calibrationIntervalMs,
  calibrationInterval: ({ beaconPath, everSynchronized, samples, holdoverStartEpoch }) => {
    if (!everSynchronized || holdoverStartEpoch !== null) return timing.calibrationIntervalMs;
    if (beaconPath === 'relayed') return timing.beaconIntervalMs;
    return samples.length < 4 ? timing.answerTimeoutMs : timing.calibrationIntervalMs;
  },
};

const awaitsReply = (state: Parameters<typeof isIn>[0]): boolean =>
  isIn(state, 'calibration.measuring') || isIn(state, 'calibration.askingAll');

/** Checks whether the leader uses a configuration that this node does not have. */
const lacksConfig = ({ beacon, config }: EpochContext): boolean =>
  beacon !== null && beacon.featureConfig.configId[0] !== config?.configId[0];

/** Checks whether the event is a proof of the time that the node may accept in its current state. */
const proves = (step: EpochStep): boolean => {
  const beacon = beaconIn(step);
  const { record } = step.before.context;
  if (beacon === undefined || !isNewer(record, beacon.term, beacon.beaconSeq)) return false;
  return step.event.type !== 'beacon.accepted' || isSynchronized(step.before);
};

interface EpochInvariant {
  readonly description: string;
  readonly holds: (step: EpochStep) => boolean;
}

const isNewerRebuild = ({ before, event }: EpochStep): boolean =>
  event.type === 'cluster.rebuilt' && (event.generation as number) > (before.context.record.rebuild ?? 0);

/** A newer rebuild is the sole exception to the other invariants, and has one of its own. */
const withRebuildException = (invariants: readonly EpochInvariant[]): EpochInvariant[] => [
  ...invariants.map(({ description, holds }) => ({
    description,
    holds: (step: EpochStep) => isNewerRebuild(step) || holds(step),
  })),
  {
    description: 'a newer rebuild discards everything but the term, persists that, and asks all validators',
    holds: (step) => {
      const { before, event, after } = step;
      if (!isNewerRebuild(step)) return after.context.record.rebuild === before.context.record.rebuild;
      const { epoch: formerEpoch, term } = before.context.record;
      const record = { epoch: 0, term, seq: 0, rebuild: event.generation };
      const { beacon, everSynchronized, leader, samples } = after.context;
      const states = ['clock.unsynchronized', 'counter.waiting', 'calibration.askingAll', 'configuration.current'];
      return (
        states.every((state) => isIn(after, state)) &&
        same([beacon, everSynchronized, leader, samples], [null, false, null, []]) &&
        same(callsTo(step, 'reportReset'), [{ epoch: formerEpoch }]) &&
        same(callsTo(step, 'storeRecord'), [{ record, timeMs: timing.genesisMs }])
      );
    },
  },
];

export const epoch = model<typeof epochMachine>({
  machine: epochMachine,
  // The stored epoch is above zero, so that a beacon can carry an earlier one.
  inputs: [
    { timing, record: { epoch: 5, term: 0, seq: 0 }, baseMs, previous: null },
    // A restarted incarnation whose predecessor knew the time.
    {
      timing,
      record: { epoch: 5, term: 257, seq: 3 },
      baseMs,
      previous: { leader: leaders[0], holdoverStartEpoch: 4 },
    },
  ],
  events: (context) => [
    ...verifiedBeacons(context),
    ...leaders.map((leader): EpochEvent => ({ type: 'beacon.unconfirmed', leader })),
    { type: 'leadership.won', atMs: 0, baseMs: baseMs - 20_000 },
    { type: 'leadership.won', atMs: 0, baseMs: baseMs + 20_000 },
    { type: 'timeRequest.sent', pendingRequest: { nonce: new Uint8Array(16), sentAtMs: 0 } },
    request,
    { type: 'epoch.began', epoch: context.record.epoch, atMs: context.correctedAtMs + 5_000 },
    { type: 'epoch.began', epoch: context.record.epoch + 1, atMs: context.correctedAtMs + 5_000 },
    { type: 'operator.calibrate' },
    { type: 'cluster.rebuilt', generation: context.record.rebuild ?? 0 },
    { type: 'cluster.rebuilt', generation: 1 },
    { type: 'resync.requested', leader: leaders[1] },
    corruptConfig(context),
    { type: 'config.fetched', config: newConfig },
  ],
  outcomes: () => ({}),
  equivalenceClass: ({ leader, timeSource, beaconPath, pendingRequest, samples, everSynchronized, record }) => {
    const clock = [pendingRequest !== null, Math.min(samples.length, 4), everSynchronized, record.term > 0];
    // The beacon path is listed only where the leader does not imply it.
    return (
      beaconPath === 'relayed' ? [beaconPath, timeSource, pendingRequest !== null] : [leader, timeSource, ...clock]
    ).join();
  },
  unreachable: {
    'clock.unsynchronized: always [wasSynchronized] → clock.progressing':
      'Taken at the start of a restarted incarnation, before the first event.',
  },
  tags: { 'clock.synchronized': ['synchronized'], 'clock.progressing': ['alone'] },
  invariants: withRebuildException([
    {
      description: 'the epoch, term and beacon sequence number never decrease',
      holds: ({ before: { context: was }, after: { context: is } }) =>
        is.record.epoch >= was.record.epoch &&
        (same([is.record.term, is.record.seq], [was.record.term, was.record.seq]) ||
          isNewer(was.record, is.record.term, is.record.seq)),
    },
    {
      description: 'the record is persisted in the step that changes it, and in no other step',
      holds: (step) => {
        const { record } = step.after.context;
        const changed = !same(record, step.before.context.record);
        const timeMs = proves(step) ? beaconIn(step)?.timestampMs : epochStart(record.epoch, timing);
        return same(callsTo(step, 'storeRecord'), changed ? [{ record, timeMs }] : []);
      },
    },
    {
      description: 'a beacon is accepted only if it is newer and proven fresh',
      holds: (step) => {
        const { before, event, after } = step;
        if (!proves(step)) return after.context.beacon === before.context.beacon;
        const { beacon, leader, timeSource } = after.context;
        const relay = event.type === 'timeReply.received' && event.from !== leader ? event.from : null;
        return beacon === beaconIn(step) && leader === event.leader && timeSource === relay;
      },
    },
    {
      description: 'the configuration comes from the last beacon unless that one is corrupt, and is persisted',
      holds: (step) => {
        const { before, event, after } = step;
        const { config } = after.context;
        const isFetched = event.type === 'config.fetched' && isIn(before, 'configuration.fetching');
        if (!proves(step) && !isFetched)
          return config === before.context.config && !callsTo(step, 'storeConfig').length;
        const due = isFetched
          ? event.config
          : event.isConfigValid
            ? beaconIn(step)?.featureConfig
            : before.context.config;
        return config === due && same(callsTo(step, 'storeConfig'), [{ config }]);
      },
    },
    {
      description: 'it requests the configuration from the leader repeatedly, and only while it lacks it',
      holds: (step) => {
        const { before, event, after } = step;
        const asks = callsTo(step, 'fetchConfig');
        const isAsking = isIn(after, 'configuration.fetching');
        const isAgain = event.type.startsWith('xstate.after.refetchInterval.');
        const begins = isAsking && (isAgain || !isIn(before, 'configuration.fetching'));
        const { leader, beacon } = after.context;
        const due = begins ? [{ leader, configId: beacon?.featureConfig.configId }] : [];
        return (
          isAsking === lacksConfig(after.context) &&
          same(asks, due) &&
          step.waits.filter(({ delay }) => delay === 'refetchInterval').length === due.length
        );
      },
    },
    {
      description: 'holdover is counted from the epoch in which beacons stopped',
      holds: ({ before, after }) => {
        const alone = holdoverEpochs(after.context);
        if (!isIn(after, 'clock.progressing')) return alone === null;
        const { holdoverStartEpoch, record } = before.context;
        return (
          after.context.holdoverStartEpoch === (holdoverStartEpoch ?? record.epoch) && alone !== null && alone >= 0
        );
      },
    },
    {
      description: 'only a proof of the time synchronises it, and only the beacon timeout ends that',
      holds: (step) => {
        const { before, event, after } = step;
        if (proves(step)) return isSynchronized(after);
        const isOver = event.type.startsWith('xstate.after.beaconTimeout.');
        return isSynchronized(after) === (isSynchronized(before) && !isOver);
      },
    },
    {
      description: 'only an accepted beacon restarts the beacon timeout',
      holds: (step) =>
        step.waits.filter(({ delay }) => delay === 'beaconTimeout').length === (proves(step) ? 1 : 0) &&
        (!proves(step) || step.after.context.everSynchronized),
    },
    {
      description: 'the first measurements are taken in quick succession, and later ones at the calibration interval',
      holds: ({ waits, after: { context } }) => waits.every(({ delay, ms }) => ms === waitsMs[delay]?.(context)),
    },
    {
      description: 'every time request starts the reply timeout, and returning to idle starts the calibration interval',
      holds: ({ before, after, acts, waits }) => {
        const asks = acts.some(({ effect }) => effect === 'requestTime');
        const rests = !isIn(before, 'calibration.idle') && isIn(after, 'calibration.idle');
        return (
          waits.some(({ delay }) => delay === 'answerTimeout') === asks &&
          (!rests || waits.some(({ delay }) => delay === 'calibrationInterval'))
        );
      },
    },
    {
      description: 'a node that was synchronised once never returns to unsynchronized',
      holds: ({ after }) => isIn(after, 'clock.unsynchronized') === !after.context.everSynchronized,
    },
    {
      description: 'entering holdover discards all measurements',
      holds: ({ before, after }) =>
        isIn(before, 'clock.progressing') || !isIn(after, 'clock.progressing') || after.context.samples.length === 0,
    },
    {
      description: 'only a synchronised node replies to a time request',
      holds: (step) => {
        const { before, event } = step;
        const replies = callsTo(step, 'replyWithTime');
        if (event.type !== 'timeRequest.received' || !isSynchronized(before)) return replies.length === 0;
        return same(replies, [{ request, beacon: before.context.beacon }]);
      },
    },
    {
      description: 'the epoch counter never stops once started, and always uses the latest clock offset',
      holds: (step) => {
        const { before, event, after } = step;
        const isTicking = isIn(before, 'counter.ticking');
        const isLater = event.type === 'epoch.began' && after.context.record.epoch > before.context.record.epoch;
        const begins =
          event.type === 'timeReply.received' ||
          (event.type === 'udpBeacon.verified' && proves(step)) ||
          (isTicking ? event.type === 'leadership.won' || isLater : after.context.everSynchronized);
        const { baseMs: base, record } = after.context;
        const ticks = callsTo(step, 'tick') as { baseMs: number; epoch: number }[];
        const isRight = ticks.every((tick) => tick.epoch === record.epoch && tick.baseMs === base);
        return isIn(after, 'counter.ticking') === (isTicking || begins) && ticks.length === (begins ? 1 : 0) && isRight;
      },
    },
    {
      description: 'each new epoch is counted once',
      holds: ({ before, event, after }) =>
        event.type !== 'epoch.began' ||
        !isIn(before, 'counter.ticking') ||
        after.context.record.epoch === Math.max(before.context.record.epoch, event.epoch as number),
    },
    {
      description:
        'the clock changes only through a time reply, a UDP beacon pair, drift correction or a step forward on election',
      holds: (step) => {
        const { before, event, after } = step;
        const { baseMs: base, drift, correctedAtMs } = before.context;
        const moved = after.context.baseMs - base;
        const isCounted = event.type === 'epoch.began' && after.context.record.epoch > before.context.record.epoch;
        if (isCounted && isIn(before, 'counter.ticking'))
          return after.context.baseMs === base + drift * ((event.atMs as number) - correctedAtMs);
        if (moved === 0) return true;
        if (event.type === 'timeReply.received') return awaitsReply(before);
        if (event.type === 'udpBeacon.verified') return proves(step);
        return event.type === 'leadership.won' && (moved > 0 || !before.context.everSynchronized);
      },
    },
    {
      description: 'a new leader takes the chosen time, unless its synchronised clock is later',
      holds: ({ before: { context: was }, event, after }) =>
        event.type !== 'leadership.won' ||
        after.context.baseMs === Math.max(event.baseMs as number, was.everSynchronized ? was.baseMs : 0),
    },
    {
      description: 'a node without beacons from the leader asks all validators when a time request times out',
      holds: ({ before, event, after }) =>
        !(event.type.startsWith('xstate.after.answerTimeout.') && isIn(before, 'calibration.measuring')) ||
        isIn(after, 'calibration.askingAll') === (!isSynchronized(before) || before.context.beaconPath === 'relayed'),
    },
    {
      description: 'a timeout discards the time source only if the node then asks all validators',
      holds: ({ before, event, after }) =>
        !event.type.startsWith('xstate.after.answerTimeout.') ||
        after.context.timeSource === (isIn(after, 'calibration.askingAll') ? null : before.context.timeSource),
    },
    {
      description: 'only a leader rests in `leading`, and it never waits to calibrate',
      holds: ({ after }) => {
        const isLeader = isSynchronized(after) && after.context.beaconPath === 'own';
        return !isIn(after, isLeader ? 'calibration.idle' : 'calibration.leading');
      },
    },
    {
      description: 'a time request goes to the most recent leader, and its reply is measured once',
      holds: (step) => {
        const { before, event, after } = step;
        const questions = callsTo(step, 'requestTime');
        const { timeSource, leader, record } = after.context;
        const target = isIn(after, 'calibration.askingAll') ? {} : { validator: timeSource ?? leader };
        const isRight = questions.every((one) => same(one, { ...target, epoch: record.epoch }));
        const enters = isIn(after, 'calibration.measuring') && !isIn(before, 'calibration.measuring');
        const isMeasured = event.type === 'timeReply.received' && awaitsReply(before);
        return isRight && (!enters || questions.length === 1) && (!isMeasured || after.context.samples.length > 0);
      },
    },
    {
      description: 'no time request is pending while calibration is idle',
      holds: ({ after }) => !isIn(after, 'calibration.idle') || after.context.pendingRequest === null,
    },
    {
      description: 'a beacon from a leader that was not asked triggers a time request immediately',
      holds: (step) => {
        const { before, event } = step;
        const { timeSource, leader } = before.context;
        const isAsking = isIn(before, 'calibration.measuring');
        const isDue =
          (event.type === 'beacon.unconfirmed' && (!isAsking || event.leader !== (timeSource ?? leader))) ||
          (event.type === 'operator.calibrate' && isIn(before, 'calibration.idle')) ||
          (event.type === 'resync.requested' && !awaitsReply(before)) ||
          event.type.startsWith('xstate.after.calibrationInterval.') ||
          (isAsking && isIn(step.after, 'calibration.askingAll'));
        return callsTo(step, 'requestTime').length === (isDue ? 1 : 0);
      },
    },
    {
      description: 'time requests go to the sender of the last beacon until a beacon is accepted',
      holds: (step) => {
        const hasRequestedTime = callsTo(step, 'requestTime').length > 0;
        const { event, after } = step;
        return !hasRequestedTime || !('leader' in event) || after.context.timeSource === event.leader;
      },
    },
    {
      description: 'only the pending time request is recorded',
      holds: ({ before, event, after }) =>
        event.type !== 'timeRequest.sent' ||
        after.context.pendingRequest === (awaitsReply(before) ? event.pendingRequest : before.context.pendingRequest),
    },
    {
      description: 'a time request ends with its reply or its timeout',
      holds: ({ before, event, after }) => {
        const isOver = event.type === 'timeReply.received' || event.type.startsWith('xstate.after.answerTimeout.');
        if (!isOver || !awaitsReply(before)) return true;
        // A request to one validator that times out may be followed by a new request to all of them.
        const asksAll =
          isIn(before, 'calibration.measuring') &&
          event.type !== 'timeReply.received' &&
          isIn(after, 'calibration.askingAll');
        return after.context.pendingRequest === null && (!awaitsReply(after) || asksAll);
      },
    },
    {
      description: 'a node that knows no leader asks all validators',
      holds: ({ before: { context }, event, after }) =>
        !event.type.startsWith('xstate.after.calibrationInterval.') ||
        isIn(after, 'calibration.askingAll') === ((context.timeSource ?? context.leader) === null),
    },
    {
      description: 'measurements are discarded when the leader changes, and retained otherwise',
      holds: (step) => {
        const { before, event, after } = step;
        if (!proves(step)) return true;
        const isOther = after.context.record.term > before.context.record.term;
        const isMeasured =
          event.type === 'udpBeacon.verified' || (event.type === 'timeReply.received' && awaitsReply(before));
        const kept = (isOther ? 0 : before.context.samples.length) + (isMeasured ? 1 : 0);
        return after.context.samples.length === Math.min(kept, samplesMax);
      },
    },
    {
      description: 'a measured reply clears the pending request',
      holds: ({ before, event, after }) =>
        event.type !== 'timeReply.received' ||
        !isIn(before, 'calibration.measuring') ||
        after.context.pendingRequest === null,
    },
    {
      description: 'a new leader keeps its measurements and pending request only if it keeps a synchronised clock',
      holds: ({ before: { context: was }, event, after: { context: is } }) => {
        if (event.type !== 'leadership.won') return true;
        if (was.everSynchronized && is.baseMs === was.baseMs)
          return same([is.samples, is.pendingRequest], [was.samples, was.pendingRequest]);
        return is.samples.length === 0 && is.pendingRequest === null;
      },
    },
    {
      description: 'it remembers that it has been synchronised',
      holds: ({ before, after }) =>
        after.context.everSynchronized === (before.context.everSynchronized || isSynchronized(after)),
    },
    {
      description: 'a resync changes the time source, even while a request is pending',
      holds: ({ event, after }) => event.type !== 'resync.requested' || after.context.timeSource === event.leader,
    },
  ]),
});
