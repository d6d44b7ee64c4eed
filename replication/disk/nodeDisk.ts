/**
 * Reads and writes a synced folder with the file system API of Node.js, as an implementation of `Disk`. Private files
 * live in `.isochron/`, whose presence also proves that the disk is mounted. A *stamp* is a fingerprint of a file's
 * stat data, and a file is replaced or removed only if its stamp is still the expected one.
 *
 * A limitation of the file system must not look like an edit. Otherwise a replica that fails to write a file, or that
 * cannot store permissions, would send the result back and undo the original edit. Only a difference from what this
 * disk reported earlier counts as a change.
 */

import {
  accessSync,
  type BigIntStats,
  closeSync,
  constants,
  type Dirent,
  existsSync,
  fsync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { systemCodeOf } from '../../cluster/errors.ts';
import { readDiskSpace } from '../../cluster/files/diskSpace.ts';
import { moveFile, moveIfAbsent, partialFileName } from '../../cluster/files/move.ts';
import type { Clock } from '../../timing/clock.ts';
import { pieceBytes } from '../messages/content.ts';
import { ReplicationError, specialFileReason, unreadableReason } from '../messages/errors.ts';
import { isWithin, joinPath, parentOf, pathProblem, privateDirName } from '../messages/paths.ts';
import { isNarrower, type Readers } from '../messages/readers.ts';
import {
  collisionError,
  type Disk,
  type DiskEntry,
  type Mask,
  type MissingFile,
  type TargetFile,
} from '../replica/disk.ts';
import type { VersionHistory } from '../replica/history/history.ts';
import type { Yielder } from '../replica/yielder.ts';
import { VersionArchive } from './archive.ts';
import {
  isNotFoundError,
  readPart,
  removeDirectoryIfEmpty,
  setMode,
  setTimes,
  tryLstat,
  tryReadLink,
} from './fileOperations.ts';
import { withInheritedGroup, withoutGroupPrivileges } from './groups.ts';
import { EffectiveRules } from './ignore.ts';
import { DiskLockFiles } from './lockFiles.ts';
import { MaskTracker, readMountPoints } from './masks.ts';
import { modeForReaders, narrowMode, readersOfMode } from './modes.ts';
import { fileStampOf, MovedFileSearch } from './movedFiles.ts';
import { DiskSpelling } from './spelling.ts';
import { StagingArea } from './staging.ts';
import { UnicodeTwins } from './unicodeTwins.ts';

const ownerExecuteBit = 0o100;
const executeBits = 0o111;

/** Fraction of the disk that large downloads leave free for other uses. */
const reservedFraction = 0.01;

export interface DiskOptions {
  /** Records archived files. It is omitted for a dry run, which ignores the archive. */
  readonly history?: VersionHistory;
  readonly isReadOnly?: boolean;
  /** The clock for the grace period of changed ignore rules. Without a clock, changes apply immediately. */
  readonly clock?: Pick<Clock, 'elapsed'>;
  /** Returns the mount points of this machine. */
  readonly listMountPoints?: () => readonly string[];
  /** Flushes a file descriptor to disk (fsync). */
  readonly sync?: (file: number) => Promise<void>;
  /** Called if a file could not be given the group of the file that it replaces. */
  readonly onGroupRefused?: (path: string) => void;
}

export class NodeDisk implements Disk {
  readonly root: string;
  readonly #staging: StagingArea;
  readonly archive: VersionArchive;
  readonly locks: DiskLockFiles;
  /** Directories with entries that have not been fsynced yet. */
  readonly #dirtyDirectories = new Set<string>();
  readonly #privateDir: string;
  /** The default mode for new files and directories, from the umask. */
  readonly #defaultMode: number;
  /** Who may read a new entry. A file system without permissions can allow less than the umask does. */
  readonly #defaultReaders: Readers;
  readonly #ignoreRules: EffectiveRules;
  readonly #rootDevice: bigint | undefined;
  rulesRevision = 0;
  /** The mounts and symlinks that hide synced files, which must not count as deleted. */
  readonly #masks: MaskTracker;
  /** Maps replicated paths to the names on disk, which may differ in Unicode form or letter case. */
  readonly #spelling: DiskSpelling;
  /** Names that exist in several Unicode forms in one directory. They are not synced. */
  readonly twins: UnicodeTwins;

  readonly isReadOnly: boolean;

  readonly #fsync: (file: number) => Promise<void>;
  readonly #onGroupRefused: DiskOptions['onGroupRefused'];
  /** Called before a directory is listed, with its absolute path. */
  onList: ((folder: string, absolutePath: string) => void) | undefined;

  /** Unless the disk is read-only, `root` must already contain `.isochron/`. */
  constructor(
    root: string,
    { clock, history, isReadOnly = false, listMountPoints, onGroupRefused, sync = promisify(fsync) }: DiskOptions = {},
  ) {
    this.root = root;
    this.#spelling = new DiskSpelling(root);
    this.twins = new UnicodeTwins(this.#spelling);
    this.locks = new DiskLockFiles((path) => this.#absolutePath(path));
    this.#masks = new MaskTracker(root, (path) => this.#absolutePath(path), listMountPoints ?? readMountPoints);
    this.isReadOnly = isReadOnly;
    this.#fsync = sync;
    this.#onGroupRefused = onGroupRefused;
    this.#privateDir = join(root, privateDirName);
    this.#staging = new StagingArea(join(this.#privateDir, 'arriving'), sync, isReadOnly);
    this.archive = new VersionArchive(
      join(this.#privateDir, 'versions'),
      join(this.#privateDir, 'kept'),
      history,
      isReadOnly,
    );
    this.#ignoreRules = new EffectiveRules(root, clock);
    this.#rootDevice = tryLstat(root)?.dev;
    this.#defaultMode = 0o777 & ~process.umask();
    const stagingMode = Number(tryLstat(this.#staging.absolutePath(''))?.mode ?? this.#defaultMode);
    this.#defaultReaders = readersOfMode(this.#defaultMode & stagingMode, true);
    // Restrict `.isochron/` to its owner, because it holds the contents of private files.
    if (!isReadOnly) setMode(this.#privateDir, 0o700);
  }

  refresh(): void {
    if (!existsSync(this.isReadOnly ? this.root : this.#staging.absolutePath('')))
      throw new ReplicationError('FOLDER_AWAY', `${this.root} does not exist, or its disk is not mounted`);
    this.#spelling.refresh();
    const haveRulesChanged = this.#ignoreRules.reload();
    const haveTwinsChanged = this.twins.refresh();
    if (this.#masks.refresh() || haveRulesChanged || haveTwinsChanged) this.rulesRevision++;
  }

  get pendingRulesDelayMs(): number {
    return this.#ignoreRules.waitMs;
  }

  get hasUnreadableRules(): boolean {
    return this.#ignoreRules.unreadableError !== undefined;
  }

  get selection(): readonly string[] | undefined {
    return this.#ignoreRules.selection;
  }

  findMovedOut(files: readonly MissingFile[], yielder: Yielder): Promise<ReadonlyMap<string, string>> {
    const isExcluded = (path: string, isFolder: boolean): boolean => this.#isExcluded(path, isFolder);
    return new MovedFileSearch(files, { isExcluded, isIgnored: this.#ignoreRules.withoutSelection() }, yielder).run(
      this.root,
    );
  }

  get knownDisks(): ReadonlyMap<string, string> {
    return this.#masks.disks;
  }

  setKnownDisks(disks: Iterable<readonly [path: string, disk: string]>): void {
    this.#masks.disks = new Map(disks);
  }

  get masks(): readonly Mask[] {
    return this.#masks.masks;
  }

  isMasked(path: string): boolean {
    return this.#masks.has(path) || this.twins.covers(path);
  }

  acceptDisk(path: string): void {
    this.#masks.accept(path);
    this.rulesRevision++;
  }

  acceptMasks(): void {
    this.#masks.acceptAll();
  }

  trackMaskingLink(path: string): boolean {
    return this.#masks.trackLink(path);
  }

  list(folder: string, report: (path: string, reason: string) => void): readonly string[] {
    this.onList?.(folder, this.#absolutePath(folder));
    if (folder === '') for (const { path, reason } of this.#ignoreRules.problems) report(path, reason);
    const names = new Set<string>();
    const entries = this.#readEntries(folder, report);
    const rawNames = new Set(entries.map(({ name }) => name));
    this.locks.recordListing(folder, rawNames);
    this.twins.recordListing(folder, rawNames);
    const onDiskNames = new Map<string, string>();
    for (const entry of entries) {
      const { name } = entry;
      const normalisedName = name.normalize('NFC');
      const path = joinPath(folder, normalisedName);
      if (this.#isExcluded(path, entry.isDirectory())) continue;
      const problem = name.includes('\ufffd') ? 'is not valid UTF-8' : pathProblem(path);
      const twinProblem = this.twins.describe(path);
      if (problem !== undefined) report(path, `its name ${problem}`);
      else if (twinProblem !== undefined) {
        if (!onDiskNames.has(path)) report(path, twinProblem);
        // Queued uploads keep reading the entry that was scanned.
        onDiskNames.set(path, this.#spelling.onDiskNameOf(path));
      } else {
        names.add(normalisedName);
        if (normalisedName !== name) onDiskNames.set(path, name);
      }
    }
    this.#spelling.setOnDiskNames(folder, onDiskNames);
    return [...names].sort();
  }

  #readEntries(folder: string, report: (path: string, reason: string) => void): readonly Dirent[] {
    try {
      return readdirSync(this.#absolutePath(folder), { withFileTypes: true });
    } catch (error) {
      // A directory that was deleted in the meantime is not an error.
      if (!isNotFoundError(error)) report(folder, unreadableReason(error));
      return [];
    }
  }

  isDeleted(path: string): boolean {
    if (this.twins.covers(path)) return false;
    try {
      if (
        lstatSync(this.#absolutePath(path), { throwIfNoEntry: false }) === undefined &&
        !this.#spelling.findUnicodeVariant(path)
      )
        return !this.#isUnderExternalSymlink(path);
      return this.#hasOnlyDirectoryAncestors(path)
        ? this.findCollision(path) !== undefined
        : !this.#isUnderExternalSymlink(path);
    } catch (error) {
      return isNotFoundError(error) && !this.#isUnderExternalSymlink(path);
    }
  }

  /** Whether an ancestor has been replaced by a symlink that points outside the folder. */
  #isUnderExternalSymlink(path: string): boolean {
    const parent = parentOf(path);
    return parent !== '' && (this.#masks.isMaskingLink(parent) || this.#isUnderExternalSymlink(parent));
  }

  stat(path: string): DiskEntry | undefined {
    const stats =
      tryLstat(this.#absolutePath(path)) ??
      (this.#spelling.findUnicodeVariant(path) ? tryLstat(this.#absolutePath(path)) : undefined);
    const absolutePath = this.#absolutePath(path);
    if (
      stats === undefined ||
      !isSyncableType(stats) ||
      !this.#hasOnlyDirectoryAncestors(path) ||
      this.findCollision(path) !== undefined
    )
      return undefined;
    const kind = entryKind(stats);
    const target = kind === 'link' ? tryReadLink(absolutePath) : '';
    if (target === undefined) return undefined;
    const isFile = kind === 'file';
    const readers = kind === 'link' ? 'everybody' : readersOfMode(Number(stats.mode), kind === 'folder');
    if (kind === 'folder' && stats.dev !== this.#rootDevice) this.#masks.trackOtherDisk(path);
    return {
      kind,
      size: isFile ? Number(stats.size) : 0,
      modifiedMs: isFile ? Number(stats.mtimeMs) : 0,
      isExecutable: isFile && (Number(stats.mode) & ownerExecuteBit) !== 0,
      readers,
      isRestricted: isNarrower(readers, this.#defaultReaders),
      target,
      stamp: kind === 'folder' ? directoryFingerprint(readers) : fileStampOf(stats),
    };
  }

  changedAtMs(path: string): number | undefined {
    const stats = tryLstat(this.#absolutePath(path));
    return stats && Number(stats.ctimeMs);
  }

  isSpecialFile(path: string): boolean {
    try {
      const stats = lstatSync(this.#absolutePath(path), { bigint: true, throwIfNoEntry: false });
      return stats !== undefined && !isSyncableType(stats);
    } catch (error) {
      if (!isNotFoundError(error)) throw error;
      return false;
    }
  }

  isIgnored(path: string, isFolder = this.stat(path)?.kind === 'folder'): boolean {
    return this.#isExcluded(path, isFolder) || this.twins.covers(path);
  }

  #isExcluded(path: string, isFolder: boolean): boolean {
    return isWithin(path, privateDirName) || this.#masks.has(path) || this.#ignoreRules.isIgnored(path, isFolder);
  }

  read(path: string, offset: number, length: number): Uint8Array {
    return readPart(this.#absolutePath(path), offset, length);
  }

  // ── Staged downloads

  stagedBytes(hash: string): number {
    return this.#staging.stagedBytes(hash);
  }

  stage(hash: string, offset: number, bytes: Uint8Array): Promise<void> {
    return this.#staging.stage(hash, offset, bytes);
  }

  flushStaged(hash: string): Promise<void> {
    return this.#staging.flush(hash);
  }

  renameStaged(source: string, destination: string): Promise<void> {
    return this.#staging.rename(source, destination);
  }

  readStaged(hash: string, offset: number, length: number): Uint8Array {
    return readPart(this.#staging.absolutePath(hash), offset, length);
  }

  dropStaged(hash: string): void {
    this.#staging.drop(hash);
  }

  // ── Archived versions

  readArchived(name: string, offset: number, length: number): Uint8Array {
    return readPart(this.archive.absolutePath(name), offset, length);
  }

  stageFromArchive(hash: string, size: number): boolean {
    return this.archive.moveOut(hash, size, this.#staging.absolutePath(hash));
  }

  unarchive(name: string, path: string): boolean {
    if (!moveIfAbsent(this.archive.absolutePath(name), this.#absolutePath(path))) return false;
    this.#spelling.recordCreation(path);
    this.archive.drop(name);
    return true;
  }

  // ── Changes ───────────────────────────────────────────────────────────────

  checkWritable(path: string): void {
    const absolutePath = this.#absolutePath(path);
    const stats = tryLstat(absolutePath);
    if (stats !== undefined && !isSyncableType(stats))
      throw new ReplicationError('UNREADABLE', `${path}: ${specialFileReason}`);
    // The parent may still be the file that a directory is about to replace.
    if (this.#hasOnlyDirectoryAncestors(path)) accessSync(dirname(absolutePath), constants.W_OK | constants.X_OK);
    try {
      accessSync(absolutePath, constants.W_OK);
    } catch (error) {
      // A read-only file can still be replaced, unless it is immutable or on a read-only file system.
      if (['EPERM', 'EROFS'].includes(systemCodeOf(error))) throw error;
    }
  }

  checkFreeSpace(bytes: number): void {
    const { totalBytes, freeBytes } = readDiskSpace(this.#privateDir);
    const reservedBytes = bytes < pieceBytes ? 0 : totalBytes * reservedFraction;
    if (freeBytes - reservedBytes < bytes)
      throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
  }

  install(targetFile: TargetFile, stagedName: string, oldHash: string | undefined): DiskEntry | undefined {
    const stagedFile = this.#staging.absolutePath(stagedName);
    const destination = this.#absolutePath(targetFile.path);
    const { path, stamp } = targetFile;
    if (!this.#isUnchanged(targetFile)) return undefined;
    const replaced = stamp === undefined ? undefined : statSync(destination);
    // The new version inherits the old one's read permissions, unless it specifies its own.
    const mode = this.#modeFor(replaced?.mode ?? narrowMode(this.#defaultMode, targetFile.readers), targetFile);
    const restrictedMode = withoutGroupPrivileges(mode);
    setMode(stagedFile, restrictedMode);
    const isInstalled = withInheritedGroup(stagedFile, destination, replaced, (source, isGroupRefused) => {
      // The user may have saved the file while a large copy was being made.
      if (source !== stagedFile && !this.#isUnchanged(targetFile)) return false;
      if (isGroupRefused) this.#onGroupRefused?.(path);
      else if (mode !== restrictedMode) setMode(source, mode);
      setTimes(source, targetFile);
      return this.#moveIntoPlace(source, targetFile, oldHash);
    });
    if (!isInstalled) return undefined;
    this.#dirtyDirectories.add(dirname(destination));
    return this.stat(path);
  }

  /** Returns false if another file has appeared at the path of a new file. */
  #moveIntoPlace(source: string, { path, stamp }: TargetFile, oldHash: string | undefined): boolean {
    const destination = this.#absolutePath(path);
    if (stamp === undefined) {
      this.#checkCollision(path);
      if (!moveIfAbsent(source, destination)) return false;
      this.#spelling.recordCreation(path);
      return true;
    }
    const undoArchive =
      oldHash === undefined ? undefined : this.archive.addCopy(destination, { path, stamp, hash: oldHash });
    try {
      moveFile(source, destination);
    } catch (error) {
      undoArchive?.();
      throw error;
    }
    return true;
  }

  async flush(): Promise<void> {
    const folders = [...this.#dirtyDirectories];
    this.#dirtyDirectories.clear();
    await Promise.all(folders.map((folder) => this.#syncFolder(folder)));
  }

  /** Fsyncs a directory to make its new entries durable. Does nothing if the directory has been deleted. */
  async #syncFolder(path: string): Promise<void> {
    if (!existsSync(path)) return;
    let folder: number | undefined;
    try {
      folder = openSync(path, 'r');
      await this.#fsync(folder);
    } catch (error) {
      // Other errors are ignored: some drives cannot fsync a directory, and it may be unreadable.
      if (['EIO', 'ENOSPC', 'EDQUOT'].includes(systemCodeOf(error))) throw error;
    } finally {
      if (folder !== undefined) closeSync(folder);
    }
  }

  updateMetadata(targetFile: TargetFile): DiskEntry | undefined {
    if (!this.#isUnchanged(targetFile)) return undefined;
    const absolutePath = this.#absolutePath(targetFile.path);
    setMode(absolutePath, this.#modeFor(statSync(absolutePath).mode, targetFile));
    setTimes(absolutePath, targetFile);
    return this.stat(targetFile.path);
  }

  makeFolder(path: string, readers: Readers | undefined): DiskEntry | undefined {
    this.#checkCollision(path);
    const absolutePath = this.#absolutePath(path);
    mkdirSync(absolutePath, { recursive: true, mode: narrowMode(0o777, readers) });
    this.#spelling.recordCreation(path);
    setMode(absolutePath, modeForReaders(statSync(absolutePath).mode, readers, this.#defaultMode));
    this.#dirtyDirectories.add(dirname(absolutePath));
    return this.stat(path);
  }

  /** Returns the mode for a file. An executable file gets the execute bit wherever it has the read bit. */
  #modeFor(mode: number, { isExecutable, readers }: TargetFile): number {
    const baseMode = modeForReaders(mode, readers, this.#defaultMode);
    const executeBitsWhereReadable = (baseMode >> 2) & executeBits;
    return isExecutable ? baseMode | executeBitsWhereReadable : baseMode & ~executeBits;
  }

  makeLink(targetFile: TargetFile, target: string): DiskEntry | undefined {
    if (!this.#isUnchanged(targetFile)) return undefined;
    this.#checkCollision(targetFile.path);
    const destination = this.#absolutePath(targetFile.path);
    const tempLink = join(dirname(destination), partialFileName);
    rmSync(tempLink, { force: true });
    symlinkSync(target, tempLink);
    renameSync(tempLink, destination);
    this.#spelling.recordCreation(targetFile.path);
    this.#dirtyDirectories.add(dirname(destination));
    return this.stat(targetFile.path);
  }

  remove(path: string, stamp: string, oldHash: string | undefined): boolean {
    const entry = this.stat(path);
    if (entry === undefined) return true;
    if (entry.stamp !== stamp) return false;
    const absolutePath = this.#absolutePath(path);
    this.#dirtyDirectories.add(dirname(absolutePath));
    if (entry.kind === 'folder') return removeDirectoryIfEmpty(absolutePath);
    if (oldHash === undefined) unlinkSync(absolutePath);
    else this.archive.moveIn(absolutePath, { path, stamp, hash: oldHash });
    return true;
  }

  findCollision(path: string): string | undefined {
    return this.#spelling.findCollision(path);
  }

  respell(folder: string, newPath: string): void {
    renameSync(this.#absolutePath(folder), this.#absolutePath(newPath));
    this.#spelling.refresh();
    // Linux ignores such a rename on some file systems.
    this.#checkCollision(newPath);
    this.#dirtyDirectories.add(dirname(this.#absolutePath(newPath)));
  }

  /** @throws ReplicationError `PATH_INVALID` */
  #checkCollision(path: string): void {
    const collidingPath = this.findCollision(path);
    if (collidingPath !== undefined) throw collisionError(path, collidingPath);
  }

  #isUnchanged({ path, stamp }: TargetFile): boolean {
    return this.stat(path)?.stamp === stamp;
  }

  #absolutePath(path: string): string {
    return this.#spelling.absolutePath(path);
  }

  /** Whether every ancestor is a directory rather than a symlink, which could lead outside the synced folder. */
  #hasOnlyDirectoryAncestors(path: string): boolean {
    const parent = parentOf(path);
    if (parent === '') return true;
    return tryLstat(this.#absolutePath(parent))?.isDirectory() === true && this.#hasOnlyDirectoryAncestors(parent);
  }
}

/** Sockets, pipes and devices are meaningless on other machines, so they are not synced. */
const isSyncableType = (stats: BigIntStats): boolean => stats.isFile() || stats.isDirectory() || stats.isSymbolicLink();

const entryKind = (stats: BigIntStats): DiskEntry['kind'] => {
  if (stats.isFile()) return 'file';
  return stats.isDirectory() ? 'folder' : 'link';
};

const directoryFingerprint = (readers: Readers): string =>
  ({ owner: 'private folder', group: 'group folder', notPrivate: 'folder', everybody: 'folder' })[readers];
