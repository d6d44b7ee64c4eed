/**
 * Runs the nats-servers of `up` as children of `host`: one per validator, or a single server for the whole cluster. A
 * server restarts on the same ports, so that its clients can reconnect.
 */
import type { ServerConfig } from '../../bus/nats/serverConfig.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import type { ChildDefinition } from '../../runtime/supervisor/tree.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Log } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { runMonitors } from '../checks/monitor.ts';
import { RoutesMonitor } from '../checks/routes.ts';
import { resolveTlsFiles } from '../files/clusterFiles.ts';
import { membershipRouteSecret } from '../files/membershipFiles.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import { hostStoreKey, readServerFile, singleServerConfig, withMembership } from '../files/servers/serverFile.ts';
import { natsServerName } from '../status/view.ts';
import { hasJetStream, JetStreamServers, limitNewJetStreamPeers, withCurrentServerName } from './jetStreamServers.ts';
import type { LogFiles } from './logFiles.ts';
import { type ManagedServer, startNatsServer } from './natsServer.ts';
import { parseLogLine, serverConfigOf } from './serverUnit.ts';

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
}

/** Lists the servers that `up` must run. */
export const planServers = (whole: LoadedCluster): readonly ServerPlan[] => {
  const validatorPlans = whole.nodes.flatMap((node) => planValidatorServer(whole, node, natsServerName) ?? []);
  if (validatorPlans.length === 0)
    return [
      {
        id: natsServerName,
        directory: whole.dir,
        url: whole.config.nats.url,
        config: singleServerConfig(whole, whole.users, whole.hostSeed),
      },
    ];
  return limitNewJetStreamPeers(
    validatorPlans.map((plan, at) => (at === 0 ? plan : { ...plan, id: `${natsServerName}-${at + 1}` })),
  );
};

/** Returns the plan for a validator's own server, or undefined if the node has none. */
const planValidatorServer = ({ hostSeed }: LoadedCluster, node: NodeFiles, id: string): ServerPlan | undefined => {
  const file = node.config.nats.servers && readServerFile(node.dir);
  if (file === undefined) return undefined;
  const config = serverConfigOf(node, file, node.snapshot, hostSeed, hostStoreKey(hostSeed).publicKey);
  return { id, validator: node.config.name, directory: node.dir, url: file.url, config };
};

/** A running server, with a function that restarts it on the same ports. */
export interface StartedServer extends ServerPlan {
  readonly first: ManagedServer;
  readonly restart: () => Promise<ManagedServer>;
  /**
   * Allows only the members and operators of this membership to connect. The restriction also applies after a restart.
   */
  readonly admit: (membership: Snapshot, routeSecret?: string) => void;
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
  const started = await Promise.allSettled(
    plans.map(async (plan) => {
      const log = logs.fileOf(plan.id);
      let { config } = plan;
      let running: ManagedServer | undefined;
      const restart = async (): Promise<ManagedServer> => {
        const onLog = (line: string): void => {
          const { level, text } = parseLogLine(line);
          log.note(level, 'server_log', { line: text });
        };
        running = await startNatsServer({ ...plan, config, clock, onLog });
        // The membership may have changed while the server was starting.
        running.reload(config);
        return running;
      };
      const first = await restart();
      const admit = (membership: Snapshot, routeSecret?: string): void => {
        config = withCurrentServerName(withMembership(config, membership, routeSecret), membership.members);
        running?.reload(config);
      };
      // With TLS, clients must use the name in the server's certificate instead of its listen address.
      return { ...plan, url: plan.url.startsWith('tls://') ? plan.url : first.url, first, restart, admit };
    }),
  );
  const servers = started.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const failed = started.find((one) => one.status === 'rejected');
  if (failed === undefined) return servers;
  await Promise.all(servers.map(({ first }) => first.stop()));
  throw failed.reason;
};

// ── Servers of validators that join or leave ────────────────────────────────

interface ServerManagerOptions {
  readonly whole: LoadedCluster;
  /** The servers that `up` started initially. */
  readonly servers: readonly StartedServer[];
  readonly logs: LogFiles;
  readonly clock: Clock;
  readonly log: Log;
  readonly childOf: (server: StartedServer) => ChildDefinition;
}

/**
 * Starts a server when its validator joins, and stops it once the validator has left and JetStream no longer needs it.
 */
export const manageServers = (
  { whole, servers: started, logs, clock, log, childOf }: ServerManagerOptions,
  system: System,
) => {
  const servers = new Set(started);
  const serverOf = (validator: string): StartedServer | undefined =>
    [...servers].find(({ config }) => config.routes?.server === validator);
  const removeServer = async (validator: string): Promise<void> => {
    const server = serverOf(validator);
    if (server === undefined) return;
    servers.delete(server);
    const host = system.supervisor('host');
    await new Promise<void>((resolve) => {
      host.command('command.stop', server.id, ({ type }) => {
        if (type === 'down') host.command('command.delete', server.id);
        resolve();
      });
    });
  };
  const jetStream = JetStreamServers.start({
    own: () => [...servers],
    snapshot: whole.snapshot,
    clock,
    log,
    tls: resolveTlsFiles(whole.dir, whole.config.nats.tls),
    hostSeed: whole.hostSeed,
    storeSeed: hostStoreKey(whole.hostSeed).seed,
    onRemoved: (validator) => void removeServer(validator),
  });
  let membership = whole.snapshot;
  const routes = monitorRoutes(whole, servers, () => membership, system, clock);
  const follow = (snapshot: Snapshot): void => {
    membership = snapshot;
    const members = new Set(snapshot.members.map(({ name }) => name));
    const routeSecret = membershipRouteSecret(whole.dir, snapshot);
    for (const { admit, config } of servers) {
      admit(snapshot, routeSecret);
      if (!hasJetStream(config) && !members.has(config.routes?.server ?? ''))
        void removeServer(config.routes?.server ?? '');
    }
    jetStream?.follow(snapshot);
  };
  /** Starts or restarts the server of a validator that has joined, if that validator has one. */
  const join = async (node: NodeFiles): Promise<void> => {
    const running = serverOf(node.config.name);
    const plan = planValidatorServer(whole, node, running?.id ?? unusedServerId(system));
    if (running !== undefined) {
      const isMoved = plan !== undefined && listenAddressesOf(plan) !== listenAddressesOf(running);
      if (!isMoved) return system.supervisor('host').command('command.restart', running.id);
      await removeServer(node.config.name);
    }
    if (plan === undefined) return;
    for (const server of await startServers([plan], logs, clock)) {
      servers.add(server);
      system.supervisor('host').add(childOf(server));
    }
  };
  const stop = async (): Promise<void> => {
    await routes.close();
    await jetStream?.stop();
  };
  return { follow, join, stop, checks: routes.checks };
};

/**
 * Monitors the routes, because validators cannot query servers that `up` runs. With a single server, the validators
 * report the status themselves.
 */
const monitorRoutes = (
  whole: LoadedCluster,
  servers: ReadonlySet<StartedServer>,
  membership: () => Snapshot,
  system: System,
  clock: Clock,
) => {
  const firstServers = whole.config.nats.servers?.length;
  if (firstServers === undefined) return runMonitors([], clock);
  const own = () => {
    const running = system.tree().children.flatMap(({ id, status }) => (status === 'running' ? id : []));
    return [...servers].flatMap(({ id, url, config: { routes } }) =>
      routes !== undefined && running.includes(id) ? { name: routes.server, url } : [],
    );
  };
  const options = { files: whole, firstServers, own, membership, seed: whole.hostSeed, clock, namesServers: true };
  return runMonitors([new RoutesMonitor(options)], clock);
};

const listenAddressesOf = ({ config: { host, port, routes } }: ServerPlan): string =>
  `${host}:${port} ${routes?.advertise}`;

const unusedServerId = (system: System): string => {
  let number = 2;
  while (system.has(system.idOf(`${natsServerName}-${number}`))) number++;
  return `${natsServerName}-${number}`;
};
