/**
 * Writes cluster files atomically, so that a power cut leaves each file intact and related files either all old or all
 * new.
 */
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { syncFolder } from '../../storage/sqlite/bulkFile.ts';
import { FileError, systemCodeOf } from '../errors.ts';

/** A file that has been prepared but not yet written. */
export interface PendingFile {
  readonly file: string;
  readonly content: string | Uint8Array;
  readonly mode: number;
  /**
   * Write the content once and hard-link the other names. Every node has a copy of the membership, so separate copies
   * would need space quadratic in the number of members.
   */
  readonly isShared?: boolean;
}

/** Describes a file that only its owner may read. */
export const secretFile = (file: string, content: PendingFile['content']): PendingFile => ({
  file,
  content,
  mode: 0o600,
});

export const readableFile = (file: string, content: PendingFile['content']): PendingFile => ({
  file,
  content,
  mode: 0o644,
});

export const jsonText = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

/** Creates or replaces one file atomically. Readers see the old or the new content, even after a power cut. */
export const writeFileAtomic = ({ file, content, mode }: PendingFile): void => {
  const temporaryFile = `${file}.new`;
  rmSync(temporaryFile, { force: true });
  try {
    writeFileSync(temporaryFile, content, { mode, flush: true });
    renameSync(temporaryFile, file);
  } catch (error) {
    // A full disk may have left a partial file.
    rmSync(temporaryFile, { force: true });
    throw error;
  }
  syncFolder(dirname(file));
};

// ── Writing several files atomically ──

/** The folder of a committed change that is not applied yet. Its file names are the encoded target paths. */
const pendingChangeDir = (dir: string): string => join(dir, '.isochron-change');

const stagingDirPrefix = '.isochron-change-';
/** A staging folder older than this is considered abandoned. */
const abandonedAfterMs = 60_000;

/**
 * Writes files below `dir` atomically as a group. All are staged in one folder before any of them is moved into place,
 * and `applyPendingChange` finishes the job after an interruption. Missing folders are created with owner-only
 * permissions.
 */
export const writeFilesAtomic = (dir: string, pendingFiles: readonly PendingFile[]): void => {
  const stagingDir = mkdtempSync(join(dir, stagingDirPrefix));
  removeAbandonedStagingDirs(dir, stagingDir);
  try {
    stageFiles(stagingDir, dir, pendingFiles);
    commitChange(stagingDir, dir);
  } catch (error) {
    rmSync(stagingDir, { recursive: true, force: true });
    throw error;
  }
  applyPendingChange(dir);
};

const stageFiles = (stagingDir: string, dir: string, pendingFiles: readonly PendingFile[]): void => {
  const stagedFileByContent = new Map<PendingFile['content'], string>();
  for (const { file, content, mode, isShared } of pendingFiles) {
    const stagedFile = join(stagingDir, encodeURIComponent(relative(dir, file)));
    const existingCopy = isShared ? stagedFileByContent.get(content) : undefined;
    if (existingCopy === undefined || !tryLink(existingCopy, stagedFile))
      writeFileSync(stagedFile, content, { mode, flush: true });
    stagedFileByContent.set(content, stagedFile);
  }
  syncFolder(stagingDir);
};

const tryLink = (existingFile: string, file: string): boolean => {
  try {
    linkSync(existingFile, file);
    return true;
  } catch {
    // The file system has no hard links, or this file has reached its link limit.
    return false;
  }
};

/** Commits the change, after which it survives any crash. An earlier interrupted change is completed first. */
const commitChange = (stagingDir: string, dir: string): void => {
  while (!tryCommit(stagingDir, pendingChangeDir(dir))) applyPendingChange(dir);
  syncFolder(dir);
};

/** Returns false if another change is already pending. */
const tryCommit = (stagingDir: string, changeDir: string): boolean => {
  try {
    renameSync(stagingDir, changeDir);
    return true;
  } catch (error) {
    if (!existsSync(changeDir)) throw error;
    return false;
  }
};

const ownerOnlyDirMode = 0o700;

/** Moves the files of a committed change into place, if there is one. Several processes may call this concurrently. */
export const applyPendingChange = (dir: string): void => {
  const changeDir = pendingChangeDir(dir);
  if (!existsSync(changeDir)) return;
  const folders = new Set<string>();
  for (const name of ignoreErrorCode('ENOENT', () => readdirSync(changeDir)) ?? []) {
    const file = join(dir, decodeURIComponent(name));
    makeDirectory(dirname(file), ownerOnlyDirMode);
    // Another process may already have moved the file.
    ignoreErrorCode('ENOENT', () => moveInto(join(changeDir, name), file));
    folders.add(dirname(file));
  }
  for (const folder of folders) syncFolder(folder);
  // Another process may have removed the folder, or even committed the next change.
  ignoreErrorCode('ENOENT', () => ignoreErrorCode('ENOTEMPTY', () => rmdirSync(changeDir)));
};

/** Runs `work`, and returns undefined if it fails with this system error code. */
const ignoreErrorCode = <T>(code: string, work: () => T): T | undefined => {
  try {
    return work();
  } catch (error) {
    if (systemCodeOf(error) !== code) throw error;
    return undefined;
  }
};

const moveInto = (from: string, file: string): void => {
  const isSameFile = statSync(from).ino === statSync(file, { throwIfNoEntry: false })?.ino;
  // Renaming a hard link onto another link to the same file does nothing, so the staged link is removed explicitly.
  if (isSameFile) {
    rmSync(from);
    return;
  }
  try {
    renameSync(from, file);
  } catch (error) {
    if (systemCodeOf(error) !== 'EXDEV') throw error;
    // The node directory is on a separate volume, so the file must be copied.
    writeFileAtomic({ file, content: readFileSync(from), mode: statSync(from).mode });
    rmSync(from);
  }
};

/** Removes staging folders left by crashed processes. Their age is measured with the file system's clock. */
const removeAbandonedStagingDirs = (dir: string, currentStagingDir: string): void => {
  const nowMs = statSync(currentStagingDir).mtimeMs;
  for (const name of readdirSync(dir).filter((entry) => entry.startsWith(stagingDirPrefix))) {
    const { mtimeMs = nowMs } = statSync(join(dir, name), { throwIfNoEntry: false }) ?? {};
    if (nowMs - mtimeMs <= abandonedAfterMs) continue;
    // Its process may only be suspended. After this rename, it fails instead of committing part of its change.
    const abandonedDir = `${currentStagingDir}-abandoned`;
    ignoreErrorCode('ENOENT', () => renameSync(join(dir, name), abandonedDir));
    rmSync(abandonedDir, { recursive: true, force: true });
  }
};

/**
 * Captures the files that a change will touch, and returns a function that restores them and removes any new folders.
 */
export const prepareUndo = (dir: string, pendingFiles: readonly PendingFile[]): (() => void) => {
  const contentByInode = new Map<number, Uint8Array>();
  const readContent = (file: string): Uint8Array => {
    const { ino } = statSync(file);
    const content = contentByInode.get(ino) ?? readFileSync(file);
    contentByInode.set(ino, content);
    return content;
  };
  const replacedFiles = pendingFiles.filter(({ file }) => existsSync(file));
  const newFiles = pendingFiles.filter(({ file }) => !existsSync(file));
  const originals = replacedFiles.map((pendingFile) => ({ ...pendingFile, content: readContent(pendingFile.file) }));
  const createdPaths = newFiles.map(({ file }) => (existsSync(dirname(file)) ? file : dirname(file)));
  return () => {
    if (originals.length > 0) writeFilesAtomic(dir, originals);
    for (const path of new Set(createdPaths)) rmSync(path, { recursive: true, force: true });
  };
};

// ── Directories ─────────────────────────────────────────────────────────────

const readableDirMode = 0o755;

/**
 * Creates the absolute path `dir` and its parents, one level at a time. Node's `recursive` option loops forever,
 * ignoring signals, if the OS reports an existing parent as missing, for example below /proc.
 * @returns the topmost directory created, or undefined if `dir` already existed
 * @throws FileError if part of the path cannot be a directory; other system errors unchanged
 */
export const makeDirectory = (dir: string, mode = readableDirMode): string | undefined => {
  const parent = dirname(dir);
  if (isDirectory(dir)) return undefined;
  const createdAncestor = parent === dir ? undefined : makeDirectory(parent, mode);
  if (!tryMakeDirectory(dir, mode)) return createdAncestor;
  // Otherwise a power cut could lose the directory together with the files that were flushed into it.
  syncFolder(parent);
  return createdAncestor ?? dir;
};

const isDirectory = (path: string): boolean => {
  const stats = tryStat(path);
  if (stats === undefined) return false;
  if (stats.isDirectory()) return true;
  throw new FileError(path, '', 'expected a directory, found a file');
};

const tryStat = (path: string) => {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch (error) {
    // A component of the path is a file. The check of the parent directory reports that.
    if (systemCodeOf(error) === 'ENOTDIR') return undefined;
    throw asFileError(path, error);
  }
};

/** Returns false if another process created the directory first. */
const tryMakeDirectory = (dir: string, mode: number): boolean => {
  try {
    mkdirSync(dir, { mode });
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST' && isDirectory(dir)) return false;
    throw asFileError(dir, error);
  }
};

/** Converts the error to a `FileError` if the path can never be a directory. Other system errors are passed through. */
const asFileError = (path: string, error: unknown): unknown => {
  const reason = reasonByErrorCode[systemCodeOf(error)];
  return reason === undefined ? error : new FileError(path, '', `expected a directory, ${reason}`, error);
};

const reasonByErrorCode: Readonly<Record<string, string>> = {
  ENOENT: 'but it cannot be created there',
  EEXIST: 'but it cannot be created there',
  ENOTDIR: 'but part of the path is a file',
  ELOOP: 'but the path has too many levels of symbolic links (ELOOP)',
  ENAMETOOLONG: 'but the path is too long (ENAMETOOLONG)',
};
