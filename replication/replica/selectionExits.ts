/**
 * Reports files that were moved out of this replica's selection (`--only`). Nothing outside the selection is published,
 * so such a move is a deletion for the other replicas, although the user still sees the files in the folder. Each move
 * is logged, and appears in the status until it is undone or its old versions have expired.
 */
import { basename, join } from 'node:path';
import { commandText } from '../../cluster/commandText.ts';
import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import { isGitObject, isWithin, parentOf } from '../messages/paths.ts';
import type { LocalContext } from './context.ts';
import type { Disk, MissingFile } from './disk.ts';
import type { DateChange } from './history/dating.ts';
import { retentionMsOf } from './history/retention.ts';
import { paginate } from './pagination.ts';
import type { Replica } from './replica.ts';
import type { Yielder } from './yielder.ts';

/** A file or directory that has left the selection. */
interface SelectionExit {
  readonly from: string;
  readonly to: string;
  /** The old path of one of the files. */
  readonly sample: string;
  readonly fileCount: number;
  /** The last time at which the files were in the selection, in Unix ms. */
  readonly atMs: number;
}

/** Metadata key for the list of exits, oldest first. */
const exitsKey = 'selectionExits';
const exitsMax = 1_000;

const readExits = ({ records }: Replica): readonly SelectionExit[] =>
  (records.metadata(exitsKey) ?? []) as readonly SelectionExit[];

/** Whether the move was undone or the files were restored. The count tells a partial restore from a complete one. */
const hasReturned = (disk: Disk, { records }: Replica, { from, sample, fileCount }: SelectionExit): boolean => {
  if (disk.stat(sample) === undefined) return false;
  let count = from === sample ? 1 : 0;
  for (const page of paginate((after, limit) => records.diskRecordsBelow(from, after, limit)))
    count += page.filter(({ kind }) => kind !== 'folder').length;
  return count >= fileCount;
};

/** Returns where a file went when it left the selection. A restore can read it there, even without a server. */
export const findMovedPath = (replica: Replica, path: string): string | undefined => {
  const exit = readExits(replica).findLast(({ from }) => isWithin(path, from));
  return exit && exit.to + path.slice(exit.from.length);
};

/** Returns the exits that the user can still act on. */
export const listSelectionExits = (disk: Disk, replica: Replica): readonly SelectionExit[] =>
  readExits(replica).filter(
    (exit) =>
      exit.atMs > replica.history.nowMs - retentionMsOf(replica) &&
      !disk.isDeleted(exit.to) &&
      disk.isIgnored(exit.to) &&
      !hasReturned(disk, replica, exit),
  );

export const restoreCommand = ({ root }: Disk, { from, atMs }: SelectionExit): string =>
  commandText(['replicate', 'restore', join(root, from), '--at', new Date(atMs).toISOString()]);

/** Returns the largest directory that has moved as a whole. It never extends beyond the selected subfolder. */
const widenMove = (from: string, to: string, isMovedFolder: (path: string) => boolean): readonly [string, string] =>
  basename(from) === basename(to) && parentOf(to) !== '' && isMovedFolder(parentOf(from))
    ? widenMove(parentOf(from), parentOf(to), isMovedFolder)
    : [from, to];

const findExits = async (
  { disk, replica }: LocalContext,
  missingPaths: ReadonlySet<string>,
  dateChange: DateChange,
  yielder: Yielder,
): Promise<readonly SelectionExit[]> => {
  const { selection } = disk;
  if (selection === undefined) return [];
  const files: MissingFile[] = [];
  for (const path of missingPaths) {
    await yielder.yieldIfDue();
    const record = replica.records.file(path)?.disk;
    // git deletes objects all the time, and a moved repository is found by its other files.
    if (record !== undefined && record.kind !== 'folder' && !isGitObject(path)) files.push({ ...record, path });
  }
  if (files.length === 0) return [];
  const isMovedFolder = (path: string): boolean =>
    missingPaths.has(path) && selection.some((subfolder) => isWithin(path, subfolder));
  const exits = new Map<string, SelectionExit>();
  for (const [sample, newPath] of await disk.findMovedOut(files, yielder)) {
    const [from, to] = widenMove(sample, newPath, isMovedFolder);
    const key = `${from}\0${to}`;
    const { atMs: earlierMs = Number.POSITIVE_INFINITY, fileCount = 0 } = exits.get(key) ?? {};
    const atMs = Math.min(earlierMs, Math.floor(dateChange(sample).sinceMs) - 1);
    exits.set(key, { from, to, sample, fileCount: fileCount + 1, atMs });
  }
  return [...exits.values()];
};

/**
 * Stores and logs the moves among the missing paths, and drops the exits that have been resolved. Call it before the
 * deletions are recorded, so that a crash cannot publish them without a report.
 */
export const recordSelectionExits = async (
  { log }: ActorWorld,
  context: LocalContext,
  missingPaths: ReadonlySet<string>,
  dateChange: DateChange,
  yielder: Yielder,
): Promise<void> => {
  const { disk, replica } = context;
  if (disk.isReadOnly) return;
  const newExits = await findExits(context, missingPaths, dateChange, yielder);
  const openExits = listSelectionExits(disk, replica);
  if (newExits.length === 0 && openExits.length === readExits(replica).length) return;
  const earlierExits = openExits.filter(
    ({ from, to }) => !newExits.some((exit) => exit.from === from && exit.to === to),
  );
  await replica.tables.write(() =>
    replica.records.setMetadata(exitsKey, [...earlierExits, ...newExits].slice(-exitsMax)),
  );
  for (const exit of newExits)
    log.warn('left_selection', { path: exit.from, to: exit.to, command: restoreCommand(disk, exit) });
};
