/**
 * The old versions of files. The timeline (timeline.ts) has their lifetimes, and the `version` table indexes the files
 * in the archive, `.isochron/versions/`. A row of that table is *undated* if the timeline lacks its version. Such a row
 * comes from release 0.7 or earlier, from an open conflict, or from an edit that no scan has seen.
 *
 * The column `number` is the row ID, `until` the time when a version left this disk, and `needed` the time from which
 * its retention period counts. `file` holds its metadata as CBOR. The other columns match the fields of `OldVersion`.
 */

import { decodeCbor, encodeCbor } from '../../../bus/codec.ts';
import type { Row, SqlValue, Tables } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { ChangeType, FileMetadata } from '../../messages/change.ts';
import { repositoryOf } from '../../messages/paths.ts';
import { isDiskFull } from '../disk.ts';
import { noLimit, pathRangeOf } from '../pagination.ts';
import { type DiskRecord, type ReplicaRecords, recordedReaders } from '../records.ts';
import { thinningIntervalMs } from './policy.ts';
import { decodeVersion, Timeline } from './timeline.ts';

export interface OldVersion {
  readonly file: FileMetadata;
  /** When the version was replaced, in Unix ms. */
  readonly untilMs: number;
  /** The replica whose change replaced this version, or an empty string if unknown. */
  readonly region: string;
  /** The type of the change that replaced this version, or an empty string if unknown. */
  readonly type: ChangeType | '';
  /** The file name in `.isochron/versions/`, or undefined if the content is not archived. */
  readonly name: string | undefined;
  /** Size and mtime of the file when it was archived. An application may still write to it afterwards. */
  readonly stamp: string | undefined;
}

/**
 * The history table. It is created outside the versioned schema (records.ts), so that version 0.2 can still open the
 * database.
 */
const historyTableSql = [
  `CREATE TABLE IF NOT EXISTS version (
    number INTEGER PRIMARY KEY, path TEXT NOT NULL, until INTEGER NOT NULL, needed INTEGER NOT NULL, region TEXT NOT NULL,
    type TEXT NOT NULL, hash TEXT NOT NULL, size INTEGER NOT NULL, file BLOB NOT NULL, name TEXT UNIQUE, stamp TEXT
  )`,
  'CREATE INDEX IF NOT EXISTS version_by_path ON version (path, until)',
  'CREATE INDEX IF NOT EXISTS version_by_hash ON version (hash)',
  'CREATE INDEX IF NOT EXISTS version_by_age ON version (needed)',
  'CREATE INDEX IF NOT EXISTS version_with_file ON version (size) WHERE name IS NOT NULL',
];

const columns = 'path, until, region, type, file, name, stamp';

const withRecordedReaders = (file: FileMetadata): FileMetadata => ({ ...file, readers: recordedReaders(file) });

const toOldVersion = ([path, until, region, type, file, name, stamp]: Row): OldVersion => ({
  file: { ...withRecordedReaders(decodeCbor(file as Uint8Array) as FileMetadata), path: path as string },
  untilMs: until as number,
  region: region as string,
  type: type as ChangeType,
  name: (name ?? undefined) as string | undefined,
  stamp: (stamp ?? undefined) as string | undefined,
});

/** Converts a row of the timeline. Its content is found by its hash, so it needs no archive name. */
const toDatedVersion = ([change, until, region, type]: Row): OldVersion => ({
  file: decodeVersion(change).file,
  untilMs: until as number,
  region: region as string,
  type: type as ChangeType,
  name: undefined,
  stamp: undefined,
});

const undatedSql =
  'NOT EXISTS (SELECT 1 FROM timeline WHERE timeline.hash = version.hash AND timeline.path = version.path)';
const withinPathSql = '(path = ? OR (path > ? AND path < ?))';

/** Minimum interval between retention extensions for a version that is part of an open conflict. */
const retentionRefreshIntervalMs = 3_600_000;
/** How long an archived file is assumed to be still open. Most applications close a file within this time. */
const openFileGraceMs = 60_000;

export class VersionHistory {
  readonly timeline: Timeline;
  /** The name of the file that was archived last. It is known even if a full disk has prevented its row. */
  lastArchivedName = '';
  readonly #tables: Tables;
  readonly #records: ReplicaRecords;
  readonly #region: string;
  readonly #clock: Pick<Clock, 'now'>;
  /** When `thinBefore` last reduced the history to one version per hour, in Unix ms. */
  #lastThinnedMs = 0;

  constructor(tables: Tables, records: ReplicaRecords, region: string, clock: Pick<Clock, 'now'>) {
    this.#tables = tables;
    this.#records = records;
    this.#region = region;
    this.#clock = clock;
    for (const sql of historyTableSql) this.#writeNow(() => this.#tables.change(sql));
    this.timeline = new Timeline(tables);
    this.#writeNow(() => this.timeline.ensureTable());
  }

  get nowMs(): number {
    return Math.floor(this.#clock.now());
  }

  // ── Recording

  /** Records a file that is being moved to `.isochron/versions/`. */
  recordArchived(path: string, hash: string, name: string, stamp: string): void {
    this.lastArchivedName = name;
    const record = this.#records.file(path);
    // Attribute the replacement to the pending remote change, if there is one. Otherwise the user is restoring an older
    // version.
    const replacingChange = record !== undefined && record.writeState !== 'done' ? record.versions[0] : undefined;
    const type = replacingChange?.file.kind === 'deleted' ? 'DELETE' : 'UPDATE';
    const scannedFile = toFileMetadata(path, record?.disk);
    // A restore can replace an edit that no scan has seen.
    const isScanned = scannedFile?.hash === hash;
    const file: FileMetadata = {
      ...(scannedFile ?? { path, kind: 'file', isExecutable: false }),
      ...(isScanned ? scannedFile : parseArchiveStamp(stamp)),
      hash,
    };
    const details = {
      untilMs: this.nowMs,
      region: replacingChange?.region ?? this.#region,
      type,
      name,
      stamp,
    } as const;
    this.record({ ...details, file });
  }

  /** Adds a version to the history immediately, and returns it. */
  record(version: OldVersion): OldVersion {
    this.#writeNow(() => this.#add(version));
    return version;
  }

  #add(version: OldVersion): void {
    const { name, region, stamp, type, untilMs } = version;
    const { path, ...file } = version.file;
    this.#tables.change(
      'INSERT OR REPLACE INTO version (path, until, needed, region, type, hash, size, file, name, stamp) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)',
      path,
      untilMs,
      untilMs,
      region,
      type,
      file.hash,
      file.size,
      encodeCbor(file),
      name ?? null,
      stamp ?? null,
    );
  }

  /** Records that a version's file was restored or evicted. Another replica may still have the content. */
  markEvicted(name: string): void {
    this.#writeNow(() => this.#tables.change('UPDATE version SET name = NULL WHERE name = ?', name));
  }

  /** Deletes the row of the archived file with this name. The file itself is left alone. */
  remove(name: string): void {
    this.#writeNow(() => this.#tables.change('DELETE FROM version WHERE name = ?', name));
  }

  /** Restarts the retention period of content that a conflict still needs. */
  extendRetention(hashes: ReadonlySet<string>): void {
    const sql = 'UPDATE version SET needed = ? WHERE hash IN (SELECT value FROM json_each(?)) AND needed < ?';
    const parameters = [this.nowMs, JSON.stringify([...hashes]), this.nowMs - retentionRefreshIntervalMs];
    if (hashes.size > 0) this.#writeNow(() => this.#tables.change(sql, ...parameters));
  }

  /**
   * Writes to the database immediately, without batching, so that a crash cannot leave an archived file without its
   * history row. Rows lost to a power cut or a full disk are rebuilt by the next scan of `.isochron/versions/`.
   * Returns false if the disk is full.
   */
  #writeNow(change: () => void): boolean {
    try {
      change();
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return false;
    }
  }

  // ── Queries

  findByName(name: string): OldVersion | undefined {
    return this.#queryVersions('name = ?', name)[0];
  }

  /**
   * Returns the recorded size and mtime of every archived file, by name. This is ten times faster than a query per
   * file.
   */
  archivedStamps(): Map<string, string> {
    const rows = this.#tables.rows('SELECT name, stamp FROM version WHERE name IS NOT NULL');
    return new Map(rows.map(([name, stamp]) => [name as string, stamp as string]));
  }

  /** Returns the recorded size and mtime of the files archived so recently that they may still be open, by name. */
  recentStamps(): Map<string, string> {
    const sql = 'SELECT name, stamp FROM version WHERE needed > ? AND name IS NOT NULL';
    return new Map(
      this.#tables.rows(sql, this.nowMs - openFileGraceMs).map(([name, stamp]) => [name as string, stamp as string]),
    );
  }

  /** Returns a version with this content that still has an archived file. */
  findByContent(hash: string): OldVersion | undefined {
    return this.#queryVersions('hash = ? AND name IS NOT NULL LIMIT 1', hash)[0];
  }

  /**
   * Returns the old versions of a file, or of all files in a directory, newest first. Only paths that contain all of
   * `searchText` are included. Git's internal files change with every commit, so they are omitted unless `path` is
   * inside a git directory.
   */
  list(path: string, limit: number, searchText = ''): readonly OldVersion[] {
    const searchWords = searchText.split(/\s+/).filter((word) => word !== '');
    const wordFilters = searchWords.map(() => 'AND instr(lower(path), lower(?)) > 0').join(' ');
    const isInGitDirectory = repositoryOf(`${path}/`) !== undefined;
    const gitFilter = isInGitDirectory ? '' : "AND path NOT LIKE '%.git/%'";
    return this.#listNewest(
      limit,
      `${withinPathSql} ${wordFilters} ${gitFilter}`,
      path,
      ...pathRangeOf(path),
      ...searchWords,
    );
  }

  /** Returns the old versions of exactly this path, newest first. */
  listForFile(path: string): readonly OldVersion[] {
    return this.#listNewest(noLimit, 'path = ?', path);
  }

  #listNewest(limit: number, condition: string, ...parameters: readonly SqlValue[]): readonly OldVersion[] {
    const selection = `${condition} ORDER BY until DESC, rowid DESC LIMIT ?`;
    const datedSql = `SELECT change, until, region, type FROM timeline WHERE listed AND ${selection}`;
    const versions = [
      ...this.timeline
        .ensureTable()
        .rows(datedSql, ...parameters, limit)
        .map(toDatedVersion),
      ...this.#queryVersions(`${undatedSql} AND ${selection}`, ...parameters, limit),
    ].sort((a, b) => b.untilMs - a.untilMs);
    return limit === noLimit ? versions : versions.slice(0, limit);
  }

  /** Returns the paths at or below `path` that have had a version replaced since this time. */
  pathsChangedSince(path: string, timeMs: number): ReadonlySet<string> {
    const datedPaths = this.timeline.pathsChangedSince(path, timeMs);
    const sql = `SELECT path FROM version WHERE ${withinPathSql} AND until >= ? AND ${undatedSql}`;
    return new Set([...datedPaths, ...this.#tables.rows(sql, path, ...pathRangeOf(path), timeMs).map(String)]);
  }

  /** Returns the first version of a path that left this disk at or after a time, unless the timeline has it. */
  firstUndatedAfter(path: string, timeMs: number): FileMetadata | undefined {
    const predatesTimeline = 'until < (SELECT min(until) FROM timeline WHERE timeline.path = version.path)';
    const condition = `path = ? AND until >= ? AND (${undatedSql} OR ${predatesTimeline}) ORDER BY until LIMIT 1`;
    return this.#queryVersions(condition, path, timeMs)[0]?.file;
  }

  /**
   * Expires the versions whose retention period began before `timeMs`. Rows without an archived file are deleted, and
   * the remaining versions are returned so that the caller can delete their files.
   */
  expireBefore(timeMs: number): readonly { readonly name: string; readonly hash: string }[] {
    this.#writeNow(() => this.#tables.change('DELETE FROM version WHERE needed < ? AND name IS NULL', timeMs));
    this.#writeNow(() => this.timeline.expireBefore(timeMs));
    const rows = this.#tables.rows('SELECT name, hash FROM version WHERE needed < ?', timeMs);
    return rows.map(([name, hash]) => ({ name: name as string, hash: hash as string }));
  }

  /**
   * Returns the versions older than `timeMs` that can be deleted because an earlier version exists in the same hour.
   * The state at the start of each hour is kept, as is the last content of a deleted file.
   */
  thinBefore(timeMs: number): readonly { readonly name: string; readonly hash: string }[] {
    // Scanning all versions is slow, so it happens at most once an hour.
    if (this.#lastThinnedMs > this.nowMs - thinningIntervalMs) return [];
    this.#lastThinnedMs = this.nowMs;
    if (!this.#writeNow(() => this.timeline.thinBefore(timeMs))) return [];
    const condition = `needed < ? AND type <> '' AND ${undatedSql} AND EXISTS (SELECT 1 FROM version AS first WHERE first.path = version.path AND first.type = version.type AND first.until < version.until AND first.until >= version.until / ${thinningIntervalMs} * ${thinningIntervalMs})`;
    const rows = this.#tables.rows(`SELECT name, hash FROM version WHERE name IS NOT NULL AND ${condition}`, timeMs);
    this.#writeNow(() => this.#tables.change(`DELETE FROM version WHERE name IS NULL AND ${condition}`, timeMs));
    return rows.map(([name, hash]) => ({ name: name as string, hash: hash as string }));
  }

  /** Returns the number and total size of the versions that have a file in the archive. */
  totals(): { readonly count: number; readonly bytes: number } {
    const sql = 'SELECT count(*), coalesce(sum(size), 0) FROM version WHERE name IS NOT NULL';
    const [count, bytes] = (this.#tables.row(sql) ?? []).map(Number);
    return { count: count ?? 0, bytes: bytes ?? 0 };
  }

  #queryVersions(condition: string, ...parameters: readonly SqlValue[]): readonly OldVersion[] {
    return this.#tables.rows(`SELECT ${columns} FROM version WHERE ${condition}`, ...parameters).map(toOldVersion);
  }
}

const nsPerMs = 1_000_000;

const parseArchiveStamp = (stamp: string): Pick<FileMetadata, 'modifiedMs' | 'size'> => {
  const [size = 0, modifiedNs = 0] = stamp.split(':').map(Number);
  return { size, modifiedMs: Math.round(modifiedNs / nsPerMs) };
};

const toFileMetadata = (path: string, disk: DiskRecord | undefined): FileMetadata | undefined => {
  if (disk === undefined || disk.kind !== 'file') return undefined;
  const { clock: _clock, isIgnored: _isIgnored, stamp: _stamp, ...file } = disk;
  return { ...file, path };
};
