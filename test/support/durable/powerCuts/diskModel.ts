/**
 * Replays a trace of tracedDisk.c on a model of Linux's page cache and a disk. A write is on disk once a flush that
 * began after it has succeeded. A failed flush marks its blocks as clean without writing them, so they stay readable
 * until the power is cut. Truncations and deletions are durable at once.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

const blockBytes = 4_096;

export interface TraceRecord {
  /** The application adds the records of the kind `fact`. */
  readonly kind: 'write' | 'truncate' | 'delete' | 'flushing' | 'flushed' | 'failed' | 'fact';
  readonly file: string;
  /** The offset, the size or the thread. */
  readonly number: number;
  readonly data: Buffer;
}

export function* parseTrace(trace: Buffer): Generator<TraceRecord> {
  for (let offset = 0; offset < trace.length; ) {
    const start = trace.indexOf('\n', offset) + 1;
    const [kind, file = '', number, length] = trace.toString('latin1', offset, start - 1).split(' ');
    offset = start + Number(length);
    // A kill may have cut the last record short.
    if (start === 0 || offset > trace.length) return;
    yield { kind: kind as TraceRecord['kind'], file, number: Number(number), data: trace.subarray(start, offset) };
  }
}

/** Blocks by their index. A block is never changed in place, so copying the map takes a snapshot. */
type Blocks = Map<number, Buffer>;

class ModelFile {
  readonly #cache: Blocks = new Map();
  readonly #disk: Blocks = new Map();
  /** The blocks that are dirty or being flushed. */
  readonly #unflushed: Blocks = new Map();
  readonly #flushesByThread = new Map<number, Blocks>();
  /** Numbers the versions of blocks in the order of their writes. */
  readonly #versions = new WeakMap<Buffer, number>();
  #lastVersion = 0;
  #size = 0;

  write(offset: number, data: Buffer): void {
    for (let index = Math.floor(offset / blockBytes); index * blockBytes < offset + data.length; index++) {
      const block = Buffer.from(this.#cache.get(index) ?? Buffer.alloc(blockBytes));
      const start = offset - index * blockBytes;
      data.copy(block, Math.max(0, start), Math.max(0, -start));
      this.#versions.set(block, ++this.#lastVersion);
      this.#cache.set(index, block);
      this.#unflushed.set(index, block);
    }
    this.#size = Math.max(this.#size, offset + data.length);
  }

  truncate(size: number): void {
    this.#size = size;
    for (const blocks of [this.#cache, this.#disk, this.#unflushed])
      for (const index of blocks.keys()) if (index * blockBytes >= size) blocks.delete(index);
  }

  beginFlush(thread: number): void {
    this.#flushesByThread.set(thread, new Map(this.#unflushed));
  }

  endFlush(thread: number, hasSucceeded: boolean): void {
    for (const [index, block] of this.#flushesByThread.get(thread) ?? []) {
      // Flushes can end out of order, but a disk never returns to an earlier version of a block.
      const isNewer = this.#versionOf(block) > this.#versionOf(this.#disk.get(index));
      if (hasSucceeded && isNewer) this.#disk.set(index, block);
      if (this.#unflushed.get(index) === block) this.#unflushed.delete(index);
    }
  }

  #versionOf(block: Buffer | undefined): number {
    return (block && this.#versions.get(block)) ?? 0;
  }

  /** @param survives decides for each unflushed block whether it has reached the disk anyway */
  afterPowerCut(survives: () => boolean): Buffer {
    const content = Buffer.alloc(this.#size);
    const blocks = [...this.#disk, ...[...this.#unflushed].filter(survives)];
    for (const [index, block] of blocks) block.copy(content, index * blockBytes);
    return content;
  }
}

export class DiskModel {
  readonly #files = new Map<string, ModelFile>();

  apply({ kind, file: name, number, data }: TraceRecord): void {
    if (kind === 'fact') return;
    const file = this.#files.get(name) ?? new ModelFile();
    this.#files.set(name, file);
    if (kind === 'write') file.write(number, data);
    else if (kind === 'truncate') file.truncate(number);
    else if (kind === 'delete') this.#files.delete(name);
    else if (kind === 'flushing') file.beginFlush(number);
    else file.endFlush(number, kind === 'flushed');
  }

  /** Writes the files to a folder as a power cut would leave them. */
  cutPower(folder: string, survives: () => boolean): void {
    for (const [name, file] of this.#files) writeFileSync(join(folder, name), file.afterPowerCut(survives));
  }
}
