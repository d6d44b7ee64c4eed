/**
 * Makes a write-ahead log durable that another process has written. SQLite accepts every complete transaction that it
 * can read from the log, including one that is only in the page cache because its flush has not ended or has failed.
 *
 * SQLite locks only the main file, so closing a descriptor of the log releases no lock.
 */
import { closeSync, existsSync, fdatasyncSync, openSync, readSync, realpathSync, writeSync } from 'node:fs';

const chunkBytes = 1_048_576;

/** Linux treats pages as clean after a failed flush, so a later flush writes them only if they are written again. */
const rewrite = (descriptor: number): void => {
  const chunk = Buffer.allocUnsafe(chunkBytes);
  for (let offset = 0; ; ) {
    const length = readSync(descriptor, chunk, 0, chunkBytes, offset);
    if (length === 0) return;
    offset += writeSync(descriptor, chunk, 0, length, offset);
  }
};

const withLog = (file: string, work: (descriptor: number) => void, flags: string): void => {
  const log = `${realpathSync(file)}-wal`;
  if (!existsSync(log)) return;
  const descriptor = openSync(log, flags);
  try {
    work(descriptor);
  } finally {
    closeSync(descriptor);
  }
};

const errorCodeOf = (error: unknown): unknown => (error as NodeJS.ErrnoException).code;

/**
 * Flushes the log that a killed process has left, before anything is read from it or appended to it. The caller must
 * hold the file's lock.
 */
export const flushLeftoverLog = (file: string): void => {
  const rewriteAndFlush = (descriptor: number): void => {
    try {
      rewrite(descriptor);
    } catch (error) {
      // A full copy-on-write file system refuses even this, and the store must still open so that it can be emptied.
      if (errorCodeOf(error) !== 'ENOSPC' && errorCodeOf(error) !== 'EDQUOT') throw error;
    }
    fdatasyncSync(descriptor);
  };
  withLog(file, rewriteAndFlush, 'r+');
};

/** Flushes the log of a process that may be running, so that a copy of it holds nothing that a power cut could undo. */
export const flushForeignLog = (file: string): void => {
  try {
    // Only Windows needs write access for a flush.
    withLog(file, fdatasyncSync, process.platform === 'win32' ? 'r+' : 'r');
  } catch (error) {
    // A log that has just been deleted was checkpointed, and read-only media have nothing to flush.
    if (!['ENOENT', 'EROFS', 'EINVAL'].includes(String(errorCodeOf(error)))) throw error;
  }
};
