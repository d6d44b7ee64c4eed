/** Runs the `doctor` checks that need a running cluster, and tests its servers' authentication and permissions. */

import type { Bus } from '../../bus/bus.ts';
import { BusDeniedError } from '../../bus/errors.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { isThisMachine } from '../../bus/networkInterfaces.ts';
import type { ClusterObserver, OperatorConnection } from '../../cluster/connect.ts';
import { readClusterFiles, readClusterMembership, tlsOption } from '../../cluster/files/clusterFiles.ts';
import { hostAndPort } from '../../cluster/files/servers/addresses.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { inspectServers } from '../../cluster/status/servers.ts';
import { findDeniedMethods } from '../../cluster/status/singleServer.ts';
import { listWebsocketAddresses } from '../../cluster/webUi/websocketProxy.ts';
import { errorText } from '../../protocol/errors.ts';
import { verbs } from '../../protocol/verbs.ts';
import { deadline } from '../../timing/waiting.ts';
import type { Context } from '../context.ts';
import { formatCount } from '../render/text.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';
import { clusterHealthChecks } from './nodes.ts';
import { secretsCheck } from './secrets.ts';
import { inspectLocalServer, serverVersionCheck, websocketChecks } from './serverVersion.ts';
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
    await anonymousAccessCheck(context, connection),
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
  const websockets = listWebsocketAddresses(files);
  const versionResults = servers.flatMap(({ name, url, version }) => {
    if (version === null || url === null) return [];
    if (version === localBinary?.version && isThisMachine(hostAndPort(url).host)) return [];
    const ownWebsockets = websockets.filter(({ host }) => host === hostAndPort(url).host);
    return [serverVersionCheck(`${name} runs`, version, servers.length), ...websocketChecks(version, ownWebsockets)];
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

/** Connects without a key, which the server must reject. */
const anonymousAccessCheck = async (
  { clock, random }: Context,
  { cluster, dir, login }: OperatorConnection,
): Promise<CheckResult> => {
  const tlsFiles = dir === '' ? undefined : readClusterFiles(dir).config.nats.tls;
  const anonymousIdentity = { node: 'viewer', role: 'viewer', ...tlsOption(dir, tlsFiles) } as const;
  try {
    await (await connectNats({ servers: login.server, cluster, ...anonymousIdentity, clock, random, verbs })).drain();
    return warn('logins', 'the server accepts connections without a key; run it with the generated nats.conf');
  } catch (error) {
    if (error instanceof BusDeniedError) return ok('logins', 'the server rejects connections without a key');
    return warn('logins', `could not test whether the server requires a key: ${errorText(error)}`);
  }
};
