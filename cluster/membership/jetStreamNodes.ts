/**
 * Decides what a validator's departure means for JetStream. Only the validators that the cluster was created with store
 * JetStream data, so validators that were added under other names cannot take it over.
 */
import type { Member } from '../../protocol/membership/types.ts';
import type { ClusterFiles } from '../files/clusterFiles.ts';
import { initialValidatorNames } from '../files/servers/serverFile.ts';

type MemberList = readonly Pick<Member, 'name' | 'role'>[];

export const jetStreamNodes = ({ config }: Pick<ClusterFiles, 'config'>): readonly string[] =>
  initialValidatorNames(config.nats.servers?.length ?? 0);

export const hasJetStream = (files: ClusterFiles, name: string): boolean => jetStreamNodes(files).includes(name);

const countJetStreamMembers = (files: ClusterFiles, members: MemberList): number =>
  members.filter(({ name, role }) => role === 'validator' && hasJetStream(files, name)).length;

/** Returns whether JetStream keeps its quorum if the servers of all non-members are disconnected at once. */
export const keepsJetStreamQuorum = (files: ClusterFiles, members: MemberList): boolean =>
  countJetStreamMembers(files, members) > jetStreamNodes(files).length / 2;
