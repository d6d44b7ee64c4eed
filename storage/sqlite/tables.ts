/**
 * SQL tables in a SQLite file, with group commit, asynchronous syncs, online snapshots and recovery from a failed sync.
 */
import type { Clock } from '../../timing/clock.ts';
import { StoreError } from '../errors.ts';
import type { OpenTables, Row, SqlValue, StorageLog, Tables } from '../store.ts';
import { checkpointPages } from './checkpointPause.ts';
import { closeDatabase, closedError, getRow, readChunks, replaceFile, toStoreError, truncateWal } from './database.ts';
import { checkFileClaim, findFileOwnershipError } from './fileClaim.ts';
import { cachedQuery, cachedStatement, type OpenedTables, openTablesFile, TempCopies } from './tablesFile.ts';

export interface TablesOptions {
  readonly clock: Pick<Clock, 'after'>;
  /** Receives write failures and recoveries. */
  readonly log?: StorageLog;
  /** The migrations, one SQL script per version. An older file is migrated, and a newer one is rejected. */
  readonly schema: readonly string[];
}

interface QueuedWork {
  readonly run: () => unknown;
  readonly resolve: (value: never) => void;
  readonly reject: (error: unknown) => void;
}

/** How long a change waits for others to share its transaction (group commit). This is less than a disk sync takes. */
const groupCommitMs = 1;
/**
 * Maximum number of changes per transaction, so that each takes only a few milliseconds and the event loop stays
 * responsive.
 */
const batchSizeMax = 32;
/**
 * The write-ahead log is truncated this long after a change, so that deleted data does not remain in it. Truncating
 * costs as much as a few commits.
 */
const walTruncateDelayMs = 1_000;

/** A change that is in the write-ahead log. Its caller is notified once the log is synced. */
interface UnsyncedChange {
  readonly settle: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * `healthy`: every acknowledged change is on disk. `syncFailed`: it is unknown which changes are on disk. `recovering`:
 * the file is being rebuilt, which must finish before the next change.
 */
type TablesPhase = 'healthy' | 'syncFailed' | 'recovering' | 'closed';

/** Notifies the callers of synced changes. All fail with `loss` if the file was deleted or replaced meanwhile. */
const settleAll = (changes: readonly UnsyncedChange[], loss: StoreError | undefined): void => {
  for (const { settle, reject } of changes) {
    if (loss === undefined) settle();
    else reject(loss);
  }
};

class SqliteTables implements Tables {
  readonly #file: string;
  readonly #options: TablesOptions;
  #connection: OpenedTables | undefined;
  #queuedWork: QueuedWork[] = [];
  #unsyncedChanges: UnsyncedChange[] = [];
  #isSyncing = false;
  /** Whether the write-ahead log has changes that may not be on disk yet. */
  #isDirty = false;
  #phase: TablesPhase = 'healthy';
  /** The snapshot that `copy` last returned. It is cleared once that snapshot has been streamed. */
  #latestSnapshot: { isBeingRead: boolean } | undefined;
  #isTruncationScheduled = false;
  readonly #tempCopies: TempCopies;

  constructor(file: string, options: TablesOptions) {
    this.#file = file;
    this.#options = options;
    this.#connection = openTablesFile(file, options.schema);
    this.#tempCopies = new TempCopies(file, options.schema);
  }

  rows(sql: string, ...parameters: readonly SqlValue[]): readonly Row[] {
    return this.#withDatabase((connection) => cachedQuery(connection, sql).all(parameters) as readonly Row[]);
  }

  row(sql: string, ...parameters: readonly SqlValue[]): Row | undefined {
    return this.#withDatabase((connection) => getRow(cachedQuery(connection, sql), parameters) as Row | undefined);
  }

  /** Runs a modifying statement, and returns the number of changed rows. */
  change(sql: string, ...parameters: readonly SqlValue[]): number {
    this.#isDirty = true;
    if (this.#connection?.db.inTransaction === false) checkFileClaim(this.#connection.db);
    return this.#withDatabase((connection) => cachedStatement(connection, sql).run(parameters).changes);
  }

  /** Runs `run` in a transaction that other writes share, and resolves with its result once that is on disk. */
  async write<T>(run: () => T): Promise<T> {
    return await new Promise((resolve, reject) => {
      this.#queuedWork.push({ run, resolve, reject });
      if (this.#queuedWork.length === 1) this.#options.clock.after(groupCommitMs, () => this.#commit());
    });
  }

  /** Streams a consistent snapshot of the file, while writes continue. Only one snapshot can be read at a time. */
  copy(): AsyncIterable<Uint8Array> {
    if (this.#latestSnapshot?.isBeingRead || this.#phase === 'syncFailed' || this.#phase === 'recovering')
      throw new StoreError('STORE_LOCKED', this.#file, 'another copy is being written; try again in a moment');
    // With checkpoints disabled, changes go only to the write-ahead log, so the main file can be copied.
    const connection = this.#withDatabase((openedTables) => {
      openedTables.db.pragma('wal_autocheckpoint = 0');
      truncateWal(this.#file, openedTables.db);
      return openedTables;
    });
    const snapshot = { isBeingRead: false };
    this.#latestSnapshot = snapshot;
    return this.#streamSnapshot(connection, snapshot);
  }

  async *#streamSnapshot(connection: OpenedTables, snapshot: { isBeingRead: boolean }): AsyncIterable<Uint8Array> {
    if (this.#latestSnapshot !== snapshot)
      throw new StoreError('STORE_LOCKED', this.#file, 'this copy was superseded by a newer one');
    snapshot.isBeingRead = true;
    try {
      yield* readChunks(connection.descriptors?.file);
      if (this.#connection !== connection) throw closedError(this.#file);
    } finally {
      this.#latestSnapshot = undefined;
      if (this.#connection === connection) connection.db.pragma(`wal_autocheckpoint = ${checkpointPages}`);
    }
  }

  /** Validates a snapshot, and replaces the file with it. The key `''` is the name suffix of SQLite's main file. */
  restore(copy: () => AsyncIterable<Uint8Array>): Promise<void> {
    return this.#tempCopies.use({ '': copy() }, (tempFile) => this.#replaceWith(tempFile));
  }

  /** Rejects unless a snapshot could be restored. */
  checkCopy(copy: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#tempCopies.use({ '': copy }, () => undefined);
  }

  #replaceWith(tempFile: string): void {
    // Do this first, so that the old file stays open and in use if the disk is full.
    this.#withDatabase(({ db }) => truncateWal(this.#file, db));
    this.#closeFile();
    replaceFile(tempFile, this.#file);
    // Reopen the file now, so that the caller learns of a failure.
    this.#withDatabase(() => undefined);
  }

  /** Runs SQLite's integrity check, and returns the first problem, if any. */
  async findDamage(): Promise<string | undefined> {
    // The integrity check blocks this thread, so warm the page cache asynchronously first.
    const { descriptors } = this.#withDatabase((connection) => connection);
    if (descriptors !== undefined) for await (const _ of readChunks(descriptors.file));
    const [integrityResult] = this.rows('PRAGMA integrity_check(1)');
    return integrityResult?.[0] === 'ok' ? undefined : String(integrityResult?.[0]);
  }

  close(): void {
    if (this.#phase === 'closed') return;
    while (this.#queuedWork.length > 0 && this.#phase === 'healthy') this.#commit();
    for (const { reject } of this.#queuedWork.splice(0)) reject(closedError(this.#file));
    this.#phase = 'closed';
    this.#closeFile();
  }

  #closeFile(): void {
    if (this.#connection === undefined) return;
    const { db, descriptors } = this.#connection;
    this.#connection = undefined;
    const loss = findFileOwnershipError(db);
    // Closing flushes the whole write-ahead log to disk, so every change is durable.
    const isUnlocked = closeDatabase(db);
    descriptors?.close(isUnlocked);
    settleAll(this.#unsyncedChanges, loss);
    this.#unsyncedChanges = [];
  }

  /** Runs the next batch of queued writes in one transaction, and starts its sync. */
  #commit(): void {
    if (this.#phase === 'syncFailed' || this.#phase === 'recovering') return void this.#recover();
    const batch = this.#queuedWork.splice(0, batchSizeMax);
    if (this.#queuedWork.length > 0) this.#options.clock.after(0, () => this.#commit());
    if (batch.length === 0) return;
    try {
      this.#withDatabase(({ db }) => checkFileClaim(db));
      this.#exec('BEGIN IMMEDIATE');
      const changes = batch.map((work) => ({ settle: this.#runInSavepoint(work), reject: work.reject }));
      this.#exec('COMMIT');
      this.#unsyncedChanges.push(...changes);
      void this.#sync();
    } catch (error) {
      if (this.#connection?.db.inTransaction) this.#connection.db.exec('ROLLBACK');
      for (const { reject } of batch) reject(error);
    }
  }

  /** Syncs without blocking this thread. Changes that arrive in the meantime share the next sync. */
  async #sync(): Promise<void> {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    while (this.#unsyncedChanges.length > 0) {
      const changes = this.#unsyncedChanges;
      this.#unsyncedChanges = [];
      const isChanged = this.#isDirty;
      this.#isDirty = false;
      try {
        if (isChanged) await this.#connection?.descriptors?.sync();
        settleAll(changes, this.#connection && findFileOwnershipError(this.#connection.db));
        if (isChanged) this.#scheduleWalTruncation();
      } catch (error) {
        this.#onSyncFailed(toStoreError(this.#file, error), changes);
      }
    }
    this.#isSyncing = false;
  }

  /** Schedules a truncation, because deleted secret shares must not stay readable in the write-ahead log. */
  #scheduleWalTruncation(): void {
    if (this.#isTruncationScheduled || this.#connection?.descriptors === undefined) return;
    this.#isTruncationScheduled = true;
    this.#options.clock.after(walTruncateDelayMs, () => {
      this.#isTruncationScheduled = false;
      if (this.#connection === undefined || this.#phase !== 'healthy') return;
      if (this.#latestSnapshot !== undefined) return this.#scheduleWalTruncation();
      try {
        truncateWal(this.#file, this.#connection.db);
      } catch {
        // If the disk is full, the next change fails too and reports it.
      }
    });
  }

  /**
   * Rejects all unsynced changes and starts recovery. After a failed sync, it is unknown which pages of the write-ahead
   * log are on disk, and later changes depend on those pages.
   */
  #onSyncFailed(error: StoreError, changes: readonly UnsyncedChange[]): void {
    if (this.#phase === 'healthy') this.#phase = 'syncFailed';
    for (const { reject } of [...changes, ...this.#unsyncedChanges.splice(0)]) reject(error);
    this.#options.log?.error('store_failed', { code: error.code, error: error.message });
    void this.#recover();
  }

  /**
   * Copies the file and its write-ahead log, lets SQLite recover the intact transactions, and continues with that copy.
   */
  async #recover(): Promise<void> {
    if (this.#phase !== 'syncFailed') return;
    this.#phase = 'recovering';
    let nextPhase: TablesPhase = 'syncFailed';
    try {
      const { descriptors } = this.#withDatabase((connection) => connection);
      const parts = { '': readChunks(descriptors?.file), '-wal': readChunks(descriptors?.log) };
      await this.#tempCopies.use(parts, (tempFile) => this.#replaceWith(tempFile));
      nextPhase = 'healthy';
      this.#options.log?.info('store_recovered', { file: this.#file });
    } catch (error) {
      for (const { reject } of this.#queuedWork.splice(0)) reject(error);
    }
    // The tables may have been closed in the meantime.
    if (this.#phase === 'recovering') this.#phase = nextPhase;
    if (this.#queuedWork.length > 0) this.#commit();
  }

  /**
   * Runs one change, and rolls back only that change if it fails. Returns a function that notifies the caller after the
   * commit.
   */
  #runInSavepoint({ run, resolve, reject }: QueuedWork): () => void {
    this.#exec('SAVEPOINT work');
    try {
      const value = run();
      this.#exec('RELEASE work');
      return () => resolve(value as never);
    } catch (error) {
      // A full disk has already rolled back the whole transaction.
      if (!this.#connection?.db.inTransaction) throw error;
      this.#exec('ROLLBACK TO work');
      this.#exec('RELEASE work');
      return () => reject(error);
    }
  }

  #exec(sql: string): void {
    this.#withDatabase((connection) => cachedStatement(connection, sql).run([]));
  }

  /** Runs `work` on the connection, which it reopens if necessary, and converts any error to a `StoreError`. */
  #withDatabase<T>(work: (connection: OpenedTables) => T): T {
    if (this.#phase === 'closed') throw closedError(this.#file);
    try {
      // After a restore, the disk may have been too full to reopen the file.
      this.#connection ??= openTablesFile(this.#file, this.#options.schema);
      return work(this.#connection);
    } catch (error) {
      throw toStoreError(this.#file, error);
    }
  }
}

/**
 * Opens the tables in `file`, or in memory (`:memory:`).
 * @throws StoreError as `openStore`
 */
export const openTables = (file: string, options: TablesOptions): Tables => new SqliteTables(file, options);

/** Caches a node's open tables. A restarted actor gets the existing connection, because only one may hold a file. */
export class NodeTables {
  readonly #pathFor: (name: string) => string;
  readonly #options: Omit<TablesOptions, 'schema'>;
  readonly #openTables = new Map<string, Tables>();

  constructor(pathFor: (name: string) => string, clock: Pick<Clock, 'after'>, log?: TablesOptions['log']) {
    this.#pathFor = pathFor;
    this.#options = log === undefined ? { clock } : { clock, log };
  }

  readonly open: OpenTables = (name, schema) => {
    const tables = this.#openTables.get(name) ?? openTables(this.#pathFor(name), { ...this.#options, schema });
    this.#openTables.set(name, tables);
    return tables;
  };

  close(): void {
    for (const tables of this.#openTables.values()) tables.close();
    this.#openTables.clear();
  }
}
