/**
 * Repopulates a server that was replaced or restored from a backup. Each replica resends its own changes, and the
 * remaining replicas resend those of members that have left.
 *
 * Such changes are signed by the republishing replica. Their vector clocks are unchanged, so every release accepts them
 * and they cause no conflicts. Keeping every original signed message would double each database, and any member may
 * write any file anyway. Trade-off: a new replica sees the republisher as the file's author.
 */
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import type { ReplicaContext } from '../context.ts';
import { serverDataLostAtKey } from '../replica.ts';
import { fetchLiveVersions } from './garbageCollection.ts';

/**
 * Delay before republishing other replicas' changes, which lets their authors resend them first. The active replica
 * whose name sorts first uses this shorter delay, so that the replicas do not all republish at once.
 */
const firstReplicaDelayMs = 10_000;
const republishDelayMs = 60_000;

/** Queues the versions that the server is still missing, once the delay has passed. `region` is a replica's name. */
export const republish = async (world: ActorWorld, context: ReplicaContext, signal: AbortSignal): Promise<void> => {
  const { clock } = world;
  const requestSyncRound = (): void => void world.actor('replication').send({ type: 'changes.queued' });
  const { link, peers, replica } = context;
  const { records, region, tables } = replica;
  const dataLostAtMs = records.metadata(serverDataLostAtKey) as number | undefined;
  if (dataLostAtMs === undefined || link.backlogSinceMs !== undefined || records.queue.size > 0) return;
  const isFirstReplica = [...peers.values()].every((peer) => peer.region > region || peer.atMs < dataLostAtMs);
  const remainingMs = dataLostAtMs + (isFirstReplica ? firstReplicaDelayMs : republishDelayMs) - clock.now();
  // With `--once`, the process would exit during the delay and report success while the server still lacks files.
  if (context.isOnce !== true && remainingMs > 0 && remainingMs <= republishDelayMs) {
    clock.after(remainingMs, requestSyncRound);
    return;
  }
  const liveVersions = await fetchLiveVersions(world, context, signal);
  await replica.queueForRepublishing((version) => !liveVersions.hasVersionOrSuccessor(version));
  await tables.write(() => records.removeMetadata(serverDataLostAtKey));
  if (records.queue.size > 0) requestSyncRound();
};
