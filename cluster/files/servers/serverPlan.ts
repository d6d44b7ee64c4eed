/** Plans NATS servers that have no files yet: their addresses and their `server.json`. */
import { isLoopback } from '../../../bus/nats/servers.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { RandomBytes } from '../../../protocol/identity/identity.ts';
import { defaultRoutePort, defaultWebsocketPort, hostAndPort } from './addresses.ts';
import type { ServerJson } from './serverFile.ts';

export interface ServerEndpoint {
  readonly url: string;
  /** Undefined if the server has no WebSocket listener. */
  readonly websocketPort?: number | undefined;
}

export interface PlannedServer extends ServerEndpoint {
  readonly routePort: number;
}

export interface PlannedServers extends ServerEndpoint {
  /** One server per validator, in validator order. */
  readonly servers?: readonly PlannedServer[];
}

/** Plans a server with the default ports for its URL. */
export const planServer = (url: string, { hasWebsocket = false } = {}): PlannedServer => ({
  url,
  websocketPort: hasWebsocket ? defaultWebsocketPort(url) : undefined,
  routePort: defaultRoutePort(url),
});

/** Returns the plan of an existing server, whose ports may differ from the defaults. */
export const planOf = ({ routes, url, websocketPort }: ServerJson): PlannedServer => ({
  url,
  websocketPort,
  routePort: routes.port,
});

/** @param peerRoutes the `host:port` of each server that this server has a route to */
export const serverJson = (
  { routePort, url, websocketPort }: PlannedServer,
  { logins, secret }: Pick<ServerJson, 'logins'> & Pick<ServerJson['routes'], 'secret'>,
  peerRoutes: readonly string[],
): ServerJson => ({ url, websocketPort, routes: { port: routePort, secret, others: [...peerRoutes] }, logins });

export const routeSecretBytes = 32;

/** Creates the files of a cluster's initial servers, in order. */
export const createServerFiles = (
  servers: readonly PlannedServer[],
  logins: ServerJson['logins'],
  random: RandomBytes,
): readonly ServerJson[] => {
  const secret = toHex(random(routeSecretBytes));
  const routes = servers.map(({ routePort, url }) => `${hostAndPort(url).host}:${routePort}`);
  return servers.map((server, index) => serverJson(server, { logins, secret }, routes.toSpliced(index, 1)));
};

const multiaddrProtocol = (host: string): string => {
  if (/^[\d.]+$/.test(host)) return 'ip4';
  return host.startsWith('[') ? 'ip6' : 'dns4';
};

/**
 * Whether the membership may list a server's address. Its peers derive the route port from a listed address, and
 * otherwise read it from their `server.json`.
 */
export const hasDefaultRoutePort = ({ routePort, url }: PlannedServer): boolean => routePort === defaultRoutePort(url);

/** Returns a libp2p address, such as `/dns4/example.com/tcp/4222`, for the client port and for any WebSocket port. */
export const serverMultiaddrs = (server: ServerEndpoint): readonly string[] => {
  const { host, port } = hostAndPort(server.url);
  const hostPrefix = `/${multiaddrProtocol(host)}/${host.replace(/^\[|\]$/g, '')}`;
  // TLS is implied only for remote addresses, so a loopback address needs an explicit `/tls`.
  const isTls = server.url.startsWith('tls://');
  const tlsSuffix = isTls && isLoopback(host) ? '/tls' : '';
  return [
    `${hostPrefix}/tcp/${port}${tlsSuffix}`,
    ...(server.websocketPort === undefined
      ? []
      : [`${hostPrefix}/tcp/${server.websocketPort}/${isTls ? 'tls/ws' : 'ws'}`]),
  ];
};

/** Returns the URL of the client port and of any WebSocket port. */
export const serverUrls = ({ url, websocketPort }: ServerEndpoint): readonly string[] => [
  url,
  ...(websocketPort === undefined
    ? []
    : [`${url.startsWith('tls://') ? 'wss' : 'ws'}://${hostAndPort(url).host}:${websocketPort}`]),
];
