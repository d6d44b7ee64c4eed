/**
 * The tables of a key-value store, in two layouts that every release reads and writes with the same statements.
 *
 * A node's values are small, so they are stored in the B-tree of their keys (WITHOUT ROWID). An application's records
 * are larger. In that tree, each would take an overflow page from 1 kB on, and a lookup would read the records on its
 * path. An application's store is therefore an ordinary table with an index of its keys.
 */
import type Database from 'libsql';
import type { StoreError } from '../errors.ts';
import { queryValues, type SchemaHooks, throwUnusableFile, toStoreError } from './database.ts';
import { createDueIndexSql } from './dueIndex.ts';
import { canShrink, enableShrinkingSql, isWorthShrinking } from './freeSpace.ts';

/**
 * The schema version becomes 2 when part of a record is first stored separately (as a page), which locks out releases
 * up to 0.5.
 */
export const schemaVersions = { first: '1', withPages: '2' } as const;

/** The page cache size. With SQLite's default of 2 MB, a large transaction would write some pages twice. */
const applicationCacheKib = 16_384;
const entryColumns = '(key TEXT PRIMARY KEY NOT NULL, value BLOB NOT NULL)';
/**
 * This row of `meta` marks a migration that has copied the table, but has not yet run `VACUUM` to free the old table's
 * space.
 */
const vacuumMarker = 'needs_vacuum';
/** A file of release 0.9 or earlier is rewritten at the start only if its data is small enough to take about a second. */
const rewrittenPagesMax = 16_384;

const inTransaction = <T>(db: Database.Database, work: () => T): T => {
  db.exec('BEGIN IMMEDIATE');
  try {
    const result = work();
    db.exec('COMMIT');
    return result;
  } catch (error) {
    if (db.inTransaction) db.exec('ROLLBACK');
    throw error;
  }
};

const createTables = (db: Database.Database, entryTableSql: string): void => {
  const sql = `
    CREATE TABLE meta (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
    INSERT INTO meta VALUES ('schema', '${schemaVersions.first}');
    ${entryTableSql}`;
  inTransaction(db, () => db.exec(sql));
};

const readMeta = (db: Database.Database, name: string): unknown =>
  queryValues(db, `SELECT value FROM meta WHERE name = '${name}'`)[0];

const checkVersion = (file: string, db: Database.Database): void => {
  const [tableCount] = queryValues(db, "SELECT count(*) FROM sqlite_schema WHERE name IN ('meta', 'entry')");
  if (tableCount !== 2) throwUnusableFile(file, 'the file is a database, but not an Isochron store');
  const version = readMeta(db, 'schema');
  const supportedVersions: readonly unknown[] = Object.values(schemaVersions);
  if (!supportedVersions.includes(version))
    throwUnusableFile(file, `has schema ${String(version)}; this version reads ${supportedVersions.join(' and ')}`);
};

/** Reads the whole file. Unlike `quick_check`, this also compares the table with its indexes. */
const checkIntegrity = (file: string, db: Database.Database): void => {
  const [result] = queryValues(db, 'PRAGMA integrity_check');
  if (result !== 'ok') throwUnusableFile(file, `damaged (${String(result)})`);
};

const usesWithoutRowidTable = (db: Database.Database): boolean =>
  String(queryValues(db, "SELECT sql FROM sqlite_schema WHERE name = 'entry'")[0]).includes('WITHOUT ROWID');

/**
 * Converts the WITHOUT ROWID table of releases up to 0.5 to an ordinary table. The copy and the vacuum are each atomic,
 * so an interrupted migration resumes at the next start.
 */
const migrateLayout = (db: Database.Database): void => {
  const copySql = `
    ALTER TABLE entry RENAME TO old_entry;
    CREATE TABLE entry ${entryColumns};
    INSERT INTO entry SELECT key, value FROM old_entry;
    DROP TABLE old_entry;
    ${createDueIndexSql};
    INSERT INTO meta VALUES ('${vacuumMarker}', '')`;
  if (usesWithoutRowidTable(db)) inTransaction(db, () => db.exec(copySql));
  // Use a temporary file for the vacuum, because libsql would otherwise build the whole copy in memory.
  db.exec(`PRAGMA temp_store = FILE; ${enableShrinkingSql}; VACUUM; DELETE FROM meta WHERE name = '${vacuumMarker}'`);
};

/** Whether a file that cannot shrink by itself has much free space, and little data to copy. */
const isWorthRewriting = (db: Database.Database): boolean => {
  if (canShrink(db)) return false;
  const freePages = Number(queryValues(db, 'PRAGMA freelist_count')[0]);
  const allPages = Number(queryValues(db, 'PRAGMA page_count')[0]);
  return isWorthShrinking(freePages, allPages) && allPages - freePages <= rewrittenPagesMax;
};

/**
 * Migrates the layout, or postpones that until the next start if it fails, so that a store can still be opened on a
 * full disk.
 */
const migrateIfPossible = (file: string, db: Database.Database, onPostponed: (error: StoreError) => void): void => {
  const isRequired = usesWithoutRowidTable(db) || readMeta(db, vacuumMarker) !== undefined;
  if (!isRequired && !isWorthRewriting(db)) return;
  try {
    // A damaged file stays as it is, because its copy could lack rows and still look intact.
    if (!isRequired) checkIntegrity(file, db);
    // Use a rollback journal. With a write-ahead log, the copy could commit although the main file has no space for it,
    // and fill the disk.
    db.pragma('journal_mode = TRUNCATE');
    migrateLayout(db);
  } catch (cause) {
    const error = toStoreError(file, cause);
    if (error.code === 'STORE_UNREADABLE' && isRequired) throw error;
    onPostponed(error);
  }
  db.exec('PRAGMA temp_store = DEFAULT');
  db.pragma('journal_mode = WAL');
};

/** Checks the whole file, and leaves its layout as it is. */
export const integrityCheckingSchema = (file: string): SchemaHooks => ({
  check: (db) => {
    checkVersion(file, db);
    checkIntegrity(file, db);
  },
  createOrMigrate: (db, isNew) => {
    if (isNew) createTables(db, `CREATE TABLE entry ${entryColumns} WITHOUT ROWID`);
  },
});

export const applicationSchema = (file: string, onPostponed: (error: StoreError) => void): SchemaHooks => ({
  check: (db) => {
    checkVersion(file, db);
    // Check before migrating, because the copy of a damaged table could lack rows and still look intact.
    if (usesWithoutRowidTable(db)) checkIntegrity(file, db);
  },
  createOrMigrate: (db, isNew) => {
    db.pragma(`cache_size = -${applicationCacheKib}`);
    // Every replaced state is overwritten, because its actor may be forgotten later.
    db.pragma('secure_delete = ON');
    if (!isNew) return migrateIfPossible(file, db, onPostponed);
    // Locking the file has written its header, after which the setting takes effect only through a vacuum.
    db.exec(`${enableShrinkingSql}; VACUUM`);
    createTables(db, `CREATE TABLE entry ${entryColumns}; ${createDueIndexSql}`);
  },
});
