/**
 * The destinations of a log: a stream or a file.
 *
 * Files are written here rather than by pino's destination (sonic-boom 4), which retries a failed write forever and
 * would keep the process from exiting on a full disk. Lines for files and Node streams are buffered until the current
 * work is done, and are also flushed before the process exits or crashes. A failing destination loses lines but never
 * stops the process. A file that another program has deleted or rotated is created again for the next line.
 */
import { closeSync, existsSync, fstatSync, mkdirSync, openSync, writeSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isError } from '../../../protocol/valueTypes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { fileIdentity } from './fileIdentity.ts';

/** The buffer is flushed immediately when it exceeds this size. */
const bufferedCharsMax = 65_536;

/** Anything with `write`, such as a Node stream. */
export interface LogDestination {
  write(line: string): unknown;
  cork?(): void;
  uncork?(): void;
  on?(event: 'error', listener: (error: Error) => void): unknown;
}

/** Called when lines could not be written and were lost. */
export type LogErrorHandler = (error: Error) => void;

interface LogSink {
  write(line: string): void;
  /** Writes buffered lines synchronously. A stream supplied by the caller may buffer them further. */
  flush(): void;
  /** Flushes, and closes a file that the sink opened. */
  close(): void;
}

const toError = (error: unknown): Error => (isError(error) ? error : new Error(String(error)));

class StreamSink implements LogSink {
  readonly #stream: LogDestination;
  readonly #clock: Pick<Clock, 'soon'>;
  readonly #onError: LogErrorHandler;
  readonly #atExit = (): void => this.flush();
  #isCorked = false;
  #isBroken = false;

  constructor(stream: LogDestination, clock: Pick<Clock, 'soon'>, onError: LogErrorHandler) {
    this.#stream = stream;
    this.#clock = clock;
    this.#onError = onError;
    stream.on?.('error', (error) => this.#fail(error));
    if (stream.cork !== undefined) process.on('exit', this.#atExit);
  }

  write(line: string): void {
    if (this.#isBroken) return;
    if (!this.#isCorked && this.#stream.cork !== undefined) {
      this.#isCorked = true;
      this.#stream.cork();
      this.#clock.soon(() => this.flush());
    }
    try {
      this.#stream.write(line);
    } catch (error) {
      this.#fail(error);
    }
  }

  flush(): void {
    if (this.#isCorked) this.#stream.uncork?.();
    this.#isCorked = false;
  }

  close(): void {
    this.flush();
    this.#isBroken = true;
    process.off('exit', this.#atExit);
  }

  #fail(error: unknown): void {
    // Stop writing after a broken pipe, which is permanent. Keep trying after other errors, such as a full disk.
    this.#isBroken ||= isError(error) && 'code' in error && error.code === 'EPIPE';
    this.#onError(toError(error));
  }
}

const openForAppending = (file: string): number => {
  // Check for the folder first, because on Windows, creating the root of a drive fails even with `recursive`.
  if (!existsSync(dirname(file))) mkdirSync(dirname(file), { recursive: true });
  return openSync(file, 'a');
};

class FileSink implements LogSink {
  readonly #file: string;
  #fd: number;
  /** Undefined for a pipe or a device, which is never reopened. Opening a pipe again could block. */
  #identity: string | undefined;
  readonly #clock: Pick<Clock, 'soon'>;
  readonly #onError: LogErrorHandler;
  readonly #atExit = (): void => this.flush();
  #buffer = '';
  /** Whether the last write stopped in the middle of a line, so that the next one must start with a newline. */
  #hasPartialLine = false;
  #isOpen = true;

  constructor(file: string, clock: Pick<Clock, 'soon'>, onError: LogErrorHandler) {
    this.#file = resolve(file);
    this.#fd = openForAppending(file);
    this.#identity = fstatSync(this.#fd).isFile() ? fileIdentity(this.#fd) : undefined;
    this.#clock = clock;
    this.#onError = onError;
    process.on('exit', this.#atExit);
  }

  write(line: string): void {
    if (!this.#isOpen) return;
    if (this.#buffer === '') this.#clock.soon(() => this.flush());
    this.#buffer += line;
    if (this.#buffer.length > bufferedCharsMax) this.flush();
  }

  flush(): void {
    if (this.#buffer === '') return;
    this.#reopenIfReplaced();
    const bytes = Buffer.from(this.#hasPartialLine ? `\n${this.#buffer}` : this.#buffer);
    this.#buffer = '';
    let bytesWritten = 0;
    try {
      while (bytesWritten < bytes.length) bytesWritten += writeSync(this.#fd, bytes, bytesWritten);
      this.#hasPartialLine = false;
    } catch (error) {
      const newline = 0x0a;
      if (bytesWritten > 0) this.#hasPartialLine = bytes[bytesWritten - 1] !== newline;
      this.#onError(toError(error));
    }
  }

  /** If the path cannot be opened, as after the process has dropped its privileges, the old file stays in use. */
  #reopenIfReplaced(): void {
    if (this.#identity === undefined || this.#identity === fileIdentity(this.#file)) return;
    const oldFd = this.#fd;
    try {
      this.#fd = openForAppending(this.#file);
      this.#identity = fileIdentity(this.#fd);
      this.#hasPartialLine = false;
      closeSync(oldFd);
    } catch (error) {
      // Lines are lost only if the old file no longer has a name.
      if (fstatSync(this.#fd).nlink === 0) this.#onError(toError(error));
    }
  }

  close(): void {
    if (!this.#isOpen) return;
    this.flush();
    this.#isOpen = false;
    process.off('exit', this.#atExit);
    closeSync(this.#fd);
  }
}

/**
 * Opens a sink for a stream, or for a file and its folder.
 * @throws the system error if the file cannot be opened
 */
export const openLogSink = (
  destination: LogDestination | string,
  clock: Pick<Clock, 'soon'>,
  onError: LogErrorHandler,
): LogSink =>
  typeof destination === 'string'
    ? new FileSink(destination, clock, onError)
    : new StreamSink(destination, clock, onError);
