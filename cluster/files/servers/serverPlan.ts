/** Plans NATS servers that have no files yet: their addresses and their `server.json`. */
import { isDeepStrictEqual } from 'node:util';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { RandomBytes } from '../../../protocol/identity/identity.ts';
import { UsageError } from '../../errors.ts';
import { defaultRoutePort, defaultWebsocketPort, hostAndPort } from './addresses.ts';
import type { NamedServer } from './certificateFiles.ts';
import type { ServerJson } from './serverFile.ts';

export interface ServerEndpoint {
  readonly url: string;
  readonly websocketPort: number;
}

export interface PlannedServer extends ServerEndpoint {
  readonly routePort: number;
}

export interface PlannedServers extends ServerEndpoint {
  /** One server per validator, in validator order. */
  readonly servers?: readonly PlannedServer[];
}

/**
 * Plans the server at a URL.
 * @param existingFile its existing file, whose ports may differ from the defaults
 */
export const planServer = (url: string, existingFile?: ServerJson): PlannedServer => ({
  url,
  websocketPort: existingFile?.websocketPort ?? defaultWebsocketPort(url),
  routePort: existingFile?.routes.port ?? defaultRoutePort(url),
});

/** @param peerRoutes the `host:port` of each server that this server has a route to */
export const serverJson = (
  { routePort, url, websocketPort }: PlannedServer,
  { logins, secret }: Pick<ServerJson, 'logins'> & Pick<ServerJson['routes'], 'secret'>,
  peerRoutes: readonly string[],
): ServerJson => ({ url, websocketPort, routes: { port: routePort, secret, others: [...peerRoutes] }, logins });

/** @throws UsageError if another validator's server has the address of this one */
export const assertOwnAddress = ({ name, url }: NamedServer, servers: readonly NamedServer[]): void => {
  const rival = servers.find(
    (other) => other.name !== name && isDeepStrictEqual(hostAndPort(other.url), hostAndPort(url)),
  );
  if (rival !== undefined) throw new UsageError(`${rival.name} and ${name} would have the same address, ${url}`);
};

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

/** Returns a server's libp2p addresses, such as `/dns4/example.com/tcp/4222`: one for nodes and one for browsers. */
export const serverMultiaddrs = (server: ServerEndpoint): readonly string[] => {
  const { host, port } = hostAndPort(server.url);
  const hostPrefix = `/${multiaddrProtocol(host)}/${host.replace(/^\[|\]$/g, '')}`;
  // TLS is implied only for remote addresses, so a loopback address needs an explicit `/tls`.
  const isTls = server.url.startsWith('tls://');
  const tlsSuffix = isTls && isLoopback(host) ? '/tls' : '';
  return [
    `${hostPrefix}/tcp/${port}${tlsSuffix}`,
    `${hostPrefix}/tcp/${server.websocketPort}/${isTls ? 'tls/ws' : 'ws'}`,
  ];
};
