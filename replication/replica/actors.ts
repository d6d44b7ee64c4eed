/**
 * The actors of one replica (a synced folder). `folder` detects local changes, `replication` syncs with the server, and
 * `conflictResolver` resolves conflicts. This file implements the effects of their statecharts. All three actors share
 * one `ReplicaContext`.
 */

import { conflictResolverMachine } from '../../machines/conflictResolver.ts';
import { errorText } from '../../protocol/errors.ts';
import { type ActorWorld, defineActor } from '../../runtime/core/definition/define.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { actor } from '../../runtime/supervisor/tree.ts';
import { StoreError } from '../../storage/errors.ts';
import { delay } from '../../timing/waiting.ts';
import { pieceBytes } from '../messages/content.ts';
import { ReplicationError } from '../messages/errors.ts';
import { folderMachine } from '../statecharts/folder.ts';
import { replicationMachine } from '../statecharts/replication.ts';
import { conflictResolverInput, createConflictEffects } from './conflicts.ts';
import { type FolderContext, hasDisk, type ReplicaContext } from './context.ts';
import { DeletionBatch } from './deletionBatch.ts';
import { isDiskFull } from './disk.ts';
import { evictionCandidates, evictVersions } from './history/retention.ts';
import { mirrorRemoteLocks } from './openDocuments.ts';
import { scanAll, scanChanged } from './scanning.ts';
import { exchangeState, publishOutage } from './stateExchange.ts';
import { isReadOnlyReplica, lockoutKey } from './status.ts';
import { withServerSpace } from './transfer/eviction.ts';
import { collectGarbage } from './transfer/garbageCollection.ts';
import { createPeerSource } from './transfer/peerTransfer.ts';
import { fetchMessages, joinShare, mergeFetchedChanges } from './transfer/receiving.ts';
import { republish } from './transfer/republishing.ts';
import { pushQueued, uploadMissing } from './transfer/sending.ts';
import { serveMissingBlobs } from './transfer/serving.ts';
import { handleAnnouncement, prefetch } from './transfer/streamingDownload.ts';
import { processPendingUploads } from './transfer/uploading.ts';
import { applyPendingWrites } from './writing.ts';
import { Yielder } from './yielder.ts';

const retryMinMs = 250;
const retryMaxMs = 30_000;
const pollIntervalMs = 30_000;
const rescanMinMsDefault = 5_000;
const rescanMaxMs = 600_000;
const debounceMs = 50;
/** Maximum duration of a transfer step. A longer transfer continues in the next round, so that other steps can run. */
const timeSliceMs = 2_000;
/** Retry delay for a file that could not be written. */
const writeRetryMs = 5_000;

/** Watches the folder and calls `onChange` with each path that may have changed. */
export type WatchDisk = (onChange: (path: string) => void, signal: AbortSignal) => void;

/** How often an outage is published again, so that the replica does not seem to be offline. */
const outageIntervalMs = 30_000;

/** Whether a failed sync round has its cause on this machine. Other replicas notice a lost connection themselves. */
const isLocalFailure = (error: unknown): boolean =>
  error instanceof StoreError ||
  isDiskFull(error) ||
  (error instanceof ReplicationError && ['FOLDER_AWAY', 'CLOCK_AHEAD'].includes(error.code));

/** Returns an action that counts and logs a failed step, and records it under `failureKey` for the replica's status. */
const createFailureReporter = (
  world: ActorWorld,
  context: ReplicaContext,
  failureKey: 'link_failed' | 'conflict_undecided' | 'folder_away',
) => {
  let publishedAtMs = Number.NEGATIVE_INFINITY;
  const reportOutage = (error: unknown): void => {
    const isNew = !context.outages.has(failureKey);
    context.outages.set(failureKey, errorText(error));
    if (!isNew && world.clock.elapsed() < publishedAtMs + outageIntervalMs) return;
    publishedAtMs = world.clock.elapsed();
    publishOutage(world, context).catch((cause) => world.log.info('outage_not_published', { error: errorText(cause) }));
  };
  return ({ error }: { readonly error: unknown }): void => {
    const { log, metrics } = world;
    metrics.count('sync_failures_total', { region: context.replica.region });
    context.failures.set(failureKey, errorText(error));
    log.warn(failureKey, { error: errorText(error), code: (error as { readonly code?: string }).code });
    if (failureKey === 'folder_away' || (failureKey === 'link_failed' && isLocalFailure(error))) reportOutage(error);
    context.onFailure?.(error);
    if (isDiskFull(error) && hasDisk(context)) void freeDiskSpace(world, context);
  };
};

/** Evicts old versions after a step has failed on a full disk, so that its retry can write to the database. */
const freeDiskSpace = async ({ clock, log }: ActorWorld, context: FolderContext): Promise<void> => {
  try {
    evictVersions(
      context,
      await evictionCandidates(context, new Yielder(clock, new AbortController().signal)),
      pieceBytes,
    );
  } catch (error) {
    log.warn('no_room_made', { error: errorText(error) });
  }
};

/** Joins the sync group, and remembers whether it rejects this replica. */
const connect = async (world: ActorWorld, context: ReplicaContext, signal: AbortSignal): Promise<void> => {
  const { records, tables } = context.replica;
  try {
    await withServerSpace(world, context, signal, async () => {
      await joinShare(world, context);
      if (context.link.serverFullError !== undefined) throw context.link.serverFullError;
    }).catch((error: unknown) => {
      // A replica can still read from a server that stays full.
      if (error !== context.link.serverFullError) throw error;
    });
  } catch (error) {
    if (error instanceof ReplicationError && ['KEY_DIFFERS', 'LOGIN_OVER'].includes(error.code))
      await tables.write(() => records.setMetadata(lockoutKey, error.message));
    throw error;
  }
  if (records.metadata(lockoutKey) !== undefined) await tables.write(() => records.removeMetadata(lockoutKey));
};

/** Sends local changes and the replica's state. Returns true if another round is needed immediately. */
const push = async (world: ActorWorld, context: ReplicaContext, signal: AbortSignal): Promise<boolean> => {
  const hasMoreWork = await (isReadOnlyReplica(context) ? pushAsReader : pushAsWriter)(world, context, signal);
  if (hasMoreWork || !hasDisk(context)) return hasMoreWork;
  const isUploading = await processPendingUploads(world, context, timeSliceMs, signal);
  await exchangeState(world, context);
  return isUploading;
};

/** A read-only replica sends no changes. It only publishes its state and serves content that the server lacks. */
const pushAsReader = async (world: ActorWorld, context: ReplicaContext, signal: AbortSignal): Promise<boolean> => {
  await exchangeState(world, context);
  return hasDisk(context) && serveMissingBlobs(world, context, timeSliceMs, signal);
};

const pushAsWriter = async (world: ActorWorld, context: ReplicaContext, signal: AbortSignal): Promise<boolean> => {
  const { hasMoreWork } = await pushQueued(world, context, timeSliceMs, signal);
  await exchangeState(world, context);
  if (hasDisk(context)) await mirrorRemoteLocks(world, context);
  const hasMoreUploads = await uploadMissing(world, context, timeSliceMs, signal);
  await republish(world, context, signal);
  await collectGarbage(world, context, signal);
  return hasMoreWork || hasMoreUploads;
};

const defineReplicationActor = (context: ReplicaContext) =>
  defineActor({
    name: 'replication',
    machine: replicationMachine,
    input: () => ({
      retryMinMs,
      retryMaxMs,
      pollIntervalMs,
      isScanned: context.isScanned || !hasDisk(context),
    }),
    effects: (world) => ({
      watchConnection: (_input, signal, send) => {
        const notifyIfNew = (isNew: boolean): void => void (isNew && send({ type: 'remote.changed' }));
        const stopWatching = context.coordinator.watch(
          (event) => {
            if (event === 'message') context.downloads.hasNewChanges = true;
            if (event === 'disconnected') send({ type: 'connection.lost' });
            else send({ type: 'remote.changed' });
          },
          // Announcements only speed up syncing, so a failure to handle one is ignored.
          (announcement) => void handleAnnouncement(world, context, announcement).then(notifyIfNew, () => undefined),
        );
        const stopServing = context.coordinator.serveToPeers?.(
          context.replica.region,
          createPeerSource(world, context),
        );
        const stopAll = (): void => {
          stopWatching();
          stopServing?.();
        };
        signal.addEventListener('abort', stopAll, { once: true });
      },
      connect: (_input, signal) => connect(world, context, signal),
      fetch: () => fetchMessages(world, context),
      detect: () => mergeFetchedChanges(world, context),
      apply: async (_input, signal) => {
        // Catch up with the stream first, so that only the latest state is written rather than every intermediate
        // version.
        if (context.link.backlogSinceMs !== undefined) return { hasMoreWork: true };
        const hasMoreWork = hasDisk(context) && (await applyPendingWrites(world, context, timeSliceMs, signal));
        // Rescan if the mounts or ignore rules changed during the writes. The file watcher does not cover a newly
        // mounted disk until a scan has added that disk to the folder.
        if (hasDisk(context) && context.scannedRulesRevision !== context.disk.rulesRevision)
          world.actor('folder').send({ type: 'disk.changed' });
        const hasBlockedWrites = !hasMoreWork && context.replica.records.pendingWrites('', 1).length > 0;
        if (hasBlockedWrites) world.clock.after(writeRetryMs, () => void world.self.send({ type: 'changes.queued' }));
        return {
          hasMoreWork: hasMoreWork || (hasDisk(context) && (await prefetch(world, context, timeSliceMs, signal))),
        };
      },
      push: async (_input, signal) => ({
        hasMoreWork: await withServerSpace(world, context, signal, () => push(world, context, signal)),
      }),
      notifyResolver: () => void world.actor('conflictResolver').send({ type: 'conflicts.found' }),
      reportFailure: createFailureReporter(world, context, 'link_failed'),
      reportRound: () => {
        context.failures.delete('link_failed');
        // Another round tells the other replicas that the outage is over.
        if (context.outages.delete('link_failed')) world.self.send({ type: 'changes.queued' });
        context.onRound?.();
      },
    }),
    operable: ['operator.sync'],
  });

const defineConflictResolverActor = (context: ReplicaContext) =>
  defineActor({
    name: 'conflictResolver',
    machine: conflictResolverMachine,
    input: () => conflictResolverInput(context),
    effects: (world) => ({
      ...createConflictEffects(world, context),
      notifyResolved: () => {
        context.failures.delete('conflict_undecided');
        world.actor('replication').send({ type: 'conflicts.resolved' });
      },
      reportFailure: createFailureReporter(world, context, 'conflict_undecided'),
    }),
  });

/** A single sync ends after the first round, so its scan has to wait for the batch of deletions. */
const completeDeletions = async (world: ActorWorld, context: FolderContext, signal: AbortSignal): Promise<void> => {
  while (context.deletionBatch !== undefined && context.deletionBatch.dates.size > 0) {
    await delay(world.clock, context.deletionBatch.remainingMs, signal);
    const isLastScan = context.deletionBatch.remainingMs === 0;
    await scanChanged(world, context, signal);
    // A busy git repository can defer a complete batch, which must not keep the command running.
    if (isLastScan && context.deletionBatch.remainingMs === 0) return;
  }
};

const defineFolderActor = (context: FolderContext, watchDisk: WatchDisk) =>
  defineActor({
    name: 'folder',
    machine: folderMachine,
    input: () => ({ rescanMinMs: context.rescanMinMs ?? rescanMinMsDefault, rescanMaxMs, debounceMs }),
    effects: (world) => {
      if (context.allowsManyDeletions !== true)
        context.deletionBatch = new DeletionBatch(world.clock, () => void world.self.send({ type: 'disk.changed' }));
      const notifyQueued = (): void => {
        context.downloads.hasNewChanges = true;
        world.actor('replication').send({ type: 'changes.queued' });
      };
      return {
        watchDisk: (_input, signal, send) =>
          watchDisk((path) => {
            context.dirtyPaths.add(path);
            send({ type: 'disk.changed' });
          }, signal),
        scan: async (_input, signal) => {
          const startMs = world.clock.elapsed();
          await scanAll(world, context, signal);
          if (context.isOnce === true) await completeDeletions(world, context, signal);
          await mirrorRemoteLocks(world, context);
          return { scanDurationMs: world.clock.elapsed() - startMs };
        },
        scanChanges: async (_input, signal) => {
          await scanChanged(world, context, signal);
          notifyQueued();
        },
        notifyScanned: () => {
          context.isScanned = true;
          context.failures.delete('folder_away');
          context.outages.delete('folder_away');
          world.actor('replication').send({ type: 'folder.scanned' });
        },
        reportFailure: createFailureReporter(world, context, 'folder_away'),
      };
    },
    operable: ['operator.rescan'],
  });

/** The supervision tree of one replica. A replica without a folder stores only metadata. */
export const defineReplicaSupervisor = (context: ReplicaContext, watchDisk: WatchDisk) =>
  defineSupervisor({
    name: 'region',
    strategy: 'one_for_one',
    children: [
      actor(defineConflictResolverActor(context)),
      ...(hasDisk(context) ? [actor(defineFolderActor(context, watchDisk))] : []),
      actor(defineReplicationActor(context)),
    ],
  });
