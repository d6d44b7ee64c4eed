/**
 * Garbage collection of a sync group's data on the server. It deletes superseded changes and unreferenced blobs (file
 * contents), leaving the current state for new or long-offline replicas.
 *
 * Collection has two phases. The collector publishes a plan, then waits until every replica has read at least as far
 * and has nothing to send or write. Only then does it delete, skipping anything used since. No change in flight can
 * therefore depend on deleted data, and with the `fork` strategy every replica has already made its conflict copies.
 *
 * In a replica's published state, `region` is its name, `mark` is the ID of its own plan, and `seen` lists the plans
 * that it acknowledges. `keepsShared` is missing if its release would delete data that several blobs use, so it must
 * not collect.
 */

import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { type ChangeEvent, wireFieldIndex } from '../../messages/change.ts';
import { dominatesOrEquals } from '../../messages/clocks.ts';
import { decodePieceList, inlineBytesMax, pieceBytes } from '../../messages/content.ts';
import { ReplicationError } from '../../messages/errors.ts';
import type { ReplicaState } from '../../messages/regionState.ts';
import { addVersion, type Versions } from '../../messages/versions.ts';
import { removeOldInvitations } from '../../server/coordinatorEncrypted.ts';
import type { GarbageCollectionPlan, ReplicaContext } from '../context.ts';
import { type ReceivedChanges, validateReceivedChange } from '../replica.ts';
import { verifyAndDecodeMessage } from './receiving.ts';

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
const messagesPerRead = 32;

/** Whether another replica has announced a garbage collection that may still delete blobs. */
export const isGarbageCollectionPending = ({ peers }: ReplicaContext): boolean =>
  [...peers.values()].some((peer) => peer.mark !== undefined && peer.keepsShared === true);

/** Runs the next garbage collection step, if one is due. This replica must not upload anything during the call. */
export const collectGarbage = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<void> => {
  const nowMs = world.clock.now();
  const { garbageCollection, peers, replica } = context;
  const { plan } = garbageCollection;
  const isCollector = [...peers.values()].every(
    (peer) => peer.region > replica.region || peer.atMs < nowMs - collectorTakeoverMs || peer.keepsShared !== true,
  );
  if (replica.records.queue.size > 0) return;
  if (plan !== undefined) {
    const inactiveAfterMs = context.inactiveAfterMs ?? inactiveAfterMsDefault;
    const isReady = (peer: ReplicaState): boolean =>
      peer.atMs < nowMs - inactiveAfterMs || hasAcknowledged(peer, replica.region, plan);
    if (![...peers.values()].every(isReady) || (replica.position?.sequence ?? 0) < plan.sequence) return;
    await executePlan(world, context, plan, signal);
    garbageCollection.plan = undefined;
  } else if (
    isCollector &&
    world.clock.elapsed() >= garbageCollection.atMs + (context.collectIntervalMs ?? collectIntervalMsDefault)
  ) {
    garbageCollection.atMs = world.clock.elapsed();
    await removeOldInvitations(context.coordinator, nowMs - context.link.clockOffsets.aheadMs);
    garbageCollection.plan = await planCollection(world, context, signal);
  }
};

/** Whether a peer has seen the plan of the replica `region`, and has read the stream as far as the plan covers. */
const hasAcknowledged = (
  { seen: acknowledgedPlans, sequence = 0 }: ReplicaState,
  region: string,
  plan: GarbageCollectionPlan,
): boolean => acknowledgedPlans?.[region] === plan.id && sequence >= plan.sequence;

/** Replays the server's stream to compute the live versions. */
export const fetchLiveVersions = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<LiveVersions> => {
  const { first: firstSequence, last: lastSequence } = await context.coordinator.state();
  const liveVersions = new LiveVersions();
  for await (const { sequence, batch } of readMessages(world, context, firstSequence, lastSequence, signal))
    liveVersions.add(sequence, batch);
  return liveVersions;
};

/** Lists the superseded messages, unused blobs and orphaned uploads. Returns undefined if there are none. */
const planCollection = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<GarbageCollectionPlan | undefined> => {
  const { coordinator } = context;
  const { last: lastSequence } = await coordinator.state();
  const liveVersions = await fetchLiveVersions(world, context, signal);
  const neededHashes = await listBlobAndPieceHashes(context, liveVersions.referencedBlobs());
  const blobs = new Map<string, number>();
  for (const hash of await coordinator.listBlobs()) {
    const revision = neededHashes.has(hash) ? undefined : await coordinator.blobRevision(hash);
    if (revision !== undefined) blobs.set(hash, revision);
  }
  const messages = liveVersions.supersededSequences();
  const orphanedUploads = await coordinator.listOrphanedUploads();
  if (messages.length + blobs.size + orphanedUploads.length === 0) return undefined;
  return { id: Math.floor(world.clock.now()), sequence: lastSequence, messages, unusedBlobs: blobs, orphanedUploads };
};

const executePlan = async (
  world: ActorWorld,
  context: ReplicaContext,
  { unusedBlobs: blobs, messages, sequence, orphanedUploads }: GarbageCollectionPlan,
  signal: AbortSignal,
): Promise<void> => {
  const { coordinator } = context;
  // Read the changes published since the plan was made, and keep every blob that they reference.
  const { last: lastSequence } = await coordinator.state();
  const recentlyReferenced: BlobRef[] = [];
  for await (const { batch } of readMessages(world, context, sequence + 1, lastSequence, signal))
    for (const wireChange of batch.changes)
      if (Array.isArray(wireChange))
        recentlyReferenced.push({
          hash: String(wireChange[wireFieldIndex.hash]),
          size: Number(wireChange[wireFieldIndex.size]),
        });
  const neededHashes = await listBlobAndPieceHashes(context, recentlyReferenced);
  for (const [hash, revision] of blobs) if (!neededHashes.has(hash)) await coordinator.removeBlob(hash, revision);
  // Every replica has been idle at least once since this collection was planned, so any of these uploads that is still
  // incomplete was abandoned.
  await coordinator.removeOrphanedUploads(orphanedUploads);
  await coordinator.deleteMessages(messages);
  world.log.info('server_cleared', { changes: messages.length, contents: blobs.size });
};

async function* readMessages(
  world: ActorWorld,
  context: ReplicaContext,
  firstSequence: number,
  lastSequence: number,
  signal: AbortSignal,
): AsyncIterable<{ readonly sequence: number; readonly batch: ReceivedChanges }> {
  for (let from = firstSequence; from <= lastSequence; from += messagesPerRead) {
    signal.throwIfAborted();
    for (const message of await context.coordinator.read(from, Math.min(lastSequence, from + messagesPerRead - 1))) {
      const batch = await verifyAndDecodeMessage(world, context, message);
      if (batch !== undefined) yield { sequence: message.sequence, batch };
    }
  }
}

type BlobRef = Pick<ChangeEvent['file'], 'hash' | 'size'>;

const listBlobAndPieceHashes = async (
  { coordinator }: ReplicaContext,
  blobs: Iterable<BlobRef>,
): Promise<ReadonlySet<string>> => {
  const hashes = new Set<string>();
  for (const { hash, size } of blobs) {
    hashes.add(hash);
    if (size <= pieceBytes) continue;
    const pieceList = await coordinator.loadBlob(hash);
    for (const piece of pieceList === undefined ? [] : decodePieceList(pieceList)) hashes.add(piece);
  }
  return hashes;
};

/** Tracks which changes in the stream are still live, using the same merge rule as the replicas. */
class LiveVersions {
  readonly #versions = new Map<string, Versions>();
  readonly #sequences = new Map<ChangeEvent, number>();
  /** Number of live changes in each message. */
  readonly #liveCounts = new Map<number, number>();
  readonly #invalidChangeBlobs: BlobRef[] = [];

  add(sequence: number, batch: ReceivedChanges): void {
    this.#liveCounts.set(sequence, 0);
    for (const wireChange of batch.changes) {
      try {
        this.#mergeChange(sequence, validateReceivedChange(wireChange, batch));
      } catch (error) {
        if (!(error instanceof ReplicationError)) throw error;
        // Keep a change that fails validation, because a later release may understand it.
        this.#adjustLiveCount(sequence, 1);
        if (Array.isArray(wireChange))
          this.#invalidChangeBlobs.push({ hash: String(wireChange[wireFieldIndex.hash]), size: 0 });
      }
    }
  }

  #mergeChange(sequence: number, change: ChangeEvent): void {
    const { data: _data, ...file } = change.file;
    const { path } = file;
    const previousVersions = this.#versions.get(path);
    const newVersion = { ...change, file };
    const mergedVersions = addVersion(previousVersions, newVersion);
    if (mergedVersions === previousVersions) return;
    this.#versions.set(path, mergedVersions);
    this.#sequences.set(newVersion, sequence);
    this.#adjustLiveCount(sequence, 1);
    for (const version of previousVersions ?? []) if (!mergedVersions.includes(version)) this.#drop(version);
  }

  #drop(version: ChangeEvent): void {
    this.#adjustLiveCount(this.#sequences.get(version) ?? 0, -1);
    this.#sequences.delete(version);
  }

  #adjustLiveCount(sequence: number, delta: number): void {
    this.#liveCounts.set(sequence, (this.#liveCounts.get(sequence) ?? 0) + delta);
  }

  /** Whether the stream has this version or one that supersedes it. */
  hasVersionOrSuccessor({ clock, file: { path } }: ChangeEvent): boolean {
    return this.#versions.get(path)?.some((version) => dominatesOrEquals(version.clock, clock)) === true;
  }

  *referencedBlobs(): Iterable<BlobRef> {
    yield* this.#invalidChangeBlobs;
    for (const versions of this.#versions.values())
      for (const { file } of versions) if (file.kind === 'file' && file.size > inlineBytesMax) yield file;
  }

  supersededSequences(): readonly number[] {
    return [...this.#liveCounts].filter(([, count]) => count === 0).map(([sequence]) => sequence);
  }
}
