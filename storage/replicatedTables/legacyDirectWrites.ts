/**
 * Reads the row `log_bypassed` of a delivery database. After a rollback to release 0.7 or earlier, a pair of validators
 * wrote to one database without the log. Triggers of releases 0.8 to 0.10 set the row after such a write, and clear it
 * when `log_at` is next updated.
 */
import type { Tables } from '../store.ts';

/** Returns whether a row has changed since the last log entry was applied. */
export const wasLogBypassed = (tables: Tables): boolean =>
  tables.row("SELECT 1 FROM meta WHERE name = 'log_bypassed' AND value = 1") !== undefined;
