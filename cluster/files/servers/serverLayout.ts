/** Migrates a cluster from one shared NATS server to one server per validator, the layout that `init` creates. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isLoopback } from '../../../bus/nats/servers.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { Random } from '../../../runtime/world/world.ts';
import { UsageError } from '../../errors.ts';
import { findFreePorts, portsPerServer, serversMax } from '../../host/servers/ports.ts';
import { type ClusterFiles, clusterPaths, readNkey } from '../clusterFiles.ts';
import { type ClusterConfigJson, type NodeConfigJson, nodeConfigSchema } from '../configSchema.ts';
import { nodePaths, tlsFiles } from '../nodeFiles.ts';
import { readTextIfExists, readValidatedJson } from '../read.ts';
import { jsonText, type PendingFile, readableFile, writeFilesAtomic } from '../write.ts';
import { hostAndPort, withOwnServerFirst } from './addresses.ts';
import { createCertificates, findClusterCa, foreignCaError } from './certificateFiles.ts';
import { initialValidatorNames, prepareServerFile, type ServerJson } from './serverFile.ts';
import { createServerFiles, type PlannedServer, planServer } from './serverPlan.ts';

interface Server extends PlannedServer {
  /** The validator that runs the server. */
  readonly name: string;
}

/**
 * Returns the validators that can have their own server: validator-1, validator-2 and so on, stopping at the first gap.
 */
const listEligibleValidators = ({ dir }: ClusterFiles, { members }: Snapshot): readonly string[] => {
  const isLocalValidator = (name: string): boolean =>
    members.some((member) => member.name === name && member.role === 'validator') &&
    existsSync(clusterPaths(dir).node(name));
  const names = initialValidatorNames(serversMax);
  const firstGapIndex = names.findIndex((name) => !isLocalValidator(name));
  return firstGapIndex === -1 ? names : names.slice(0, firstGapIndex);
};

/**
 * Returns how many validators could get their own server. It is 0 if they already have one, or if there is only one
 * validator.
 */
export const countMissingServers = (files: ClusterFiles, snapshot: Snapshot): number => {
  const count = files.config.nats.servers === undefined ? listEligibleValidators(files, snapshot).length : 0;
  return count > 1 ? count : 0;
};

/**
 * Updates the cluster and node files to give each validator its own server.
 * @param requestedUrls the server URLs in validator order. Default: local ports, if the existing server is local
 * @returns the nodes whose files changed
 * @throws UsageError; FileError
 */
export const migrateToServerPerValidator = async (
  files: ClusterFiles,
  snapshot: Snapshot,
  requestedUrls: readonly string[] | undefined,
  random: Random,
): Promise<readonly string[]> => {
  const { config, dir } = files;
  const count = countMissingServers(files, snapshot);
  if (count === 0)
    throw new UsageError('each validator already has its own nats-server, or there is only one validator');
  assertNoJetStreamData(dir);
  const names = listEligibleValidators(files, snapshot);
  const servers =
    requestedUrls === undefined
      ? await planLocalServers(config.nats, names, random)
      : planServersFromUrls(config.nats, requestedUrls, names);
  const hasTls = servers.some(({ url }) => url.startsWith('tls://'));
  if (hasTls) assertNoForeignCa(dir);
  const urls = servers.map(({ url }) => url);
  const [firstServer] = servers;
  if (firstServer === undefined) return [];
  const { nodeUrls: _, ...nats } = config.nats;
  const newNatsConfig: ClusterConfigJson['nats'] = {
    ...nats,
    url: firstServer.url,
    websocketPort: firstServer.websocketPort,
    servers: urls,
    ...(hasTls ? { tls: { caFile: tlsFiles.caFile } } : {}),
  };
  const changedNodes = listNodeNames(dir);
  const nodeConfigFiles = changedNodes.map((name) => {
    const ownUrl = servers.find((server) => server.name === name)?.url;
    const tls = ownUrl === undefined ? { caFile: tlsFiles.caFile } : tlsFiles;
    return prepareNodeConfigUpdate(dir, name, {
      url: ownUrl ?? firstServer.url,
      servers: withOwnServerFirst(urls, ownUrl),
      ...(hasTls ? { tls } : {}),
    });
  });
  writeFilesAtomic(dir, [
    ...createServerFiles(servers, readPublicKeys(files), (length) => random.bytes(length)).map((file, index) =>
      prepareServerFile(clusterPaths(dir).node(servers[index]?.name ?? ''), file),
    ),
    ...(hasTls ? createCertificates(config.cluster, servers).prepareFiles(dir, changedNodes) : []),
    ...nodeConfigFiles,
    prepareClusterConfigUpdate(files, newNatsConfig),
  ]);
  return changedNodes;
};

const assertNoForeignCa = (dir: string): void => {
  const text = readTextIfExists(clusterPaths(dir).authority);
  if (text !== undefined && findClusterCa(text) === undefined)
    throw foreignCaError(dir, 'To give the cluster and all nodes a new CA, move this file away and repeat the command');
};

/**
 * Rejects the migration if the single server has JetStream data, which would no longer be accessible.
 * @throws UsageError
 */
const assertNoJetStreamData = (dir: string): void => {
  const storeDir = join(dir, 'jetstream', 'jetstream');
  const accounts = existsSync(storeDir) ? readdirSync(storeDir) : [];
  const hasStreams = accounts.some((account) => {
    const streams = join(storeDir, account, 'streams');
    return existsSync(streams) && readdirSync(streams).length > 0;
  });
  if (hasStreams)
    throw new UsageError(
      `${storeDir} has streams that are used by deliveries or by JetStream applications and cannot be migrated to several servers; the cluster keeps its one server. To transfer the actors, stop the applications, run isochron backup FILE --from ${dir}, stop the cluster, and move that directory away. Then repeat this command, and run isochron restore FILE ${dir} once the new servers are running`,
    );
};

/** Plans local servers. The first keeps the address of the existing server. */
const planLocalServers = async (
  { url, websocketPort }: ClusterConfigJson['nats'],
  names: readonly string[],
  random: Random,
): Promise<readonly Server[]> => {
  const { host } = hostAndPort(url);
  if (!isLoopback(host))
    throw new UsageError(
      `expected --nats with the URLs of ${names.join(', ')}, for example tls://v1.example.com:4222,tls://v2.example.com:4222`,
    );
  const ports = await findFreePorts(random, names.length * portsPerServer);
  return names.map((name, index) => {
    const [port = 0, localWebsocketPort = 0, routePort = 0] = ports.slice(index * portsPerServer);
    const scheme = new URL(url).protocol;
    return index === 0
      ? { name, url, websocketPort, routePort }
      : { name, url: `${scheme}//${host}:${port}`, websocketPort: websocketPort && localWebsocketPort, routePort };
  });
};

const planServersFromUrls = (
  { websocketPort }: ClusterConfigJson['nats'],
  urls: readonly string[],
  names: readonly string[],
): readonly Server[] => {
  if (urls.length !== names.length)
    throw new UsageError(`--nats: expected ${names.length} URLs, for ${names.join(', ')}; got ${urls.length}`);
  return names.map((name, index) => ({
    name,
    ...planServer(urls[index] ?? '', { hasWebsocket: websocketPort !== undefined }),
  }));
};

const readPublicKeys = ({ dir }: ClusterFiles): ServerJson['logins'] => {
  const readPublicKey = (name: 'host' | 'operator' | 'viewer'): string =>
    readNkey(clusterPaths(dir).key(name)).publicKey;
  return { host: readPublicKey('host'), operator: readPublicKey('operator'), viewer: readPublicKey('viewer') };
};

const listNodeNames = (dir: string): readonly string[] => {
  const { node, nodes } = clusterPaths(dir);
  return readdirSync(nodes).filter((name) => existsSync(nodePaths(node(name)).config));
};

const prepareClusterConfigUpdate = ({ config, dir }: ClusterFiles, nats: ClusterConfigJson['nats']): PendingFile =>
  readableFile(clusterPaths(dir).config, jsonText({ ...config, nats }));

const prepareNodeConfigUpdate = (dir: string, name: string, nats: NodeConfigJson['nats']): PendingFile => {
  const { config } = nodePaths(clusterPaths(dir).node(name));
  return readableFile(config, jsonText({ ...readValidatedJson(config, nodeConfigSchema), nats }));
};
