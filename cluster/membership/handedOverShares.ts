/** Erases the sealed secret shares of a removed validator, which no later confirmation or resharing would reach. */
import { existsSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readMeta, sealedDiskKeyEntry } from '../../actors/delivery/diskKeys.ts';
import { listBackupNames, unreplicatedSuffix } from '../../actors/delivery/storage/backups.ts';
import { deliverySchema, deliveryTablesName } from '../../actors/delivery/storage/schema.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { openBackups } from '../../storage/sqlite/backups.ts';
import { openTables } from '../../storage/sqlite/tables.ts';
import type { OpenTables } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { nodePaths } from '../files/nodeFiles.ts';

/** The tables have followed the replicated log, have no change beside it, and are not waiting for a restore. */
const isInLogSql = `SELECT max(name = 'log_at') AND NOT max(name = 'lost' OR (name = 'log_bypassed' AND value = 1)) FROM meta`;

/**
 * Call this once the validator's server has left JetStream, because the other servers then have the delivery log. It
 * keeps whatever the remaining members could not recover from that log.
 * @param open the node's own connections, if it is running in this process
 */
export const eraseHandedOverShares = (dir: string, members: readonly Member[], clock: Clock, open?: OpenTables) => {
  const paths = nodePaths(dir);
  const database = paths.tables(deliveryTablesName);
  if (!existsSync(database)) return;
  const tables = open?.(deliveryTablesName, deliverySchema) ?? openTables(database, { clock, schema: deliverySchema });
  const isReadable = members.some(({ kexKey }) => readMeta(tables, sealedDiskKeyEntry(kexKey)) !== undefined);
  const isHandedOver = isReadable && tables.row(isInLogSql)?.[0] === 1;
  tables.close();
  if (!isHandedOver) return;
  const backupNames = listBackupNames({ backups: openBackups(paths.backups, clock) });
  const backups = backupNames.filter((name) => !name.includes(unreplicatedSuffix));
  for (const file of [...backups.map((name) => join(paths.backups, name)), database]) {
    writeFileSync(file, new Uint8Array(statSync(file).size), { flag: 'r+', flush: true });
    rmSync(file);
  }
};
