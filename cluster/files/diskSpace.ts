/** Measures the total and free space of a disk. */
import { execFileSync } from 'node:child_process';
import { type StatsFs, statfsSync } from 'node:fs';

interface DiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

const unknownSpace: DiskSpace = { totalBytes: 0, freeBytes: Number.POSITIVE_INFINITY };

/** Returns the size and free space of the disk at `path`. Some network drives do not report them. */
export const readDiskSpace = (path: string): DiskSpace => {
  try {
    const stats = statfsSync(path);
    const blockSize = detectBlockSize(path, stats);
    return stats.blocks > 0
      ? { totalBytes: stats.blocks * blockSize, freeBytes: stats.bavail * blockSize }
      : unknownSpace;
  } catch {
    // A disk that cannot be measured must not be reported as full.
    return unknownSpace;
  }
};

/** The largest real block size. A larger `bsize`, as on virtiofs (Docker Desktop), NFS and ZFS, is a transfer size. */
const blockBytesMax = 65_536;
const blockSizeCache = new Map<number, number>();

/**
 * Returns the block size. POSIX counts blocks in units of `frsize` (sys/statvfs.h), which only Node.js 24 and later
 * report.
 */
const detectBlockSize = (path: string, { bsize, frsize }: StatsFs & { readonly frsize?: number }): number => {
  if (frsize !== undefined || bsize <= blockBytesMax) return frsize ?? bsize;
  const blockSize =
    blockSizeCache.get(bsize) ?? Number(execFileSync('stat', ['-f', '-c', '%S', path], { encoding: 'utf8' }));
  blockSizeCache.set(bsize, blockSize);
  return blockSize;
};
