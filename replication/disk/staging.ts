/**
 * The staging area of a synced folder, `.isochron/arriving/`. Downloads stay here until they are complete and durable.
 * They are written in 4 MB pieces (`pieceBytes`), so a shorter piece is the last one of its file.
 */

import {
  closeSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  write as writeFile,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { pieceBytes } from '../messages/content.ts';

/** Staged files are readable only by the owner until their final permissions are known. */
const stagedFileMode = 0o600;

/**
 * A partial download is deleted if it has not grown for this long. This happens when the file was changed or removed
 * before the download completed.
 */
const abandonedAfterMs = 7 * 86_400_000;

/** Writes smaller than this are synchronous, because handing them to the thread pool would take longer. */
const asyncWriteBytesMin = 262_144;
const writeAsync = (fd: number, bytes: Uint8Array, start: number, offset: number): Promise<number> =>
  new Promise((resolve, reject) => {
    writeFile(fd, bytes, start, bytes.length - start, offset, (error, count) =>
      error ? reject(error) : resolve(count),
    );
  });

const blockBytes = 65_536;
const zeroBlock = new Uint8Array(blockBytes);

/** Returns the block-aligned ranges that contain non-zero bytes. The rest is left as holes in a sparse file. */
const nonZeroRanges = (bytes: Uint8Array): readonly { readonly from: number; readonly to: number }[] => {
  const ranges: { from: number; to: number }[] = [];
  for (let start = 0; start < bytes.length; start += blockBytes) {
    const end = Math.min(bytes.length, start + blockBytes);
    if (bytes[start] === 0 && Buffer.compare(bytes.subarray(start, end), zeroBlock.subarray(0, end - start)) === 0)
      continue;
    const lastRange = ranges.at(-1);
    if (lastRange?.to === start) lastRange.to = end;
    else ranges.push({ from: start, to: end });
  }
  return ranges;
};

export class StagingArea {
  readonly #folder: string;
  readonly #fsync: (fd: number) => Promise<void>;
  /** Background fsyncs of downloads that are still in progress, by content hash. */
  readonly #pendingFsyncs = new Map<string, Promise<void>>();

  constructor(folder: string, sync: (fd: number) => Promise<void>, isReadOnly: boolean) {
    this.#folder = folder;
    this.#fsync = sync;
    if (!isReadOnly) mkdirSync(folder, { recursive: true });
  }

  absolutePath(name: string): string {
    return join(this.#folder, name);
  }

  /** Returns the number of bytes downloaded so far. */
  stagedBytes(hash: string): number {
    const stats = statSync(this.absolutePath(hash), { throwIfNoEntry: false });
    // Start from scratch if the staged file has a second hard link. It is then already in the synced folder, where
    // users may have modified it.
    if (stats === undefined || stats.nlink > 1) return 0;
    return stats.size;
  }

  /** Writes one piece of a download. Offset 0 starts the download from scratch. */
  async stage(hash: string, offset: number, bytes: Uint8Array): Promise<void> {
    if (offset === 0) this.drop(hash);
    const fd = openSync(this.absolutePath(hash), offset === 0 ? 'wx' : 'r+', stagedFileMode);
    try {
      if (offset === 0 && bytes.length === pieceBytes) this.#dropOlderThan(fstatSync(fd).mtimeMs - abandonedAfterMs);
      // Discard any data that an earlier attempt left after this offset.
      ftruncateSync(fd, offset);
      for (const { from, to } of nonZeroRanges(bytes)) await this.#write(fd, bytes.subarray(from, to), offset + from);
      ftruncateSync(fd, offset + bytes.length);
      if (bytes.length < pieceBytes) await this.#fsync(fd);
    } catch (error) {
      // Undo the partial write to release its space. On a full disk, the database cannot even record file deletions.
      ftruncateSync(fd, offset);
      throw error;
    } finally {
      closeSync(fd);
    }
    // Flush in the background, so that the final fsync is short.
    if (bytes.length === pieceBytes && !this.#pendingFsyncs.has(hash))
      this.#pendingFsyncs.set(hash, this.#fsyncInBackground(hash));
  }

  /** Waits until the whole download is durable. */
  async flush(hash: string): Promise<void> {
    await this.#pendingFsyncs.get(hash);
    await this.#fsyncNow(hash);
  }

  async #fsyncNow(hash: string): Promise<void> {
    const fd = openSync(this.absolutePath(hash), 'r+');
    try {
      await this.#fsync(fd);
    } finally {
      closeSync(fd);
    }
  }

  async #fsyncInBackground(hash: string): Promise<void> {
    try {
      await this.#fsyncNow(hash);
    } catch {
      // Discard the download. The kernel reports a failed writeback only once, so a later fsync would falsely succeed.
      this.drop(hash);
    }
    this.#pendingFsyncs.delete(hash);
  }

  /** Renames a partial download so that it can be resumed under the new name. */
  async rename(from: string, to: string): Promise<void> {
    await this.#pendingFsyncs.get(from);
    renameSync(this.absolutePath(from), this.absolutePath(to));
  }

  #dropOlderThan(cutoffMs: number): void {
    for (const name of readdirSync(this.#folder)) {
      const stats = statSync(this.absolutePath(name), { throwIfNoEntry: false });
      if (stats !== undefined && stats.mtimeMs < cutoffMs) this.drop(name);
    }
  }

  /** Writes large buffers on the thread pool, so that a slow disk does not stall the download. */
  async #write(fd: number, bytes: Uint8Array, offset: number): Promise<void> {
    for (let writtenBytes = 0; writtenBytes < bytes.length; ) {
      const remainingBytes = bytes.length - writtenBytes;
      writtenBytes +=
        remainingBytes < asyncWriteBytesMin
          ? writeSync(fd, bytes, writtenBytes, remainingBytes, offset + writtenBytes)
          : await writeAsync(fd, bytes, writtenBytes, offset + writtenBytes);
    }
  }

  drop(hash: string): void {
    rmSync(this.absolutePath(hash), { force: true });
  }
}
