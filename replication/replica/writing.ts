/**
 * Writes the versions received from other replicas to the synced folder. Content is first downloaded (*staged*), and
 * files are then replaced atomically. A local edit that has not been scanned is never overwritten: the file's *stamp*,
 * a fingerprint of its stat data, must still be the recorded one.
 */

import { errorText } from '../../protocol/errors.ts';
import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import type { ChangeEvent, FileMetadata } from '../messages/change.ts';
import { compareClocks } from '../messages/clocks.ts';
import { isLarge, takeBatch } from '../messages/content.ts';
import { ReplicationError, withoutPathPrefix } from '../messages/errors.ts';
import { gitWriteOrder, isGitObject, joinPath, parentOf, repositoryOf } from '../messages/paths.ts';
import { desiredFileOf } from '../messages/versions.ts';
import { CaseRenames } from './caseRenames.ts';
import { resendGroupReaders, sendRestrictedReaders } from './compat.ts';
import type { FolderContext } from './context.ts';
import { type DiskEntry, isDiskFull, type TargetFile } from './disk.ts';
import { restoreListedTables } from './git/reftables.ts';
import { type EvictionCandidate, evictionCandidates, evictVersions } from './history/retention.ts';
import { paginate } from './pagination.ts';
import { PendingWriteIndex } from './pendingWriteIndex.ts';
import type { DiskRecord, FileRecord } from './records.ts';
import type { WrittenVersion } from './replica.ts';
import { scheduleRescan } from './scanning.ts';
import { isReadOnlyReplica } from './status.ts';
import { ContentFetcher } from './transfer/contentFetcher.ts';
import { peerTransferBytesMin } from './transfer/peerTransfer.ts';
import { addPendingUploads } from './transfer/pendingUploads.ts';
import { Yielder } from './yielder.ts';

/** Number of files per batch. Flushing many files together takes no longer than flushing one. */
const batchSize = 200;

/**
 * Applies pending writes for at most `timeSliceMs`. Partial downloads are kept. Returns whether more work can be done
 * right away.
 */
export const applyPendingWrites = async (
  world: ActorWorld,
  context: FolderContext,
  timeSliceMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  context.disk.refresh();
  if (!isReadOnlyReplica(context)) await restoreListedTables(context);
  const writer = new FolderWriter(world, context, timeSliceMs, signal);
  const hasMoreWork = await writer.run();
  if (hasMoreWork || isReadOnlyReplica(context)) return hasMoreWork;
  await sendRestrictedReaders(context.replica);
  await resendGroupReaders(context);
  return false;
};

class FolderWriter {
  readonly #world: ActorWorld;
  readonly #context: FolderContext;
  readonly #yielder: Yielder;
  readonly #signal: AbortSignal;
  readonly #deadlineMs: number;
  /** Files written since the last flush. */
  #unflushedWrites: WrittenVersion[] = [];
  /** Deleted directories that can be removed as soon as they are empty. */
  readonly #obsoleteDirectories = new Set<string>();
  readonly #caseRenames: CaseRenames;
  #writtenCount = 0;
  #evictionCandidates: Promise<EvictionCandidate[]> | undefined;

  constructor(world: ActorWorld, context: FolderContext, timeSliceMs: number, signal: AbortSignal) {
    this.#world = world;
    this.#context = context;
    this.#yielder = new Yielder(world.clock, signal);
    this.#signal = signal;
    this.#caseRenames = new CaseRenames(context);
    this.#deadlineMs = world.clock.elapsed() + timeSliceMs;
  }

  /**
   * Applies changes in an order that keeps the folder consistent. Git refs are created after their objects and deleted
   * before them. A file is deleted only after the new files that may replace it have been written. Large files come
   * last, so that they delay nothing else. Returns whether more work can be done right away.
   */
  async run(): Promise<boolean> {
    const { disk, replica } = this.#context;
    const { records } = replica;
    const largePaths: string[] = [];
    const gitRefPaths: string[] = [];
    await this.#applyPending('files', ({ path, versions: [{ file }] }) => {
      if (repositoryOf(path) !== undefined && !isGitObject(path)) gitRefPaths.push(path);
      else if (isLarge(file)) largePaths.push(path);
      else return true;
      return false;
    });
    // Stop early if the time slice has ended. During an initial sync, checking all pending writes is slow, and the
    // remaining steps would have to wait for those writes anyway.
    if (this.#isOutOfTime()) return true;
    // Write the refs (`gitWriteOrder` 1) before `HEAD` (2), which points to one of them.
    for (const order of gitRefPaths.length === 0 ? [] : [1, 2]) {
      const pendingWrites = new PendingWriteIndex(records, disk);
      await this.#applyPaths(
        gitRefPaths.filter((path) => gitWriteOrder(path) === order && !pendingWrites.hasPendingDependency(path)),
      );
    }
    const pendingWrites = new PendingWriteIndex(records, disk);
    const deferredDeletions: string[] = [];
    await this.#applyPending('deletions', (record) => {
      if (pendingWrites.hasPendingReplacement(record)) return false;
      const isDeferred = record.disk?.kind === 'folder' || isGitObject(record.path);
      if (isDeferred) deferredDeletions.push(record.path);
      if (isDeferred && repositoryOf(record.path) === undefined) this.#obsoleteDirectories.add(record.path);
      return !isDeferred;
    });
    // Delete a directory after its contents.
    await this.#applyPaths(deferredDeletions.toReversed());
    await this.#applyPaths(largePaths);
    await this.#finishCaseRenames();
    // Files that could not be written are retried in a later round, rather than immediately.
    return this.#isOutOfTime() || (this.#writtenCount > 0 && records.pendingWrites('', 1).length > 0);
  }

  async #finishCaseRenames(): Promise<void> {
    for (const { oldPath, newPath, record } of this.#caseRenames.listReady())
      await this.#catchFileError(record, async () => {
        this.#context.disk.respell(oldPath, newPath);
        this.#writtenCount++;
        for (const path of [newPath, oldPath]) scheduleRescan(this.#world, this.#context, path);
      });
  }

  /** Applies the pending records that `isReady` accepts. */
  async #applyPending(filter: 'files' | 'deletions', isReady: (record: FileRecord) => boolean): Promise<void> {
    const { disk, replica } = this.#context;
    const { records, tables } = replica;
    for (const pendingRecords of paginate((after, limit) => records.pendingWrites(after, limit, filter), batchSize)) {
      if (this.#isOutOfTime()) return;
      const ignoredPaths = pendingRecords
        .filter((record) => disk.isIgnored(record.path, isFolderRecord(record)))
        .map(({ path }) => path);
      if (ignoredPaths.length > 0) await tables.write(() => records.holdBack(ignoredPaths));
      const readyRecords = pendingRecords.filter((record) => !ignoredPaths.includes(record.path) && isReady(record));
      await this.#applyInBatches(readyRecords);
    }
  }

  async #applyPaths(paths: readonly string[]): Promise<void> {
    const { records } = this.#context.replica;
    for (let start = 0; start < paths.length && !this.#isOutOfTime(); start += batchSize) {
      const batch = paths.slice(start, start + batchSize).map((path) => records.file(path));
      await this.#applyInBatches(batch.filter((record) => record?.writeState === 'due') as FileRecord[]);
    }
  }

  async #applyInBatches(pendingRecords: readonly FileRecord[]): Promise<void> {
    for (let remainingRecords = inWriteOrder(pendingRecords); remainingRecords.length > 0 && !this.#isOutOfTime(); ) {
      const batch = takeBatch(remainingRecords, ({ versions: [{ file }] }) => file);
      remainingRecords = remainingRecords.slice(batch.length);
      await this.#applyBatch(batch);
    }
  }

  #isOutOfTime(): boolean {
    return this.#world.clock.elapsed() >= this.#deadlineMs;
  }

  /** Stages the content of one batch concurrently, then writes its files in order and records them. */
  async #applyBatch(records: readonly FileRecord[]): Promise<void> {
    const fetcher = new ContentFetcher(this.#world, this.#context, () => this.#isOutOfTime(), this.#signal);
    const stagedNames = await Promise.all(
      records.map((record) => this.#catchFileError(record, () => this.#stageContent(record, fetcher))),
    );
    try {
      for (const [index, record] of records.entries()) {
        await this.#yielder.yieldIfDue();
        const name = stagedNames[index];
        if (name !== undefined) await this.#catchFileError(record, () => this.#writeAndTrack(record, name));
      }
      await this.#removeEmptiedDirectories();
    } finally {
      // Record the writes even if the connection was lost. Otherwise these files would later look like local edits.
      await this.#flush();
    }
  }

  /** Removes the obsolete directories that this batch has emptied, so that they do not linger during the flush. */
  async #removeEmptiedDirectories(): Promise<void> {
    const { disk, replica } = this.#context;
    const parents = new Set(this.#unflushedWrites.map(({ version }) => parentOf(version.file.path)));
    for (const parent of parents)
      for (let path = parent; this.#obsoleteDirectories.has(path); path = parentOf(path)) {
        const record = replica.records.file(path);
        if (record?.writeState !== 'due' || record.versions[0].file.kind !== 'deleted') break;
        const remove = async () => disk.remove(path, record.disk?.stamp ?? '', undefined);
        if (!(await this.#catchFileError(record, remove))) break;
        this.#trackWrite(record, undefined);
      }
  }

  /**
   * Records files as written only after they are durable. A file lost to a power failure would otherwise look like a
   * deletion.
   */
  async #flush(): Promise<void> {
    const { disk, writtenStamps, replica } = this.#context;
    try {
      await disk.flush();
      await replica.markWritten(this.#unflushedWrites);
    } finally {
      this.#unflushedWrites = [];
      writtenStamps.clear();
    }
  }

  /** Runs one file's work, so that its failure does not affect the other files. */
  async #catchFileError<T>(record: FileRecord, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      this.#signal.throwIfAborted();
      const [winner] = record.versions;
      if (isDiskFull(error) && (await this.#freeDiskSpace(winner.file.size))) return this.#catchFileError(record, work);
      await this.#recordFailure(winner, error);
      return undefined;
    }
  }

  /**
   * Evicts old versions to free disk space. The candidates are computed only once, because a full disk can make every
   * write fail. Returns false if nothing is left to evict.
   */
  async #freeDiskSpace(bytes: number): Promise<boolean> {
    this.#evictionCandidates ??= evictionCandidates(this.#context, this.#yielder);
    return evictVersions(this.#context, await this.#evictionCandidates, bytes);
  }

  /**
   * Stages the file's content. Returns the staged name, '' if no content is needed, or undefined if the download is
   * incomplete or the name is still taken.
   */
  async #stageContent(record: FileRecord, fetcher: ContentFetcher): Promise<string | undefined> {
    const { disk: diskRecord, path, versions } = record;
    const { file } = versions[0];
    const { disk } = this.#context;
    disk.checkWritable(path);
    const isModifiedLocally = disk.stat(path)?.stamp !== diskRecord?.stamp;
    if (file.kind !== 'deleted' && !isModifiedLocally && this.#caseRenames.mustWait(record)) return undefined;
    if (file.kind !== 'file' || isModifiedLocally || hasSameContent(diskRecord, file)) return '';
    const name = await fetcher.stage(file);
    // Add the file to the upload list. It may have come from a peer, and this replica may soon hold the only copy.
    if (name !== undefined && file.size >= peerTransferBytesMin)
      await addPendingUploads(this.#context.replica, [
        { ...file, ...(diskRecord?.kind === 'file' && { old: diskRecord }) },
      ]);
    return name;
  }

  async #writeAndTrack(record: FileRecord, stagedName: string): Promise<void> {
    const entry = await this.#write(record, this.#fileToWrite(record), stagedName);
    if (entry !== false) this.#trackWrite(record, entry);
  }

  /** A file that lost its group here was made private. Later edits must not open it to the group that it has now. */
  #fileToWrite({ disk, path, versions }: FileRecord): FileMetadata {
    const file = desiredFileOf(versions);
    if (file.readers !== 'group' || disk?.isPrivate !== true) return file;
    const knownVersions = [...versions, ...this.#context.replica.history.timeline.withContent(path, disk.hash)];
    const written = knownVersions.find(({ clock }) => compareClocks(clock, disk.clock) === 'equal');
    return written?.file.readers === 'group' ? { ...file, readers: 'owner' } : file;
  }

  /** Remembers a write for the next `#flush` to record. `entry` is undefined after a deletion. */
  #trackWrite(record: FileRecord, entry: DiskEntry | undefined): void {
    const winner = { ...record.versions[0], file: desiredFileOf(record.versions) };
    this.#writtenCount++;
    const stamp = entry?.stamp ?? '';
    const file =
      entry === undefined
        ? winner.file
        : {
            ...winner.file,
            modifiedMs: entry.modifiedMs,
            isExecutable: entry.isExecutable,
            readers: entry.readers,
          };
    this.#unflushedWrites.push({ version: winner, scannedFile: { file, stamp } });
    this.#context.writtenStamps.set(record.path, stamp);
    this.#obsoleteDirectories.delete(record.path);
  }

  /** Writes one version. Returns the new disk state, undefined after a deletion, or false if the write must wait. */
  async #write(record: FileRecord, file: FileMetadata, stagedName: string): Promise<DiskEntry | undefined | false> {
    const { disk } = this.#context;
    const { path } = record;
    const currentEntry = disk.stat(path);
    // While a local mass deletion awaits confirmation, remote changes to the missing files are still written.
    const isHeldDeletion = currentEntry === undefined && this.#context.deletionGuard.heldCount > 0;
    if (currentEntry?.stamp !== record.disk?.stamp && !isHeldDeletion) {
      // Scan the local change first, unless the file is known to be unreadable.
      if (currentEntry === undefined || this.#context.unreadableStamps.get(path) !== currentEntry.stamp)
        scheduleRescan(this.#world, this.#context, path);
      return false;
    }
    const oldHash = record.disk?.kind === 'file' ? record.disk.hash : undefined;
    const hasDifferentKind = currentEntry !== undefined && currentEntry.kind !== file.kind;
    if (hasDifferentKind && !disk.remove(path, currentEntry.stamp, oldHash)) return this.#handleOccupiedPath(path);
    if (file.kind === 'deleted') return undefined;
    if (!(await this.#makeParents(path))) return false;
    const targetFile: TargetFile = {
      ...file,
      stamp: currentEntry?.kind === file.kind ? currentEntry.stamp : undefined,
    };
    return this.#createEntry(file, targetFile, record, stagedName) ?? false;
  }

  /** Handles a non-empty directory that should be a file or be deleted, or a file where a directory is needed. */
  async #handleOccupiedPath(path: string): Promise<false> {
    const { disk, replica } = this.#context;
    if (this.#caseRenames.includes(path)) return false;
    if (await replica.keepDirectory(path)) {
      this.#writtenCount++;
      return false;
    }
    const entry = disk.stat(path);
    const record = replica.records.file(path);
    const hasSyncedFiles =
      entry?.kind === 'folder' && !this.#childrenOf(path).every((child) => this.#isKeptDirectory(child));
    if (hasSyncedFiles || entry?.stamp !== record?.disk?.stamp) scheduleRescan(this.#world, this.#context, path);
    else if (entry?.kind === 'folder' && record?.writeState === 'due')
      await this.#keepIgnoredFiles(path, record.versions[0].file);
    return false;
  }

  /** Keeps a directory that holds only ignored files. Its deletion is not retried, but its replacement is reported. */
  async #keepIgnoredFiles(path: string, replacement: FileMetadata): Promise<void> {
    const { records, tables } = this.#context.replica;
    if (replacement.kind === 'deleted') {
      await tables.write(() => records.holdBack([path]));
      // This counts as progress, because a file that replaces an ancestor can now be reported as blocked.
      this.#writtenCount++;
    } else if (this.#removeKeptDirectories(path)) this.#writtenCount++;
    else if (replacement.kind !== 'folder')
      throw new ReplicationError(
        'PATH_INVALID',
        `${path}: it has become a file on another computer, but the folder here contains ignored files`,
      );
  }

  #childrenOf(folder: string): readonly string[] {
    return this.#context.disk.list(folder, () => undefined).map((name) => joinPath(folder, name));
  }

  /** Whether a deleted directory was kept for its ignored files. */
  #isKeptDirectory(path: string): boolean {
    const { disk, replica } = this.#context;
    const record = replica.records.file(path);
    return (
      record?.writeState === 'held back' &&
      record.versions[0].file.kind === 'deleted' &&
      disk.stat(path)?.kind === 'folder'
    );
  }

  /** Removes the kept directories below `folder` whose ignored files are gone. Returns whether a child was removed. */
  #removeKeptDirectories(folder: string): boolean {
    const { disk } = this.#context;
    let hasRemoved = false;
    for (const path of this.#childrenOf(folder).filter((child) => this.#isKeptDirectory(child))) {
      this.#removeKeptDirectories(path);
      if (!disk.remove(path, disk.stat(path)?.stamp ?? '', undefined)) continue;
      scheduleRescan(this.#world, this.#context, path);
      hasRemoved = true;
    }
    return hasRemoved;
  }

  /** Creates or updates the directory, symlink or file. Returns undefined if the write must wait. */
  #createEntry(
    file: FileMetadata,
    targetFile: TargetFile,
    record: FileRecord,
    stagedName: string,
  ): DiskEntry | undefined {
    const { disk } = this.#context;
    if (file.kind === 'folder') return disk.makeFolder(file.path, file.readers);
    if (file.kind === 'link') return disk.makeLink(targetFile, file.hash);
    const oldHash = record.disk?.kind === 'file' ? record.disk.hash : undefined;
    const newEntry =
      stagedName === '' ? disk.updateMetadata(targetFile) : disk.install(targetFile, stagedName, oldHash);
    if (newEntry === undefined) scheduleRescan(this.#world, this.#context, file.path);
    return newEntry;
  }

  /**
   * Creates missing parent directories. One replica may have deleted a directory while another added a file to it.
   * Returns false if something other than a directory is in the way.
   */
  async #makeParents(path: string): Promise<boolean> {
    const parent = parentOf(path);
    const { disk } = this.#context;
    const entry = parent === '' ? undefined : disk.stat(parent);
    if (parent === '' || entry?.kind === 'folder') return true;
    if (entry !== undefined) return this.#handleOccupiedPath(parent);
    if (!(await this.#makeParents(parent))) return false;
    disk.makeFolder(parent, this.#context.replica.lastReadersOf(parent, 'folder'));
    scheduleRescan(this.#world, this.#context, parent);
    return true;
  }

  async #recordFailure({ region, file: { path } }: ChangeEvent, error: unknown): Promise<void> {
    const { replica } = this.#context;
    const code = (error as { readonly code?: string }).code ?? 'FAILED';
    const reason = errorText(error);
    this.#world.metrics.count('sync_failures_total', { region: replica.region });
    this.#world.log.warn('file_not_written', { path, code, reason: withoutPathPrefix(reason, path) });
    await replica.recordRejection({ region, path, code, reason });
  }
}

/** Sorts files in their original write order, because a file is usually written after the files that it refers to. */
const inWriteOrder = (records: readonly FileRecord[]): readonly FileRecord[] =>
  records.toSorted((a, b) => a.versions[0].file.modifiedMs - b.versions[0].file.modifiedMs);

/** Whether the record is a directory. For a deletion, the type on disk is used. */
const isFolderRecord = ({ disk, versions: [{ file }] }: FileRecord): boolean =>
  (file.kind === 'deleted' ? disk?.kind : file.kind) === 'folder';

const hasSameContent = (disk: DiskRecord | undefined, { hash, size }: FileMetadata): boolean =>
  disk?.kind === 'file' && disk.hash === hash && disk.size === size;
