/** Model of the beacon statechart: changes of term, epoch boundaries, configuration versions and late timers. */
import { isDeepStrictEqual } from 'node:util';
import { type BeaconContext, beaconMachine } from '../../../machines/beacon.ts';
import type { Beacon } from '../../../protocol/messages.ts';
import { model, type Step } from './model.ts';
import { matchesPrediction, type Prediction } from './predictions.ts';

const timing = { genesisMs: 0, epochDurationMs: 1_000, beaconIntervalMs: 100, configRotationEpochs: 2 };
const versionByEpoch = [1, 1, 2];
/** The wait after a beacon that is early, slightly late, or late by several intervals. */
const delayByLateness = new Map([
  [-1, 101],
  [30, 70],
  [250, 50],
]);
const lastSeq = 6;
const sending = { state: 'sending', effects: ['sendBeacon'] };
const readingClock = { state: 'readingClock', effects: ['readClock'] };

const predict = (state: string, trigger: string, { before, event }: Step<BeaconContext>): Prediction<BeaconContext> => {
  const { term, nextBeaconAtMs } = before.context;
  if (trigger === 'leadership.lost') return { state: 'standby' };
  if (trigger === 'leadership.won' && (state === 'standby' || event.term !== term))
    return { ...readingClock, context: { term: event.term, nextBeaconAtMs: null } };
  switch (`${state} ${trigger}`) {
    case 'readingClock clock.read': {
      const { timestampMs, acceptedEpoch, configVersion } = event;
      const epoch = Math.max(before.context.epoch, acceptedEpoch, Math.floor(timestampMs / 1_000));
      const context = { epoch, timestampMs, configVersion };
      if (configVersion === versionByEpoch[epoch]) return { ...sending, context };
      return { state: 'rotatingConfig', effects: ['rotateConfig'], context };
    }
    case 'rotatingConfig config.rotated':
      return { ...sending, context: { configVersion: event.version } };
    case 'sending beacon.sent': {
      const delayMs = nextBeaconAtMs === null ? 100 : delayByLateness.get(event.atMs - nextBeaconAtMs)!;
      return { state: 'waiting', delayMs, context: { lastBeacon: event.beacon, nextBeaconAtMs: event.atMs + delayMs } };
    }
    case 'waiting after':
      return readingClock;
    default:
      return {};
  }
};

export const beacon = model<typeof beaconMachine>({
  machine: beaconMachine,
  inputs: [{ timing, lastBeacon: null }],
  events: ({ term, epoch, nextBeaconAtMs }) => [
    { type: 'leadership.won', term },
    { type: 'leadership.won', term: term + 256 },
    { type: 'leadership.lost' },
    { type: 'clock.read', timestampMs: 999, acceptedEpoch: 0, configVersion: 0 },
    { type: 'clock.read', timestampMs: 1_999, acceptedEpoch: 1, configVersion: 1 },
    { type: 'clock.read', timestampMs: 1_999, acceptedEpoch: 1, configVersion: 2 },
    { type: 'clock.read', timestampMs: 2_000, acceptedEpoch: 1, configVersion: 1 },
    { type: 'clock.read', timestampMs: 1_000, acceptedEpoch: 2, configVersion: 2 },
    { type: 'config.rotated', version: versionByEpoch[epoch]! },
    ...[...delayByLateness.keys()].map((lateMs) => ({
      type: 'beacon.sent' as const,
      beacon: { term, beaconSeq: lastSeq } as Beacon,
      atMs: (nextBeaconAtMs ?? 500) + lateMs,
    })),
  ],
  outcomes: () => ({}),
  equivalenceClass: ({ term, epoch, lastBeacon, nextBeaconAtMs }) =>
    [epoch === 2, lastBeacon && lastBeacon.term === term, nextBeaconAtMs === null].join(),
  tags: { broadcasting: ['broadcasting'] },
  unreachable: {
    'broadcasting.advancingEpoch': 'It is left in the step that enters it.',
    'broadcasting.checkingConfig': 'It is left in the step that enters it.',
  },
  invariants: [
    matchesPrediction('only a leader sends beacons, on a fixed schedule and after any rotation that is due', predict),
    {
      description: 'beacons are numbered per term, and a new configuration has the version of its epoch',
      holds: ({ after, acts }) => {
        const { term, epoch, timestampMs, lastBeacon } = after.context;
        const expectedParams: Record<string, object> = {
          sendBeacon: { term, epoch, timestampMs, beaconSeq: lastBeacon?.term === term ? lastSeq + 1 : 1 },
          rotateConfig: { epoch, version: versionByEpoch[epoch] },
        };
        return acts.every(({ effect, params }) => isDeepStrictEqual(params, expectedParams[effect]));
      },
    },
  ],
});
