/** Finds the part of a slow deletion that was synced before the guard held the rest. */
import { type ChangeEvent, startOf } from '../messages/change.ts';
import { ancestorsOf } from '../messages/paths.ts';
import { deletionWindowMs } from './deletionGuard.ts';
import type { Replica } from './replica.ts';
import type { Yielder } from './yielder.ts';

interface HeldPart {
  readonly paths: readonly string[];
  readonly folder: string;
  /** When the first of the paths disappeared, in Unix ms. */
  readonly sinceMs: number;
  /** Deletions up to this time have been confirmed. */
  readonly confirmedAtMs: number;
}

interface Deletion {
  readonly version: ChangeEvent;
  readonly untilMs: number;
}

/** A scan may date the two paths of a move this far apart. */
const moveToleranceMs = 2_000;

/** Returns the paths that this replica had deleted below the folder without a pause, and when the deletion began. */
export const findSyncedPart = async (replica: Replica, held: HeldPart, yielder: Yielder) => {
  const { history, records, region } = replica;
  const deletions = new Map<string, Deletion>();
  let { sinceMs } = held;
  for (const { path, untilMs } of history.timeline.listDeletions(region, held.folder, held.confirmedAtMs)) {
    await yielder.yieldIfDue();
    if (untilMs < sinceMs - deletionWindowMs) break;
    const winner = records.file(path)?.versions[0];
    // The path may have been recreated since, and even deleted again by another replica.
    if (winner?.file.kind !== 'deleted' || (winner.region !== region && startOf(winner) > untilMs)) continue;
    const version = deletions.has(path) ? undefined : history.timeline.lastDeleted(path);
    if (version !== undefined) deletions.set(path, { version, untilMs });
    sinceMs = Math.min(sinceMs, untilMs);
  }
  if (deletions.size === 0) return { paths: [], sinceMs };
  const movedPaths = await findMovedPaths(replica, held.paths, [...deletions.values()], yielder);
  return { paths: [...deletions.keys()].filter((path) => !movedPaths.has(path)).sort(), sinceMs };
};

/** A move keeps a file's content and its modification time. */
const identityOf = ({ file }: ChangeEvent): string => `${file.hash} ${file.modifiedMs}`;

/** Returns the old paths of the files that were only moved, and of the directories that held nothing else. */
const findMovedPaths = async (
  { records }: Replica,
  heldPaths: readonly string[],
  deletions: readonly Deletion[],
  yielder: Yielder,
): Promise<ReadonlySet<string>> => {
  const latestStarts = new Map<string, number>();
  const note = async (version: ChangeEvent | undefined): Promise<void> => {
    await yielder.yieldIfDue();
    if (version?.file.kind !== 'file') return;
    latestStarts.set(identityOf(version), Math.max(startOf(version), latestStarts.get(identityOf(version)) ?? 0));
  };
  for (const path of heldPaths) await note(records.file(path)?.versions[0]);
  for (const { version } of deletions) {
    await note(version);
    await note(records.findByContent(version.file.hash, version.file.size)?.versions[0]);
  }
  const wasMoved = ({ untilMs, version }: Deletion): boolean =>
    (latestStarts.get(identityOf(version)) ?? 0) > Math.max(startOf(version), untilMs - moveToleranceMs);
  const withAncestors = (files: readonly Deletion[]): readonly string[] =>
    files.flatMap(({ version: { file } }) => [file.path, ...ancestorsOf(file.path)]);
  const files = deletions.filter(({ version }) => version.file.kind !== 'folder');
  const keptPaths = new Set(withAncestors(files.filter((deletion) => !wasMoved(deletion))));
  return new Set(withAncestors(files.filter(wasMoved)).filter((path) => !keptPaths.has(path)));
};
