/**
 * A backup needs a store's main file to stay unchanged while it is copied. It therefore creates the file
 * `<store>-copying`, and the store's process postpones its checkpoints while that file exists. Writes continue in the
 * write-ahead log.
 */
import { existsSync, realpathSync, rmSync, statfsSync, statSync } from 'node:fs';
import type { Clock } from '../../timing/clock.ts';

/** SQLite's default checkpoint threshold. */
export const checkpointPages = 1_000;
/**
 * While checkpoints are paused, the write-ahead log may grow to this size or to that of the main file, whichever is
 * larger.
 */
const pausedWalBytesMax = 256_000_000;
/** An older request is that of a killed backup. A live one would only have to start its copy again. */
const pauseMsMax = 900_000;

export const pauseRequestPath = (file: string): string => `${realpathSync(file)}-copying`;

export const isPauseRequested = (file: string): boolean => existsSync(pauseRequestPath(file));

/**
 * Whether the write-ahead log has grown so large that the pause must end, for example because the backup was killed.
 * The next checkpoint may need as much free disk space as the log occupies.
 */
const isLogTooLarge = (file: string): boolean => {
  const { bavail, bsize } = statfsSync(file);
  const { size } = statSync(`${file}-wal`);
  return size > Math.max(pausedWalBytesMax, statSync(file).size) || size > (bavail * bsize) / 2;
};

/** Returns a function that tells whether checkpoints must be postponed. Call it before each transaction. */
export const followPauseRequests = (path: string, clock: Clock | undefined): (() => boolean) => {
  if (path === ':memory:') return () => false;
  // Resolve the path once, because SQLite keeps its log beside a symbolic link's target, and the working directory may
  // change.
  const file = realpathSync(path);
  const requestPath = pauseRequestPath(file);
  const elapsedMs = (): number => clock?.elapsed() ?? 0;
  let pausedAtMs: number | undefined;
  return () => {
    if (pausedAtMs !== undefined && (elapsedMs() - pausedAtMs > pauseMsMax || isLogTooLarge(file)))
      rmSync(requestPath, { force: true });
    pausedAtMs = existsSync(requestPath) ? (pausedAtMs ?? elapsedMs()) : undefined;
    return pausedAtMs !== undefined;
  };
};
