/** Opens a socket to one of the user's NATS servers, up to the point at which a client would send `CONNECT`. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { ServerLogin } from '../../bus/nats/credentials.ts';
import { checkServers, isIpAddress, loginTimeoutMs, type ServerTlsOptions } from '../../bus/nats/servers.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { readServerInfo } from '../host/serverInfo.ts';

export interface Upstream {
  readonly socket: Socket;
  /** The server's `INFO` message, which precedes the TLS handshake. */
  readonly greeting: Buffer;
  readonly nonce: string | undefined;
}

/** Tries each server in turn. Returns undefined if none of them is reachable. */
export const openUpstream = async (login: ServerLogin, clock: Clock): Promise<Upstream | undefined> => {
  const { servers, tls } = checkServers(login);
  for (const address of servers) {
    const upstream = await deadline(clock, loginTimeoutMs, (signal) => open(address, tls, signal)).catch(
      () => undefined,
    );
    if (upstream !== undefined) return upstream;
  }
  return undefined;
};

const open = async (address: string, tls: ServerTlsOptions | undefined, signal: AbortSignal): Promise<Upstream> => {
  const at = address.lastIndexOf(':');
  const host = address.slice(0, at).replace(/^\[|\]$/g, '');
  const plain = connect({ host, port: Number(address.slice(at + 1)) });
  const chunks: Buffer[] = [];
  try {
    const info = await readServerInfo(
      plain.on('data', (chunk: Buffer) => chunks.push(chunk)),
      signal,
    );
    if (info === undefined) throw new Error(`${address} is not a nats-server`);
    plain.removeAllListeners('data');
    const found = { greeting: Buffer.concat(chunks), nonce: info.nonce };
    if (tls === undefined && !info.tls_required) return { ...found, socket: plain.pause() };
    const read = (file: string | undefined) => (file === undefined ? undefined : readFileSync(file));
    const socket = connectTls({
      socket: plain,
      host,
      ...(!isIpAddress(host) && { servername: host }),
      ca: read(tls?.caFile),
      cert: read(tls?.certFile),
      key: read(tls?.keyFile),
    });
    await once(socket, 'secureConnect', { signal });
    return { ...found, socket };
  } catch (error) {
    plain.destroy();
    throw error;
  }
};
