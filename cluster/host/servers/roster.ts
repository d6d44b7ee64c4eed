/** Matches the observed JetStream peers with the membership: which servers stay, which join and which must leave. */
import { serverName } from '../../../bus/nats/serverConfig.ts';
import { majorityOf, validatorsWithServer } from '../../../protocol/membership/servers.ts';
import { highestAssignedRank } from '../../../protocol/membership/successor.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import { type Peers, peerIdOf } from '../../../storage/jetstream/peers.ts';
import { initialValidatorNames } from '../../files/servers/serverFile.ts';
import { type Members, rankFromTags, suffixesUpTo, withRank } from './serverIdentity.ts';

/** The current server of a member. */
export interface MemberServer {
  readonly id: string;
  readonly name: string;
  readonly validator: string;
  readonly rank: number;
  /** A `waiting` server responds without JetStream, and a `joining` one runs it but is not a peer yet. */
  readonly state: 'working' | 'joining' | 'waiting' | 'absent';
  readonly isPeer: boolean;
  /** Whether the validator was replaced or added again after its server got this name. */
  readonly hasOldName: boolean;
  /** The names that the validator's earlier servers may have had, oldest first. */
  readonly formerNames: readonly string[];
}

/** A peer that is not the current server of any member. */
export interface LeavingServer {
  readonly id: string;
  /** The server's name, or its ID if no running server remembers the name. */
  readonly name: string;
  readonly validator: string | undefined;
  readonly isWorking: boolean;
  /** Whether it is a spare, which releases up to 0.7 started next to a validator's own server. */
  readonly isSpare: boolean;
  /** Whether its validator now runs on an empty disk. Only that permits giving up data that no other server has. */
  readonly isReplaced: boolean;
}

export interface Roster {
  readonly peers: Peers;
  /** Whether JetStream has a leader that can commit. A leader that has lost its quorum takes a while to notice. */
  readonly hasLeader: boolean;
  /** The IDs of the peers that respond and run JetStream. */
  readonly workingIds: ReadonlySet<string>;
  /** The members' servers, in the order of rank. */
  readonly members: readonly MemberServer[];
  readonly leaving: readonly LeavingServer[];
  /** The server that stays as the second voter, because a nats-server before 2.15 cannot elect itself. */
  readonly secondVoter: LeavingServer | undefined;
  /** Whether a server belongs to a validator that this process has not learned of yet. */
  readonly isMembershipStale: boolean;
}

const describeMember = ({ name: validator, rank = 0 }: Member, cluster: string, peers: Peers): MemberServer => {
  const names = suffixesUpTo(rank).map((suffix) => serverName(cluster, withRank(validator, suffix)));
  const newestName = serverName(cluster, withRank(validator, rank));
  const isInUse = (name: string): boolean => peers.answering.has(name) || peers.listedIds.has(peerIdOf(name));
  const name = names.findLast(isInUse) ?? newestName;
  const id = peerIdOf(name);
  const isPeer = peers.listedIds.has(id);
  const stateIfEnabled = isPeer ? 'working' : 'joining';
  const stateIfAnswering = peers.disabled.has(name) ? 'waiting' : stateIfEnabled;
  return {
    id,
    name,
    validator,
    rank,
    state: peers.answering.has(name) ? stateIfAnswering : 'absent',
    isPeer,
    hasOldName: name !== newestName && validator !== initialValidatorNames(rank).at(-1),
    formerNames: names.slice(0, names.indexOf(name)),
  };
};

/** The number of spare names that releases up to 0.7 reserved for each rank. */
const sparesPerRank = 2;

/** Recovers a peer's name. A restarted cluster knows only the IDs of absent peers, so the usual names are tried. */
const identifyPeer = (id: string, { cluster, membership }: RosterContext, peers: Peers) => {
  const rankMax = highestAssignedRank(membership);
  const memberNames = membership.members.flatMap(({ name, role }) => (role === 'validator' ? name : []));
  for (const validator of new Set([...memberNames, ...initialValidatorNames(rankMax)])) {
    const base = serverName(cluster, validator);
    const ownNames = suffixesUpTo(rankMax).map((suffix) => withRank(base, suffix));
    const spareNames = Array.from({ length: sparesPerRank * (rankMax + 1) }, (_, index) => `${base}-spare-${index}`);
    const name = [...ownNames, ...spareNames].find((candidate) => peerIdOf(candidate) === id);
    if (name !== undefined) return { name, validator, isSpare: spareNames.includes(name) };
  }
  const name = peers.namesById.get(id);
  const validator = name?.slice(serverName(cluster, '').length).replace(/-\d+$/, '');
  return { name: name ?? id, validator, isSpare: false };
};

interface RosterContext {
  readonly cluster: string;
  readonly membership: Members;
  readonly configuredNames: readonly string[];
}

export const buildRoster = (context: RosterContext, peers: Peers): Roster => {
  const { cluster, configuredNames, membership } = context;
  const { answering, disabled, listedIds } = peers;
  const members = validatorsWithServer(membership, configuredNames).map((member) =>
    describeMember(member, cluster, peers),
  );
  const runningIds = [...answering].filter((name) => !disabled.has(name)).map(peerIdOf);
  const workingIds = new Set(runningIds.filter((id) => listedIds.has(id)));
  const replacedMembers = members.filter(({ formerNames }) =>
    formerNames.some((name) => listedIds.has(peerIdOf(name))),
  );
  const otherServers = [...listedIds]
    .filter((id) => members.every((member) => member.id !== id))
    .map((id): LeavingServer => {
      const identity = identifyPeer(id, context, peers);
      const isReplaced = replacedMembers.some(({ validator }) => validator === identity.validator);
      return { id, ...identity, isWorking: workingIds.has(id), isReplaced };
    })
    // Spares come first, because they count as replaced only while their validator's former server is a peer.
    .sort((a, b) => Number(b.isSpare) - Number(a.isSpare) || a.name.localeCompare(b.name));
  const needsSecondVoter = !peers.canEvacuate && members.filter(({ isPeer }) => isPeer).length < 2;
  const countReplicas = ({ id }: LeavingServer) => [...peers.streams.values()].filter(({ ids }) => ids.has(id)).length;
  const [secondVoter] = otherServers
    .filter(({ isWorking }) => needsSecondVoter && isWorking)
    .sort((a, b) => countReplicas(b) - countReplicas(a));
  const ranks = [...peers.tags.values()].flatMap((tags) => rankFromTags(tags) ?? []);
  return {
    peers,
    hasLeader: peers.ids !== undefined && (peers.isRescued || workingIds.size >= majorityOf(listedIds.size)),
    workingIds,
    members,
    leaving: otherServers.filter((server) => server !== secondVoter),
    secondVoter,
    isMembershipStale: ranks.some((rank) => rank > highestAssignedRank(membership)),
  };
};

/** A roster, with what earlier observations add to it. */
export interface Observation extends Roster {
  readonly previousPeers: Peers | undefined;
  /** The replicas of each stream that have been seen complete since they joined it. */
  readonly caughtUpIds?: ReadonlyMap<string, ReadonlySet<string>> | undefined;
  /** Whether there has been no leader for longer than an election takes. */
  readonly isLeaderless: boolean;
  /** The IDs of the servers that have not worked for longer than a restart or a renewal of the routes takes. */
  readonly downIds: ReadonlySet<string>;
}
