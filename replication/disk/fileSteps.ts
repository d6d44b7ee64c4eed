/** Single steps with files that work on every kind of disk: on those mounted inside, and without second names or permissions. */
import {
  type BigIntStats,
  chmodSync,
  closeSync,
  fstatSync,
  linkSync,
  lstatSync,
  openSync,
  readSync,
  renameSync,
  rmdirSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { systemCodeOf } from '../../cluster/errors.ts';
import { copyFile } from '../../cluster/files/move.ts';
import { newPiece, pieceBytes } from '../messages/change.ts';
import type { WantedFile } from '../region/disk.ts';

/** A second name for the file, so that its own is never empty; a copy where the disk has no such names. */
export const keepAlso = (file: string, place: string): void => {
  try {
    linkSync(file, place);
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return;
    copyFile(file, `${place}.new`);
    renameSync(`${place}.new`, place);
  }
};

export const isMissing = (error: unknown): boolean => ['ENOENT', 'ENOTDIR'].includes(systemCodeOf(error));

/** Undefined also for what this process may not see. */
export const statOf = (path: string): BigIntStats | undefined => {
  try {
    return lstatSync(path, { bigint: true, throwIfNoEntry: false });
  } catch {
    return undefined;
  }
};

export const readPart = (path: string, offset: number, length: number): Uint8Array => {
  const file = openSync(path, 'r');
  try {
    const size = Math.min(length, Math.max(0, fstatSync(file).size - offset));
    const bytes = size === pieceBytes ? newPiece() : new Uint8Array(size);
    let at = 0;
    while (at < bytes.length) {
      const count = readSync(file, bytes, at, bytes.length - at, offset + at);
      if (count === 0) break;
      at += count;
    }
    return bytes.subarray(0, at);
  } finally {
    closeSync(file);
  }
};

/** Some disks know no permissions. */
export const setMode = (path: string, mode: number): void => {
  try {
    if (statSync(path).mode !== mode) chmodSync(path, mode);
  } catch (error) {
    if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(systemCodeOf(error))) throw error;
  }
};

/** Times before 1970 need a `Date`: Node takes a negative number for the present. */
export const setTimes = (path: string, { modifiedMs }: Pick<WantedFile, 'modifiedMs'>): void => {
  const time = new Date(modifiedMs);
  utimesSync(path, time, time);
};

export const removeFolder = (path: string): boolean => {
  try {
    rmdirSync(path);
    return true;
  } catch (error) {
    if (['ENOTEMPTY', 'EEXIST'].includes(systemCodeOf(error))) return false;
    throw error;
  }
};
