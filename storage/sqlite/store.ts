/**
 * A node's durable key-value store: one SQLite file (WAL, synchronous=FULL) with one writer, opened by database.ts. A
 * value is on disk when `put` returns, so terms, epochs and nonces can be stored before any message that depends on
 * them is sent.
 */
import type Database from 'libsql';
import { type CorruptionHandler, checkKey, decodeEntry, decodeEntryInPlace, encodeEntry } from '../entries.ts';
import { StoreError } from '../errors.ts';
import type { Store, StoreEntry, StoreValue } from '../store.ts';
import { BulkFile } from './bulkFile.ts';
import { followPauseRequests } from './checkpointPause.ts';
import {
  closeDatabase,
  closedError,
  openSqlite,
  queryValues,
  type SchemaHooks,
  throwUnusableFile,
  toStoreError,
} from './database.ts';
import { checkFileClaim, findFileLoss } from './fileClaim.ts';

/** The schema version. Files with another version are rejected. */
const schemaVersion = 1;

/** The smallest size limit that can hold the empty tables. */
const fileBytesMin = 65_536;

const schema = `
  CREATE TABLE meta (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
  CREATE TABLE entry (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
  INSERT INTO meta VALUES ('schema', '${schemaVersion}');
`;

export interface StoreOptions {
  /** Called for a corrupt entry, which then counts as missing. */
  readonly onDamage?: CorruptionHandler;
  /** The file's size limit, at least 64 KiB. A write beyond it fails with `STORE_FULL`. Default: no limit. */
  readonly bytesMax?: number;
}

interface Statements {
  readonly get: Database.Statement;
  readonly put: Database.Statement;
  readonly putMany: Database.Statement;
  readonly remove: Database.Statement;
  readonly keys: Database.Statement;
  readonly next: Database.Statement;
}

/**
 * Fetches many entries as one row, because libsql's overhead for one row exceeds SQLite's cost for a hundred entries.
 */
const nextPageSql = `
  SELECT group_concat(key, ' '), group_concat(length(value), ' '), CAST(group_concat(value, '') AS BLOB)
  FROM (SELECT key, CAST(value AS BLOB) AS value FROM entry WHERE key >= ? AND key < ? ORDER BY key LIMIT ?)`;

/** Writing this many rows with one statement takes a third less CPU time than writing each with its own. */
const rowsPerPut = 8;

const putSql = (rows: number): string =>
  `INSERT INTO entry VALUES ${Array(rows).fill('(?, ?)')} ON CONFLICT (key) DO UPDATE SET value = excluded.value`;

type Execution = readonly [statement: Database.Statement, parameters: readonly unknown[]];

const prepareStatements = (db: Database.Database): Statements => ({
  get: db.prepare('SELECT value FROM entry WHERE key = ?').raw(),
  put: db.prepare(putSql(1)),
  putMany: db.prepare(putSql(rowsPerPut)),
  remove: db.prepare('DELETE FROM entry WHERE key = ?'),
  keys: db.prepare('SELECT key FROM entry WHERE key >= ? AND key < ? ORDER BY key').raw(),
  next: db.prepare(nextPageSql).raw(),
});

/** Returns an upper bound for all keys with this prefix, since keys contain nothing above 0x7e. */
const endOf = (prefix: string): string => `${prefix}\x7f`;

class SqliteStore implements Store {
  readonly #file: string;
  readonly #db: Database.Database;
  readonly #statements: Statements;
  readonly #onCorruption: CorruptionHandler;
  readonly bulk: BulkFile;
  readonly #followPauseRequests: () => void;
  #writeFailure: StoreError | undefined;
  #isOpen = true;

  constructor(file: string, db: Database.Database, onDamage: CorruptionHandler) {
    this.#file = file;
    this.#db = db;
    this.#statements = prepareStatements(db);
    this.#onCorruption = onDamage;
    this.#followPauseRequests = followPauseRequests(file, db);
    this.bulk = new BulkFile(`${file}-bulk`);
  }

  get failure(): StoreError | undefined {
    return this.loss ?? this.#writeFailure;
  }

  get loss(): StoreError | undefined {
    return findFileLoss(this.#db);
  }

  get path(): string {
    return this.#file;
  }

  get(key: string): StoreValue | undefined {
    checkKey(this.#file, key);
    const row = this.#withDatabase(() => this.#statements.get.get([key]));
    return Array.isArray(row) ? this.#decode(key, row[0]) : undefined;
  }

  #decode(key: string, entry: unknown): StoreValue | undefined {
    if (entry instanceof Uint8Array) return decodeEntry(key, entry, this.#onCorruption);
    this.#onCorruption(key, 'not bytes');
    return undefined;
  }

  put(key: string, value: StoreValue): void {
    const entry = encodeEntry(this.#file, key, value);
    this.#write([[this.#statements.put, [key, entry]]]);
  }

  putAll(entries: Readonly<Record<string, StoreValue>>): void {
    const { put, putMany } = this.#statements;
    const executions: Execution[] = [];
    let rows: unknown[] = [];
    for (const key of Object.keys(entries)) {
      if (rows.push(key, encodeEntry(this.#file, key, entries[key] as StoreValue)) < 2 * rowsPerPut) continue;
      executions.push([putMany, rows]);
      rows = [];
    }
    while (rows.length > 0) executions.push([put, rows.splice(0, 2)]);
    this.#write(executions);
  }

  delete(key: string): void {
    this.deleteAll([key]);
  }

  deleteAll(keys: readonly string[]): void {
    for (const key of keys) checkKey(this.#file, key);
    this.#write(keys.map((key) => [this.#statements.remove, [key]]));
  }

  keys(prefix: string): readonly string[] {
    const rows = this.#withDatabase(() => this.#statements.keys.all([prefix, endOf(prefix)]));
    return rows.map((row) => String(Array.isArray(row) ? row[0] : row));
  }

  next(prefix: string, after: string, count: number): readonly StoreEntry[] {
    // Keys contain no spaces, so appending one gives a bound just after this key and before any longer key.
    const from = after === '' ? prefix : `${after} `;
    const [row] = this.#withDatabase(() =>
      this.#statements.next.all([from, endOf(prefix), count]),
    ) as readonly unknown[][];
    const [keys, lengths, values] = row ?? [];
    if (typeof keys !== 'string' || !(values instanceof Uint8Array)) return [];
    const bytes = new Uint8Array(values.buffer, values.byteOffset, values.length);
    const sizes = String(lengths).split(' ');
    let end = 0;
    return keys.split(' ').map((key, i) => {
      const start = end;
      end += Number(sizes[i]);
      return [key, decodeEntryInPlace(key, bytes.subarray(start, end), this.#onCorruption)];
    });
  }

  /**
   * Closing never fails, because every write is already durable. On a full disk, the file stays locked until the
   * process exits.
   */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.bulk.close();
    closeDatabase(this.#db);
  }

  #inTransaction<T>(work: () => T): T {
    this.#db.exec('BEGIN IMMEDIATE');
    try {
      const result = work();
      this.#db.exec('COMMIT');
      return result;
    } catch (error) {
      if (this.#db.inTransaction) this.#db.exec('ROLLBACK');
      throw error;
    }
  }

  /** Runs the statements in one transaction, and records whether that failed. */
  #write(executions: readonly Execution[]): void {
    const run = (): number => executions.reduce((sum, [statement, row]) => sum + statement.run(row).changes, 0);
    try {
      checkFileClaim(this.#db);
      this.#withDatabase(this.#followPauseRequests);
      // A single statement is atomic by itself.
      const changes = this.#withDatabase(executions.length > 1 ? () => this.#inTransaction(run) : run);
      checkFileClaim(this.#db);
      // Only a real write proves that the disk has recovered.
      if (changes > 0) this.#writeFailure = undefined;
    } catch (error) {
      if (error instanceof StoreError && error.code !== 'STORE_CLOSED') this.#writeFailure = error;
      throw error;
    }
  }

  #withDatabase<T>(work: () => T): T {
    if (!this.#isOpen) throw closedError(this.#file);
    try {
      return work();
    } catch (error) {
      throw toStoreError(this.#file, error);
    }
  }
}

const checkSchema = (file: string, db: Database.Database): void => {
  const tables = queryValues(db, "SELECT count(*) FROM sqlite_schema WHERE name IN ('meta', 'entry')")[0];
  if (tables !== 2) throwUnusableFile(file, 'the file is a database, but not an Isochron store');
  const damage = queryValues(db, 'PRAGMA quick_check')[0];
  if (damage !== 'ok') throwUnusableFile(file, `damaged (${String(damage)})`);
  const version = queryValues(db, "SELECT value FROM meta WHERE name = 'schema'")[0];
  if (version !== String(schemaVersion))
    throwUnusableFile(file, `has schema ${String(version)}; this version reads ${schemaVersion}`);
};

const createSchemaHooks = (file: string, bytesMax: number | undefined): SchemaHooks => ({
  check: (db) => checkSchema(file, db),
  complete: (db, isNew) => {
    if (bytesMax !== undefined)
      db.pragma(`max_page_count = ${Math.floor(bytesMax / Number(queryValues(db, 'PRAGMA page_size')[0]))}`);
    if (isNew) db.exec(`BEGIN IMMEDIATE; ${schema} COMMIT;`);
  },
});

/**
 * Opens the store in `file`, creating it with mode 0600 if necessary. Its folder must exist.
 * @throws StoreError with the file in `details.file`: `STORE_LOCKED` if another process has it open; `STORE_UNREADABLE`
 * if it is empty, corrupt or not a store, in which case it is left unchanged; `STORE_FULL`; `STORE_FAILED`
 */
export const openStore = (file: string, options: StoreOptions = {}): Store => {
  const { onDamage = () => {}, bytesMax } = options;
  if (bytesMax !== undefined && !(bytesMax >= fileBytesMin)) {
    throw new RangeError(`bytesMax must be at least ${fileBytesMin}; got ${bytesMax}`);
  }
  return new SqliteStore(file, openSqlite(file, createSchemaHooks(file, bytesMax)), onDamage);
};
