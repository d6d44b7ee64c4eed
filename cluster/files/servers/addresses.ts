/** Derives the host and the client, WebSocket and route ports of a nats-server from its URL. */
export const hostAndPort = (url: string): { readonly host: string; readonly port: number } => {
  const { hostname, port } = new URL(url);
  return { host: hostname, port: port === '' ? natsPortDefault : Number(port) };
};

const natsPortDefault = 4222;

const websocketPortOffset = 1_000;
const routePortOffset = 2_000;
const portMax = 65_535;

/** The default WebSocket port is the client port plus 1,000, following the NATS convention (4222, 5222, 6222). */
export const defaultWebsocketPort = (url: string): number => {
  const { port } = hostAndPort(url);
  return port + websocketPortOffset <= portMax ? port + websocketPortOffset : port - websocketPortOffset;
};

/** The default route port is the client port plus 2,000. */
export const defaultRoutePort = (url: string): number => {
  const { port } = hostAndPort(url);
  return port + routePortOffset <= portMax ? port + routePortOffset : port - routePortOffset;
};

/** Returns false for IP addresses and for localhost. */
const isHostName = (host: string): boolean => !/^[\d.]+$/.test(host) && !host.includes(':') && host !== 'localhost';

/**
 * Returns the address on which the server for a URL listens. A machine's own host name often resolves to the loopback
 * address, which other machines cannot reach, so a server with a host name listens on all addresses.
 */
export const resolveListenAddress = (url: string): { readonly host: string; readonly port: number } => {
  const { host, port } = hostAndPort(url);
  return { host: isHostName(host) ? '0.0.0.0' : host, port };
};

/** Puts the node's own server first in a list of URLs, adding it if necessary. */
export const withOwnServerFirst = (urls: readonly string[], ownUrl: string | undefined): string[] => [
  ...(ownUrl === undefined ? [] : [ownUrl]),
  ...urls.filter((url) => url !== ownUrl),
];
