/**
 * The stored epoch record, and the time that it lets a node rely on before it is synchronised.
 *
 * Stored format: the entry `epoch.record` is `{ epoch, term, seq, timeMs, wallMs }`, where the last two fields are the
 * cluster time and the system clock at the moment of the write. Records up to release 0.6 lack them. A device
 * that has followed a rebuild adds `rebuild`.
 */
import type { EpochRecord } from '../../machines/epoch.ts';
import type { KnownTime } from '../../protocol/validity.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Store } from '../../storage/store.ts';
import { clockFact, clusterNow, currentEpoch } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

const recordKey = 'epoch.record';

/** The cluster time and the system clock at one moment. */
export interface TimeReading {
  readonly timeMs: number;
  readonly wallMs: number;
}

export type TimeWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'memory' | 'store'>;

const readRecord = (store: Store) => store.get(recordKey) as Partial<EpochRecord & TimeReading> | undefined;

/** The record that the previous process left, and the clocks at the moment when this process read it. */
export const recordAtStart = memo('epoch.atStart', ({ clock, store }: Pick<NodeActorWorld, 'clock' | 'store'>) => ({
  stored: readRecord(store),
  wallMs: clock.now(),
  elapsedMs: clock.elapsed(),
}));

/**
 * The current epoch record. It is also held in memory, so that an actor that restarts while the disk is full does not
 * resume from an outdated stored record.
 */
export const epochRecord = memo('epoch.record', (world: TimeWorld): EpochRecord => {
  const { epoch = 0, term = 0, seq = 0, rebuild } = recordAtStart.of(world).stored ?? {};
  return { epoch, term, seq, ...(rebuild !== undefined && { rebuild }) };
});

/** Returns the time that a node knows from its store alone. The system clock may be wrong in either direction. */
export const readStoredTime = (store: Store, genesisMs: number): KnownTime => ({
  atMs: readRecord(store)?.timeMs ?? genesisMs,
  isSynchronized: false,
});

const recordedTime = memo('epoch.recordedTime', ({ config, store }: Pick<TimeWorld, 'config' | 'store'>) =>
  readStoredTime(store, config.genesisMs),
);

export const storeEpochRecord = (world: NodeActorWorld, record: EpochRecord, timeMs: number): void => {
  epochRecord.set(world, record);
  recordedTime.set(world, { atMs: timeMs, isSynchronized: false });
  tryStore(world, () => world.store.put(recordKey, { ...record, timeMs, wallMs: Math.floor(world.clock.now()) }));
};

/** Whether this node has known the cluster time since its process started. It then knows the time even in holdover. */
export const isClockRunning = (world: Pick<NodeActorWorld, 'facts'>): boolean => currentEpoch(world) !== undefined;

/** Returns the latest cluster time that this node has stored or verified, against which it checks validity periods. */
export const knownTime = (world: TimeWorld): KnownTime =>
  isClockRunning(world)
    ? { atMs: clusterNow(world), isSynchronized: world.facts.get(clockFact)?.synchronized === true }
    : recordedTime.of(world);
