/**
 * Scans a synced folder for local changes and records them. A file is read only if its *stamp*, a fingerprint of its
 * stat data, differs from the recorded one. It is then hashed in 4 MB *pieces*.
 *
 * A git repository is synced as a consistent snapshot, because a commit or repack during the scan could pair refs with
 * the wrong objects. Refs are therefore recorded together, once two consecutive scans agree. Deletions wait for that,
 * but objects do not. The order is always objects, refs, `HEAD`, deletions.
 *
 * One busy repository delays all deletions in a scan, even those outside it, because a moved repository must be
 * complete at its new path before the old one is emptied. Trade-off: with several commits per second, other replicas
 * see them only at the next pause.
 */

import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import { contentlessMetadata, type FileMetadata } from '../messages/change.ts';
import { contentHash, hashOf, inlineBytesMax, pieceBytes, releasePieceBuffer } from '../messages/content.ts';
import { specialFileReason, unreadableReason } from '../messages/errors.ts';
import {
  gitWriteOrder,
  isGitObject,
  isWithin,
  joinPath,
  parentOf,
  privateDirName,
  repositoryOf,
} from '../messages/paths.ts';
import type { ScannedFile } from './comparing.ts';
import { recordReadersOnce } from './compat.ts';
import type { FolderContext, LocalContext, ReplicaContext } from './context.ts';
import { type DeletionGuard, massDeletionCountMin } from './deletionGuard.ts';
import { type DiskEntry, isChangeIgnored, isSystemError, readAndHash } from './disk.ts';
import { acceptMatchingDisks, refreshRules, reportHiddenPaths } from './exclusions.ts';
import { packedRefsDirs, unpackBranches } from './git/repositories.ts';
import {
  type DateChange,
  dateUnwatchedChanges,
  dateWatchedChanges,
  recordProgress,
  scannedAtKey,
} from './history/dating.ts';
import { maintainArchive, recoverRecentLateWrites } from './history/retention.ts';
import { endConfirmedDeletion, holdDeletions, isUndoIncomplete, releaseDeletions } from './massDeletion.ts';
import { paginate } from './pagination.ts';
import { recordSelectionExits } from './selectionExits.ts';
import { peerTransferBytesMin } from './transfer/peerTransfer.ts';
import { rememberDeltaBase } from './transfer/sending.ts';
import { offerStreaming } from './transfer/streamingUpload.ts';
import { Yielder } from './yielder.ts';

/** Maximum number of files recorded per transaction. */
const filesPerTransaction = 500;
const changedPathsMax = 4_000;
/** A log file that is written continuously is synced at this interval. */
const logSyncIntervalMs = 30_000;
/** A constantly changing file counts as a log if it grows by less than this fraction within `logSyncIntervalMs`. */
const logGrowthFractionMax = 0.01;

/** The error code for a file that cannot be read or whose name cannot be synced. */
const unreadableCode = 'UNREADABLE';
const archivePath = `${privateDirName}/versions`;

/** Schedules a rescan of a path. */
export const scheduleRescan = (world: ActorWorld, context: Pick<ReplicaContext, 'dirtyPaths'>, path: string): void => {
  context.dirtyPaths.add(path);
  world.actor('folder').send({ type: 'disk.changed' });
};

/**
 * Reloads the ignore rules and returns whether they changed. If a rule change is delayed by the grace period, schedules
 * a rescan for the end of that period.
 */
const refreshIgnoreRules = async (world: ActorWorld, context: LocalContext, yielder: Yielder): Promise<boolean> => {
  const haveRulesChanged = await refreshRules(context, yielder);
  const { pendingRulesDelayMs } = context.disk;
  if (pendingRulesDelayMs > 0)
    world.clock.after(pendingRulesDelayMs, () => void world.actor('folder').send({ type: 'disk.changed' }));
  return haveRulesChanged;
};

/**
 * Scans the whole folder.
 * @throws ReplicationError `FOLDER_AWAY`
 */
export const scanAll = (
  world: ActorWorld,
  context: FolderContext,
  signal: AbortSignal,
  dateChange = dateUnwatchedChanges(context),
): Promise<void> =>
  scanFolder(world, context, signal, dateChange, async (scan) => {
    if (context.disk.isReadOnly) return;
    await scan.isolate(archivePath, () => maintainArchive(world, context, scan.reportUnreadable, signal));
  });

/** Scans the whole folder before a restore. No old versions expire, because the restore may need them. */
export const scanStoppedReplica = (world: ActorWorld, context: LocalContext, signal: AbortSignal): Promise<void> =>
  scanFolder(world, context, signal, dateUnwatchedChanges(context));

const scanFolder = async (
  world: ActorWorld,
  context: LocalContext,
  signal: AbortSignal,
  dateChange: DateChange,
  prepare?: (scan: Scan) => Promise<void>,
): Promise<void> => {
  context.dirtyPaths.clear();
  context.skippedPaths.clear();
  const yielder = new Yielder(world.clock, signal);
  await refreshIgnoreRules(world, context, yielder);
  await acceptMatchingDisks(context, yielder);
  await recordReadersOnce(context, yielder);
  const startMs = world.clock.now();
  const { records, tables } = context.replica;
  const scan = new Scan(world, context, signal, dateChange);
  await prepare?.(scan);
  await scan.scanDirectory('');
  await scan.collectMissing('');
  await scan.finish({ isFullScan: true });
  await recordProgress(context.replica, scannedAtKey, startMs);
  // Clear earlier read errors. A file that this scan did not reject again is now readable or has been deleted.
  if (records.rejections.hasEntries) await tables.write(() => records.rejections.clearBefore(unreadableCode, startMs));
};

/** Scans the changed paths and everything below them. */
export const scanChanged = async (world: ActorWorld, context: FolderContext, signal: AbortSignal): Promise<void> => {
  const haveRulesChanged = await refreshIgnoreRules(world, context, new Yielder(world.clock, signal));
  const { confirmation, heldCount } = context.deletionGuard;
  // Fall back to a full scan if the ignore rules changed, if deletions are held (the files may be back) or confirmed, or
  // if so many paths changed that the watcher may have dropped events.
  if (haveRulesChanged || heldCount > 0 || confirmation !== undefined || context.dirtyPaths.size >= changedPathsMax)
    return scanAll(world, context, signal, dateWatchedChanges(context));
  const paths = [...context.dirtyPaths];
  context.dirtyPaths.clear();
  const scan = new Scan(world, context, signal, dateWatchedChanges(context));
  await scan.isolate(archivePath, () => recoverRecentLateWrites(world, context, scan.reportUnreadable, signal));
  for (const path of paths)
    await scan.isolate(path, async () => {
      if (path !== '' && isChangeIgnored(context.disk, path)) return;
      await scan.scanPath(path);
      await scan.collectMissing(path);
    });
  await scan.finish({ isFullScan: false });
  const { records, tables } = context.replica;
  if (!records.rejections.hasEntries) return;
  // An entry that could never be synced has no record, so no deletion is recorded that would clear its error.
  for (const path of paths.filter((path) => records.file(path) === undefined && context.disk.isDeleted(path)))
    await tables.write(() => records.rejections.clear(path));
};

class Scan {
  readonly #world: ActorWorld;
  readonly #context: LocalContext | FolderContext;
  readonly #dateChange: DateChange;
  readonly #yielder: Yielder;
  readonly #signal: AbortSignal;
  readonly #missingPaths = new Set<string>();
  /** Files that were read while an application kept appending to them. */
  readonly #growingFiles = new Set<string>();
  #unrecordedFiles: ScannedFile[] = [];
  /** Git refs and other mutable repository files, by path. */
  readonly #gitRefs = new Map<string, ScannedFile>();
  /** Repositories that have changed since they were last scanned. */
  readonly #busyRepositories = new Set<string>();
  #changeCount = 0;
  #createdCount = 0;
  /** A confirmation that arrives during a scan is left to the next one, which sees the files that were hidden. */
  readonly #confirmation: DeletionGuard['confirmation'];
  /**
   * Whether this scan has already offered a file to peers before hashing it. Only one such offer is made per scan,
   * because a peer can stage only one unhashed file from each sender.
   */
  #hasOfferedStreaming = false;

  constructor(world: ActorWorld, context: LocalContext, signal: AbortSignal, dateChange: DateChange) {
    this.#dateChange = (path) => context.deletionBatch?.dates.get(path) ?? dateChange(path);
    this.#world = world;
    this.#context = context;
    this.#yielder = new Yielder(world.clock, signal);
    this.#signal = signal;
    this.#confirmation = context.deletionGuard.confirmation;
  }

  /** Runs the work for one path. A file system error is reported as that path's problem, and the scan continues. */
  async isolate(path: string, work: () => Promise<void> | void): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isSystemError(error)) throw error;
      this.reportUnreadable(path, unreadableReason(error));
    }
  }

  async scanDirectory(folder: string): Promise<void> {
    for (const name of this.#context.disk.list(folder, this.reportUnreadable)) {
      const path = joinPath(folder, name);
      await this.isolate(path, () => this.scanPath(path));
    }
  }

  /** Records the path if it has changed, and descends into a directory. Deletions are left to `collectMissing`. */
  async scanPath(path: string): Promise<void> {
    await this.#yielder.yieldIfDue();
    const { disk, writtenStamps, replica } = this.#context;
    const entry = path === '' ? undefined : disk.stat(path);
    if (entry === undefined) {
      this.#clearPathState(path);
      if (disk.isSpecialFile(path)) this.reportUnreadable(path, specialFileReason);
    } else this.#context.deletionBatch?.dates.delete(path);
    if (entry?.kind === 'link' && this.#isMaskingLink(path)) return;
    const writtenStamp = writtenStamps.get(path);
    const lastStamp = this.#gitRefs.get(path)?.stamp ?? replica.records.lastSeenStamp(path);
    // The file was modified after this replica wrote it but before the write was recorded. The next scan picks it up.
    if (writtenStamp !== undefined && writtenStamp !== (entry?.stamp ?? '')) this.#rescan(path);
    else if (writtenStamp === undefined && entry !== undefined && lastStamp !== entry.stamp) {
      const date = this.#dateChange(path);
      // If a file has replaced a directory, record the deletion of the directory's contents first.
      if (entry.kind !== 'folder' && replica.records.file(path)?.disk?.kind === 'folder') {
        const deletedChildren = new Set<string>();
        await this.collectMissing(path, deletedChildren);
        // The guard must evaluate many deletions. `#recordDeletions` returns to this path once they may be synced.
        if (deletedChildren.size >= (this.#context.deletionGuard.heldCount > 0 ? 1 : massDeletionCountMin)) return;
        await recordSelectionExits(this.#world, this.#context, deletedChildren, () => date, this.#yielder);
        for (const deletion of toDeletions(deletedChildren))
          await this.#recordFile({ ...deletion, date, isParentReplaced: true });
      }
      const file = await this.#readMetadata(path, entry);
      // The result is undefined if the file is unreadable, or is being written and will be rescanned.
      if (file !== undefined)
        await this.#recordFile({ file, date, stamp: entry.stamp, isRestricted: entry.isRestricted });
    } else if (entry === undefined && lastStamp === undefined && disk.isDeleted(path)) this.#markRepositoryBusy(path);
    if (path === '' || entry?.kind === 'folder') await this.scanDirectory(path);
  }

  #clearPathState(path: string): void {
    this.#context.busyFiles.delete(path);
    this.#context.unreadableStamps.delete(path);
  }

  /** Whether a symlink to an outside location has replaced a file or directory. */
  #isMaskingLink(path: string): boolean {
    const { disk, replica } = this.#context;
    const diskRecord = replica.records.file(path)?.disk;
    return (
      (diskRecord?.kind === 'folder' || (diskRecord?.kind === 'file' && diskRecord.size > 0)) &&
      disk.trackMaskingLink(path)
    );
  }

  /** Adds a changed file to the batch. A git ref is set aside instead, until `#recordRepositories` finds it stable. */
  #recordFile(scannedFile: ScannedFile): Promise<void> | void {
    const { kind, path } = scannedFile.file;
    this.#markRepositoryBusy(path);
    if (kind === 'folder' || repositoryOf(path) === undefined || isGitObject(path))
      return this.#addToBatch(scannedFile);
    this.#gitRefs.set(path, scannedFile);
  }

  /**
   * Records each repository as a consistent snapshot, once two consecutive scans agree. Until then only its objects are
   * recorded, which have no effect on their own. Returns whether all repositories were recorded.
   */
  async #recordRepositories(): Promise<boolean> {
    let areAllRecorded = true;
    for (const repository of repositoriesOf([...this.#missingPaths, ...this.#gitRefs.keys()])) {
      await this.collectMissing(repository);
      await this.#scanRepository(repository);
      // The second scan marks the repository as busy again if it finds any further change.
      this.#busyRepositories.delete(repository);
      await this.#scanRepository(repository);
      if (!this.#busyRepositories.has(repository)) await this.#recordGitRefs(repository);
      if (!this.#busyRepositories.has(repository)) continue;
      scheduleRescan(this.#world, this.#context, repository);
      areAllRecorded = false;
    }
    return areAllRecorded;
  }

  async #scanRepository(repository: string): Promise<void> {
    const changedPaths = [...this.#missingPaths, ...this.#gitRefs.keys()].filter((path) => isWithin(path, repository));
    for (const gitDir of packedRefsDirs(changedPaths))
      for (const path of await unpackBranches(this.#context, gitDir)) this.#missingPaths.delete(path);
    await this.scanDirectory(repository);
    await this.#flush();
  }

  /** Records a repository's refs atomically, because `HEAD` is useless without its branch. */
  async #recordGitRefs(repository: string): Promise<void> {
    const refs = [...this.#gitRefs.values()]
      .filter(({ file }) => isWithin(file.path, repository))
      .toSorted((a, b) => gitWriteOrder(a.file.path) - gitWriteOrder(b.file.path));
    let areRefsUnchanged: boolean | undefined;
    await this.#recordChanges(refs, () => {
      areRefsUnchanged ??= refs.every(this.#isUnchangedSinceRead);
      return areRefsUnchanged;
    });
  }

  #rescan(path: string): void {
    scheduleRescan(this.#world, this.#context, path);
    this.#markRepositoryBusy(path);
  }

  #markRepositoryBusy(path: string): void {
    const repository = repositoryOf(path);
    if (repository !== undefined) this.#busyRepositories.add(repository);
  }

  /**
   * Collects the files that are missing below a path. An ignored file does not count as deleted, and is downloaded
   * again once it is no longer ignored.
   */
  async collectMissing(path: string, missingPaths = this.#missingPaths): Promise<void> {
    const { disk, replica, writtenStamps } = this.#context;
    const ignoredMissingPaths: string[] = [];
    const checkPath = (candidate: string): void => {
      if (disk.isMasked(candidate) || !disk.isDeleted(candidate)) return;
      const diskRecord = replica.records.file(candidate)?.disk;
      // This replica has just applied another replica's deletion.
      if (diskRecord === undefined || writtenStamps.get(candidate) === '') return;
      if (disk.isIgnored(candidate, diskRecord.kind === 'folder')) ignoredMissingPaths.push(candidate);
      else missingPaths.add(candidate);
    };
    if (path !== '' && replica.records.lastSeenStamp(path) !== undefined)
      await this.isolate(path, () => checkPath(path));
    for (const page of paginate((after, limit) => replica.records.diskPathsBelow(path, after, limit)))
      for (const record of page) {
        await this.#yielder.yieldIfDue();
        await this.isolate(record.path, () => checkPath(record.path));
      }
    if (ignoredMissingPaths.length > 0) await replica.markMissing(ignoredMissingPaths);
  }

  /** Finishes the scan. New files are recorded before deletions, so that they are sent first. */
  async finish({ isFullScan }: { readonly isFullScan: boolean }): Promise<void> {
    await this.#flush();
    const hasWholeBatch = await this.#collectBatchIfComplete();
    const areRepositoriesRecorded = await this.#recordRepositories();
    this.#context.disk.refresh();
    reportHiddenPaths(this.#context);
    // Files hidden by a disk that was mounted during the scan do not count as deleted.
    for (const path of this.#missingPaths) if (this.#context.disk.isMasked(path)) this.#missingPaths.delete(path);
    // While a repository is busy, defer all deletions to the next scan. A moved repository must be complete at its new
    // path before its old path is emptied.
    if (areRepositoriesRecorded) await this.#recordConfirmedDeletions();
    else for (const path of this.#missingPaths) this.#context.dirtyPaths.add(path);
    if (!this.#mustWaitForMoreDeletions(hasWholeBatch) && areRepositoriesRecorded) {
      if (!(await this.#areDeletionsHeld(isFullScan))) await this.#recordDeletions(this.#missingPaths);
      this.#context.deletionBatch?.dates.clear();
    }
    if (this.#changeCount > 0) this.#world.log.info('changes_queued', { changes: this.#changeCount });
  }

  /** Checks which paths of a complete batch of deletions are still missing. Returns false if it is not complete. */
  async #collectBatchIfComplete(): Promise<boolean> {
    const { deletionBatch } = this.#context;
    if (deletionBatch === undefined || deletionBatch.remainingMs > 0) return false;
    // The watcher may have missed some of many deletions, or lag behind them.
    const paths = deletionBatch.dates.size < massDeletionCountMin ? [...deletionBatch.dates.keys()] : [''];
    for (const path of paths) await this.collectMissing(path);
    return true;
  }

  /** Adds the missing paths to the batch. Once the guard holds deletions, it also holds all that follow. */
  #mustWaitForMoreDeletions(hasWholeBatch: boolean): boolean {
    const { deletionBatch, deletionGuard } = this.#context;
    if (deletionBatch === undefined || deletionGuard.heldCount > 0) return false;
    deletionBatch.add(this.#missingPaths, this.#dateChange);
    if (hasWholeBatch && deletionBatch.remainingMs === 0) return false;
    deletionBatch.scheduleScan();
    return true;
  }

  async #recordDeletions(paths: ReadonlySet<string>): Promise<void> {
    await recordSelectionExits(this.#world, this.#context, paths, this.#dateChange, this.#yielder);
    const survivingParents = new Set([...paths].map(parentOf).filter((path) => path !== '' && !paths.has(path)));
    const replacedParents = [...survivingParents].filter(
      (path) => (this.#context.disk.stat(path)?.kind ?? 'folder') !== 'folder',
    );
    for (const deletion of toDeletions(paths)) {
      const { path } = deletion.file;
      const isParentReplaced = replacedParents.some((parent) => isWithin(path, parent));
      await this.#addToBatch({ ...deletion, date: this.#dateChange(path), isParentReplaced });
    }
    await this.#flush();
    for (const path of replacedParents) await this.isolate(path, () => this.scanPath(path));
    await this.#flush();
  }

  /** Records the deletions that the user has confirmed. The guard evaluates any others as a new deletion. */
  async #recordConfirmedDeletions(): Promise<void> {
    const { deletionBatch, deletionGuard } = this.#context;
    if (this.#confirmation === undefined) return;
    const confirmedPaths = new Set([...this.#missingPaths].filter(this.#confirmation));
    await this.#recordDeletions(confirmedPaths);
    for (const path of confirmedPaths) {
      this.#missingPaths.delete(path);
      deletionBatch?.dates.delete(path);
    }
    if (confirmedPaths.size > 0) await endConfirmedDeletion(this.#context);
    if (deletionGuard.confirmation === this.#confirmation) deletionGuard.confirmation = undefined;
  }

  /** Whether so many files have vanished that the user must confirm their deletion before it is synced. */
  async #areDeletionsHeld(isFullScan: boolean): Promise<boolean> {
    const { deletionBatch, deletionGuard, replica } = this.#context;
    const paths = this.#missingPaths;
    const scanResult = {
      fileCount: replica.records.countOnDisk() - this.#createdCount,
      missingCount: paths.size,
      nowMs: deletionBatch?.seriesStartMs ?? this.#world.clock.elapsed(),
      countVanished: () => this.#countVanished(),
    };
    const vanishedCount = isUndoIncomplete(replica, paths) ? paths.size : await deletionGuard.evaluate(scanResult);
    if (vanishedCount === 0) {
      if (isFullScan) await releaseDeletions(this.#context);
      return false;
    }
    const [firstPath = ''] = deletionBatch?.dates.size ? deletionBatch.dates.keys() : paths;
    const { sinceMs } = this.#dateChange(firstPath);
    await holdDeletions(this.#context, { paths, sinceMs, vanishedCount }, this.#yielder);
    return true;
  }

  /**
   * Counts the missing files whose content exists nowhere else. This excludes moved files and objects packed by git.
   */
  async #countVanished(): Promise<number> {
    const { records } = this.#context.replica;
    const missingHashes: string[] = [];
    const remainingHashes = new Set<string>();
    for (const page of paginate((after, limit) => records.diskRecordsBelow('', after, limit)))
      for (const { hash, path } of page) {
        await this.#yielder.yieldIfDue();
        if (this.#context.disk.isMasked(path)) continue;
        if (!this.#missingPaths.has(path)) remainingHashes.add(hash);
        else if (!this.#isPackedGitObject(path)) missingHashes.push(hash);
      }
    return missingHashes.filter((hash) => !remainingHashes.has(hash)).length;
  }

  /** Whether a missing file is an object of a repository that still exists, so that git has presumably packed it. */
  #isPackedGitObject(path: string): boolean {
    return isGitObject(path) && this.#context.disk.stat(`${repositoryOf(path)}/HEAD`) !== undefined;
  }

  async #addToBatch(scannedFile: ScannedFile): Promise<void> {
    this.#unrecordedFiles.push(scannedFile);
    if (this.#unrecordedFiles.length >= filesPerTransaction) await this.#flush();
  }

  async #flush(): Promise<void> {
    const scannedFiles = this.#unrecordedFiles;
    this.#unrecordedFiles = [];
    await this.#recordChanges(scannedFiles, this.#isUnchangedSinceRead);
  }

  /** Whether the file is unchanged since it was read. A remote version may have replaced it in the meantime. */
  readonly #isUnchangedSinceRead = ({ file: { path, size }, stamp }: ScannedFile): boolean => {
    const entry = this.#context.disk.stat(path);
    if ((entry?.stamp ?? '') === stamp || (this.#growingFiles.has(path) && entry !== undefined && entry.size >= size))
      return true;
    this.#markRepositoryBusy(path);
    return false;
  };

  async #recordChanges(
    scannedFiles: readonly ScannedFile[],
    isCurrent: (scannedFile: ScannedFile) => boolean,
  ): Promise<void> {
    if (scannedFiles.length === 0) return;
    const { replica } = this.#context;
    const changes = await replica.recordLocalChanges(scannedFiles, isCurrent);
    this.#changeCount += changes.length;
    this.#createdCount += changes.filter(({ type }) => type === 'CREATE').length;
    for (const { type } of changes) this.#world.metrics.count('sync_events_total', { region: replica.region, type });
  }

  /** Reads and hashes a file. Returns undefined if it changed while it was being read. */
  async #readMetadata(path: string, entry: DiskEntry): Promise<FileMetadata | undefined> {
    const { kind, size, modifiedMs, isExecutable, readers, target } = entry;
    const file = { path, kind, size, hash: target, modifiedMs, isExecutable, readers };
    if (kind !== 'file') return file;
    const { busyFiles, disk } = this.#context;
    const isGrowingLog = this.#isGrowingLog(path, size);
    const hashes: string[] = [];
    let data: Uint8Array | undefined;
    let yielder = this.#yielder;
    for (let offset = 0; offset === 0 || offset < size; offset += pieceBytes) {
      // The file has been stable so far, so offer it to peers. Yielding after every piece lets them fetch while it is
      // still being read.
      if (offset === peerTransferBytesMin && (await this.#offerForStreaming(path, size)))
        yielder = new Yielder(this.#world.clock, this.#signal, 0);
      const piece = this.#readPiece(path, entry, offset, Math.min(pieceBytes, size - offset));
      if (piece === undefined) return undefined;
      hashes.push(hashOf(piece));
      if (size <= inlineBytesMax) data = piece;
      else releasePieceBuffer(piece);
      if (!isGrowingLog && disk.stat(path)?.stamp !== entry.stamp) {
        if (!busyFiles.has(path)) busyFiles.set(path, { sinceMs: this.#world.clock.elapsed(), size });
        this.#rescan(path);
        return undefined;
      }
      await yielder.yieldIfDue();
    }
    const hash = contentHash(hashes);
    this.#clearPathState(path);
    if (isGrowingLog && !(await this.#isConsistentSnapshot(path, size, hash))) return undefined;
    if (data === undefined) rememberDeltaBase(this.#context, path, hash, hashes);
    return { ...file, hash, ...(data === undefined ? {} : { data }) };
  }

  /**
   * Whether the file is a log that is appended to continuously. A file that is being copied grows faster than a log.
   */
  #isGrowingLog(path: string, size: number): boolean {
    const { busyFiles } = this.#context;
    const firstSample = busyFiles.get(path);
    if (firstSample === undefined || this.#world.clock.elapsed() - firstSample.sinceMs < logSyncIntervalMs)
      return false;
    busyFiles.delete(path);
    return size >= firstSample.size && size - firstSample.size < size * logGrowthFractionMax;
  }

  /**
   * Whether the first `size` bytes of a growing log file were read consistently. It rereads those bytes and compares
   * their hash with `hash`.
   */
  async #isConsistentSnapshot(path: string, size: number, hash: string): Promise<boolean> {
    const read = (offset: number, length: number) => this.#context.disk.read(path, offset, length);
    this.#rescan(path);
    if ((await readAndHash(size, read, this.#yielder)) !== hash) return false;
    this.#growingFiles.add(path);
    return true;
  }

  /** Offers a new file for streaming. An edited file is not offered, because peers already have most of it. */
  async #offerForStreaming(path: string, size: number): Promise<boolean> {
    const isNew = this.#context.replica.records.file(path)?.disk === undefined;
    if (!isNew || this.#hasOfferedStreaming || !('coordinator' in this.#context)) return false;
    this.#hasOfferedStreaming = await offerStreaming(this.#world, this.#context, { path, size });
    return this.#hasOfferedStreaming;
  }

  /** Returns undefined if the file has been deleted or is unreadable. Only the latter is reported to the user. */
  #readPiece(path: string, { stamp }: DiskEntry, offset: number, length: number): Uint8Array | undefined {
    const { disk } = this.#context;
    try {
      return disk.read(path, offset, length);
    } catch (error) {
      if (disk.isDeleted(path)) this.#markRepositoryBusy(path);
      else {
        this.#context.unreadableStamps.set(path, stamp);
        this.reportUnreadable(path, unreadableReason(error));
      }
      return undefined;
    }
  }

  readonly reportUnreadable = (path: string, reason: string): void => {
    const { replica } = this.#context;
    // These hold no changes of the user, and only root can read the `lost+found` of a mounted disk.
    if (!isWithin(path, archivePath) && path !== 'lost+found' && reason !== specialFileReason)
      this.#context.skippedPaths.add(path);
    this.#world.log.warn('file_refused', { path, reason });
    // Ignore a failure to record the error, for example on a full disk. The next scan reports it again.
    replica.recordRejection({ region: replica.region, path, code: unreadableCode, reason }).catch(() => undefined);
  };
}

/** Returns the deletions for these paths, with each directory after its contents. */
const toDeletions = (paths: ReadonlySet<string>): readonly ScannedFile[] =>
  [...paths]
    .sort()
    .toReversed()
    .map((path) => ({
      file: contentlessMetadata(path, 'deleted'),
      stamp: '',
    }));

const repositoriesOf = (paths: Iterable<string>): ReadonlySet<string> =>
  new Set([...paths].flatMap((path) => repositoryOf(path) ?? []));
