/**
 * Computes the storage limit of the folder server. nats-server hangs on a full disk, whereas at its own limit it
 * rejects new writes and keeps serving everything else. It therefore gets a limit that leaves some disk space free.
 * Changing the limit requires a restart, because version 2.9 cannot reload it.
 */

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { systemCodeOf } from '../../cluster/errors.ts';
import { readDiskSpace } from '../../cluster/files/diskSpace.ts';
import { nearlyFullFraction } from '../messages/hosting.ts';

const bytesPerMb = 1_048_576;
/** Fraction of the disk reserved for other uses. */
const reservedFraction = 0.05;
const reservedBytesMax = 10_240 * bytesPerMb;
/** A restart interrupts every replica, so the limit is raised only if the free space has grown by this factor. */
const growthFactor = 1.1;
/**
 * Below this much free space, any write may fail, including the writes that the server makes on startup and shutdown.
 */
const diskFullThresholdBytes = bytesPerMb;

export interface Capacity {
  readonly usedBytes: number;
  /** The total number of bytes that the server may store, including `usedBytes`. */
  readonly capacityBytes: number;
  /** Whether less than half of the reserved space is free, regardless of what is using the disk. */
  readonly isDiskLow: boolean;
  readonly isDiskFull: boolean;
}

/** Counts the stored bytes, which takes seconds for a large store. */
export const measureCapacity = async (dir: string, configuredMb?: number): Promise<Capacity> =>
  estimateCapacity(await measureDirectoryBytes(join(dir, 'jetstream')), dir, configuredMb);

/** Computes the capacity for a known usage, which takes only one system call. */
export const estimateCapacity = (usedBytes: number, dir: string, configuredMb = Number.POSITIVE_INFINITY): Capacity => {
  const { totalBytes, freeBytes } = readDiskSpace(dir);
  const reservedBytes = Math.min(totalBytes * reservedFraction, reservedBytesMax);
  const capacityBytes = Math.max(
    bytesPerMb,
    Math.min(configuredMb * bytesPerMb, usedBytes + freeBytes - reservedBytes),
  );
  return {
    usedBytes,
    capacityBytes,
    isDiskLow: freeBytes < reservedBytes / 2,
    isDiskFull: freeBytes < diskFullThresholdBytes,
  };
};

/** The largest limit that nats-server accepts. It applies when a disk does not report its size. */
const storageLimitMaxMb = 1_000_000_000;
export const storageLimitMb = ({ capacityBytes }: Capacity): number =>
  Math.min(storageLimitMaxMb, Math.floor(capacityBytes / bytesPerMb));

/**
 * Whether the server's storage limit must change to match the free disk space. Low usage does not prevent an increase,
 * because the server may have rejected and rolled back an upload that was too large.
 */
export const needsNewLimit = (limitMb: number, capacity: Capacity): boolean => {
  const { isDiskLow, usedBytes } = capacity;
  const limitBytes = limitMb * bytesPerMb;
  const newLimitBytes = storageLimitMb(capacity) * bytesPerMb;
  if (isDiskLow) return usedBytes < limitBytes && newLimitBytes < limitBytes;
  return newLimitBytes - usedBytes > Math.max(0, limitBytes - usedBytes) * growthFactor + bytesPerMb;
};

export const summarizeFreeSpace = (limitMb: number, { isDiskFull, isDiskLow, capacityBytes, usedBytes }: Capacity) => {
  const limitBytes = Math.min(limitMb * bytesPerMb, capacityBytes);
  const freeBytes = isDiskFull ? 0 : Math.max(0, limitBytes - usedBytes);
  return { freeBytes, isNearlyFull: isDiskLow || freeBytes < limitBytes * nearlyFullFraction, isDiskFull };
};

const measureDirectoryBytes = async (dir: string): Promise<number> => {
  let bytes = 0;
  // The directory does not exist before the server's first start.
  const names = await readdir(dir, { recursive: true }).catch(() => []);
  for (const name of names) bytes += await readFileSize(join(dir, name));
  return bytes;
};

/** Returns 0 for a file that the server has removed in the meantime. */
const readFileSize = async (file: string): Promise<number> => {
  try {
    const stats = await stat(file);
    return stats.isFile() ? stats.size : 0;
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return 0;
    throw error;
  }
};
