/** SQLite tables in memory, which commit without the group commit delay and are closed after the test. */
import { onTestFinished } from 'vitest';
import { openTables } from '../../storage/sqlite/tables.ts';
import type { Tables } from '../../storage/store.ts';

export const memoryTables = (schema: readonly string[]): Tables => {
  const tables = openTables(':memory:', { schema, clock: { after: (_, run) => setImmediate(run) } });
  onTestFinished(() => tables.close());
  return tables;
};
