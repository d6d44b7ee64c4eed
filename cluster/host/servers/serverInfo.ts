/** Reads the `INFO` message that a nats-server sends to every new connection, before authentication and TLS. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { z } from 'zod';
import { chainsToTrustedCa, fingerprintOf } from '../../../bus/nats/certificateChain.ts';
import type { Clock } from '../../../timing/clock.ts';
import { hostAndPort } from '../../files/servers/addresses.ts';

const serverInfoSchema = z.object({
  server_name: z.string().default(''),
  /** The name of the NATS cluster that the server belongs to. */
  cluster: z.string().default(''),
  version: z.string().default(''),
  auth_required: z.boolean().default(false),
  tls_required: z.boolean().default(false),
  /** The challenge that a client with an nkey signs. */
  nonce: z.string().optional(),
});
export type ServerInfoMessage = z.infer<typeof serverInfoSchema>;

const infoPrefix = 'INFO {';
/** Maximum length of the message. It lists every address of the server, and there may be hundreds. */
const infoLengthMax = 65_536;

/** Returns undefined if the peer is not a nats-server. Rejects if the signal aborts or the connection fails. */
export const readServerInfo = async (socket: Socket, signal?: AbortSignal): Promise<ServerInfoMessage | undefined> => {
  let text = '';
  while (!text.includes('\r\n')) {
    const [chunk] = (await once(socket, 'data', { signal })) as [Buffer];
    text += chunk.toString('latin1');
    if (!infoPrefix.startsWith(text.slice(0, infoPrefix.length)) || text.length > infoLengthMax) return undefined;
  }
  try {
    const line = Buffer.from(text, 'latin1').toString();
    return serverInfoSchema.parse(JSON.parse(line.slice(infoPrefix.length - 1)));
  } catch {
    return undefined;
  }
};

/** Returns undefined if no nats-server sends its `INFO` message at this URL within `timeoutMs`. */
export const probeServerInfo = async (
  url: string,
  clock: Clock,
  timeoutMs: number,
  caCertificates: readonly string[] = [],
): Promise<
  (ServerInfoMessage & { readonly fingerprint?: string | undefined; readonly isFromCa?: boolean }) | undefined
> => {
  const { host, port } = hostAndPort(url);
  const socket = connect({ host: host.replace(/^\[|\]$/g, ''), port });
  const abortController = new AbortController();
  const timer = clock.after(timeoutMs, () => abortController.abort());
  // A socket error aborts the probe. This listener also prevents a late error from crashing the process.
  socket.on('error', () => abortController.abort());
  socket.on('close', () => abortController.abort());
  try {
    const info = await readServerInfo(socket, abortController.signal);
    // Complete the TLS handshake, because the server would otherwise log an error.
    return info?.tls_required
      ? { ...info, ...(await completeTlsHandshake(socket, caCertificates, abortController.signal)) }
      : info;
  } catch {
    return undefined;
  } finally {
    clock.cancel(timer);
    socket.destroy();
  }
};

/** Describes the server's certificate. None is rejected, because no data is sent over this connection. */
const completeTlsHandshake = async (socket: Socket, ca: readonly string[], signal: AbortSignal) => {
  socket.removeAllListeners('data');
  const tlsSocket = connectTls({
    socket,
    ca: [...ca],
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  });
  await once(tlsSocket, 'secureConnect', { signal });
  const certificate = tlsSocket.getPeerX509Certificate();
  // OpenSSL checks the dates against this machine's clock, which may be wrong.
  const isFromCa = tlsSocket.authorized || (certificate !== undefined && chainsToTrustedCa(certificate, ca));
  // The server receives the last handshake message only when the connection is flushed and closed.
  await new Promise<void>((resolve) => tlsSocket.end(resolve));
  return { fingerprint: fingerprintOf(certificate), isFromCa };
};

/** Returns the name of the Isochron cluster that a server was configured for, or undefined for any other server. */
export const clusterNameOf = ({ cluster, server_name: serverName }: ServerInfoMessage): string | undefined =>
  /^isochron-(.+)$/.exec(cluster || serverName)?.[1];
