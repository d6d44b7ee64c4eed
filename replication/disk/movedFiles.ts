/**
 * Searches the unselected part of a folder for files that have disappeared from the selection. A renamed file has kept
 * its inode. One that was copied, or moved to another disk, is recognised by its content.
 *
 * Trade-off: the unselected part is not watched, so each scan that finds a deletion lists its directories. Ignored
 * directories are skipped.
 */
import { type BigIntStats, type Dirent, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { joinPath } from '../messages/paths.ts';
import { isSystemError, type MissingFile, readAndHash } from '../replica/disk.ts';
import type { Yielder } from '../replica/yielder.ts';
import { readPart, tryLstat } from './fileOperations.ts';

/** Returns the stamp of a file or a link, which changes whenever it is modified. */
export const fileStampOf = ({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string =>
  `${ino}:${size}:${mtimeNs}:${ctimeNs}`;

interface WantedFile extends MissingFile {
  readonly mtimeNs: string;
  readonly ctimeNs: bigint;
}

interface SearchRules {
  /** Whether the selection or an ignore rule excludes a path. */
  readonly isExcluded: (path: string, isFolder: boolean) => boolean;
  /** Whether an ignore rule excludes a path. */
  readonly isIgnored: (path: string, isFolder: boolean) => boolean;
}

/**
 * Whether a file existed at some time, and has been changed or moved since. Where creation times are not recorded,
 * Node.js reports 0 or the time of the last change, so the answer is no.
 */
const existedAt = ({ birthtimeNs, ctimeNs }: BigIntStats, timeNs: bigint): boolean =>
  birthtimeNs > 0n && birthtimeNs <= timeNs && ctimeNs > timeNs;

const addToGroup = <Key>(groups: Map<Key, WantedFile[]>, key: Key, file: WantedFile): void => {
  const group = groups.get(key) ?? [];
  groups.set(key, group);
  group.push(file);
};

export class MovedFileSearch {
  readonly #rules: SearchRules;
  readonly #yielder: Yielder;
  readonly #byInode = new Map<string, WantedFile[]>();
  readonly #bySize = new Map<number, WantedFile[]>();
  readonly #names = new Set<string>();
  /** No file can have been moved before this time, which is on the file system's own clock. */
  #sinceNs: bigint | undefined;
  #wantedCount = 0;
  /** New paths by old path. */
  readonly #renamed = new Map<string, string>();
  /** Files of a wanted size. They are read only if a file is still missing at the end. */
  readonly #possibleCopies: { readonly path: string; readonly absolutePath: string; readonly stats: BigIntStats }[] =
    [];

  constructor(files: readonly MissingFile[], rules: SearchRules, yielder: Yielder) {
    this.#rules = rules;
    this.#yielder = yielder;
    for (const missingFile of files) {
      const [, inode, mtimeNs = '', ctimeNs = ''] = /^(\d+):\d+:(-?\d+):(-?\d+)$/.exec(missingFile.stamp) ?? [];
      if (inode === undefined) continue;
      const file = { ...missingFile, mtimeNs, ctimeNs: BigInt(ctimeNs) };
      addToGroup(this.#byInode, inode, file);
      if (file.size > 0) addToGroup(this.#bySize, file.size, file);
      this.#names.add(basename(file.path));
      if (this.#sinceNs === undefined || file.ctimeNs < this.#sinceNs) this.#sinceNs = file.ctimeNs;
      this.#wantedCount++;
    }
  }

  /** Returns the new paths by old path. */
  async run(root: string): Promise<ReadonlyMap<string, string>> {
    await this.#searchDirectory('', root);
    return new Map([...(await this.#findCopies()), ...this.#renamed]);
  }

  async #searchDirectory(folder: string, absoluteFolder: string): Promise<void> {
    // In a directory that has not changed, a moved file can only have arrived with that directory, under its old name.
    const hasChanged = (tryLstat(absoluteFolder)?.ctimeNs ?? 0n) >= (this.#sinceNs ?? 0n);
    for (const entry of listDirectory(absoluteFolder)) {
      if (this.#renamed.size === this.#wantedCount) return;
      const name = entry.name.normalize('NFC');
      const isFolder = entry.isDirectory();
      if (!isFolder && !hasChanged && !this.#names.has(name)) continue;
      await this.#yielder.yieldIfDue();
      const path = joinPath(folder, name);
      if (this.#rules.isIgnored(path, isFolder)) continue;
      if (isFolder) await this.#searchDirectory(path, join(absoluteFolder, entry.name));
      else if (this.#rules.isExcluded(path, false)) this.#checkFile(path, join(absoluteFolder, entry.name));
    }
  }

  #checkFile(path: string, absolutePath: string): void {
    const stats = tryLstat(absolutePath);
    if (stats === undefined) return;
    // A new file may reuse the inode of a deleted one, so its age, modification time or name must match too.
    const renamedFiles = (this.#byInode.get(String(stats.ino)) ?? []).filter(
      (file) =>
        existedAt(stats, file.ctimeNs) ||
        file.mtimeNs === String(stats.mtimeNs) ||
        basename(file.path) === basename(path),
    );
    for (const file of renamedFiles) this.#renamed.set(file.path, path);
    if (renamedFiles.length === 0 && stats.isFile() && this.#bySize.has(Number(stats.size)))
      this.#possibleCopies.push({ path, absolutePath, stats });
  }

  async #findCopies(): Promise<ReadonlyMap<string, string>> {
    const copies = new Map<string, string>();
    for (const { path, absolutePath, stats } of this.#possibleCopies) {
      const size = Number(stats.size);
      const candidates = (this.#bySize.get(size) ?? []).filter(
        (file) => !this.#renamed.has(file.path) && !copies.has(file.path) && stats.ctimeNs >= file.ctimeNs,
      );
      if (candidates.length === 0) continue;
      const hash = await readAndHash(size, (offset, length) => readPart(absolutePath, offset, length), this.#yielder);
      const originals = candidates.filter((file) => file.hash === hash);
      const original = originals.find((file) => basename(file.path) === basename(path)) ?? originals[0];
      if (original !== undefined) copies.set(original.path, path);
    }
    return copies;
  }
}

const listDirectory = (directory: string): readonly Dirent[] => {
  try {
    return readdirSync(directory, { withFileTypes: true });
  } catch (error) {
    // An unselected directory need not be readable, and may be deleted at any time.
    if (!isSystemError(error)) throw error;
    return [];
  }
};
