/** Access to the database of a stopped replica, for the commands that set a folder up before it is synced. */
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { retentionKey } from '../replica/history/retention.ts';
import { openReplica, type Replica } from '../replica/replica.ts';
import { databasePathIn, openExclusive, readReplicaConfig } from './regionFile.ts';

const withStoppedReplica = async (folder: string, clock: Clock, use: (replica: Replica) => unknown): Promise<void> => {
  const { region } = readReplicaConfig(folder);
  const tables = new NodeTables(databasePathIn(folder), clock);
  try {
    await use(openExclusive(folder, () => openReplica(region, tables.open, clock)));
  } finally {
    tables.close();
  }
};

/** @throws StoreError if another process is syncing the folder */
export const assertStopped = (folder: string, clock: Clock): Promise<void> =>
  withStoppedReplica(folder, clock, () => undefined);

/**
 * Stores how long old versions are retained.
 * @throws StoreError if another process is syncing the folder
 */
export const saveRetention = (folder: string, clock: Clock, retentionMs: number): Promise<void> =>
  withStoppedReplica(folder, clock, ({ records, tables }) =>
    tables.write(() => records.setMetadata(retentionKey, retentionMs)),
  );
