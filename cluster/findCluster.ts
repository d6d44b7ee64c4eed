/**
 * Finds the cluster that a command applies to. `up` writes a record of each local cluster to the XDG state folder, so
 * that commands in other terminals can find it.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { splitServerUrls, withoutCredentials } from '../bus/nats/servers.ts';
import { IsochronError } from '../protocol/errors.ts';
import type { Nkey } from '../protocol/identity/identity.ts';
import type { Env } from '../runtime/base/userDirectories.ts';
import type { Random } from '../runtime/world/world.ts';
import type { Clock } from '../timing/clock.ts';
import { type ClusterRecord, ClusterRecords } from './clusterRecords.ts';
import { commandText, shellQuote } from './commandText.ts';
import { ClusterUnavailableError, UsageError } from './errors.ts';
import { isClusterDir, readClusterFiles, readClusterName, resolveRealDir } from './files/clusterFiles.ts';
import { readCurrentServers } from './files/servers/currentServers.ts';

export interface GlobalOptions {
  /** The value of `--dir`, as typed. */
  readonly dir: string | undefined;
  /** The value of `--nats`. */
  readonly nats: string | undefined;
  /** Whether `--yes` was given to skip confirmations. */
  readonly yes: boolean;
  readonly login?: LoginFlags;
}

/** The options for NATS servers that do not belong to a cluster. `serverLogin.ts` resolves them. */
export interface LoginFlags {
  readonly creds?: string | undefined;
  readonly tlsca?: string | undefined;
  readonly tlscert?: string | undefined;
  readonly tlskey?: string | undefined;
  readonly insecure?: boolean | undefined;
  readonly domain?: string | undefined;
  readonly inboxPrefix?: string | undefined;
}

/** The context needed to find a cluster and connect to it. */
export interface Caller {
  readonly clock: Clock;
  readonly random: Random;
  readonly env: Env;
  readonly cwd: string;
  /** The command-line options that every command accepts. */
  readonly globals: GlobalOptions;
  /** The cluster's root signing key, if it was reconstructed from the shares passed with `--deputy`. */
  readonly system?: Nkey | undefined;
  /** The URL of the only server to connect to. By default, the cluster's other servers are fallbacks. */
  readonly onlyServer?: string;
  /**
   * Registers a cleanup function, such as one that closes a connection. Cleanups run in reverse order, however the
   * command ends.
   */
  onExit(release: () => void | Promise<void>): void;
}

export interface FoundCluster {
  /** The absolute path of the cluster directory. */
  readonly dir: string;
  /** The URL of its NATS server, which may not be running. */
  readonly nats: string;
  /** The record of the local `isochron up` process that runs the cluster, if there is one. */
  readonly record: ClusterRecord | undefined;
}

/**
 * Finds the cluster from files, without connecting. The first of these sources that applies is used:
 *
 * 1. `--dir` or `ISOCHRON_DIR`: the cluster in that directory, or the running cluster with that name.
 * 2. `--nats`, `ISOCHRON_NATS` or `NATS_URL`: the running cluster with a server at that URL.
 * 3. The nearest cluster directory at or above the current folder, in the way that git finds a repository.
 * 4. The only running cluster.
 *
 * Flags take precedence over all environment variables. `--nats` and `ISOCHRON_NATS` also override a directory's server
 * URL, and `NATS_URL` does so if there is no record.
 * @throws ClusterUnavailableError, UsageError, FileError; CLUSTER_AMBIGUOUS if several running clusters match
 */
export const locateCluster = (
  { cwd, env, globals }: Pick<Caller, 'cwd' | 'env' | 'globals'>,
  records = new ClusterRecords(env),
): FoundCluster => {
  const url = globals.nats ?? env.ISOCHRON_NATS;
  const clusterAt = (dir: string): FoundCluster => {
    const resolvedDir = resolveRealDir(dir);
    const record = records.recordOf(resolvedDir);
    return {
      dir: resolvedDir,
      nats: url || record?.nats || env.NATS_URL || readCurrentServers(readClusterFiles(resolvedDir)).url,
      record,
    };
  };
  const explicitDir = globals.dir ?? (globals.nats === undefined ? env.ISOCHRON_DIR || undefined : undefined);
  if (explicitDir !== undefined) return clusterAt(resolveDirOption(records, resolve(cwd, explicitDir), explicitDir));
  const clusterAtUrl = findRunningByUrl(records, url || env.NATS_URL || '');
  if (clusterAtUrl !== undefined) return clusterAtUrl;
  const enclosingDir = findEnclosingCluster(cwd);
  if (enclosingDir !== undefined) return clusterAt(enclosingDir);
  if (url) throw new NoClusterError(url);
  return soleRunningCluster(records, cwd);
};

/**
 * Finds the cluster for a command that needs its servers or its logs, or that changes it.
 * @throws what `locateCluster` throws; InMemoryClusterError
 */
export const findCluster: typeof locateCluster = (caller, records) => {
  const cluster = locateCluster(caller, records);
  if (cluster.record?.inMemory) throw new InMemoryClusterError(cluster.record);
  return cluster;
};

/** The cluster is running without a nats-server, so no other process can connect to it. */
export class InMemoryClusterError extends ClusterUnavailableError {
  constructor({ dir, pid }: ClusterRecord) {
    super(
      `the cluster in ${dir} is running in memory (process ${pid}) because it has no nats-server, so other commands cannot reach it; install nats-server as that process suggested, and start the cluster again`,
    );
  }
}

/** No known cluster uses this NATS server. Standalone applications may still be running actors on it. */
export class NoClusterError extends UsageError {
  readonly url: string;

  /** @param reason why no standalone applications were found on that server */
  constructor(url: string, reason?: string) {
    const message = `no running cluster is registered for ${withoutCredentials(url)}: pass the cluster directory with --dir`;
    super(reason === undefined ? message : `${reason}. Also, ${message}`);
    this.url = url;
  }
}

/**
 * Returns the one record that matches a selection, so that a command never acts on an arbitrary cluster.
 * @throws IsochronError `CLUSTER_AMBIGUOUS` if several records match
 */
export const soleRecordOf = (matches: readonly ClusterRecord[]): ClusterRecord | undefined => {
  if (matches.length <= 1) return matches[0];
  const clusters = matches.map(({ dir }) => dir);
  const message = `${clusters.length} clusters are running; choose with --dir: ${clusters.join(', ')}`;
  throw new IsochronError('CLUSTER_AMBIGUOUS', 400, message, { details: { clusters } });
};

/** Resolves `--dir`. It may also be the name of a running cluster, unless a directory with that name exists. */
const resolveDirOption = (records: ClusterRecords, dir: string, name: string): string => {
  if (existsSync(dir)) return dir;
  return soleRecordOf(records.live().filter((record) => readClusterName(record.dir) === name))?.dir ?? dir;
};

/** Returns the server URLs in a cluster's configuration, or none if the configuration is unreadable. */
export const configuredUrlsOf = (dir: string): readonly string[] => {
  if (readClusterName(dir) === null) return [];
  const { servers = [], url } = readClusterFiles(dir).config.nats;
  return [url, ...servers].flatMap((text) => splitServerUrls(text));
};

/** @param url one URL, or a comma-separated list */
const findRunningByUrl = (records: ClusterRecords, url: string): FoundCluster | undefined => {
  if (url === '') return undefined;
  const urls = splitServerUrls(url).map(normalizeUrl);
  const isSelected = (server: string | null): boolean => server !== null && urls.includes(normalizeUrl(server));
  const running = records.running();
  // A record lists only the first of the cluster's servers.
  const record =
    soleRecordOf(running.filter(({ nats }) => isSelected(nats))) ??
    soleRecordOf(running.filter(({ dir }) => configuredUrlsOf(dir).some(isSelected)));
  return record && { dir: record.dir, nats: url, record };
};

const normalizeUrl = (url: string): string => url.replace(/\/$/, '').replace('//localhost:', '//127.0.0.1:');

const findEnclosingCluster = (start: string): string | undefined => {
  for (let dir = resolve(start); ; dir = dirname(dir)) {
    if (isClusterDir(dir)) return dir;
    if (dirname(dir) === dir) return undefined;
  }
};

/** Lists the cluster directories in this folder, to suggest them in an error. */
const listClusterDirs = (cwd: string): readonly string[] => {
  try {
    return readdirSync(cwd).filter((name) => isClusterDir(join(cwd, name)));
  } catch {
    // The error is ignored, because the list is only used for a suggestion.
    return [];
  }
};

const soleRunningCluster = (records: ClusterRecords, cwd: string): FoundCluster => {
  const soleRecord = soleRecordOf(records.running());
  if (soleRecord?.nats == null) {
    const [inMemory] = records.inMemory();
    if (inMemory !== undefined) throw new InMemoryClusterError(inMemory);
    const [subdirectory] = listClusterDirs(cwd);
    const remedy =
      subdirectory === undefined
        ? `start one with: ${commandText(['up'])}`
        : `to use the one in ${subdirectory}/, pass --dir ${shellQuote(subdirectory)}`;
    throw new ClusterUnavailableError(`no cluster is running here; ${remedy}`);
  }
  return { dir: soleRecord.dir, nats: soleRecord.nats, record: soleRecord };
};

/** Checks whether a command without `--dir` would find this cluster from any folder. */
const isFoundWithoutDir = (
  { cwd, env }: Pick<Caller, 'cwd' | 'env'>,
  dir: string,
  records: ClusterRecords,
): boolean => {
  try {
    const globals = { dir: undefined, nats: undefined, yes: false };
    return records.live().length <= 1 && findCluster({ cwd, env, globals }, records).dir === dir;
  } catch {
    // The lookup fails without `--dir`, so the suggested command must include that option.
    return false;
  }
};

/** Builds a command line for the cluster in `dir`, ready to paste. It includes `--dir` only if necessary. */
export const commandFor = (
  context: Pick<Caller, 'cwd' | 'env'>,
  dir: string,
  words: readonly string[],
  records = new ClusterRecords(context.env),
): string => commandText(isFoundWithoutDir(context, dir, records) ? words : [...words, '--dir', dir]);
