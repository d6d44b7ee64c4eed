/**
 * The node-local published values (facts) that a node's actors share without using the bus, and helpers that derive the
 * cluster time and the accepted epochs from them.
 *
 * A fact that would be wrong without its publisher is reset (`orphaned`) when that actor exits. Without the `election`
 * actor there is no leader, and without the `epoch` actor the node is not synchronised.
 */

import { IsochronError } from '../protocol/errors.ts';
import type { Members } from '../protocol/membership/types.ts';
import type { Beacon, FeatureConfig } from '../protocol/messages.ts';
import { keyRetentionEpochs } from '../protocol/parameters.ts';
import type { MeasuredWindow } from '../protocol/radio/history.ts';
import { epochStart, epochsAround } from '../protocol/time/epochs.ts';
import { fact } from '../runtime/core/messaging/facts.ts';
import type { NodeActorWorld } from './world.ts';

/** The verified members, or null while there is no valid membership. */
export const membersFact = fact<Members | null>('membership.members');

/** Whether another machine has taken over this node's name. */
export const isNodeReplacedFact = fact<boolean>('membership.replaced');

/** The names of the other members that this node can currently reach. A device lists only validators. */
interface PresenceFact {
  readonly connected: readonly string[];
}
export const presenceFact = fact<PresenceFact>('presence.connected', {
  same: (a, b) =>
    a.connected.length === b.connected.length && a.connected.every((name, index) => name === b.connected[index]),
});

/** The cluster leader. `self` is true if it is this node. The fact is null while there is no leader. */
export interface LeaderFact {
  readonly name: string;
  readonly term: number;
  readonly self: boolean;
}
export const leaderFact = fact<LeaderFact | null>('election.head', { orphaned: () => null });

/** This node's cluster clock: cluster time = monotonic clock + `baseMs`. */
export interface ClockFact {
  readonly baseMs: number;
  /** The highest epoch that has begun or was accepted. */
  readonly epoch: number;
  readonly synchronized: boolean;
  /** The election term of the last accepted beacon, which is the leader's signed broadcast of the time. */
  readonly term: number;
  /** The name of the leader that sent that beacon, or null before the first one. */
  readonly head: string | null;
  /** The shortest recent round trip to the leader, or 0 before the first measurement. */
  readonly rttMs: number;
}
export const clockFact = fact<ClockFact>('epoch.clock', {
  // While the `epoch` actor is down, nothing verifies the clock, so it keeps running but counts as unsynchronised.
  orphaned: (lastClock) => ({ ...lastClock, synchronized: false }),
});

/** Whether beacons arrive from the leader itself. It is false in holdover, and while another validator relays them. */
export const receivesBeaconsFact = fact<boolean>('epoch.receivesBeacons');

/** Whether the actors that do a leader's work are running. */
export const isBeaconActorUpFact = fact<boolean>('beacon.isUp', { orphaned: () => false });
export const isKeyActorUpFact = fact<boolean>('keyRotation.isUp', { orphaned: () => false });

/** Number of epochs spent in holdover (running on the node's own clock), or null if the node is not in holdover. */
export const holdoverEpochsFact = fact<number | null>('epoch.alone');

/** How far this node's clock was ahead of the leader's at the last measurement, in ms. Null before the first one. */
export const skewFact = fact<number | null>('epoch.skew', { orphaned: () => null });

/** Whether holdover has lasted longer than `maxLocalEpochs`. Every actor must delete its keys while this is true. */
export const isResyncForcedFact = fact<boolean>('resync.isForced');

/** Sequence number of the current time request during a forced resync, or 0 at other times. */
export const timeRequestFact = fact<number>('resync.question');

/** The current feature configuration (the leader's radio measurement settings), or null before the first is known. */
export const configFact = fact<FeatureConfig | null>('epoch.config');

/** The last beacon that this node broadcast as leader. It survives a restart of the actor. */
export const lastSentBeaconFact = fact<Beacon>('beacon.own');

/** The last beacon received over UDP, and the cluster time estimated from the last few. */
export interface UdpBeaconFact {
  /** The name of the leader that sent the beacon. */
  readonly leader: string;
  readonly beacon: Beacon;
  /** Arrival time on the monotonic clock. */
  readonly atMs: number;
  /** Whether the beacon's arrival time is consistent with that of the previous beacon, which rules out a replay. */
  readonly isVerified: boolean;
  /** Cluster time − monotonic time. */
  readonly baseMs: number;
  /** Difference between the longest and the shortest delay of the recent beacons. */
  readonly spreadMs: number;
}
export const udpBeaconFact = fact<UdpBeaconFact>('air.beacon');

/**
 * The latest radio channel measurement for each peer, keyed by the peer's MAC in hex. The `sampler` actor updates it
 * after every measurement window. Each measurement is used for key derivation at most once.
 */
export const channelMeasurementsFact = fact<Readonly<Record<string, MeasuredWindow>>>('sampler.features', {
  orphaned: () => ({}),
});

/** Identifies the newest keys that this node has derived. The fact is null while it has none. */
interface CurrentKeysFact {
  readonly epoch: number;
  /** The validator with which a device shares the keys, or null on a validator. */
  readonly home: string | null;
  /** `sampler` if the keys include a radio measurement, otherwise `test`. It can change within an epoch. */
  readonly channel: 'test' | 'sampler';
}
export const currentKeysFact = fact<CurrentKeysFact | null>('keyRotation.current');

/**
 * Whether this validator may have missed a revocation and must reject all tokens. It is true while `gossip` is down.
 */
export const revocationsStaleFact = fact<boolean>('gossip.stale', { orphaned: () => true });

/** Whether this node delivers shares, directly or through another validator. It is false while the node is drained. */
export const isDeliveringSharesFact = fact<boolean>('deliveries.giving', { orphaned: () => false });

// ── Derived values ──

/** Returns the cluster time in Unix ms, falling back to the local wall clock until the clock fact is published. */
export const clusterNow = ({ clock, facts }: Pick<NodeActorWorld, 'clock' | 'facts'>): number => {
  const baseMs = facts.get(clockFact)?.baseMs;
  return baseMs === undefined ? clock.now() : clock.elapsed() + baseMs;
};

/** This validator does not know the epoch yet, so it cannot validate anything that is bound to an epoch. */
export class NotSynchronizedError extends IsochronError {
  constructor() {
    super(
      'NOT_SYNCHRONIZED',
      503,
      'this validator does not know the epoch yet; ask another one, or try again in a moment',
    );
  }
}

/** A request refers to an epoch that is not currently accepted. */
class EpochNotToleratedError extends IsochronError {
  constructor(epoch: number, toleratedEpochs: readonly number[]) {
    super(
      'EPOCH_NOT_TOLERATED',
      409,
      `epoch ${epoch} is not currently accepted; accepted epochs: ${toleratedEpochs.join(', ')}`,
      {
        details: { epoch, tolerated: toleratedEpochs.map(String) },
      },
    );
  }
}

/** Returns the genesis time and the epoch duration, which together determine when each epoch starts. */
export const epochTiming = ({ config }: Pick<NodeActorWorld, 'config'>) => ({
  genesisMs: config.genesisMs,
  epochDurationMs: config.parameters.epochDurationMs,
});

/**
 * Returns the validity period of an epoch's keys in cluster time (Unix ms). It lasts as long as the epoch is accepted.
 */
export const keyValidityPeriod = (world: Pick<NodeActorWorld, 'config'>, epoch: number) => {
  const epochSchedule = epochTiming(world);
  const validFromMs = epochStart(epoch, epochSchedule);
  return {
    validFromMs,
    validUntilMs: epochStart(epoch + 1 + keyRetentionEpochs(world.config.parameters), epochSchedule),
  };
};

/** Returns the current epoch, or undefined while it is unknown. */
export const currentEpoch = ({ facts }: Pick<NodeActorWorld, 'facts'>): number | undefined => {
  const clock = facts.get(clockFact);
  return clock === undefined || clock.head === null ? undefined : clock.epoch;
};

/** @throws NotSynchronizedError */
export const requireCurrentEpoch = (world: Pick<NodeActorWorld, 'facts'>): number => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) throw new NotSynchronizedError();
  return epoch;
};

/** Returns the epochs whose keys and tokens are currently accepted. It is empty before the first synchronisation. */
export const acceptedEpochs = (world: Pick<NodeActorWorld, 'facts' | 'config'>): readonly number[] => {
  const epoch = currentEpoch(world);
  return epoch === undefined ? [] : epochsAround(epoch, world.config.parameters.epochTolerance);
};

/** @throws NotSynchronizedError, EpochNotToleratedError */
export const assertEpochTolerated = (world: Pick<NodeActorWorld, 'facts' | 'config'>, epoch: number): void => {
  const toleratedEpochs = acceptedEpochs(world);
  if (toleratedEpochs.length === 0) throw new NotSynchronizedError();
  if (!toleratedEpochs.includes(epoch)) throw new EpochNotToleratedError(epoch, toleratedEpochs);
};
