/**
 * Opens the storage for one definition's keyed actors: shared storage if the application is connected to NATS
 * (a broker), and otherwise the process's local store.
 */
import type { ActorStorage } from '../../../storage/actorStorage.ts';
import { type Broker, isBrokerFailure } from '../../../storage/broker.ts';
import { createLocalActorStorage } from '../../../storage/embedded/actorStorage.ts';
import { retry } from '../../../storage/retry.ts';
import type { RuntimeWorld } from '../../core/runtimeWorld.ts';
import { hasBroker } from '../../world/world.ts';
import { carryOverMsOf } from '../activation/history.ts';
import { eventTimeoutMs } from '../activation/retryBudget.ts';
import { type StorageMonitor, withBroker } from '../openStorage.ts';
import { legacyServiceSignature } from './compat.ts';
import { migrateLegacyTokens } from './legacyTokens.ts';
import type { KeyedSettings } from './options.ts';

/** The supervised child that opens the storage. */
interface StorageClient<T> {
  readonly id: string;
  readonly world: RuntimeWorld;
  readonly monitor: StorageMonitor;
  /** Whether the child is still starting. Timeouts are retried only while this returns true. */
  readonly isWanted: () => boolean;
  /** Starts using the storage. On a broker, it is called again after a timeout. */
  readonly join: (storage: ActorStorage, storageId: string) => Promise<T>;
}

/** A segment must outlast the later steps that build on it. */
const retentionMsOf = ({ historyMs }: KeyedSettings) => historyMs && historyMs + carryOverMsOf(historyMs);

export const openKeyedStorage = <T>(settings: KeyedSettings, client: StorageClient<T>): Promise<T> => {
  const { id, world, monitor, join } = client;
  if (hasBroker(world))
    return withBroker(world, (broker) => openSharedStorage(broker, settings, client), client.isWanted);
  const { store, clock, random, log } = world;
  const { definition, runsHere } = settings;
  if (!runsHere) log.warn('runs_here_ignored', { unit: id });
  migrateLegacyTokens(store, definition.name);
  const historyMs = retentionMsOf(settings);
  const options = { store, clock, random, name: definition.name, historyMs, reporter: monitor };
  return join(createLocalActorStorage(options), `local:${id}`);
};

const openSharedStorage = async <T>(broker: Broker, settings: KeyedSettings, client: StorageClient<T>): Promise<T> => {
  const { world, monitor, isWanted, join } = client;
  const { clock, random, bus } = world;
  const historyMs = retentionMsOf(settings);
  const { checkIsRestored, createSharedActorStorage } = await import('../../../storage/distributed/actorStorage.ts');
  const retryOnTimeout = <R>(open: () => Promise<R>): Promise<R> =>
    retry(open, {
      clock,
      withinMs: eventTimeoutMs,
      isWanted,
      isTransient: (error) => isBrokerFailure(error, 'timeout'),
    });
  const address = { cluster: bus.cluster, name: await retryOnTimeout(() => resolveName(broker, settings, world)) };
  const restoreGeneration = await retryOnTimeout(() => checkIsRestored(broker, address));
  const beforeOpen = world.jetStream?.beforeOpen;
  if (beforeOpen !== undefined)
    await retryOnTimeout(() => beforeOpen(broker, address, { kind: 'keyed', shards: settings.shards }));
  const history = historyMs === undefined ? undefined : { maxAgeMs: historyMs, updates: true };
  const options = { broker, address, clock, random, history, shards: settings.shards, observer: monitor };
  const storage = await retryOnTimeout(() => createSharedActorStorage({ ...options, restoreGeneration }));
  return retryOnTimeout(() => join(storage, `shared:${address.name}`));
};

/** Returns the definition's name, qualified with the namespace of its service. */
const resolveName = async (broker: Broker, { definition }: KeyedSettings, world: RuntimeWorld): Promise<string> => {
  const { service, bus, clock } = world;
  const { name, machine } = definition;
  if (service === undefined) return name;
  const { resolveStoredName } = await import('../../../storage/distributed/namespaces.ts');
  const words = legacyServiceSignature(machine);
  return resolveStoredName(
    { broker, clock, cluster: bus.cluster },
    service,
    { kind: 'keyed', name, words },
    world.store,
  );
};
