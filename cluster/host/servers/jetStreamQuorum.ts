/**
 * Decides when a server with an empty store may join JetStream's metadata Raft group. Two empty servers could elect
 * each other, and the others would then delete their streams as orphans. So a new server runs without JetStream until
 * it is admitted, which requires a leader, and servers are admitted one at a time.
 *
 * A stand-in is a temporary, empty server that only votes. NATS needs one in two situations:
 * - Every disk was lost. The first validator then founds a new group, which takes two servers.
 * - Before 2.15, a lone survivor cannot lower its quorum. The stand-in votes under the name of the replaced server.
 *   In a pair, that loses no metadata, because every committed entry is on both servers.
 */
import type { MemberServer, Observation } from './roster.ts';

/** What only the owner of a server knows about it. */
export interface LocalState {
  /** Whether the server runs without JetStream because it has not been admitted. */
  readonly isWaiting: boolean;
  /** Whether it needed admission, unlike the servers that bootstrap a cluster. */
  readonly hasSuffix: boolean;
  /** Whether it has ever received Raft data from a leader. */
  readonly hasLog: boolean;
  /** The name of a replaced server that it still counts towards its quorum. */
  readonly replacedPeer: string | undefined;
  /** The name of the stand-in that this process runs. */
  readonly standIn: string | undefined;
}

/** `withdraw` makes an admitted server wait again, and `rename` restarts a rejected one with an empty store. */
export type QuorumStep = 'admit' | 'withdraw' | 'rename' | 'startStandIn' | 'stopStandIn';

/** An admitted server is absent while it restarts, so a lower rank is skipped only once it counts as down. */
const isNextToJoin = ({ downIds, members }: Observation, own: MemberServer): boolean =>
  members.every(({ id, isPeer, rank, state }) => {
    if (state === 'joining') return false;
    if (rank >= own.rank) return true;
    return state === 'absent' ? downIds.has(id) : isPeer;
  });

const stepWithLeader = (observation: Observation, own: MemberServer, local: LocalState): QuorumStep | undefined => {
  const { members, peers, previousPeers } = observation;
  // A rescue ends only when the group has shrunk, so a new peer would prolong it.
  if (local.isWaiting) return !peers.isRescued && isNextToJoin(observation, own) ? 'admit' : undefined;
  if (local.standIn !== undefined) {
    // A server that was already a peer at the previous observation has received the log.
    const voters = members.filter(({ id, state }) => state === 'working' && previousPeers?.ids?.has(id));
    return voters.length >= Math.min(2, members.length) ? 'stopStandIn' : undefined;
  }
  // The validator was added again before its server learned of its removal.
  return own.hasOldName && !own.isPeer && previousPeers?.ids?.has(own.id) === false ? 'rename' : undefined;
};

/** Returns the next step for a member's own server, or undefined to wait. */
export const nextQuorumStep = (
  observation: Observation,
  own: MemberServer,
  local: LocalState,
): QuorumStep | undefined => {
  const { hasLeader, isLeaderless, members, peers } = observation;
  if (hasLeader) return stepWithLeader(observation, own, local);
  const { hasLog, hasSuffix, isWaiting, replacedPeer, standIn } = local;
  const hasOtherVoter = [...peers.answering].some(
    (name) => name !== own.name && name !== standIn && !peers.disabled.has(name),
  );
  // Under `up`, one process runs all servers, and the stand-in belongs to the one that is not waiting.
  if (standIn !== undefined) return hasOtherVoter && !isWaiting ? 'stopStandIn' : undefined;
  if (!isLeaderless) return undefined;
  const isEmpty = ({ name, rank, state, validator }: MemberServer): boolean =>
    state === 'waiting' && name.endsWith(`-${validator}-${rank}`);
  const areOthersEmpty = !hasOtherVoter && members.every((member) => member === own || isEmpty(member));
  if (hasLog) return areOthersEmpty && !peers.canEvacuate && replacedPeer !== undefined ? 'startStandIn' : undefined;
  if (areOthersEmpty && members[0] === own) return isWaiting ? 'admit' : 'startStandIn';
  // The leader has gone before this server could join. If it already counts as a peer, its vote may be needed.
  return !isWaiting && hasSuffix && !own.isPeer ? 'withdraw' : undefined;
};
