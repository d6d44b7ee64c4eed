/**
 * Implements `isochron migrate`. It converts the keyed actors and durable jobs on a NATS server from the stream layout
 * of earlier releases to the commit log, and changes their shard counts.
 */
import { IsochronError } from '../../../protocol/errors.ts';
import { findUnmigrated, type MigratedCounts, migrate } from '../../../storage/commitLog/migration.ts';
import { readyState, registeredStates, reshardingTarget } from '../../../storage/commitLog/registry.ts';
import { reshard } from '../../../storage/commitLog/resharding.ts';
import { namespaceOf, withoutNamespace } from '../../../storage/distributed/layout.ts';
import { findRunningActors } from '../../../storage/distributed/storedItems.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { Random } from '../../world/world.ts';
import { ActorsRunningError } from './restore/target.ts';
import { clusterOf, openServer, type ServerOptions } from './stores.ts';

export interface MigrateOptions {
  readonly server: string;
  readonly login: ServerOptions;
  /** The namespace to migrate. By default, all namespaces are migrated. */
  readonly namespace: string | undefined;
  /** The name of one definition, without its namespace. The default is all definitions. */
  readonly actor?: string | undefined;
  /** The new shard count. By default, each definition keeps its current count. */
  readonly shards?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly onWarning?: (text: string) => void;
  readonly onResharded: (actor: string, shards: number) => void;
  readonly onMigrated: (actor: string, counts: MigratedCounts) => void;
}

/** @throws ActorsRunningError before anything is changed, or the errors of `migrate` */
export const migrateLayout = async (options: MigrateOptions): Promise<void> => {
  const { server, login, namespace, actor, shards, clock, random, onMigrated, onResharded } = options;
  const cluster = clusterOf(login);
  const { broker, close } = await openServer(server, login, 'migrate', clock);
  try {
    const unmigratedNames = await findUnmigrated(broker, cluster, actor);
    const layoutStates = await registeredStates(broker, cluster);
    /** Returns the shard count to change to, if any. Without `shards`, only an interrupted resharding is completed. */
    const newShardCount = (name: string): number | undefined => {
      if (shards === undefined) return reshardingTarget(layoutStates.get(name));
      return layoutStates.get(name) === readyState(shards) ? undefined : shards;
    };
    const allNames = [...new Set([...unmigratedNames, ...layoutStates.keys()])].sort();
    const namespaces = [...new Set(allNames.map(namespaceOf))];
    if (namespace !== undefined && namespaces.length > 0 && !namespaces.includes(namespace))
      options.onWarning?.(
        `the namespace '${namespace}' has no keyed actors or durable jobs; the server has these namespaces: '${namespaces.join("', '")}'`,
      );
    const selectedNames = allNames
      .filter((name) => actor === undefined || withoutNamespace(name) === actor)
      .filter((name) => namespace === undefined || namespaceOf(name) === namespace);
    if (actor !== undefined && selectedNames.length === 0)
      throw new IsochronError('NOT_FOUND', 404, `the server has no keyed actors or durable jobs named '${actor}'`);
    const addresses = selectedNames
      .filter((name) => unmigratedNames.includes(name) || newShardCount(name) !== undefined)
      .map((name) => ({ cluster, name }));
    const [runningActor] = addresses.length === 0 ? [] : await findRunningActors(broker, addresses, clock);
    if (runningActor !== undefined) throw new ActorsRunningError(server, runningActor);
    for (const address of addresses) {
      if (unmigratedNames.includes(address.name))
        onMigrated(address.name, await migrate({ broker, address, clock }, shards));
      const shardCount = newShardCount(address.name);
      if (shardCount === undefined) continue;
      await reshard({ broker, address, clock, random }, shardCount);
      onResharded(address.name, shardCount);
    }
  } finally {
    close();
  }
};
