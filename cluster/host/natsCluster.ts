/**
 * Runs a cluster on NATS: a nats-server per validator and an OS process per node. All are supervised by `host`, the
 * root supervisor in the `isochron up` process.
 */
import type { Bus } from '../../bus/bus.ts';
import { connectNats, type NatsBus } from '../../bus/nats/transport.ts';
import { tracedBus } from '../../bus/traced.ts';
import { verbs } from '../../protocol/verbs.ts';
import { describeExit, type ExitReason } from '../../runtime/core/child/exitReason.ts';
import { createLog } from '../../runtime/observability/log/log.ts';
import { openTracing } from '../../runtime/observability/trace.ts';
import type { ProgramDefinition } from '../../runtime/supervisor/tree.ts';
import { version } from '../../runtime/version.ts';
import type { Log, Metrics, Random, Tracing } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { deferred } from '../../timing/promises.ts';
import { clusterPaths, tlsOption } from '../files/clusterFiles.ts';
import { type NodeFiles, serverUrlList } from '../files/nodeFiles.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import { readLogLevel } from '../logs/logLevel.ts';
import { serviceProxiedEnvVar } from '../service/serve.ts';
import { isNatsServer } from '../status/view.ts';
import { CrashRecord } from './crashRecord.ts';
import { createHostSeedSelector, followHostSeed, type HostSeedSelector } from './hostKey.ts';
import { createHostSystem, defineHostChild } from './hostSystem.ts';
import { LogFiles } from './logFiles.ts';
import { followMembership, keepNodesStarted, stopRemovedNodes } from './membershipChanges.ts';
import { registerHealthResponder } from './nodeHealth.ts';
import { defineNodeProcess, type NodeProcessOptions } from './nodeProcess.ts';
import type { RunningCluster } from './runningCluster.ts';
import {
  manageServers,
  planServers,
  type ServerPlan,
  type StartedServer,
  startServers,
} from './servers/clusterServers.ts';
import { defineNatsProcess } from './servers/supervisedServer.ts';
import { openServiceProxy, type ServiceProxy } from './serviceProxy.ts';
import { StoppedNodes } from './stoppedNodes.ts';

interface NatsClusterOptions {
  readonly loadedCluster: LoadedCluster;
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
  const { clock, env } = options;
  const selectHostSeed = createHostSeedSelector(options.loadedCluster, options.random);
  const loadedCluster = { ...options.loadedCluster, hostSeed: selectHostSeed(options.loadedCluster.snapshot) };
  const level = readLogLevel(env);
  const logs = new LogFiles(clusterPaths(loadedCluster.dir).logs, clock);
  let servers: readonly StartedServer[] = [];
  try {
    servers = await startServers(planServers(loadedCluster), logs, clock);
    const tracing = await openTracing(version);
    const connection = await connectHost({ ...options, loadedCluster }, servers);
    const switchHostSeed = followHostSeed(connection, servers, loadedCluster.hostSeed);
    const bus = tracedBus(connection, tracing);
    const log = createLog({
      node: 'host',
      clock,
      level,
      destination: { write: (line) => logs.get('host').write(line) },
    });
    return runCluster({ ...options, loadedCluster, selectHostSeed, switchHostSeed, servers, bus, log, logs, tracing });
  } catch (error) {
    await Promise.all(servers.map(({ firstIncarnation }) => firstIncarnation.stop()));
    await logs.close();
    throw error;
  }
};

const connectHost = (
  { loadedCluster, clock, random, metrics }: NatsClusterOptions,
  servers: readonly ServerPlan[],
): Promise<NatsBus> =>
  connectNats({
    servers: servers.map(({ url }) => url),
    seed: loadedCluster.hostSeed,
    cluster: loadedCluster.config.cluster,
    node: 'host',
    role: 'host',
    verbs,
    clock,
    random,
    metrics,
    service: { version, description: 'Isochron host: supervises the nodes of this machine' },
    ...tlsOption(loadedCluster.dir, loadedCluster.config.nats.tls),
  });

interface ClusterContext extends NatsClusterOptions {
  readonly selectHostSeed: HostSeedSelector;
  readonly switchHostSeed: (seed: string) => void;
  readonly servers: readonly StartedServer[];
  readonly bus: Bus;
  readonly log: Log;
  readonly logs: LogFiles;
  readonly tracing: Tracing | undefined;
}

/** Builds and starts the supervision tree around the running servers, and adapts it whenever the members change. */
const runCluster = (context: ClusterContext): NatsCluster => {
  const { loadedCluster, clock, servers, bus, log, logs } = context;
  const nats = servers[0]?.url ?? loadedCluster.config.nats.url;
  const treeExit = deferred<ExitReason>();
  const stoppedNodes = new StoppedNodes(loadedCluster.dir);
  const crashRecord = new CrashRecord(loadedCluster.dir, context);
  const checks = () => [...serverManager.checks(), ...crashRecord.checks('isochron up')];
  const proxies = new Map<string, ServiceProxy>();
  const defineProcess = nodeProcessFactory(context, nats, stoppedNodes, proxies);
  const { programs, nodes, stopped, started, failed } = defineNodes(loadedCluster, stoppedNodes, defineProcess);
  const defineServerProcess = serverProcessFactory(context, (id) => isOnlyServer(id));
  const system = createHostSystem({
    ...context,
    programs: [...servers.map(defineServerProcess), ...programs],
    onExit: treeExit.resolve,
    checks,
  });
  const isOnlyServer = (id: string): boolean =>
    !system.tree().children.some((child) => isNatsServer(child.id) && child.id !== id && child.status === 'running');
  const defineJoiningNode = (node: NodeFiles): ProgramDefinition => {
    // The new node starts even if an operator had stopped an earlier node of the same name.
    stoppedNodes.setStopped(node.config.name, false);
    return defineProcess(node, lateJoinerCallbacks);
  };
  const serverManager: ReturnType<typeof manageServers> = manageServers(
    { ...context, defineChild: (server) => defineHostChild(defineServerProcess(server), loadedCluster.config.preset) },
    system,
  );
  registerHealthResponder(context, system, checks);
  const nodeStarter = keepNodesStarted(
    { loadedCluster, system, log, clock, defineProcess: defineJoiningNode, startServer: serverManager.startServer },
    loadedCluster.snapshot,
  );
  followMembership({
    loadedCluster,
    bus,
    clock,
    log,
    onChange: (snapshot, previous) => {
      serverManager.updateMembership(snapshot);
      stopRemovedNodes(system, stoppedNodes, snapshot, previous);
      for (const [name, proxy] of proxies) if (!snapshot.members.some((member) => member.name === name)) proxy.close();
      nodeStarter.follow(snapshot);
    },
  });
  log.info('starting', { cluster: loadedCluster.config.cluster, nats, pid: process.pid });
  void system.start();
  let hasEnded = false;
  const shutdown = treeExit.promise.then(async (reason) => {
    hasEnded = true;
    log.info('ended', { reason: describeExit(reason) });
    for (const proxy of proxies.values()) proxy.close();
    nodeStarter.stop();
    await serverManager.stop();
    // The servers have already stopped, so draining the connection may fail.
    await bus.drain().catch(() => undefined);
    await logs.close();
    return reason;
  });
  return {
    dir: loadedCluster.dir,
    cluster: loadedCluster.config.cluster,
    nats,
    nodes,
    stopped,
    bus,
    log,
    tree: () => ({ ...system.tree(), checks: checks() }),
    started,
    failed,
    ended: shutdown,
    stop: async () => {
      // `up` also calls this after its supervision tree has failed, which counts as a crash.
      if (!hasEnded) crashRecord.onStopRequested();
      stoppedNodes.close();
      nodeStarter.stop();
      system.stop();
      await shutdown;
    },
  };
};

/** Defines the node processes, and tracks whether their first start succeeds. */
const defineNodes = (
  loadedCluster: LoadedCluster,
  stoppedNodes: StoppedNodes,
  defineProcess: ReturnType<typeof nodeProcessFactory>,
) => {
  const names = loadedCluster.nodes.map(({ config }) => config.name);
  const stopped = names.filter((name) => stoppedNodes.has(name));
  const nodes = names.filter((name) => !stoppedNodes.has(name));
  const readyNodes = new Set<string>();
  const allReady = deferred<void>();
  const firstFailure = deferred<ExitReason>();
  if (nodes.length === 0) allReady.resolve();
  const programs = loadedCluster.nodes.map((node) =>
    defineProcess(node, {
      onReady: () => {
        readyNodes.add(node.config.name);
        if (nodes.every((name) => readyNodes.has(name))) allReady.resolve();
      },
      // Only a failure before the node was first ready fails the cluster's start. Later failures just restart the node.
      onFailedStart: (reason) => {
        if (nodes.includes(node.config.name) && !readyNodes.has(node.config.name)) firstFailure.resolve(reason);
      },
    }),
  );
  return { programs, nodes, stopped, started: allReady.promise, failed: firstFailure.promise };
};

/** Returns a function that defines the supervised process of a running nats-server. */
const serverProcessFactory =
  ({ bus, clock, hungAfterMs, logs }: ClusterContext, isOnlyServer: (id: string) => boolean) =>
  (server: StartedServer): ProgramDefinition =>
    defineNatsProcess({
      ...server,
      bus,
      clock,
      hungAfterMs,
      onHung: (silentMs) => logs.get(server.id).writeEntry('error', 'process_silent', { heldMs: silentMs }),
      isLastServer: () => isOnlyServer(server.id),
    });

/** Returns a function that defines a node's process, and opens the proxy for that node's HTTP API in `proxies`. */
const nodeProcessFactory = (
  context: ClusterContext,
  nats: string,
  stoppedNodes: StoppedNodes,
  proxies: Map<string, ServiceProxy>,
) => {
  const { loadedCluster, clock, hungAfterMs, logs } = context;
  const env = { ...context.env, [serviceProxiedEnvVar]: '1' };
  return ({ config, dir }: NodeFiles, callbacks: Pick<NodeProcessOptions, 'onReady' | 'onFailedStart'>) => {
    const { name, hardware } = config;
    proxies.get(name)?.close();
    proxies.set(name, openServiceProxy({ config, dir }, logs.get(name), clock));
    return defineNodeProcess({
      ...callbacks,
      name,
      dir,
      nats:
        config.nats.url === loadedCluster.config.nats.url && config.nats.servers === undefined
          ? nats
          : serverUrlList(config),
      clock,
      hungAfterMs,
      // A node reads only its own isochron.json, so the cluster-wide radio setting is passed in an environment
      // variable.
      env:
        hardware === undefined || hardware !== loadedCluster.config.hardware
          ? env
          : { ISOCHRON_HARDWARE: hardware.source, ...env },
      log: logs.get(name),
      stoppedNodes,
    });
  };
};

/**
 * No-op callbacks for a node that joins later. Nothing waits for it to start, and its supervisor restarts it if it
 * fails.
 */
const lateJoinerCallbacks = { onReady: () => undefined, onFailedStart: () => undefined };
