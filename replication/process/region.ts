/**
 * Starts one replica: its folder, database, file watcher and actors. A replica is called a `region` in flags and
 * identifiers, and its sync group a `share`.
 */

import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { MemoryHub } from '../../bus/memory.ts';
import { FileError } from '../../cluster/errors.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { errorText } from '../../protocol/errors.ts';
import { generateKexKey, nkeyOf } from '../../protocol/identity/identity.ts';
import type { ActorRef } from '../../runtime/core/messaging/actorRef.ts';
import { checkTree, type HealthServer, serveHealth } from '../../runtime/observability/health.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import type { SupervisorDefinition } from '../../runtime/supervisor/tree.ts';
import type { ActorSystem } from '../../runtime/system/actorSystem.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { createWorld } from '../../runtime/system/libraryWorld.ts';
import { version } from '../../runtime/version.ts';
import { createIdentity } from '../../runtime/world/identity.ts';
import type { Log, Metrics, Random, World } from '../../runtime/world/world.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { importSelectionBlock } from '../disk/legacySelection.ts';
import { NodeDisk } from '../disk/nodeDisk.ts';
import { readSelection } from '../disk/selectionFile.ts';
import { withLoopbackIfLocal } from '../host/addresses.ts';
import { isHostDirectory } from '../host/hostFile.ts';
import type { HostState } from '../messages/hosting.ts';
import { defineReplicaSupervisor } from '../replica/actors.ts';
import { type ConflictStrategy, createReplicaContext, type ReplicaContext, strategyName } from '../replica/context.ts';
import { confirmDeletions } from '../replica/massDeletion.ts';
import { mirrorLocks } from '../replica/openDocuments.ts';
import { openReplica } from '../replica/replica.ts';
import { publishStopped } from '../replica/stateExchange.ts';
import { replicationLagSeconds } from '../replica/status.ts';
import type { Coordinator } from '../server/coordinator.ts';
import { serveControlApi } from './controlApi.ts';
import {
  databasePathIn,
  ensureReplicaConfig,
  openExclusive,
  type ReplicaConfig,
  type ReplicaSettings,
  saveAddresses,
} from './regionFile.ts';
import { watchFolder } from './watcher.ts';

interface ReplicaOptions
  extends ReplicaSettings,
    Pick<
      ReplicaContext,
      | 'allowsManyDeletions'
      | 'inactiveAfterMs'
      | 'collectIntervalMs'
      | 'isOnce'
      | 'onProgress'
      | 'onRound'
      | 'onFailure'
      | 'onDataLost'
    > {
  readonly folder: string;
  readonly strategy: ConflictStrategy;
  /** The port for the health and metrics endpoints. */
  readonly healthPort?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly log?: Log;
  readonly metrics?: Metrics;
  /** Creates the inspector for the replica's statecharts. */
  readonly inspect?: (context: ReplicaContext) => World['inspect'];
  readonly coordinator: (replicaConfig: ReplicaConfig) => Coordinator | Promise<Coordinator>;
  /** Starts the actors in an existing supervision tree. By default they run in their own actor system. */
  readonly supervise?: (tree: SupervisorDefinition, world: World) => ReplicaActorSystem;
}

/** The part of an actor system that a replica uses. */
export interface ReplicaActorSystem extends Pick<ActorSystem, 'stop' | 'tree'> {
  actor(name: string): ActorRef;
}

export interface RunningReplica {
  readonly region: string;
  readonly share: string;
  readonly isEncrypted: boolean;
  readonly context: ReplicaContext;
  readonly system: ReplicaActorSystem;
  /** The URL of the health and metrics endpoints. */
  readonly healthUrl: string | undefined;
  stop(): Promise<void>;
}

/** @throws UsageError, FileError, StoreError, the errors of the coordinator */
export const startReplica = async (options: ReplicaOptions): Promise<RunningReplica> => {
  const folder = resolve(options.folder);
  checkFolder(folder);
  const { clock, random } = options;
  const replicaConfig = ensureReplicaConfig(folder, options, random);
  const { key, region, share } = replicaConfig;
  const tables = new NodeTables(databasePathIn(folder), clock, options.log);
  const replica = openExclusive(folder, () => openReplica(region, tables.open, clock));
  tryImportSelection(folder, options.log);
  const onGroupRefused = (path: string): void => options.log?.warn('group_not_kept', { path });
  const disk = new NodeDisk(folder, { clock, history: replica.history, onGroupRefused });
  const coordinator = await options.coordinator(replicaConfig);
  const saveHostAddresses = ({ addresses }: HostState): void => saveAddresses(folder, withLoopbackIfLocal(addresses));
  const context: ReplicaContext = createReplicaContext({
    ...options,
    onHost: saveHostAddresses,
    replica,
    disk,
    coordinator,
    share,
  });
  const bus = new MemoryHub({ clock }).connect({ cluster: share, node: region, role: 'validator', clock, random });
  const { log, metrics } = options;
  const world = {
    ...createWorld({
      name: region,
      cluster: share,
      clock,
      random,
      bus,
      store: createMemoryStore(),
      ...(log === undefined ? {} : { log }),
      ...(metrics === undefined ? {} : { metrics }),
      identity: createReplicaIdentity(region, share, fromHex(key), random),
    }),
    inspect: options.inspect?.(context),
  };
  const watchDisk = watchFolder(disk, (error) => world.log.warn('watch_failed', { error: errorText(error) }));
  const tree = defineReplicaSupervisor(context, watchDisk);
  const system: ReplicaActorSystem = options.supervise?.(tree, world) ?? (await createSystem({ tree, world }));
  context.allowDeletions = (id) => {
    confirmDeletions({ ...context, disk }, id);
    system.actor('folder').send({ type: 'operator.rescan' });
  };
  const stopController = new AbortController();
  const triggerSync = (): void => {
    system.actor('folder').send({ type: 'disk.changed' });
    system.actor('replication').send({ type: 'changes.queued' });
  };
  const controlApi = serveControlApi(folder, context, { clock, onChanged: triggerSync, signal: stopController.signal });
  await controlApi.catch((error) => world.log.warn('questions_unanswered', { error: errorText(error) }));
  const health = await startHealthServer(options, context, system);
  const stop = async (): Promise<void> => {
    stopController.abort();
    await health?.close();
    const isOnline = !context.failures.has('link_failed') && context.lastPublished.urgentJson !== '';
    await system.stop();
    if (isOnline) await announceStop(world, context);
    await mirrorLocks({ disk, replica }, []);
    await coordinator.close();
    tables.close();
  };
  return {
    region,
    share,
    isEncrypted: replicaConfig.shareKey !== undefined,
    context,
    system,
    healthUrl: health?.url,
    stop,
  };
};

/**
 * A full disk prevents the start only if there is no selection file. The block then still applies as ignore rules, but a
 * `!` rule could reach beyond it.
 */
const tryImportSelection = (folder: string, log: Log | undefined): void => {
  try {
    importSelectionBlock(folder);
  } catch (error) {
    if (readSelection(folder) === undefined) throw error;
    log?.warn('selection_not_saved', { error: errorText(error) });
  }
};

/** Timeout for publishing the stopped state, so that an unresponsive server does not delay the exit. */
const announceStopTimeoutMs = 1_000;

/** Publishes the stopped state. If this fails, other replicas detect the stop by timeout. */
const announceStop = async (
  world: Pick<World, 'clock' | 'identity' | 'log'>,
  context: ReplicaContext,
): Promise<void> => {
  try {
    await deadline(world.clock, announceStopTimeoutMs, () => publishStopped(world, context));
  } catch (error) {
    world.log.info('stop_not_published', { error: errorText(error) });
  }
};

/** @throws FileError */
export const checkFolder = (folder: string): void => {
  const stats = statSync(folder, { throwIfNoEntry: false });
  if (stats === undefined) throw new FileError(folder, '', 'expected a folder, but the path does not exist');
  if (!stats.isDirectory()) throw new FileError(folder, '', 'expected a folder, found a file');
  if (isHostDirectory(folder))
    throw new FileError(folder, '', 'contains the keys of a folder server: choose another folder for the files');
};

const createReplicaIdentity = (name: string, cluster: string, seed: Uint8Array, random: Random) =>
  createIdentity({
    name,
    cluster,
    memberSeed: nkeyOf(seed).seed,
    kexSecret: generateKexKey((length) => random.bytes(length)).secret,
  });

/** Registers the metrics and starts the health server. Gauges that change while idle are computed on read. */
const startHealthServer = async (
  { clock, healthPort: port, metrics = createMetrics() }: ReplicaOptions,
  context: ReplicaContext,
  system: ReplicaActorSystem,
): Promise<HealthServer | undefined> => {
  const { replica, share } = context;
  const { region } = replica;
  // Initialise the counters to 0, so that Prometheus sees the first increment.
  for (const strategy of ['lww', 'fork', strategyName(context.strategy)])
    metrics.counter('conflicts_total', { region, strategy });
  metrics.counter('sync_failures_total', { region });
  metrics.beforeRead(() => {
    metrics.gauge('sync_queue_size', replica.records.queue.size, { region });
    metrics.gauge('sync_lag_seconds', replicationLagSeconds(context, clock.now()), { region });
  });
  if (port === undefined) return undefined;
  const checks = () => [checkTree(system.tree())];
  return serveHealth({ port, clock, metrics, checks, about: { cluster: share, node: region, version } });
};
