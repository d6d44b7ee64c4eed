/** Runs the `doctor` checks that need a running cluster, and tests its servers' authentication and permissions. */

import { existsSync, readdirSync } from 'node:fs';
import type { Bus } from '../../bus/bus.ts';
import { splitServerUrls } from '../../bus/nats/servers.ts';
import { isThisMachine } from '../../bus/networkInterfaces.ts';
import type { ClusterObserver, OperatorConnection } from '../../cluster/connect.ts';
import { clusterPaths, readClusterFiles, readClusterMembership } from '../../cluster/files/clusterFiles.ts';
import { normalizeServerUrl } from '../../cluster/files/configSchema.ts';
import { hostAndPort } from '../../cluster/files/servers/addresses.ts';
import { readCurrentServers } from '../../cluster/files/servers/currentServers.ts';
import { readServerFile } from '../../cluster/files/servers/serverFile.ts';
import { listWebsocketListeners } from '../../cluster/files/servers/websocketListeners.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { inspectServers } from '../../cluster/status/servers.ts';
import { findDeniedMethods } from '../../cluster/status/singleServer.ts';
import { deadline } from '../../timing/waiting.ts';
import type { Context } from '../context.ts';
import { formatCount } from '../render/text.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';
import { defaultListeners, loginsCheck, type ServerListeners } from './logins.ts';
import { clusterHealthChecks } from './nodes.ts';
import { secretsCheck } from './secrets.ts';
import { inspectLocalServer, isNetworkUrl, serverVersionCheck, websocketChecks } from './serverVersion.ts';
import { clusterStorageChecks } from './storage.ts';

/** How long to wait for the server to reject a forbidden message. This normally takes one round trip. */
const rejectionTimeoutMs = 1_000;
/** The topic for testing permissions: operators may not publish on it, and it has no subscribers. */
const forbiddenTopic = 'doctor.probe';

export const runningClusterChecks = async (
  context: Context,
  observer: ClusterObserver,
): Promise<readonly CheckResult[]> => {
  const { connection } = observer;
  const { login } = connection;
  return [
    ok('NATS', `${login.server} accepts the operator credentials`),
    ...(await clusterHealthChecks(context, observer)),
    ...(await serversCheck(context, connection)),
    ...(await clusterStorageChecks(connection)),
    ...(await secretsCheck(connection)),
    await permissionsCheck(context, connection.bus),
    ...(await requestPermissionsCheck(context, connection)),
    await loginsCheck(listListeners(context, connection), context.clock),
  ];
};

/** Checks each server directly. Nodes fail over to the remaining servers, so they would not report a missing one. */
const serversCheck = async (context: Context, { dir, record }: OperatorConnection): Promise<readonly CheckResult[]> => {
  const { clock, globals } = context;
  // If the user specified a server with `--nats`, the other servers are not contacted.
  if (dir === '' || globals.nats !== undefined) return [];
  const files = readClusterFiles(dir);
  const { problems, servers } = await inspectServers(
    files,
    readClusterMembership(files).snapshot,
    clock,
    record !== undefined,
  );
  const serversCommand = commandFor(context, dir, ['servers']);
  // The `routes` check reports whether the servers are connected to each other.
  const reachableResults =
    servers.length === 1 ? [] : [ok('servers', `all ${servers.length} can be reached from this machine`)];
  // `machineChecks` covers the local binary and reports its errors, but a running server may have started from another.
  const localBinary = await inspectLocalServer(context.env).catch(() => undefined);
  const websockets = listWebsocketListeners(files);
  const versionResults = servers.flatMap(({ name, url, version }) => {
    if (version === null || url === null) return [];
    if (version === localBinary?.version && isThisMachine(hostAndPort(url).host)) return [];
    const ownWebsockets = websockets.filter(({ host }) => host === hostAndPort(url).host);
    return [
      serverVersionCheck(`${name} runs`, version, servers.length, isNetworkUrl(url)),
      ...websocketChecks(version, ownWebsockets),
    ];
  });
  return [
    ...(problems.length === 0
      ? reachableResults
      : problems.map((problem) => warn('servers', `${problem}; see: ${serversCommand}`))),
    ...versionResults.filter(({ status }) => status !== 'ok'),
  ];
};

/** Publishes a forbidden message, which the server must reject. */
const permissionsCheck = async ({ clock }: Context, bus: Bus): Promise<CheckResult> => {
  const permissionDenied = new Promise<true>((resolve) => {
    bus.onStatus(({ type }) => {
      if (type === 'denied') resolve(true);
    });
  });
  try {
    await deadline(clock, rejectionTimeoutMs, async () => {
      bus.say(forbiddenTopic, {});
      await bus.flush();
      return permissionDenied;
    });
    return ok('permissions', 'the server rejects messages that an operator is not allowed to publish');
  } catch {
    // No rejection arrived before the deadline.
    return warn(
      'permissions',
      'the server enforces no permissions, so any authenticated client can impersonate any node; run it with the generated nats.conf',
    );
  }
};

/**
 * Fails if the server forbids requests that this version needs, which happens when its permissions predate an upgrade.
 */
const requestPermissionsCheck = async (
  context: Context,
  { bus, dir }: OperatorConnection,
): Promise<readonly CheckResult[]> => {
  const deniedMethods = await findDeniedMethods(bus);
  if (deniedMethods.length === 0) return [];
  const reason = `the server forbids ${formatCount(deniedMethods.length, 'request')} that this version needs, such as ${deniedMethods[0]}`;
  return [fail('requests', `${reason}; fix it with: ${commandFor(context, dir, ['upgrade'])}`)];
};

/** Lists the ports of every server, or only the port that the user specified with `--nats`. */
const listListeners = ({ globals }: Context, { dir, login }: OperatorConnection): readonly ServerListeners[] => {
  if (dir === '' || globals.nats !== undefined)
    return splitServerUrls(login.server).map((url) => ({ url: normalizeServerUrl(url) ?? url }));
  const files = readClusterFiles(dir);
  const { servers: urls } = readCurrentServers(files);
  if (urls === undefined) return [files.config.nats];
  const { node, nodes } = clusterPaths(dir);
  const serverFiles = existsSync(nodes) ? readdirSync(nodes).flatMap((name) => readServerFile(node(name)) ?? []) : [];
  return urls.map((url) => serverFiles.find((file) => file.url === url) ?? defaultListeners(url, files.config.nats));
};
