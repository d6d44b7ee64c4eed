/**
 * Statechart of the beacon sender. While this node is the leader, it broadcasts the cluster time in signed beacons.
 * They also carry the epoch, a numbered interval of that time, and the feature configuration, which tells the radios
 * what to measure and is rotated periodically.
 *
 * The effects are synchronous actions that report back with an event. Invoked tasks would yield between reading the
 * clock and sending the beacon, which would make its timestamp stale, and they would start child actors for every
 * beacon.
 */
import { assign, setup } from 'xstate';
import type { Beacon } from '../protocol/messages.ts';
import { epochAt, epochStart } from '../protocol/time/epochs.ts';
import { configVersionAt } from '../protocol/time/featureConfig.ts';
import { action } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

/** The cluster parameters that determine when epochs begin and beacons are due. */
interface BeaconTiming {
  readonly genesisMs: number;
  readonly epochDurationMs: number;
  readonly beaconIntervalMs: number;
  readonly configRotationEpochs: number;
}

export type BeaconInput = {
  readonly timing: BeaconTiming;
  /** The last beacon that this node has sent. A restarted actor continues its numbering. */
  readonly lastBeacon: Beacon | null;
};

export type BeaconContext = BeaconInput & {
  readonly term: number;
  /** The epoch that the beacons announce. */
  readonly epoch: number;
  /** Version of this node's newest feature configuration, or 0 if there is none. */
  readonly configVersion: number;
  /** Cluster time of the current beacon. */
  readonly timestampMs: number;
  /** Monotonic time at which the next beacon is due, or null before the first beacon of a term. */
  readonly nextBeaconAtMs: number | null;
};

export type BeaconEvent =
  /** This node has become the leader for `term`. */
  | { readonly type: 'leadership.won'; readonly term: number }
  /** This node is no longer the leader. */
  | { readonly type: 'leadership.lost' }
  /** Provides the cluster time, and the highest epoch and configuration version that this node has accepted. */
  | {
      readonly type: 'clock.read';
      readonly timestampMs: number;
      readonly acceptedEpoch: number;
      readonly configVersion: number;
    }
  /** A new feature configuration was created. The next beacon carries it. */
  | { readonly type: 'config.rotated'; readonly version: number }
  /** A beacon was signed and broadcast at the monotonic time `atMs`. */
  | { readonly type: 'beacon.sent'; readonly beacon: Beacon; readonly atMs: number };

export type BeaconParams = Pick<Beacon, 'term' | 'beaconSeq' | 'timestampMs' | 'epoch'>;
export type ConfigRotationParams = { readonly version: number; readonly epoch: number };

/** Epochs never decrease, so a leader whose clock is behind announces the highest epoch that it has accepted. */
const epochToAnnounce = ({ timing }: BeaconContext, event: BeaconEvent): number => {
  const { timestampMs, acceptedEpoch } = narrowEvent(event, 'clock.read');
  return Math.max(epochAt(timestampMs, timing), acceptedEpoch);
};

const msUntilRotation = ({ epoch, timestampMs, timing }: BeaconContext): number => {
  const rotationEpoch = configVersionAt(epoch, timing) * timing.configRotationEpochs;
  return epochStart(rotationEpoch, timing) - timestampMs;
};

const beaconSetup = setup({
  types: {
    input: {} as BeaconInput,
    context: {} as BeaconContext,
    events: {} as BeaconEvent,
    tags: {} as 'broadcasting',
  },
  actions: {
    readClock: action(),
    rotateConfig: action<ConfigRotationParams>(),
    sendBeacon: action<BeaconParams>(),

    adoptTerm: assign(({ event }) => ({ term: narrowEvent(event, 'leadership.won').term, nextBeaconAtMs: null })),
    recordReading: assign(({ event }) => {
      const { timestampMs, configVersion } = narrowEvent(event, 'clock.read');
      return { timestampMs, configVersion };
    }),
    advanceEpoch: assign(({ context, event }) => ({ epoch: epochToAnnounce(context, event) })),
    recordConfigVersion: assign(({ event }) => ({ configVersion: narrowEvent(event, 'config.rotated').version })),
    recordBeacon: assign(({ event }) => ({ lastBeacon: narrowEvent(event, 'beacon.sent').beacon })),
    /**
     * Schedules the next beacon one interval after this beacon was due, so that delays do not add up. Missed beacons
     * are skipped. If the feature configuration rotates before then, the beacon is sent at the rotation instead,
     * because devices need the new configuration to agree on that epoch's keys.
     */
    scheduleNext: assign(({ context, event }) => {
      const { nextBeaconAtMs, timing } = context;
      const { atMs } = narrowEvent(event, 'beacon.sent');
      const dueAtMs = nextBeaconAtMs ?? atMs;
      const missedBeacons = Math.max(0, Math.floor((atMs - dueAtMs) / timing.beaconIntervalMs));
      const intervalEndMs = dueAtMs + (missedBeacons + 1) * timing.beaconIntervalMs;
      return { nextBeaconAtMs: Math.min(intervalEndMs, atMs + msUntilRotation(context)) };
    }),
  },
  guards: {
    isDifferentTerm: ({ context, event }) => narrowEvent(event, 'leadership.won').term !== context.term,
    isNewEpoch: ({ context, event }) => epochToAnnounce(context, event) > context.epoch,
    /**
     * Uses `!==` rather than `<`, because increasing `configRotationEpochs` lowers the expected configuration version.
     */
    isRotationDue: ({ context }) => context.configVersion !== configVersionAt(context.epoch, context.timing),
  },
  delays: {
    beaconInterval: ({ context, event }) => (context.nextBeaconAtMs ?? 0) - narrowEvent(event, 'beacon.sent').atMs,
  },
});

const nextBeacon = ({ context }: { context: BeaconContext }): BeaconParams => {
  const { term, epoch, timestampMs, lastBeacon } = context;
  return { term, epoch, timestampMs, beaconSeq: lastBeacon?.term === term ? lastBeacon.beaconSeq + 1 : 1 };
};

const nextConfig = ({ context: { epoch, timing } }: { context: BeaconContext }): ConfigRotationParams => ({
  version: configVersionAt(epoch, timing),
  epoch,
});

export const beaconMachine = beaconSetup.createMachine({
  id: 'beacon',
  description:
    'Broadcasts the cluster time while this node is the leader. Before each beacon, it checks whether a new epoch has begun and whether the feature configuration is due for rotation.',
  context: ({ input }) => ({ term: 0, epoch: 0, configVersion: 0, timestampMs: 0, nextBeaconAtMs: null, ...input }),
  initial: 'standby',
  states: {
    standby: {
      description: 'This node is not the leader, so it sends no beacons.',
      on: { 'leadership.won': { target: 'broadcasting', actions: 'adoptTerm' } },
    },
    broadcasting: {
      description: 'Broadcasts a beacon immediately and then every beaconIntervalMs.',
      tags: 'broadcasting',
      on: {
        'leadership.lost': 'standby',
        'leadership.won': { guard: 'isDifferentTerm', target: 'broadcasting', actions: 'adoptTerm' },
      },
      initial: 'readingClock',
      states: {
        readingClock: {
          description: 'Reads the cluster time for the next beacon.',
          entry: 'readClock',
          on: {
            'clock.read': [
              { guard: 'isNewEpoch', target: 'advancingEpoch', actions: 'recordReading' },
              { target: 'checkingConfig', actions: 'recordReading' },
            ],
          },
        },
        advancingEpoch: {
          description: 'An epoch boundary has passed, so the beacons announce the new epoch from now on.',
          entry: 'advanceEpoch',
          always: 'checkingConfig',
        },
        checkingConfig: {
          description: 'Checks the version of the feature configuration, which changes every configRotationEpochs.',
          always: [{ guard: 'isRotationDue', target: 'rotatingConfig' }, { target: 'sending' }],
        },
        rotatingConfig: {
          description: 'Creates and stores a feature configuration with new subcarriers.',
          entry: { type: 'rotateConfig', params: nextConfig },
          on: { 'config.rotated': { target: 'sending', actions: 'recordConfigVersion' } },
        },
        sending: {
          description: 'Signs and broadcasts the beacon. Beacons are numbered from 1 in each term.',
          entry: { type: 'sendBeacon', params: nextBeacon },
          on: { 'beacon.sent': { target: 'waiting', actions: ['recordBeacon', 'scheduleNext'] } },
        },
        waiting: {
          description: 'Waits until the next beacon is due.',
          after: { beaconInterval: 'readingClock' },
        },
      },
    },
  },
});
