/**
 * Rotating NDJSON log files for the processes that `up` runs, one per process. A file that another program has deleted
 * or renamed is created again for the next line.
 */

import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createStream, type RotatingFileStream } from 'rotating-file-stream';
import type { LogEvents } from '../../runtime/observability/log/events/index.ts';
import { fileIdentity } from '../../runtime/observability/log/fileIdentity.ts';
import type { LogFields } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { makeDirectory } from '../files/write.ts';

/** The size at which a file is rotated. It holds a few days of a lab node's log. */
const sizeMax = '10M';
/** The number of rotated files to keep, so one node's logs use up to 60 MB. */
const filesMax = 5;
/** The delay before reopening a file after a failed write. */
const retryMs = 5_000;
const ownerOnlyFileMode = 0o600;
const ownerOnlyDirMode = 0o700;

/** `validator-1.ndjson` is the current file, and `validator-1.1.ndjson` is the previous one. */
const rotatedFileName =
  (name: string) =>
  (index: number | Date | null): string =>
    index === null ? `${name}.ndjson` : `${name}.${String(index)}.ndjson`;

export class LogFile {
  readonly #directory: string;
  readonly #name: string;
  readonly #clock: Clock;
  #stream: RotatingFileStream | undefined;
  /** The file that the stream is writing to. Undefined while the stream is opening or rotating it. */
  #openedFile: { readonly identity: string | undefined } | undefined;
  /** Resolves when the streams that have been ended have written their lines. */
  #streamsEnded: Promise<unknown> = Promise.resolve();
  #retryAtMs = 0;
  #isClosed = false;
  /** Lines are buffered and written together, because a busy node logs thousands per second. */
  #buffer = '';

  constructor(directory: string, name: string, clock: Clock) {
    this.#directory = directory;
    this.#name = name;
    this.#clock = clock;
  }

  /** Appends a line of NDJSON. After `close`, lines are dropped, because they would reopen the file. */
  write(line: string): void {
    if (this.#isClosed) return;
    if (this.#buffer === '') this.#clock.soon(() => this.#flush());
    this.#buffer += line.endsWith('\n') ? line : `${line}\n`;
  }

  #flush(): void {
    const lines = this.#buffer;
    this.#buffer = '';
    if (lines === '') return;
    if (this.#hasLostFile()) this.#endStream();
    this.#open()?.write(lines);
  }

  #currentIdentity(): string | undefined {
    return fileIdentity(join(this.#directory, rotatedFileName(this.#name)(null)));
  }

  #hasLostFile(): boolean {
    if (this.#openedFile === undefined) return false;
    const { identity } = this.#openedFile;
    return identity === undefined || identity !== this.#currentIdentity();
  }

  /** Appends an entry that `host` logs about the node. */
  writeEntry(level: 'info' | 'warn' | 'error', action: keyof LogEvents, fields: LogFields): void {
    this.write(JSON.stringify({ level, time: Math.floor(this.#clock.now()), node: this.#name, action, ...fields }));
  }

  /** Resolves when all lines have been written. */
  async close(): Promise<void> {
    this.#flush();
    this.#isClosed = true;
    this.#endStream();
    await this.#streamsEnded;
  }

  #endStream(): void {
    const stream = this.#stream;
    this.#stream = undefined;
    this.#openedFile = undefined;
    if (stream === undefined) return;
    this.#streamsEnded = Promise.all([
      this.#streamsEnded,
      new Promise<void>((resolve) => stream.once('close', resolve)),
    ]);
    stream.end();
  }

  #open(): RotatingFileStream | undefined {
    if (this.#stream !== undefined || this.#clock.elapsed() < this.#retryAtMs) return this.#stream;
    if (!this.#ensureDirectory()) {
      this.#retryLater();
      return undefined;
    }
    const stream = createStream(rotatedFileName(this.#name), {
      path: this.#directory,
      size: sizeMax,
      rotate: filesMax,
      mode: ownerOnlyFileMode,
    });
    stream.on('open', () => {
      if (this.#stream === stream) this.#openedFile = { identity: this.#currentIdentity() };
    });
    stream.on('rotation', () => {
      if (this.#stream === stream) this.#openedFile = undefined;
    });
    stream.on('error', () => {
      if (this.#stream === stream) this.#retryLater();
    });
    this.#stream = stream;
    return stream;
  }

  /** The stream would create a deleted directory with the default mode, and even bring back a deleted cluster directory. */
  #ensureDirectory(): boolean {
    try {
      if (!existsSync(this.#directory)) mkdirSync(this.#directory, { mode: ownerOnlyDirMode });
      return true;
    } catch {
      // A log that cannot be written must not stop the cluster, and there is no other log to report it in.
      return false;
    }
  }

  #retryLater(): void {
    this.#stream = undefined;
    this.#openedFile = undefined;
    this.#retryAtMs = this.#clock.elapsed() + retryMs;
  }
}

/** The log files of a cluster. Each file is created when its first line is written. */
export class LogFiles {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #files = new Map<string, LogFile>();

  constructor(directory: string, clock: Clock) {
    makeDirectory(directory, ownerOnlyDirMode);
    this.#directory = directory;
    this.#clock = clock;
  }

  get(name: string): LogFile {
    const existingFile = this.#files.get(name);
    if (existingFile !== undefined) return existingFile;
    const file = new LogFile(this.#directory, name, this.#clock);
    this.#files.set(name, file);
    return file;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#files.values()].map((file) => file.close()));
  }
}
