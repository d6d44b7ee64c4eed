/** Moves keyed actors and durable jobs on a NATS server from the stream-per-shard layout to the commit log. */
import { standaloneClusterName } from '../../../bus/findProcesses.ts';
import { findUnmigrated, type MigratedCounts, migrate } from '../../../storage/commitLog/migration.ts';
import { namespaceOf } from '../../../storage/commitLog/names.ts';
import { findRunningActors } from '../../../storage/distributed/storedItems.ts';
import type { Clock } from '../../../timing/clock.ts';
import { ActorsRunningError } from './restoreRecords.ts';
import { openServer, type ServerOptions } from './stores.ts';

export interface MigrateOptions {
  readonly server: string;
  readonly login: ServerOptions;
  /** The default is all namespaces. */
  readonly namespace: string | undefined;
  readonly clock: Clock;
  readonly onMigrated: (actor: string, counts: MigratedCounts) => void;
}

/** @throws ActorsRunningError before anything is changed, or the errors of `migrate` */
export const migrateLayout = async (options: MigrateOptions): Promise<void> => {
  const { server, login, namespace, clock, onMigrated } = options;
  const { broker, close } = await openServer(server, login, 'migrate', clock);
  try {
    const addresses = (await findUnmigrated(broker, standaloneClusterName))
      .filter((name) => namespace === undefined || namespaceOf(name) === namespace)
      .map((name) => ({ cluster: standaloneClusterName, name }));
    const [running] = addresses.length === 0 ? [] : await findRunningActors(broker, addresses, clock);
    if (running !== undefined) throw new ActorsRunningError(server, running);
    for (const address of addresses) onMigrated(address.name, await migrate({ broker, address, clock }));
  } finally {
    close();
  }
};
