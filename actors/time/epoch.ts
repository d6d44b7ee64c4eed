/**
 * The `epoch` actor (effects of `machines/epoch.ts`), which keeps a node's clock in step with the leader's and counts
 * epochs, the numbered intervals of cluster time. The leader (`head`) broadcasts the time in signed beacons, which are
 * validated here before the statechart sees them.
 *
 * Cluster time is the monotonic clock plus an offset (`baseMs`), because a wall clock that NTP or an operator steps
 * would move epochs. The offset starts from the wall clock and is corrected by round-trip measurements (Cristian's
 * algorithm): the leader is assumed to have read its clock half a round trip before its reply arrives. Of the last
 * eight measurements, the one with the smallest error is used, where the error is half the round trip plus 100 ppm of
 * its age. Measurements against a previous leader are discarded.
 *
 * A beacon's epoch must be consistent with its timestamp. Leaders keep the highest epoch they have accepted, so the
 * epoch may be ahead of the timestamp, but by at most `maxLocalEpochs` + 1. Otherwise a single beacon with the highest
 * possible epoch would stop the count permanently.
 *
 * A new leader may step its clock forward (`leaderTime.ts`). A synchronised node that sees a new term with a different
 * time immediately requests the time with a nonce. A validator rejects a time that it has already used, and takes over
 * instead (`epochAhead.ts`). Trade-off: cluster time may differ from the wall clock, as shown by `offsetMs`.
 */

import { askVerb } from '../../bus/askVerb.ts';
import type { BusMessage } from '../../bus/bus.ts';
import {
  type ClockSample,
  type ConfigFetchInput,
  type EpochContext,
  type EpochInput,
  epochMachine,
  holdoverEpochs,
  isNewer,
  toleratedEpochs,
} from '../../machines/epoch.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { lastRebuildGeneration } from '../../protocol/membership/rebuild.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { Beacon, FeatureConfig } from '../../protocol/messages.ts';
import { epochAt, epochStart } from '../../protocol/time/epochs.ts';
import { featureConfigFromJson, featureConfigToJson } from '../../protocol/time/featureConfig.ts';
import type { EpochReply } from '../../protocol/time/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type EffectsOf, hears, type Refusal, refuse } from '../../runtime/core/definition/define.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { Timeout } from '../../timing/timeout.ts';
import type { AnswersOf } from '../answers.ts';
import {
  clockFact,
  clusterNow,
  configFact,
  epochTiming,
  holdoverEpochsFact,
  lastSentBeaconFact,
  leaderFact,
  membersFact,
  receivesBeaconsFact,
  skewFact,
  timeRequestFact,
  type UdpBeaconFact,
  udpBeaconFact,
} from '../facts.ts';
import { currentSnapshot } from '../membership/currentSnapshot.ts';
import { checkNonceReplay, verifyBusMessage, verifySigner } from '../signedMessages.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { laggingLeader } from './epochAhead.ts';
import { epochRecord, storeEpochRecord } from './epochRecord.ts';
import { isValidConfig, NotConfiguredError, recordConfig } from './featureConfig.ts';
import { takeLeaderClock } from './leaderTime.ts';
import { earliestTime, isTimeUsed } from './storedTime.ts';
import { checkClaimedTerm, recordTerm } from './terms.ts';

const nonceBytes = 16;
/** Timestamps on the wire are rounded down to whole milliseconds, which loses half a millisecond on average. */
const roundingCorrectionMs = 0.5;
/** Corrupt configurations are logged only once. Logging resumes after this long without one. */
const corruptionLogSuppressionMs = 60_000;

const otherValidators = ({ facts, identity }: NodeActorWorld): readonly string[] =>
  (facts.get(membersFact)?.validators ?? []).map(({ name }) => name).filter((name) => name !== identity.name);

// ── Effects ─────────────────────────────────────────────────────────────────

const epochEffects = (world: NodeActorWorld): EffectsOf<typeof epochMachine> => {
  const { bus, clock, identity, log, random } = world;
  const schedule = epochTiming(world);
  const corruptionLog = createBurstLog(log, clock, corruptionLogSuppressionMs);
  let lastLoggedEpoch = -1;
  return {
    storeRecord: ({ record, timeMs }) => {
      storeEpochRecord(world, record, timeMs);
      recordTerm(world, record.term);
      // A record without a beacon has just been reset.
      if (record.epoch === lastLoggedEpoch || (record.epoch === 0 && record.seq === 0)) return;
      lastLoggedEpoch = record.epoch;
      log.info('epoch_began', { epoch: record.epoch, term: record.term });
    },
    reportReset: ({ epoch }) => {
      if (epoch > 0) log.warn('cluster_time_reset', { epoch });
    },
    storeConfig: ({ config }) => {
      if (config !== null) recordConfig(world, config, epochRecord.of(world).epoch);
    },
    fetchConfig: (input, signal, send) => {
      corruptionLog.warn('config_refused', { reason: 'not_sound', head: input.leader ?? '' });
      void fetchConfig(world, input, signal).then((config) => {
        if (config !== undefined && !signal.aborted) send({ type: 'config.fetched', config });
      });
    },
    replyWithTime: ({ request, beacon }) => {
      if (beacon === null) return;
      const reply = {
        type: 'sync_reply',
        from: identity.mac,
        nonce: request.nonce,
        requestTimestampMs: request.timestampMs,
        receiveTimeMs: request.receivedMs,
        beacon,
      } as const;
      bus.tell(request.from, 'resync.reply', signMessage(reply, identity.cluster, identity.sign));
    },
    tick: ({ baseMs, epoch: announcedEpoch }, signal, send) => {
      const nextEpochTimeout = new Timeout(clock);
      /**
       * Starts an epoch and schedules the next. `scheduledEpoch` is a lower bound, so that a timer that fires slightly
       * early is not set for the same epoch again.
       */
      const beginEpoch = (scheduledEpoch: number) => {
        const clusterMs = clock.elapsed() + baseMs;
        const epoch = Math.max(scheduledEpoch, epochAt(clusterMs, schedule));
        nextEpochTimeout.start(Math.max(0, epochStart(epoch + 1, schedule) - clusterMs), () => beginEpoch(epoch + 1));
        // A clock correction restarts this effect, usually mid-epoch, so announce only new epochs.
        if (epoch > announcedEpoch) send({ type: 'epoch.began', epoch, atMs: clock.elapsed() });
      };
      signal.addEventListener('abort', () => nextEpochTimeout.cancel(), { once: true });
      beginEpoch(0);
    },
    requestTime: ({ validator, epoch }, _signal, send) => {
      if (validator === null || validator === identity.name) return;
      const nonce = random.bytes(nonceBytes);
      // A clock that boots in 1970 can be set back before it, and the wire format has no negative times.
      const timestampMs = Math.max(0, Math.floor(clock.now()));
      const request = { type: 'sync_request', from: identity.mac, epoch, nonce, timestampMs } as const;
      const bytes = signMessage(request, identity.cluster, identity.sign);
      send({ type: 'timeRequest.sent', pendingRequest: { nonce, sentAtMs: clock.elapsed() } });
      for (const name of validator === undefined ? otherValidators(world) : [validator])
        bus.tell(name, 'resync.request', bytes);
    },
  };
};

/** Fetches the feature configuration that the last beacon refers to. Returns undefined if no valid reply arrives. */
const fetchConfig = async (
  world: NodeActorWorld,
  { leader, configId }: ConfigFetchInput,
  signal: AbortSignal,
): Promise<FeatureConfig | undefined> => {
  const { bus, config, facts, identity } = world;
  if (leader === null || configId === null || leader === identity.name) return undefined;
  try {
    const options = { timeoutMs: config.parameters.answerTimeoutMs, signal };
    const fetchedConfig = featureConfigFromJson(await askVerb(bus, leader, 'config.get', {}, options));
    const isValid = isValidConfig(world, fetchedConfig, facts.get(clockFact)?.epoch ?? 0);
    return isValid && equalBytes(fetchedConfig.configId, configId) ? fetchedConfig : undefined;
  } catch {
    // There was no reply, or it was malformed. The statechart retries.
    return undefined;
  }
};

// ── Incoming messages ──

type EpochSnapshot = { readonly context: EpochContext; hasTag(tag: 'synchronized' | 'alone'): boolean };
type SignedBeacon = { readonly message: Beacon; readonly member: Member };

/** Validates a beacon. It does not check freshness, or the feature configuration, which has no effect on the time. */
export const checkBeacon = (
  world: NodeActorWorld,
  { message, member }: SignedBeacon,
  { record }: Pick<EpochContext, 'record'>,
): Refusal | undefined => {
  const { parameters } = world.config;
  const schedule = epochTiming(world);
  const highestTerm = Math.max(record.term, world.facts.get(leaderFact)?.term ?? 0);
  const { term, epoch, timestampMs } = message;
  const termRefusal = checkClaimedTerm(world, member, term, highestTerm);
  if (termRefusal !== undefined) return termRefusal;
  if (message.deltaTMs !== parameters.epochDurationMs) return refuse('wrong_delta_t');
  if (message.epochStartMs !== epochStart(epoch, schedule)) return refuse('wrong_epoch_start');
  const epochOfTimestamp = epochAt(timestampMs, schedule);
  // A leader keeps the highest epoch it has accepted, so its epoch may be ahead of its clock by the length of a
  // holdover.
  return epoch < epochOfTimestamp || epoch > epochOfTimestamp + 1 + parameters.maxLocalEpochs
    ? refuse('implausible_epoch')
    : undefined;
};

/** Builds the fields of a beacon event. */
const beaconFields = (world: NodeActorWorld, { message, member }: SignedBeacon) => ({
  leader: member.name,
  beacon: message,
  isConfigValid: isValidConfig(world, message.featureConfig, message.epoch),
});

/**
 * Checks whether this validator has already used the time that a leader's clock shows, and if so, tells the `election`
 * actor. A device cannot take over, so it follows any leader.
 */
const isLeaderLagging = (world: NodeActorWorld, { term, epoch }: Beacon, baseMs: number): boolean => {
  const isLagging = world.identity.role === 'validator' && isTimeUsed(world, world.clock.elapsed() + baseMs);
  if (isLagging) laggingLeader.set(world, { term, epoch });
  return isLagging;
};

const epochReceivers = (world: NodeActorWorld) => {
  const { clock, config, identity } = world;
  const { parameters } = config;
  const isValidator = identity.role === 'validator';

  const onBeacon = (busMessage: BusMessage<'beacon.beacon'>, snapshot: EpochSnapshot) => {
    const verification = verifyBusMessage(world, busMessage);
    if ('refused' in verification) return verification;
    const { message, member } = verification;
    const refusal = checkBeacon(world, verification, snapshot.context);
    if (refusal !== undefined) return refusal;
    if (!isNewer(snapshot.context.record, message.term, message.beaconSeq)) return refuse('replayed');
    if (!snapshot.hasTag('synchronized')) return { type: 'beacon.unconfirmed', leader: member.name } as const;
    const lateMs = clusterNow(world) - message.timestampMs;
    if (Math.abs(lateMs) <= parameters.beaconFreshnessMs)
      return { type: 'beacon.accepted', ...beaconFields(world, verification) } as const;
    // A new leader with a different time means that one of the clocks is wrong, so request the time with a nonce.
    if (message.term > snapshot.context.record.term)
      return { type: 'beacon.unconfirmed', leader: member.name } as const;
    return refuse('not_fresh');
  };

  const onReply = (busMessage: BusMessage<'resync.reply'>, { context }: EpochSnapshot) => {
    const arrivedMs = clock.elapsed();
    const verification = verifyBusMessage(world, busMessage);
    if ('refused' in verification) return verification;
    const { pendingRequest } = context;
    if (pendingRequest === null) return refuse('unasked');
    const { nonce, receiveTimeMs, beacon } = verification.message;
    if (!equalBytes(nonce, pendingRequest.nonce)) return refuse('wrong_nonce');
    // Check the round trip explicitly: timers stop while the host is suspended, and such a reply would skew the clock.
    if (arrivedMs - pendingRequest.sentAtMs > parameters.answerTimeoutMs) return refuse('too_late');
    if (verification.member.role !== 'validator') return refuse('not_a_validator');
    const signedBeacon = verifySigner(world, beacon);
    if ('refused' in signedBeacon) return signedBeacon;
    const refusal = checkBeacon(world, signedBeacon, context);
    if (refusal !== undefined) return refusal;
    if (Math.abs(receiveTimeMs - beacon.timestampMs) > parameters.beaconTimeoutMs) return refuse('not_fresh');
    const sample = computeClockSample(pendingRequest.sentAtMs, arrivedMs, receiveTimeMs);
    if (isLeaderLagging(world, beacon, sample.baseMs)) return refuse('time_used');
    const from = verification.member.name;
    return { type: 'timeReply.received', from, ...beaconFields(world, signedBeacon), sample } as const;
  };

  const onRequest = (busMessage: BusMessage<'resync.request'>, snapshot: EpochSnapshot) => {
    if (!isValidator || !snapshot.hasTag('synchronized')) return refuse('not_synchronized');
    const receivedMs = Math.floor(clusterNow(world));
    const verification = verifyBusMessage(world, busMessage);
    if ('refused' in verification) return verification;
    const { nonce, timestampMs } = verification.message;
    const from = verification.member.name;
    const refusal = checkNonceReplay(world, { topic: 'resync', from, nonce });
    if (refusal !== undefined) return refusal;
    return { type: 'timeRequest.received', from, nonce, timestampMs, receivedMs } as const;
  };

  return {
    'beacon.beacon': onBeacon,
    'resync.reply': onReply,
    ...(isValidator ? { 'resync.request': onRequest } : {}),
  };
};

/**
 * Accepts a UDP beacon if its arrival time is consistent with the previous one, or if it agrees with a synchronised
 * clock. If a synchronised clock disagrees, the beacon is ignored until the clock loses synchronisation.
 */
const onUdpBeacon = (world: NodeActorWorld, { leader, beacon, isVerified, baseMs, spreadMs, atMs }: UdpBeaconFact) => {
  const isSynchronized = world.facts.get(clockFact)?.synchronized === true;
  const lateMs = clusterNow(world) - beacon.timestampMs;
  if (isSynchronized && Math.abs(lateMs) > world.config.parameters.beaconFreshnessMs) return undefined;
  const signedBeacon = { leader, beacon, isConfigValid: isValidConfig(world, beacon.featureConfig, beacon.epoch) };
  if (!isVerified) return { type: 'beacon.accepted', ...signedBeacon } as const;
  if (isLeaderLagging(world, beacon, baseMs)) return undefined;
  return {
    type: 'udpBeacon.verified',
    ...signedBeacon,
    sample: { baseMs, rttMs: spreadMs + roundingCorrectionMs, atMs },
  } as const;
};

/** Computes a clock sample, assuming that the leader read its clock half a round trip before its reply arrived. */
const computeClockSample = (sentAtMs: number, arrivedMs: number, receiveTimeMs: number): ClockSample => ({
  baseMs: receiveTimeMs + roundingCorrectionMs - (sentAtMs + arrivedMs) / 2,
  rttMs: arrivedMs - sentAtMs,
  atMs: arrivedMs,
});

// ── Request handlers ──

const microsecondsPerMs = 1000;
const roundToMicroseconds = (ms: number): number => Math.round(ms * microsecondsPerMs) / microsecondsPerMs;

const epochReply = (world: NodeActorWorld, snapshot: EpochSnapshot): EpochReply => {
  const { context } = snapshot;
  const { epoch, term } = context.record;
  return {
    epoch,
    epochStartMs: epochStart(epoch, epochTiming(world)),
    epochDurationMs: world.config.parameters.epochDurationMs,
    synchronized: snapshot.hasTag('synchronized'),
    toleratedEpochs: toleratedEpochs(context),
    clusterHead: context.leader,
    term,
    configVersion: context.config?.version ?? null,
    offsetMs: roundToMicroseconds(context.baseMs + world.clock.elapsed() - world.clock.now()),
    lastBeaconMs: context.beacon?.timestampMs ?? null,
    clocks: { systemMs: Math.floor(world.clock.now()), earliestMs: Math.floor(earliestTime(world)) },
  };
};

// ── Definition ──────────────────────────────────────────────────────────────

/** Recovers the cluster time and the feature configuration from this actor's previous incarnation. */
const previousClock = ({ clock, facts }: NodeActorWorld): Pick<EpochInput, 'baseMs' | 'previous'> => {
  const lastClock = facts.get(clockFact);
  if (lastClock === undefined || lastClock.head === null)
    return { baseMs: clock.now() - clock.elapsed(), previous: null };
  const holdoverStartEpoch = lastClock.epoch - (facts.get(holdoverEpochsFact) ?? 0);
  return {
    baseMs: lastClock.baseMs,
    previous: { leader: lastClock.head, holdoverStartEpoch, config: facts.get(configFact) ?? null },
  };
};

/** Chooses the validator to ask for the time in a forced resync: the last leader first, then the others in turn. */
const validatorToAsk = (world: NodeActorWorld, attempt: number): string | undefined => {
  const peers = otherValidators(world);
  const leader = world.facts.get(clockFact)?.head;
  const peersLeaderFirst = [...peers.filter((name) => name === leader), ...peers.filter((name) => name !== leader)];
  return peersLeaderFirst[(attempt - 1) % peersLeaderFirst.length];
};

/** Validators never step back. After a rebuild, they start on empty disks. */
const rebuildEvent = (world: NodeActorWorld) => {
  const snapshot = world.identity.role === 'device' ? currentSnapshot(world)?.snapshot : undefined;
  const generation = snapshot === undefined ? 0 : lastRebuildGeneration(snapshot);
  return generation > (epochRecord.of(world).rebuild ?? 0)
    ? ({ type: 'cluster.rebuilt', generation } as const)
    : undefined;
};

export const epoch = defineNodeActor({
  name: 'epoch',
  machine: epochMachine,
  input: (world) => {
    const { genesisMs, parameters } = world.config;
    const { epochDurationMs, epochTolerance, beaconIntervalMs, beaconTimeoutMs } = parameters;
    const { answerTimeoutMs, calibrationIntervalMs } = parameters;
    const intervals = { beaconIntervalMs, beaconTimeoutMs, answerTimeoutMs, calibrationIntervalMs };
    return {
      timing: { genesisMs, epochDurationMs, epochTolerance, ...intervals },
      record: epochRecord.of(world),
      ...previousClock(world),
    };
  },
  effects: epochEffects,
  receives: epochReceivers,
  hears: (world) => [
    hears(membersFact, () => rebuildEvent(world)),
    hears(udpBeaconFact, (udpBeacon) => onUdpBeacon(world, udpBeacon)),
    hears(lastSentBeaconFact, (beacon) => ({
      type: 'beacon.sent',
      leader: world.identity.name,
      beacon,
      isConfigValid: true,
    })),
    hears(leaderFact, (leader) =>
      leader?.self
        ? { type: 'leadership.won', atMs: world.clock.elapsed(), baseMs: takeLeaderClock(world) }
        : undefined,
    ),
    hears(timeRequestFact, (attempt) => {
      const leader = attempt === 0 ? undefined : validatorToAsk(world, attempt);
      return leader === undefined ? undefined : { type: 'resync.requested', leader };
    }),
  ],
  states: (state) => [
    state(clockFact, (snapshot) => {
      const { baseMs, leader, record, samples } = snapshot.context;
      const { epoch, term } = record;
      const rttMs = samples.length === 0 ? 0 : Math.min(...samples.map((sample) => sample.rttMs));
      return { baseMs, epoch, term, head: leader, synchronized: snapshot.hasTag('synchronized'), rttMs };
    }),
    state(configFact, ({ context }) => context.config),
    state(holdoverEpochsFact, ({ context }) => holdoverEpochs(context)),
    state(skewFact, ({ context }) => context.skewMs),
    state(
      receivesBeaconsFact,
      (snapshot) => snapshot.hasTag('synchronized') && snapshot.context.beaconPath !== 'relayed',
    ),
  ],
  answers: (world): AnswersOf<typeof epochMachine> => ({
    'epoch.get': (snapshot) => epochReply(world, snapshot),
    'epoch.valid': ({ context }, { payload }) => ({
      valid: toleratedEpochs(context).includes(payload.epoch),
    }),
    'config.get': ({ context }) => {
      if (context.config === null) throw new NotConfiguredError();
      return featureConfigToJson(context.config);
    },
  }),
  operable: ['operator.calibrate'],
});
