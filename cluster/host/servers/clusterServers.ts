/**
 * Runs the nats-servers of `isochron up` under `host`, its root supervisor: one per validator, or a single server for
 * the whole cluster. A server restarts on the same ports, so that its clients can reconnect.
 */

import type { ServerConfig } from '../../../bus/nats/serverConfig.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { ChildDefinition } from '../../../runtime/supervisor/tree.ts';
import type { System } from '../../../runtime/system/system.ts';
import type { Log } from '../../../runtime/world/world.ts';
import type { Clock } from '../../../timing/clock.ts';
import { runMonitors } from '../../checks/monitor.ts';
import { RoutesMonitor } from '../../checks/routes.ts';
import { clusterPaths, resolveTlsFiles } from '../../files/clusterFiles.ts';
import { membershipRouteSecret } from '../../files/membershipFiles.ts';
import type { NodeFiles } from '../../files/nodeFiles.ts';
import type { LoadedCluster } from '../../files/readCluster.ts';
import {
  configuredServerNames,
  hostStoreKey,
  readServerFile,
  singleServerConfig,
  withHostKey,
  withMembership,
} from '../../files/servers/serverFile.ts';
import { natsServerName } from '../../status/view.ts';
import type { HostSeedSelector } from '../hostKey.ts';
import type { LogFiles } from '../logFiles.ts';
import type { ManagedServer } from './natsServer.ts';
import { HostedServer, ServerHost } from './serverHost.ts';
import { withServerIdentity } from './serverIdentity.ts';
import { validatorServerConfig } from './supervisedServer.ts';

export interface ServerPlan {
  /** The server's id among the children of `host`. */
  readonly id: string;
  /** The validator that the server belongs to, unless all nodes share it. */
  readonly validator?: string;
  /** The directory that contains `nats.conf`. */
  readonly directory: string;
  /** The URL from the configuration. */
  readonly url: string;
  readonly config: ServerConfig;
  readonly membership: Snapshot;
}

/** Lists the servers that `up` must run. */
export const planServers = (loadedCluster: LoadedCluster): readonly ServerPlan[] => {
  const validatorPlans = loadedCluster.nodes.flatMap(
    (node) => planValidatorServer(loadedCluster, node, natsServerName) ?? [],
  );
  if (validatorPlans.length === 0)
    return [
      {
        id: natsServerName,
        directory: loadedCluster.dir,
        url: loadedCluster.config.nats.url,
        membership: loadedCluster.snapshot,
        config: withHostKey(singleServerConfig(loadedCluster, loadedCluster.users, undefined), loadedCluster.hostSeed),
      },
    ];
  return validatorPlans.map((plan, index) => (index === 0 ? plan : { ...plan, id: `${natsServerName}-${index + 1}` }));
};

/** Returns the plan for a validator's own server, or undefined if the node has none. */
const planValidatorServer = (
  { hostSeed }: Pick<LoadedCluster, 'hostSeed'>,
  node: NodeFiles,
  id: string,
): ServerPlan | undefined => {
  const file = node.config.nats.servers && readServerFile(node.dir);
  if (file === undefined) return undefined;
  const config = withHostKey(validatorServerConfig(node, file, node.snapshot, hostSeed), hostSeed);
  return { id, validator: node.config.name, directory: node.dir, url: file.url, config, membership: node.snapshot };
};

/** A running server, with a function that restarts it on the same ports. */
export interface StartedServer extends ServerPlan {
  /** The server's first process, which was started before its supervisor. */
  readonly firstIncarnation: ManagedServer;
  readonly restart: () => Promise<ManagedServer>;
  readonly hosted: HostedServer;
  /** Sets the membership and the secrets from which the server's configuration is built. */
  readonly setMembership: (membership: Snapshot, hostSeed: string, routeSecret?: string) => void;
}

/**
 * Starts all servers.
 * @throws the error of `startNatsServer`, after stopping the servers that did start
 */
export const startServers = async (
  plans: readonly ServerPlan[],
  logs: LogFiles,
  clock: Clock,
): Promise<readonly StartedServer[]> => {
  const results = await Promise.allSettled(
    plans.map(async (plan) => {
      const log = logs.get(plan.id);
      let { config } = plan;
      let { membership } = plan;
      const hosted = new HostedServer({
        ...plan,
        clock,
        buildConfig: () => withServerIdentity(config, membership),
        onLog: ({ level, text }) => log.writeEntry(level, 'server_log', { line: text }),
      });
      const firstIncarnation = await hosted.start();
      const setMembership = (snapshot: Snapshot, hostSeed: string, routeSecret?: string): void => {
        config = withHostKey(withMembership(config, snapshot, routeSecret), hostSeed);
        membership = snapshot;
      };
      return { ...plan, url: hosted.url, firstIncarnation, hosted, restart: () => hosted.start(), setMembership };
    }),
  );
  const servers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  const failure = results.find((result) => result.status === 'rejected');
  if (failure === undefined) return servers;
  await Promise.all(servers.map(({ firstIncarnation }) => firstIncarnation.stop()));
  throw failure.reason;
};

// ── Servers of validators that join or leave ────────────────────────────────

interface ServerManagerOptions {
  readonly loadedCluster: LoadedCluster;
  /** The servers that `up` started initially. */
  readonly servers: readonly StartedServer[];
  readonly logs: LogFiles;
  readonly clock: Clock;
  readonly log: Log;
  readonly selectHostSeed: HostSeedSelector;
  /** Makes the process's own connection log in with this seed. */
  readonly switchHostSeed: (seed: string) => void;
  readonly defineChild: (server: StartedServer) => ChildDefinition;
}

/**
 * Starts a server when its validator joins, and stops it once the validator has left and JetStream no longer needs it.
 */
export const manageServers = (
  {
    loadedCluster,
    servers: initialServers,
    logs,
    clock,
    log,
    selectHostSeed,
    switchHostSeed,
    defineChild,
  }: ServerManagerOptions,
  system: System,
) => {
  const servers = new Set(initialServers);
  const serverHost = new ServerHost();
  for (const { hosted } of servers) serverHost.servers.add(hosted);
  const findServer = (validator: string): StartedServer | undefined =>
    [...servers].find(({ config }) => config.routes?.server === validator);
  const removeServer = async (validator: string): Promise<void> => {
    const server = findServer(validator);
    if (server === undefined) return;
    servers.delete(server);
    serverHost.servers.delete(server.hosted);
    const host = system.supervisor('host');
    await new Promise<void>((resolve) => {
      host.command('command.stop', server.id, ({ type }) => {
        if (type === 'down') host.command('command.delete', server.id);
        resolve();
      });
    });
  };
  let { hostSeed, snapshot: membership } = loadedCluster;
  const manageStorage = (): void =>
    serverHost.manageStorage({
      cluster: loadedCluster.config.cluster,
      configuredNames: configuredServerNames(loadedCluster),
      nodesDirectory: clusterPaths(loadedCluster.dir).nodes,
      snapshot: membership,
      clock,
      log,
      tls: resolveTlsFiles(loadedCluster.dir, loadedCluster.config.nats.tls),
      hostSeed,
      storeSeed: hostStoreKey(hostSeed).seed,
      onRemoved: (validator) => {
        const server = findServer(validator);
        void removeServer(validator).then(() => server?.hosted.eraseShares(membership, log));
      },
    });
  const startMonitor = () => monitorRoutes({ ...loadedCluster, hostSeed }, servers, () => membership, system, clock);
  manageStorage();
  let routesMonitor = startMonitor();
  const stop = () => Promise.all([routesMonitor.close(), serverHost.stop()]);
  const updateMembership = (snapshot: Snapshot): void => {
    membership = snapshot;
    if (selectHostSeed(snapshot) !== hostSeed) {
      hostSeed = selectHostSeed(snapshot);
      switchHostSeed(hostSeed);
      // Both log in with keys that are derived from the host key.
      void routesMonitor.close();
      routesMonitor = startMonitor();
      manageStorage();
    }
    const routeSecret = membershipRouteSecret(loadedCluster.dir, snapshot);
    for (const { setMembership } of servers) setMembership(snapshot, hostSeed, routeSecret);
    serverHost.follow(snapshot);
  };
  /** Starts or restarts the server of a validator that has joined, if that validator has one. */
  const startServer = async (node: NodeFiles): Promise<void> => {
    const runningServer = findServer(node.config.name);
    const plan = planValidatorServer({ hostSeed }, node, runningServer?.id ?? unusedServerId(system));
    if (runningServer !== undefined) {
      const isMoved = plan !== undefined && formatListenAddresses(plan) !== formatListenAddresses(runningServer);
      if (!isMoved) return system.supervisor('host').command('command.restart', runningServer.id);
      await removeServer(node.config.name);
    }
    if (plan === undefined) return;
    for (const server of await startServers([plan], logs, clock)) {
      servers.add(server);
      serverHost.servers.add(server.hosted);
      system.supervisor('host').add(defineChild(server));
    }
  };
  const checks = () => [...routesMonitor.checks(), ...serverHost.checks()];
  return { updateMembership, startServer, stop, checks };
};

/**
 * Monitors the routes between the nats-servers that `up` runs, because validators cannot query those servers. A single
 * server has no routes, so no monitor is started for it.
 */
const monitorRoutes = (
  loadedCluster: LoadedCluster,
  servers: ReadonlySet<StartedServer>,
  membership: () => Snapshot,
  system: System,
  clock: Clock,
) => {
  if (loadedCluster.config.nats.servers === undefined) return runMonitors([], clock);
  const ownServers = () => {
    const runningIds = system.tree().children.flatMap(({ id, status }) => (status === 'running' ? id : []));
    return [...servers].flatMap(({ id, url, config: { routes } }) =>
      routes !== undefined && runningIds.includes(id) ? { name: routes.server, url } : [],
    );
  };
  const options = {
    files: loadedCluster,
    ownServers,
    membership,
    seed: loadedCluster.hostSeed,
    clock,
    includesServerName: true,
  };
  return runMonitors([new RoutesMonitor(options)], clock);
};

const formatListenAddresses = ({ config: { host, port, routes } }: ServerPlan): string =>
  `${host}:${port} ${routes?.advertise}`;

const unusedServerId = (system: System): string => {
  let number = 2;
  while (system.has(system.idOf(`${natsServerName}-${number}`))) number++;
  return `${natsServerName}-${number}`;
};
