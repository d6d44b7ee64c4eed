/**
 * The replica's SQLite database: the known versions of each path, the last seen disk state, and the outgoing queue.
 *
 * Storage format (added after version 0.1):
 * - `.isochron/region.json` holds the region, share and key. `shareKey` and `nats` are optional.
 * - `.isochron/replication.sqlite` has the tables of `user_version` 1, plus a `version` table that older releases
 * ignore.
 * - Older releases also ignore `isIgnored` in the `disk` column, and these `meta` keys: `knownDisks` (disk IDs by mount
 * point), `serverLostAt`, `unstored` and `unstoredBackfilled` (see transfer/pendingUploads.ts), `clockRightAt` (when
 * the server last confirmed the clock, in Unix ms) and `lockCopies` (hashes of mirrored lock files, by path).
 * - Changes are CBOR, as defined in change.ts. Optional markers that start with `#` in the list of spared versions
 * carry the permissions and the content clock.
 * - `.isochron/versions/` holds old files under their path and time (`letters/plan~20261222-045501.txt`). Older
 * releases used `.isochron/kept/`, with content hashes as names and the size, time and path in a `.from` sidecar. Those
 * files are migrated and remain readable.
 */
import { decodeCbor, encodeCbor, encodeCborArray } from '../../bus/codec.ts';
import type { Row, SqlValue, Tables } from '../../storage/store.ts';
import {
  type ChangeEvent,
  type ChangeType,
  type FileKind,
  fromWire,
  inlineBytesMax,
  priorityOf,
  toWire,
  type WireChange,
} from '../messages/change.ts';
import type { VectorClock } from '../messages/clocks.ts';
import { deletionOrder, gitOrder, isGitObject, repositoryOf } from '../messages/paths.ts';
import type { Versions } from '../messages/versions.ts';
import { BatchingTables, buildInsertStatements } from './batchInsert.ts';

export const regionDatabaseName = 'replication';

/** Schema migrations, one per version. A released migration must never change. */
export const regionSchema: readonly string[] = [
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
  readonly isPrivate?: boolean;
  /** A fingerprint of the file's stat data, which changes whenever the file is modified. */
  readonly stamp: string;
  /** The vector clock of the version on disk. */
  readonly clock: VectorClock;
  /** Whether the file was ignored at the last scan. Deleting an ignored file is not propagated. */
  readonly isIgnored?: boolean;
}

/** These states are stored as their index in the list. */
const conflictStates = ['none', 'undecided', 'decided'] as const;
const writingStates = ['done', 'due', 'held back'] as const;

export interface FileRecord {
  readonly path: string;
  readonly versions: Versions;
  /** A resolved (`decided`) conflict stays visible until the file is changed again. The losing versions are kept. */
  readonly conflict: (typeof conflictStates)[number];
  /**
   * Whether the winning version has been written to disk. It is `held back` if the path is excluded, for example by an
   * ignore rule.
   */
  readonly writing: (typeof writingStates)[number];
  readonly disk: DiskRecord | undefined;
}

export interface QueuedChange {
  readonly number: number;
  readonly change: ChangeEvent;
  /** The encoded change. */
  readonly wire: Uint8Array;
  readonly atMs: number;
  readonly attempts: number;
}

/** Maximum retry backoff for a change that could not be sent. */
export const retryMaxMs = 60_000;

const pageSize = 1_000;

/**
 * Pages through rows in path order (keyset pagination). Each page is read only after the previous one has been
 * consumed.
 */
export function* paginate<T extends { readonly path: string }>(
  read: (after: string, limit: number) => readonly T[],
  limit = pageSize,
): Iterable<readonly T[]> {
  for (let after = ''; ; ) {
    const page = read(after, limit);
    const last = page.at(-1);
    if (last === undefined) return;
    yield page;
    after = last.path;
  }
}

/** Returns the exclusive string bounds of all paths below a directory. */
export const pathRangeOf = (folder: string): readonly [string, string] =>
  folder === '' ? ['', '\u{10ffff}'] : [`${folder}/`, `${folder}0`];

/** A file detected up to this long before a deletion may be its replacement, as with `gzip` or `git gc`. */
export const replacementWindowMs = 60_000;
const attemptsMax = 3;

/**
 * Returns SQL that selects the detection time of the latest queued change of this type. Changes with no attempts left
 * are skipped.
 */
const lastDetectedAtSql = (type: ChangeType, extraCondition = ''): string =>
  `coalesce((SELECT at FROM queue AS other WHERE other.priority = ${priorityOf(type)} ${extraCondition} AND other.attempts < ${attemptsMax} ORDER BY other.number DESC LIMIT 1), 0)`;
const queuedEarlierSql = 'AND other.number < queue.number';

/**
 * SQL condition that allows a queued deletion to be sent only when no possible replacement is still queued. Git refs
 * have METADATA priority and are requeued with every commit, so refs queued after the deletion also count.
 */
const noPendingReplacementSql = [
  lastDetectedAtSql('CREATE', queuedEarlierSql),
  lastDetectedAtSql('UPDATE', queuedEarlierSql),
  lastDetectedAtSql('METADATA'),
]
  .map((foundAt) => `${foundAt} < queue.at - ${replacementWindowMs}`)
  .join(' AND ');

/** Returns the queue priority of a change. Git refs are sent after the objects that they point to. */
const queuePriorityOf = ({ file: { path }, type }: ChangeEvent): number =>
  type === 'DELETE' || isGitObject(path) || repositoryOf(path) === undefined
    ? priorityOf(type)
    : priorityOf('METADATA');

const columns = 'path, versions, conflict, due, disk';
const fileInsert = buildInsertStatements(
  'file',
  ['path', 'versions', 'live', 'conflict', 'due', 'disk', 'disk_hash', 'stamp'],
  'path',
);
const queueInsert = buildInsertStatements('queue', ['path', 'priority', 'change', 'at', 'attempts', 'next_at']);

const recordOf = ([path, versions, conflict, due, disk]: Row): FileRecord => ({
  path: path as string,
  versions: (decodeCbor(versions as Uint8Array) as WireChange[]).map(fromWire) as unknown as Versions,
  conflict: conflictStates[conflict as number] ?? 'none',
  writing: writingStates[due as number] ?? 'done',
  disk: disk === null ? undefined : (decodeCbor(disk as Uint8Array) as DiskRecord),
});

const toQueuedChange = ([number, change, at, attempts]: Row): QueuedChange => ({
  number: number as number,
  change: fromWire(decodeCbor(change as Uint8Array) as WireChange),
  wire: change as Uint8Array,
  atMs: at as number,
  attempts: attempts as number,
});

/** SQL conditions on files, written to match the partial indexes. */
const pendingWriteSql = `due > 0 AND due = ${writingStates.indexOf('due')}`;
const heldBackSql = `due > 0 AND due = ${writingStates.indexOf('held back')}`;
const inConflictSql = 'conflict > 0';
const undecidedSql = `conflict > 0 AND conflict = ${conflictStates.indexOf('undecided')}`;

/**
 * Data access for the replica's database. Every mutation must run inside `tables.write`.
 *
 * Some queries repeat the condition of a partial index (`due > 0`) or disable an index (`+path`), because SQLite would
 * otherwise scan the whole table.
 */
export class RegionRecords {
  readonly #tables: BatchingTables;
  /** Prefetched file records that have not changed since. */
  readonly #prefetched = new Map<string, FileRecord | undefined>();
  /** The last encoded change, cached because it is stored first in its file row and then in the queue. */
  #lastEncoded: { readonly change: ChangeEvent; readonly wire: Uint8Array } | undefined;

  constructor(tables: Tables) {
    this.#tables = new BatchingTables(tables);
  }

  // ── Files ─────────────────────────────────────────────────────────────────

  file(path: string): FileRecord | undefined {
    return this.#prefetched.has(path) ? this.#prefetched.get(path) : this.#queryFiles('path = ?', path)[0];
  }

  /** Prefetches these records and runs `work`. Reading them together is three times faster. */
  withFiles<T>(paths: readonly string[], work: () => T): T {
    for (const path of paths) this.#prefetched.set(path, undefined);
    const found = this.#queryFiles('path IN (SELECT value FROM json_each(?))', JSON.stringify(paths));
    for (const record of found) this.#prefetched.set(record.path, record);
    try {
      return this.#tables.batch(work);
    } finally {
      this.#prefetched.clear();
    }
  }

  /** Returns all files below a directory in path order. The directory '' is the root. */
  filesBelow(folder: string, after = '', limit = -1): readonly FileRecord[] {
    const [from, to] = pathRangeOf(folder);
    return this.#queryFiles('path > ? AND path < ? ORDER BY path LIMIT ?', after > from ? after : from, to, limit);
  }

  /** Returns live files, most recently added first. A file keeps its row ID for as long as it is known. */
  newest(limit: number): readonly FileRecord[] {
    return this.#queryFiles('live = 1 ORDER BY rowid DESC LIMIT ?', limit);
  }

  /** Returns the pending writes, deletions or both, excluding files with an unresolved conflict. */
  due(after: string, limit: number, what?: 'files' | 'deletions'): readonly FileRecord[] {
    const live = { files: ' AND +live = 1', deletions: ' AND +live = 0' };
    const kind = what === undefined ? '' : live[what];
    return this.#queryFiles(
      `${pendingWriteSql}${kind} AND path > ? AND NOT (${undecidedSql}) ORDER BY path LIMIT ?`,
      after,
      limit,
    );
  }

  /** Marks pending writes as held back, so that these paths are left unchanged on disk. */
  holdBack(paths: readonly string[]): void {
    const sql = `UPDATE file SET due = ${writingStates.indexOf('held back')} WHERE path IN (SELECT value FROM json_each(?))`;
    this.#tables.change(sql, JSON.stringify(paths));
  }

  /** Makes held-back writes pending again after the exclusions have changed. */
  releaseHeldBack(): void {
    this.#tables.change(`UPDATE file SET due = ${writingStates.indexOf('due')} WHERE ${heldBackSql}`);
  }

  undecided(limit: number): readonly FileRecord[] {
    return this.#queryFiles(`${undecidedSql} ORDER BY path LIMIT ?`, limit);
  }

  conflicts(limit: number): readonly FileRecord[] {
    return this.#queryFiles(`${inConflictSql} ORDER BY +path LIMIT ?`, limit);
  }

  conflictsEndingWith(suffix: string): readonly FileRecord[] {
    return this.#queryFiles(`${inConflictSql} AND substr(path, ?) = ?`, -suffix.length, suffix);
  }

  /** Returns a local file with this content. Inlined files are not indexed. */
  withContent(hash: string, size: number): FileRecord | undefined {
    return this.#queryFiles('disk_hash = ? LIMIT 4', hash).find(
      ({ disk }) => disk?.kind === 'file' && disk.size === size,
    );
  }

  /** Whether a local, non-inlined file has this size. The size is part of the stamp. */
  hasSize(size: number): boolean {
    const sql = 'SELECT 1 FROM file WHERE disk_hash IS NOT NULL AND stamp GLOB ? LIMIT 1';
    return this.#tables.rows(sql, `*:${size}:*`).length > 0;
  }

  /** Returns the last seen stamp of a path, or undefined if it was not on disk. */
  stampOf(path: string): string | undefined {
    const [row] = this.#tables.rows('SELECT stamp FROM file WHERE path = ?', path);
    return (row?.[0] ?? undefined) as string | undefined;
  }

  /** Returns the paths last seen on disk below a directory, in order. */
  onDiskBelow(folder: string, after: string, limit: number): readonly { readonly path: string }[] {
    const [from, to] = pathRangeOf(folder);
    const sql = 'SELECT path FROM file WHERE path > ? AND path < ? AND stamp IS NOT NULL ORDER BY path LIMIT ?';
    return this.#tables.rows(sql, after > from ? after : from, to, limit).map(([path]) => ({ path: path as string }));
  }

  /** Like `onDiskBelow`, but with each path's disk record. */
  disksBelow(folder: string, after: string, limit: number): readonly (DiskRecord & { readonly path: string })[] {
    const [from, to] = pathRangeOf(folder);
    const sql = 'SELECT path, disk FROM file WHERE path > ? AND path < ? AND stamp IS NOT NULL ORDER BY path LIMIT ?';
    return this.#tables.rows(sql, after > from ? after : from, to, limit).map(([path, disk]) => ({
      ...(decodeCbor(disk as Uint8Array) as DiskRecord),
      path: path as string,
    }));
  }

  /** Whether a directory contains anything that is not deleted. */
  isLiveBelow(folder: string): boolean {
    const sql = 'SELECT 1 FROM file WHERE path > ? AND path < ? AND +live = 1 LIMIT 1';
    return this.#tables.rows(sql, ...pathRangeOf(folder)).length > 0;
  }

  /** Counts the conflict copies of the file that this copy belongs to. */
  countConflictCopies(path: string): number {
    const start = `${path.slice(0, path.lastIndexOf('.conflict-'))}.conflict-`;
    const sql = 'SELECT count(*) FROM file WHERE path > ? AND path < ? AND +live = 1';
    return Number(this.#tables.rows(sql, start, `${start}\u{10ffff}`)[0]?.[0] ?? 0);
  }

  counts(): { files: number; due: number; conflicts: number; ignored: number; refused: number } {
    const countOf = (where: string): string => `(SELECT count(*) FROM file WHERE ${where})`;
    const files = ['live = 1', pendingWriteSql, inConflictSql, `${heldBackSql} AND +live = 1`].map(countOf).join(', ');
    const sql = `SELECT ${files}, (SELECT count(*) FROM refused)`;
    const [live, due, conflicts, ignored, refused] = (this.#tables.rows(sql)[0] ?? []).map(Number);
    return { files: live ?? 0, due: due ?? 0, conflicts: conflicts ?? 0, ignored: ignored ?? 0, refused: refused ?? 0 };
  }

  countOnDisk(): number {
    return Number(this.#tables.rows('SELECT count(*) FROM file WHERE stamp IS NOT NULL')[0]?.[0] ?? 0);
  }

  put({ path, versions, conflict, writing, disk }: FileRecord): void {
    this.#prefetched.delete(path);
    this.#tables.insert(
      fileInsert,
      path,
      encodeCborArray(versions.map((one) => this.#encode(one))),
      versions[0].file.kind === 'deleted' ? 0 : 1,
      conflictStates.indexOf(conflict),
      writingStates.indexOf(writing),
      disk === undefined ? null : encodeCbor(disk),
      // Small files are inlined in their changes, so they are never looked up by hash.
      disk?.kind === 'file' && disk.size > inlineBytesMax ? disk.hash : null,
      disk?.stamp ?? null,
    );
  }

  remove(path: string): void {
    this.#prefetched.delete(path);
    this.#tables.change('DELETE FROM file WHERE path = ?', path);
  }

  // ── Queue ─────────────────────────────────────────────────────────────────

  enqueue(change: ChangeEvent, nowMs: number): void {
    const { path } = change.file;
    this.#tables.insert(queueInsert, path, queuePriorityOf(change), this.#encode(change), Math.floor(nowMs), 0, 0);
  }

  /**
   * Returns the changes that are ready to send, in priority order. With `isOldestFirst` they are ordered by age
   * instead, which prevents starvation.
   */
  next(nowMs: number, limit: number, isOldestFirst: boolean): readonly QueuedChange[] {
    const order = isOldestFirst ? 'number' : 'priority, number';
    // Ignore retry times beyond the maximum backoff, in case the clock was set back.
    const sql = `SELECT number, change, at, attempts FROM queue WHERE next_at NOT BETWEEN ? AND ? AND (priority > ${priorityOf('DELETE')} OR ${noPendingReplacementSql}) ORDER BY ${order} LIMIT ? OFFSET ?`;
    const now = Math.floor(nowMs);
    // Blocked changes must not hold up those behind them, so page past them.
    for (let from = 0; ; from += limit) {
      const queued = this.#tables.rows(sql, now + 1, now + retryMaxMs, limit, from).map(toQueuedChange);
      const ready = this.#withoutBlocked(queued);
      if (ready.length > 0 || limit < 0 || queued.length < limit) return ready;
    }
  }

  /** Filters out blocked git changes. Refs wait for objects, and deletions wait for all writes in their repository. */
  #withoutBlocked(queued: readonly QueuedChange[]): readonly QueuedChange[] {
    const first = new Map<string, number>();
    return queued.filter(({ change: { file, type } }) => {
      const repository = repositoryOf(file.path);
      if (repository === undefined) return true;
      const next = first.get(repository) ?? this.#lowestQueuedGitOrder(repository);
      first.set(repository, next);
      return (type === 'DELETE' ? deletionOrder : gitOrder(file.path)) <= next;
    });
  }

  /** Returns the lowest `gitOrder` among a repository's queued changes. */
  #lowestQueuedGitOrder(repository: string): number {
    const sql = 'SELECT path FROM queue WHERE path > ? AND path < ? AND priority > 0';
    const orders = this.#tables.rows(sql, ...pathRangeOf(repository)).map(([path]) => gitOrder(path as string));
    return orders.reduce((one, other) => Math.min(one, other), deletionOrder);
  }

  queuedFor(path: string): readonly QueuedChange[] {
    return this.#tables
      .rows('SELECT number, change, at, attempts FROM queue WHERE path = ? ORDER BY number', path)
      .map(toQueuedChange);
  }

  dequeue(queued: readonly Pick<QueuedChange, 'number'>[]): void {
    const numbers = JSON.stringify(queued.map(({ number }) => number));
    this.#tables.change('DELETE FROM queue WHERE number IN (SELECT value FROM json_each(?))', numbers);
  }

  postpone(number: number, untilMs: number): void {
    const sql = 'UPDATE queue SET attempts = attempts + 1, next_at = ? WHERE number = ?';
    this.#tables.change(sql, Math.floor(untilMs), number);
  }

  get queueSize(): number {
    return Number(this.#tables.rows('SELECT count(*) FROM queue')[0]?.[0] ?? 0);
  }

  /** The time at which the oldest unsent change was queued. */
  get oldestMs(): number | undefined {
    const [row] = this.#tables.rows('SELECT at FROM queue ORDER BY number LIMIT 1');
    return row?.[0] as number | undefined;
  }

  // ── Rejected changes

  refuse({ at, code, path, reason, region }: Rejection): void {
    const sql = 'INSERT OR REPLACE INTO refused (at, region, path, code, reason) VALUES (?, ?, ?, ?, ?)';
    this.#tables.change(sql, Math.floor(at), region, path, code, reason);
  }

  /** Clears the recorded errors of a path. */
  clearRejection(path: string): void {
    this.#tables.change('DELETE FROM refused WHERE path = ?', path);
  }

  /** Clears the errors with this code that were recorded before a time. */
  clearRejectionsBefore(code: string, atMs: number): void {
    this.#tables.change('DELETE FROM refused WHERE code = ? AND at < ?', code, Math.floor(atMs));
  }

  get hasRefused(): boolean {
    return this.#tables.rows('SELECT 1 FROM refused LIMIT 1').length > 0;
  }

  refused(limit: number): readonly Rejection[] {
    const sql = 'SELECT at, region, path, code, reason FROM refused ORDER BY number DESC LIMIT ?';
    return this.#tables
      .rows(sql, limit)
      .map(([at, region, path, code, reason]) => ({ at, region, path, code, reason }) as Rejection);
  }

  // ── Metadata

  value(name: string): unknown {
    const [row] = this.#tables.rows('SELECT value FROM meta WHERE name = ?', name);
    return row === undefined ? undefined : decodeCbor(row[0] as Uint8Array);
  }

  setValue(name: string, value: unknown): void {
    this.#tables.change('INSERT OR REPLACE INTO meta VALUES (?, ?)', name, encodeCbor(value));
  }

  removeValue(name: string): void {
    this.#tables.change('DELETE FROM meta WHERE name = ?', name);
  }

  #encode(change: ChangeEvent): Uint8Array {
    if (this.#lastEncoded?.change !== change) this.#lastEncoded = { change, wire: encodeCbor(toWire(change)) };
    return this.#lastEncoded.wire;
  }

  #queryFiles(where: string, ...cells: readonly SqlValue[]): readonly FileRecord[] {
    return this.#tables.rows(`SELECT ${columns} FROM file WHERE ${where}`, ...cells).map(recordOf);
  }
}

/** A rejected change that needs the user's attention. */
export interface Rejection extends RefusedChange {
  /** When it was rejected, in Unix ms. */
  readonly at: number;
}

export interface RefusedChange {
  readonly region: string;
  readonly path: string;
  readonly code: string;
  readonly reason: string;
}
