/**
 * The archive of a synced folder, `.isochron/versions/`. It holds deleted and replaced files under their original path
 * and archive time, such as `letters/plan~20261222-045501.txt`. Each file also has a row in the version history.
 */

import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
} from 'node:fs';
import { basename, dirname, extname, join, posix } from 'node:path';
import { readDiskSpace } from '../../cluster/files/diskSpace.ts';
import { moveFile } from '../../cluster/files/move.ts';
import { joinPath, parentOf } from '../messages/paths.ts';
import type { Archive, ArchivedFile } from '../replica/disk.ts';
import type { VersionHistory } from '../replica/history/history.ts';
import { linkOrCopy } from './fileOperations.ts';
import { readersOfMode } from './modes.ts';
import { DiskSpelling } from './spelling.ts';

/** A file version that is being archived because another replica deleted or replaced it. */
interface ArchivedVersion {
  readonly path: string;
  /** The stat fingerprint that `Disk.stat` returned for the file: inode, size, mtime and ctime, separated by colons. */
  readonly stamp: string;
  readonly hash: string;
}

/**
 * Maximum fraction of the disk that old versions may use. They are also limited to half of the space available to them
 * (their current size plus the free space).
 */
const archiveFractionMax = 0.1;
const ownerOnlyMode = 0o700;
const groupAndOtherBits = 0o077;
const ownerExecuteBit = 0o100;
const msPerMinute = 60_000;
const nsPerMs = 1_000_000;
const timestampChars = '20261222-045501'.length;
const nameBytesMax = 255;
const timestampPattern = String.raw`\d{8}-\d{6}(?:-\d+)?`;
/**
 * Archive name patterns: `plan~20261222-045501.txt`, or `<name>/20261222-045501` if the name is too long for a suffix.
 */
const suffixedNamePattern = new RegExp(`^(.*)~${timestampPattern}(\\.[^.]*)?$`, 's');
const timeOnlyNamePattern = new RegExp(`^${timestampPattern}$`);
/** The archive name in version 0.2: the content hash, with a sidecar file that holds the size, time and path. */
const legacyNamePattern = /^([0-9a-f]{64})(?:\.\d+)?$/;
const sidecarSuffix = '.from';

export class VersionArchive implements Archive {
  readonly #folder: string;
  readonly #history: VersionHistory | undefined;

  /**
   * @param legacyFolder the archive directory of version 0.2, whose files are moved to `folder`. The directories differ
   * because that version cannot read the current names.
   */
  constructor(folder: string, legacyFolder: string, history: VersionHistory | undefined, isReadOnly: boolean) {
    this.#folder = folder;
    this.#history = history;
    if (isReadOnly) return;
    mkdirSync(folder, { recursive: true, mode: ownerOnlyMode });
    if (existsSync(legacyFolder)) {
      for (const name of readdirSync(legacyFolder)) renameSync(join(legacyFolder, name), join(folder, name));
      rmdirSync(legacyFolder);
    }
    // A world-readable file may have come from a private directory, so only the owner may enter the archive.
    if ((statSync(folder).mode & groupAndOtherBits) !== 0) tryFileOperation(() => chmodSync(folder, ownerOnlyMode));
  }

  /** Returns the absolute path of an archived file, given its archive name or content hash. */
  absolutePath(name: string): string {
    return join(this.#folder, this.#resolveName(name));
  }

  #resolveName(name: string): string {
    if (!legacyNamePattern.test(name) || existsSync(join(this.#folder, name))) return name;
    return this.#history?.findByContent(name)?.name ?? name;
  }

  *names(directory = ''): Iterable<string> {
    if (this.#history === undefined) return;
    const folder = join(this.#folder, directory);
    // The directory may have been removed along with its last file.
    for (const entry of existsSync(folder) ? readdirSync(folder, { withFileTypes: true }) : []) {
      // HFS+ decomposes the names that it stores.
      const name = joinPath(directory, entry.name.normalize('NFC'));
      if (entry.isDirectory()) yield* this.names(name);
      else if (entry.isFile() && !isSidecar(name)) yield name;
    }
  }

  stat(name: string): ArchivedFile | undefined {
    const stats = lstatSync(join(this.#folder, name), { bigint: true, throwIfNoEntry: false });
    if (stats === undefined) return undefined;
    return {
      size: Number(stats.size),
      modifiedMs: Number(stats.mtimeMs),
      isExecutable: (Number(stats.mode) & ownerExecuteBit) !== 0,
      readers: readersOfMode(Number(stats.mode), false),
      // Moving the file into the archive updated its ctime, so the ctime is the time of archiving.
      archivedAtMs: Number(stats.ctimeMs),
      stamp: `${stats.size}:${stats.mtimeNs}`,
    };
  }

  drop(name: string): void {
    rmSync(join(this.#folder, name), { force: true });
    this.#history?.remove(name);
    this.#cleanUp(name);
  }

  evict(name: string): void {
    rmSync(join(this.#folder, name), { force: true });
    this.#history?.markEvicted(name);
    this.#cleanUp(name);
  }

  bytesMax(bytes: number): number | undefined {
    const { totalBytes, freeBytes } = readDiskSpace(this.#folder);
    return totalBytes === 0
      ? undefined
      : Math.floor(Math.min(totalBytes * archiveFractionMax, (freeBytes + bytes) / 2));
  }

  /** Moves a file with this content out of the archive. Returns false if there is none. */
  moveOut(hash: string, size: number, destination: string): boolean {
    const name = this.#resolveName(hash);
    const target = join(this.#folder, name);
    if (statSync(target, { throwIfNoEntry: false })?.size !== size) return false;
    moveFile(target, destination);
    this.#history?.markEvicted(name);
    this.#cleanUp(name);
    return true;
  }

  /** Archives a hard link or copy of `file` and leaves the original in place. Returns a function that undoes this. */
  addCopy(file: string, version: ArchivedVersion): () => void {
    const name = this.#register(version);
    linkOrCopy(file, join(this.#folder, name));
    return () => this.drop(name);
  }

  /** Moves a file from the synced folder into the archive. */
  moveIn(file: string, version: ArchivedVersion): void {
    const name = this.#register(version);
    try {
      moveFile(file, join(this.#folder, name));
    } catch (error) {
      this.drop(name);
      throw error;
    }
  }

  /** Chooses the file's archive name, and records it in the version history. */
  #register({ hash, path, stamp }: ArchivedVersion): string {
    const [inode, size, modifiedNs] = stamp.split(':');
    const name = this.#archiveNameFor(path, this.#history?.nowMs ?? Number(modifiedNs) / nsPerMs, `${hash}.${inode}`);
    this.#history?.recordArchived(path, hash, name, `${size}:${modifiedNs}`);
    return name;
  }

  /** Returns an unused archive name that encodes the path and time, or `fallbackName` if none can be created. */
  #archiveNameFor(path: string, atMs: number, fallbackName: string): string {
    const folder = this.#storedSpellingOf(parentOf(path));
    const name = basename(path);
    const extension = extname(name);
    for (let count = 1; ; count++) {
      const time = `${formatLocalTime(atMs)}${count === 1 ? '' : `-${count}`}`;
      const timestampedName = `${name.slice(0, name.length - extension.length)}~${time}${extension}`;
      const target =
        Buffer.byteLength(timestampedName) > nameBytesMax
          ? `${this.#storedSpellingOf(path)}/${time}`
          : posix.join(folder, timestampedName);
      try {
        mkdirSync(dirname(join(this.#folder, target)), { recursive: true });
        if (lstatSync(join(this.#folder, target), { throwIfNoEntry: false }) === undefined) return target;
      } catch {
        // The path is too long, a file occupies the directory's name, or the disk is full.
        return fallbackName;
      }
    }
  }

  /**
   * Returns a directory in the letter case that `names` will report. On a case-insensitive disk, `Docs` and `docs` are
   * one directory, and a file under two names would get two history rows.
   */
  #storedSpellingOf(folder: string, spelling = new DiskSpelling(this.#folder)): string {
    const collidingPath = spelling.findCollision(folder);
    if (collidingPath === undefined) return folder;
    const remainingNames = folder.split('/').slice(collidingPath.split('/').length);
    return this.#storedSpellingOf([collidingPath, ...remainingNames].join('/'), spelling);
  }

  /**
   * Recovers the path, hash and stamp from an archived file's name, where possible. This is needed if a power cut, a
   * full disk or version 0.2 left the file without a database row.
   */
  parseName(name: string): Partial<ArchivedVersion> {
    const [, hash] = legacyNamePattern.exec(name) ?? [];
    if (hash !== undefined) {
      const sidecar = join(this.#folder, `${name}${sidecarSuffix}`);
      const text = existsSync(sidecar) ? readFileSync(sidecar, 'utf8') : '';
      const lineEnd = text.indexOf('\n');
      return lineEnd < 0 ? { hash } : { hash, stamp: text.slice(0, lineEnd), path: text.slice(lineEnd + 1) };
    }
    const folder = parentOf(name);
    const baseName = basename(name);
    if (timeOnlyNamePattern.test(baseName)) return { path: folder };
    const [, stem = baseName, extension = ''] = suffixedNamePattern.exec(baseName) ?? [];
    return { path: posix.join(folder, `${stem}${extension}`) };
  }

  /** Removes a file's sidecar, and any parent directories that are now empty. */
  #cleanUp(name: string): void {
    if (legacyNamePattern.test(name)) rmSync(join(this.#folder, `${name}${sidecarSuffix}`), { force: true });
    const folder = parentOf(name);
    if (folder === '') return;
    if (tryFileOperation(() => rmdirSync(join(this.#folder, folder)))) this.#cleanUp(folder);
  }
}

/**
 * Runs an optional file system operation. Returns false if it fails, for example because a directory is not empty or
 * the file system does not support permissions.
 */
const tryFileOperation = (operation: () => void): boolean => {
  try {
    operation();
    return true;
  } catch {
    return false;
  }
};

const isSidecar = (name: string): boolean =>
  name.endsWith(sidecarSuffix) && legacyNamePattern.test(name.slice(0, -sidecarSuffix.length));

/** Formats a local time as `20261222-045501`. */
const formatLocalTime = (atMs: number): string => {
  const localDate = new Date(atMs - new Date(atMs).getTimezoneOffset() * msPerMinute);
  return localDate.toISOString().replace(/[-:]/g, '').replace('T', '-').slice(0, timestampChars);
};
