/** Access to the database of a stopped replica, for the commands that set a folder up before it is synced. */
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Clock } from '../../timing/clock.ts';
import { retentionKey } from '../replica/history/retention.ts';
import { openReplica, type Replica } from '../replica/replica.ts';
import { databasePathIn, openExclusive, readReplicaConfig } from './regionFile.ts';

const withStoppedReplica = async <T>(
  folder: string,
  clock: Clock,
  use: (replica: Replica) => T,
): Promise<Awaited<T>> => {
  const { region } = readReplicaConfig(folder);
  const tables = new NodeTables(databasePathIn(folder), clock);
  try {
    return await use(openExclusive(folder, () => openReplica(region, tables.open, clock)));
  } finally {
    tables.close();
  }
};

/** @throws StoreError if another process is syncing the folder */
export const assertStopped = (folder: string, clock: Clock): Promise<void> =>
  withStoppedReplica(folder, clock, () => undefined);

/**
 * Returns how long old versions are retained, or undefined for the default.
 * @throws StoreError if another process is syncing the folder
 */
export const readRetention = (folder: string, clock: Clock): Promise<number | undefined> =>
  withStoppedReplica(folder, clock, ({ records }) => records.metadata(retentionKey) as number | undefined);

/**
 * Stores how long old versions are retained. Undefined selects the default.
 * @throws StoreError if another process is syncing the folder
 */
export const saveRetention = async (folder: string, clock: Clock, retentionMs: number | undefined): Promise<void> => {
  await withStoppedReplica(folder, clock, ({ records, tables }) =>
    tables.write(() =>
      retentionMs === undefined ? records.removeMetadata(retentionKey) : records.setMetadata(retentionKey, retentionMs),
    ),
  );
};
