/**
 * The `timeline` table: every version that has been replaced, with its lifetime (a valid-time table). It includes
 * directories, deletions, and versions that never reached this disk. Together with the current versions in records.ts,
 * it describes the folder at any past time.
 *
 * A version was current after `since`, up to and including `until`. `proven` and `gap` hold its `Proof`. `region` and
 * `type` describe its successor. `listed` marks the versions that users see, and `data` is the content of a small file.
 */

import { decodeCbor, encodeCbor } from '../../../bus/codec.ts';
import type { Row, SqlValue, Tables } from '../../../storage/store.ts';
import { type ChangeEvent, fromWire, isSameContent, startOf, toWire, type WireChange } from '../../messages/change.ts';
import { supersedes } from '../../messages/versions.ts';
import { pathRangeOf } from '../pagination.ts';
import { type GapCause, type Proof, proofFrom } from './gaps.ts';
import { thinningIntervalMs } from './policy.ts';

/** Like the `version` table, this one is outside the versioned schema, so that earlier releases can open the file. */
const tableSql = [
  `CREATE TABLE IF NOT EXISTS timeline (
    path TEXT NOT NULL, since INTEGER NOT NULL, until INTEGER NOT NULL, proven INTEGER NOT NULL, gap TEXT NOT NULL,
    region TEXT NOT NULL, type TEXT NOT NULL, listed INTEGER NOT NULL, hash TEXT NOT NULL, change BLOB NOT NULL,
    data BLOB, UNIQUE (path, since, hash)
  )`,
  'CREATE INDEX IF NOT EXISTS timeline_by_age ON timeline (until)',
  'CREATE INDEX IF NOT EXISTS timeline_by_hash ON timeline (hash, path)',
];

/** Maximum bytes of file content in the table. */
const dataBytesMax = 67_108_864;
/** The number of contents that are dropped together, because choosing them reads the whole table. */
const evictionBatchSize = 2_000;

export interface PastVersion {
  readonly version: ChangeEvent;
  readonly proof: Proof;
}

export const decodeVersion = (change: SqlValue | undefined): ChangeEvent =>
  fromWire(decodeCbor(change as Uint8Array) as WireChange);

const toPastVersion = ([change, proven, gap]: Row): PastVersion => ({
  version: decodeVersion(change),
  proof: { untilMs: proven as number, gap: gap as GapCause },
});

const endingTypeOf = ({ file }: ChangeEvent): string => (file.kind === 'deleted' ? 'DELETE' : 'UPDATE');

export class Timeline {
  readonly #tables: Tables;
  /** Bytes of content in the table, computed lazily. */
  #dataBytes: number | undefined;
  #hasTable = false;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  /** Creates the table unless it exists. A full disk can prevent that at the start, so every use calls this again. */
  ensureTable(): Tables {
    if (this.#hasTable) return this.#tables;
    this.#hasTable = this.#tables.rows("SELECT 1 FROM sqlite_master WHERE name = 'timeline_by_hash'").length > 0;
    if (!this.#hasTable) for (const sql of tableSql) this.#tables.change(sql);
    return this.#tables;
  }

  // ── Recording

  /**
   * Records the effect of a change on the history of its path. Call it inside `tables.write`.
   * @param currentVersions the path's versions before the change, winner first
   */
  record(change: ChangeEvent, currentVersions: readonly ChangeEvent[]): void {
    const isRepublished = (version: ChangeEvent): boolean =>
      startOf(version) === startOf(change) && isSameContent(version.file, change.file);
    if (currentVersions.some(isRepublished)) return;
    const successor = currentVersions.find((version) => supersedes(version, change));
    const replaced = currentVersions.filter((version) => supersedes(change, version));
    if (successor === undefined) this.#add(replaced, change);
    else if (startOf(change) < startOf(successor)) this.#add([change], successor);
    this.#shortenPredecessors(change, replaced.map(startOf));
  }

  #add(replaced: readonly ChangeEvent[], successor: ChangeEvent): void {
    if (replaced.length === 0) return;
    const starts = replaced.map(startOf);
    const proof = proofFrom(successor, (sinceMs) => starts.includes(sinceMs) || this.has(successor.file.path, sinceMs));
    for (const [rank, version] of replaced.entries()) {
      const { data, ...file } = version.file;
      const isDuplicate = [successor, ...replaced.slice(0, rank)].some((other) => isSameContent(other.file, file));
      const isListed = file.kind === 'file' && !isDuplicate;
      // Even the content on disk is copied, because the user may overwrite it before the archive receives it.
      const keptData = isListed ? data : undefined;
      if (keptData !== undefined) this.#reserve(keptData.length);
      this.ensureTable().change(
        'INSERT OR IGNORE INTO timeline VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)',
        file.path,
        startOf(version),
        // The losers of a conflict end just before the winner, because users select a listed version by its end.
        startOf(successor) - (isListed ? rank : 0),
        proof.untilMs,
        proof.gap,
        successor.region,
        endingTypeOf(successor),
        Number(isListed),
        file.hash,
        encodeCbor(toWire({ ...version, file })),
        keptData ?? null,
      );
    }
  }

  /** Ends a version at the earliest of its concurrent successors, so that their order of arrival does not matter. */
  #shortenPredecessors(change: ChangeEvent, replacedStarts: readonly number[]): void {
    const { file, lifetime, region } = change;
    const predecessors = [...(lifetime?.predecessors ?? []), ...(lifetime?.firstUnsent?.predecessors ?? [])];
    for (const sinceMs of predecessors.filter((start) => !replacedStarts.includes(start))) {
      const endSql = 'UPDATE timeline SET until = ?, region = ?, type = ? WHERE path = ? AND since = ? AND until > ?';
      const endMs = startOf(change);
      this.ensureTable().change(endSql, endMs, region, endingTypeOf(change), file.path, sinceMs, endMs);
    }
  }

  /** Moves the end of a change's predecessors, after the date from a wrong clock has been corrected. */
  redate(change: ChangeEvent, correctedChange: ChangeEvent): void {
    if (startOf(correctedChange) < startOf(change)) this.#shortenPredecessors(correctedChange, []);
  }

  /**
   * Makes space for content. Archived content goes first, and then the shortest-lived versions, so that one busy file
   * cannot displace the rest.
   */
  #reserve(bytes: number): void {
    const tables = this.ensureTable();
    this.#dataBytes ??= Number(tables.row('SELECT sum(length(data)) FROM timeline')?.[0] ?? 0);
    this.#dataBytes += bytes;
    if (this.#dataBytes <= dataBytesMax) return;
    const isArchived = 'EXISTS (SELECT 1 FROM version WHERE version.hash = timeline.hash AND name IS NOT NULL)';
    const expendable = `SELECT rowid FROM timeline WHERE data IS NOT NULL ORDER BY ${isArchived} DESC, until - since LIMIT ?`;
    tables.change(`UPDATE timeline SET data = NULL WHERE rowid IN (${expendable})`, evictionBatchSize);
    this.#dataBytes = undefined;
  }

  // ── Retention

  expireBefore(timeMs: number): void {
    if (this.ensureTable().change('DELETE FROM timeline WHERE until < ?', timeMs) > 0) this.#dataBytes = undefined;
  }

  /** Keeps the state at the start of each hour before `timeMs`, and the last content of a deleted file. */
  thinBefore(timeMs: number): void {
    const firstPerHour = `SELECT rowid AS id, min(until) FROM timeline GROUP BY path, type, listed, until / ${thinningIntervalMs}`;
    const sql = `DELETE FROM timeline WHERE until < ? AND rowid NOT IN (SELECT id FROM (${firstPerHour}))`;
    if (this.ensureTable().change(sql, timeMs) > 0) this.#dataBytes = undefined;
  }

  // ── Queries

  /** Returns the paths at or below `path` that have had a version replaced since this time. */
  pathsChangedSince(path: string, timeMs: number): readonly string[] {
    const sql = 'SELECT DISTINCT path FROM timeline WHERE (path = ? OR (path > ? AND path < ?)) AND until >= ?';
    return this.ensureTable()
      .rows(sql, path, ...pathRangeOf(path), timeMs)
      .map(([changedPath]) => changedPath as string);
  }

  /** Returns the replaced versions of a path whose lifetime contains this time. */
  aliveAt(path: string, timeMs: number): readonly PastVersion[] {
    return this.#query('path = ? AND since < ? AND until >= ?', path, timeMs, timeMs);
  }

  lastBefore(path: string, timeMs: number): ChangeEvent | undefined {
    return this.#query('path = ? AND since < ? ORDER BY since DESC LIMIT 1', path, timeMs)[0]?.version;
  }

  /** Returns the replaced versions of a path that began at or after this time. */
  startedSince(path: string, timeMs: number): readonly ChangeEvent[] {
    return this.#query('path = ? AND since >= ?', path, timeMs).map(({ version }) => version);
  }

  /** Returns the paths at or below `path` that a replica has deleted after this time, newest first. */
  listDeletions(region: string, path: string, afterMs: number): readonly { path: string; untilMs: number }[] {
    const sql = `SELECT path, until FROM timeline WHERE type = 'DELETE' AND region = ? AND until > ?
      AND (path = ? OR (path > ? AND path < ?)) ORDER BY until DESC`;
    return this.ensureTable()
      .rows(sql, region, afterMs, path, ...pathRangeOf(path))
      .map(([deletedPath, until]) => ({ path: deletedPath as string, untilMs: until as number }));
  }

  /** Returns the version that the latest deletion of a path replaced. */
  lastDeleted(path: string): ChangeEvent | undefined {
    const versions = this.#query("path = ? AND type = 'DELETE' ORDER BY until DESC, listed DESC, since DESC", path);
    return versions.find(({ version }) => version.file.kind !== 'deleted')?.version;
  }

  /** Returns the versions that were replaced last, newest first. Of git's files, only branches are included. */
  listNewest(limit: number): readonly ChangeEvent[] {
    const condition = "(path NOT LIKE '%.git/%' OR path LIKE '%.git/refs/heads/%') ORDER BY until DESC LIMIT ?";
    return this.#query(condition, limit).map(({ version }) => version);
  }

  get revision(): number {
    return this.#hasTable ? Number(this.#tables.row('SELECT max(rowid) FROM timeline')?.[0] ?? 0) : 0;
  }

  /** Returns the replaced versions of a path with this content, newest first. */
  withContent(path: string, hash: string): readonly ChangeEvent[] {
    return this.#query('path = ? AND hash = ? ORDER BY since DESC', path, hash).map(({ version }) => version);
  }

  has(path: string, sinceMs: number): boolean {
    return this.ensureTable().row('SELECT 1 FROM timeline WHERE path = ? AND since = ?', path, sinceMs) !== undefined;
  }

  /** The start of the oldest replaced version of any path. */
  get startMs(): number {
    return Number(this.ensureTable().row('SELECT min(since) FROM timeline')?.[0] ?? Number.POSITIVE_INFINITY);
  }

  findContent(hash: string): Uint8Array | undefined {
    const sql = 'SELECT data FROM timeline WHERE hash = ? AND data IS NOT NULL';
    return this.ensureTable().row(sql, hash)?.[0] as Uint8Array | undefined;
  }

  #query(condition: string, ...parameters: readonly SqlValue[]): readonly PastVersion[] {
    const sql = `SELECT change, proven, gap FROM timeline WHERE ${condition}`;
    return this.ensureTable()
      .rows(sql, ...parameters)
      .map(toPastVersion);
  }
}
