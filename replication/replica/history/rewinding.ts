/**
 * Point-in-time views: compares a file or directory at a past time with its current state.
 *
 * A git repository that still exists is left untouched, because it has its own history and rewinding it would lose
 * commits. A deleted repository is restored in full.
 */
import type { Clock } from '../../../timing/clock.ts';
import { detectedAtMs, type FileMetadata } from '../../messages/change.ts';
import { isWithin, joinPath, repositoryOf } from '../../messages/paths.ts';
import type { ReplicaContext } from '../context.ts';
import { type Disk, type DiskEntry, type ReadPart, readAndHash } from '../disk.ts';
import { paginate } from '../pagination.ts';
import type { FileRecord } from '../records.ts';
import type { Replica } from '../replica.ts';
import { Yielder } from '../yielder.ts';

export interface RestoreRequest {
  /** The file or directory to restore. */
  readonly path: string;
  /** The point in time, in Unix ms. */
  readonly atMs: number;
  /** Restricts the restore to these files in the directory. */
  readonly only?: readonly string[] | undefined;
  /** The destination. Default: the original path. */
  readonly to?: string | undefined;
  /** Whether to archive the files that were created after `atMs`. */
  readonly removeLater?: boolean | undefined;
}

/** The dependencies of a restore. The optional fields are present only while the replica is running. */
export interface RestoreContext
  extends Partial<Pick<ReplicaContext, 'coordinator' | 'downloads' | 'peers' | 'dirtyPaths'>> {
  readonly replica: Replica;
  readonly disk: Disk;
  /** Makes the replica publish the list of content that it is missing. */
  readonly publishMissingBlobs?: () => void;
}

export interface OperationContext {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** What a restore would do. */
export interface RestorePreview {
  /** Files that do not currently exist. */
  readonly missing: readonly string[];
  /** Files that currently have different content. */
  readonly changed: readonly string[];
  /** Number of files that are already in the requested state. */
  readonly same: number;
  /** Files created after the restore point. They are kept unless `removeLater` is set. */
  readonly later: readonly string[];
  /** Number of files whose content must come from another machine. */
  readonly elsewhere: number;
  /** Git repositories that are left untouched. */
  readonly repositories: readonly string[];
}

export interface PointInTimeView {
  readonly files: readonly FileMetadata[];
  /** Files and directories created after the restore point, with children before their parent. */
  readonly later: readonly FileMetadata[];
  readonly repositories: readonly string[];
}

/** Returns the destination path of a restored file. */
export const destinationPathOf = ({ path, to: destination = path }: RestoreRequest, file: FileMetadata): string =>
  path === '' ? joinPath(destination, file.path) : `${destination}${file.path.slice(path.length)}`;

/** Works out which files the requested path held at `request.atMs`, and which files have been added since. */
export const buildPointInTimeView = async (
  { disk, replica }: RestoreContext,
  request: RestoreRequest,
  yielder: Yielder,
): Promise<PointInTimeView> => {
  const { atMs, only: requestedPaths, path, to: destination = path } = request;
  const skippedRepositories = new Set<string>();
  const isSkipped = (file: FileMetadata): boolean => {
    const repository = repositoryOf(file.path);
    if (destination !== path || repository === undefined || isWithin(path, repository)) return false;
    if (!skippedRepositories.has(repository) && disk.stat(`${repository}/HEAD`) === undefined) return false;
    skippedRepositories.add(repository);
    return true;
  };
  const oldVersions = replica.history.versionsAt(path, atMs).map(({ file }) => file);
  const isNewerThanTarget = (file: FileMetadata): boolean => file.path !== path && file.modifiedMs > atMs;
  const selectedPaths = requestedPaths === undefined ? undefined : new Set(requestedPaths);
  const changedFiles = oldVersions.filter((file) => selectedPaths?.has(file.path) !== false && !isSkipped(file));
  const unchangedRecords =
    requestedPaths === undefined
      ? await findFilesWithoutHistory(replica, path, new Set(oldVersions.map((file) => file.path)), yielder)
      : [];
  const syncGroupCreatedAtMs = unchangedRecords.some((record) => addedAtMs(record) > atMs)
    ? await findShareCreationTime(replica, yielder)
    : 0;
  const isNew = (record: FileRecord): boolean => addedAtMs(record) > atMs && atMs >= syncGroupCreatedAtMs;
  const addedFiles = unchangedRecords.filter(isNew).map(winningFile);
  const currentFiles: FileMetadata[] = [];
  // The path may be a single file, which is not among the files below it.
  const ownRecord = oldVersions.length === 0 ? replica.records.file(path) : undefined;
  if (ownRecord !== undefined && hasUnscannedChange(disk, ownRecord, atMs)) currentFiles.push(winningFile(ownRecord));
  for (const record of unchangedRecords.filter((candidate) => !isNew(candidate))) {
    await yielder.yieldIfDue();
    // A restore to another destination also needs the files that have not changed.
    if (destination !== path || (hasUnscannedChange(disk, record, atMs) && !isSkipped(winningFile(record))))
      currentFiles.push(winningFile(record));
  }
  return {
    files: [...changedFiles.filter((file) => !isNewerThanTarget(file)), ...currentFiles].filter(isFile),
    later: [...changedFiles.filter(isNewerThanTarget), ...addedFiles]
      .filter((file) => !isSkipped(file))
      .sort((a, b) => (a.path < b.path ? 1 : -1)),
    repositories: [...skippedRepositories],
  };
};

const winningFile = ({ versions: [winner] }: FileRecord): FileMetadata => winner.file;

/**
 * Whether a file has been deleted, or edited after `atMs`, without a scan noticing it. This happens while the replica is
 * stopped. The recorded version is then the one to restore, although it is not in the history yet.
 */
const hasUnscannedChange = (disk: Disk, record: FileRecord, atMs: number): boolean => {
  const file = winningFile(record);
  if (record.writeState !== 'done' || !isFile(file) || file.modifiedMs > atMs || disk.isIgnored(file.path))
    return false;
  const entry = disk.stat(file.path);
  return entry === undefined || (entry.stamp !== record.disk?.stamp && entry.modifiedMs > atMs);
};

const isFile = ({ kind }: FileMetadata): boolean => kind === 'file';

/** Returns the records of the files below `path` that are on disk and not in `pathsWithHistory`. */
const findFilesWithoutHistory = async (
  { records }: Replica,
  path: string,
  pathsWithHistory: ReadonlySet<string>,
  yielder: Yielder,
): Promise<readonly FileRecord[]> => {
  const matches: FileRecord[] = [];
  for (const page of paginate((after, limit) => records.filesBelow(path, after, limit))) {
    await yielder.yieldIfDue();
    matches.push(...page.filter((record) => record.disk !== undefined && !pathsWithHistory.has(record.path)));
  }
  return matches;
};

/** Returns when a file was added to the sync group, or 0 if a later change has overwritten that information. */
const addedAtMs = ({ versions: [winner] }: FileRecord): number =>
  winner.type === 'CREATE' ? Math.max(detectedAtMs(winner), winner.updatedAt.ms) : 0;

/**
 * Returns when the sync group was created. Files found by the initial scan predate the group, so a restore to an
 * earlier time must not treat them as newly added.
 */
const findShareCreationTime = async ({ records }: Replica, yielder: Yielder): Promise<number> => {
  let earliestMs = Number.POSITIVE_INFINITY;
  for (const page of paginate((after, limit) => records.filesBelow('', after, limit))) {
    await yielder.yieldIfDue();
    for (const { versions } of page) earliestMs = Math.min(earliestMs, detectedAtMs(versions[0]) || earliestMs);
  }
  return earliestMs;
};

export const previewRestore = async (
  context: RestoreContext,
  request: RestoreRequest,
  { clock, signal }: OperationContext,
): Promise<RestorePreview> => {
  const { disk } = context;
  const yielder = new Yielder(clock, signal);
  const { files, later: newerFiles, repositories } = await buildPointInTimeView(context, request, yielder);
  const preview = { missing: [] as string[], changed: [] as string[], same: 0, elsewhere: 0 };
  for (const file of files) {
    await yielder.yieldIfDue();
    const target = destinationPathOf(request, file);
    const entry = disk.stat(target);
    if (entry?.kind === 'file' && (await hashFileOnDisk(context, target, entry, yielder)) === file.hash) {
      preview.same++;
      continue;
    }
    (entry === undefined ? preview.missing : preview.changed).push(target);
    if (findLocalReaders(context, file).length === 0) preview.elsewhere++;
  }
  return {
    ...preview,
    later: newerFiles
      .filter(({ kind, path }) => kind !== 'folder' && disk.stat(path) !== undefined)
      .map((file) => file.path),
    repositories,
  };
};

/** Archives the files that were created after the restore point, and returns their paths. */
export const archiveNewerFiles = async (
  context: RestoreContext,
  newerFiles: readonly FileMetadata[],
  yielder: Yielder,
): Promise<readonly string[]> => {
  const { disk, dirtyPaths } = context;
  const removedPaths: string[] = [];
  for (const { path } of newerFiles) {
    const entry = disk.stat(path);
    if (entry === undefined) continue;
    const hash = entry.kind === 'file' ? await hashFileOnDisk(context, path, entry, yielder) : undefined;
    // A file has no hash if it changed while it was being read. Leave it, because it is in use.
    if (entry.kind === 'file' && hash === undefined) continue;
    if (!disk.remove(path, entry.stamp, hash)) continue;
    dirtyPaths?.add(path);
    if (entry.kind !== 'folder') removedPaths.push(path);
  }
  return removedPaths;
};

/** Returns the hash of the file on disk, or undefined if it changed while it was being read. */
export const hashFileOnDisk = async (
  { disk, replica }: { readonly disk: Disk; readonly replica: Replica },
  path: string,
  entry: DiskEntry,
  yielder: Yielder,
): Promise<string | undefined> => {
  const diskRecord = replica.records.file(path)?.disk;
  if (diskRecord?.stamp === entry.stamp) return diskRecord.hash;
  const hash = await readAndHash(entry.size, (offset, length) => disk.read(path, offset, length), yielder);
  return disk.stat(path)?.stamp === entry.stamp ? hash : undefined;
};

/** Returns readers for the local copies of some content. */
export const findLocalReaders = (
  { disk, replica }: RestoreContext,
  { data, hash, size }: FileMetadata,
): readonly ReadPart[] => {
  const archivedName = replica.history.findByContent(hash)?.name;
  const duplicatePath = replica.records.findByContent(hash, size)?.path;
  const sources: ReadPart[] = [];
  if (data !== undefined) sources.push(() => data);
  if (archivedName !== undefined) sources.push((offset, length) => disk.readArchived(archivedName, offset, length));
  if (duplicatePath !== undefined) sources.push((offset, length) => disk.read(duplicatePath, offset, length));
  return sources;
};
