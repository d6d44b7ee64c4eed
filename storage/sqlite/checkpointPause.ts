/**
 * A backup needs a store's main file to stay unchanged while it is copied. It therefore creates the file `<store>-copying`,
 * and the store's process postpones its checkpoints while that file exists. Writes continue in the write-ahead log.
 */
import { existsSync, realpathSync, rmSync, statfsSync, statSync } from 'node:fs';
import type Database from 'libsql';

/** SQLite's default checkpoint threshold. */
export const checkpointPages = 1_000;
/** During a pause, the log may grow to this size or to that of the main file. */
const pausedLogBytes = 256_000_000;
/** The log shrinks to this size after a pause. */
const logBytes = 16_000_000;

export const pauseRequestPath = (file: string): string => `${realpathSync(file)}-copying`;

/** A killed backup leaves its request behind. The checkpoint after a pause may need as much space as the log has taken. */
const isLogTooLarge = (file: string): boolean => {
  const { bavail, bsize } = statfsSync(file);
  const { size } = statSync(`${file}-wal`);
  return size > Math.max(pausedLogBytes, statSync(file).size) || size > (bavail * bsize) / 2;
};

/** Returns a function to call before each write. */
export const followPauseRequests = (path: string, db: Database.Database): (() => void) => {
  if (path === ':memory:') return () => {};
  // SQLite keeps the log beside the target of a symbolic link, and the working directory may change.
  const file = realpathSync(path);
  const request = pauseRequestPath(file);
  let isPaused = false;
  return () => {
    if (isPaused && isLogTooLarge(file)) rmSync(request, { force: true });
    if (existsSync(request) === isPaused) return;
    isPaused = !isPaused;
    db.pragma(`wal_autocheckpoint = ${isPaused ? 0 : checkpointPages}`);
    db.pragma(`journal_size_limit = ${logBytes}`);
  };
};
