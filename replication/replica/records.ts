/**
 * The replica's SQLite database. This file has the schema, the metadata and the `file` table, which holds the known
 * versions and the last seen disk state of each path. outgoingQueue.ts, rejections.ts, history/history.ts and
 * history/timeline.ts each own one other table.
 *
 * Storage format (since version 0.2):
 * - `.isochron/region.json` holds the replica name, sync group and key. `shareKey` and `nats` are optional.
 * - `.isochron/replication.sqlite` has the tables of `user_version` 1, plus a `version` table.
 * - Version 0.4 added `isIgnored` to the `disk` column, and these `meta` keys: `knownDisks` (disk IDs by mount point),
 *   `serverLostAt`, `clockRightAt` (when the server last confirmed the clock, in Unix ms) and `lockCopies` (hashes of
 *   mirrored lock files, by path). Version 0.5 added `unstored` and `unstoredBackfilled` (transfer/pendingUploads.ts).
 *   Version 0.8 added the `timeline` table, `scannedAt`, `caughtUpAt`, `lockout` and `removalRevision`.
 *   Releases after 0.10 add `readers` to the `disk` column, and the keys `unsentReaders`, `outdatedPeers`,
 *   `heldFiles` and `access`.
 *   Each version ignores the keys that it does not know.
 * - Changes are CBOR, as defined in change.ts. Optional markers that start with `#` in the list of spared versions
 *   carry the permissions, the content clock and the lifetime.
 * - `.isochron/versions/` holds old files under their path and time (`letters/plan~20261222-045501.txt`). Version 0.2
 *   used `.isochron/kept/`, with content hashes as names and the size, time and path in a `.from` sidecar. Those files
 *   are migrated and remain readable.
 */

import { decodeCbor, encodeCbor, encodeCborArray } from '../../bus/codec.ts';
import type { Row, SqlValue, Tables } from '../../storage/store.ts';
import { type ChangeEvent, type FileKind, fromWire, toWire, type WireChange } from '../messages/change.ts';
import type { VectorClock } from '../messages/clocks.ts';
import { inlineBytesMax } from '../messages/content.ts';
import type { Readers } from '../messages/readers.ts';
import type { Versions } from '../messages/versions.ts';
import { BatchingTables, buildInsertStatements } from './batchInsert.ts';
import { OutgoingQueue } from './outgoingQueue.ts';
import { noLimit, paginate, pathRangeOf } from './pagination.ts';
import { RejectionLog } from './rejections.ts';

export const replicaDatabaseName = 'replication';

/** Schema migrations, one per version. A released migration must never change. */
export const replicaMigrations: readonly string[] = [
  `
  CREATE TABLE file (
    path TEXT NOT NULL UNIQUE, versions BLOB NOT NULL, live INTEGER NOT NULL, conflict INTEGER NOT NULL, due INTEGER NOT NULL,
    disk BLOB, disk_hash TEXT, stamp TEXT
  );
  CREATE INDEX file_live ON file (live) WHERE live = 1;
  CREATE INDEX file_due ON file (due, path) WHERE due > 0;
  CREATE INDEX file_conflict ON file (conflict, path) WHERE conflict > 0;
  CREATE INDEX file_by_hash ON file (disk_hash) WHERE disk_hash IS NOT NULL;
  CREATE TABLE queue (
    number INTEGER PRIMARY KEY AUTOINCREMENT, path TEXT NOT NULL, priority INTEGER NOT NULL, change BLOB NOT NULL,
    at INTEGER NOT NULL, attempts INTEGER NOT NULL, next_at INTEGER NOT NULL
  );
  CREATE INDEX queue_order ON queue (priority, number);
  CREATE INDEX queue_by_path ON queue (path);
  CREATE TABLE refused (
    number INTEGER PRIMARY KEY AUTOINCREMENT, at INTEGER NOT NULL, region TEXT NOT NULL, path TEXT NOT NULL,
    code TEXT NOT NULL, reason TEXT NOT NULL, UNIQUE (path, code)
  );
  CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
  `,
];

/** The last seen disk state of a path. */
export interface DiskRecord {
  readonly kind: FileKind;
  readonly size: number;
  readonly hash: string;
  readonly modifiedMs: number;
  readonly isExecutable: boolean;
  /** Read both fields with `recordedReaders`. Release 0.10 knows only the first. */
  readonly isPrivate?: boolean;
  readonly readers?: Readers;
  /** A fingerprint of the file's stat data, which changes whenever the file is modified. */
  readonly stamp: string;
  /** The vector clock of the version on disk. */
  readonly clock: VectorClock;
  /** Whether the file was ignored at the last scan. Deleting an ignored file is not propagated. */
  readonly isIgnored?: boolean;
}

export const recordedReaders = (record: Pick<DiskRecord, 'isPrivate' | 'readers'> | undefined): Readers =>
  record?.readers ?? (record?.isPrivate === true ? 'owner' : 'everybody');

/** These states are stored as their index in the list. */
const conflictStates = ['none', 'undecided', 'decided'] as const;
/** `due` means that the write is pending, and `held back` that the path is excluded from syncing. */
const writeStates = ['done', 'due', 'held back'] as const;

export interface FileRecord {
  readonly path: string;
  /** The versions that no other version replaces, winner first. */
  readonly versions: Versions;
  /** A resolved (`decided`) conflict stays visible until the file is changed again. The losing versions are kept. */
  readonly conflict: (typeof conflictStates)[number];
  /**
   * Whether the winning version has been written to disk. It is `held back` if the path is excluded, for example by an
   * ignore rule.
   */
  readonly writeState: (typeof writeStates)[number];
  /** What was last seen on disk at this path, or undefined if nothing was. */
  readonly disk: DiskRecord | undefined;
}

/**
 * The columns of a `FileRecord`, in which `due` is the write state. The others exist for queries: `live` is 0 if the
 * winning version is a deletion, and `disk_hash` and `stamp` repeat fields of `disk`.
 */
const columns = 'path, versions, conflict, due, disk';
const fileInsert = buildInsertStatements(
  'file',
  ['path', 'versions', 'live', 'conflict', 'due', 'disk', 'disk_hash', 'stamp'],
  'path',
);

const toFileRecord = ([path, versions, conflict, due, disk]: Row): FileRecord => ({
  path: path as string,
  versions: (decodeCbor(versions as Uint8Array) as WireChange[]).map(fromWire) as unknown as Versions,
  conflict: conflictStates[conflict as number] ?? 'none',
  writeState: writeStates[due as number] ?? 'done',
  disk: disk === null ? undefined : (decodeCbor(disk as Uint8Array) as DiskRecord),
});

/** SQL conditions on files, written to match the partial indexes. */
const pendingWriteSql = `due > 0 AND due = ${writeStates.indexOf('due')}`;
const heldBackSql = `due > 0 AND due = ${writeStates.indexOf('held back')}`;
const inConflictSql = 'conflict > 0';
const undecidedSql = `conflict > 0 AND conflict = ${conflictStates.indexOf('undecided')}`;

/**
 * Data access for the replica's database. Every mutation must run inside `tables.write`.
 *
 * Some queries repeat the condition of a partial index (`due > 0`) or disable an index (`+path`), because SQLite would
 * otherwise scan the whole table.
 */
export class ReplicaRecords {
  readonly queue: OutgoingQueue;
  readonly rejections: RejectionLog;
  readonly #tables: BatchingTables;
  /** A cache of prefetched file records, by path. An entry is valid until its record is updated. */
  readonly #prefetchedRecords = new Map<string, FileRecord | undefined>();
  /** The last encoded change, cached because it is stored first in its file row and then in the queue. */
  #lastEncoded: { readonly change: ChangeEvent; readonly wire: Uint8Array } | undefined;
  /** The live directories, which no column tells from files. */
  readonly #directories = new Set<string>();
  /** The paths whose entry in `#directories` may be outdated. They are read back, because a write can be rolled back. */
  #changedPaths: Set<string> | undefined;

  constructor(tables: Tables) {
    this.#tables = new BatchingTables(tables);
    this.queue = new OutgoingQueue(this.#tables, (change) => this.#encode(change));
    this.rejections = new RejectionLog(this.#tables);
  }

  // ── Files ─────────────────────────────────────────────────────────────────

  file(path: string): FileRecord | undefined {
    return this.#prefetchedRecords.has(path)
      ? this.#prefetchedRecords.get(path)
      : this.#queryFiles('path = ?', path)[0];
  }

  /** Prefetches these records and runs `work`. Reading them together is three times faster. */
  withPrefetchedFiles<T>(paths: readonly string[], work: () => T): T {
    for (const path of paths) this.#prefetchedRecords.set(path, undefined);
    const records = this.#queryFiles('path IN (SELECT value FROM json_each(?))', JSON.stringify(paths));
    for (const record of records) this.#prefetchedRecords.set(record.path, record);
    try {
      return this.#tables.batch(work);
    } finally {
      this.#prefetchedRecords.clear();
    }
  }

  /** Returns all files below a directory in path order. The directory '' is the root. */
  filesBelow(folder: string, afterPath = '', limit = noLimit): readonly FileRecord[] {
    const [lowerBound, upperBound] = pathRangeOf(folder);
    return this.#queryFiles(
      'path > ? AND path < ? ORDER BY path LIMIT ?',
      afterPath > lowerBound ? afterPath : lowerBound,
      upperBound,
      limit,
    );
  }

  /** Returns live files, most recently added first. A file keeps its row ID for as long as it is known. */
  newestFiles(limit: number): readonly FileRecord[] {
    return this.#queryFiles('live = 1 ORDER BY rowid DESC LIMIT ?', limit);
  }

  /** Returns the pending writes, deletions or both, excluding files with an unresolved conflict. */
  pendingWrites(afterPath: string, limit: number, filter?: 'files' | 'deletions'): readonly FileRecord[] {
    const conditions = { files: ' AND +live = 1', deletions: ' AND +live = 0' };
    const extraCondition = filter === undefined ? '' : conditions[filter];
    return this.#queryFiles(
      `${pendingWriteSql}${extraCondition} AND path > ? AND NOT (${undecidedSql}) ORDER BY path LIMIT ?`,
      afterPath,
      limit,
    );
  }

  /** Marks pending writes as held back, so that these paths are left unchanged on disk. */
  holdBack(paths: readonly string[]): void {
    const sql = `UPDATE file SET due = ${writeStates.indexOf('held back')} WHERE path IN (SELECT value FROM json_each(?))`;
    this.#tables.change(sql, JSON.stringify(paths));
  }

  /** Requeues the writes that were skipped for excluded paths, after the ignore rules or mounts have changed. */
  releaseHeldBack(): void {
    this.#tables.change(`UPDATE file SET due = ${writeStates.indexOf('due')} WHERE ${heldBackSql}`);
  }

  undecidedConflicts(limit: number): readonly FileRecord[] {
    return this.#queryFiles(`${undecidedSql} ORDER BY path LIMIT ?`, limit);
  }

  conflicts(limit: number): readonly FileRecord[] {
    return this.#queryFiles(`${inConflictSql} ORDER BY +path LIMIT ?`, limit);
  }

  conflictsEndingWith(suffix: string): readonly FileRecord[] {
    return this.#queryFiles(`${inConflictSql} AND substr(path, ?) = ?`, -suffix.length, suffix);
  }

  /** Returns a local file with this content. Inlined files are not indexed. */
  findByContent(hash: string, size: number): FileRecord | undefined {
    return this.#queryFiles('disk_hash = ? LIMIT 4', hash).find(
      ({ disk }) => disk?.kind === 'file' && disk.size === size,
    );
  }

  /**
   * Whether a local file of this size exists, excluding small files whose content is inlined. The query searches the
   * stat fingerprint (`stamp`), which contains the size.
   */
  hasFileOfSize(size: number): boolean {
    const sql = 'SELECT 1 FROM file WHERE disk_hash IS NOT NULL AND stamp GLOB ? LIMIT 1';
    return this.#tables.rows(sql, `*:${size}:*`).length > 0;
  }

  /** Returns the stat fingerprint that a path had at the last scan, or undefined if it was not on disk. */
  lastSeenStamp(path: string): string | undefined {
    const [row] = this.#tables.rows('SELECT stamp FROM file WHERE path = ?', path);
    return (row?.[0] ?? undefined) as string | undefined;
  }

  /** Returns the paths last seen on disk below a directory, in order. */
  diskPathsBelow(folder: string, afterPath: string, limit: number): readonly { readonly path: string }[] {
    const [lowerBound, upperBound] = pathRangeOf(folder);
    const sql = 'SELECT path FROM file WHERE path > ? AND path < ? AND stamp IS NOT NULL ORDER BY path LIMIT ?';
    return this.#tables
      .rows(sql, afterPath > lowerBound ? afterPath : lowerBound, upperBound, limit)
      .map(([path]) => ({ path: path as string }));
  }

  /** Like `diskPathsBelow`, but with each path's disk record. */
  diskRecordsBelow(
    folder: string,
    afterPath: string,
    limit: number,
  ): readonly (DiskRecord & { readonly path: string })[] {
    const [lowerBound, upperBound] = pathRangeOf(folder);
    const sql = 'SELECT path, disk FROM file WHERE path > ? AND path < ? AND stamp IS NOT NULL ORDER BY path LIMIT ?';
    return this.#tables
      .rows(sql, afterPath > lowerBound ? afterPath : lowerBound, upperBound, limit)
      .map(([path, disk]) => ({
        ...(decodeCbor(disk as Uint8Array) as DiskRecord),
        path: path as string,
      }));
  }

  /** Whether a directory contains anything that is not deleted. */
  hasLiveFilesBelow(folder: string): boolean {
    const sql = 'SELECT 1 FROM file WHERE path > ? AND path < ? AND +live = 1 LIMIT 1';
    return this.#tables.rows(sql, ...pathRangeOf(folder)).length > 0;
  }

  /** Given the path of one conflict copy, counts all conflict copies of the same original file. */
  countConflictCopies(path: string): number {
    const prefix = `${path.slice(0, path.lastIndexOf('.conflict-'))}.conflict-`;
    const sql = 'SELECT count(*) FROM file WHERE path > ? AND path < ? AND +live = 1';
    return Number(this.#tables.rows(sql, prefix, `${prefix}\u{10ffff}`)[0]?.[0] ?? 0);
  }

  /** Counts files by status. `due` is the number of pending writes, and `refused` the number of sync errors. */
  counts(): { files: number; due: number; conflicts: number; ignored: number; refused: number } {
    this.#refreshDirectories();
    const countSql = (condition: string): string => `(SELECT count(*) FROM file WHERE ${condition})`;
    const ignoredSql = `${heldBackSql} AND +live = 1 AND path NOT IN (SELECT value FROM json_each(?))`;
    const files = ['live = 1', pendingWriteSql, inConflictSql, ignoredSql].map(countSql).join(', ');
    const sql = `SELECT ${files}, (SELECT count(*) FROM refused)`;
    const [row = []] = this.#tables.rows(sql, JSON.stringify([...this.#directories]));
    const [live = 0, due = 0, conflicts = 0, ignored = 0, refused = 0] = row.map(Number);
    return { files: live - this.#directories.size, due, conflicts, ignored, refused };
  }

  #refreshDirectories(): void {
    // The stamp of a directory ends with `folder`, so the files that are on disk need not be decoded.
    const condition =
      "+live = 1 AND (due > 0 OR stamp IS NULL OR stamp GLOB '*folder') AND path > ? ORDER BY path LIMIT ?";
    if (this.#changedPaths === undefined)
      for (const page of paginate((after, limit) => this.#queryFiles(condition, after, limit)))
        for (const { path, versions } of page) if (versions[0].file.kind === 'folder') this.#directories.add(path);
    for (const path of this.#changedPaths ?? [])
      if (this.file(path)?.versions[0].file.kind === 'folder') this.#directories.add(path);
      else this.#directories.delete(path);
    this.#changedPaths = new Set();
  }

  countOnDisk(): number {
    return Number(this.#tables.rows('SELECT count(*) FROM file WHERE stamp IS NOT NULL')[0]?.[0] ?? 0);
  }

  put({ path, versions, conflict, writeState, disk }: FileRecord): void {
    this.#prefetchedRecords.delete(path);
    if (versions[0].file.kind === 'folder' || this.#directories.has(path)) this.#changedPaths?.add(path);
    this.#tables.insert(
      fileInsert,
      path,
      encodeCborArray(versions.map((version) => this.#encode(version))),
      versions[0].file.kind === 'deleted' ? 0 : 1,
      conflictStates.indexOf(conflict),
      writeStates.indexOf(writeState),
      disk === undefined ? null : encodeCbor(disk),
      // Small files are inlined in their changes, so they are never looked up by hash.
      disk?.kind === 'file' && disk.size > inlineBytesMax ? disk.hash : null,
      disk?.stamp ?? null,
    );
  }

  remove(path: string): void {
    this.#prefetchedRecords.delete(path);
    if (this.#directories.has(path)) this.#changedPaths?.add(path);
    this.#tables.change('DELETE FROM file WHERE path = ?', path);
  }

  // ── Metadata

  metadata(name: string): unknown {
    const [row] = this.#tables.rows('SELECT value FROM meta WHERE name = ?', name);
    return row === undefined ? undefined : decodeCbor(row[0] as Uint8Array);
  }

  setMetadata(name: string, value: unknown): void {
    this.#tables.change('INSERT OR REPLACE INTO meta VALUES (?, ?)', name, encodeCbor(value));
  }

  removeMetadata(name: string): void {
    this.#tables.change('DELETE FROM meta WHERE name = ?', name);
  }

  #encode(change: ChangeEvent): Uint8Array {
    if (this.#lastEncoded?.change !== change) this.#lastEncoded = { change, wire: encodeCbor(toWire(change)) };
    return this.#lastEncoded.wire;
  }

  #queryFiles(condition: string, ...parameters: readonly SqlValue[]): readonly FileRecord[] {
    return this.#tables.rows(`SELECT ${columns} FROM file WHERE ${condition}`, ...parameters).map(toFileRecord);
  }
}
