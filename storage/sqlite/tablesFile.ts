/** Opens and migrates the SQLite file of a set of tables, and validates temporary copies that may replace it. */
import { writeFile } from 'node:fs/promises';
import type Database from 'libsql';
import { IsochronError } from '../../protocol/errors.ts';
import { StoreError } from '../errors.ts';
import {
  closeDatabase,
  openDescriptors,
  openSqlite,
  queryValues,
  removeTempCopy,
  type SchemaHooks,
  type SqliteDescriptors,
  tempCopyPath,
  throwUnusableFile,
  toStoreError,
} from './database.ts';

const ownerOnlyFileMode = 0o600;

/** The size of SQLite's page cache. */
const cacheKib = 16_384;

export interface OpenedTables {
  readonly db: Database.Database;
  readonly descriptors: SqliteDescriptors | undefined;
  readonly statements: Map<string, Database.Statement>;
}

export const cachedStatement = ({ db, statements }: OpenedTables, sql: string): Database.Statement => {
  const statement = statements.get(sql) ?? db.prepare(sql);
  statements.set(sql, statement);
  return statement;
};

/** Returns a prepared statement that yields each row as an array of columns. */
export const cachedQuery = (opened: OpenedTables, sql: string): Database.Statement =>
  opened.statements.get(sql) ?? cachedStatement(opened, sql).raw();

/** The SQLite application id that identifies Isochron's files: "isoc". */
const applicationId = 0x69736f63;

const createSchemaHooks = (file: string, schema: readonly string[]): SchemaHooks => ({
  check: (db) => {
    if (queryValues(db, 'PRAGMA application_id')[0] !== applicationId)
      throwUnusableFile(file, 'the file is not an Isochron database');
    const version = Number(queryValues(db, 'PRAGMA user_version')[0]);
    if (version > schema.length)
      throwUnusableFile(file, `has version ${version}; this release reads up to ${schema.length}`);
  },
  createOrMigrate: (db, isNew) => {
    db.pragma(`cache_size = -${cacheKib}`);
    // Deleted secret shares must not stay readable in the file.
    db.pragma('secure_delete = ON');
    if (isNew) db.pragma(`application_id = ${applicationId}`);
    const version = Number(queryValues(db, 'PRAGMA user_version')[0]);
    for (const [i, sql] of schema.entries())
      if (i >= version) db.exec(`BEGIN IMMEDIATE; ${sql}; PRAGMA user_version = ${i + 1}; COMMIT;`);
    // This write creates the write-ahead log on disk.
    db.pragma(`user_version = ${schema.length}`);
    // From here on, commits do not sync. `SqliteDescriptors.sync` does that without blocking the thread.
    db.pragma('synchronous = NORMAL');
  },
});

export const openTablesFile = (file: string, schema: readonly string[]): OpenedTables => {
  const db = openSqlite(file, createSchemaHooks(file, schema));
  try {
    return { db, descriptors: openDescriptors(file), statements: new Map() };
  } catch (error) {
    closeDatabase(db);
    throw toStoreError(file, error);
  }
};

/** Manages the temporary copies that are validated before one replaces the file. Only one exists at a time. */
export class TempCopies {
  readonly #file: string;
  readonly #schema: readonly string[];
  #lastOperation: Promise<void> = Promise.resolve();

  constructor(file: string, schema: readonly string[]) {
    this.#file = file;
    this.#schema = schema;
    if (file !== ':memory:') removeTempCopy(file);
  }

  /**
   * Writes a copy next to the file, validates it, and passes its path to `consume`. `parts` holds its files by name
   * suffix.
   */
  use(parts: Readonly<Record<string, AsyncIterable<Uint8Array>>>, consume: (tempFile: string) => void): Promise<void> {
    const operation = this.#lastOperation.then(() => this.#write(parts, consume));
    // The caller receives the error, which must not block the next operation.
    this.#lastOperation = operation.catch(() => undefined);
    return operation;
  }

  async #write(
    parts: Readonly<Record<string, AsyncIterable<Uint8Array>>>,
    consume: (tempFile: string) => void,
  ): Promise<void> {
    const tempFile = tempCopyPath(this.#file);
    try {
      for (const [suffix, chunks] of Object.entries(parts))
        await writeFile(`${tempFile}${suffix}`, chunks, { mode: ownerOnlyFileMode, flush: true });
      const db = openSqlite(tempFile, createSchemaHooks(tempFile, this.#schema));
      const checkResult = queryValues(db, 'PRAGMA quick_check(1)')[0];
      if (!closeDatabase(db)) throw new StoreError('STORE_FULL', this.#file, 'the disk is full; nothing has changed');
      if (checkResult !== 'ok') throwUnusableFile(tempFile, String(checkResult));
      consume(tempFile);
    } catch (error) {
      if (error instanceof StoreError && error.details.file === tempFile)
        throw new StoreError(error.code, this.#file, `the copy cannot be used: ${error.message}`, error);
      // The copy may be streamed from a remote source, whose errors are passed on unchanged.
      throw error instanceof IsochronError ? error : toStoreError(this.#file, error);
    } finally {
      removeTempCopy(this.#file);
    }
  }
}
