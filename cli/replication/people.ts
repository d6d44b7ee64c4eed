/** `isochron replicate people|remove|rotate-key` list the replicas of a sync group and control their access. */

import { resolve } from 'node:path';
import { UsageError } from '../../cluster/errors.ts';
import { createShareCoordinator } from '../../replication/process/credentials.ts';
import { fetchMembers, removeRegion, type ShareMembers } from '../../replication/process/members.ts';
import { readReplicaConfig, saveShareKeys } from '../../replication/process/regionFile.ts';
import { rotateGroupKey } from '../../replication/process/rotation.ts';
import type { Arguments } from '../arguments.ts';
import { confirm } from '../confirm.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { formatDuration } from '../times.ts';

const resolveFolderArgument = ({ cwd }: Context, args: Arguments<'replicate'>): string =>
  resolve(cwd, args.paths[0] ?? '.');

const openCoordinator = (context: Context, args: Arguments<'replicate'>) => {
  const folder = resolveFolderArgument(context, args);
  const replicaConfig = readReplicaConfig(folder);
  const coordinator = createShareCoordinator(context, replicaConfig, (keys, rotation) =>
    saveShareKeys(folder, keys, rotation),
  );
  context.onExit(() => coordinator.close());
  return { coordinator, replicaConfig };
};

const replicaColumns = (nowMs: number): readonly TableColumn<ShareMembers['people'][number]>[] => [
  {
    title: 'replica',
    text: ({ isSelf, region: replicaName }) => (isSelf ? `${replicaName} (this folder)` : replicaName),
  },
  { title: 'access', text: ({ may: access }) => (access === 'read' ? 'read' : 'read and write') },
  {
    title: 'state',
    text: ({ atMs, isRunning, outage }) => {
      if (outage !== undefined) return 'not syncing';
      if (isRunning) return 'running';
      return atMs === undefined ? 'never seen' : `last seen ${formatDuration(nowMs - atMs)} ago`;
    },
    colour: ({ isRunning, outage }) => (isRunning && outage === undefined ? 'green' : 'yellow'),
  },
];

export const listReplicas = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { clock, output } = context;
  const { coordinator, replicaConfig } = openCoordinator(context, args);
  const members = await fetchMembers(coordinator, replicaConfig, clock);
  output.result(members, () => tableLines(replicaColumns(clock.now()), members.people, output).join('\n'));
  if (!members.isOwnServer)
    output.message(`the owner of ${replicaConfig.nats ?? 'the server'} controls who else can log in to it`);
};

export const removeReplica = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode> => {
  const { clock, output } = context;
  const { region: replicaName } = args;
  if (replicaName === undefined)
    throw new UsageError('replicate remove needs --region with the replica to remove; see: isochron replicate people');
  const { share: syncGroup } = readReplicaConfig(resolveFolderArgument(context, args));
  if (!(await confirm(context, `Remove '${replicaName}' from '${syncGroup}'?`))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const { coordinator, replicaConfig } = openCoordinator(context, args);
  const removal = await removeRegion(coordinator, replicaConfig, replicaName, clock);
  const isLoginRevoked = removal.ended.includes('login');
  const isKeyRotated = removal.ended.includes('key');
  const effects = [
    isLoginRevoked && 'can no longer log in',
    isKeyRotated && 'cannot read anything stored from now on',
  ].filter(Boolean);
  output.result(removal, () => `'${replicaName}' ${effects.join(', and ')}`);
  for (const note of removal.notes) output.message(note);
  return exitCodes.ok;
};

export const rotateKey = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { output } = context;
  const { coordinator, replicaConfig } = openCoordinator(context, args);
  const rotation = await rotateGroupKey(coordinator, replicaConfig);
  output.result(
    rotation,
    () => `'${replicaConfig.share}' has a new key, which was given to: ${rotation.recipients.join(', ')}`,
  );
  output.message('remove any of these replicas that you do not recognise; data stored earlier keeps its old key');
  for (const note of rotation.notes) output.warn(note);
};
