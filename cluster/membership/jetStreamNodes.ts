/**
 * Decides what a validator's departure means for JetStream. Only the validators that the cluster was created with store
 * JetStream data, so validators that were added under other names cannot take it over.
 */
import { type Member, MembershipError } from '../../protocol/membership/types.ts';
import type { ClusterFiles } from '../files/clusterFiles.ts';
import { initialValidatorNames } from '../files/servers/serverFile.ts';

type MemberList = readonly Pick<Member, 'name' | 'role'>[];

const jetStreamNodes = ({ config }: ClusterFiles): readonly string[] =>
  initialValidatorNames(config.nats.servers?.length ?? 0);

export const hasJetStream = (files: ClusterFiles, name: string): boolean => jetStreamNodes(files).includes(name);

const countJetStreamMembers = (files: ClusterFiles, members: MemberList): number =>
  members.filter(({ name, role }) => role === 'validator' && hasJetStream(files, name)).length;

/** Returns whether JetStream keeps its quorum if the servers of all non-members are disconnected at once. */
export const keepsJetStreamQuorum = (files: ClusterFiles, members: MemberList): boolean =>
  countJetStreamMembers(files, members) > jetStreamNodes(files).length / 2;

/**
 * @param members the members that remain after `name` has left
 * @throws MembershipError if none of them could store the JetStream data
 */
export const assertKeepsJetStream = (files: ClusterFiles, members: MemberList, name: string): void => {
  if (!hasJetStream(files, name) || countJetStreamMembers(files, members) > 0) return;
  const formerNodes = jetStreamNodes(files).filter((other) => other !== name);
  throw new MembershipError(
    'MEMBERSHIP_NO_VALIDATOR',
    'members',
    `${name} is the last validator that stores JetStream data, such as keyed actors and singletons. Only the original validators store it, so first add ${formerNodes.join(' or ')} again. If the machine has failed or was stolen, use isochron replace instead`,
  );
};
