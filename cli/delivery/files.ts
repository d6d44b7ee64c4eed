/** Reads and writes the keys, shares and secrets of `isochron delivery`. Only their owner may read these files. */
import { existsSync, fstatSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { FileError, messageOf, systemCodeOf, UsageError } from '../../cluster/errors.ts';
import { moveIfAbsent } from '../../cluster/files/move.ts';
import { readText } from '../../cluster/files/read.ts';
import type { Share } from '../../protocol/delivery/limits.ts';
import { parseFirstShare } from '../../protocol/delivery/share.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { syncFolder } from '../../storage/sqlite/bulkFile.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';

const ownerOnlyMode = 0o600;

/**
 * Returns the absolute path given with `-o`.
 * @throws UsageError if it is missing
 */
export const requireOutputPath = ({ cwd }: Context, args: Arguments<'delivery'>): string => {
  const file = args.output;
  const { action } = args;
  if (file === undefined) throw new UsageError(`delivery ${action} needs -o <file>`);
  if (file === '-')
    throw new UsageError('-o: expected a file (delivery combine also accepts a pipe, such as /dev/stdout)');
  return resolve(cwd, file);
};

/**
 * Writes a file atomically and durably. An existing file is never replaced.
 * @throws FileError
 */
export const writeSecret = (file: string, bytes: string | Uint8Array): void => {
  const temporaryFile = `${file}.${process.pid}.tmp`;
  try {
    if (isPipe(file)) {
      writeFileSync(redirectedStdoutFd(file) ?? file, bytes);
      return;
    }
    writeFileSync(temporaryFile, bytes, { mode: ownerOnlyMode, flag: 'wx', flush: true });
    if (!moveIfAbsent(temporaryFile, file)) throw alreadyExistsError(file);
    syncFolder(dirname(file));
  } catch (error) {
    if (error instanceof FileError) throw error;
    if (systemCodeOf(error) === 'ENOENT') throw new FileError(file, '', 'its directory does not exist', error);
    throw new FileError(file, '', `cannot be written (${messageOf(error)})`, error);
  } finally {
    rmSync(temporaryFile, { force: true });
  }
};

const stdoutFd = 1;

/**
 * Returns the stdout descriptor if `file` refers to stdout and stdout is redirected to a file or socket. Opening that
 * path again would truncate the file, or fail.
 */
const redirectedStdoutFd = (file: string): number | undefined => {
  if (!/^\/(?:dev\/stdout|(?:dev|proc\/self)\/fd\/1)$/.test(file)) return undefined;
  const stats = fstatSync(stdoutFd);
  return stats.isFile() || stats.isSocket() ? stdoutFd : undefined;
};

/** Returns whether the path is a pipe, a device or stdout, where writing overwrites nothing. */
export const isPipe = (file: string): boolean => {
  if (redirectedStdoutFd(file) !== undefined) return true;
  const stats = statSync(file, { throwIfNoEntry: false });
  return stats !== undefined && !stats.isFile() && !stats.isDirectory();
};

const alreadyExistsError = (file: string): FileError =>
  new FileError(file, '', 'it already exists; nothing was overwritten');

/**
 * Checks that a new regular file can be created at this path without overwriting anything.
 * @throws FileError
 */
export const assertNotExists = (file: string): void => {
  if (isPipe(file)) throw new FileError(file, '', 'expected the name of a new regular file, not a pipe or a device');
  if (existsSync(file)) throw alreadyExistsError(file);
};

/** Reads and parses a text file, adding the file name to any error. */
export const readAndParse = <T>(file: string, parse: (text: string) => T): T => {
  const text = readText(file);
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    throw new FileError(file, '', error.message, error);
  }
};

/** Reads the share for a command that takes only one, and warns if the file contains more. */
export const readSingleShare = ({ output }: Context, file: string): Share =>
  readAndParse(file, (text) => parseFirstShare(text, (problem) => output.warn(`${file} ${problem}`)));
