/**
 * Finds the cluster that a command applies to. `up` writes a record of each local cluster to the XDG state folder, so
 * that commands in other terminals can find it.
 */
import { existsSync, readdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { splitServerUrls, withoutCredentials } from '../bus/nats/servers.ts';
import { toHex, utf8 } from '../protocol/bytes.ts';
import { sha256 } from '../protocol/crypto.ts';
import { IsochronError } from '../protocol/errors.ts';
import type { Nkey } from '../protocol/identity/identity.ts';
import type { Random } from '../runtime/world/world.ts';
import type { Clock } from '../timing/clock.ts';
import { commandText, shellQuote } from './commandText.ts';
import { ClusterUnavailableError, isAccessDenied, systemCodeOf, UsageError } from './errors.ts';
import { isClusterDir, readClusterFiles, readClusterName, realDir } from './files/clusterFiles.ts';
import { makeDirectory } from './files/write.ts';
import { readProcessIdentity } from './processIdentity.ts';
import { type Env, userStateDirectory } from './userDirectories.ts';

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
  readonly globals: GlobalOptions;
  /** The cluster's root signing key, if it was reconstructed from the shares passed with `--deputy`. */
  readonly system?: Nkey | undefined;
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
 * @throws ClusterUnavailableError, UsageError, FileError; CLUSTER_AMBIGUOUS if several are running and none is selected
 */
export const locateCluster = (
  { cwd, env, globals }: Pick<Caller, 'cwd' | 'env' | 'globals'>,
  records = new ClusterRecords(env),
): FoundCluster => {
  const url = globals.nats ?? env.ISOCHRON_NATS;
  const clusterAt = (dir: string): FoundCluster => {
    const resolvedDir = realDir(dir);
    const record = records.recordOf(resolvedDir);
    return {
      dir: resolvedDir,
      nats: url || record?.nats || env.NATS_URL || readClusterFiles(resolvedDir).config.nats.url,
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

/** No known cluster uses this NATS server, although standalone applications with actors may. */
export class NoClusterError extends UsageError {
  readonly url: string;

  /** @param reason why no applications were found there either */
  constructor(url: string, reason?: string) {
    const message = `no running cluster is registered for ${withoutCredentials(url)}: pass the cluster directory with --dir`;
    super(reason === undefined ? message : `${reason}. Also, ${message}`);
    this.url = url;
  }
}

/** Resolves `--dir`. It may also be the name of a running cluster, unless a directory with that name exists. */
const resolveDirOption = (records: ClusterRecords, dir: string, name: string): string =>
  existsSync(dir)
    ? dir
    : ([...records.running(), ...records.inMemory()].find((record) => readClusterName(record.dir) === name)?.dir ??
      dir);

/** @param url one URL, or a comma-separated list */
const findRunningByUrl = (records: ClusterRecords, url: string): FoundCluster | undefined => {
  const urls = splitServerUrls(url).map(normalizeUrl);
  const record = records.running().find(({ nats }) => nats !== null && urls.includes(normalizeUrl(nats)));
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
    // An unreadable folder only costs the suggestion.
    return [];
  }
};

const soleRunningCluster = (records: ClusterRecords, cwd: string): FoundCluster => {
  const runningRecords = records.running();
  const [soleRecord] = runningRecords;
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
  if (runningRecords.length > 1) {
    const clusters = runningRecords.map(({ dir }) => dir);
    const message = `${clusters.length} clusters are running; choose with --dir: ${clusters.join(', ')}`;
    throw new IsochronError('CLUSTER_AMBIGUOUS', 400, message, { details: { clusters } });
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
    // The command would fail in the same way, so it needs `--dir`.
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

// ── Records of running clusters ─────────────────────────────────────────────

/** The record of one cluster run by `up`. */
export interface ClusterRecord {
  /** The absolute path of the cluster directory, with symbolic links resolved. */
  readonly dir: string;
  /** The server URL, or null during startup and for an in-memory cluster. */
  readonly nats: string | null;
  /** Set if the cluster runs inside the `up` process, without a nats-server. */
  readonly inMemory?: true;
  /** The URL of the web UI, or null if there is none. */
  readonly console: string | null;
  /** The URL of `host`'s health server, or null during startup. */
  readonly health: string | null;
  /** The process ID of the `up` that runs the cluster. */
  readonly pid: number;
  /** `ProcessIdentity.start` of that process. Versions before 0.5 did not record it. */
  readonly processStart?: string | undefined;
  /** Whether the directory was created for this run and is removed afterwards. */
  readonly temporary: boolean;
}

const ownerOnlyFileMode = 0o600;
const ownerOnlyDirMode = 0o700;
/** Length of the digest that names a record file. 64 bits are enough for one user's clusters. */
const recordNameChars = 16;

/** Returns the directory of the records. */
export const stateDirectory = (env: Env): string => join(userStateDirectory(env), 'clusters');

/** The records of running clusters. Reading a record whose process has exited removes it. */
export class ClusterRecords {
  readonly #directory: string;
  readonly #isRunning: (record: ClusterRecord) => boolean;

  constructor(env: Env, isRunning: (record: ClusterRecord) => boolean = isRecordedProcessAlive) {
    this.#directory = stateDirectory(env);
    this.#isRunning = isRunning;
  }

  /** Lists the clusters that have finished starting and have a server. */
  running(): readonly ClusterRecord[] {
    return this.live().filter(({ nats }) => nats !== null);
  }

  inMemory(): readonly ClusterRecord[] {
    return this.live().filter(({ inMemory }) => inMemory);
  }

  /** Lists the clusters whose process is alive, including those that are still starting. */
  live(): readonly ClusterRecord[] {
    return this.#listRecordFiles()
      .map((file) => this.#read(file))
      .filter((record) => record !== undefined)
      .sort((a, b) => (a.dir < b.dir ? -1 : 1));
  }

  /** Returns a directory's record if its process is alive. */
  recordOf(dir: string): ClusterRecord | undefined {
    return this.#read(this.#recordPath(dir));
  }

  /**
   * Claims a directory for this process. If two processes try at once, exactly one succeeds.
   * @throws IsochronError if another `up` runs the directory, or if the state folder is not writable
   */
  claim(record: ClusterRecord): void {
    const file = this.#recordPath(record.dir);
    try {
      makeDirectory(this.#directory, ownerOnlyDirMode);
      this.#withLock(file, () => {
        const existingRecord = readRecord(file);
        if (existingRecord !== undefined && this.#isRunning(existingRecord))
          throw alreadyRunningError(record.dir, existingRecord.pid);
        this.update(record);
      });
    } catch (cause) {
      if (!isAccessDenied(cause)) throw cause;
      const folder = this.#directory;
      const message = `${folder}: expected a writable folder; choose one with XDG_STATE_HOME`;
      throw new IsochronError('STATE_FOLDER', 403, message, { cause, details: { folder } });
    }
  }

  /** Atomically replaces this process's record. */
  update(record: ClusterRecord): void {
    const file = this.#recordPath(record.dir);
    const temporaryFile = `${file}.${record.pid}`;
    writeFileSync(temporaryFile, `${JSON.stringify(record)}\n`, { mode: ownerOnlyFileMode });
    renameSync(temporaryFile, file);
  }

  /** Removes a directory's record if it belongs to this process. */
  release(dir: string, pid: number): void {
    if (this.recordOf(dir)?.pid === pid) rmSync(this.#recordPath(dir), { force: true });
  }

  #recordPath(dir: string): string {
    return join(this.#directory, `${toHex(sha256(utf8(dir))).slice(0, recordNameChars)}.json`);
  }

  #listRecordFiles(): readonly string[] {
    try {
      return readdirSync(this.#directory)
        .filter((name) => name.endsWith('.json'))
        .map((name) => join(this.#directory, name));
    } catch {
      // The directory does not exist until the first `up` creates it.
      return [];
    }
  }

  #read(file: string): ClusterRecord | undefined {
    const record = readRecord(file);
    if (record === undefined) return undefined;
    if (this.#isRunning(record)) return record;
    this.#withLock(file, () => this.#removeStale(file));
    return undefined;
  }

  /**
   * Removes a stale record. It is read again first, because another process may have claimed the directory in the
   * meantime.
   */
  #removeStale(file: string): void {
    const record = readRecord(file);
    if (record === undefined || this.#isRunning(record)) return;
    rmSync(file, { force: true });
    if (record.temporary && isTemporaryDir(record.dir)) rmSync(record.dir, { recursive: true, force: true });
  }

  /** Runs `change` under the record's lock. Each process holds the lock for less than a millisecond. */
  #withLock(file: string, change: () => void): void {
    const lock = `${file}.lock`;
    for (let attempts = 0; !tryLock(lock); attempts++) {
      const holderPid = readLockHolder(lock);
      if (attempts >= lockAttemptsMax || (holderPid !== undefined && !isAlive(holderPid)))
        rmSync(lock, { force: true });
      Atomics.wait(sleepBuffer, 0, 0, lockRetryMs);
    }
    try {
      change();
    } finally {
      rmSync(lock, { force: true });
    }
  }
}

const alreadyRunningError = (dir: string, pid: number): IsochronError => {
  const stopCommand = commandText(['down', '--dir', dir]);
  const message = `${dir} is already up (process ${pid}); stop it with: ${stopCommand}`;
  return new IsochronError('ALREADY_RUNNING', 409, message, { details: { dir, pid } });
};

/** Checks whether a process exists, including one owned by another user (EPERM). */
export const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return systemCodeOf(error) === 'EPERM';
  }
};

/** Matches the CLI script of an installed package or of a checkout. */
const cliScriptPattern = /(^|\/)(isochron|cli\/main\.js)$/;

/** Checks whether the recorded process is still running. Its PID may have been reused since. */
export const isRecordedProcessAlive = ({ pid, processStart }: Pick<ClusterRecord, 'pid' | 'processStart'>): boolean => {
  const identity = readProcessIdentity(pid);
  if (identity === undefined) return false;
  if (processStart !== undefined) return identity.start === processStart;
  // Releases before 0.5 recorded no start time. Such a record cannot belong to this process, and is considered live if
  // the process's command line looks like `isochron up`.
  return pid !== process.pid && identity.args.includes('up') && identity.args.some((arg) => cliScriptPattern.test(arg));
};

/** Temporary clusters live in `<tmp>/isochron-up-XXXXXX`. */
export const temporaryPrefix = 'isochron-up-';
/** Used instead of a temporary folder whose path is too long for Unix sockets, as on macOS. */
export const shortTemporaryFolder = '/tmp';

/**
 * Checks whether `up` could have created this directory. A record may have been edited, so no other directory is ever
 * removed.
 */
const isTemporaryDir = (dir: string): boolean => {
  try {
    const isInside = (folder: string): boolean => dirname(dir) === realpathSync(folder);
    return (isInside(tmpdir()) || isInside(shortTemporaryFolder)) && basename(dir).startsWith(temporaryPrefix);
  } catch {
    // Without a temporary folder there is nothing to remove.
    return false;
  }
};

/** Maximum number of attempts to acquire the lock, one second in total. Only a suspended process holds it that long. */
const lockAttemptsMax = 200;
const lockRetryMs = 5;
const sleepBuffer = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

const tryLock = (lock: string): boolean => {
  try {
    writeFileSync(lock, String(process.pid), { flag: 'wx', mode: ownerOnlyFileMode });
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return false;
    throw error;
  }
};

/** Returns the lock holder's PID, or undefined if the lock is being written or has been released. */
const readLockHolder = (lock: string): number | undefined => {
  try {
    const pid = Number(readFileSync(lock, 'utf8'));
    return Number.isInteger(pid) && pid > 0 ? pid : undefined;
  } catch {
    return undefined;
  }
};

const readRecord = (file: string): ClusterRecord | undefined => {
  try {
    const json: unknown = JSON.parse(readFileSync(file, 'utf8'));
    return isRecord(json) ? json : undefined;
  } catch {
    // A missing or damaged record is treated as a cluster that is not running.
    return undefined;
  }
};

const isRecord = (json: unknown): json is ClusterRecord => {
  if (typeof json !== 'object' || json === null) return false;
  const { dir, nats, pid } = json as Partial<Record<keyof ClusterRecord, unknown>>;
  return (
    typeof dir === 'string' && (nats === null || typeof nats === 'string') && Number.isInteger(pid) && Number(pid) > 0
  );
};
