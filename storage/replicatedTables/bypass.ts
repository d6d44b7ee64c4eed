/**
 * Detects writes that bypassed the replicated log. Up to 0.7, a pair of validators wrote its deliveries to one database
 * directly, and it does so again after a rollback. Triggers record such a write, because they run under any release.
 */
import type { Tables } from '../store.ts';

const flag = "name = 'log_bypassed'";

/** Returns whether a row has changed since the last log entry was applied. */
export const wasLogBypassed = (tables: Tables): boolean =>
  tables.row(`SELECT 1 FROM meta WHERE ${flag} AND value = 1`) !== undefined;

/** Creates the triggers that are missing. Must be called inside `write`. */
export const watchForBypass = (tables: Tables): void => {
  const unwatchedTables = tables.rows(
    `SELECT name FROM sqlite_schema WHERE type = 'table' AND name <> 'meta' AND name NOT LIKE 'sqlite_%'
     EXCEPT SELECT tbl_name FROM sqlite_schema WHERE name LIKE 'bypass_%'`,
  );
  if (unwatchedTables.length === 0) return;
  const setFlagAfter = (trigger: string, condition: string, value: number): number =>
    tables.change(
      `CREATE TRIGGER IF NOT EXISTS "bypass_${trigger}" AFTER ${condition}
       BEGIN UPDATE meta SET value = ${value} WHERE ${flag} AND value <> ${value}; END`,
    );
  tables.change("INSERT INTO meta VALUES ('log_bypassed', 0) ON CONFLICT DO NOTHING");
  // Every release updates `log_at` at the end of a transaction that applies log entries.
  setFlagAfter('cleared', "UPDATE ON meta WHEN new.name = 'log_at'", 0);
  for (const [table] of unwatchedTables)
    for (const operation of ['INSERT', 'UPDATE', 'DELETE'])
      setFlagAfter(`${table}_${operation}`, `${operation} ON "${table}"`, 1);
};
