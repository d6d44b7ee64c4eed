/**
 * Obtains nats-server if it is missing: from the distribution's package, which is unpacked into the user's cache, or
 * from Homebrew. Each download has its own directory and ends with an atomic rename, so concurrent and interrupted runs
 * need no lock.
 */
import { mkdtempSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { NatsServerMissingError } from '../../bus/errors.ts';
import { type Env, userCacheDirectory } from '../../runtime/base/userDirectories.ts';
import { messageOf } from '../errors.ts';
import { makeDirectory } from '../files/write.ts';
import { unpackAptExecutable } from './aptPackage.ts';
import { findExecutable, isExecutable, runTool, searchPath, type ToolOptions } from './executables.ts';
import { cachedNatsServer, findNatsServer, hasApt, installCommand, isWorkingNatsServer } from './findNatsServer.ts';

const downloadPrefix = 'download-';
/** A download directory of this age belongs to a killed process, because the tools time out much earlier. */
const abandonedAfterMs = 3_600_000;
const ownerOnlyMode = 0o700;

interface EnsureOptions extends Pick<ToolOptions, 'env' | 'signal'> {
  /** Called with one line for the user before each installation attempt. */
  readonly announce: (message: string) => void;
}

interface Installer {
  readonly description: string;
  install(): Promise<void>;
}

/**
 * Returns the path of nats-server, after obtaining it if necessary.
 * @throws NatsServerMissingError with the reason; BusOptionError for an invalid NATS_SERVER_BIN; the signal's reason
 */
export const ensureNatsServer = async (
  { announce, env, signal }: EnsureOptions,
  directories = searchPath(env),
): Promise<string> => {
  const installers = availableInstallers({ env, signal }, directories);
  try {
    return findNatsServer(env, directories);
  } catch (error) {
    if (!(error instanceof NatsServerMissingError) || installers.length === 0) throw error;
  }
  const searchedDirectories = [...directories, dirname(cachedNatsServer(env))];
  let command = installCommand(env, directories);
  if (env.ISOCHRON_NO_INSTALL === '1')
    throw new NatsServerMissingError(searchedDirectories, command, ['ISOCHRON_NO_INSTALL=1 prevents downloading it']);
  const failures: string[] = [];
  for (const { description, install } of installers) {
    announce(`${description} (set ISOCHRON_NO_INSTALL=1 to prevent this)`);
    try {
      await install();
      return findNatsServer(env, directories);
    } catch (error) {
      signal?.throwIfAborted();
      failures.push(messageOf(error));
      // The package manager has just failed, so suggest an installation command that does not use it.
      if (!(error instanceof UnusableCacheError)) command = installCommand(env, []);
    }
  }
  throw new NatsServerMissingError(searchedDirectories, command, failures);
};

const availableInstallers = (options: ToolOptions, directories: readonly string[]): readonly Installer[] => {
  const installers: Installer[] = [];
  if (hasApt(directories))
    installers.push({
      description: `Downloading nats-server with apt-get to ${cachedNatsServer(options.env)}`,
      install: () => unpackIntoCache(options),
    });
  const brew = findExecutable('brew', directories);
  if (brew !== undefined)
    installers.push({
      description: 'Installing nats-server with Homebrew',
      install: () => runTool(brew, ['install', 'nats-server'], options),
    });
  return installers;
};

const unpackIntoCache = async (options: ToolOptions): Promise<void> => {
  const cwd = createDownloadDirectory(options.env);
  try {
    removeAbandonedDownloads(cwd);
    requireExecutableMount(cwd);
    const binary = await unpackAptExecutable('nats-server', { ...options, cwd });
    if (!isWorkingNatsServer(binary)) throw new Error('the downloaded binary does not run on this machine');
    renameSync(binary, cachedNatsServer(options.env));
  } finally {
    // The removal is retried, because an interrupted apt may still be writing to the directory.
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  }
};

class UnusableCacheError extends Error {
  constructor(problem: string) {
    super(`the cache is unusable (${problem}), so choose another directory with XDG_CACHE_HOME`);
  }
}

const createDownloadDirectory = (env: Env): string => {
  try {
    makeDirectory(dirname(cachedNatsServer(env)), ownerOnlyMode);
    return mkdtempSync(join(userCacheDirectory(env), downloadPrefix));
  } catch (error) {
    throw new UnusableCacheError(messageOf(error));
  }
};

/** Detects a `noexec` mount in advance, because every start would otherwise repeat a useless download. */
const requireExecutableMount = (directory: string): void => {
  const probeFile = join(directory, 'probe');
  writeFileSync(probeFile, '', { mode: ownerOnlyMode });
  if (!isExecutable(probeFile)) throw new UnusableCacheError(`${dirname(directory)} does not allow executables`);
};

/**
 * Removes the downloads of killed processes. The new directory's timestamp serves as the current time, so that both
 * times come from the file system's clock.
 */
const removeAbandonedDownloads = (newDirectory: string): void => {
  const cache = dirname(newDirectory);
  const cutoffMs = statSync(newDirectory).mtimeMs - abandonedAfterMs;
  for (const name of readdirSync(cache).filter((entry) => entry.startsWith(downloadPrefix))) {
    const path = join(cache, name);
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats !== undefined && stats.mtimeMs < cutoffMs) rmSync(path, { recursive: true, force: true });
  }
};
