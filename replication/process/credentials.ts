/**
 * Resolves how a replica authenticates to its NATS servers: from the URL, a credentials file, or a cluster directory.
 * With `isochron replicate serve`, the replica uses its own key and pins the server's CA.
 */

import { type BusTls, checkServers, splitServerUrls, withoutCredentials } from '../../bus/nats/servers.ts';
import { UsageError } from '../../cluster/errors.ts';
import { clusterPaths, readClusterFiles, readNkey, resolveTlsFiles } from '../../cluster/files/clusterFiles.ts';
import { buildTrustAnchor } from '../../cluster/files/servers/certificates.ts';
import { hostStoreKey } from '../../cluster/files/servers/serverFile.ts';
import { type Caller, findCluster } from '../../cluster/findCluster.ts';
import { resolveServerLogin } from '../../cluster/serverLogin.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import type { Random } from '../../runtime/world/world.ts';
import {
  checkStreamOptions,
  connectJetStream,
  defaultReplicasFor,
  type JetStreamAccess,
  type JetStreamOptions,
} from '../../storage/jetstream/connection.ts';
import { caName, certificateHostName } from '../messages/hosting.ts';
import type { Coordinator } from '../server/coordinator.ts';
import { encryptedCoordinator } from '../server/coordinatorEncrypted.ts';
import { type KeyOwner, ShareKeyring } from '../server/keyring.ts';
import { type CoordinatorAccess, natsCoordinator } from '../server/natsCoordinator.ts';
import { type ReplicaConfig, resolveHostedServers } from './regionFile.ts';

export const natsUrlDefault = 'nats://127.0.0.1:4222';

type CallerSettings = Pick<Caller, 'cwd' | 'env' | 'globals'>;

/**
 * Chooses the server URLs. URLs from the environment are used if they refer to the folder's servers, because they may
 * include credentials. Otherwise the URLs stored in the folder take precedence.
 */
const chooseServerUrls = (envUrls: string | undefined, { nats: storedUrls, lastNats }: ServerSettings): string => {
  if (envUrls === undefined || envUrls === '') return storedUrls ?? lastNats ?? natsUrlDefault;
  if (storedUrls === undefined) return envUrls;
  const parseHosts = (servers: string) => checkServers({ servers, insecure: true }).servers;
  const hosts = parseHosts(storedUrls);
  return parseHosts(envUrls).some((host) => hosts.includes(host)) ? envUrls : storedUrls;
};

/** Returns TLS options that trust the server with this CA key, at any address. */
export const pinnedTls = (caKey: Uint8Array): BusTls => ({
  ca: buildTrustAnchor(caName, caKey),
  name: certificateHostName,
});

/**
 * The connection settings stored in a folder. `region` is the replica's name. `authority` is the pinned CA key, which
 * is set only if `isochron replicate serve` runs the server.
 */
type ServerSettings = Pick<ReplicaConfig, 'region' | 'key' | 'nats' | 'lastNats' | 'authority'>;

/** @throws what `findCluster` throws, FileError, UsageError */
const resolveConnectionOptions = (
  caller: CallerSettings,
  replicaConfig: ServerSettings,
): JetStreamOptions & { readonly domain?: string } => {
  const { authority: caKeyHex, key, region } = replicaConfig;
  const { env, globals } = caller;
  if (globals.nats !== undefined && withoutCredentials(globals.nats) !== globals.nats)
    throw new UsageError(
      '--nats: other users of this machine can see credentials on the command line; put the URL in NATS_URL instead',
    );
  if (globals.dir === undefined) {
    const flagUrls = globals.nats && resolveHostedServers(globals.nats, replicaConfig);
    const servers = flagUrls || chooseServerUrls(env.ISOCHRON_NATS || env.NATS_URL, replicaConfig);
    if (caKeyHex !== undefined)
      return { servers, node: region, seed: nkeyOf(fromHex(key)).seed, tls: pinnedTls(fromHex(caKeyHex)) };
    return { ...resolveServerLogin(caller, servers), node: region };
  }
  const { dir, nats } = findCluster(caller);
  const { config } = readClusterFiles(dir);
  const tls = resolveTlsFiles(dir, config.nats.tls);
  const { seed } = hostStoreKey(readNkey(clusterPaths(dir).key('host')).seed);
  return { servers: config.nats.servers ?? nats, node: region, seed, ...(tls === undefined ? {} : { tls }) };
};

/**
 * Creates the coordinator for a sync group (`share`): the client for the group's storage on the server.
 * @throws what `createJetStreamAccess` throws
 */
export const createShareCoordinator = (
  caller: CallerSettings & Pick<Caller, 'clock' | 'random'>,
  replicaConfig: ReplicaConfig,
  onKeys?: KeyOwner['onKeys'],
  syncSettings?: SyncSettings,
): Coordinator => {
  const { authority: caKeyHex, share } = replicaConfig;
  const isHosted = caKeyHex !== undefined;
  const access = createJetStreamAccess(caller, replicaConfig, syncSettings);
  const coordinator = natsCoordinator(access, share, caller, isHosted);
  return withEncryption(coordinator, replicaConfig, caller.random, onKeys);
};

/** Wraps a coordinator with encryption if the folder has a sync group key. */
export const withEncryption = (
  coordinator: Coordinator,
  { key, oldKeys = [], region, rotation, share, shareKey }: Omit<ReplicaConfig, 'nats'>,
  random: Random,
  onKeys?: KeyOwner['onKeys'],
): Coordinator => {
  if (shareKey === undefined) return coordinator;
  const keyring = new ShareKeyring({ share, region, key, keys: [shareKey, ...oldKeys], rotation, random, onKeys });
  return encryptedCoordinator(coordinator, keyring, share);
};

/** Returns the servers as comma-separated `host:port` addresses. */
export const formatServerAddresses = (nats = ''): string => {
  const { servers } = checkServers({ servers: nats });
  // Drop the loopback address that a replica on the server's own machine uses.
  return servers.filter((server) => servers.length === 1 || !server.startsWith('127.0.0.1:')).join(',');
};

/** Returns the replica's server URLs without credentials. */
export const serverUrlsWithoutCredentials = (caller: CallerSettings, replicaConfig: ReplicaConfig): string =>
  splitServerUrls(resolveConnectionOptions(caller, replicaConfig).servers).map(withoutCredentials).join(',');

/** JetStream settings that apply only while a folder is syncing. Commands that just query the server omit them. */
export type SyncSettings = Pick<
  CoordinatorAccess,
  'isDryRun' | 'clock' | 'maxBytes' | 'onUnderReplicated' | 'onServerRisk' | 'onQuorumChange'
>;

export const createJetStreamAccess = (
  caller: CallerSettings,
  replicaConfig: ServerSettings,
  syncSettings: SyncSettings = {},
): JetStreamAccess => {
  const options = resolveConnectionOptions(caller, replicaConfig);
  const settings = { ...syncSettings, domain: options.domain };
  checkStreamOptions(settings);
  let replicas = 1;
  return {
    ...settings,
    get replicas() {
      return replicas;
    },
    open: async () => {
      const connection = await connectJetStream(options);
      replicas = defaultReplicasFor(connection, options.domain);
      return connection;
    },
  };
};
