/** Checks the DNS records, ports and certificates that new nodes need to find a cluster. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { messageOf } from '../../cluster/errors.ts';
import { readServerInfo } from '../../cluster/host/servers/serverInfo.ts';
import { findServers } from '../../cluster/membership/discovery.ts';
import type { Clock } from '../../timing/clock.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';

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
  const addressResult =
    servers.length === 0
      ? fail(
          'addresses',
          `${options.from} does not resolve to any server; the cluster's dns.txt shows the records to create`,
        )
      : ok('addresses', `${options.from} resolves to ${servers.join(', ')}`);
  const results = await Promise.all(servers.map((url) => serverCheck(url, options)));
  return [addressResult, ...problems.map((problem) => warn('addresses', problem)), ...results];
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
    // A nats-server sends its INFO greeting before TLS starts, which identifies it. WebSocket ports send no greeting,
    // so they skip this check.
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
  const tlsSocket = connectTls({ socket, host, rejectUnauthorized: false, ...(ca === undefined ? {} : { ca }) });
  await once(tlsSocket, 'secureConnect', { signal });
  return tlsSocket;
};

const certificateCheck = (url: string, tlsSocket: TLSSocket, nowMs: number): CheckResult => {
  const { valid_to: expiryDate } = tlsSocket.getPeerCertificate();
  tlsSocket.destroy();
  if (!tlsSocket.authorized)
    return fail(url, `reachable, but its certificate was rejected: ${messageOf(tlsSocket.authorizationError)}`);
  const daysUntilExpiry = Math.floor((Date.parse(expiryDate) - nowMs) / msPerDay);
  if (daysUntilExpiry < certificateWarnDays)
    return warn(url, `reachable; its certificate expires in ${daysUntilExpiry} days, so replace it`);
  return ok(url, `reachable; its certificate is valid until ${new Date(expiryDate).toISOString()}`);
};
