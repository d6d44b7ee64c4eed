/**
 * Gives a received file the group that it would have if it had been written in place. The file is created in the
 * staging area, so it inherits nothing from the file that it replaces or from its directory.
 */

import { chownSync, rmSync, type Stats, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { systemCodeOf } from '../../cluster/errors.ts';
import { copyFile, partialFileName } from '../../cluster/files/move.ts';
import { groupBits, otherBits } from './modes.ts';

const setgidBit = 0o2000;
/** `EINVAL` means that a container's user namespace does not map the group. */
const refusalCodes = ['EPERM', 'EACCES', 'EINVAL', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'];

const trySetGroup = (path: string, gid: number): boolean => {
  try {
    if (statSync(path).gid !== gid) chownSync(path, -1, gid);
    return true;
  } catch (error) {
    if (!refusalCodes.includes(systemCodeOf(error))) throw error;
    return false;
  }
};

/**
 * Sets a staged file's group, and calls `install` with the file to move into place. That may be a temporary copy.
 * @param replaced the file at `destination`, if there is one
 */
export const withInheritedGroup = (
  stagedFile: string,
  destination: string,
  replaced: Stats | undefined,
  install: (source: string, isGroupRefused: boolean) => boolean,
): boolean => {
  const directory = statSync(dirname(destination));
  const directoryGid = (directory.mode & setgidBit) === 0 ? undefined : directory.gid;
  const gid = replaced?.gid ?? directoryGid;
  if (gid === undefined) return install(stagedFile, false);
  if (statSync(stagedFile).dev === directory.dev) {
    const hasGroup = trySetGroup(stagedFile, gid);
    if (hasGroup || gid !== directoryGid) return install(stagedFile, !hasGroup);
  }
  // A move to another disk would lose the group. A setgid directory gives the copy its group even if chown is refused.
  const copy = join(dirname(destination), partialFileName);
  try {
    copyFile(stagedFile, copy);
    const isInstalled = install(copy, !trySetGroup(copy, gid));
    if (isInstalled) rmSync(stagedFile);
    return isInstalled;
  } finally {
    rmSync(copy, { force: true });
  }
};

/** Limits the group's permissions to those of all other users, for a file that has passed to another group. */
export const withoutGroupPrivileges = (mode: number): number => mode & (~groupBits | ((mode & otherBits) << 3));
