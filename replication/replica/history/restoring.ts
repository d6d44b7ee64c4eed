/** Restores old versions into the folder. A restore is replicated like any other local edit. */

import { errorText } from '../../../protocol/errors.ts';
import { delay } from '../../../timing/waiting.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { hashOf, inlineBytesMax, takeBatch } from '../../messages/content.ts';
import { ReplicationError, simplifyErrorText } from '../../messages/errors.ts';
import { pathProblem } from '../../messages/paths.ts';
import type { Coordinator } from '../../server/coordinator.ts';
import { copyToStaging, tryRead } from '../disk.ts';
import { Yielder } from '../yielder.ts';
import { createParentDirectories } from './retention.ts';
import {
  archiveNewerFiles,
  buildPointInTimeView,
  destinationPathOf,
  findLocalReaders,
  hashFileOnDisk,
  type OperationContext,
  type RestoreContext,
  type RestoreRequest,
} from './rewinding.ts';

export interface RestoreResult {
  /** Paths that were written to the folder. */
  readonly restored: readonly string[];
  /** Paths whose content is still being downloaded from the server. */
  readonly coming: readonly string[];
  /** Number of files that were already in the requested state. */
  readonly same: number;
  /** Paths in the directory that were created after the requested time. */
  readonly newer: readonly string[];
  /** Paths that were created later and have been moved to the archive. */
  readonly removed: readonly string[];
  /** Whether the restored file is newer than the requested time, because it is the oldest known version. */
  readonly isNewer: boolean;
  readonly failed: readonly { readonly path: string; readonly reason: string }[];
}

/** @throws ReplicationError `VERSION_UNKNOWN` */
export const restoreVersions = async (
  restoreContext: RestoreContext,
  request: RestoreRequest,
  context: OperationContext,
): Promise<RestoreResult> => {
  const { clock, signal } = context;
  const { atMs, path } = request;
  const yielder = new Yielder(clock, signal);
  const { files, later: newerFiles } = await buildPointInTimeView(restoreContext, request, yielder);
  if (files.length + newerFiles.length === 0)
    throw new ReplicationError('VERSION_UNKNOWN', explainNoVersion(restoreContext, path));
  const result = {
    restored: [] as string[],
    coming: [] as string[],
    same: 0,
    newer: [] as readonly string[],
    removed: [] as readonly string[],
    isNewer: files.some((file) => file.path === path && file.modifiedMs > atMs),
    failed: [] as { path: string; reason: string }[],
  };
  const missingFiles: FileMetadata[] = [];
  const tryRestore = async (file: FileMetadata): Promise<void> => {
    const target = destinationPathOf(request, file);
    try {
      const outcome = await restoreFile(restoreContext, file, target, yielder);
      if (outcome === 'missing') missingFiles.push({ ...file, path: target });
      else if (outcome === 'same') result.same++;
      else result.restored.push(target);
    } catch (error) {
      signal.throwIfAborted();
      result.failed.push({ path: target, reason: simplifyErrorText(errorText(error)) });
    }
  };
  // Restore in batches, because flushing many small files together takes no longer than flushing one.
  for (let remainingFiles = files; remainingFiles.length > 0; ) {
    const batch = takeBatch(remainingFiles.slice(0, batchSize), (file) => file);
    remainingFiles = remainingFiles.slice(batch.length);
    await Promise.all(batch.map(tryRestore));
    await restoreContext.disk.flush();
  }
  if (request.removeLater === true) result.removed = await archiveNewerFiles(restoreContext, newerFiles, yielder);
  const removedPaths = new Set(result.removed);
  result.newer = newerFiles
    .filter((file) => file.kind !== 'folder' && !removedPaths.has(file.path))
    .map((file) => file.path);
  if (missingFiles.length > 0) await requestDownloads(restoreContext, missingFiles, result, context);
  return result;
};

export const explainNoVersion = ({ disk, replica: { history } }: RestoreContext, path: string): string => {
  if (history.list(path, 1).length > 0) return `${path} has not changed since then`;
  const reason = disk.stat(path) === undefined ? 'no such file' : 'it has not changed';
  return `${path}: ${reason} in the retained history`;
};

const batchSize = 100;
const attemptsMax = 5;

/** Writes one old version to `path`. Returns `missing` if its content is not on this machine. */
const restoreFile = async (
  restoreContext: RestoreContext,
  file: FileMetadata,
  path: string,
  yielder: Yielder,
): Promise<'restored' | 'missing' | 'same'> => {
  const { disk, dirtyPaths } = restoreContext;
  const problem = pathProblem(path);
  if (problem !== undefined) throw new Error(`its name ${problem}`);
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const entry = disk.stat(path);
    if (entry !== undefined && entry.kind !== 'file') throw new Error(`a ${entry.kind} now exists at this path`);
    const currentHash = entry === undefined ? undefined : await hashFileOnDisk(restoreContext, path, entry, yielder);
    if (currentHash === file.hash && entry?.isExecutable === file.isExecutable) return 'same';
    const stagedName = await stageLocalContent(restoreContext, file, yielder);
    if (stagedName === undefined) return 'missing';
    if (!createParentDirectories(disk, path)) throw new Error('its folder has been replaced by a file');
    // `install` replaces the file only if it is unchanged since `stat`, so a concurrent edit is preserved and causes a
    // retry.
    const isSafeToReplace = entry === undefined || currentHash !== undefined;
    const installedEntry = isSafeToReplace
      ? disk.install({ ...file, path, stamp: entry?.stamp }, stagedName, currentHash)
      : undefined;
    disk.dropStaged(stagedName);
    if (installedEntry === undefined) continue;
    dirtyPaths?.add(path);
    return 'restored';
  }
  throw new Error('it is being modified');
};

/** A counter that gives each staged copy a unique name, because restores can run concurrently. */
let stagedCopyCount = 0;

/** Copies content to the staging area and returns its name, or undefined if it is not available locally. */
const stageLocalContent = async (
  restoreContext: RestoreContext,
  file: FileMetadata,
  yielder: Yielder,
): Promise<string | undefined> => {
  const { disk } = restoreContext;
  const stagedName = `restored-${++stagedCopyCount}`;
  for (const read of findLocalReaders(restoreContext, file))
    if (await copyToStaging(disk, stagedName, file, read, yielder)) return stagedName;
  return undefined;
};

/** Maximum size of a file that is displayed. */
const displayBytesMax = 1_048_576;

/** Loads content for display, from the local disk or the server. */
export const loadContent = async (
  restoreContext: RestoreContext,
  file: FileMetadata,
): Promise<Uint8Array | undefined> => {
  if (file.kind !== 'file' || file.size > displayBytesMax) return undefined;
  const matchesHash = (content: Uint8Array | undefined): boolean =>
    content !== undefined && hashOf(content) === file.hash;
  const localContent = findLocalReaders(restoreContext, file)
    .map((read) => tryRead(() => read(0, file.size)))
    .find(matchesHash);
  if (localContent !== undefined) return localContent;
  // If the server is unreachable, the version is displayed without its content.
  const serverContent = await restoreContext.coordinator?.loadBlob(file.hash).catch(() => undefined);
  return matchesHash(serverContent) ? serverContent : undefined;
};

/** Timeout for another replica to supply missing content. Each replica checks for requests at least every 30 s. */
export const peerUploadTimeoutMs = 75_000;
const retryMs = 1_000;

/**
 * Schedules files for download as if another replica had changed them. Content that the server no longer has is
 * requested from replicas that have archived it.
 */
const requestDownloads = async (
  restoreContext: RestoreContext,
  files: readonly FileMetadata[],
  result: { readonly coming: string[]; readonly failed: { path: string; reason: string }[] },
  { clock, signal }: OperationContext,
): Promise<void> => {
  const { coordinator, downloads, peers, publishMissingBlobs } = restoreContext;
  const hasNoPeers = peers === undefined || peers.size === 0;
  const pendingFiles = new Set(files);
  let reason =
    coordinator === undefined
      ? 'its content is not on this disk; retry while isochron replicate is running'
      : 'its content is not on this disk, and no other computer has sent it';
  try {
    let deadlineMs = clock.elapsed() + peerUploadTimeoutMs;
    let lastPieceCount = 0;
    while (coordinator !== undefined) {
      const scheduledPaths = await scheduleAvailableDownloads(restoreContext, coordinator, pendingFiles);
      result.coming.push(...scheduledPaths);
      const pieceCount = countUploadedPieces(restoreContext);
      if (scheduledPaths.length > 0 || pieceCount !== lastPieceCount)
        deadlineMs = clock.elapsed() + peerUploadTimeoutMs;
      lastPieceCount = pieceCount;
      if (pendingFiles.size === 0 || hasNoPeers || clock.elapsed() > deadlineMs) break;
      publishMissingBlobs?.();
      await delay(clock, retryMs, signal);
    }
  } catch (error) {
    signal.throwIfAborted();
    // Report the error only for the pending files. Those that were available locally have already been restored.
    reason = `its content is not on this disk, and ${simplifyErrorText(errorText(error))}`;
  } finally {
    // Withdraw the requests, or other replicas would keep trying to serve them.
    for (const { hash } of pendingFiles) downloads?.missingBlobs.delete(hash);
  }
  result.failed.push(...[...pendingFiles].map(({ path }) => ({ path, reason })));
};

/**
 * Schedules the files that the server has, removes them from `pendingFiles` and returns their paths. The rest are
 * requested from other replicas.
 */
const scheduleAvailableDownloads = async (
  { downloads, replica }: RestoreContext,
  coordinator: Coordinator,
  pendingFiles: Set<FileMetadata>,
): Promise<readonly string[]> => {
  const scheduledPaths: string[] = [];
  for (const file of pendingFiles) {
    downloads?.missingBlobs.set(file.hash, file.size);
    if (!(await coordinator.touchBlob(file.hash))) continue;
    downloads?.missingBlobs.delete(file.hash);
    pendingFiles.delete(file);
    // Small files must be inlined in their change.
    const data = file.size > inlineBytesMax ? undefined : await coordinator.loadBlob(file.hash);
    await replica.tables.write(() => replica.overrideVersions(data === undefined ? file : { ...file, data }));
    scheduledPaths.push(file.path);
  }
  return scheduledPaths;
};

/**
 * Counts the pieces of the requested content that other replicas have uploaded so far. Progress extends the timeout.
 */
const countUploadedPieces = ({ downloads }: RestoreContext): number =>
  [...(downloads?.incoming.values() ?? [])]
    .filter(({ file }) => downloads?.missingBlobs.has(file.hash))
    .reduce((sum, { hashes }) => sum + hashes.length, 0);
