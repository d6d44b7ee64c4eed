/**
 * The `Disk` implementation for a real file system. Private files live in `.isochron/`, whose presence also proves that
 * the disk is mounted.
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
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { messageOf, systemCodeOf } from '../../cluster/errors.ts';
import { readDiskSpace } from '../../cluster/files/diskSpace.ts';
import { moveFile, moveIfAbsent, partialFileName } from '../../cluster/files/move.ts';
import type { Clock } from '../../timing/clock.ts';
import { pieceBytes } from '../messages/change.ts';
import { ReplicationError } from '../messages/errors.ts';
import { isWithin, joinPath, parentOf, pathProblem, privateDirName } from '../messages/paths.ts';
import type { Disk, DiskEntry, Mask, TargetFile } from '../replica/disk.ts';
import type { VersionHistory } from '../replica/history/history.ts';
import { StagingArea, VersionArchive } from './archiveAndStaging.ts';
import { isMissing, readPart, removeFolder, setMode, setTimes, tryLstat } from './fileOperations.ts';
import { EffectiveRules } from './ignore.ts';
import { DiskLockFiles } from './lockFiles.ts';
import { MaskTracker, readMountPoints } from './masks.ts';

const ownerExecuteBit = 0o100;
const executeBits = 0o111;
/** The group and other permission bits, which are cleared for a private file or directory. */
const groupAndOtherBits = 0o077;
const groupAndOtherReadBits = 0o044;

/** Fraction of the disk that large downloads leave free for other uses. */
const reservedFraction = 0.01;

export interface DiskOptions {
  /** Records archived files. It is omitted for a dry run, which ignores the archive. */
  readonly history?: VersionHistory;
  readonly isReadOnly?: boolean;
  /** The clock for the grace period of changed ignore rules. Without a clock, changes apply immediately. */
  readonly clock?: Pick<Clock, 'elapsed'>;
  /** Returns the mount points of this machine. */
  readonly points?: () => readonly string[];
  /** Flushes a file descriptor to disk (fsync). */
  readonly sync?: (file: number) => Promise<void>;
}

export class NodeDisk implements Disk {
  readonly #root: string;
  readonly #staging: StagingArea;
  readonly archive: VersionArchive;
  readonly locks: DiskLockFiles;
  /** Directories with entries that have not been fsynced yet. */
  readonly #dirtyDirectories = new Set<string>();
  readonly #privateDir: string;
  /** The default mode for new files and directories, from the umask. */
  readonly #defaultMode: number;
  readonly #ignore: EffectiveRules;
  readonly #device: bigint | undefined;
  rules = 0;
  readonly #masks: MaskTracker;
  /** For each directory, the on-disk names that are not in Unicode NFC, by normalised path. */
  readonly #onDiskNames = new Map<string, Map<string, string>>();

  readonly isReadOnly: boolean;
  /** Whether the file system is case-insensitive, as most are on macOS and Windows. */
  readonly #isCaseInsensitive: boolean;

  readonly #sync: (file: number) => Promise<void>;
  /** Called before a directory is listed, with its absolute path. */
  onList: ((folder: string, at: string) => void) | undefined;

  /** Unless the disk is read-only, `root` must already contain `.isochron/`. */
  constructor(root: string, { clock, history, isReadOnly = false, points, sync = promisify(fsync) }: DiskOptions = {}) {
    this.#root = root;
    this.locks = new DiskLockFiles((path) => this.#absolutePath(path));
    this.#masks = new MaskTracker(root, (path) => this.#absolutePath(path), points ?? readMountPoints);
    this.isReadOnly = isReadOnly;
    this.#sync = sync;
    this.#privateDir = join(root, privateDirName);
    this.#staging = new StagingArea(join(this.#privateDir, 'arriving'), sync, isReadOnly);
    this.archive = new VersionArchive(
      join(this.#privateDir, 'versions'),
      join(this.#privateDir, 'kept'),
      history,
      isReadOnly,
    );
    this.#ignore = new EffectiveRules(root, clock);
    this.#isCaseInsensitive = existsSync(join(root, privateDirName.toUpperCase()));
    this.#device = tryLstat(root)?.dev;
    this.#defaultMode = 0o777 & ~process.umask();
    // The directory and its database hold the contents of private files.
    if (!isReadOnly) setMode(this.#privateDir, 0o700);
  }

  check(): void {
    if (!existsSync(this.isReadOnly ? this.#root : this.#staging.at('')))
      throw new ReplicationError('FOLDER_AWAY', `${this.#root} does not exist, or its disk is not mounted`);
    const haveRulesChanged = this.#ignore.check();
    if (this.#masks.check() || haveRulesChanged) this.rules++;
  }

  get rulesWaitMs(): number {
    return this.#ignore.waitMs;
  }

  get disks(): ReadonlyMap<string, string> {
    return this.#masks.disks;
  }

  setKnownDisks(disks: Iterable<readonly [path: string, disk: string]>): void {
    this.#masks.disks = new Map(disks);
  }

  get masks(): readonly Mask[] {
    return this.#masks.all;
  }

  isMasked(path: string): boolean {
    return this.#masks.has(path);
  }

  acceptDisk(path: string): void {
    this.#masks.accept(path);
    this.rules++;
  }

  acceptMasks(): void {
    this.#masks.acceptAll();
  }

  maskByLink(path: string): boolean {
    return this.#masks.noteLink(path);
  }

  list(folder: string, report: (path: string, reason: string) => void): readonly string[] {
    this.onList?.(folder, this.#absolutePath(folder));
    if (folder === '') for (const { path, reason } of this.#ignore.faults) report(path, reason);
    const names = new Set<string>();
    const entries = this.#readEntries(folder, report);
    const rawNames = new Set(entries.map(({ name }) => name));
    this.locks.listed(folder, rawNames);
    const onDiskNames = new Map<string, string>();
    for (const entry of entries) {
      const { name } = entry;
      const normal = name.normalize('NFC');
      const path = joinPath(folder, normal);
      if (this.isIgnored(path, entry.isDirectory())) continue;
      const fault = name.includes('\ufffd') ? 'is not valid UTF-8' : pathProblem(path);
      const known = this.#onDiskNameOf(path);
      if (fault !== undefined) report(path, `its name ${fault}`);
      else if (names.has(normal) || (name !== known && rawNames.has(known)))
        report(path, 'two files differ only in the Unicode form of their names');
      else {
        names.add(normal);
        if (normal !== name) onDiskNames.set(path, name);
      }
    }
    this.#onDiskNames.delete(folder);
    if (onDiskNames.size > 0) this.#onDiskNames.set(folder, onDiskNames);
    return [...names].sort();
  }

  #readEntries(folder: string, report: (path: string, reason: string) => void): readonly Dirent[] {
    try {
      return readdirSync(this.#absolutePath(folder), { withFileTypes: true });
    } catch (error) {
      // A directory that was deleted in the meantime is not an error.
      if (!isMissing(error)) report(folder, `cannot be read: ${messageOf(error)}`);
      return [];
    }
  }

  isGone(path: string): boolean {
    try {
      if (
        lstatSync(this.#absolutePath(path), { throwIfNoEntry: false }) === undefined &&
        !this.#findUnicodeVariant(path)
      )
        return !this.#isBehindLink(path);
      return this.#hasRealAncestors(path) ? this.#hasCaseMismatch(this.#absolutePath(path)) : !this.#isBehindLink(path);
    } catch (error) {
      return isMissing(error) && !this.#isBehindLink(path);
    }
  }

  /** Whether an ancestor has been replaced by a symlink that points outside the folder. */
  #isBehindLink(path: string): boolean {
    const parent = parentOf(path);
    return parent !== '' && (this.#masks.isHidingLink(parent) || this.#isBehindLink(parent));
  }

  stat(path: string): DiskEntry | undefined {
    const found =
      tryLstat(this.#absolutePath(path)) ??
      (this.#findUnicodeVariant(path) ? tryLstat(this.#absolutePath(path)) : undefined);
    const at = this.#absolutePath(path);
    if (found === undefined || !isSyncableType(found) || !this.#hasRealAncestors(path) || this.#hasCaseMismatch(at))
      return undefined;
    const kind = found.isFile() ? 'file' : found.isDirectory() ? 'folder' : 'link';
    const isFile = kind === 'file';
    const isPrivate = kind !== 'link' && (Number(found.mode) & groupAndOtherReadBits) === 0;
    if (kind === 'folder' && found.dev !== this.#device) this.#masks.noteOtherDisk(path);
    return {
      kind,
      size: isFile ? Number(found.size) : 0,
      modifiedMs: isFile ? Number(found.mtimeMs) : 0,
      isExecutable: isFile && (Number(found.mode) & ownerExecuteBit) !== 0,
      isPrivate,
      target: kind === 'link' ? readlinkSync(at) : '',
      stamp:
        kind === 'folder' ? folderStamp(isPrivate) : `${found.ino}:${found.size}:${found.mtimeNs}:${found.ctimeNs}`,
    };
  }

  isIgnored(path: string, isFolder = this.stat(path)?.kind === 'folder'): boolean {
    return isWithin(path, privateDirName) || this.isMasked(path) || this.#ignore.isIgnored(path, isFolder);
  }

  read(path: string, offset: number, length: number): Uint8Array {
    return readPart(this.#absolutePath(path), offset, length);
  }

  // ── Staged downloads

  stagedBytes(hash: string): number {
    return this.#staging.arrived(hash);
  }

  stage(hash: string, offset: number, bytes: Uint8Array): Promise<void> {
    return this.#staging.stage(hash, offset, bytes);
  }

  flushStaged(hash: string): Promise<void> {
    return this.#staging.settle(hash);
  }

  renameStaged(from: string, to: string): Promise<void> {
    return this.#staging.rename(from, to);
  }

  readStaged(hash: string, offset: number, length: number): Uint8Array {
    return readPart(this.#staging.at(hash), offset, length);
  }

  dropStaged(hash: string): void {
    this.#staging.drop(hash);
  }

  // ── Archived versions

  readArchived(name: string, offset: number, length: number): Uint8Array {
    return readPart(this.archive.at(name), offset, length);
  }

  stageFromArchive(hash: string, size: number): boolean {
    return this.archive.recall(hash, size, this.#staging.at(hash));
  }

  unarchive(name: string, path: string): boolean {
    if (!moveIfAbsent(this.archive.at(name), this.#absolutePath(path))) return false;
    this.archive.drop(name);
    return true;
  }

  // ── Changes ───────────────────────────────────────────────────────────────

  checkWritable(path: string): void {
    const at = this.#absolutePath(path);
    const found = tryLstat(at);
    if (found !== undefined && !isSyncableType(found))
      throw new ReplicationError('PATH_INVALID', `${path}: a pipe, socket or device exists at this path`);
    if (existsSync(dirname(at))) accessSync(dirname(at), constants.W_OK | constants.X_OK);
    try {
      accessSync(at, constants.W_OK);
    } catch (error) {
      // A read-only file can still be replaced, unless it is immutable or on a read-only file system.
      if (['EPERM', 'EROFS'].includes(systemCodeOf(error))) throw error;
    }
  }

  checkFreeSpace(bytes: number): void {
    const { all, free } = readDiskSpace(this.#privateDir);
    if (free - (bytes < pieceBytes ? 0 : all * reservedFraction) < bytes)
      throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
  }

  install(wanted: TargetFile, stagedName: string, oldHash: string | undefined): DiskEntry | undefined {
    const from = this.#staging.at(stagedName);
    const to = this.#absolutePath(wanted.path);
    const { path, stamp } = wanted;
    if (!this.#isUnchanged(wanted)) return undefined;
    // The new version inherits the old one's read permissions, unless it specifies its own.
    setMode(from, this.#modeFor(stamp === undefined ? this.#defaultMode & ~executeBits : statSync(to).mode, wanted));
    setTimes(from, wanted);
    if (stamp === undefined) {
      this.#checkCase(path);
      if (!moveIfAbsent(from, to)) return undefined;
    } else {
      const undoArchive = oldHash === undefined ? undefined : this.archive.keep(to, { path, stamp, hash: oldHash });
      try {
        moveFile(from, to);
      } catch (error) {
        undoArchive?.();
        throw error;
      }
    }
    this.#dirtyDirectories.add(dirname(to));
    return this.stat(path);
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
      await this.#sync(folder);
    } catch (error) {
      // Other errors are ignored: some drives cannot fsync a directory, and it may be unreadable.
      if (['EIO', 'ENOSPC', 'EDQUOT'].includes(systemCodeOf(error))) throw error;
    } finally {
      if (folder !== undefined) closeSync(folder);
    }
  }

  adjust(wanted: TargetFile): DiskEntry | undefined {
    if (!this.#isUnchanged(wanted)) return undefined;
    const at = this.#absolutePath(wanted.path);
    setMode(at, this.#modeFor(statSync(at).mode, wanted));
    setTimes(at, wanted);
    return this.stat(wanted.path);
  }

  makeFolder(path: string, isPrivate?: boolean): DiskEntry | undefined {
    this.#checkCase(path);
    const at = this.#absolutePath(path);
    mkdirSync(at, { recursive: true, mode: isPrivate === true ? 0o700 : 0o777 });
    setMode(at, this.#withReadPermissions(statSync(at).mode, isPrivate));
    this.#dirtyDirectories.add(dirname(at));
    return this.stat(path);
  }

  /** Returns the mode for a file. An executable file gets the execute bit wherever it has the read bit. */
  #modeFor(mode: number, { isExecutable, isPrivate }: TargetFile): number {
    const readable = this.#withReadPermissions(mode, isPrivate) & (isExecutable ? ~0 : ~executeBits);
    return isExecutable ? readable | ((readable >> 2) & executeBits) : readable;
  }

  #withReadPermissions(mode: number, isPrivate: boolean | undefined): number {
    if (isPrivate === true) return mode & ~groupAndOtherBits;
    return isPrivate === false && (mode & groupAndOtherReadBits) === 0
      ? mode | (this.#defaultMode & groupAndOtherBits)
      : mode;
  }

  makeLink(wanted: TargetFile, target: string): DiskEntry | undefined {
    if (!this.#isUnchanged(wanted)) return undefined;
    const to = this.#absolutePath(wanted.path);
    const tempLink = join(dirname(to), partialFileName);
    rmSync(tempLink, { force: true });
    symlinkSync(target, tempLink);
    renameSync(tempLink, to);
    this.#dirtyDirectories.add(dirname(to));
    return this.stat(wanted.path);
  }

  remove(path: string, stamp: string, oldHash: string | undefined): boolean {
    const seen = this.stat(path);
    if (seen === undefined) return true;
    if (seen.stamp !== stamp) return false;
    const at = this.#absolutePath(path);
    this.#dirtyDirectories.add(dirname(at));
    if (seen.kind === 'folder') return removeFolder(at);
    if (oldHash === undefined) unlinkSync(at);
    else this.archive.take(at, { path, stamp, hash: oldHash });
    return true;
  }

  /** Whether the entry on disk has the same name in a different letter case. */
  #hasCaseMismatch(at: string): boolean {
    if (!this.#isCaseInsensitive || !existsSync(at)) return false;
    const [real, own] = [realpathSync.native(at), at].map((one) => basename(one).normalize('NFC')) as [string, string];
    return real !== own && real.toLowerCase() === own.toLowerCase();
  }

  /** @throws ReplicationError `PATH_INVALID` */
  #checkCase(path: string): void {
    if (this.#hasCaseMismatch(this.#absolutePath(path)))
      throw new ReplicationError(
        'PATH_INVALID',
        `${path}: this disk is case-insensitive and already has that name in a different letter case`,
      );
  }

  #isUnchanged({ path, stamp }: TargetFile): boolean {
    return this.stat(path)?.stamp === stamp;
  }

  #absolutePath(path: string): string {
    if (this.#onDiskNames.size === 0 || path === '') return join(this.#root, path);
    return join(this.#absolutePath(parentOf(path)), this.#onDiskNameOf(path));
  }

  /** Returns the on-disk spelling of a path's base name. */
  #onDiskNameOf(path: string): string {
    return this.#onDiskNames.get(parentOf(path))?.get(path) ?? path.slice(path.lastIndexOf('/') + 1);
  }

  /**
   * Looks for the path in another Unicode normalisation form. The file may have been saved or renamed in that form
   * since the last listing.
   */
  #findUnicodeVariant(path: string): boolean {
    if (/^[\0-\x7f]*$/.test(path)) return false;
    const parent = parentOf(path);
    if (parent !== '' && tryLstat(this.#absolutePath(parent)) === undefined && !this.#findUnicodeVariant(parent))
      return false;
    const name = path.slice(path.lastIndexOf('/') + 1);
    const form = [name, name.normalize('NFD')].find(
      (one) => tryLstat(join(this.#absolutePath(parent), one)) !== undefined,
    );
    if (form === undefined) return false;
    const names = this.#onDiskNames.get(parent) ?? new Map<string, string>();
    this.#onDiskNames.set(parent, names.set(path, form));
    return true;
  }

  /** Whether every ancestor is a real directory. A symlink could point anywhere. */
  #hasRealAncestors(path: string): boolean {
    const parent = parentOf(path);
    if (parent === '') return true;
    return (
      lstatSync(this.#absolutePath(parent), { throwIfNoEntry: false })?.isDirectory() === true &&
      this.#hasRealAncestors(parent)
    );
  }
}

/** Sockets, pipes and devices are meaningless on other machines, so they are not synced. */
const isSyncableType = (found: BigIntStats): boolean => found.isFile() || found.isDirectory() || found.isSymbolicLink();

const folderStamp = (isPrivate: boolean): string => (isPrivate ? 'private folder' : 'folder');
