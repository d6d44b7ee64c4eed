/** Runs a cluster on NATS: a nats-server per validator and an OS process per node, all supervised by `host`. */
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { tracedBus } from '../../bus/traced.ts';
import { createLog } from '../../runtime/observability/log/log.ts';
import { openTracing } from '../../runtime/observability/trace.ts';
import { describeExit, type ExitReason } from '../../runtime/supervisor/model.ts';
import type { ProgramDefinition } from '../../runtime/supervisor/tree.ts';
import { version } from '../../runtime/version.ts';
import type { Log, Metrics, Random, Tracing } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { deferred } from '../../timing/promises.ts';
import { clusterPaths, tlsOption } from '../files/clusterFiles.ts';
import { type NodeFiles, urlsOf } from '../files/nodeFiles.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import { serviceProxiedEnvVar } from '../service/serve.ts';
import { isNatsServer } from '../status/view.ts';
import { manageServers, planServers, type ServerPlan, type StartedServer, startServers } from './clusterServers.ts';
import { createHostSystem, defineHostChild } from './hostSystem.ts';
import { LogFiles } from './logFiles.ts';
import { followMembership, startJoinedNodes, stopRemovedNodes } from './membershipChanges.ts';
import { logLevelOf, registerHealthResponder } from './nodeHealth.ts';
import { defineNodeProcess, type NodeProcessOptions, StoppedNodes } from './nodeProcess.ts';
import type { RunningCluster } from './runningCluster.ts';
import { defineNatsProcess } from './serverUnit.ts';
import { openServiceProxy, type ServiceProxy } from './serviceProxy.ts';

interface NatsClusterOptions {
  readonly whole: LoadedCluster;
  readonly clock: Clock;
  readonly random: Random;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly metrics: Metrics;
  /**
   * A node or server that sends no heartbeat for this long is killed and restarted, ms. Default: 10,000. Nodes send a
   * heartbeat every second, so a value below 3,000 would kill nodes that are merely slow.
   */
  readonly hungAfterMs?: number;
}

/** A cluster on NATS. `nats` is the URL of its first server. */
type NatsCluster = RunningCluster & { readonly nats: string };

/**
 * Starts the servers and then the nodes. Resolves when the servers are up and `host` is connected.
 * @throws PortInUseError, NatsServerMissingError, NatsServerFailedError or UsageError, after stopping everything that
 * had started
 */
export const startNatsCluster = async (options: NatsClusterOptions): Promise<NatsCluster> => {
  const { whole, clock, env } = options;
  const level = logLevelOf(env);
  const logs = new LogFiles(clusterPaths(whole.dir).logs, clock);
  let servers: readonly StartedServer[] = [];
  try {
    servers = await startServers(planServers(whole), logs, clock);
    const tracing = await openTracing(version);
    const bus = tracedBus(await connectHost(options, servers), tracing);
    const log = createLog({
      node: 'host',
      clock,
      level,
      destination: { write: (line) => logs.fileOf('host').write(line) },
    });
    return runCluster({ ...options, servers, bus, log, logs, tracing });
  } catch (error) {
    await Promise.all(servers.map(({ first }) => first.stop()));
    await logs.close();
    throw error;
  }
};

const connectHost = (
  { whole, clock, random, metrics }: NatsClusterOptions,
  servers: readonly ServerPlan[],
): Promise<Bus> =>
  connectNats({
    servers: servers.map(({ url }) => url),
    seed: whole.hostSeed,
    cluster: whole.config.cluster,
    node: 'host',
    role: 'host',
    clock,
    random,
    metrics,
    service: { version, description: 'Isochron host: supervises the nodes of this machine' },
    ...tlsOption(whole.dir, whole.config.nats.tls),
  });

interface ClusterContext extends NatsClusterOptions {
  readonly servers: readonly StartedServer[];
  readonly bus: Bus;
  readonly log: Log;
  readonly logs: LogFiles;
  readonly tracing: Tracing | undefined;
}

const runCluster = (context: ClusterContext): NatsCluster => {
  const { whole, clock, servers, bus, log, logs, hungAfterMs } = context;
  const nats = servers[0]?.url ?? whole.config.nats.url;
  const ended = deferred<ExitReason>();
  const stoppedNodes = new StoppedNodes(whole.dir);
  const proxies = new Map<string, ServiceProxy>();
  const defineProcess = nodeProcessFactory(context, nats, stoppedNodes, proxies);
  const { programs, nodes, stopped, started, failed } = defineNodes(whole, stoppedNodes, defineProcess);
  const defineServerProcess = (server: StartedServer): ProgramDefinition =>
    defineNatsProcess({
      ...server,
      bus,
      clock,
      hungAfterMs,
      onHung: (heldMs) => logs.fileOf(server.id).note('error', 'process_silent', { heldMs }),
      isOnlyOne: () => isOnlyServer(server.id),
    });
  const system = createHostSystem({
    ...context,
    programs: [...servers.map(defineServerProcess), ...programs],
    onExit: ended.resolve,
    checks: () => serverManager.checks(),
  });
  const isOnlyServer = (id: string): boolean =>
    !system.tree().children.some((child) => isNatsServer(child.id) && child.id !== id && child.status === 'running');
  const defineJoiningNode = (node: NodeFiles): ProgramDefinition => {
    // The new node starts even if an operator had stopped an earlier node of the same name.
    stoppedNodes.remember(node.config.name, false);
    return defineProcess(node, lateJoinerCallbacks);
  };
  const serverManager: ReturnType<typeof manageServers> = manageServers(
    { ...context, childOf: (server) => defineHostChild(defineServerProcess(server), whole.config.preset) },
    system,
  );
  registerHealthResponder(context, system, serverManager.checks);
  followMembership({
    whole,
    bus,
    clock,
    log,
    onChange: (snapshot, before) => {
      serverManager.follow(snapshot);
      stopRemovedNodes(system, stoppedNodes, snapshot, before);
      for (const [name, proxy] of proxies) if (!snapshot.members.some((child) => child.name === name)) proxy.close();
      void startJoinedNodes(
        { whole, system, log, programOf: defineJoiningNode, startServer: serverManager.join },
        snapshot,
        before,
      );
    },
  });
  log.info('starting', { cluster: whole.config.cluster, nats, pid: process.pid });
  void system.start();
  const closed = ended.promise.then(async (reason) => {
    log.info('ended', { reason: describeExit(reason) });
    for (const proxy of proxies.values()) proxy.close();
    await serverManager.stop();
    await bus.drain().catch(() => undefined);
    await logs.close();
    return reason;
  });
  return {
    dir: whole.dir,
    cluster: whole.config.cluster,
    nats,
    nodes,
    stopped,
    bus,
    log,
    tree: () => ({ ...system.tree(), checks: [...serverManager.checks()] }),
    started,
    failed,
    ended: closed,
    stop: async () => {
      stoppedNodes.close();
      system.stop();
      await closed;
    },
  };
};

/** Defines the node processes, and tracks whether their first start succeeds. */
const defineNodes = (
  whole: LoadedCluster,
  stoppedNodes: StoppedNodes,
  defineProcess: ReturnType<typeof nodeProcessFactory>,
) => {
  const names = whole.nodes.map(({ config }) => config.name);
  const [stopped, nodes] = [
    names.filter((name) => stoppedNodes.has(name)),
    names.filter((name) => !stoppedNodes.has(name)),
  ];
  const ready = new Set<string>();
  const started = deferred<void>();
  const failed = deferred<ExitReason>();
  if (nodes.length === 0) started.resolve();
  const programs = whole.nodes.map((node) =>
    defineProcess(node, {
      onReady: () => {
        ready.add(node.config.name);
        if (nodes.every((name) => ready.has(name))) started.resolve();
      },
      // Once a node has been ready, later failures only restart it.
      onFailedStart: (reason) => {
        if (nodes.includes(node.config.name) && !ready.has(node.config.name)) failed.resolve(reason);
      },
    }),
  );
  return { programs, nodes, stopped, started: started.promise, failed: failed.promise };
};

const nodeProcessFactory = (
  context: ClusterContext,
  nats: string,
  stoppedNodes: StoppedNodes,
  proxies: Map<string, ServiceProxy>,
) => {
  const { whole, clock, hungAfterMs, logs } = context;
  const env = { ...context.env, [serviceProxiedEnvVar]: '1' };
  return ({ config, dir }: NodeFiles, callbacks: Pick<NodeProcessOptions, 'onReady' | 'onFailedStart'>) => {
    const { name, hardware } = config;
    proxies.get(name)?.close();
    proxies.set(name, openServiceProxy({ config, dir }, logs.fileOf(name), clock));
    return defineNodeProcess({
      ...callbacks,
      name,
      dir,
      nats: config.nats.url === whole.config.nats.url && config.nats.servers === undefined ? nats : urlsOf(config),
      clock,
      hungAfterMs,
      // A node reads only its own isochron.json, so a radio from the cluster's file is passed through the environment.
      env:
        hardware === undefined || hardware !== whole.config.hardware
          ? env
          : { ISOCHRON_HARDWARE: hardware.source, ...env },
      log: logs.fileOf(name),
      stops: stoppedNodes,
    });
  };
};

/**
 * No-op callbacks for a node that joins later. Nothing waits for it to start, and its supervisor restarts it if it
 * fails.
 */
const lateJoinerCallbacks = { onReady: () => undefined, onFailedStart: () => undefined };
