/**
 * The registry of the clusters that run on this machine. `isochron up` writes one record per cluster, like a PID file,
 * to the XDG state folder. Other commands find the cluster by its record, and a second `up` refuses to start it.
 */
import { readdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { toHex, utf8 } from '../protocol/bytes.ts';
import { sha256 } from '../protocol/crypto.ts';
import { IsochronError } from '../protocol/errors.ts';
import { commandText } from './commandText.ts';
import { isAccessDenied, systemCodeOf } from './errors.ts';
import { makeDirectory } from './files/write.ts';
import { readProcessIdentity } from './processIdentity.ts';
import { type Env, userStateDirectory } from './userDirectories.ts';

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
  /** The process's start time (`ProcessIdentity.start`), to detect PID reuse. Releases before 0.5 omit it. */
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
  // Records written before release 0.5 have no start time, so check whether the command line looks like `isochron up`.
  // This process is excluded, because it would have recorded a start time.
  return pid !== process.pid && identity.args.includes('up') && identity.args.some((arg) => cliScriptPattern.test(arg));
};

/** Temporary clusters live in `<tmp>/isochron-up-XXXXXX`. */
export const temporaryPrefix = 'isochron-up-';
/** Used instead of a temporary folder whose path is too long for Unix sockets, as on macOS. */
export const shortTemporaryFolder = '/tmp';

/**
 * Checks whether the path looks like a temporary directory created by `up`. Only such directories are deleted, so that
 * an edited record cannot cause data loss.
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
