/**
 * Statechart of the UDP transport (`air`) for beacons, the leader's signed broadcasts of the time. It serves nodes that
 * cannot reach a NATS server.
 *
 * A single beacon could be a replay, and a receiver cannot challenge the sender over this one-way link. A beacon is
 * therefore accepted as fresh only if it follows another beacon of the same term, and the gap between their arrivals
 * matches the gap between their timestamps (about one beacon interval or more).
 *
 * A series is a run of consecutive beacons that pass this check. The cluster time is estimated from the current series.
 */
import { assign, setup } from 'xstate';
import type { Beacon } from '../protocol/messages.ts';
import { action, activity } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export interface UdpTiming {
  readonly beaconIntervalMs: number;
  readonly beaconTimeoutMs: number;
}

/** A beacon with a valid signature, and its arrival time on the monotonic clock. */
export interface ReceivedBeacon {
  readonly leader: string;
  readonly beacon: Beacon;
  readonly atMs: number;
}

export type UdpContext = {
  readonly timing: UdpTiming;
  readonly lastReceived: ReceivedBeacon | null;
  /** Clock offset (cluster time − monotonic time) implied by each beacon of the series, ignoring delay. Newest last. */
  readonly clockOffsetsMs: readonly number[];
};

export type UdpEvent =
  /** This node is the leader and has broadcast this beacon. */
  | { readonly type: 'beacon.sent'; readonly beacon: Beacon }
  /** A datagram with a correctly signed beacon has arrived. */
  | { readonly type: 'beacon.received'; readonly received: ReceivedBeacon };

/**
 * Number of beacons used to estimate the clock. With fewer, one late beacon would skew the estimate. With more, clock
 * drift would.
 */
const clockOffsetsMax = 8;
/** Tolerated difference between arrival time and timestamp, as a fraction of the beacon interval. */
const jitterTolerance = 0.25;
/** Timestamps on the wire are rounded down to whole milliseconds, which loses half a millisecond on average. */
const roundingCorrectionMs = 0.5;

/** Returns the clock offset (cluster time − monotonic time) implied by a beacon, ignoring its delay. */
const impliedClockOffset = ({ beacon, atMs }: ReceivedBeacon): number =>
  beacon.timestampMs + roundingCorrectionMs - atMs;

/** Checks that the beacon is newer than the previous one, because a datagram can arrive twice. */
const isNewerBeacon = ({ lastReceived }: UdpContext, { beacon }: ReceivedBeacon): boolean =>
  lastReceived === null ||
  beacon.term > lastReceived.beacon.term ||
  (beacon.term === lastReceived.beacon.term && beacon.beaconSeq > lastReceived.beacon.beaconSeq);

/** Checks that the beacon arrived about one interval or more after the previous one, matching their timestamps. */
const hasPlausibleArrivalTime = ({ lastReceived, timing }: UdpContext, received: ReceivedBeacon): boolean => {
  if (lastReceived === null || lastReceived.beacon.term !== received.beacon.term) return false;
  const jitterMs = timing.beaconIntervalMs * jitterTolerance;
  const timestampGapMs = received.beacon.timestampMs - lastReceived.beacon.timestampMs;
  return (
    timestampGapMs >= timing.beaconIntervalMs - jitterMs &&
    Math.abs(impliedClockOffset(received) - impliedClockOffset(lastReceived)) <= jitterMs
  );
};

/**
 * Estimates the clock offset from the beacon with the least delay. A receiver cannot measure the delay that all beacons
 * have in common, only the spread between their delays.
 */
export const estimateClockOffset = ({
  clockOffsetsMs,
}: UdpContext): { readonly baseMs: number; readonly spreadMs: number } => {
  const baseMs = Math.max(...clockOffsetsMs);
  return { baseMs, spreadMs: baseMs - Math.min(...clockOffsetsMs) };
};

const receivedBeacon = (event: UdpEvent): ReceivedBeacon => narrowEvent(event, 'beacon.received').received;

const udpSetup = setup({
  types: {
    input: {} as UdpTiming,
    context: {} as UdpContext,
    events: {} as UdpEvent,
    tags: {} as 'verified',
  },
  actors: { receiveDatagrams: activity() },
  actions: {
    sendDatagram: action<{ readonly beacon: Beacon }>(),
    startSeries: assign(({ event }) => ({
      lastReceived: receivedBeacon(event),
      clockOffsetsMs: [impliedClockOffset(receivedBeacon(event))],
    })),
    continueSeries: assign(({ context, event }) => ({
      lastReceived: receivedBeacon(event),
      clockOffsetsMs: [...context.clockOffsetsMs, impliedClockOffset(receivedBeacon(event))].slice(-clockOffsetsMax),
    })),
    clearSeries: assign({ lastReceived: null, clockOffsetsMs: [] }),
  },
  guards: {
    matchesTiming: ({ context, event }) =>
      isNewerBeacon(context, receivedBeacon(event)) && hasPlausibleArrivalTime(context, receivedBeacon(event)),
    isNewerBeacon: ({ context, event }) => isNewerBeacon(context, receivedBeacon(event)),
  },
  delays: { beaconTimeout: ({ context }) => context.timing.beaconTimeoutMs },
});

export const airMachine = udpSetup.createMachine({
  id: 'air',
  description:
    'Carries beacons over UDP, for nodes that cannot reach a NATS server. A single datagram could be a replay, so the time is trusted only after two beacons whose arrival times match their timestamps.',
  context: ({ input }) => ({ timing: input, lastReceived: null, clockOffsetsMs: [] }),
  invoke: { id: 'receiver', src: 'receiveDatagrams' },
  on: {
    'beacon.sent': { actions: { type: 'sendDatagram', params: ({ event }) => ({ beacon: event.beacon }) } },
  },
  initial: 'noSignal',
  states: {
    noSignal: {
      description: 'No beacon datagram has arrived within beaconTimeout.',
      entry: 'clearSeries',
      on: { 'beacon.received': { target: 'unverified', actions: 'startSeries' } },
    },
    unverified: {
      description: 'A beacon has arrived, but it could be a replay.',
      after: { beaconTimeout: 'noSignal' },
      on: {
        'beacon.received': [
          { guard: 'matchesTiming', target: 'verified', actions: 'continueSeries' },
          { guard: 'isNewerBeacon', target: 'unverified', reenter: true, actions: 'startSeries' },
        ],
      },
    },
    verified: {
      description: 'Beacons are arriving at intervals that match their timestamps.',
      tags: 'verified',
      after: { beaconTimeout: 'noSignal' },
      on: {
        'beacon.received': [
          { guard: 'matchesTiming', target: 'verified', reenter: true, actions: 'continueSeries' },
          { guard: 'isNewerBeacon', target: 'unverified', actions: 'startSeries' },
        ],
      },
    },
  },
});
