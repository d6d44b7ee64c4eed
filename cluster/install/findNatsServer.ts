/** Finds the nats-server binary, and explains how to get one on this platform. */

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BusOptionError, NatsServerMissingError } from '../../bus/errors.ts';
import { suggestedServerVersion } from '../../bus/nats/versions.ts';
import { type Env, userCacheDirectory } from '../../runtime/base/userDirectories.ts';
import { commandText, shellQuote } from '../commandText.ts';
import { findExecutable, isExecutable, searchPath } from './executables.ts';

const versionTimeoutMs = 30_000;
/** Maps Node.js architecture names to the names used in NATS release archives. */
const releaseArchitectures: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64', arm: 'arm7' };

type Machine = Pick<NodeJS.Process, 'platform' | 'arch'>;

export const cachedNatsServer = (env: Env): string => join(userCacheDirectory(env), 'bin', 'nats-server');

/**
 * Returns the path of nats-server, looking at `NATS_SERVER_BIN`, then `directories`, then the user's cache. It never
 * downloads anything.
 * @throws NatsServerMissingError; BusOptionError if NATS_SERVER_BIN is not an executable file
 */
export const findNatsServer = (env: Env = process.env, directories = searchPath(env)): string => {
  const configuredPath = env.NATS_SERVER_BIN;
  if (configuredPath !== undefined && configuredPath !== '') {
    if (isExecutable(configuredPath)) return configuredPath;
    throw new BusOptionError('NATS_SERVER_BIN', `an executable file, got ${configuredPath}`);
  }
  const installedPath = findExecutable('nats-server', directories);
  if (installedPath !== undefined) return installedPath;
  const cachedPath = cachedNatsServer(env);
  if (isWorkingNatsServer(cachedPath)) return cachedPath;
  throw new NatsServerMissingError([...directories, dirname(cachedPath)], installCommand(env, directories), [
    ...(existsSync(cachedPath) ? [`${cachedPath} does not run`] : []),
    ...(hasApt(directories) ? [`\`${commandText(['up'])}\` can download it without root`] : []),
  ]);
};

const printedVersion = (path: string): string => {
  const { status, stdout } = spawnSync(path, ['--version'], { encoding: 'utf8', timeout: versionTimeoutMs });
  return status === 0 ? stdout : '';
};

/** Runs the binary, because a cached file may be truncated or may come from another architecture. */
export const isWorkingNatsServer = (path: string): boolean =>
  isExecutable(path) && printedVersion(path).startsWith('nats-server');

/** Returns undefined if the binary does not run. */
export const readNatsServerVersion = (path: string): string | undefined =>
  /\d+\.\d+\.\d+/.exec(printedVersion(path))?.[0];

export const hasApt = (directories: readonly string[]): boolean =>
  ['apt-get', 'dpkg-deb'].every((name) => findExecutable(name, directories) !== undefined);

/** Returns the command with which the user can install nats-server, given the package managers in `directories`. */
export const installCommand = (env: Env, directories: readonly string[], machine: Machine = process): string => {
  if (hasApt(directories)) return 'sudo apt-get update && sudo apt-get install nats-server';
  if (findExecutable('brew', directories) !== undefined) return 'brew install nats-server';
  return downloadCommand(dirname(cachedNatsServer(env)), machine);
};

/** This directory precedes those of the distribution's package, in the usual `PATH` and in the systemd units. */
const systemDirectory = '/usr/local/bin';

/** Says how to replace this machine's nats-server with a maintained release, which distributions may not package. */
export const upgradeAdvice = (env: Env, binary?: string): string => {
  const isCached = binary === cachedNatsServer(env);
  const command = downloadCommand(isCached ? dirname(binary) : systemDirectory, process);
  const remainder = env.NATS_SERVER_BIN && !isCached ? `, and set NATS_SERVER_BIN=${systemDirectory}/nats-server` : '';
  return `to get nats-server ${suggestedServerVersion}, run \`${command}\`${remainder}`;
};

const downloadCommand = (directory: string, { platform, arch }: Machine): string => {
  const architecture = releaseArchitectures[arch];
  const target = shellQuote(directory);
  if ((platform !== 'linux' && platform !== 'darwin') || architecture === undefined)
    return `GOBIN=${target} go install github.com/nats-io/nats-server/v2@latest`;
  // The release binaries are statically linked, so one command serves every distribution.
  const archive = `nats-server-v${suggestedServerVersion}-${platform}-${architecture}.tar.gz`;
  const release = `https://github.com/nats-io/nats-server/releases/download/v${suggestedServerVersion}`;
  const steps = [
    'cd "$(mktemp -d)"',
    `curl -fsSL -O ${release}/${archive} -O ${release}/SHA256SUMS`,
    `grep ' ${archive}$' SHA256SUMS | ${platform === 'darwin' ? 'shasum -a 256' : 'sha256sum'} -c -`,
    ...(directory === systemDirectory
      ? [`tar -xzf ${archive} --strip-components=1`, `sudo install nats-server ${target}`]
      : [`mkdir -p ${target}`, `tar -xzf ${archive} --strip-components=1 -C ${target}`]),
  ];
  return `(${steps.join(' && ')})`;
};
