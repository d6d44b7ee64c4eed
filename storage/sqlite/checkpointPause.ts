/**
 * A backup needs a store's main file to stay unchanged while it is copied. It therefore creates the file `<store>-copying`,
 * and the store's process postpones its checkpoints while that file exists. Writes continue in the write-ahead log.
 */
import { existsSync, rmSync, statSync } from 'node:fs';
import type Database from 'libsql';

/** SQLite's default checkpoint threshold. */
export const checkpointPages = 1_000;
/** A killed backup leaves its request behind, so a pause ends once the log exceeds both this size and the main file. */
const pausedLogBytes = 256_000_000;
/** The log shrinks to this size after a pause. */
const logBytes = 16_000_000;

export const pauseRequestPath = (file: string): string => `${file}-copying`;

/** Returns a function to call before each write. */
export const followPauseRequests = (file: string, db: Database.Database): (() => void) => {
  const request = pauseRequestPath(file);
  let isPaused = false;
  return () => {
    if (isPaused && statSync(`${file}-wal`).size > Math.max(pausedLogBytes, statSync(file).size))
      rmSync(request, { force: true });
    if (existsSync(request) === isPaused) return;
    isPaused = !isPaused;
    db.pragma(`wal_autocheckpoint = ${isPaused ? 0 : checkpointPages}`);
    db.pragma(`journal_size_limit = ${logBytes}`);
  };
};
