/**
 * Dates the changes that a scan finds. A change that the file watcher reports has just happened. Any other change
 * happened at some time since the previous full scan, and the disk's change times (ctime) give an estimate.
 */
import type { ChangeDate } from '../../messages/lifetime.ts';
import { parentOf } from '../../messages/paths.ts';
import type { LocalContext } from '../context.ts';
import { isDiskFull } from '../disk.ts';
import type { Replica } from '../replica.ts';

/** Metadata key for the start of the last complete scan, in Unix ms. */
export const scannedAtKey = 'scannedAt';
/** Metadata key for the time at which the replica last had all of the server's changes, in Unix ms. */
export const caughtUpAtKey = 'caughtUpAt';

/** Stores one of the two times above. A full disk leaves the earlier time, which only makes a restore more cautious. */
export const recordProgress = async ({ records, tables }: Replica, key: string, atMs: number): Promise<void> => {
  try {
    await tables.write(() => records.setMetadata(key, Math.floor(atMs)));
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }
};

export type DateChange = (path: string) => ChangeDate;

export const dateWatchedChanges =
  ({ replica }: LocalContext): DateChange =>
  () => ({ sinceMs: replica.history.nowMs });

export const dateUnwatchedChanges = ({ disk, replica: { history, records } }: LocalContext): DateChange => {
  const startMs = history.nowMs;
  const scannedAtMs = records.metadata(scannedAtKey) as number | undefined;
  // The files of a new replica enter the sync group together, however old they are.
  if (scannedAtMs === undefined && records.newestFiles(1).length === 0) return () => ({ sinceMs: startMs });
  const fromMs = Math.min(scannedAtMs ?? 0, startMs);
  // The watcher would have reported an earlier change, so an older ctime belongs to a file that was moved here.
  const runningUntilMs = Math.max(fromMs, Number(records.metadata(caughtUpAtKey) ?? 0));
  // A deleted file, and a file in a renamed directory, leave their trace only in an ancestor's change time.
  const estimate = (path: string): number => {
    const changedAtMs = disk.changedAtMs(path) ?? 0;
    if (changedAtMs > runningUntilMs) return Math.min(changedAtMs, history.nowMs);
    return path === '' ? startMs : estimate(parentOf(path));
  };
  return (path) => ({ sinceMs: estimate(path), unwatched: [fromMs, history.nowMs] });
};
