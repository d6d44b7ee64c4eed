/**
 * A lock that the operating system releases when its process exits, like flock(2). Unlike a process ID, it means the same
 * in every container and sandbox. Node.js cannot lock files, so the lock is SQLite's lock on an empty database.
 */
import { closeSync, existsSync, openSync, rmSync, statSync } from 'node:fs';
import { loadSqlite, toStoreError } from './database.ts';

/** How long to wait for the lock, because another process may only be probing it. */
const acquireWaitMs = 200;

export interface FileLock {
  /** Deletes the lock file and releases the lock. */
  release(): void;
}

const isBusy = (file: string, error: unknown): boolean => toStoreError(file, error).code === 'STORE_LOCKED';
const inodeOf = (file: string): bigint | undefined => statSync(file, { bigint: true, throwIfNoEntry: false })?.ino;

/**
 * Takes the lock, or returns undefined if it is held. The caller must keep the result, because garbage collection would
 * release the lock.
 * @throws if the file cannot be created, its file system has no locks, or libsql is missing
 */
export const tryAcquireLock = (file: string): FileLock | undefined => {
  // An existing file is not opened here, because closing it would release any lock that this process holds on it.
  if (!existsSync(file)) closeSync(openSync(file, 'a', 0o600));
  const inode = inodeOf(file);
  const db = new (loadSqlite())(file, { timeout: acquireWaitMs });
  try {
    db.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
  } catch (error) {
    db.close();
    if (isBusy(file, error)) return undefined;
    throw error;
  }
  if (inodeOf(file) !== inode) {
    // The previous holder deleted the file while this process was waiting, so this lock excludes nobody.
    db.close();
    return tryAcquireLock(file);
  }
  return {
    release: () => {
      try {
        if (inodeOf(file) === inode) rmSync(file);
      } finally {
        db.close();
      }
    },
  };
};

/** Tests the lock without writing. The state is unknown if the file is missing or cannot be opened. */
export const probeLock = (file: string): 'held' | 'free' | 'unknown' => {
  if (!existsSync(file)) return 'unknown';
  try {
    const db = new (loadSqlite())(file, { timeout: 0 });
    try {
      db.exec('SELECT count(*) FROM sqlite_schema');
      return 'free';
    } finally {
      db.close();
    }
  } catch (error) {
    return isBusy(file, error) ? 'held' : 'unknown';
  }
};
