/**
 * Garbage collection of a sync group's data on the server. It deletes the changes and blobs (file contents) that no
 * live or retained version needs (serverHistory.ts).
 *
 * Collection has two phases. The collector publishes a plan, then waits until every replica has read at least as far
 * and has nothing to send or write. Only then does it delete, skipping anything used since. No change in flight can
 * therefore depend on deleted data, and with the `fork` strategy every replica has already made its conflict copies.
 *
 * In a replica's published state, `region` is its name, `mark` is the ID of its own plan, and `seen` lists the plans
 * that it acknowledges.
 */

import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import type { ReplicaState } from '../../messages/regionState.ts';
import { removeOldInvitations } from '../../server/coordinatorEncrypted.ts';
import type { GarbageCollectionPlan, ReplicaContext } from '../context.ts';
import { setPlan } from './collectionPlan.ts';
import { evictIfNearlyFull } from './eviction.ts';
import { checkClockJump } from './receiving.ts';
import {
  blobsOf,
  fetchHashesUsedAfter,
  fetchServerHistory,
  groupRetentionOf,
  listBlobAndPieceHashes,
} from './serverHistory.ts';

const collectIntervalMsDefault = 3_600_000;
/**
 * Garbage collection does not wait for a replica that has been offline for longer than this. That replica receives the
 * current state when it reconnects.
 */
export const inactiveAfterMsDefault = 30 * 86_400_000;
/**
 * The replica whose name sorts first runs garbage collection. If it is offline for this long, the next replica takes
 * over.
 */
const collectorTakeoverMs = 300_000;

/** Runs the next garbage collection step, if one is due. This replica must not upload anything during the call. */
export const collectGarbage = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<void> => {
  const nowMs = world.clock.now();
  const { garbageCollection, peers, replica } = context;
  const { plan } = garbageCollection;
  const readers = (context.host?.people ?? []).filter(({ may }) => may === 'read').map(({ region }) => region);
  const isCollector = [...peers.values()].every(
    (peer) => peer.region > replica.region || peer.atMs < nowMs - collectorTakeoverMs || readers.includes(peer.region),
  );
  if (replica.records.queue.size > 0) return;
  if (isCollector) await evictIfNearlyFull(world, context, signal);
  if (plan !== undefined) {
    const inactiveAfterMs = context.inactiveAfterMs ?? inactiveAfterMsDefault;
    const isReady = (peer: ReplicaState): boolean =>
      peer.atMs < nowMs - inactiveAfterMs || hasAcknowledged(peer, replica.region, plan);
    if (![...peers.values()].every(isReady) || (replica.position?.sequence ?? 0) < plan.sequence) return;
    // A member may have extended the retention period while the plan was pending.
    if (plan.retention === JSON.stringify(groupRetentionOf(context))) await executePlan(world, context, plan, signal);
    await setPlan(context, undefined);
  } else if (
    isCollector &&
    world.clock.elapsed() >= garbageCollection.atMs + (context.collectIntervalMs ?? collectIntervalMsDefault)
  ) {
    garbageCollection.atMs = world.clock.elapsed();
    await checkClockJump(world, context);
    const serverNowMs = world.clock.now() - context.link.clockOffsets.aheadMs;
    await removeOldInvitations(context.coordinator, serverNowMs);
    await setPlan(context, await planCollection(world, context, serverNowMs, signal));
  }
};

/** Whether a peer has seen the plan of the replica `region`, and has read the stream as far as the plan covers. */
const hasAcknowledged = (
  { seen: acknowledgedPlans, sequence = 0 }: ReplicaState,
  region: string,
  plan: GarbageCollectionPlan,
): boolean => acknowledgedPlans?.[region] === plan.id && sequence >= plan.sequence;

/** Lists the unneeded messages, unused blobs and orphaned uploads. Returns undefined if there are none. */
const planCollection = async (
  world: ActorWorld,
  context: ReplicaContext,
  serverNowMs: number,
  signal: AbortSignal,
): Promise<GarbageCollectionPlan | undefined> => {
  const { coordinator } = context;
  const history = await fetchServerHistory(world, context, signal);
  const retention = groupRetentionOf(context);
  const { retained } = history.partition(retention, serverNowMs);
  const retainedBlobs = retained.flatMap(({ version }) => blobsOf(version));
  const neededHashes = await listBlobAndPieceHashes(context, [...history.liveBlobs(), ...retainedBlobs]);
  const unusedBlobs: [string, number][] = [];
  for (const hash of await coordinator.listBlobs()) {
    const revision = neededHashes.has(hash) ? undefined : await coordinator.blobRevision(hash);
    if (revision !== undefined) unusedBlobs.push([hash, revision]);
  }
  const messages = history.unneededSequences(retained);
  const orphanedUploads = await coordinator.listOrphanedUploads();
  if (messages.length + unusedBlobs.length + orphanedUploads.length === 0) return undefined;
  return {
    id: Math.floor(world.clock.now()),
    sequence: history.lastSequence,
    retention: JSON.stringify(retention),
    messages,
    unusedBlobs,
    orphanedUploads,
  };
};

const executePlan = async (
  world: ActorWorld,
  context: ReplicaContext,
  { unusedBlobs: blobs, messages, sequence, orphanedUploads }: GarbageCollectionPlan,
  signal: AbortSignal,
): Promise<void> => {
  const { coordinator } = context;
  // Read the changes published since the plan was made, and keep every blob that they reference.
  const neededHashes = await fetchHashesUsedAfter(world, context, sequence, signal);
  for (const [hash, revision] of blobs) if (!neededHashes.has(hash)) await coordinator.removeBlob(hash, revision);
  // Every replica has been idle at least once since this collection was planned, so any of these uploads that is still
  // incomplete was abandoned.
  await coordinator.removeOrphanedUploads(orphanedUploads);
  await coordinator.deleteMessages(messages);
  world.log.info('server_cleared', { changes: messages.length, contents: blobs.length });
};
