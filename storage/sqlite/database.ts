/**
 * Opens, closes and replaces SQLite files safely, for the key-value store (store.ts) and for tables (tables.ts).
 *
 * - A marker file exists while a new file is being created. An empty file without the marker, or a write-ahead log
 * without its file, therefore indicates data loss and is rejected. Renaming a finished file into place would not be
 * portable: Windows cannot rename a file that SQLite has open.
 * - The operating system locks the open file, so a killed process leaves no stale lock. A POSIX lock is lost when the
 * process closes any descriptor of the file, so fileClaim.ts adds a claim that survives this.
 * - A write-ahead log belongs to one file, so it is emptied before the file is replaced.
 * - After a failed sync, a successful one proves nothing, because Linux reports the failure only once and then treats
 * the pages as clean.
 *
 * This code works around five quirks of libsql 0.5.29:
 * - `.get()` adds a field unless `.raw()` is used.
 * - A failed `.get()` does not reset its statement, so the next call would run with the old parameters.
 * - Binding a lone Buffer aborts the process, so parameters are always passed in an array.
 * - Prepared statements keep the file open and locked after `close()`, so `closeDatabase` first leaves exclusive mode.
 * - `transaction` rolls back twice on a full disk and hides the cause.
 */
import {
  closeSync,
  createReadStream,
  existsSync,
  fdatasync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { isMainThread } from 'node:worker_threads';
import type Database from 'libsql';
import { commonJsBundleUrl } from '../../protocol/commonJsBundle.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { isError } from '../../protocol/valueTypes.ts';
import { StoreError, type StoreErrorCode } from '../errors.ts';
import { syncFolder } from './bulkFile.ts';
import { checkFileClaim, claimFile, hasLiveOwner, releaseFile } from './fileClaim.ts';
import { flushLeftoverLog } from './leftoverLog.ts';

/** SQLite's minimum page size. */
const pageBytesMin = 512;

/** How long to wait for the lock, so that two processes that start together do not both fail. */
const lockWaitMs = 200;

const storeCodeBySqliteCode: Readonly<Record<string, StoreErrorCode>> = {
  SQLITE_FULL: 'STORE_FULL',
  SQLITE_BUSY: 'STORE_LOCKED',
  SQLITE_LOCKED: 'STORE_LOCKED',
  SQLITE_NOTADB: 'STORE_UNREADABLE',
  SQLITE_CORRUPT: 'STORE_UNREADABLE',
  ENOSPC: 'STORE_FULL',
  EDQUOT: 'STORE_FULL',
};

const recoveryAdvice = 'restore it from a backup, or move it away to start with an empty store';

const reasonByCode: Readonly<Record<StoreErrorCode, string>> = {
  STORE_FULL: 'the disk is full; nothing was written',
  STORE_LOCKED:
    'another process has this store open: stop that process, or use a NATS server to share state between processes',
  STORE_UNREADABLE: `not an Isochron store, or damaged; ${recoveryAdvice}`,
  STORE_FAILED: 'cannot be opened, read or written',
  STORE_CLOSED: 'the store is closed',
  STORE_INVALID: 'invalid',
};

const sqliteCode = (error: unknown): string =>
  isError(error) && 'code' in error && typeof error.code === 'string' ? error.code : '';

export const toStoreError = (file: string, error: unknown): StoreError => {
  if (error instanceof StoreError) return error;
  // Extended codes append details to the primary code, as in SQLITE_IOERR_WRITE and SQLITE_BUSY_SNAPSHOT.
  const primaryCode = sqliteCode(error).split('_').slice(0, 2).join('_');
  const code = storeCodeBySqliteCode[primaryCode] ?? 'STORE_FAILED';
  return new StoreError(code, file, `${reasonByCode[code]} (${errorText(error)})`, error);
};

export const closedError = (file: string): StoreError =>
  new StoreError('STORE_CLOSED', file, reasonByCode.STORE_CLOSED);

/** @throws StoreError */
export const throwUnusableFile = (file: string, reason: string): never => {
  throw new StoreError('STORE_UNREADABLE', file, reason);
};

/** Runs a query and returns the values of all rows as one flat list. */
export const queryValues = (db: Database.Database, sql: string): readonly unknown[] =>
  db.prepare(sql).raw().all([]).flat();

const failedStatements = new WeakSet<Database.Statement>();

/** Returns the first row of a query. After a failure, it uses the slower `all`, which resets the statement first. */
export const getRow = (statement: Database.Statement, parameters: readonly unknown[]): unknown => {
  try {
    return failedStatements.has(statement) ? statement.all(parameters)[0] : statement.get(parameters);
  } catch (error) {
    failedStatements.add(statement);
    throw error;
  }
};

export interface SchemaHooks {
  /**
   * Validates an existing file without writing, because it may be another application's database.
   * @throws StoreError if it is not an Isochron file
   */
  readonly check: (db: Database.Database) => void;
  /** Creates the tables of a new file, or migrates an older one. */
  readonly createOrMigrate: (db: Database.Database, isNew: boolean) => void;
}

/**
 * Opens a file, creating it with mode 0600 if necessary. Its folder must exist.
 * @throws StoreError
 */
export const openSqlite = (file: string, schema: SchemaHooks): Database.Database => {
  try {
    if (file !== ':memory:') {
      createIfMissing(file);
      // Check the creation marker before the file size, because another process removes the marker only after writing
      // the file.
      if (existsSync(creationMarkerPath(file))) finishCreating(file, schema);
      else checkSize(file);
    }
    return connect(file, 'WAL', schema);
  } catch (error) {
    throw error instanceof IsochronError ? error : toStoreError(file, error);
  }
};

/** Rejects an existing file that is too small to be a database. */
const checkSize = (file: string): void => {
  const { size } = statSync(file);
  if (size === 0) throwUnusableFile(file, `the file is empty, so its data has been lost; ${recoveryAdvice}`);
  // SQLite would treat a file of a few bytes as an empty database and overwrite it.
  if (size < pageBytesMin)
    throwUnusableFile(file, `the file is too small to be a store (${size} bytes); ${recoveryAdvice}`);
};

const creationMarkerPath = (file: string): string => `${file}.first`;

/** Creates the marker and an empty file. If two processes start together, SQLite's lock admits only one of them. */
const createIfMissing = (file: string): void => {
  const log = `${file}-wal`;
  // The log is checked first, because another process may create both files at any moment.
  const hasLog = (statSync(log, { throwIfNoEntry: false })?.size ?? 0) > 0;
  if (existsSync(file)) return;
  if (!existsSync(dirname(file)))
    throw new StoreError('STORE_FAILED', file, 'its folder does not exist: create it first');
  if (hasLog)
    throwUnusableFile(
      file,
      `the file is missing, but its write-ahead log exists; restore the file, or move ${log} away too to start with an empty store`,
    );
  closeSync(openSync(creationMarkerPath(file), 'a', 0o600));
  syncFolder(dirname(file));
  closeSync(openSync(file, 'a', 0o600));
};

/** Creates the tables without a write-ahead log, so that the main file is complete before the marker is removed. */
const finishCreating = (file: string, schema: SchemaHooks): void => {
  const db = connect(file, 'DELETE', schema);
  try {
    rmSync(creationMarkerPath(file), { force: true });
    syncFolder(dirname(file));
  } finally {
    closeDatabase(db);
  }
};

const requireSqlite = (): unknown => {
  if (commonJsBundleUrl !== undefined) return createRequire(commonJsBundleUrl)('libsql');
  // Keep this exact expression, by which file tracers such as that of Next.js find the dependency on libsql.
  const requireModule = createRequire(import.meta.url);
  return requireModule('libsql');
};

const requireAsyncSqlite = (): unknown => {
  if (commonJsBundleUrl !== undefined) return createRequire(commonJsBundleUrl)('libsql/promise');
  const requireModule = createRequire(import.meta.url);
  return requireModule('libsql/promise');
};

type AsyncExec = (this: Database.Database, sql: string) => Promise<void>;
let asyncExec: AsyncExec | undefined;

/**
 * libsql aborts the whole process if a background statement ends after its JavaScript environment has been destroyed.
 * That happens when a worker thread is terminated, and only Node.js is known to skip it in `process.exit`.
 */
export const canExecInBackground = isMainThread && !('bun' in process.versions || 'deno' in process.versions);

/**
 * Runs SQL on one of libsql's threads. Its synchronous and its asynchronous class wrap the same kind of native
 * connection, so the method of one works on an instance of the other.
 */
export const execInBackground = (db: Database.Database, sql: string): Promise<void> => {
  asyncExec ??= withQuickReport(() => requireAsyncSqlite() as { prototype: { exec: AsyncExec } }).prototype.exec;
  return asyncExec.call(db, sql);
};

/** libsql detects the C library from a diagnostic report, which by default blocks on a DNS query for each open socket. */
const withQuickReport = <T>(load: () => T): T => {
  const report: NodeJS.ProcessReport & { excludeNetwork?: boolean } = process.report;
  const { excludeNetwork = false } = report;
  report.excludeNetwork = true;
  try {
    return load();
  } finally {
    report.excludeNetwork = excludeNetwork;
  }
};

/**
 * Loads libsql on first use, so that applications without storage do not need it and `doctor` can report that it is
 * missing.
 * @throws IsochronError `PACKAGE_MISSING`
 */
export const loadSqlite = (): typeof Database => {
  try {
    return withQuickReport(requireSqlite) as typeof Database;
  } catch (cause) {
    const isAbsent = errorText(cause).startsWith("Cannot find module 'libsql'");
    const machine = `${process.platform} ${process.arch}`;
    const message = isAbsent
      ? 'a required package is missing: npm i libsql. If you use a bundler, add that package to its output'
      : `libsql has no native binary for ${machine}: install the packages on this machine, without --omit=optional`;
    throw new IsochronError('PACKAGE_MISSING', 500, message, { cause });
  }
};

/**
 * Opens a file and takes its lock. This prepares no statement, so `close()` releases the file at once. Otherwise, a
 * failed attempt could keep a shared lock, which would block the next attempt and the other process.
 */
const openAndLock = (file: string): Database.Database => {
  if (hasLiveOwner(file)) throw new StoreError('STORE_LOCKED', file, reasonByCode.STORE_LOCKED);
  const db = new (loadSqlite())(file, { timeout: lockWaitMs });
  try {
    // Exclusive mode must be set before WAL mode. It avoids a shared memory file and holds the lock permanently.
    db.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; COMMIT;');
    return db;
  } catch (error) {
    if (isLockError(file, error)) db.close();
    else closeDatabase(db, { mayModify: false });
    throw error;
  }
};

const isLockError = (file: string, error: unknown): boolean => toStoreError(file, error).code === 'STORE_LOCKED';

/**
 * Checks whether another connection has the file open. It holds the lock only for a moment, because it neither checks
 * nor prepares the contents. A file that cannot be opened for another reason counts as not in use.
 */
export const isInUse = (file: string): boolean => {
  try {
    // SQLite would turn a missing or emptied file into a valid database, which would hide the loss of its data.
    if (statSync(file).size < pageBytesMin) return false;
    openAndLock(file).close();
    return false;
  } catch (error) {
    return isLockError(file, error);
  }
};

/** Opens and locks a file, validates it, and creates or migrates its tables. */
const connect = (file: string, journal: 'DELETE' | 'WAL', schema: SchemaHooks): Database.Database => {
  const db = openAndLock(file);
  try {
    const isNew = queryValues(db, 'SELECT count(*) FROM sqlite_schema')[0] === 0;
    if (!isNew) schema.check(db);
    if (!isNew) flushLeftoverLog(file);
    db.pragma(`journal_mode = ${journal}`);
    db.pragma('synchronous = FULL');
    // On macOS, only this setting flushes the disk's write cache. It has no effect elsewhere.
    db.pragma('fullfsync = ON');
    schema.createOrMigrate(db, isNew);
    if (journal === 'WAL') claimFile(file, db);
    return db;
  } catch (error) {
    closeDatabase(db, { mayModify: false });
    throw error;
  }
};

/**
 * Checkpoints and truncates the write-ahead log, so that the main file is complete by itself.
 * @throws StoreError
 */
export const truncateWal = (file: string, db: Database.Database): void => {
  checkFileClaim(db);
  try {
    const [isBusy] = queryValues(db, 'PRAGMA wal_checkpoint(TRUNCATE)');
    if (isBusy !== 0) throw new StoreError('STORE_FAILED', file, 'its write-ahead log cannot be truncated right now');
  } catch (error) {
    throw toStoreError(file, error);
  }
};

/**
 * Closes the connection. Returns false if the file stays locked until the process exits, because SQLite releases the
 * lock only after a checkpoint, which a full disk prevents.
 * @param options.mayModify whether the file may be modified to release the lock
 */
export const closeDatabase = (db: Database.Database, { mayModify = true } = {}): boolean => {
  if (!releaseFile(db)) return false;
  try {
    if (mayModify) db.pragma('journal_mode = DELETE');
    db.pragma('locking_mode = NORMAL');
    queryValues(db, 'SELECT count(*) FROM sqlite_schema');
    return true;
  } catch {
    return false;
  } finally {
    db.close();
  }
};

/**
 * Returns the path of the temporary copy that is validated before it replaces the file. A killed process may have left
 * one.
 */
export const tempCopyPath = (file: string): string => `${file}.new`;

export const removeTempCopy = (file: string): void => {
  for (const suffix of ['', '-wal', '-journal', '-owner']) {
    const part = `${tempCopyPath(file)}${suffix}`;
    if (!existsSync(part)) continue;
    // Truncate first, because libsql may still have the file open, which would keep its disk space allocated.
    truncateSync(part);
    rmSync(part);
  }
};

/**
 * Atomically replaces a file whose write-ahead log is empty. This needs a POSIX system, because libsql may still have
 * both files open. Only cluster nodes and folder sync replace files.
 */
export const replaceFile = (tempFile: string, file: string): void => {
  rmSync(`${file}-wal`, { force: true });
  renameSync(tempFile, file);
  syncFolder(dirname(file));
};

/**
 * The file descriptors of open tables. `file` stays open as long as the database does, because closing it would release
 * the lock.
 */
export interface SqliteDescriptors {
  readonly file: number;
  /** The write-ahead log. */
  readonly log: number;
  /** Flushes the write-ahead log to disk, without blocking the thread. */
  readonly sync: () => Promise<void>;
  /** @param isUnlocked whether SQLite has released the lock */
  readonly close: (isUnlocked: boolean) => void;
}

const chunkBytes = 524_288;
const syncData = (file: number): Promise<void> => promisify(fdatasync)(file);

export const openDescriptors = (file: string): SqliteDescriptors | undefined => {
  if (file === ':memory:') return undefined;
  const database = openSync(file, 'r');
  const log = openSync(`${file}-wal`, 'r+');
  let lastSync: Promise<void> | undefined;
  return {
    file: database,
    log,
    sync: () => {
      lastSync = syncData(log);
      return lastSync;
    },
    close: (isUnlocked) => {
      if (isUnlocked) closeSync(database);
      const closeLog = (): void => closeSync(log);
      if (lastSync === undefined) closeLog();
      else void lastSync.then(closeLog, closeLog);
    },
  };
};

/** Streams an open file through a descriptor without closing it. */
export const readChunks = (file: number | undefined): AsyncIterable<Uint8Array> => {
  if (file === undefined) throw new Error('in-memory tables have no file');
  return createReadStream('', { fd: file, autoClose: false, start: 0, highWaterMark: chunkBytes });
};
