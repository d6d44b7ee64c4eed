/**
 * A folder that a validator syncs through the cluster's JetStream. Its actors are children of the node's supervisor, so
 * the CLI and the web UI can access them like the node's other actors.
 */
import { resolve } from 'node:path';
import { tlsOption } from '../../cluster/files/clusterFiles.ts';
import type { NodeFiles } from '../../cluster/files/nodeFiles.ts';
import type { AnyDefinition } from '../../runtime/core/definition/define.ts';
import { type SupervisorDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import { createActorRef } from '../../runtime/system/ref.ts';
import type { System } from '../../runtime/system/system.ts';
import type { World } from '../../runtime/world/world.ts';
import { connectJetStream, type JetStreamAccess } from '../../storage/jetstream/connection.ts';
import { natsCoordinator } from '../server/natsCoordinator.ts';
import { type ReplicaActorSystem, type RunningReplica, startReplica } from './region.ts';

export interface NodeFolderOptions {
  readonly files: NodeFiles;
  /** The `folder` field of the node configuration. */
  readonly folder: NonNullable<NodeFiles['config']['folder']>;
  /** The NATS server URLs. */
  readonly servers: readonly string[];
  readonly world: Pick<World, 'clock' | 'random' | 'log' | 'jetStream'>;
  /** The running node. */
  readonly system: System;
}

/**
 * Restart backoff for the folder. The delays are long enough that a failing folder never exhausts the node's restart
 * budget.
 */
const folderBackoff = { minMs: 5_000, maxMs: 60_000, resetAfterMs: 60_000 };

/**
 * Starts syncing the folder. Call `stop` on the result after the node's supervision tree has stopped.
 * @throws FileError, UsageError, StoreError
 */
export const startNodeFolder = (options: NodeFolderOptions): Promise<RunningReplica> => {
  const { files, folder, world, system } = options;
  const { name } = files.config;
  return startReplica({
    folder: resolve(files.dir, folder.path),
    region: name,
    share: folder.share,
    strategy: 'lww',
    clock: world.clock,
    random: world.random,
    log: world.log,
    coordinator: ({ share }) => natsCoordinator(createNodeJetStreamAccess(options), share, world),
    supervise: (tree, folderWorld): ReplicaActorSystem => {
      system.supervisor(name).add(supervisor(withFolderIdentity(tree, folderWorld), { backoff: folderBackoff }));
      return {
        actor: (actor) => createActorRef(system, system.idOf(actor)),
        tree: () => system.tree(),
        stop: () => system.exited,
      };
    },
  });
};

/**
 * Opens dedicated JetStream connections for folder sync. The node's connection cannot be reused, because the sync
 * coordinator closes every connection that it is given.
 */
const createNodeJetStreamAccess = ({
  files: { config, dir, memberSeed },
  servers,
  world,
}: NodeFolderOptions): JetStreamAccess => ({
  get replicas() {
    return world.jetStream?.replicas ?? 1;
  },
  isPlacementManaged: world.jetStream?.isPlacementManaged,
  clock: world.clock,
  onQuorumChange: world.jetStream?.onQuorumChange,
  open: () => connectJetStream({ servers, node: config.name, seed: memberSeed, ...tlsOption(dir, config.nats.tls) }),
});

/**
 * Makes the folder's actors use the folder's identity and metrics. Changes are signed with the folder's key rather than
 * the node's, so that `isochron replicate` can sync the same folder later. The metrics are separate because the node's
 * registry does not define them.
 */
const withFolderIdentity = (tree: SupervisorDefinition, { identity, metrics }: World): SupervisorDefinition => {
  const adapt = (definition: AnyDefinition): AnyDefinition => {
    const { effects } = definition;
    if (effects === undefined) return definition;
    return { ...definition, effects: (world) => effects(Object.assign({ ...world }, { identity, metrics })) };
  };
  return {
    ...tree,
    children: tree.children.map((child) =>
      child.kind === 'actor' ? { ...child, definition: adapt(child.definition) } : child,
    ),
  };
};
