/** Opens a socket to one of the user's NATS servers, up to the point at which a client would send `CONNECT`. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import { checkServers, isIpAddress, loginTimeoutMs, type ServerTlsOptions } from '../../bus/nats/servers.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { readServerInfo } from '../host/servers/serverInfo.ts';

export interface Upstream {
  readonly socket: Socket;
  /** The server's `INFO` message, which precedes the TLS handshake. */
  readonly infoMessage: Buffer;
  readonly nonce: string | undefined;
}

/** Tries each server in turn. Returns undefined if none of them is reachable. */
export const openUpstream = async (login: ServerLogin, clock: Clock): Promise<Upstream | undefined> => {
  const { servers, tls } = checkServers(login);
  for (const address of servers) {
    const upstream = await deadline(clock, loginTimeoutMs, (signal) => connectToServer(address, tls, signal)).catch(
      () => undefined,
    );
    if (upstream !== undefined) return upstream;
  }
  return undefined;
};

const connectToServer = async (
  address: string,
  tls: ServerTlsOptions | undefined,
  signal: AbortSignal,
): Promise<Upstream> => {
  const colonIndex = address.lastIndexOf(':');
  const host = address.slice(0, colonIndex).replace(/^\[|\]$/g, '');
  const tcpSocket = connect({ host, port: Number(address.slice(colonIndex + 1)) });
  const chunks: Buffer[] = [];
  try {
    const info = await readServerInfo(
      tcpSocket.on('data', (chunk: Buffer) => chunks.push(chunk)),
      signal,
    );
    if (info === undefined) throw new Error(`${address} is not a nats-server`);
    tcpSocket.removeAllListeners('data');
    const handshake = { infoMessage: Buffer.concat(chunks), nonce: info.nonce };
    if (tls === undefined && !info.tls_required) return { ...handshake, socket: tcpSocket.pause() };
    const readOptionalFile = (file: string | undefined) => (file === undefined ? undefined : readFileSync(file));
    const socket = connectTls({
      socket: tcpSocket,
      host,
      ...(!isIpAddress(host) && { servername: host }),
      ca: readOptionalFile(tls?.caFile),
      cert: readOptionalFile(tls?.certFile),
      key: readOptionalFile(tls?.keyFile),
    });
    await once(socket, 'secureConnect', { signal });
    return { ...handshake, socket };
  } catch (error) {
    tcpSocket.destroy();
    throw error;
  }
};
