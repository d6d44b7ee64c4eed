/**
 * Publishes a replica's state on the server, and reads the states of its peers and of the host. The *host* is the
 * process that runs `isochron replicate serve`. A `region` is the name of a replica.
 *
 * Each update increments the `turn` counter, both locally and on the server. A difference between the two counters
 * reveals that the folder or the server was restored from a backup.
 */

import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import type { World } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import { hostDiskFullError, ReplicationError } from '../messages/errors.ts';
import { isOverdue, parseReplicaState, type ReplicaState, stateKeyPrefix } from '../messages/regionState.ts';
import type { ReplicaContext } from './context.ts';
import { customRetentionMsOf } from './history/retention.ts';
import { announceStateChange, listLocalLocks } from './openDocuments.ts';
import { accessKey, buildReplicaState, evictedUntilKey, findOutage, isReadOnlyReplica } from './status.ts';
import { resumePlan } from './transfer/collectionPlan.ts';
import { listLocalPendingUploads } from './transfer/pendingUploads.ts';

/** Refreshes the host's status, if `isochron replicate serve` runs the server. */
export const refreshHostState = async (context: ReplicaContext): Promise<void> => {
  const host = await context.coordinator.askHost?.({ ask: 'state' });
  if (host === undefined) return;
  context.host = host;
  context.onHost?.(host);
  const { records, tables } = context.replica;
  if (host.may !== (records.metadata(accessKey) ?? 'write'))
    await tables.write(() => records.setMetadata(accessKey, host.may));
};

/**
 * Prevents writes while the host's disk is full, because a failed write can block nats-server, including reads.
 * @throws ReplicationError `STORE_FULL`
 */
export const checkHostDisk = ({ host }: ReplicaContext): void => {
  if (host?.isDiskFull === true) throw hostDiskFullError();
};

/** Reads a replica's state, dated by this machine's clock. */
const fetchState = async ({ coordinator, link }: Pick<ReplicaContext, 'coordinator' | 'link'>, key: string) => {
  const entry = await coordinator.getEntry(key);
  const state = parseReplicaState(entry?.text);
  return entry && state && { ...state, atMs: entry.storedMs + link.clockOffsets.aheadMs };
};

const peerLookupTimeoutMs = 1_000;

/** Prepares a context for a status. An idle replica rarely reads its peers' states, so overdue ones are read again. */
export const withCurrentPeers = async <C extends Partial<ReplicaContext>>(context: C, clock: Clock): Promise<C> => {
  const { coordinator, failures, link, peers } = context;
  if (!coordinator || !link || !peers || failures?.has('link_failed')) return context;
  const currentPeers = new Map(peers);
  const lookUp = async ({ region }: ReplicaState): Promise<void> => {
    const state = await fetchState({ coordinator, link }, stateKeyPrefix + region);
    if (state !== undefined) currentPeers.set(region, state);
  };
  // After a failed lookup, the peer is shown as overdue. The next sync round reports the error.
  const overduePeers = [...peers.values()].filter((peer) => isOverdue(peer, clock.now()));
  await settlesWithin(clock, peerLookupTimeoutMs, Promise.allSettled(overduePeers.map(lookUp)));
  return { ...context, peers: currentPeers };
};

/** Minimum interval between routine state exchanges. */
const publishIntervalMs = 2_000;

/**
 * Publishes this replica's state and reads those of the others. No upload may be in flight during the call, because
 * garbage collection relies on that (transfer/garbageCollection.ts).
 * @throws ReplicationError `REGION_TAKEN` if another folder has published under this replica name
 */
export const exchangeState = async (
  world: ActorWorld,
  context: ReplicaContext,
  { isJoining = false } = {},
): Promise<void> => {
  const { clock } = world;
  const { coordinator, replica } = context;
  const intervalMs = Math.min(publishIntervalMs, context.collectIntervalMs ?? publishIntervalMs);
  const urgentState = buildUrgentState(context, clock.now());
  const hasUrgentChange = JSON.stringify(urgentState) !== context.lastPublished.urgentJson;
  if (!isJoining && !hasUrgentChange && clock.elapsed() < context.lastPublished.atMs + intervalMs) return;
  // Set the timestamp before the exchange. A peer's notification clears it to request another exchange, and setting it
  // afterwards would lose that request.
  if (!isJoining) context.lastPublished.atMs = clock.elapsed();
  if (!isJoining) await refreshHostState(context);
  checkHostDisk(context);
  const localUpdateCount = (replica.records.metadata('turn') ?? 0) as number;
  let publishedState: ReplicaState | undefined;
  const keys = await coordinator.listEntryKeys(stateKeyPrefix);
  // Drop the replicas that have been removed from the sync group.
  for (const region of context.peers.keys())
    if (!keys.includes(`${stateKeyPrefix}${region}`)) context.peers.delete(region);
  for (const key of keys) {
    const state = await fetchState(context, key);
    if (state?.region === replica.region) publishedState = state;
    else if (state !== undefined) context.peers.set(state.region, state);
  }
  const serverUpdateCount = publishedState?.turn ?? 0;
  if (serverUpdateCount > localUpdateCount)
    throw new ReplicationError(
      'REGION_TAKEN',
      `the server has newer state for '${replica.region}' than this folder: it was copied, or restored from a backup. Move .isochron/ out of it, and choose another --region`,
    );
  await advanceUpdateCount(context, localUpdateCount, serverUpdateCount);
  if (isJoining) resumePlan(context, publishedState);
  const state = {
    ...buildReplicaState(context, clock.now()),
    ...buildProgressState(context),
    ...urgentState,
    publicKey: world.identity.peerId,
    turn: serverUpdateCount + 1,
  };
  if (isReadOnlyReplica(context)) Object.assign(state, { localOnly: state.queued, queued: 0 });
  // A stopped replica's status should report another replica's eviction too.
  if ((state.evictedUntilMs ?? 0) > Number(replica.records.metadata(evictedUntilKey) ?? 0))
    await replica.tables.write(() => replica.records.setMetadata(evictedUntilKey, state.evictedUntilMs));
  // A plan may list the parts of an interrupted upload as orphans, so that upload must not resume afterwards.
  for (const [region, id] of Object.entries(state.seen ?? {})) {
    if (context.acknowledgedPlans.get(region) !== id) await coordinator.abandonUploads();
    context.acknowledgedPlans.set(region, id);
  }
  await coordinator.setEntry(`${stateKeyPrefix}${replica.region}`, JSON.stringify(state));
  context.lastPublished.urgentJson = JSON.stringify(urgentState);
  if (hasUrgentChange && !isReadOnlyReplica(context)) await announceStateChange(world, context);
};

/** Metadata key for the revision at which a removal from the sync group last deleted this replica's state. */
const removalRevisionKey = 'removalRevision';

/** Stores the next update count, and arranges for changes to be resent if the server's count has fallen behind. */
const advanceUpdateCount = async (context: ReplicaContext, localCount: number, serverCount: number): Promise<void> => {
  const { coordinator, replica } = context;
  const { records, region, tables } = replica;
  // A gap of one update is normal, because the last write may not have arrived.
  const isServerBehind = serverCount < localCount - 1;
  const removalRevision = isServerBehind ? await coordinator.deletionRevision(stateKeyPrefix + region) : undefined;
  // A removal explains the gap only once. If it appears again, the server was restored to the time of that removal.
  const wasReinvited = removalRevision !== undefined && removalRevision !== records.metadata(removalRevisionKey);
  // The other replicas have rejected whatever this one sent between its removal and the end of its access.
  if (wasReinvited && !isReadOnlyReplica(context)) await replica.requeueOwnVersions();
  await tables.write(() => {
    records.setMetadata('turn', serverCount + 1);
    if (wasReinvited) records.setMetadata(removalRevisionKey, removalRevision);
    else if (isServerBehind) records.setMetadata('position', { stream: '', sequence: 0 });
  });
};

/** Marks the published state as stopped, so that other replicas do not wait for this one. */
export const publishStopped = (world: Pick<World, 'identity'>, context: ReplicaContext): Promise<void> =>
  amendState(world, context, { isStopped: true });

/** Tells the other replicas of an outage, during which no sync round gets far enough to publish the state. */
export const publishOutage = (world: Pick<World, 'identity'>, context: ReplicaContext): Promise<void> =>
  amendState(world, context, { isStopped: false });

const amendState = async (
  world: Pick<World, 'identity'>,
  context: ReplicaContext,
  fields: Pick<ReplicaState, 'isStopped'>,
): Promise<void> => {
  const { coordinator, replica } = context;
  const key = `${stateKeyPrefix}${replica.region}`;
  const state = parseReplicaState((await coordinator.getEntry(key))?.text);
  // Leave the state alone if its update counter (`turn`) differs, because a copy of this folder has then published it.
  if (state === undefined || state.turn !== replica.records.metadata('turn')) return;
  await coordinator.setEntry(key, JSON.stringify({ ...state, ...fields, outage: findOutage(context) }));
  if (isReadOnlyReplica(context)) return;
  await announceStateChange(world, context);
  // The announcement is still in the send buffer. A round trip flushes it before the connection closes.
  await coordinator.getEntry(key);
};

/** Maximum number of hashes per list in one state update. */
const hashesMax = 100;

/** Returns the part of the state that other replicas act on, which is published as soon as it changes. */
const buildUrgentState = (context: ReplicaContext, nowMs: number): Partial<ReplicaState> => {
  const missingBlobs = [...context.downloads.missingBlobs].slice(0, hashesMax);
  const uploadingHashes = (isReadOnlyReplica(context) ? [] : listLocalPendingUploads(context.replica))
    .map(({ hash }) => hash)
    .filter((hash) => context.backgroundUploads.uploads.get(hash)?.isUnreadable !== true)
    .slice(0, hashesMax);
  return {
    outage: findOutage(context),
    locks: [...listLocalLocks(context, nowMs)],
    ...(missingBlobs.length === 0 ? {} : { lacks: Object.fromEntries(missingBlobs) }),
    ...(uploadingHashes.length === 0 ? {} : { uploading: uploadingHashes }),
  };
};

/**
 * Returns this replica's capabilities (such as `knowsGroups`), its read position, and its part in
 * garbage collection: `mark` is the ID of its own plan, and `seen` acknowledges the plans of the others.
 */
const buildProgressState = (context: ReplicaContext): Partial<ReplicaState> => {
  const { garbageCollection, coordinator, disk, peers, replica } = context;
  const { plan } = garbageCollection;
  const pendingCount = (isReadOnlyReplica(context) ? 0 : replica.records.queue.size) + replica.records.counts().due;
  const planIds = [...peers.values()].flatMap((peer) =>
    peer.mark === undefined ? [] : [[peer.region, peer.mark] as const],
  );
  return {
    keepsHistory: true,
    keepMs: customRetentionMsOf(replica),
    learnsKeys: true,
    knowsGroups: true,
    ...(disk !== undefined && coordinator.fetchFromPeer !== undefined && { takes: true }),
    sequence: replica.position?.sequence ?? 0,
    ...(plan === undefined ? {} : { mark: plan.id }),
    ...(pendingCount > 0 ? {} : { seen: Object.fromEntries(planIds) }),
  };
};
