/** Proxies the web UI's WebSocket to the WebSocket listener of one of the cluster's nats-servers. */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { isIpAddress } from '../../bus/nats/servers.ts';
import type { Clock } from '../../timing/clock.ts';
import { messageOf } from '../errors.ts';
import { type ClusterFiles, resolveTlsFiles } from '../files/clusterFiles.ts';
import { defaultWebsocketPort, hostAndPort } from '../files/servers/addresses.ts';
import { readCurrentServers } from '../files/servers/currentServers.ts';
import { readServerFile } from '../files/servers/serverFile.ts';

/** The WebSocket address of one nats-server. */
export interface WebsocketAddress {
  readonly host: string;
  readonly port: number;
  /** Set if the server uses TLS. `ca` is a PEM certificate, or undefined for the system's trust store. */
  readonly tls?: { readonly ca: string | undefined };
}

/** Lists the cluster's first server, and then the current validators' servers whose files are on this machine. */
export const listWebsocketAddresses = ({
  dir,
  config,
}: Pick<ClusterFiles, 'dir' | 'config'>): readonly WebsocketAddress[] => {
  const nodes = join(dir, 'nodes');
  const names = config.nats.servers !== undefined && existsSync(nodes) ? readdirSync(nodes).sort() : [];
  const { servers: currentUrls = [], url: firstUrl } = readCurrentServers({ config, dir });
  const validatorServers = names
    .flatMap((name) => readServerFile(join(nodes, name)) ?? [])
    .filter(({ url }) => currentUrls.includes(url));
  const firstServer = [config.nats, ...validatorServers].find(({ url }) => url === firstUrl) ?? {
    url: firstUrl,
    websocketPort: defaultWebsocketPort(firstUrl),
  };
  const caFile = resolveTlsFiles(dir, config.nats.tls)?.caFile;
  const ca = caFile === undefined ? undefined : readFileSync(caFile, 'utf8');
  const addresses = [firstServer, ...validatorServers].flatMap(({ url, websocketPort: port }) => {
    if (port === undefined) return [];
    const { host } = hostAndPort(url);
    return [{ host, port, ...(url.startsWith('tls:') || config.nats.tls !== undefined ? { tls: { ca } } : {}) }];
  });
  return addresses.filter(
    (address, index) =>
      addresses.findIndex(({ host, port }) => host === address.host && port === address.port) === index,
  );
};

/** Returns a function that lists the addresses again, because a validator may have been removed since the last call. */
export const followWebsocketAddresses = (
  files: Pick<ClusterFiles, 'dir' | 'config'>,
  onWarning: (message: string) => void,
) => {
  let addresses = listWebsocketAddresses(files);
  let lastProblem: string | undefined;
  return (): readonly WebsocketAddress[] => {
    try {
      addresses = listWebsocketAddresses(files);
      lastProblem = undefined;
    } catch (error) {
      const problem = messageOf(error);
      if (problem !== lastProblem) onWarning(`the web UI continues with its previous list of servers: ${problem}`);
      lastProblem = problem;
    }
    return addresses;
  };
};

const connectMsMax = 2_000;
/** The RFC 6455 handshake headers that are forwarded. `Origin` is omitted, because it was already checked here. */
const forwardedHeaders = [
  'upgrade',
  'connection',
  'sec-websocket-key',
  'sec-websocket-version',
  'sec-websocket-protocol',
];

/**
 * Proxies the browser's WebSocket to one of the cluster's nats-servers, byte for byte. The browser then needs only one
 * address, and nats-server needs no origin list, which it cannot reload. Authentication stays end to end.
 */
export const proxyWebSocket = async (
  request: IncomingMessage,
  client: Socket,
  servers: readonly WebsocketAddress[],
  clock: Clock,
): Promise<void> => {
  client.on('error', () => undefined);
  for (const address of servers) {
    const server = await connectToServer(address, clock);
    if (server === undefined) continue;
    if (client.destroyed) server.destroy();
    else pipeSockets(request, client, server, address);
    return;
  }
  client.end('HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
};

/** Resolves with undefined if the server is unreachable. */
const connectToServer = ({ host, port, tls }: WebsocketAddress, clock: Clock): Promise<Socket | undefined> =>
  new Promise((resolve) => {
    const onConnect = (): void => {
      clock.cancel(timeout);
      resolve(socket);
    };
    const serverNameOption = isIpAddress(host) ? {} : { servername: host };
    const socket =
      tls === undefined
        ? connect({ host, port }, onConnect)
        : connectTls({ host, port, ...serverNameOption, ...tls }, onConnect);
    const timeout = clock.after(connectMsMax, () => socket.destroy(new Error('no answer')));
    socket.on('error', () => {
      clock.cancel(timeout);
      resolve(undefined);
    });
  });

const pipeSockets = (
  { headers }: IncomingMessage,
  client: Socket,
  server: Socket,
  { host, port }: WebsocketAddress,
): void => {
  const headerLines = forwardedHeaders.flatMap((name) =>
    headers[name] === undefined ? [] : [`${name}: ${headers[name]}`],
  );
  server.write(`${['GET / HTTP/1.1', `host: ${host}:${port}`, ...headerLines].join('\r\n')}\r\n\r\n`);
  server.on('close', () => client.destroy());
  client.on('close', () => server.destroy());
  client.pipe(server).pipe(client);
};
