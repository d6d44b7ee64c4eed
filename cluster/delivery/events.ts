/** Reads the secret-sharing audit log from the database of a stopped validator, or from a backup of it. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listEvents } from '../../actors/delivery/auditLog.ts';
import { deliverySchema } from '../../actors/delivery/storage/schema.ts';
import type { DeliveryEvent } from '../../protocol/delivery/verbs.ts';
import type { VerbRequest } from '../../protocol/verbs.ts';
import { copyUntilEof } from '../../storage/copyUntilEof.ts';
import { StoreError } from '../../storage/errors.ts';
import { openTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { FileError } from '../errors.ts';

/**
 * Reads the events from a copy, so that the file is not modified.
 * @throws FileError for an unrelated or damaged file
 */
export const readDeliveryEvents = (
  file: string,
  request: VerbRequest<'delivery.log'>,
  clock: Pick<Clock, 'after'>,
): readonly DeliveryEvent[] => {
  const folder = mkdtempSync(join(tmpdir(), 'isochron-log-'));
  try {
    const copy = join(folder, 'delivery.sqlite');
    for (const suffix of ['', '-wal'])
      if (existsSync(`${file}${suffix}`)) copyUntilEof(`${file}${suffix}`, `${copy}${suffix}`);
    const tables = openTables(copy, { clock, schema: deliverySchema });
    try {
      // A database from release 0.2 or 0.3 has no audit log.
      if (tables.row("SELECT 1 FROM sqlite_schema WHERE name = 'event'") === undefined) return [];
      const events: DeliveryEvent[] = [];
      for (let page = listEvents(tables, request).events; page.length > 0; ) {
        events.push(...page);
        page = listEvents(tables, { ...request, after: page.at(-1) }).events;
      }
      return events;
    } finally {
      tables.close();
    }
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw new FileError(file, '', "expected a validator's delivery.sqlite, or a backup of it", error);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
};
