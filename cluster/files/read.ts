/**
 * Reads user-supplied files and standard input. Each error is one line with the file, the field and what was expected.
 */
import { closeSync, existsSync, fstatSync, openSync, readdirSync, readSync } from 'node:fs';
import { resolve } from 'node:path';
import type { z } from 'zod';
import { IsochronError } from '../../protocol/errors.ts';
import { parseJson } from '../../protocol/text.ts';
import { decodeTextFile } from '../../protocol/textFile.ts';
import { FileError, messageOf, systemCodeOf } from '../errors.ts';

/** The size limit for cluster files. The largest valid file, a membership of 1,000 members, is 0.8 MB. */
export const clusterFileBytesMax = 4 * 1_048_576;

const chunkBytes = 65_536;

/** Collects chunks up to a size limit. */
class BoundedBuffer {
  readonly #source: string;
  readonly #bytesMax: number;
  readonly #chunks: Uint8Array[] = [];
  #length = 0;

  constructor(source: string, bytesMax: number) {
    this.#source = source;
    this.#bytesMax = bytesMax;
  }

  /** @throws FileError */
  add(chunk: Uint8Array): void {
    this.#length += chunk.length;
    this.checkLength(this.#length);
    this.#chunks.push(chunk);
  }

  /** @throws FileError */
  checkLength(length: number): void {
    if (length > this.#bytesMax) throw new FileError(this.#source, '', `expected at most ${this.#bytesMax} bytes`);
  }

  toBytes(): Uint8Array {
    return Buffer.concat(this.#chunks);
  }
}

/**
 * Reads a file, but never more than the limit.
 * @throws FileError if it is missing, unreadable or too large
 */
export const readBytes = (file: string, bytesMax = clusterFileBytesMax): Uint8Array => {
  const buffer = new BoundedBuffer(file, bytesMax);
  let fd: number | undefined;
  try {
    fd = openSync(file, 'r');
    // A pipe reports no size, so the limit is also checked while reading.
    buffer.checkLength(fstatSync(fd).size);
    for (;;) {
      const chunk = Buffer.allocUnsafe(chunkBytes);
      const length = readSync(fd, chunk);
      if (length === 0) return buffer.toBytes();
      buffer.add(chunk.subarray(0, length));
    }
  } catch (cause) {
    throw cause instanceof FileError ? cause : unreadableFileError(file, cause);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
};

/** The working directory and standard input of a command. */
interface CommandInput {
  readonly cwd: string;
  readonly stdin: AsyncIterable<string | Buffer>;
}

/**
 * Reads a file, or standard input for `-`, and returns its text and its name for messages.
 * @throws FileError
 */
export const readInput = async ({ cwd, stdin }: CommandInput, argument: string, bytesMax = clusterFileBytesMax) => {
  const source = argument === '-' ? 'stdin' : resolve(cwd, argument);
  if (argument !== '-') return { source, text: readText(source, bytesMax) };
  const buffer = new BoundedBuffer(source, bytesMax);
  try {
    for await (const chunk of stdin) buffer.add(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
  } catch (cause) {
    throw systemCodeOf(cause) === '' || cause instanceof FileError ? cause : unreadableFileError(source, cause);
  }
  return { source, text: decodeText(source, buffer.toBytes()) };
};

/** Converts a system error into a readable `FileError`. */
export const unreadableFileError = (file: string, cause: unknown): FileError => {
  const code = systemCodeOf(cause);
  return new FileError(file, '', reasonByErrorCode[code] ?? `cannot be read (${code || 'unknown reason'})`, cause);
};

const reasonByErrorCode: Readonly<Record<string, string>> = {
  ENOENT: 'expected a file, found none',
  EISDIR: 'expected a file, found a directory',
  EACCES: 'expected a file this user can read',
  EPERM: 'expected a file this user can read',
};

/** Builds the error for an `--out` file that must not be overwritten. */
export const refuseOverwriteError = (file: string, option = '--out'): FileError =>
  new FileError(
    file,
    '',
    `expected a new file for ${option}, or one that this command wrote; the existing file contains something else`,
  );

/** @throws FileError */
export const decodeText = (source: string, bytes: Uint8Array): string => {
  try {
    return decodeTextFile(bytes);
  } catch (cause) {
    throw new FileError(source, '', messageOf(cause), cause);
  }
};

/** @throws FileError */
export const readText = (file: string, bytesMax = clusterFileBytesMax): string =>
  decodeText(file, readBytes(file, bytesMax));

/** Parses JSON without checking its fields. @throws FileError */
export const parseJsonText = (source: string, text: string): unknown => {
  try {
    return parseJson(text);
  } catch (cause) {
    throw new FileError(source, '', messageOf(cause), cause);
  }
};

/** Reads a JSON file without checking its fields. @throws FileError */
export const readJson = (file: string): unknown => parseJsonText(file, readText(file));

/**
 * Reads and validates a JSON file.
 * @throws FileError for the first invalid field
 */
export const readValidatedJson = <T>(file: string, schema: z.ZodType<T>): T =>
  validateFileJson(file, readJson(file), schema);

/**
 * Validates JSON that has already been read from a file.
 * @throws FileError
 */
export const validateFileJson = <T>(file: string, json: unknown, schema: z.ZodType<T>): T => {
  const parseResult = schema.safeParse(json);
  if (parseResult.success) return parseResult.data;
  const issue = parseResult.error.issues[0];
  const unknownField = issue?.code === 'unrecognized_keys' ? issue.keys[0] : undefined;
  const path = [...(issue?.path ?? []), ...(unknownField === undefined ? [] : [unknownField])].join('.');
  const expected = unknownField === undefined ? rewordZodMessage(issue?.message ?? 'invalid') : 'unknown field';
  throw new FileError(file, path, expected);
};

/** Rewrites a zod message in the project's style, such as `expected string, found nothing`. */
export const rewordZodMessage = (message: string): string =>
  message
    .replace(/^(Invalid input|Invalid option|Too small|Too big|Unrecognized key): /, '')
    .replace(/, received undefined$/, ', found nothing')
    .replace(/, received (.*)$/, ', got $1');

/** Runs a check on a file's content and adds the file name to any error. */
export const withFileErrors = <T>(file: string, check: () => T): T => {
  try {
    return check();
  } catch (error) {
    if (error instanceof FileError || !(error instanceof IsochronError)) throw error;
    const field = typeof error.details.field === 'string' ? error.details.field : '';
    throw new FileError(file, field, rewordZodMessage(withoutPrefix(error.message, `${field}: `)), error);
  }
};

const withoutPrefix = (text: string, prefix: string): string =>
  text.startsWith(prefix) ? text.slice(prefix.length) : text;

export type TextReader = (file: string) => string | undefined;
export const readTextIfExists: TextReader = (file) => (existsSync(file) ? readText(file) : undefined);

export const listDirectory = (dir: string): readonly string[] => (existsSync(dir) ? readdirSync(dir).sort() : []);
