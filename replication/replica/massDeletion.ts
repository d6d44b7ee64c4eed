/**
 * A mass deletion that awaits the user's decision. It comprises the paths that the guard holds (deletionGuard.ts), and
 * those that this replica had deleted below their common ancestor without a pause, before the guard took notice.
 * Confirming and undoing both act on this one stored list.
 */
import { commandText } from '../../cluster/commandText.ts';
import { utf8 } from '../../protocol/bytes.ts';
import type { FileMetadata } from '../messages/change.ts';
import { hashOf } from '../messages/content.ts';
import { ReplicationError } from '../messages/errors.ts';
import { commonAncestorOf, isWithin } from '../messages/paths.ts';
import { desiredFileOf } from '../messages/versions.ts';
import type { LocalContext } from './context.ts';
import type { Replica } from './replica.ts';
import { findSyncedPart } from './syncedDeletions.ts';
import type { Yielder } from './yielder.ts';

export interface MassDeletion {
  /** It changes whenever the deletion gains a path, so that no decision covers more than the user has seen. */
  readonly id: string;
  /** The common ancestor of its paths, or an empty string for the whole synced folder. */
  readonly folder: string;
  /** When its first path disappeared, in Unix ms. */
  readonly sinceMs: number;
  readonly fileCount: number;
  readonly bytes: number;
  /** How many of its files were synced before the guard held the rest. */
  readonly syncedCount: number;
  /** The entry of the status's `failures` that reports it. */
  readonly failure: string;
}

interface HeldFiles {
  /** The number of files that a confirmation deletes. */
  readonly count: number;
  /** When the first of them disappeared, in Unix ms. */
  readonly sinceMs: number;
  /** Releases up to 0.11 do not store it. The next scan adds it. */
  readonly deletion?: MassDeletion;
}

interface DeletedPaths {
  readonly held: readonly string[];
  readonly synced: readonly string[];
}

/** Metadata key for `DeletionGuard.heldCount`. It includes directories, and omits files whose content exists elsewhere. */
export const heldDeletionsKey = 'doubted';
const heldFilesKey = 'heldFiles';
/** The paths have their own metadata key, because every status request reads the other two. */
const deletedPathsKey = 'massDeletionPaths';
/** Metadata key for the time of the last confirmed deletion, in Unix ms. A later mass deletion does not include it. */
const confirmedAtKey = 'deletionConfirmedAt';
/** Metadata key that is set once the user has begun to undo the current mass deletion. */
const undoKey = 'massDeletionUndo';
/** The key under which a mass deletion is reported in `ReplicaContext.failures`. */
const failureKey = 'deletions_wait';
const idLength = 8;

const readHeldFiles = ({ records }: Replica): HeldFiles | undefined => {
  const heldCount = Number(records.metadata(heldDeletionsKey) ?? 0);
  if (heldCount === 0) return undefined;
  return (records.metadata(heldFilesKey) as HeldFiles | undefined) ?? { count: heldCount, sinceMs: 0 };
};

/** Returns the number of deleted files that await confirmation, even while the replica is stopped. */
export const countHeldFiles = (replica: Replica): number => readHeldFiles(replica)?.count ?? 0;

export const findMassDeletion = (replica: Replica): MassDeletion | undefined => readHeldFiles(replica)?.deletion;

/**
 * Returns the paths of the mass deletion, if there is one.
 * @param id the deletion that the user has seen
 * @throws ReplicationError `PREVIEW_OUTDATED` if that is not the current one
 */
export const readDeletedPaths = (replica: Replica, id: string | undefined): DeletedPaths => {
  const heldFiles = readHeldFiles(replica);
  if (heldFiles === undefined && id === undefined) return { held: [], synced: [] };
  if (heldFiles?.deletion === undefined || heldFiles.deletion.id !== (id ?? heldFiles.deletion.id))
    throw new ReplicationError(
      'PREVIEW_OUTDATED',
      'that mass deletion has changed or has been decided; check the status of the folder again',
    );
  return replica.records.metadata(deletedPathsKey) as DeletedPaths;
};

export const holdsAnyOf = (replica: Replica, paths: readonly string[]): boolean => {
  if (findMassDeletion(replica) === undefined) return false;
  const heldPaths = new Set(readDeletedPaths(replica, undefined).held);
  return paths.some((path) => heldPaths.has(path));
};

export const beginUndo = ({ records, tables }: Replica): Promise<void> =>
  tables.write(() => records.setMetadata(undoKey, true));

/** Whether an undo has yet to bring back some of these paths. However few they are, their deletion must not be synced. */
export const isUndoIncomplete = (replica: Replica, missingPaths: ReadonlySet<string>): boolean =>
  replica.records.metadata(undoKey) === true && holdsAnyOf(replica, [...missingPaths]);

/** Returns what a path of a mass deletion held last, or undefined if another replica has deleted or recreated it since. */
export const findLastVersion = (replica: Replica, path: string, isHeld: boolean): FileMetadata | undefined => {
  const versions = replica.records.file(path)?.versions;
  if (versions === undefined) return undefined;
  const current = desiredFileOf(versions);
  if (isHeld) return current.kind === 'deleted' ? undefined : current;
  return current.kind === 'deleted' ? replica.history.timeline.lastDeleted(path)?.file : undefined;
};

/** Lets the next scan sync the held deletions, and those of the files that a missing disk or a link hides. */
export const confirmDeletions = (
  { deletionGuard, disk, replica }: Pick<LocalContext, 'deletionGuard' | 'disk' | 'replica'>,
  id?: string,
): void => {
  if (deletionGuard.runningUndoCount > 0)
    throw new ReplicationError('PREVIEW_OUTDATED', 'the mass deletion is being undone, so nothing was deleted');
  const heldPaths = new Set(readDeletedPaths(replica, id).held);
  // A mass deletion does not include the hidden files.
  const masks = id === undefined ? disk.masks : [];
  deletionGuard.confirmation = (path) => heldPaths.has(path) || masks.some((mask) => isWithin(path, mask.path));
  if (id === undefined) disk.acceptMasks();
};

/** Ends the hold, once the confirmed deletions have been recorded. */
export const endConfirmedDeletion = async (context: LocalContext): Promise<void> => {
  const { history, records, tables } = context.replica;
  await tables.write(() => records.setMetadata(confirmedAtKey, history.nowMs));
  context.deletionGuard.forgetRecentDeletions();
  await releaseDeletions(context);
};

export const releaseDeletions = async ({ deletionGuard, failures, replica }: LocalContext): Promise<void> => {
  if (deletionGuard.heldCount > 0)
    await replica.tables.write(() => {
      replica.records.setMetadata(heldDeletionsKey, 0);
      replica.records.removeMetadata(deletedPathsKey);
      replica.records.removeMetadata(undoKey);
    });
  deletionGuard.heldCount = 0;
  failures.delete(failureKey);
};

/** What a scan has found missing. */
interface Hold {
  readonly paths: ReadonlySet<string>;
  /** When the first of the paths disappeared, in Unix ms. It is ignored if deletions are already held. */
  readonly sinceMs: number;
  readonly vanishedCount: number;
}

/** Stores the mass deletion, and reports it as a failure. */
export const holdDeletions = async (context: LocalContext, hold: Hold, yielder: Yielder): Promise<void> => {
  const { deletionGuard, disk, failures, onFailure, replica } = context;
  const earlier = readHeldFiles(replica);
  const heldSinceMs = earlier?.sinceMs || hold.sinceMs;
  const held = [...hold.paths].sort();
  // The folder never narrows, or files that come back would make the synced part disappear from the deletion.
  const folder = held.reduce(commonAncestorOf, earlier?.deletion?.folder ?? held[0] ?? '');
  const confirmedAtMs = Number(replica.records.metadata(confirmedAtKey) ?? 0);
  const heldPart = { paths: held, folder, sinceMs: heldSinceMs, confirmedAtMs };
  const { paths: synced, sinceMs } = await findSyncedPart(replica, heldPart, yielder);
  const earlierPaths = new Set(earlier?.deletion ? Object.values(readDeletedPaths(replica, undefined)).flat() : []);
  const hasGrown = [held, synced].some((paths) => paths.some((path) => !earlierPaths.has(path)));
  const hasChanged = hasGrown || earlierPaths.size !== held.length + synced.length;
  const heldSize = await measure(held, (path) => replica.records.file(path)?.disk, yielder);
  const syncedSize = await measure(synced, (path) => findLastVersion(replica, path, false), yielder);
  // An undo that was interrupted can be repeated with the same ID.
  const keptId = hasGrown ? undefined : earlier?.deletion?.id;
  const id = keptId ?? hashOf(utf8(JSON.stringify([heldSinceMs, held, synced]))).slice(0, idLength);
  const counts = { gone: heldSize.count, all: replica.records.counts().files };
  const subject = counts.gone > 0 ? `${counts.gone} of ${counts.all} files` : `${hold.vanishedCount} empty directories`;
  const failure = `${subject} have vanished; these deletions were not synced to other computers. ${adviceText(disk.root, id)}`;
  const fileCount = heldSize.count + syncedSize.count;
  const bytes = heldSize.bytes + syncedSize.bytes;
  const deletion = { id, folder, sinceMs, fileCount, bytes, syncedCount: syncedSize.count, failure };
  if (hasChanged || deletionGuard.heldCount !== hold.vanishedCount || earlier?.deletion?.failure !== failure)
    await replica.tables.write(() => {
      replica.records.setMetadata(heldDeletionsKey, hold.vanishedCount);
      replica.records.setMetadata(heldFilesKey, {
        count: counts.gone,
        sinceMs: heldSinceMs,
        deletion,
      } satisfies HeldFiles);
      replica.records.setMetadata(deletedPathsKey, { held, synced } satisfies DeletedPaths);
    });
  deletionGuard.heldCount = hold.vanishedCount;
  if (!failures.has(failureKey)) onFailure?.(new ReplicationError('MANY_DELETIONS', failure, counts));
  failures.set(failureKey, failure);
};

const adviceText = (root: string, id: string): string => {
  const command = (name: string): string => commandText(['replicate', name, root, '--deletion', id]);
  return `Is a disk unmounted? If you meant to delete them, run: ${command('allow-deletions')}. To bring them back, run: ${command('restore')}`;
};

/** Adds up the files and links among these paths. */
const measure = async (
  paths: readonly string[],
  find: (path: string) => Pick<FileMetadata, 'kind' | 'size'> | undefined,
  yielder: Yielder,
) => {
  const total = { count: 0, bytes: 0 };
  for (const path of paths) {
    await yielder.yieldIfDue();
    const file = find(path);
    if (file === undefined || file.kind === 'folder') continue;
    total.count++;
    total.bytes += file.size;
  }
  return total;
};
