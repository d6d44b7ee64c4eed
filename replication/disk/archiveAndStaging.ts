/**
 * The two private directories next to the synced files. `.isochron/versions/` archives deleted and replaced files under
 * their original path and archive time, such as `letters/plan~20261222-045501.txt`. `.isochron/arriving/` stages
 * incoming downloads.
 */
import {
  chmodSync,
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  write as writeFile,
  writeSync,
} from 'node:fs';
import { basename, dirname, extname, join, posix } from 'node:path';
import { readDiskSpace } from '../../cluster/files/diskSpace.ts';
import { moveFile } from '../../cluster/files/move.ts';
import { pieceBytes } from '../messages/change.ts';
import { joinPath, parentOf } from '../messages/paths.ts';
import type { Archive, ArchivedFile } from '../replica/disk.ts';
import type { VersionHistory } from '../replica/history/history.ts';
import { linkOrCopy } from './fileOperations.ts';

/** A file version that is being archived because another replica deleted or replaced it. */
interface ArchivedVersion {
  readonly path: string;
  /** The stamp that `Disk.stat` returned for the file. */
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
/** The legacy archive name: the content hash, with a sidecar file that holds the size, time and path. */
const legacyNamePattern = /^([0-9a-f]{64})(?:\.\d+)?$/;
const sidecarSuffix = '.from';

export class VersionArchive implements Archive {
  readonly #folder: string;
  readonly #history: VersionHistory | undefined;

  /**
   * @param legacyFolder the legacy archive directory, whose files are moved to `folder`. Older releases cannot read the
   * current names.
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
    if ((statSync(folder).mode & groupAndOtherBits) !== 0) tryChange(() => chmodSync(folder, ownerOnlyMode));
  }

  /** Returns the absolute path of an archived file, given its archive name or content hash. */
  at(name: string): string {
    return join(this.#folder, this.#resolveName(name));
  }

  #resolveName(name: string): string {
    if (!legacyNamePattern.test(name) || existsSync(join(this.#folder, name))) return name;
    return this.#history?.withContent(name)?.name ?? name;
  }

  *names(below = ''): Iterable<string> {
    if (this.#history === undefined) return;
    const folder = join(this.#folder, below);
    // The directory may have been removed along with its last file.
    for (const entry of existsSync(folder) ? readdirSync(folder, { withFileTypes: true }) : []) {
      const name = joinPath(below, entry.name);
      if (entry.isDirectory()) yield* this.names(name);
      else if (entry.isFile() && !isSidecar(name)) yield name;
    }
  }

  stat(name: string): ArchivedFile | undefined {
    const found = lstatSync(join(this.#folder, name), { bigint: true, throwIfNoEntry: false });
    if (found === undefined) return undefined;
    return {
      size: Number(found.size),
      modifiedMs: Number(found.mtimeMs),
      isExecutable: (Number(found.mode) & ownerExecuteBit) !== 0,
      // The move into the archive updated the ctime.
      archivedAtMs: Number(found.ctimeMs),
      stamp: `${found.size}:${found.mtimeNs}`,
    };
  }

  drop(name: string): void {
    rmSync(join(this.#folder, name), { force: true });
    this.#history?.forget(name);
    this.#cleanUp(name);
  }

  evict(name: string): void {
    rmSync(join(this.#folder, name), { force: true });
    this.#history?.markEvicted(name);
    this.#cleanUp(name);
  }

  bytesMax(bytes: number): number | undefined {
    const { all, free } = readDiskSpace(this.#folder);
    return all === 0 ? undefined : Math.floor(Math.min(all * archiveFractionMax, (free + bytes) / 2));
  }

  /** Moves a file with this content out of the archive. Returns false if there is none. */
  recall(hash: string, size: number, to: string): boolean {
    const name = this.#resolveName(hash);
    const target = join(this.#folder, name);
    if (statSync(target, { throwIfNoEntry: false })?.size !== size) return false;
    moveFile(target, to);
    this.#history?.markEvicted(name);
    this.#cleanUp(name);
    return true;
  }

  /** Archives a hard link or copy of `file` and leaves the original in place. Returns a function that undoes this. */
  keep(file: string, version: ArchivedVersion): () => void {
    const name = this.#register(version);
    linkOrCopy(file, join(this.#folder, name));
    return () => this.drop(name);
  }

  /** Moves a file from the synced folder into the archive. */
  take(file: string, version: ArchivedVersion): void {
    const name = this.#register(version);
    try {
      moveFile(file, join(this.#folder, name));
    } catch (error) {
      this.drop(name);
      throw error;
    }
  }

  #register({ hash, path, stamp }: ArchivedVersion): string {
    const [inode, size, modifiedNs] = stamp.split(':');
    const name = this.#archiveNameFor(path, this.#history?.nowMs ?? Number(modifiedNs) / nsPerMs, `${hash}.${inode}`);
    this.#history?.recordArchived(path, hash, name, `${size}:${modifiedNs}`);
    return name;
  }

  /** Returns an unused archive name that encodes the path and time, or `otherwise` if none can be created. */
  #archiveNameFor(path: string, atMs: number, otherwise: string): string {
    const [folder, name] = [parentOf(path), basename(path)];
    const end = extname(name);
    for (let count = 1; ; count++) {
      const time = `${formatLocalTime(atMs)}${count === 1 ? '' : `-${count}`}`;
      const timestampedName = `${name.slice(0, name.length - end.length)}~${time}${end}`;
      const target =
        Buffer.byteLength(timestampedName) > nameBytesMax ? `${path}/${time}` : posix.join(folder, timestampedName);
      try {
        mkdirSync(dirname(join(this.#folder, target)), { recursive: true });
        if (lstatSync(join(this.#folder, target), { throwIfNoEntry: false }) === undefined) return target;
      } catch {
        // The path is too long, a file occupies the directory's name, or the disk is full.
        return otherwise;
      }
    }
  }

  /**
   * Recovers the path, hash and stamp from an archived file's name, where possible. This is needed if a power cut, a
   * full disk or an older release left the file without a database row.
   */
  originOf(name: string): Partial<ArchivedVersion> {
    const [, hash] = legacyNamePattern.exec(name) ?? [];
    if (hash !== undefined) {
      const sidecar = join(this.#folder, `${name}${sidecarSuffix}`);
      const text = existsSync(sidecar) ? readFileSync(sidecar, 'utf8') : '';
      const end = text.indexOf('\n');
      return end < 0 ? { hash } : { hash, stamp: text.slice(0, end), path: text.slice(end + 1) };
    }
    const [folder, last] = [parentOf(name), basename(name)];
    if (timeOnlyNamePattern.test(last)) return { path: folder };
    const [, stem = last, end = ''] = suffixedNamePattern.exec(last) ?? [];
    return { path: posix.join(folder, `${stem}${end}`) };
  }

  /** Removes a file's sidecar, and any parent directories that are now empty. */
  #cleanUp(name: string): void {
    if (legacyNamePattern.test(name)) rmSync(join(this.#folder, `${name}${sidecarSuffix}`), { force: true });
    const folder = parentOf(name);
    if (folder === '') return;
    if (tryChange(() => rmdirSync(join(this.#folder, folder)))) this.#cleanUp(folder);
  }
}

/**
 * Returns false if the change fails, for example because a directory is not empty or the file system has no
 * permissions.
 */
const tryChange = (change: () => void): boolean => {
  try {
    change();
    return true;
  } catch {
    return false;
  }
};

const isSidecar = (name: string): boolean =>
  name.endsWith(sidecarSuffix) && legacyNamePattern.test(name.slice(0, -sidecarSuffix.length));

/** Formats a local time as `20261222-045501`. */
const formatLocalTime = (atMs: number): string => {
  const local = new Date(atMs - new Date(atMs).getTimezoneOffset() * msPerMinute);
  return local.toISOString().replace(/[-:]/g, '').replace('T', '-').slice(0, timestampChars);
};

// ── `.isochron/arriving/`: the staging area for downloads

/** Staged files are readable only by the owner until their final permissions are known. */
const stagedFileMode = 0o600;

/**
 * A partial download is deleted if it has not grown for this long. This happens when the file was changed or removed
 * before the download completed.
 */
const abandonedAfterMs = 7 * 86_400_000;

/** Writes smaller than this are synchronous, because handing them to the thread pool would take longer. */
const asyncWriteBytesMin = 262_144;
const write = (file: number, bytes: Uint8Array, at: number, offset: number): Promise<number> =>
  new Promise((resolve, reject) => {
    writeFile(file, bytes, at, bytes.length - at, offset, (error, count) => (error ? reject(error) : resolve(count)));
  });

const blockBytes = 65_536;
const zeros = new Uint8Array(blockBytes);

/** Returns the block-aligned ranges that contain non-zero bytes. The rest is left as holes in a sparse file. */
const nonZeroRanges = (bytes: Uint8Array): readonly (readonly [from: number, to: number])[] => {
  const parts: [from: number, to: number][] = [];
  for (let at = 0; at < bytes.length; at += blockBytes) {
    const end = Math.min(bytes.length, at + blockBytes);
    if (bytes[at] === 0 && Buffer.compare(bytes.subarray(at, end), zeros.subarray(0, end - at)) === 0) continue;
    const last = parts.at(-1);
    if (last?.[1] === at) last[1] = end;
    else parts.push([at, end]);
  }
  return parts;
};

export class StagingArea {
  readonly #folder: string;
  readonly #sync: (file: number) => Promise<void>;
  /** Background fsyncs of downloads that are still in progress, by content hash. */
  readonly #pendingSyncs = new Map<string, Promise<void>>();

  constructor(folder: string, sync: (file: number) => Promise<void>, isReadOnly: boolean) {
    this.#folder = folder;
    this.#sync = sync;
    if (!isReadOnly) mkdirSync(folder, { recursive: true });
  }

  at(name: string): string {
    return join(this.#folder, name);
  }

  /** Returns the number of bytes downloaded so far. */
  arrived(hash: string): number {
    const found = statSync(this.at(hash), { throwIfNoEntry: false });
    // A staged file with another hard link is already in the synced folder, where users may modify it.
    if (found === undefined || found.nlink > 1) return 0;
    return found.size;
  }

  async stage(hash: string, offset: number, bytes: Uint8Array): Promise<void> {
    if (offset === 0) this.drop(hash);
    const file = openSync(this.at(hash), offset === 0 ? 'wx' : 'r+', stagedFileMode);
    try {
      if (offset === 0 && bytes.length === pieceBytes) this.#dropOlderThan(fstatSync(file).mtimeMs - abandonedAfterMs);
      // An earlier attempt may have left data after this offset.
      ftruncateSync(file, offset);
      for (const [from, to] of nonZeroRanges(bytes)) await this.#write(file, bytes.subarray(from, to), offset + from);
      ftruncateSync(file, offset + bytes.length);
      if (bytes.length < pieceBytes) await this.#sync(file);
    } catch (error) {
      // Release the space, because even recording a deletion needs free space.
      ftruncateSync(file, offset);
      throw error;
    } finally {
      closeSync(file);
    }
    // Flush in the background, so that the final fsync is short.
    if (bytes.length === pieceBytes && !this.#pendingSyncs.has(hash))
      this.#pendingSyncs.set(hash, this.#syncInBackground(hash));
  }

  /** Waits until the whole download is durable. */
  async settle(hash: string): Promise<void> {
    await this.#pendingSyncs.get(hash);
    await this.#syncNow(hash);
  }

  async #syncNow(hash: string): Promise<void> {
    const file = openSync(this.at(hash), 'r+');
    try {
      await this.#sync(file);
    } finally {
      closeSync(file);
    }
  }

  async #syncInBackground(hash: string): Promise<void> {
    try {
      await this.#syncNow(hash);
    } catch {
      // The kernel reports a failed writeback only once, so the download cannot be trusted.
      this.drop(hash);
    }
    this.#pendingSyncs.delete(hash);
  }

  /** Renames a partial download so that it can be resumed under the new name. */
  async rename(from: string, to: string): Promise<void> {
    await this.#pendingSyncs.get(from);
    renameSync(this.at(from), this.at(to));
  }

  #dropOlderThan(ms: number): void {
    for (const name of readdirSync(this.#folder)) {
      const found = statSync(this.at(name), { throwIfNoEntry: false });
      if (found !== undefined && found.mtimeMs < ms) this.drop(name);
    }
  }

  /** Writes large buffers on the thread pool, so that a slow disk does not stall the download. */
  async #write(file: number, bytes: Uint8Array, offset: number): Promise<void> {
    for (let at = 0; at < bytes.length; ) {
      const rest = bytes.length - at;
      at +=
        rest < asyncWriteBytesMin
          ? writeSync(file, bytes, at, rest, offset + at)
          : await write(file, bytes, at, offset + at);
    }
  }

  drop(hash: string): void {
    rmSync(this.at(hash), { force: true });
  }
}
