/**
 * Migrates the `meta` row `log_bypassed` and the triggers `bypass_*`, which releases 0.8 to 0.10 stored in clusters of
 * one or two validators. The row is 1 if a rollback to 0.7 has changed the tables since the last log entry was applied.
 * The triggers clear it when `log_at` is updated, so they are harmless if a snapshot from 0.10 brings them back.
 */
import type { Tables } from '../store.ts';
import type { ReplicatedTables } from './tables.ts';

/** Adopts the changes that bypassed the log, and removes the row and its triggers. Call it before the first catch-up. */
export const migrateBypassFlag = async (localTables: Tables, tables: ReplicatedTables): Promise<void> => {
  const [flag] = localTables.row("SELECT value FROM meta WHERE name = 'log_bypassed'") ?? [];
  if (flag === undefined) return;
  if (flag === 1) await tables.adoptDirectWrites();
  const triggers = localTables.rows("SELECT name FROM sqlite_schema WHERE type = 'trigger' AND name LIKE 'bypass_%'");
  await localTables.write(() => {
    for (const [name] of triggers) localTables.change(`DROP TRIGGER "${name}"`);
    localTables.change("DELETE FROM meta WHERE name = 'log_bypassed'");
  });
};
