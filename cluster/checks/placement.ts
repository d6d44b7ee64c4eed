/** Summarises where the stored data is, for `status` and for the commands that take a validator away. */
import { isLoopback } from '../../bus/nats/servers.ts';
import type { Placement } from '../../protocol/health.ts';
import { toServerUrls } from '../../protocol/membership/multiaddr.ts';
import { majorityOf, validatorSetId } from '../../protocol/membership/servers.ts';
import { hostAndPort } from '../files/servers/addresses.ts';
import { completeReplicas, type PlacementStep } from '../host/servers/jetStreamPlan.ts';
import type { MemberServer, Observation } from '../host/servers/roster.ts';
import type { Members } from '../host/servers/serverIdentity.ts';

interface RaftGroup {
  readonly ids: ReadonlySet<string>;
  readonly completeIds: readonly string[];
  readonly hasLeader: boolean;
}

/** Whether acknowledged writes of a group may be on no other member. A member that is only down still has its disk. */
const dependsOn = ({ completeIds, hasLeader, ids }: RaftGroup, own: MemberServer, members: readonly MemberServer[]) => {
  const hasCopy = ({ hasOldName, id, state }: MemberServer): boolean =>
    state === 'absent' ? ids.has(id) && !hasOldName : completeIds.includes(id);
  const others = members.filter((member) => member !== own && hasCopy(member));
  if (hasLeader && others.some(({ state }) => state === 'working')) return false;
  return ids.size - others.length >= majorityOf(ids.size);
};

/** Lists the machine of each server. One loopback address means that all servers are on this machine. */
const listHosts = ({ members }: Observation, membership: Members, ownUrl: string): Placement['hosts'] =>
  members.map(({ validator }) => {
    const listedUrl = membership.members.find(({ name }) => name === validator)?.addresses.flatMap(toServerUrls)[0];
    const url = isLoopback(hostAndPort(ownUrl).host) ? ownUrl : listedUrl;
    return { validator, host: url === undefined ? validator : hostAndPort(url).host };
  });

export const describePlacement = (
  observation: Observation,
  membership: Members,
  step: PlacementStep,
  ownUrl: string,
): Placement => {
  const { hasLeader, leaving, members, peers, secondVoter, workingIds } = observation;
  const otherServers = [...leaving, ...(secondVoter === undefined ? [] : [secondVoter])];
  const memberServers = [...members, ...otherServers.filter(({ isSpare }) => isSpare)];
  const validatorsOf = (ids: Iterable<string>): string[] =>
    [...ids].flatMap((id) => memberServers.find((server) => server.id === id)?.validator ?? []).sort();
  const groups: readonly RaftGroup[] = [
    { ids: peers.listedIds, completeIds: [...workingIds], hasLeader },
    ...[...peers.streams].map(([name, stream]) => ({ ...stream, completeIds: completeReplicas(observation, name) })),
  ];
  const summaries = groups.map(({ completeIds, ids }) => ({ replicas: ids.size, holders: validatorsOf(completeIds) }));
  const isSoleHolder = (member: MemberServer): boolean =>
    groups.some((group) => validatorsOf(group.ids).includes(member.validator) && dependsOn(group, member, members));
  return {
    validatorSet: validatorSetId(membership),
    isSettled: step.type === 'done',
    canRunAlone: peers.canEvacuate,
    groups: [...new Map(summaries.map((summary) => [JSON.stringify(summary), summary])).values()],
    hosts: listHosts(observation, membership, ownUrl),
    working: members.flatMap(({ state, validator }) => (state === 'working' ? validator : [])),
    soleHolders: members.filter(isSoleHolder).map(({ validator }) => validator),
  };
};
