/** Finds executables that are not available from npm, and runs system package managers to obtain them. */
import { execFile } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import { basename, delimiter, resolve } from 'node:path';
import type { Env } from '../../runtime/base/userDirectories.ts';

/** Directories in which package managers install executables. They may be missing from PATH, as sbin is on Debian. */
const installDirectories = [
  '/usr/sbin',
  '/usr/local/sbin',
  '/usr/local/bin',
  '/usr/bin',
  '/opt/homebrew/bin',
  '/home/linuxbrew/.linuxbrew/bin',
];

const toolTimeoutMs = 300_000;

/** Lists the directories of PATH, followed by the usual installation directories. */
export const searchPath = (env: Env): readonly string[] => [
  ...(env.PATH ?? '').split(delimiter).filter((path) => path !== ''),
  ...installDirectories,
];

/** @param name a file name, or an absolute path such as that of a macOS application */
export const findExecutable = (name: string, directories: readonly string[]): string | undefined =>
  directories.map((directory) => resolve(directory, name)).find(isExecutable);

export const isExecutable = (path: string): boolean => {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
};

export interface ToolOptions {
  readonly env: Env;
  readonly cwd?: string;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Runs a package manager without input.
 * @throws Error with the tool's first error line
 */
export const runTool = (file: string, args: readonly string[], options: ToolOptions): Promise<void> =>
  new Promise((done, fail) => {
    options.signal?.throwIfAborted();
    const env = { ...options.env, PATH: searchPath(options.env).join(delimiter), LC_ALL: 'C' };
    const child = execFile(file, args, { ...options, env, timeout: toolTimeoutMs }, (cause, _, stderr) => {
      if (cause === null) return done();
      const errorLine = /^(?:E|Error): (.*)/m.exec(stderr)?.[1] ?? stderr.trim().split('\n').at(-1);
      const reason = cause.killed ? `timed out after ${toolTimeoutMs / 1_000} s` : errorLine;
      fail(new Error(`${basename(file)} failed (${reason || cause.code || cause.signal})`, { cause }));
    });
    child.stdin?.end();
  });
