/** Batches SQLite inserts into multi-row statements. */
import type { Row, SqlValue, Tables } from '../../storage/store.ts';

/** Maximum rows per INSERT. The per-statement overhead is about the cost of one row, so larger batches gain little. */
const batchRowsMax = 16;

/** A table's INSERT statements, one for each row count from 1 to `batchRowsMax`. */
type InsertStatements = readonly string[];

/**
 * Builds the INSERT statements for a table.
 * @param conflictColumn the conflict column, if existing rows should be replaced
 */
export const buildInsertStatements = (
  table: string,
  columns: readonly string[],
  conflictColumn?: string,
): InsertStatements => {
  const rowPlaceholders = `(${columns.map(() => '?').join(', ')})`;
  const assignments = columns.map((name) => `${name} = excluded.${name}`).join(', ');
  const upsertClause =
    conflictColumn === undefined ? '' : ` ON CONFLICT (${conflictColumn}) DO UPDATE SET ${assignments}`;
  const buildStatement = (rowCount: number): string =>
    `INSERT INTO ${table} (${columns.join(', ')}) VALUES ${Array(rowCount).fill(rowPlaceholders).join(', ')}${upsertClause}`;
  return Array.from({ length: batchRowsMax }, (_, i) => buildStatement(i + 1));
};

/** Rows buffered for insertion. */
interface PendingRows {
  readonly values: SqlValue[];
  rowCount: number;
}

/** Wraps a database and batches consecutive inserts. Any other statement flushes the buffered rows first. */
export class BatchingTables {
  readonly #tables: Tables;
  readonly #pending = new Map<InsertStatements, PendingRows>();
  #isBatching = false;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  rows(sql: string, ...values: readonly SqlValue[]): readonly Row[] {
    this.#flush();
    return this.#tables.rows(sql, ...values);
  }

  change(sql: string, ...values: readonly SqlValue[]): void {
    this.#flush();
    this.#tables.change(sql, ...values);
  }

  insert(statements: InsertStatements, ...values: readonly SqlValue[]): void {
    const pending = this.#pending.get(statements) ?? { values: [], rowCount: 0 };
    this.#pending.set(statements, pending);
    pending.values.push(...values);
    pending.rowCount++;
    if (!this.#isBatching || pending.rowCount === batchRowsMax) this.#flush();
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
    const batches = [...this.#pending];
    this.#pending.clear();
    for (const [statements, { values, rowCount }] of batches)
      this.#tables.change(statements[rowCount - 1] ?? '', ...values);
  }
}
