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
import { fetchServerHistory } from './serverHistory.ts';

/**
 * Delay before republishing other replicas' changes, which lets their authors resend them first. The active replica
 * whose name sorts first uses this shorter delay, so that the replicas do not all republish at once.
 */
const firstReplicaDelayMs = 10_000;
const republishDelayMs = 60_000;

const retroactiveRemovalKey = 'retroactiveRemoval';

/**
 * A replica that missed a removal may not notice that the server was restored. Once the removal takes effect again, the
 * others reject messages that this replica has accepted, which is the same as if the server had lost them.
 */
const noteRetroactiveRemoval = async (
  { clock }: ActorWorld,
  { coordinator, replica }: ReplicaContext,
): Promise<void> => {
  const { records, tables } = replica;
  const removalId = coordinator.retroactiveRemovalId?.();
  if (removalId === undefined || removalId === records.metadata(retroactiveRemovalKey)) return;
  await tables.write(() => {
    records.setMetadata(retroactiveRemovalKey, removalId);
    records.setMetadata(serverDataLostAtKey, clock.now());
  });
};

/** Queues the versions that the server is still missing, once the delay has passed. `region` is a replica's name. */
export const republish = async (world: ActorWorld, context: ReplicaContext, signal: AbortSignal): Promise<void> => {
  const { clock } = world;
  const requestSyncRound = (): void => void world.actor('replication').send({ type: 'changes.queued' });
  const { link, peers, replica } = context;
  const { records, region, tables } = replica;
  await noteRetroactiveRemoval(world, context);
  const dataLostAtMs = records.metadata(serverDataLostAtKey) as number | undefined;
  if (dataLostAtMs === undefined || link.backlogSinceMs !== undefined || records.queue.size > 0) return;
  const isFirstReplica = [...peers.values()].every((peer) => peer.region > region || peer.atMs < dataLostAtMs);
  const remainingMs = dataLostAtMs + (isFirstReplica ? firstReplicaDelayMs : republishDelayMs) - clock.now();
  // With `--once`, the process would exit during the delay and report success while the server still lacks files.
  if (context.isOnce !== true && remainingMs > 0 && remainingMs <= republishDelayMs) {
    clock.after(remainingMs, requestSyncRound);
    return;
  }
  const serverHistory = await fetchServerHistory(world, context, signal);
  const recipients = (await context.coordinator.keyRecipients?.()) ?? [];
  const members = recipients.length === 0 ? undefined : await context.coordinator.members?.();
  const formerMembers = new Set<string>();
  await replica.queueForRepublishing((version) => {
    if (serverHistory.hasVersionOrSuccessor(version)) return false;
    if (members?.has(version.region) === false && !recipients.includes(version.region))
      formerMembers.add(version.region);
    return true;
  });
  for (const name of formerMembers) world.log.warn('former_member_republished', { region: name });
  await tables.write(() => records.removeMetadata(serverDataLostAtKey));
  if (records.queue.size > 0) requestSyncRound();
};
