/** The `refused` table, which lists the changes and files that could not be synced, so that users can fix them. */

import type { BatchingTables } from './batchInsert.ts';

/** A change or file that could not be synced and needs the user's attention. */
export interface Rejection {
  /** The name of the replica that the change or file came from. */
  readonly region: string;
  readonly path: string;
  readonly code: string;
  readonly reason: string;
}

export interface StoredRejection extends Rejection {
  /** When it was rejected, in Unix ms. */
  readonly at: number;
}

export class RejectionLog {
  readonly #tables: BatchingTables;

  constructor(tables: BatchingTables) {
    this.#tables = tables;
  }

  add({ at: atMs, code, path, reason, region }: StoredRejection): void {
    const sql = 'INSERT OR REPLACE INTO refused (at, region, path, code, reason) VALUES (?, ?, ?, ?, ?)';
    this.#tables.change(sql, Math.floor(atMs), region, path, code, reason);
  }

  /** Clears the recorded errors of a path. */
  clear(path: string): void {
    this.#tables.change('DELETE FROM refused WHERE path = ?', path);
  }

  /** Clears the errors with this code that were recorded before a time. */
  clearBefore(code: string, atMs: number): void {
    this.#tables.change('DELETE FROM refused WHERE code = ? AND at < ?', code, Math.floor(atMs));
  }

  get hasEntries(): boolean {
    return this.#tables.rows('SELECT 1 FROM refused LIMIT 1').length > 0;
  }

  list(limit: number): readonly StoredRejection[] {
    const sql = 'SELECT at, region, path, code, reason FROM refused ORDER BY number DESC LIMIT ?';
    return this.#tables
      .rows(sql, limit)
      .map(([at, region, path, code, reason]) => ({ at, region, path, code, reason }) as StoredRejection);
  }
}
