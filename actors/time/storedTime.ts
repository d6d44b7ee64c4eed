/**
 * The time at which a node may resume after a restart. Cluster time is never reused, because tokens, keys and
 * revocations expire by it.
 *
 * Each epoch record holds the cluster time and the system clock at the moment of its write. If the system clock has run
 * on since then, it measures the downtime. Otherwise the downtime is unknown, and the node assumes that it was long
 * enough for every token and key to expire.
 */
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { epochAt, epochStart } from '../../protocol/time/epochs.ts';
import { clockFact, clusterNow, epochTiming } from '../facts.ts';
import { snapshotAtStart } from '../membership/currentSnapshot.ts';
import type { NodeActorWorld } from '../world.ts';
import { isClockRunning, recordAtStart, type TimeReading, type TimeWorld } from './epochRecord.ts';

/** A system clock that is this far behind the cluster time has never been set, so it restarts at every boot. */
const unsetClockLagMs = 86_400_000;
const nsPerMs = 1_000_000n;

/** Returns the earliest cluster time that is safe after a restart, given the last write and the system clock now. */
const resumeTime = (world: Pick<NodeActorWorld, 'config'>, lastWrite: TimeReading, wallMs: number): number => {
  const { parameters } = world.config;
  const schedule = epochTiming(world);
  // A record is written at the start of every epoch, so the node stopped before the end of this one.
  const epochEndMs = epochStart(epochAt(lastWrite.timeMs, schedule) + 1, schedule);
  const allExpiredMs =
    epochEndMs + Math.max(parameters.matTtlMs, keyRetentionEpochs(parameters) * parameters.epochDurationMs);
  const hasClockRunOn = wallMs >= lastWrite.wallMs && wallMs > lastWrite.timeMs - unsetClockLagMs;
  if (!hasClockRunOn) return allExpiredMs;
  // A record is also written with every beacon, so the node may have used this much time after its last write.
  const downtimeMs = Math.max(wallMs - lastWrite.wallMs, parameters.beaconIntervalMs);
  return Math.min(allExpiredMs, lastWrite.timeMs + downtimeMs);
};

/**
 * Without a record, the only evidence of the time is the date of the membership that was installed with the node. A
 * membership that it has received since is no evidence, because an unsynchronised node accepts any date.
 */
const timeWithoutRecord = (world: TimeWorld, wallMs: number): number => {
  const { genesisMs } = world.config;
  const issuedAtMs = Math.max(genesisMs, Number((snapshotAtStart.of(world)?.issuedAtNs ?? 0n) / nsPerMs));
  return wallMs < genesisMs ? issuedAtMs : Math.min(wallMs, issuedAtMs);
};

/** Returns the earliest cluster time with which this node could lead now. */
export const earliestTime = (world: TimeWorld): number => {
  if (isClockRunning(world)) return clusterNow(world);
  const { stored, wallMs, elapsedMs } = recordAtStart.of(world);
  const uptimeMs = world.clock.elapsed() - elapsedMs;
  if (stored?.epoch === undefined) return timeWithoutRecord(world, wallMs) + uptimeMs;
  const { timeMs = epochStart(stored.epoch, epochTiming(world)), wallMs: storedWallMs = timeMs } = stored;
  return resumeTime(world, { timeMs, wallMs: storedWallMs }, wallMs) + uptimeMs;
};

/**
 * Checks whether a cluster time lies before the time that this node has already used. A record of release 0.6 or
 * earlier is no evidence, because those releases stored whatever a wrong system clock showed.
 */
export const isTimeUsed = (world: TimeWorld, timeMs: number): boolean => {
  const { stored, elapsedMs } = recordAtStart.of(world);
  const storedBaseMs = stored?.timeMs === undefined ? undefined : stored.timeMs - elapsedMs;
  const baseMs = isClockRunning(world) ? world.facts.get(clockFact)?.baseMs : storedBaseMs;
  return baseMs !== undefined && timeMs < world.clock.elapsed() + baseMs - world.config.parameters.beaconFreshnessMs;
};
