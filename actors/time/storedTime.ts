/**
 * The stored epoch record, and the time at which a node may resume after a restart. Cluster time is never reused,
 * because tokens, keys and revocations expire by it.
 *
 * Each record holds the cluster time and the system clock at the moment of its write. If the system clock has run on
 * since then, it measures the downtime. Otherwise the downtime is unknown, and the node assumes that it was long enough
 * for every token and key to expire.
 *
 * Stored format: the entry `epoch.record` is `{ epoch, term, seq, timeMs, wallMs }`. Releases up to 0.6 neither write
 * nor read the last two fields.
 */
import type { EpochRecord } from '../../machines/epoch.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { epochAt, epochStart } from '../../protocol/time/epochs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clockFact, clusterNow, currentEpoch, epochTiming } from '../facts.ts';
import { currentSnapshot } from '../membership/currentSnapshot.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const recordKey = 'epoch.record';

/** A system clock that is this far behind the cluster time has never been set, so it restarts at every boot. */
const unsetClockLagMs = 86_400_000;
const nsPerMs = 1_000_000n;

/** The cluster time and the system clock at one moment. */
interface TimeReading {
  readonly timeMs: number;
  readonly wallMs: number;
}

type TimeWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'memory' | 'store'>;

/** The record that the previous process left, and the clocks at the moment when this process read it. */
const recordAtStart = memo('epoch.atStart', ({ clock, store }: Pick<NodeActorWorld, 'clock' | 'store'>) => ({
  stored: store.get(recordKey) as Partial<EpochRecord & TimeReading> | undefined,
  wallMs: clock.now(),
  elapsedMs: clock.elapsed(),
}));

/**
 * The current epoch record. It is also held in memory, so that an actor that restarts while the disk is full does not
 * resume from an outdated stored record.
 */
export const epochRecord = memo('epoch.record', (world: TimeWorld): EpochRecord => {
  const { epoch = 0, term = 0, seq = 0 } = recordAtStart.of(world).stored ?? {};
  return { epoch, term, seq };
});

export const storeEpochRecord = (world: NodeActorWorld, record: EpochRecord, timeMs: number): void => {
  epochRecord.set(world, record);
  tryStore(world, () => world.store.put(recordKey, { ...record, timeMs, wallMs: Math.floor(world.clock.now()) }));
};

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

/** Without a record, the only evidence of the time is the date of the signed membership. */
const timeWithoutRecord = (world: TimeWorld, wallMs: number): number => {
  const { genesisMs } = world.config;
  const issuedAtMs = Math.max(genesisMs, Number((currentSnapshot(world)?.snapshot.issuedAtNs ?? 0n) / nsPerMs));
  return wallMs < genesisMs ? issuedAtMs : Math.min(wallMs, issuedAtMs);
};

/** Whether this node has known the cluster time since its process started. It then knows the time even in holdover. */
export const isClockRunning = (world: Pick<NodeActorWorld, 'facts'>): boolean => currentEpoch(world) !== undefined;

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
