/**
 * Decides the next step towards the desired placement: the JetStream peers are exactly the members' servers, and each
 * stream has three replicas, or one on every server. The decision depends only on an observation, so any validator can
 * continue an interrupted change. `servers/jetStreamServers.ts` performs the steps.
 *
 * An acknowledged write is on a majority of its stream's replicas. Absent servers are therefore given up only while
 * they are not a majority, or after an operator has replaced their validators.
 */
import { majorityOf, replicaCountFor } from '../../../protocol/membership/servers.ts';
import type { StreamReplicas } from '../../../storage/jetstream/peers.ts';
import type { LeavingServer, Observation } from './roster.ts';

export type PlacementStep =
  | { readonly type: 'done' }
  /** The step that is due needs a validator that is down. */
  | { readonly type: 'waitForValidators' }
  | { readonly type: 'waitForLeader' }
  | { readonly type: 'waitForMembership' }
  | { readonly type: 'waitForJoin'; readonly validator: string }
  | { readonly type: 'waitForReplicas' }
  /** An absent server may have data that no other server has. */
  | { readonly type: 'waitForRemoved'; readonly server: LeavingServer }
  | { readonly type: 'rescue'; readonly quorum: number }
  | { readonly type: 'evacuate' | 'remove'; readonly server: LeavingServer }
  /** Moves replicas one at a time, on servers that cannot evacuate a peer. */
  | { readonly type: 'moveReplicas' }
  | { readonly type: 'resize'; readonly replicasByStream: ReadonlyMap<string, number> };

/** Lists the replicas that have everything that any replica had at the previous observation. */
export const completeReplicas = ({ peers, previousPeers }: Observation, stream: string): readonly string[] => {
  const newestSeq = (replicas: StreamReplicas | undefined): number =>
    replicas === undefined ? Number.POSITIVE_INFINITY : Math.max(...replicas.lastSeqByPeer.values());
  const replicas = peers.streams.get(stream);
  // The current number is the lower one if the stream was recreated.
  const expectedSeq = Math.min(newestSeq(replicas), newestSeq(previousPeers?.streams.get(stream)));
  return [...(replicas?.ids ?? [])].filter((id) => (replicas?.lastSeqByPeer.get(id) ?? -1) >= expectedSeq);
};

/** Updates `caughtUpIds`. Only a stream with a leader shows which replicas are complete. */
export const trackCaughtUpReplicas = (observation: Observation): ReadonlyMap<string, ReadonlySet<string>> =>
  new Map(
    [...observation.peers.streams].map(([name, { hasLeader, ids }]) => {
      const earlierIds = [...(observation.caughtUpIds?.get(name) ?? [])].filter((id) => ids.has(id));
      return [name, new Set([...earlierIds, ...(hasLeader ? completeReplicas(observation, name) : [])])];
    }),
  );

/** Returns the reason why the absent members of a Raft group cannot be given up, if there is one. */
const waitForAbsentData = (
  { leaving, workingIds }: Observation,
  ids: ReadonlySet<string>,
  mayOthersBeEmpty = false,
): PlacementStep | undefined => {
  const absentIds = [...ids].filter((id) => !workingIds.has(id));
  if (absentIds.length < majorityOf(ids.size) && !mayOthersBeEmpty) return undefined;
  const absentServers = leaving.filter(({ id }) => absentIds.includes(id));
  if (absentServers.length === 0) return undefined;
  if (absentServers.length < absentIds.length) return { type: 'waitForValidators' };
  const server = absentServers.find(({ isReplaced }) => !isReplaced);
  return server && { type: 'waitForRemoved', server };
};

const planWithoutLeader = (observation: Observation): PlacementStep => {
  const { downIds, isLeaderless, leaving, members, peers, workingIds } = observation;
  // An absent member may know of peers that the responding servers have missed.
  if (members.some(({ state }) => state === 'absent')) return { type: 'waitForValidators' };
  const absentServers = leaving.filter(({ isWorking }) => !isWorking);
  const lacksOnlyLeavers =
    workingIds.size < majorityOf(peers.listedIds.size) &&
    absentServers.length > 0 &&
    absentServers.every(({ id }) => downIds.has(id)) &&
    members.every(({ isPeer, state }) => state === (isPeer ? 'working' : 'waiting'));
  if (!isLeaderless || !lacksOnlyLeavers || !peers.canEvacuate) return { type: 'waitForLeader' };
  return waitForAbsentData(observation, peers.listedIds) ?? { type: 'rescue', quorum: workingIds.size };
};

const planAbsentRemoval = (observation: Observation, server: LeavingServer): PlacementStep => {
  const { caughtUpIds, downIds, peers, workingIds } = observation;
  if (!server.isReplaced && !downIds.has(server.id)) return { type: 'waitForReplicas' };
  for (const [name, { hasLeader, ids, isMoving }] of peers.streams) {
    // A move that was cut short may have added replicas that are still empty.
    const hasNewReplica = [...ids].some((id) => workingIds.has(id) && !caughtUpIds?.get(name)?.has(id));
    const wait = waitForAbsentData(observation, ids, isMoving && !hasLeader && hasNewReplica);
    if (wait !== undefined) return wait;
  }
  return peers.canEvacuate ? { type: 'remove', server } : { type: 'moveReplicas' };
};

const planDrain = (observation: Observation, server: LeavingServer): PlacementStep => {
  const { members, peers, workingIds } = observation;
  const keepsQuorum = workingIds.size - 1 >= majorityOf(peers.listedIds.size - 1);
  if (!keepsQuorum || members.every(({ state }) => state !== 'working')) return { type: 'waitForValidators' };
  if (!peers.canEvacuate) return { type: 'moveReplicas' };
  const holdsReplicas = [...peers.streams.values()].some(({ ids }) => ids.has(server.id));
  return { type: holdsReplicas ? 'evacuate' : 'remove', server };
};

/** Returns the replica count that a stream should be given next. */
const nextReplicaCount = (
  { members, peers, previousPeers }: Observation,
  { configured, ids }: StreamReplicas,
): number => {
  const workingMembers = members.filter(({ state }) => state === 'working');
  const isOnSecondVoterOnly = members.every(({ id }) => !ids.has(id));
  const target = replicaCountFor(workingMembers.length + Number(isOnSecondVoterOnly));
  // Before 2.15, two empty replicas could outvote the complete one.
  if (configured < target) return peers.canEvacuate ? target : configured + 1;
  // JetStream avoids an evacuated peer even if its validator was added again. A new count resets that.
  const arePeersUnchanged = workingMembers.every(({ id }) => previousPeers?.ids?.has(id));
  if (peers.canEvacuate && ids.size < target && arePeersUnchanged) return ids.size;
  return configured > members.length && !isOnSecondVoterOnly ? Math.max(members.length, ids.size) : configured;
};

const planReplicaCounts = (observation: Observation): PlacementStep => {
  const { members, peers, workingIds } = observation;
  const replicasMin = replicaCountFor(members.filter(({ state }) => state === 'working').length);
  const replicasByStream = new Map<string, number>();
  let isCatchingUp = false;
  for (const [name, stream] of peers.streams) {
    const { configured, hasLeader, ids, isMoving } = stream;
    // A replica on a member that is down stays where it is until the member returns, or is removed or replaced.
    if (members.some(({ id }) => ids.has(id) && !workingIds.has(id))) continue;
    const isStable = hasLeader && !isMoving && completeReplicas(observation, name).length === ids.size;
    const replicas = nextReplicaCount(observation, stream);
    if (isStable && replicas !== configured) replicasByStream.set(name, replicas);
    isCatchingUp ||= !isStable || ids.size < replicasMin;
  }
  if (replicasByStream.size > 0) return { type: 'resize', replicasByStream };
  return { type: isCatchingUp ? 'waitForReplicas' : 'done' };
};

export const nextPlacementStep = (observation: Observation): PlacementStep => {
  const { hasLeader, isMembershipStale, leaving, members, peers } = observation;
  if (isMembershipStale) return { type: 'waitForMembership' };
  if (!hasLeader) return planWithoutLeader(observation);
  const absentServer = leaving.find(({ isWorking }) => !isWorking);
  const newcomer = members.find(({ isPeer, state }) => !isPeer && state !== 'absent');
  // Older servers can replace a replica only if its successor is already a peer.
  if (absentServer !== undefined && (peers.canEvacuate || newcomer === undefined))
    return planAbsentRemoval(observation, absentServer);
  if (newcomer !== undefined) return { type: 'waitForJoin', validator: newcomer.validator };
  const [server] = leaving;
  return server === undefined ? planReplicaCounts(observation) : planDrain(observation, server);
};
