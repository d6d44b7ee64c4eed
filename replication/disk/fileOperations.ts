/**
 * File operations that work on every file system, including nested mounts and those without hard links or permissions.
 */
import {
  type BigIntStats,
  chmodSync,
  closeSync,
  fstatSync,
  linkSync,
  lstatSync,
  openSync,
  readlinkSync,
  readSync,
  renameSync,
  rmdirSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { systemCodeOf } from '../../cluster/errors.ts';
import { copyFile } from '../../cluster/files/move.ts';
import { acquirePieceBuffer, pieceBytes } from '../messages/content.ts';
import type { TargetFile } from '../replica/disk.ts';

/** Hard-links a file so that its original path never disappears. Falls back to a copy if hard links are unsupported. */
export const linkOrCopy = (file: string, target: string): void => {
  try {
    linkSync(file, target);
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return;
    copyFile(file, `${target}.new`);
    renameSync(`${target}.new`, target);
  }
};

/** Whether a path does not exist. An ancestor may have been replaced by a file, or by a link that forms a loop. */
export const isNotFoundError = (error: unknown): boolean =>
  ['ENOENT', 'ENOTDIR', 'ELOOP'].includes(systemCodeOf(error));

/** Returns undefined if the path is missing or inaccessible. */
export const tryLstat = (path: string): BigIntStats | undefined => {
  try {
    return lstatSync(path, { bigint: true, throwIfNoEntry: false });
  } catch {
    return undefined;
  }
};

/** Returns undefined if the path is missing, inaccessible or not a link. */
export const tryReadLink = (path: string): string | undefined => {
  try {
    return tryLstat(path)?.isSymbolicLink() ? readlinkSync(path) : undefined;
  } catch {
    // The link was replaced between the two calls.
    return undefined;
  }
};

export const readPart = (path: string, offset: number, length: number): Uint8Array => {
  const file = openSync(path, 'r');
  try {
    const size = Math.min(length, Math.max(0, fstatSync(file).size - offset));
    const bytes = size === pieceBytes ? acquirePieceBuffer() : new Uint8Array(size);
    let filledBytes = 0;
    while (filledBytes < bytes.length) {
      const bytesRead = readSync(file, bytes, filledBytes, bytes.length - filledBytes, offset + filledBytes);
      if (bytesRead === 0) break;
      filledBytes += bytesRead;
    }
    return bytes.subarray(0, filledBytes);
  } finally {
    closeSync(file);
  }
};

const setuidAndSetgidBits = 0o6000;

/** Sets the file mode, unless the file system does not support permissions. */
export const setMode = (path: string, mode: number): void => {
  try {
    if (statSync(path).mode !== mode) chmodSync(path, mode);
  } catch (error) {
    if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(systemCodeOf(error))) throw error;
    // A systemd sandbox can refuse every mode with these bits, which must not leave a private directory readable.
    if ((mode & setuidAndSetgidBits) !== 0) setMode(path, mode & ~setuidAndSetgidBits);
  }
};

/**
 * Sets the access and modification times. It passes a `Date` to support times before 1970, because Node.js treats a
 * negative number as the current time.
 */
export const setTimes = (path: string, { modifiedMs }: Pick<TargetFile, 'modifiedMs'>): void => {
  const time = new Date(modifiedMs);
  utimesSync(path, time, time);
};

export const removeDirectoryIfEmpty = (path: string): boolean => {
  try {
    rmdirSync(path);
    return true;
  } catch (error) {
    if (['ENOTEMPTY', 'EEXIST'].includes(systemCodeOf(error))) return false;
    throw error;
  }
};
