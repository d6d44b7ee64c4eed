/** Batches SQLite inserts into multi-row statements. */
import type { Row, SqlValue, Tables } from '../../storage/store.ts';

/** Maximum rows per statement. The fixed overhead of a statement is roughly the cost of inserting one row. */
const batchRowsMax = 16;

/** A table's INSERT statements, one for each row count from 1 to `batchRowsMax`. */
type InsertStatements = readonly string[];

/**
 * Builds the INSERT statements for a table.
 * @param key the conflict column, if existing rows should be replaced
 */
export const buildInsertStatements = (table: string, columns: readonly string[], key?: string): InsertStatements => {
  const row = `(${columns.map(() => '?').join(', ')})`;
  const updated = columns.map((name) => `${name} = excluded.${name}`).join(', ');
  const end = key === undefined ? '' : ` ON CONFLICT (${key}) DO UPDATE SET ${updated}`;
  const sqlOf = (rows: number): string =>
    `INSERT INTO ${table} (${columns.join(', ')}) VALUES ${Array(rows).fill(row).join(', ')}${end}`;
  return Array.from({ length: batchRowsMax }, (_, i) => sqlOf(i + 1));
};

/** Rows buffered for insertion. */
interface PendingRows {
  readonly cells: SqlValue[];
  rows: number;
}

/** Wraps a database and batches consecutive inserts. Any other statement flushes the buffered rows first. */
export class BatchingTables {
  readonly #tables: Tables;
  readonly #pending = new Map<InsertStatements, PendingRows>();
  #isBatching = false;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  rows(sql: string, ...cells: readonly SqlValue[]): readonly Row[] {
    this.#flush();
    return this.#tables.rows(sql, ...cells);
  }

  change(sql: string, ...cells: readonly SqlValue[]): void {
    this.#flush();
    this.#tables.change(sql, ...cells);
  }

  insert(into: InsertStatements, ...cells: readonly SqlValue[]): void {
    const pending = this.#pending.get(into) ?? { cells: [], rows: 0 };
    this.#pending.set(into, pending);
    pending.cells.push(...cells);
    pending.rows++;
    if (!this.#isBatching || pending.rows === batchRowsMax) this.#flush();
  }

  /** Runs `work` with batching enabled. */
  batch<T>(work: () => T): T {
    this.#isBatching = true;
    try {
      const result = work();
      this.#flush();
      return result;
    } finally {
      this.#isBatching = false;
      this.#pending.clear();
    }
  }

  #flush(): void {
    if (this.#pending.size === 0) return;
    const all = [...this.#pending];
    this.#pending.clear();
    for (const [into, { cells, rows }] of all) this.#tables.change(into[rows - 1] ?? '', ...cells);
  }
}
