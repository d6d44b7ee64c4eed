/**
 * Point-in-time views: compares a file or directory at a past time with its current state.
 *
 * A git repository that still exists is left untouched, because it has its own history and rewinding it would lose
 * commits. A deleted repository is restored in full.
 */
import type { Clock } from '../../../timing/clock.ts';
import { detectedAtMs, type FileMetadata } from '../../messages/change.ts';
import { isWithin, joinPath, repositoryOf } from '../../messages/paths.ts';
import { type Disk, type DiskEntry, type ReadPart, readAndHash, Yielder } from '../disk.ts';
import { type FileRecord, paginate } from '../records.ts';
import type { Replica } from '../replica.ts';
import type { ReplicaContext } from '../site.ts';

export interface RestoreRequest {
  /** The file or directory to restore. */
  readonly path: string;
  /** The point in time, in Unix ms. */
  readonly atMs: number;
  /** Restricts the restore to these files in the directory. */
  readonly only?: readonly string[] | undefined;
  /** The destination. Default: the original path. */
  readonly to?: string | undefined;
  /** Whether to move files that were created later to the archive. */
  readonly removeLater?: boolean | undefined;
}

/** The dependencies of a restore. The optional fields are present only while the replica is running. */
export interface RestoreContext
  extends Partial<Pick<ReplicaContext, 'coordinator' | 'downloads' | 'others' | 'touched'>> {
  readonly replica: Replica;
  readonly disk: Disk;
  /** Makes the replica publish the list of content that it is missing. */
  readonly publishRequests?: () => void;
}

export interface TaskContext {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** What a restore would do. */
export interface RestorePreview {
  /** Files that do not currently exist. */
  readonly missing: readonly string[];
  /** Files that currently have different content. */
  readonly changed: readonly string[];
  readonly same: number;
  /** Files that were created later. They are kept unless `removeLater` is set. */
  readonly later: readonly string[];
  /** Number of files whose content must come from another machine. */
  readonly elsewhere: number;
  /** Git repositories that are left untouched. */
  readonly repositories: readonly string[];
}

export interface PointInTimeView {
  readonly files: readonly FileMetadata[];
  /** Files and directories created later, with children before their parent. */
  readonly later: readonly FileMetadata[];
  readonly repositories: readonly string[];
}

/** Returns the destination path of a restored file. */
export const destinationPathOf = ({ path, to = path }: RestoreRequest, file: FileMetadata): string =>
  path === '' ? joinPath(to, file.path) : `${to}${file.path.slice(path.length)}`;

export const viewAtTime = async (
  { disk, replica }: RestoreContext,
  request: RestoreRequest,
  yielder: Yielder,
): Promise<PointInTimeView> => {
  const { atMs, only, path, to = path } = request;
  const skippedRepositories = new Set<string>();
  const isSkipped = (file: FileMetadata): boolean => {
    const repository = repositoryOf(file.path);
    if (to !== path || repository === undefined || isWithin(path, repository)) return false;
    if (!skippedRepositories.has(repository) && disk.stat(`${repository}/HEAD`) === undefined) return false;
    skippedRepositories.add(repository);
    return true;
  };
  const known = replica.history.at(path, atMs).map(({ file }) => file);
  const isLater = (file: FileMetadata): boolean => file.path !== path && file.modifiedMs > atMs;
  const wanted = only === undefined ? undefined : new Set(only);
  const changed = known.filter((file) => wanted?.has(file.path) !== false && !isSkipped(file));
  const unchanged =
    only === undefined
      ? await findFilesWithoutHistory(replica, path, new Set(known.map((one) => one.path)), yielder)
      : [];
  const shareCreatedMs = unchanged.some((one) => addedAtMs(one) > atMs)
    ? await findShareCreationTime(replica, yielder)
    : 0;
  const isNew = (one: FileRecord): boolean => addedAtMs(one) > atMs && atMs >= shareCreatedMs;
  const currentFiles = (isAddedLater: boolean) =>
    unchanged.filter((one) => isNew(one) === isAddedLater).map(({ versions: [{ file }] }) => file);
  return {
    // A restore to another destination also needs the files that have not changed.
    files: [...changed.filter((file) => !isLater(file)), ...(to === path ? [] : currentFiles(false))].filter(isFile),
    later: [...changed.filter(isLater), ...currentFiles(true)]
      .filter((file) => !isSkipped(file))
      .sort((a, b) => (a.path < b.path ? 1 : -1)),
    repositories: [...skippedRepositories],
  };
};

const isFile = ({ kind }: FileMetadata): boolean => kind === 'file';

/** Returns the files in a directory that have no relevant old version. */
const findFilesWithoutHistory = async (
  { records }: Replica,
  path: string,
  known: ReadonlySet<string>,
  yielder: Yielder,
): Promise<readonly FileRecord[]> => {
  const found: FileRecord[] = [];
  for (const page of paginate((after, limit) => records.filesBelow(path, after, limit))) {
    await yielder.step();
    found.push(...page.filter((one) => one.disk !== undefined && !known.has(one.path)));
  }
  return found;
};

/** Returns when a file was added to the share, or 0 if that is unknown because it has changed since. */
const addedAtMs = ({ versions: [winner] }: FileRecord): number =>
  winner.type === 'CREATE' ? Math.max(detectedAtMs(winner), winner.updatedAt.ms) : 0;

/** Returns when the share was created. Files added at that time existed earlier, so they do not count as new. */
const findShareCreationTime = async ({ records }: Replica, yielder: Yielder): Promise<number> => {
  let firstMs = Number.POSITIVE_INFINITY;
  for (const page of paginate((after, limit) => records.filesBelow('', after, limit))) {
    await yielder.step();
    for (const { versions } of page) firstMs = Math.min(firstMs, detectedAtMs(versions[0]) || firstMs);
  }
  return firstMs;
};

export const previewRestore = async (
  context: RestoreContext,
  request: RestoreRequest,
  { clock, signal }: TaskContext,
): Promise<RestorePreview> => {
  const { disk } = context;
  const yielder = new Yielder(clock, signal);
  const { files, later, repositories } = await viewAtTime(context, request, yielder);
  const found = { missing: [] as string[], changed: [] as string[], same: 0, elsewhere: 0 };
  for (const file of files) {
    await yielder.step();
    const target = destinationPathOf(request, file);
    const entry = disk.stat(target);
    if (entry?.kind === 'file' && (await hashFileOnDisk(context, target, entry, yielder)) === file.hash) {
      found.same++;
      continue;
    }
    (entry === undefined ? found.missing : found.changed).push(target);
    if (findLocalReaders(context, file).length === 0) found.elsewhere++;
  }
  return {
    ...found,
    later: later
      .filter(({ kind, path: one }) => kind !== 'folder' && disk.stat(one) !== undefined)
      .map((one) => one.path),
    repositories,
  };
};

/** Moves files that were created later to the archive, and returns their paths. */
export const archiveNewerFiles = async (
  context: RestoreContext,
  later: readonly FileMetadata[],
  yielder: Yielder,
): Promise<readonly string[]> => {
  const { disk, touched } = context;
  const removed: string[] = [];
  for (const { path } of later) {
    const entry = disk.stat(path);
    if (entry === undefined) continue;
    const hash = entry.kind === 'file' ? await hashFileOnDisk(context, path, entry, yielder) : undefined;
    // The file is being modified.
    if (entry.kind === 'file' && hash === undefined) continue;
    if (!disk.remove(path, entry.stamp, hash)) continue;
    touched?.add(path);
    if (entry.kind !== 'folder') removed.push(path);
  }
  return removed;
};

/** Returns the hash of the file on disk, or undefined if it changed while it was being read. */
export const hashFileOnDisk = async (
  { disk, replica }: { readonly disk: Disk; readonly replica: Replica },
  path: string,
  entry: DiskEntry,
  yielder: Yielder,
): Promise<string | undefined> => {
  const known = replica.records.file(path)?.disk;
  if (known?.stamp === entry.stamp) return known.hash;
  const hash = await readAndHash(entry.size, (at, length) => disk.read(path, at, length), yielder);
  return disk.stat(path)?.stamp === entry.stamp ? hash : undefined;
};

/** Returns readers for the local copies of some content. */
export const findLocalReaders = (
  { disk, replica }: RestoreContext,
  { data, hash, size }: FileMetadata,
): readonly ReadPart[] => {
  const archivedName = replica.history.withContent(hash)?.name;
  const duplicatePath = replica.records.withContent(hash, size)?.path;
  const sources: ReadPart[] = [];
  if (data !== undefined) sources.push(() => data);
  if (archivedName !== undefined) sources.push((at, length) => disk.readArchived(archivedName, at, length));
  if (duplicatePath !== undefined) sources.push((at, length) => disk.read(duplicatePath, at, length));
  return sources;
};
