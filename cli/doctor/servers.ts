/** Checks a running cluster, and the DNS records, ports and certificates that new nodes need to find it. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import type { Bus } from '../../bus/bus.ts';
import { isLoopback } from '../../bus/nats/servers.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import type { ClusterObserver, OperatorConnection } from '../../cluster/connect.ts';
import { messageOf } from '../../cluster/errors.ts';
import { hostAndPort, readClusterFiles, readClusterMembership } from '../../cluster/files/clusterFiles.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { readServerInfo } from '../../cluster/host/serverInfo.ts';
import { findServers } from '../../cluster/membership/discovery.ts';
import { inspectServers } from '../../cluster/status/servers.ts';
import { findDeniedMethods } from '../../cluster/status/singleServer.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import type { Context } from '../command.ts';
import { count } from '../render/text.ts';
import { type CheckResult, fail, ok, serverVersionCheck, warn } from './machine.ts';
import { nodesChecks } from './nodes.ts';
import { secretsCheck } from './secrets.ts';
import { clusterStorageChecks } from './storage.ts';

/** The server reports a rejected message within one round trip. */
const rejectionTimeoutMs = 1_000;
/** Operators may not publish on this topic, and it has no subscribers. */
const forbiddenTopic = 'doctor.probe';

export const runningChecks = async (
  context: Context,
  observation: ClusterObserver,
): Promise<readonly CheckResult[]> => {
  const { connection } = observation;
  const { login } = connection;
  return [
    ok('NATS', `${login.server} accepts the operator credentials`),
    ...(await nodesChecks(context, observation)),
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
  // If a server was named, only that one is checked.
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
  const reached = servers.length === 1 ? [] : [ok('servers', `all ${servers.length} can be reached from this machine`)];
  // The machine check already covers the binary that local servers run.
  const versions = servers.flatMap(({ name, url, version }) =>
    version === null || url === null || isLoopback(hostAndPort(url).host)
      ? []
      : serverVersionCheck(`${name} runs`, `v${version}`, servers.length),
  );
  return [
    ...(problems.length === 0
      ? reached
      : problems.map((problem) => warn('servers', `${problem}; see: ${serversCommand}`))),
    ...versions.filter(({ status }) => status !== 'ok'),
  ];
};

/** Publishes a forbidden message, which the server must reject. */
const permissionsCheck = async ({ clock }: Context, bus: Bus): Promise<CheckResult> => {
  const denied = new Promise<true>((resolve) => {
    bus.onStatus(({ type }) => {
      if (type === 'denied') resolve(true);
    });
  });
  try {
    await deadline(clock, rejectionTimeoutMs, async () => {
      bus.say(forbiddenTopic, {});
      await bus.flush();
      return denied;
    });
    return ok('permissions', 'the server rejects messages that an operator is not allowed to publish');
  } catch {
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
  const { length, 0: first } = await findDeniedMethods(bus);
  if (length === 0) return [];
  const reason = `the server forbids ${count(length, 'request')} that this version needs, such as ${first}`;
  return [fail('requests', `${reason}; fix it with: ${commandFor(context, dir, ['upgrade'])}`)];
};

/** Connects without a key, which the server must reject. */
const anonymousAccessCheck = async (
  { clock, random }: Context,
  { cluster, login }: OperatorConnection,
): Promise<CheckResult> => {
  try {
    const anonymous = { node: 'viewer', role: 'viewer' } as const;
    await (await connectNats({ servers: login.server, cluster, ...anonymous, clock, random })).drain();
    return warn('logins', 'the server accepts connections without a key; run it with the generated nats.conf');
  } catch {
    return ok('logins', 'the server rejects connections without a key');
  }
};

// ── What new nodes need ─────────────────────────────────────────────────────

const certificateWarnDays = 30;
const connectTimeoutMs = 3_000;
const msPerDay = 86_400_000;

interface BootstrapOptions {
  /** A domain or a multiaddr. */
  readonly from: string;
  readonly dnsServers: readonly string[] | undefined;
  /** The CA certificate of the servers, or undefined to use the system trust store. */
  readonly ca: string | undefined;
  readonly clock: Clock;
}

export const bootstrapChecks = async (options: BootstrapOptions): Promise<readonly CheckResult[]> => {
  const { nodes, problems } = await findServers({ from: [options.from], dnsServers: options.dnsServers });
  const servers = nodes.flatMap((node) => [...node.servers, ...node.websockets]);
  const found =
    servers.length === 0
      ? fail(
          'addresses',
          `${options.from} does not resolve to any server; the cluster's dns.txt shows the records to create`,
        )
      : ok('addresses', `${options.from} resolves to ${servers.join(', ')}`);
  const results = await Promise.all(servers.map((url) => serverCheck(url, options)));
  return [found, ...problems.map((problem) => warn('addresses', problem)), ...results];
};

const serverCheck = async (url: string, options: BootstrapOptions): Promise<CheckResult> => {
  const { protocol, hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, '');
  const socket = connect({ host, port: Number(port) });
  const timeout = new AbortController();
  const timer = options.clock.after(connectTimeoutMs, () => timeout.abort());
  const { signal } = timeout;
  try {
    await once(socket, 'connect', { signal });
    // A nats-server sends its greeting first, even before TLS. On the WebSocket port, it waits for the client.
    if (!protocol.startsWith('ws') && (await readServerInfo(socket, signal)) === undefined)
      return fail(url, 'the port is open, but it is not a nats-server; correct the port in the DNS record');
    if (protocol !== 'tls:' && protocol !== 'wss:') return ok(url, 'reachable');
    return await certificateCheck(url, await upgradeToTls(socket, host, options.ca, signal), options.clock.now());
  } catch (error) {
    const reason = signal.aborted ? `no response within ${connectTimeoutMs / 1_000} s` : messageOf(error);
    return fail(url, `${reason}; is the server running, and does a firewall let this port through?`);
  } finally {
    options.clock.cancel(timer);
    socket.destroy();
  }
};

const upgradeToTls = async (socket: Socket, host: string, ca: string | undefined, signal: AbortSignal) => {
  socket.removeAllListeners('data');
  // The certificate is checked after the handshake, so that the reason for a rejection can be reported. No data is
  // sent.
  const secure = connectTls({ socket, host, rejectUnauthorized: false, ...(ca === undefined ? {} : { ca }) });
  await once(secure, 'secureConnect', { signal });
  return secure;
};

const certificateCheck = (url: string, secure: TLSSocket, nowMs: number): CheckResult => {
  const { valid_to: end } = secure.getPeerCertificate();
  secure.destroy();
  if (!secure.authorized)
    return fail(url, `reachable, but its certificate was rejected: ${messageOf(secure.authorizationError)}`);
  const days = Math.floor((Date.parse(end) - nowMs) / msPerDay);
  if (days < certificateWarnDays) return warn(url, `reachable; its certificate expires in ${days} days, so replace it`);
  return ok(url, `reachable; its certificate is valid until ${new Date(end).toISOString()}`);
};
