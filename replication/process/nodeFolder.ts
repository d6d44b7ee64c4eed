/**
 * A folder that a validator syncs through the cluster's JetStream. Its actors are children of the node's supervisor, so
 * the CLI and the web UI can access them like the node's other actors.
 */
import { resolve } from 'node:path';
import { tlsOption } from '../../cluster/files/clusterFiles.ts';
import type { NodeFiles } from '../../cluster/files/nodeFiles.ts';
import { errorText } from '../../protocol/errors.ts';
import type { AnyDefinition } from '../../runtime/core/definition/define.ts';
import { type SupervisorDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import { createActorRef } from '../../runtime/system/ref.ts';
import type { System } from '../../runtime/system/system.ts';
import type { World } from '../../runtime/world/world.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { delay } from '../../timing/waiting.ts';
import { ReplicationError } from '../messages/errors.ts';
import { findOutage } from '../replica/status.ts';
import { replicaEntryKey } from '../replica/transfer/receiving.ts';
import { type CoordinatorAccess, natsCoordinator } from '../server/natsCoordinator.ts';
import { checkFolder, type ReplicaActorSystem, startReplica } from './region.ts';
import { isReplicated, readReplicaConfig, syncGroupNameDefault } from './regionFile.ts';

export interface NodeFolder {
  /** Returns why the folder cannot be synced until someone intervenes. */
  findProblem(): string | undefined;
  stop(): Promise<void>;
}

export interface NodeFolderOptions {
  readonly files: NodeFiles;
  /** The `folder` field of the node configuration. */
  readonly folder: NonNullable<NodeFiles['config']['folder']>;
  /** The NATS server URLs. */
  readonly servers: readonly string[];
  readonly world: Pick<World, 'clock' | 'random' | 'log' | 'jetStream'>;
  /** The running node. */
  readonly system: System;
  /** Ends the wait for the server. */
  readonly signal: AbortSignal;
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
export const startNodeFolder = async (options: NodeFolderOptions): Promise<NodeFolder> => {
  const { files, folder, world, system } = options;
  const { name } = files.config;
  const path = resolve(files.dir, folder.path);
  checkFolder(path);
  let refusal: string | undefined;
  const { context, stop } = await startReplica({
    folder: path,
    region: await chooseReplicaName(options, path),
    onFailure: (error) => {
      refusal = describeRefusal(error) ?? refusal;
    },
    onRound: () => {
      refusal = undefined;
    },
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
  return { findProblem: () => refusal ?? findOutage(context), stop };
};

const describeRefusal = (error: unknown): string | undefined => {
  if (!(error instanceof ReplicationError)) return undefined;
  if (error.code === 'REGION_TAKEN')
    return "another folder has used this replica's name. If the right disk is mounted, move .isochron/ out of the folder";
  return ['KEY_DIFFERS', 'STRATEGY_DIFFERS'].includes(error.code) ? error.message : undefined;
};

/** A cluster that is younger than this has no earlier folders, so its actors need not wait for JetStream. */
const newClusterMs = 60_000;
const nameLookupRetryMs = 2_000;
/** Leaves space for a suffix in a replica's name. */
const namePrefixLengthMax = 28;

/**
 * A replica's name belongs to one `.isochron/` directory permanently, because vector clocks count the changes of each name.
 * The folder of a replaced node therefore needs another name than its predecessor.
 */
const chooseReplicaName = async (options: NodeFolderOptions, path: string): Promise<string> => {
  const { config, snapshot } = options.files;
  const prefix = `${config.name.slice(0, namePrefixLengthMax)}-`;
  if (isReplicated(path)) {
    const { region } = readReplicaConfig(path);
    return region.startsWith(prefix) ? region : config.name;
  }
  const ageMs = options.world.clock.now() - Number(snapshot.issuedAtNs / 1_000_000n);
  if (snapshot.seq === 1 && Math.abs(ageMs) < newClusterMs) return config.name;
  const registrations = await listRegistrations(options);
  let name = config.name;
  for (let number = 2; registrations.includes(replicaEntryKey(name)); number++) name = `${prefix}${number}`;
  return name;
};

/** Retries until JetStream is available, which may take as long as the replacement itself. */
const listRegistrations = async (options: NodeFolderOptions): Promise<readonly string[]> => {
  const { folder, signal, world } = options;
  for (;;) {
    const coordinator = natsCoordinator(
      createNodeJetStreamAccess(options),
      folder.share ?? syncGroupNameDefault,
      world,
    );
    try {
      return await coordinator.listEntryKeys(replicaEntryKey(''));
    } catch (error) {
      world.log.warn('link_failed', { error: errorText(error) });
    } finally {
      await coordinator.close();
    }
    await delay(world.clock, nameLookupRetryMs, signal);
  }
};

const bytesPerMb = 1_048_576;

/**
 * Opens dedicated JetStream connections for folder sync. The node's connection cannot be reused, because the sync
 * coordinator closes every connection that it is given.
 */
const createNodeJetStreamAccess = ({
  files: { config, dir, memberSeed, parameters },
  servers,
  world,
}: NodeFolderOptions): CoordinatorAccess => ({
  serverBytesMax: parameters.storeFileMb * bytesPerMb,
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
