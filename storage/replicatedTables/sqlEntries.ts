/**
 * Reads the log entries that contain SQL instead of command names. Releases up to 0.3 always wrote them, and releases
 * up to 0.10 write them until every peer has replied. Once an entry with names has been applied, they are rejected.
 */
import { StoreError } from '../errors.ts';
import type { Tables } from '../store.ts';
import { type Change, type CommandRegistry, normalizeSql, type SqlCommand } from './commands.ts';

/** The `meta` row which records that the log has switched to named commands. */
const commandsMarker = 'log_commands';

/** The only statement that release 0.2 logged and that has no command. */
const formerSql = 'INSERT INTO client VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET public_key = excluded.public_key';

/** Makes all nodes reject SQL from this entry on. Must be called inside `write`. */
export const endSqlEntries = (tables: Tables): void =>
  void tables.change('INSERT INTO meta VALUES (?, ?) ON CONFLICT DO NOTHING', commandsMarker, 1);

/**
 * Returns the commands without their names, which skips their checks. The writer has validated them, and releases up
 * to 0.3 did not log the data that the checks need.
 * @throws StoreError if a statement is unknown, or if the log has switched to named commands
 */
export const readSqlEntry = (tables: Tables, registry: CommandRegistry, changes: readonly Change[]): SqlCommand[] => {
  if (changes.length > 0 && tables.row('SELECT 1 FROM meta WHERE name = ?', commandsMarker) !== undefined)
    throw new StoreError(
      'STORE_INVALID',
      'the log',
      'an entry contains raw SQL, although all nodes support named commands',
    );
  return changes.map(([sql, cells]) => ({
    name: '',
    sql: normalizeSql(sql) === formerSql ? sql : registry.findBySql(sql, cells).sql,
    cells,
  }));
};
