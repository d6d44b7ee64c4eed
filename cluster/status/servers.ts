/** The operator's view of a cluster's NATS servers: which ones should exist, and which have routes to which. */

import { existsSync } from 'node:fs';
import { createConnector } from '../../bus/nats/credentials.ts';
import { isServerNamed, serverName } from '../../bus/nats/serverConfig.ts';
import { fetchServerStats, type ServerStats } from '../../bus/nats/serverStats.ts';
import { isLoopback } from '../../bus/nats/servers.ts';
import { productionWarning } from '../../bus/nats/versions.ts';
import { IsochronError, ignoreIsochronError } from '../../protocol/errors.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import type { Clock } from '../../timing/clock.ts';
import { type ClusterFiles, clusterPaths, readNkey, resolveTlsFiles } from '../files/clusterFiles.ts';
import { nodePaths } from '../files/nodeFiles.ts';
import { hostAndPort } from '../files/servers/addresses.ts';
import { serverUrlsOf } from '../files/servers/currentServers.ts';
import { deriveSystemAccountKey } from '../files/servers/serverFile.ts';
import { probeServerInfo, type ServerInfoMessage } from '../host/servers/serverInfo.ts';
import { upgradeAdvice } from '../install/findNatsServer.ts';
import { natsServerName } from './view.ts';

export interface ServerView {
  /** The name of its validator, or `nats-server` for a single shared server. */
  readonly name: string;
  /** The server's URL, or null if it is not in any local file, as for a spare JetStream server. */
  readonly url: string | null;
  readonly running: boolean;
  readonly version: string | null;
  /** This and the following fields are null if the servers do not report statistics. */
  readonly uptimeMs: number | null;
  readonly clients: number | null;
  /** The names of the servers that it has a route to. */
  readonly routes: readonly string[] | null;
}

export interface ServersView {
  readonly servers: readonly ServerView[];
  /** Problems that need an operator's attention. */
  readonly problems: readonly string[];
  /** Why the servers reported no statistics about clients and routes, or null if they did report them. */
  readonly silence: string | null;
}

interface ExpectedServer {
  readonly name: string;
  readonly url: string;
  /** The NATS server name, without the numeric suffix that it gets when its validator is added again. */
  readonly server: string;
}

/** Lists the servers defined by the files and the membership. */
const expectedServers = (
  { config }: ClusterFiles,
  { members }: Pick<Snapshot, 'members'>,
): readonly ExpectedServer[] => {
  const { cluster, nats } = config;
  if (nats.servers === undefined) return [{ name: natsServerName, url: nats.url, server: `isochron-${cluster}` }];
  return members.flatMap((member) => {
    const { name, role } = member;
    const [url] = serverUrlsOf(member, nats);
    return role !== 'validator' || url === undefined ? [] : [{ name, url, server: serverName(cluster, name) }];
  });
};

const serverInfoTimeoutMs = 2_000;

/**
 * Describes each server on a non-loopback address that can lose acknowledged writes, with the remedy. It asks the
 * servers themselves, so it also works before the validators are upgraded.
 */
export const findLossyServers = async (
  files: ClusterFiles,
  membership: Pick<Snapshot, 'members'>,
  clock: Clock,
): Promise<readonly string[]> => {
  const servers = expectedServers(files, membership).filter(({ url }) => !isLoopback(hostAndPort(url).host));
  const infos = await Promise.all(servers.map(({ url }) => probeServerInfo(url, clock, serverInfoTimeoutMs)));
  return servers.flatMap(({ name }, index) => {
    const warning = infos[index] && productionWarning(infos[index].version);
    return warning === undefined ? [] : [`${name}: ${warning}. On its machine, ${upgradeAdvice({})}`];
  });
};

/**
 * Probes every server that should exist, and reports those that are missing or lack a route.
 * @param hasHost whether `up` runs the servers on this machine
 */
export const inspectServers = async (
  files: ClusterFiles,
  membership: Pick<Snapshot, 'members'>,
  clock: Clock,
  hasHost: boolean,
): Promise<ServersView> => {
  const configuredServers = expectedServers(files, membership);
  const serverInfos = await Promise.all(
    configuredServers.map(({ url }) => probeServerInfo(url, clock, serverInfoTimeoutMs)),
  );
  const reachableServers = configuredServers.filter((_, index) => serverInfos[index] !== undefined);
  const stats = await collectServerStats(files, reachableServers, hasHost);
  const probedServers = configuredServers.map((server, index) => ({
    ...server,
    serverInfo: serverInfos[index],
    stats: stats.find(matchesServer(server)),
  }));
  const extraServerStats = stats.filter(
    (serverStats) => !configuredServers.some((server) => matchesServer(server)(serverStats)),
  );
  const shortName = (name: string): string =>
    configuredServers.find((server) => matchesServer(server)({ name }))?.name ??
    name.replace(serverName(files.config.cluster, ''), '');
  const toServerView = (
    name: string,
    url: string | null,
    serverStats: ServerStats | undefined,
    version: string | null,
  ) => ({
    name,
    url,
    running: serverStats !== undefined || version !== null,
    version: serverStats?.version ?? version,
    uptimeMs: serverStats === undefined ? null : Math.max(0, Math.round(clock.now() - serverStats.startedMs)),
    clients: serverStats?.clients ?? null,
    routes: serverStats?.routes.map(shortName).sort() ?? null,
  });
  const servers = [
    ...probedServers.map((server) =>
      toServerView(
        server.name,
        server.url,
        server.stats,
        isExpectedServer(server) ? (server.serverInfo?.version ?? null) : null,
      ),
    ),
    ...extraServerStats.map((serverStats) => toServerView(shortName(serverStats.name), null, serverStats, null)),
  ];
  const lacksStats = stats.length === 0 && reachableServers.length > 0;
  return {
    servers,
    problems: [...probedServers.flatMap(describeMissingServer), ...missingRoutes(servers)],
    silence: lacksStats
      ? "cannot list the servers' clients and routes: the servers run with the permissions of an earlier version, or this directory lacks the host and validator keys"
      : null,
  };
};

const matchesServer =
  ({ server }: Pick<ExpectedServer, 'server'>) =>
  ({ name }: { readonly name: string }): boolean =>
    isServerNamed(server, name);

interface ProbedServer extends ExpectedServer {
  readonly serverInfo: ServerInfoMessage | undefined;
  readonly stats: ServerStats | undefined;
}

const isExpectedServer = ({ serverInfo, ...server }: ProbedServer): boolean =>
  serverInfo !== undefined && matchesServer(server)({ name: serverInfo.server_name });

const describeMissingServer = (server: ProbedServer): readonly string[] => {
  const { serverInfo, name, stats, url } = server;
  const serverLabel = name === natsServerName ? 'the nats-server' : `${name}'s nats-server`;
  if (isExpectedServer(server)) return [];
  if (serverInfo !== undefined)
    return [`${serverLabel} is missing: another server (${serverInfo.server_name || 'unnamed'}) answers at ${url}`];
  if (stats !== undefined) return [`${serverLabel} is running, but ${url} cannot be reached from here`];
  return [`${serverLabel} is missing: nothing answers at ${url}`];
};

const lacksRoute = (from: ServerView, to: ServerView): boolean =>
  to.running && from.routes?.includes(to.name) === false;

/**
 * Reports pairs of servers without a route. Every pair needs one, because NATS forwards a message over at most one
 * route. A report from either end is enough.
 */
const missingRoutes = (servers: readonly ServerView[]): readonly string[] =>
  servers.flatMap((server, index) =>
    servers
      .slice(index + 1)
      .filter((peer) => lacksRoute(server, peer) || lacksRoute(peer, server))
      .map(
        ({ name }) => `${server.name} and ${name} are not connected: messages do not pass between their nats-servers`,
      ),
  );

/**
 * Collects server statistics. A server replies for all servers that it has a route to, and the rest are queried
 * directly. Only the process that runs a server has system account credentials: `up` for all servers, and a validator
 * for its own.
 */
const collectServerStats = async (
  files: ClusterFiles,
  reachableServers: readonly ExpectedServer[],
  hasHost: boolean,
): Promise<readonly ServerStats[]> => {
  const { key, node } = clusterPaths(files.dir);
  const tls = resolveTlsFiles(files.dir, files.config.nats.tls);
  const hostCredentials = reachableServers.map((server) => ({ ...server, file: key('host') }));
  const validatorCredentials = reachableServers.map((server) => ({
    ...server,
    file: nodePaths(node(server.name)).natsKey,
  }));
  const isRunByHost = hasHost || files.config.nats.servers === undefined;
  const statsByName = new Map<string, ServerStats>();
  for (const { file, server, url } of isRunByHost ? hostCredentials : [...validatorCredentials, ...hostCredentials]) {
    if (!existsSync(file) || [...statsByName.values()].some(matchesServer({ server }))) continue;
    const login = {
      servers: url,
      seed: deriveSystemAccountKey(readNkey(file).seed).seed,
      node: 'operator',
      echo: false,
    };
    const connection = await createConnector({ ...login, ...(tls && { tls }) }, () => serverInfoTimeoutMs)().catch(
      ignoreIsochronError,
    );
    if (connection === undefined) continue;
    try {
      for (const stats of await fetchServerStats(connection)) statsByName.set(stats.name, stats);
    } catch (error) {
      if (error instanceof IsochronError) throw error;
      // If the connection closed or the request was denied, this server's statistics are reported as unknown.
    } finally {
      await connection.close();
    }
  }
  return [...statsByName.values()];
};
