/**
 * The registry of the clusters that run on this machine. `isochron up` writes one record per cluster, like a PID file,
 * to the XDG state folder. Other commands find the cluster by its record, and a second `up` refuses to start it.
 *
 * `up` holds a file lock beside its record for as long as it runs. Only a free lock proves that it has exited, because
 * a container or sandbox can hide its process. Reading the records deletes nothing.
 */
import { existsSync, readdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { toHex, utf8 } from '../protocol/bytes.ts';
import { sha256 } from '../protocol/crypto.ts';
import { IsochronError } from '../protocol/errors.ts';
import { type Env, userStateDirectory } from '../runtime/base/userDirectories.ts';
import { type FileLock, probeLock, tryAcquireLock } from '../storage/sqlite/fileLock.ts';
import { commandText } from './commandText.ts';
import { isAccessDenied } from './errors.ts';
import { makeDirectory } from './files/write.ts';
import { findRecordedProcess, type RecordedProcess } from './processIdentity.ts';

/** The record of one cluster, and of the `up` process that runs it. */
export interface ClusterRecord extends RecordedProcess {
  /** The absolute path of the cluster directory, with symbolic links resolved. */
  readonly dir: string;
  /** The server URL, or null during startup and for an in-memory cluster. */
  readonly nats: string | null;
  /** Set if the cluster runs inside the `up` process, without a nats-server. */
  readonly inMemory?: true;
  /** The URL of the web UI, or null if there is none. */
  readonly console: string | null;
  /** The URL of the health server of `up`, or null during startup. */
  readonly health: string | null;
  /** Set if the process holds the record's lock. It is missing before release 0.7, and where locks do not work. */
  readonly hasLock?: true;
  /** Whether the directory was created for this run and is removed afterwards. */
  readonly temporary: boolean;
}

const ownerOnlyFileMode = 0o600;
const ownerOnlyDirMode = 0o700;
/** Length of the digest that names a record file. 64 bits are enough for one user's clusters. */
const recordNameChars = 16;

/** Returns the directory of the records. */
export const stateDirectory = (env: Env): string => join(userStateDirectory(env), 'clusters');

/** The records of running clusters. */
export class ClusterRecords {
  readonly #directory: string;
  readonly #findProcess: typeof findRecordedProcess;
  /** The locks that this object holds, by cluster directory. */
  readonly #locks = new Map<string, FileLock>();

  constructor(env: Env, findProcess = findRecordedProcess) {
    this.#directory = stateDirectory(env);
    this.#findProcess = findProcess;
  }

  /** Lists the clusters that have finished starting and have a server. */
  running(): readonly ClusterRecord[] {
    return this.live().filter(({ nats }) => nats !== null);
  }

  inMemory(): readonly ClusterRecord[] {
    return this.live().filter(({ inMemory }) => inMemory);
  }

  /** Lists the clusters whose process may be running, including those that are still starting. */
  live(): readonly ClusterRecord[] {
    return this.#listRecordFiles()
      .map((file) => this.#read(file))
      .filter((record) => record !== undefined)
      .sort((a, b) => (a.dir < b.dir ? -1 : 1));
  }

  /** Returns a directory's record if its process may be running. */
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
      const lock = acquireIfSupported(lockPathOf(file));
      const existingRecord = readRecord(file);
      // A lock that was just acquired disproves any record that claims to hold it.
      const isDisproved = typeof lock === 'object' && existingRecord?.hasLock === true;
      const isTaken = existingRecord !== undefined && !isDisproved && this.#mayBeRunning(existingRecord);
      if (lock === 'held' || isTaken) {
        if (typeof lock === 'object') lock.release();
        throw alreadyRunningError(record.dir, existingRecord?.pid);
      }
      if (lock !== 'unsupported') this.#locks.set(record.dir, lock);
      this.update(record);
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
    const text = JSON.stringify({ ...record, ...(this.#locks.has(record.dir) && { hasLock: true }) });
    writeFileSync(temporaryFile, `${text}\n`, { mode: ownerOnlyFileMode });
    renameSync(temporaryFile, file);
  }

  /** Removes a directory's record if it belongs to this process. */
  release(dir: string, pid: number): void {
    const file = this.#recordPath(dir);
    if (readRecord(file)?.pid !== pid) return;
    rmSync(file, { force: true });
    this.#locks.get(dir)?.release();
    this.#locks.delete(dir);
  }

  /**
   * Deletes the records and temporary clusters of killed processes. Each deletion happens under the record's lock,
   * which proves that the process has exited. A record without a lock offers no such proof, so it stays.
   * @param keptDir a directory that is about to be started again
   */
  removeAbandoned(keptDir?: string): void {
    for (const file of this.#listRecordFiles()) {
      if (readRecord(file)?.hasLock !== true || probeLock(lockPathOf(file)) !== 'free') continue;
      const lock = acquireIfSupported(lockPathOf(file));
      if (typeof lock === 'string') continue;
      try {
        // The record is read again, because another process may have replaced it before the lock was acquired.
        const record = readRecord(file);
        if (record?.hasLock !== true) continue;
        if (record.temporary && record.dir !== keptDir && isTemporaryDir(record.dir))
          rmSync(record.dir, { recursive: true, force: true });
        rmSync(file, { force: true });
      } finally {
        lock.release();
      }
    }
  }

  /** Whether the record's PID certainly belongs to the cluster's process, so that it is safe to send it a signal. */
  canSignal(record: ClusterRecord): boolean {
    const processState = this.#findProcess(record);
    if (processState === 'found') return true;
    // Only Linux has PID namespaces. Elsewhere, the holder of the lock still has the PID that it recorded.
    return processState === 'hidden' && process.platform !== 'linux' && this.#lockStateOf(record) === 'held';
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
    return record !== undefined && this.#mayBeRunning(record) ? record : undefined;
  }

  #mayBeRunning(record: ClusterRecord): boolean {
    // The process is looked up first, because probing the lock loads SQLite.
    const processState = this.#findProcess(record);
    if (processState === 'found') return true;
    const lockState = this.#lockStateOf(record);
    return lockState === 'missing' ? processState === 'hidden' : lockState !== 'free';
  }

  #lockStateOf({ dir, hasLock }: ClusterRecord): ReturnType<typeof probeLock> | 'missing' {
    const lockPath = lockPathOf(this.#recordPath(dir));
    return hasLock && existsSync(lockPath) ? probeLock(lockPath) : 'missing';
  }
}

const lockPathOf = (recordFile: string): string => recordFile.replace(/\.json$/, '.running');

const acquireIfSupported = (lockPath: string): FileLock | 'held' | 'unsupported' => {
  try {
    return tryAcquireLock(lockPath) ?? 'held';
  } catch {
    // Some network file systems have no locks. A cluster still runs there, but nothing cleans up after a SIGKILL.
    return 'unsupported';
  }
};

/** @param pid undefined if the other process has not written its record yet */
const alreadyRunningError = (dir: string, pid: number | undefined): IsochronError => {
  const stopCommand = commandText(['down', '--dir', dir]);
  const message = `${dir} is already up${pid === undefined ? '' : ` (process ${pid})`}; stop it with: ${stopCommand}`;
  return new IsochronError('ALREADY_RUNNING', 409, message, { details: { dir, ...(pid !== undefined && { pid }) } });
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
