/** Moves files reliably, including across file systems and on file systems without hard links. */
import {
  chmodSync,
  closeSync,
  constants,
  copyFileSync,
  fsyncSync,
  linkSync,
  lstatSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { copyUntilEof } from '../../storage/copyUntilEof.ts';
import { systemCodeOf } from '../errors.ts';

/** The temporary name of a file being copied across file systems. Files with this name are never replicated. */
export const partialFileName = '.isochron-arriving.part';

/** Moves a file atomically, so that `to` always holds either the old file or the new one. */
export const moveFile = (from: string, to: string): void => {
  try {
    renameSync(from, to);
  } catch (error) {
    if (systemCodeOf(error) !== 'EXDEV') throw error;
    const temporaryFile = join(dirname(to), partialFileName);
    try {
      copyFile(from, temporaryFile);
      renameSync(temporaryFile, to);
    } catch (copyError) {
      rmSync(temporaryFile, { force: true });
      throw copyError;
    }
    rmSync(from, { force: true });
  }
};

/** Moves a file only if `to` does not exist, and returns whether it did. */
export const moveIfAbsent = (from: string, to: string): boolean => {
  try {
    linkSync(from, to);
    rmSync(from, { force: true });
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST' || lstatSync(to, { throwIfNoEntry: false }) !== undefined) return false;
    // Falls back to a rename, in case the file system has no hard links. Any other problem makes the rename fail too.
    moveFile(from, to);
    return true;
  }
};

/** Copies a file with its permissions and timestamps. */
export const copyFile = (from: string, to: string): void => {
  const { atimeMs, mode, mtimeMs } = statSync(from);
  rmSync(to, { force: true });
  try {
    copyFileSync(from, to, constants.COPYFILE_FICLONE_FORCE);
  } catch {
    // Most file systems cannot clone a file. Any other problem makes the copy fail too.
    copyUntilEof(from, to);
  }
  chmodSync(to, mode);
  utimesSync(to, new Date(atimeMs), new Date(mtimeMs));
  const fd = openSync(to, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
};
