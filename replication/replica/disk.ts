/**
 * The `Disk` interface, through which a replica accesses its folder, and helpers that read files through it.
 *
 * Downloads are assembled in the *staging area*, and replaced or deleted files are moved to the *archive*. A *stamp* is
 * a fingerprint of a file's stat data. A *mask* is a mount or symlink that hides synced files.
 */

import type { FileKind, FileMetadata } from '../messages/change.ts';
import { contentHash, hashOf, pieceBytes, releasePieceBuffer } from '../messages/content.ts';
import { collisionRemedy, ReplicationError } from '../messages/errors.ts';
import type { Readers } from '../messages/readers.ts';
import type { Yielder } from './yielder.ts';

/** The current state of a path on disk. */
export interface DiskEntry {
  readonly kind: Exclude<FileKind, 'deleted'>;
  readonly size: number;
  readonly modifiedMs: number;
  readonly isExecutable: boolean;
  readonly readers: Readers;
  /** Whether fewer users may read it than a new entry on this disk, so that somebody must have chosen that. */
  readonly isRestricted: boolean;
  /** Target of a link; empty otherwise. */
  readonly target: string;
  /** A fingerprint of the file's stat data, which changes whenever the file is modified. */
  readonly stamp: string;
}

/** The path and attributes of a file that is about to be written. */
export interface TargetFile {
  readonly path: string;
  readonly modifiedMs: number;
  readonly isExecutable: boolean;
  readonly readers?: Readers;
  /** The stat fingerprint that the existing file must still have, or undefined if the path must not exist. */
  readonly stamp: string | undefined;
}

/** The current state of an archived file. */
export interface ArchivedFile {
  readonly size: number;
  readonly modifiedMs: number;
  readonly isExecutable: boolean;
  readonly readers: Readers;
  /** When the file was archived, in Unix ms. */
  readonly archivedAtMs: number;
  /** A fingerprint of the size and mtime, which changes if an application still writes to the archived file. */
  readonly stamp: string;
}

export interface Archive {
  names(): Iterable<string>;
  stat(name: string): ArchivedFile | undefined;
  /** Returns the metadata that can be recovered from an archived file's name, for files that have no database row. */
  parseName(name: string): { readonly path?: string; readonly hash?: string; readonly stamp?: string };
  drop(name: string): void;
  /** Deletes the file to free space but keeps its history row, because another replica may still have the content. */
  evict(name: string): void;
  /**
   * Returns the size limit of the archive given its current size, or undefined if the disk does not report its
   * capacity.
   */
  bytesMax(bytes: number): number | undefined;
}

/** A lock file, which shows that a document is open. */
export interface LockFile {
  readonly name: string;
  /** Path of the locked document. */
  readonly document: string;
  readonly data: Uint8Array;
  /** When the lock was written, in Unix ms. */
  readonly sinceMs: number;
  /** Whether the lock is stale because its application exited without removing it. */
  readonly isStale: boolean;
}

export interface LockFiles {
  list(nowMs: number): readonly LockFile[];
  /** Records a changed path. Returns false if it is not a lock file. */
  trackIfLockFile(path: string): boolean;
  read(path: string): Uint8Array | undefined;
  /** Creates a lock file. Does nothing if it already exists or the directory is not writable. */
  put(path: string, data: Uint8Array): void;
  remove(path: string): void;
}

/** A mount or symlink that hides an existing file or directory. */
export interface Mask {
  readonly path: string;
  readonly cause: 'unmounted' | 'otherDisk' | 'link';
}

/** A file that has disappeared, as it was last seen. */
export interface MissingFile {
  readonly path: string;
  readonly size: number;
  readonly hash: string;
  readonly stamp: string;
}

export interface Disk {
  /** The folder's absolute path, for messages. */
  readonly root: string;
  /** Whether writes are forbidden, as in a dry run. */
  readonly isReadOnly: boolean;
  readonly archive: Archive;
  readonly locks: LockFiles;
  /**
   * Checks that the folder is available, and reloads its ignore rules and mounts.
   * @throws ReplicationError `FOLDER_AWAY` if the folder is missing or has been replaced by another one
   */
  refresh(): void;
  /** Lists a directory in Unicode NFC, omitting ignored names. Names that cannot be synced are passed to `report`. */
  list(folder: string, report: (path: string, reason: string) => void): readonly string[];
  /** Returns undefined if the path does not exist in exactly this letter case. */
  stat(path: string): DiskEntry | undefined;
  /** Returns when an entry was last written or renamed (its ctime), in Unix ms, or undefined if it does not exist. */
  changedAtMs(path: string): number | undefined;
  /**
   * Whether the path is a pipe, socket or device, which `stat` hides.
   * @throws the system error that hides a path from `stat`, unless the path simply does not exist
   */
  isSpecialFile(path: string): boolean;
  /**
   * Returns the entry that prevents the creation of a path on a case-insensitive disk: the path itself or one of its
   * ancestors, in another letter case.
   */
  findCollision(path: string): string | undefined;
  /**
   * Whether the path was really deleted. Returns false if it is merely hidden by a symlink or an unreadable directory.
   */
  isDeleted(path: string): boolean;
  /** Whether a path is ignored. Some patterns match only directories, so `isFolder` defaults to the type on disk. */
  isIgnored(path: string, isFolder?: boolean): boolean;
  /** The subfolders that this replica is limited to, or undefined if it syncs everything. */
  readonly selection: readonly string[] | undefined;
  /** Searches for files outside the selection, and returns their new paths by old path. */
  findMovedOut(files: readonly MissingFile[], yielder: Yielder): Promise<ReadonlyMap<string, string>>;
  /** Whether nothing is synced, because an ignore file cannot be read. */
  readonly hasUnreadableRules: boolean;
  /** A counter that increases whenever the set of ignored paths changes. */
  readonly rulesRevision: number;
  /** Milliseconds until removed ignore rules stop applying, or 0 if no removal is pending. */
  readonly pendingRulesDelayMs: number;
  /** IDs of the disks that belong to the folder, by mount point. */
  readonly knownDisks: ReadonlyMap<string, string>;
  setKnownDisks(disks: Iterable<readonly [path: string, disk: string]>): void;
  /** The mounts and symlinks that currently hide synced files. Paths below them are ignored. */
  readonly masks: readonly Mask[];
  /** Whether a mask hides the path, or its name or an ancestor's name exists in several Unicode forms. */
  isMasked(path: string): boolean;
  /** Accepts the disk mounted at this path as part of the folder. */
  acceptDisk(path: string): void;
  /** Stops protecting the files hidden by mounts and symlinks, so that the next scan treats them as deleted. */
  acceptMasks(): void;
  /** Registers a symlink that has replaced a file or directory. Returns whether it hides synced files. */
  trackMaskingLink(path: string): boolean;
  /** @throws a system error if the path cannot be replaced */
  checkWritable(path: string): void;
  /**
   * Checks the free space before a download.
   * @throws an ENOSPC error if the bytes do not fit
   */
  checkFreeSpace(bytes: number): void;
  /**
   * Reads part of a file. The result is shorter at the end of the file.
   * @throws a system error if it cannot be read
   */
  read(path: string, offset: number, length: number): Uint8Array;

  /** Returns the number of bytes staged so far. The last piece may be incomplete. */
  stagedBytes(hash: string): number;
  /**
   * Writes bytes to a download's temporary file. A write of less than one 4 MB piece is the final write, and is fsynced
   * before the promise resolves. If the file ends with a full piece, the caller must call `flushStaged`.
   */
  stage(hash: string, offset: number, bytes: Uint8Array): Promise<void>;
  /** Waits until a staged download is durable. */
  flushStaged(hash: string): Promise<void>;
  renameStaged(from: string, to: string): Promise<void>;
  /**
   * Reads part of a staged download.
   * @throws a system error if it does not exist
   */
  readStaged(hash: string, offset: number, length: number): Uint8Array;
  dropStaged(hash: string): void;

  /**
   * Reads part of an archived file.
   * @throws a system error if it does not exist
   */
  readArchived(name: string, offset: number, length: number): Uint8Array;
  /** Moves archived content to the staging area. Returns false if it is not in the archive. */
  stageFromArchive(hash: string, size: number): boolean;
  /** Moves an archived file back into the folder. Returns false if the path is occupied. */
  unarchive(name: string, path: string): boolean;

  /**
   * Atomically moves a staged download into place and archives the previous file. Returns undefined, without changing
   * anything, if the file has been modified since it was last seen.
   */
  install(targetFile: TargetFile, stagedName: string, oldHash: string | undefined): DiskEntry | undefined;
  /** Updates the mtime and permissions of a file whose content is already correct. */
  updateMetadata(targetFile: TargetFile): DiskEntry | undefined;
  makeFolder(path: string, readers: Readers | undefined): DiskEntry | undefined;
  makeLink(targetFile: TargetFile, target: string): DiskEntry | undefined;
  /**
   * Changes the letter case of a directory's name.
   * @throws ReplicationError `PATH_INVALID` if the file system ignores the rename
   */
  respell(folder: string, newPath: string): void;
  /** Removes a path. Returns false if it has been modified since it was last seen, or is a non-empty directory. */
  remove(path: string, stamp: string, oldHash: string | undefined): boolean;
  /** Makes all preceding changes durable. Until then, a power failure may undo them. */
  flush(): Promise<void>;
}

export const collisionError = (path: string, collidingPath: string): ReplicationError =>
  new ReplicationError(
    'PATH_INVALID',
    `${path}: this disk is case-insensitive and already has ${collidingPath}; ${collisionRemedy}`,
  );

const diskFullCodes: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'STORE_FULL'];

/** Whether a write failed because the local disk is full or the user's quota is exceeded. */
export const isDiskFull = (error: unknown): boolean =>
  !(error instanceof ReplicationError) && diskFullCodes.includes((error as { readonly code?: unknown }).code);

/** Whether an error comes from the operating system, rather than from the database or from a bug. */
export const isSystemError = (error: unknown): boolean => error instanceof Error && 'syscall' in error;

/** Runs a read of a file that may be deleted or locked at any time. Returns undefined if it fails. */
export const tryRead = (read: () => Uint8Array): Uint8Array | undefined => {
  try {
    return read();
  } catch {
    // Callers treat an unreadable file like a missing one, and the scan reports files that stay unreadable.
    return undefined;
  }
};

export type ReadPart = (offset: number, length: number) => Uint8Array;

/** Reads content piece by piece and returns its hash, or undefined if it became unreadable. */
export const readAndHash = async (
  size: number,
  read: ReadPart,
  yielder: Yielder,
  onPiece?: (offset: number, piece: Uint8Array) => Promise<void>,
): Promise<string | undefined> => {
  const hashes: string[] = [];
  for (let offset = 0; offset === 0 || offset < size; offset += pieceBytes) {
    await yielder.yieldIfDue();
    const piece = tryRead(() => read(offset, Math.min(pieceBytes, size - offset)));
    if (piece === undefined) return undefined;
    hashes.push(hashOf(piece));
    await onPiece?.(offset, piece);
    releasePieceBuffer(piece);
  }
  return contentHash(hashes);
};

/** Copies content to the staging area under `name`. Returns false if the data does not match the expected hash. */
export const copyToStaging = async (
  disk: Disk,
  name: string,
  { hash, size }: Pick<FileMetadata, 'hash' | 'size'>,
  read: ReadPart,
  yielder: Yielder,
): Promise<boolean> => {
  const actualHash = await readAndHash(size, read, yielder, (offset, piece) => disk.stage(name, offset, piece));
  if (actualHash === hash) await disk.flushStaged(name);
  else disk.dropStaged(name);
  return actualHash === hash;
};

/**
 * Whether a change at a path needs no scan. A path that has vanished may have been a directory, and some rules admit
 * only directories, such as the parents of a selected subfolder.
 */
export const isChangeIgnored = (disk: Disk, path: string): boolean =>
  disk.isIgnored(path) && (disk.stat(path) !== undefined || disk.isIgnored(path, true));
