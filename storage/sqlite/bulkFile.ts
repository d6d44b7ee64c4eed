/** Crash-safe file operations outside SQLite: writing bulk data and syncing a folder. */
import { closeSync, existsSync, fdatasyncSync, fsyncSync, openSync, readSync, writevSync } from 'node:fs';
import { dirname } from 'node:path';
import { isError } from '../../protocol/valueTypes.ts';
import { StoreError } from '../errors.ts';
import type { BulkStorage } from '../store.ts';

/** A file for bulk data, next to a SQLite database. SQLite itself would write such data twice and in small pages. */
export class BulkFile implements BulkStorage {
  readonly #path: string;
  #descriptor: number | undefined;
  #isFolderSynced = false;

  /** The file is created by the first write. */
  constructor(path: string) {
    this.#path = path;
  }

  write(offset: number, parts: readonly Uint8Array[]): void {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    this.#withFile((file) => {
      let writtenBytes = writevSync(file, parts, offset);
      if (writtenBytes < bytes) {
        // A signal or a nearly full disk can cause a short write.
        const rest = Buffer.concat(parts).subarray(writtenBytes);
        writtenBytes += writevSync(file, [rest], offset + writtenBytes);
      }
      if (writtenBytes < bytes)
        throw new StoreError('STORE_FULL', this.#path, 'the disk is full; the partly written data is not in use');
      fdatasyncSync(file);
      // A process that was killed may have created the file, so its existence does not prove that its name is on disk.
      if (!this.#isFolderSynced) syncFolder(dirname(this.#path));
      this.#isFolderSynced = true;
    });
  }

  read(offset: number, length: number): Uint8Array {
    if (this.#descriptor === undefined && !existsSync(this.#path)) return new Uint8Array();
    const bytes = new Uint8Array(length);
    const readBytes = this.#withFile((file) => readSync(file, bytes, 0, length, offset));
    return bytes.subarray(0, readBytes);
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #withFile<T>(work: (file: number) => T): T {
    try {
      this.#descriptor ??= openFile(this.#path);
      return work(this.#descriptor);
    } catch (error) {
      if (error instanceof StoreError) throw error;
      const code = isError(error) && 'code' in error ? error.code : undefined;
      const isFull = code === 'ENOSPC' || code === 'EDQUOT';
      const reason = isFull ? 'the disk is full' : `cannot be read or written (${String(error)})`;
      throw new StoreError(isFull ? 'STORE_FULL' : 'STORE_FAILED', this.#path, reason, error);
    }
  }
}

/** Opens or creates the file, which only its owner may read. */
const openFile = (path: string): number => {
  try {
    return openSync(path, 'r+');
  } catch {
    // The file is probably missing. If the cause is another one, the exclusive creation throws too.
    return openSync(path, 'wx+', 0o600);
  }
};

/** `EACCES` comes from a folder that may be written but not read, such as a drop box for backups. */
const unsupportedCodes: ReadonlySet<unknown> = new Set(['EACCES', 'EISDIR', 'EINVAL', 'EPERM', 'ENOTSUP']);

/** Syncs a folder, so that new file names survive a power cut. Some systems and network drives do not support this. */
export const syncFolder = (dir: string): void => {
  let folder: number | undefined;
  try {
    folder = openSync(dir, 'r');
    fsyncSync(folder);
  } catch (error) {
    if (!unsupportedCodes.has((error as { readonly code?: unknown }).code)) throw error;
  } finally {
    if (folder !== undefined) closeSync(folder);
  }
};
