/** Chooses the sync group of a command that runs on a server's directory without `--share`. */
import { isHostDirectory, readHostFile } from '../../replication/host/hostFile.ts';
import { syncGroupNameDefault } from '../../replication/process/regionFile.ts';
import type { Context } from '../context.ts';

/**
 * Returns the server's only sync group, so that an omitted option does not add an unencrypted one next to it. Among
 * several groups it does not guess, because an invitation to the wrong one would disclose its files.
 * @param mustEncrypt whether the user has asked for an encrypted group
 */
export const defaultHostedGroup = ({ output }: Context, dir: string, mustEncrypt = false): string => {
  const groups = isHostDirectory(dir) ? readHostFile(dir).shares : {};
  const names = Object.keys(groups);
  const [first] = names;
  if (first === undefined || names.includes(syncGroupNameDefault)) return syncGroupNameDefault;
  if (names.length === 1 && (!mustEncrypt || groups[first]?.isEncrypted === true)) return first;
  output.warn(
    `adding the ${mustEncrypt ? 'encrypted' : 'unencrypted'} sync group '${syncGroupNameDefault}'; to use an existing group (${names.join(', ')}), name it with --share`,
  );
  return syncGroupNameDefault;
};
