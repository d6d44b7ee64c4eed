/**
 * Finds where the actors of a cluster's application are stored, and how to log in there. Keyed actors and singletons on
 * validators share the cluster's JetStream account. All other durable actors are in the store of their own node.
 */

import { existsSync } from 'node:fs';
import { BusDeniedError } from '../bus/errors.ts';
import { splitServerUrls } from '../bus/nats/servers.ts';
import { validatorNamesOf } from '../protocol/membership/types.ts';
import { readLocalStates } from '../storage/embedded/storedItems.ts';
import { JetStreamBroker } from '../storage/jetstream/broker.ts';
import { connectJetStream, type StreamOptions } from '../storage/jetstream/connection.ts';
import { openStoreCopy } from '../storage/sqlite/copyStore.ts';
import type { Clock } from '../timing/clock.ts';
import { UsageError } from './errors.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readMembership,
  readNkey,
  tlsOption,
} from './files/clusterFiles.ts';
import { type NodeConfigJson, nodeConfigSchema } from './files/configSchema.ts';
import { nodePaths } from './files/nodeFiles.ts';
import { readValidatedJson } from './files/read.ts';
import { withOwnServerFirst } from './files/servers/addresses.ts';
import { readCurrentServers } from './files/servers/currentServers.ts';
import { configuredServerNames, hostStoreKey, readServerFile } from './files/servers/serverFile.ts';
import { storageServers } from './files/servers/storageServers.ts';
import { type Caller, findCluster } from './findCluster.ts';
import { clusterNameOf, probeServerInfo } from './host/servers/serverInfo.ts';
import type { CommandLogin } from './serverLogin.ts';

/** A login to a cluster's JetStream account. */
export interface StoreLogin extends CommandLogin {
  readonly servers: string;
  readonly cluster: string;
  readonly replicas: number;
}

export const readNodeConfig = (dir: string): NodeConfigJson =>
  readValidatedJson(nodePaths(dir).config, nodeConfigSchema);

/** @throws FileError */
export const validatorStoreLogin = (dir: string, config: NodeConfigJson): StoreLogin => {
  const { url, servers: allServers = [url], tls } = config.nats;
  const { snapshot } = readMembership(nodePaths(dir).membership, config);
  const knownUrls = withOwnServerFirst(allServers, readServerFile(dir)?.url);
  const { replicas, urls } = storageServers(snapshot, configuredServerNames({ config, dir }), knownUrls);
  return {
    servers: urls.join(),
    seed: readNkey(nodePaths(dir).memberKey).seed,
    ...tlsOption(dir, tls),
    cluster: config.cluster,
    replicas,
  };
};

/** @throws FileError */
export const clusterReplicaCount = (files: ClusterFiles): number =>
  storageServers(readClusterMembership(files).snapshot, configuredServerNames(files), []).replicas;

/** Returns the directories of a cluster's members that are on this machine. */
export const listNodeDirs = (dir: string): readonly { readonly dir: string; readonly role: string }[] =>
  readClusterMembership(readClusterFiles(dir))
    .snapshot.members.map(({ name, role }) => ({ dir: clusterPaths(dir).node(name), role }))
    .filter((node) => existsSync(node.dir));

/**
 * Returns a login that the cluster's servers accept. Servers that validators run themselves do not know the key of
 * `isochron up`, and log each refused login as an error, so they are offered the validators' keys first.
 * @throws UsageError if the directory has no accepted key; FileError, or the errors of the connection
 */
export const clusterStoreLogin = async (
  caller: Pick<Caller, 'cwd' | 'env' | 'globals'>,
  dir: string,
  url?: string,
): Promise<StoreLogin> => {
  const files = readClusterFiles(dir);
  const { cluster, nats } = files.config;
  const { nats: firstUrl, record } = findCluster({ ...caller, globals: { ...caller.globals, dir } });
  const { servers: fallbackUrls = [] } = readCurrentServers(files);
  const servers = url ?? [...new Set([...splitServerUrls(firstUrl), ...fallbackUrls])].join();
  const hostKey = clusterPaths(dir).key('host');
  const hostSeeds = existsSync(hostKey) ? [hostStoreKey(readNkey(hostKey).seed).seed] : [];
  const validators = validatorNamesOf(readClusterMembership(files).snapshot);
  // Unsealing needs cryptographic code that would slow down the start of every `isochron status`.
  const { findNodeSeed } = await import('./files/sealedKeys.ts');
  const validatorSeeds = validators.flatMap((name) => findNodeSeed(files, name, 'memberKey') ?? []);
  const mayKnowHost = record !== undefined || nats.servers === undefined;
  const seeds = mayKnowHost ? [...hostSeeds, ...validatorSeeds] : [...validatorSeeds, ...hostSeeds];
  const shared = { servers, ...tlsOption(dir, nats.tls), cluster, replicas: clusterReplicaCount(files) };
  for (const seed of seeds) if (await isAccepted({ ...shared, seed })) return { ...shared, seed };
  throw new UsageError(
    `${dir} has no key for the cluster's stored actors; run this command on a validator's machine, with that node's directory, or put keys/system.nk back`,
  );
};

const isAccepted = async (login: StoreLogin): Promise<boolean> => {
  try {
    await (await connectJetStream({ ...login, node: 'operator' })).close();
    return true;
  } catch (error) {
    if (error instanceof BusDeniedError) return false;
    throw error;
  }
};

const serverInfoTimeoutMs = 2_000;

/** Returns the name of the cluster that a server was configured for, or undefined if it is not a cluster's server. */
export const findClusterOfServer = async (urls: string, clock: Clock): Promise<string | undefined> => {
  const infos = await Promise.all(splitServerUrls(urls).map((url) => probeServerInfo(url, clock, serverInfoTimeoutMs)));
  const info = infos.find((candidate) => candidate !== undefined);
  return info && clusterNameOf(info);
};

/** Returns those of the given clusters that have streams of durable actors in the login's account. */
export const findClustersWithActors = async (
  login: Omit<CommandLogin, 'domain'> & Pick<StreamOptions, 'domain'>,
  clusters: readonly string[],
  clock: Clock,
): Promise<readonly string[]> => {
  const connection = await connectJetStream({ ...login, node: 'operator' });
  try {
    const streams = await new JetStreamBroker(connection, { replicas: 1, domain: login.domain }, clock).streamNames();
    const hasActors = (cluster: string): boolean => {
      const prefixes = ['store', 'keyed', 'actor'].map((kind) => `isochron-${cluster}-${kind}-`);
      return streams.some(
        (name) => name === `KV_isochron-${cluster}-actors` || prefixes.some((prefix) => name.startsWith(prefix)),
      );
    };
    return clusters.filter(hasActors);
  } finally {
    await connection.close();
  }
};

/** Checks whether a node's own store holds any durable actor. The node may be running. */
export const hasOwnActors = (nodeDir: string): boolean => {
  const file = nodePaths(nodeDir).store;
  if (!existsSync(file)) return false;
  const store = openStoreCopy(file);
  try {
    return readLocalStates(store).next().done !== true;
  } finally {
    store.close();
  }
};
