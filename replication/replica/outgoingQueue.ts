/**
 * The `queue` table, a transactional outbox of the local changes that the server has not stored yet.
 * Deletions are sent first, unless a file that may replace the deleted one is still queued. In a git repository,
 * objects are sent before the refs that point to them.
 *
 * The column `number` is the row ID, `at` the time at which the change was queued, and `next_at` the earliest time of
 * its next attempt. A lower `priority` is sent first.
 */

import { decodeCbor } from '../../bus/codec.ts';
import type { Row } from '../../storage/store.ts';
import { type ChangeEvent, type ChangeType, fromWire, priorityOf, type WireChange } from '../messages/change.ts';
import { gitDeletionOrder, gitWriteOrder, isGitObject, repositoryOf } from '../messages/paths.ts';
import { isAutomatic } from '../messages/versions.ts';
import { type BatchingTables, buildInsertStatements } from './batchInsert.ts';
import { pathRangeOf } from './pagination.ts';

export interface QueuedChange {
  /** The row ID, which increases with each queued change. */
  readonly rowId: number;
  readonly change: ChangeEvent;
  /** The encoded change. */
  readonly encodedChange: Uint8Array;
  readonly atMs: number;
  readonly attempts: number;
}

/** Maximum retry backoff for a change that could not be sent. */
export const retryMaxMs = 60_000;

/**
 * A deletion is sent only after the file writes detected within this window before it. One of those files may replace
 * the deleted file, as `a.gz` replaces `a`.
 */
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
 * SQL condition that delays a deletion while a file that may replace the deleted one is still queued. METADATA changes
 * delay it even if they were queued later, because they include git refs, which every commit requeues.
 */
const noPendingReplacementSql = [
  lastDetectedAtSql('CREATE', queuedEarlierSql),
  lastDetectedAtSql('UPDATE', queuedEarlierSql),
  lastDetectedAtSql('METADATA'),
]
  .map((detectedAtSql) => `${detectedAtSql} < queue.at - ${replacementWindowMs}`)
  .join(' AND ');

/**
 * Returns the queue priority of a change. Git refs are sent after the objects that they point to. A directory's
 * permissions are sent before the files that were added to it afterwards.
 */
const queuePriorityOf = ({ file: { kind, path }, type }: ChangeEvent): number => {
  if (type !== 'DELETE' && !isGitObject(path) && repositoryOf(path) !== undefined) return priorityOf('METADATA');
  return priorityOf(kind === 'folder' && type === 'METADATA' ? 'CREATE' : type);
};
const queueInsert = buildInsertStatements('queue', ['path', 'priority', 'change', 'at', 'attempts', 'next_at']);

const toQueuedChange = ([rowId, change, at, attempts]: Row): QueuedChange => ({
  rowId: rowId as number,
  change: fromWire(decodeCbor(change as Uint8Array) as WireChange),
  encodedChange: change as Uint8Array,
  atMs: at as number,
  attempts: attempts as number,
});

export class OutgoingQueue {
  readonly #tables: BatchingTables;
  readonly #encode: (change: ChangeEvent) => Uint8Array;
  #countedEdits = { queueState: '', count: 0 };

  constructor(tables: BatchingTables, encode: (change: ChangeEvent) => Uint8Array) {
    this.#tables = tables;
    this.#encode = encode;
  }

  add(change: ChangeEvent, nowMs: number): void {
    const { path } = change.file;
    this.#tables.insert(queueInsert, path, queuePriorityOf(change), this.#encode(change), Math.floor(nowMs), 0, 0);
  }

  listAll(): readonly QueuedChange[] {
    return this.#tables.rows('SELECT number, change, at, attempts FROM queue').map(toQueuedChange);
  }

  /** Returns the changes that are ready to send. Ordering them by age now and then prevents starvation. */
  listReady(nowMs: number, limit: number, orderBy: 'priority' | 'age'): readonly QueuedChange[] {
    const sortOrder = orderBy === 'age' ? 'number' : 'priority, number';
    // Ignore retry times beyond the maximum backoff, in case the clock was set back.
    const sql = `SELECT number, change, at, attempts FROM queue WHERE next_at NOT BETWEEN ? AND ? AND (priority > ${priorityOf('DELETE')} OR ${noPendingReplacementSql}) ORDER BY ${sortOrder} LIMIT ? OFFSET ?`;
    const now = Math.floor(nowMs);
    // If every change on a page is blocked, continue with the next page to avoid head-of-line blocking.
    for (let offset = 0; ; offset += limit) {
      const queuedChanges = this.#tables.rows(sql, now + 1, now + retryMaxMs, limit, offset).map(toQueuedChange);
      const readyChanges = this.#withoutBlocked(queuedChanges);
      if (readyChanges.length > 0 || limit < 0 || queuedChanges.length < limit) return readyChanges;
    }
  }

  /** Filters out blocked git changes. Refs wait for objects, and deletions wait for all writes in their repository. */
  #withoutBlocked(queuedChanges: readonly QueuedChange[]): readonly QueuedChange[] {
    const minGitOrderByRepository = new Map<string, number>();
    return queuedChanges.filter(({ change: { file, type } }) => {
      const repository = repositoryOf(file.path);
      if (repository === undefined) return true;
      const minGitOrder = minGitOrderByRepository.get(repository) ?? this.#lowestQueuedGitOrder(repository);
      minGitOrderByRepository.set(repository, minGitOrder);
      return (type === 'DELETE' ? gitDeletionOrder : gitWriteOrder(file.path)) <= minGitOrder;
    });
  }

  /** Returns the lowest `gitWriteOrder` among a repository's queued changes. */
  #lowestQueuedGitOrder(repository: string): number {
    const sql = 'SELECT path FROM queue WHERE path > ? AND path < ? AND priority > 0';
    const orders = this.#tables.rows(sql, ...pathRangeOf(repository)).map(([path]) => gitWriteOrder(path as string));
    return orders.reduce((lowest, sortOrder) => Math.min(lowest, sortOrder), gitDeletionOrder);
  }

  listForPath(path: string): readonly QueuedChange[] {
    return this.#tables
      .rows('SELECT number, change, at, attempts FROM queue WHERE path = ? ORDER BY number', path)
      .map(toQueuedChange);
  }

  remove(queuedChanges: readonly Pick<QueuedChange, 'rowId'>[]): void {
    const rowIdsJson = JSON.stringify(queuedChanges.map(({ rowId }) => rowId));
    this.#tables.change('DELETE FROM queue WHERE number IN (SELECT value FROM json_each(?))', rowIdsJson);
  }

  /**
   * Moves the deletions below a directory ahead of the file that replaces it. If that file arrived first, the other
   * replicas would take the directory's contents for a concurrent change. Git's files keep their own order.
   */
  expediteBelow(folder: string): void {
    const sql = "UPDATE queue SET priority = ? WHERE path > ? AND path < ? AND path NOT GLOB '*.git/*'";
    this.#tables.change(sql, priorityOf('CREATE'), ...pathRangeOf(folder));
  }

  postpone(rowId: number, untilMs: number): void {
    const sql = 'UPDATE queue SET attempts = attempts + 1, next_at = ? WHERE number = ?';
    this.#tables.change(sql, Math.floor(untilMs), rowId);
  }

  /**
   * Stops the queued files from delaying deletions, except in git repositories. Returns false if there are no deletions,
   * or if they have been released already.
   */
  releaseDeletions(): boolean {
    const isDeletion = `priority = ${priorityOf('DELETE')}`;
    const isDelaying = `NOT ${isDeletion} AND attempts < ${attemptsMax} AND path NOT LIKE '%.git/%'`;
    for (const condition of [isDeletion, isDelaying])
      if (this.#tables.rows(`SELECT 1 FROM queue WHERE ${condition} LIMIT 1`).length === 0) return false;
    this.#tables.change(`UPDATE queue SET attempts = ? WHERE ${isDelaying}`, attemptsMax);
    return true;
  }

  get size(): number {
    return Number(this.#tables.rows('SELECT count(*) FROM queue')[0]?.[0] ?? 0);
  }

  /** The number of queued changes that a user has made. It is cached, because counting decodes the whole queue. */
  get editCount(): number {
    const queueState = this.#tables.rows('SELECT count(*), max(number) FROM queue').join();
    if (queueState !== this.#countedEdits.queueState)
      this.#countedEdits = { queueState, count: this.listAll().filter(({ change }) => !isAutomatic(change)).length };
    return this.#countedEdits.count;
  }

  /** The time at which the oldest unsent change was queued. */
  get oldestMs(): number | undefined {
    const [row] = this.#tables.rows('SELECT at FROM queue ORDER BY number LIMIT 1');
    return row?.[0] as number | undefined;
  }
}
