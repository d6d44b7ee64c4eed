/**
 * `isochron node` validates a node's files and runs it in the foreground. It stops on a signal, when its parent process
 * exits, or when its root supervisor exhausts its restart budget.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { membersFact } from '../../../actors/facts.ts';
import { createNode } from '../../../actors/node.ts';
import { splitServerUrls, withoutCredentials } from '../../../bus/nats/servers.ts';
import { ApplicationMonitor, brokenModuleMonitor } from '../../../cluster/checks/application.ts';
import { type MonitoredNode, runMonitors } from '../../../cluster/checks/monitor.ts';
import { ParameterFollower } from '../../../cluster/checks/parameters.ts';
import { RadioMonitor } from '../../../cluster/checks/radio.ts';
import { FileError, messageOf } from '../../../cluster/errors.ts';
import { clusterPaths, isClusterDir } from '../../../cluster/files/clusterFiles.ts';
import { type NodeConfigJson, nodeConfigSchema } from '../../../cluster/files/configSchema.ts';
import { ledgerHeightFile } from '../../../cluster/files/ledgerHeight.ts';
import { type NodeFiles, nodePaths, readFilesToStart } from '../../../cluster/files/nodeFiles.ts';
import { readValidatedJson } from '../../../cluster/files/read.ts';
import { serverFilePath } from '../../../cluster/files/servers/serverFile.ts';
import { CrashRecord } from '../../../cluster/host/crashRecord.ts';
import { serveCounters } from '../../../cluster/host/nodeCounters.ts';
import {
  healthAddress,
  registerHealthResponder,
  runNodeChecks,
  serveNodeHealth,
} from '../../../cluster/host/nodeHealth.ts';
import { connectToParent, type ParentLink } from '../../../cluster/host/parentLink.ts';
import type { OwnServer } from '../../../cluster/host/servers/ownServer.ts';
import { releaseYoungGeneration } from '../../../cluster/host/youngGeneration.ts';
import { followCertificates, installNewerCa } from '../../../cluster/membership/certificateUpdates.ts';
import {
  isAwaitingMembership,
  joinCluster,
  readJoinRequest,
  recoverDevice,
  resolveServers,
} from '../../../cluster/membership/joining.ts';
import { followTokenKey } from '../../../cluster/membership/keyUpdates.ts';
import { followOwnEntry } from '../../../cluster/membership/ownEntry.ts';
import { saveAdoptedMemberships } from '../../../cluster/membership/savedMembership.ts';
import { maintainConnection } from '../../../cluster/reconnect.ts';
import { inheritedFds, serveNode } from '../../../cluster/service/serve.ts';
import { openNodeWorld } from '../../../cluster/world.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import { saveCompileCache } from '../../../runtime/base/compileCache.ts';
import { measureLagOnDemand } from '../../../runtime/clock/eventLoopLag.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { installCrashHandlers } from '../../../runtime/core/instance/strayErrors.ts';
import { serveHealth } from '../../../runtime/observability/health.ts';
import { createMetrics } from '../../../runtime/observability/metrics/metrics.ts';
import type { System } from '../../../runtime/system/system.ts';
import { version } from '../../../runtime/version.ts';
import { startWatchdog } from '../../../runtime/watchdog/watchdog.ts';
import type { World } from '../../../runtime/world/world.ts';
import { deferred } from '../../../timing/promises.ts';
import { deadline } from '../../../timing/waiting.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { FolderSync } from './nodeFolder.ts';
import { warnAboutUnsignedParameters } from './unsignedParameters.ts';

/** Restarts the node in this process for a new identity or new parameters, because it may have no service manager. */
export const run = async (context: Context, args: Arguments<'node'>): Promise<ExitCode | undefined> => {
  const parent = connectToParent(context.env);
  for (;;) {
    const stop = new AbortController();
    const stopNode = (): void => stop.abort(context.signal.reason);
    context.signal.addEventListener('abort', stopNode, { once: true });
    if (context.signal.aborted) stopNode();
    const cleanups: Parameters<Context['onExit']>[0][] = [];
    const onExit: Context['onExit'] = (cleanup) => {
      cleanups.push(cleanup);
      context.onExit(() => (cleanups.includes(cleanup) ? cleanup() : undefined));
    };
    const exitCode = await runNode({ ...context, signal: stop.signal, onExit }, args, parent, stopNode);
    // `isochron up` starts a new process, whose watchdog it monitors.
    if (parent.isPresent || context.signal.aborted || !stop.signal.aborted || exitCode !== exitCodes.ok)
      return exitCode;
    // Stopping closes the sockets that systemd has passed, and only a new process receives them again.
    if (inheritedFds(context.env).length > 0) {
      context.output.message('exiting, so that systemd restarts this node with its new membership');
      return exitCodes.unavailable;
    }
    context.signal.removeEventListener('abort', stopNode);
    for (let cleanup = cleanups.pop(); cleanup !== undefined; cleanup = cleanups.pop()) await cleanup();
  }
};

const runNode = async (
  context: Context,
  args: Arguments<'node'>,
  parent: ParentLink,
  stopNode: () => void,
): Promise<ExitCode> => {
  const { clock, cwd, env, signal } = context;
  const dir = resolve(cwd, args.dir);
  rejectClusterDir(dir);
  await waitForMembership(dir, context, args);
  const servers = context.globals.nats ?? (env.ISOCHRON_NATS || env.NATS_URL || undefined);
  if (!signal.aborted)
    await recoverDevice({ ...context, dir, onWait: (reason) => context.output.message(reason) }, servers);
  if (signal.aborted) return exitCodes.ok;
  const files = await readFilesToStart(dir);
  installNewerCa(files, (message) => context.output.warn(message));
  if (!parent.isPresent) warnAboutUnsignedParameters(context, files, files.snapshot);
  const nodeRuntime = await openNodeRuntime(files, context, args, parent.isPresent);
  const { askOwnNode, urls, world } = nodeRuntime;
  const { log } = world;
  const exitCode = deferred<ExitCode>();
  const removeCrashHandlers = installCrashHandlers((error) => {
    log.error('crashed', { reason: messageOf(error), stack: error instanceof Error ? error.stack : undefined });
    exitCode.resolve(exitCodes.failure);
  });
  const { cluster, delivery: ports, name, role } = files.config;
  const watchdog = startWatchdog({ clock, log, name, ...parent.watch });
  context.onExit(watchdog.stop);
  let isRestarting = false;
  const restart = (): void => {
    isRestarting = true;
    stopNode();
  };
  const system = await createActors(files, nodeRuntime, context, { exitWith: exitCode.resolve, restart });
  signal.addEventListener('abort', () => void drainAndStop(world, system), { once: true });
  // `isochron up` restarts its nodes itself.
  if (!parent.isPresent) followOwnEntry(files, { log, serverUrl: nodeRuntime.server?.url, system }, restart);
  context.onExit(await serveNode({ files, world, system, askOwnNode, env }));
  if (ports !== undefined) {
    const { serveDelivery } = await import('../../../cluster/delivery/serve.ts');
    context.onExit(await serveDelivery({ files, ports, world, system, askOwnNode }));
  }
  log.info('starting', { role, cluster, nats: urls.map(withoutCredentials).join(), pid: process.pid });
  // A failed start is ignored here, because `onExit` reports it.
  system.start().then(
    async () => {
      log.info('started', { name });
      releaseYoungGeneration();
      saveCompileCache();
      // The parent expects heartbeats from now on, so the watchdog must already be sending them.
      await watchdog.watching;
      parent.ready();
      await nodeRuntime.folderSync.start({ files, servers: urls, world, system }, context);
    },
    () => undefined,
  );
  if (signal.aborted) system.stop();
  return exitCode.promise.finally(() => isRestarting && removeCrashHandlers());
};

type NodeRuntime = Awaited<ReturnType<typeof openNodeRuntime>>;

/** Creates the node's World (its injected environment), and starts its nats-server unless another process runs it. */
const openNodeRuntime = async (files: NodeFiles, context: Context, args: Arguments<'node'>, hasParent: boolean) => {
  const { clock, env, globals, output, random, signal } = context;
  const explicitUrls = globals.nats ?? (env.ISOCHRON_NATS || env.NATS_URL || undefined);
  const initialServers = await resolveInitialServers(files, explicitUrls, hasParent, output);
  let server: OwnServer | undefined;
  const nats = async (): Promise<string> => {
    // A node started by `isochron up` does not start its server, because the parent process runs all servers.
    if (explicitUrls === undefined && !hasParent) server = await startServer(files, context);
    return withoutUnavailableServer(initialServers.urls, server?.unavailableUrl).join(',');
  };
  const nodeRuntime = await openNodeWorld({ files, clock, random, env, signal, udp: args.udp, nats });
  context.onExit(nodeRuntime.close);
  // `isochron up` counts the crashes of its nodes itself.
  const crashRecord = hasParent || signal.aborted ? undefined : new CrashRecord(files.dir, nodeRuntime.world);
  signal.addEventListener('abort', () => crashRecord?.onStopRequested(), { once: true });
  return {
    ...nodeRuntime,
    ...initialServers,
    hasParent,
    crashRecord,
    folderSync: new FolderSync(),
    health: healthAddress(files.config.health, args.healthPort),
    server,
  };
};

/** Creates the node's actors and the tasks that react to membership changes. */
const createActors = async (
  files: Awaited<ReturnType<typeof readFilesToStart>>,
  nodeRuntime: NodeRuntime,
  { clock, onExit, signal }: Context,
  { exitWith, restart }: { readonly exitWith: (code: ExitCode) => void; readonly restart: () => void },
): Promise<System> => {
  const { askOwnNode, config, health, onQuorumRegained, reconnect, server, urls, world } = nodeRuntime;
  const { role } = config;
  const samplerModule = world.config.hardware && (await import('../../../actors/radio/sampler.ts'));
  const ledger =
    role === 'validator' &&
    (await import('../../../actors/ledger/ledger.ts')).ledgerChildren(world, ledgerHeightFile(files.dir));
  const eventLoopLag = measureLagOnDemand(clock);
  onExit(eventLoopLag.close);
  const monitors: ReturnType<typeof runMonitors>[] = [];
  const checks = (): readonly HealthCheck[] => [
    ...runNodeChecks(world, system, { dir: files.dir, installation: files.installation, server }),
    ...parameterFollower.checks(),
    ...monitors.flatMap((monitor) => monitor.checks()),
    ...(server?.checks() ?? []),
    ...nodeRuntime.folderSync.checks(),
    ...(nodeRuntime.crashRecord?.checks('the process') ?? []),
  ];
  const system: System = createNode({
    world,
    loopLagMs: eventLoopLag.read,
    checks,
    role,
    sampler: samplerModule && anyDefinition(samplerModule.sampler),
    samplerIn: world.config.hardware?.isolation ?? 'thread',
    ledger: ledger || undefined,
    application: files.application && { supervisor: files.application, askOwnNode },
    beneath: server && [await server.child(world)],
    onExit: (reason) => {
      if (!signal.aborted) world.log.error('gave_up', { reason: reason.type });
      exitWith(signal.aborted ? exitCodes.ok : exitCodes.failure);
    },
  });
  const parameterFollower = new ParameterFollower({ files, world, system, checks, restart, signal });
  monitors.push(...(await startMonitors({ ...nodeRuntime, system }, files, server)));
  for (const { close } of monitors) onExit(close);
  serveCounters(world);
  registerHealthResponder(world, system, checks);
  if (health !== undefined) onExit((await serveNodeHealth(world, system, health, checks)).close);
  nodeRuntime.followClusterTime(system);
  // Register the certificate listener first, so that the nats-server always starts with the newest certificates.
  followCertificates(files, world, system);
  server?.follow(system, world.openTables);
  followTokenKey(files, world, system);
  saveAdoptedMemberships(files, world.log, system);
  system.facts.hear(membersFact, (members) => members && nodeRuntime.followMembership({ members: members.validators }));
  maintainConnection(
    {
      config,
      hasParent: nodeRuntime.hasParent,
      hasServer: server !== undefined,
      mayFind: nodeRuntime.mayFind,
      onQuorumRegained,
      reconnect,
      servers: urls,
      system,
      wasCongestedSince: nodeRuntime.wasCongestedSince,
      world,
    },
    signal,
  );
  return system;
};

/** Starts the background health checks that apply to this node. Only validators load theirs. */
const startMonitors = async (
  node: MonitoredNode & Pick<NodeRuntime, 'storageHealth' | 'world'>,
  files: Awaited<ReturnType<typeof readFilesToStart>>,
  server: OwnServer | undefined,
) => {
  const { application, applicationError, config } = files;
  const { clock, config: nodeConfig, log } = node.world;
  if (applicationError !== undefined) log.error('application_not_loaded', { reason: applicationError.message });
  const monitors = [
    ...(nodeConfig.hardware === undefined ? [] : [new RadioMonitor(node)]),
    ...(application === undefined ? [] : [new ApplicationMonitor(node, node.storageHealth)]),
    ...(applicationError === undefined ? [] : [brokenModuleMonitor(applicationError.message)]),
  ];
  if (config.role !== 'validator') return [runMonitors(monitors, clock)];
  const { monitorValidator } = await import('../../../cluster/checks/validator.ts');
  return [monitorValidator(node, files, server), runMonitors(monitors, clock)];
};

const drainTimeoutMs = 500;

/** Stops accepting load-balanced requests and then stops the actors, so that no request is lost. */
const drainAndStop = async ({ bus, clock }: World, system: System): Promise<void> => {
  bus.setReady(false);
  // The node must stop even if the server is unreachable, so a failed flush is ignored.
  await deadline(clock, drainTimeoutMs, () => bus.flush()).catch(() => undefined);
  system.stop();
};

/** Blocks a node created by `join` until it has been added to its cluster. */
const waitForMembership = async (dir: string, context: Context, args: Arguments<'node'>): Promise<void> => {
  if (!isAwaitingMembership(dir)) return;
  const { clock, output, random, signal } = context;
  const { cluster, health, name } = readValidatedJson(nodePaths(dir).config, nodeConfigSchema);
  const address = healthAddress(health, args.healthPort);
  const reason = `unconfigured: waiting to be added to cluster ${cluster}`;
  const healthServer =
    address &&
    (await serveHealth({
      ...address,
      clock,
      metrics: createMetrics(),
      about: { cluster, node: name, version },
      checks: () => [{ name: 'member', ready: false, reason }],
    }));
  const command = `isochron membership add ${readJoinRequest(dir)}`;
  output.message(`waiting to be added; an administrator must run:\n  ${command}`);
  await joinCluster({ dir, clock, random, signal, onWait: (reason) => output.message(`waiting: ${reason}`) });
  await healthServer?.close();
};

/** Starts the validator's nats-server, if it has one. While that server is unavailable, the node uses the others. */
const startServer = async (files: NodeFiles, { clock, onExit, output }: Context): Promise<OwnServer | undefined> => {
  if (!existsSync(serverFilePath(files.dir))) return undefined;
  const { OwnServer } = await import('../../../cluster/host/servers/ownServer.ts');
  const server = await OwnServer.start(files, clock);
  if (server?.missing !== undefined)
    output.message(`this node is running without its nats-server, which cannot start yet: ${server.missing}`);
  if (server !== undefined) onExit(() => server.stop());
  return server;
};

/**
 * Returns the servers to connect to first. If the user specified servers, only those are used. Servers passed by `up`
 * are seeds, and the node may discover more.
 */
const resolveInitialServers = async (
  { config, snapshot }: NodeFiles,
  explicitUrls: string | undefined,
  hasParent: boolean,
  output: Context['output'],
) => {
  if (explicitUrls !== undefined && !hasParent) return { config, mayFind: false, urls: splitServerUrls(explicitUrls) };
  const nats =
    explicitUrls === undefined ? config.nats : { ...config.nats, servers: [...splitServerUrls(explicitUrls)] };
  const configWithSeedServers: NodeConfigJson = { ...config, nats };
  const urls = await resolveServers(configWithSeedServers, snapshot, (problem) => output.message(problem));
  return { config: configWithSeedServers, mayFind: true, urls };
};

/**
 * Omits the node's own server while another process is using its port. That process could be an unauthenticated
 * nats-server.
 */
const withoutUnavailableServer = (urls: readonly string[], unavailableUrl: string | undefined): readonly string[] => {
  const remainingUrls = urls.filter((url) => url !== unavailableUrl);
  return remainingUrls.length === 0 ? urls : remainingUrls;
};

/**
 * Rejects a cluster directory, which is the most common mistake.
 * @throws FileError
 */
const rejectClusterDir = (dir: string): void => {
  if (!isClusterDir(dir) || existsSync(nodePaths(dir).memberKey)) return;
  const { nodes } = clusterPaths(dir);
  throw new FileError(dir, '', `expected a node directory, found a cluster directory; choose one in ${nodes}/`);
};
