/** Disk faults, as a process sees them when its disk is full, read-only or failing. */
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readDiskSpace } from '../../../cluster/files/diskSpace.ts';
import type { EndFault } from './lift.ts';

const messages = {
  ENOSPC: 'no space left on device',
  EROFS: 'read-only file system',
  EACCES: 'permission denied',
  EIO: 'i/o error',
} as const;

/** Creates a system error for a disk fault. The default is a full disk. */
export const diskError = (code: keyof typeof messages = 'ENOSPC'): Error =>
  Object.assign(new Error(`${code}: ${messages[code]}`), { code });

/** Makes every call of one method of a disk or store fail, until the fault is lifted. */
export const failDisk = <T extends object>(disk: T, name: keyof T, error = diskError()): EndFault => {
  const descriptor = Object.getOwnPropertyDescriptor(disk, name);
  const value = (): never => {
    throw error;
  };
  Object.defineProperty(disk, name, { configurable: true, writable: true, value });
  return () => {
    if (descriptor === undefined) delete disk[name];
    else Object.defineProperty(disk, name, descriptor);
  };
};

/** Fills the file system that contains `folder`. Use it only on a small file system that the test created. */
export const fillDisk = (folder: string): EndFault => {
  const filler = join(folder, 'filler');
  try {
    writeFileSync(filler, Buffer.alloc(readDiskSpace(folder).freeBytes + 1_048_576));
  } catch {
    // The write is expected to fail once the disk is full.
  }
  return () => rmSync(filler);
};

/** Copies a folder, and returns a function that rolls the folder back to the copy, as restoring an old backup would. */
export const snapshotFolder = (folder: string): (() => void) => {
  const copy = `${folder}.kept`;
  rmSync(copy, { recursive: true, force: true });
  cpSync(folder, copy, { recursive: true });
  return () => {
    rmSync(folder, { recursive: true });
    cpSync(copy, folder, { recursive: true });
  };
};
