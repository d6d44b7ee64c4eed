/** Chooses the listen addresses of a new cluster's servers: free ports, and this machine's public address. */
import { BlockList, createServer } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import { isLoopback } from '../../../bus/nats/servers.ts';
import type { Random } from '../../../runtime/world/world.ts';
import { defaultRoutePort, defaultWebsocketPort } from '../../files/servers/addresses.ts';
import type { PlannedServers } from '../../files/servers/serverPlan.ts';

/**
 * The maximum number of servers in a new cluster. Routes form a full mesh, so more servers add overhead for little
 * gain.
 */
export const serversMax = 5;
/** Each server has a client port and a route port, and may have a WebSocket port. */
export const portsPerServer = 3;

/**
 * Plans one server per validator on this machine.
 * @param host the listen address; anything but loopback uses TLS
 */
export const planLocalServers = async (
  validators: number,
  random: Random,
  host = '127.0.0.1',
  { hasWebsocket = false } = {},
): Promise<PlannedServers> => {
  const scheme = isLoopback(host) ? 'nats' : 'tls';
  const count = Math.min(validators, serversMax);
  // The membership lists the address of every server that is not on loopback, and its peers derive the route port from
  // that address.
  const ports =
    scheme === 'tls'
      ? await findPortsAtDefaultOffsets(random, count)
      : await findFreePorts(random, count * portsPerServer);
  const servers = Array.from({ length: count }, (_, index) => {
    const [port = 0, websocketPort = 0, routePort = 0] = ports.slice(index * portsPerServer);
    return { url: `${scheme}://${host}:${port}`, websocketPort: hasWebsocket ? websocketPort : undefined, routePort };
  });
  const [{ url, websocketPort } = { url: '', websocketPort: 0 }] = servers;
  return { url, websocketPort, ...(count > 1 || scheme === 'tls' ? { servers } : {}) };
};

/** The range from which random ports are chosen. It lies above the well-known ports and below the ephemeral ports. */
const firstPort = 20_000;
const lastPort = 29_999;
/** The number of random ports to try. */
const attemptsMax = 50;

/**
 * Returns distinct ports that are currently free.
 * @throws Error if too few are found
 */
export const findFreePorts = async (random: Random, count = 2): Promise<readonly number[]> => {
  const ports: number[] = [];
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const port = firstPort + Math.floor(random.fraction() * (lastPort - firstPort + 1));
    if (!ports.includes(port) && (await isPortFree(port))) ports.push(port);
    if (ports.length === count) return ports;
  }
  throw new Error(`fewer than ${count} of ${attemptsMax} random ports between ${firstPort} and ${lastPort} are free`);
};

/** Returns the client, WebSocket and route ports of each of `count` servers. */
const findPortsAtDefaultOffsets = async (random: Random, count: number): Promise<readonly number[]> => {
  const ports: number[] = [];
  while (ports.length < count * portsPerServer) {
    const port = await findFreeServerPort(random);
    const url = `nats://127.0.0.1:${port}`;
    const serverPorts = [port, defaultWebsocketPort(url), defaultRoutePort(url)];
    if (!serverPorts.some((candidate) => ports.includes(candidate))) ports.push(...serverPorts);
  }
  return ports;
};

/**
 * Returns a free client port whose WebSocket and route ports, at fixed offsets, are free too.
 * @throws Error if none is found
 */
export const findFreeServerPort = async (random: Random): Promise<number> => {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const [port = 0] = await findFreePorts(random, 1);
    const url = `nats://127.0.0.1:${port}`;
    if ((await isPortFree(defaultWebsocketPort(url))) && (await isPortFree(defaultRoutePort(url)))) return port;
  }
  throw new Error(
    `tried ${attemptsMax} random ports, but none had free ports at offsets +1,000 (WebSocket clients) and +2,000 (routes)`,
  );
};

/** Returns a port chosen by the operating system, for a server whose port may change at each restart. */
export const findEphemeralPort = (): Promise<number> =>
  new Promise((resolve, reject) => {
    const server = createServer().once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });

export const isPortFree = (port: number, host = '127.0.0.1'): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, host, () => server.close(() => resolve(true)));
  });

/** Networks that are not globally reachable, from the IANA special-purpose address registry. */
const nonPublicAddresses = new BlockList();
nonPublicAddresses.addSubnet('0.0.0.0', 8);
nonPublicAddresses.addSubnet('10.0.0.0', 8);
nonPublicAddresses.addSubnet('100.64.0.0', 10);
nonPublicAddresses.addSubnet('127.0.0.0', 8);
nonPublicAddresses.addSubnet('169.254.0.0', 16);
nonPublicAddresses.addSubnet('172.16.0.0', 12);
nonPublicAddresses.addSubnet('192.0.0.0', 24);
nonPublicAddresses.addSubnet('192.0.2.0', 24);
nonPublicAddresses.addSubnet('192.168.0.0', 16);
nonPublicAddresses.addSubnet('198.18.0.0', 15);
nonPublicAddresses.addSubnet('198.51.100.0', 24);
nonPublicAddresses.addSubnet('203.0.113.0', 24);
nonPublicAddresses.addSubnet('224.0.0.0', 3);

/**
 * Returns this machine's first public IPv4 address.
 * @param interfaces the result of `os.networkInterfaces()`
 */
export const publicAddress = (
  interfaces: Readonly<Record<string, readonly Pick<NetworkInterfaceInfo, 'address' | 'family'>[] | undefined>>,
): string | undefined =>
  Object.values(interfaces)
    .flatMap((addresses = []) => addresses)
    .find(({ address, family }) => family === 'IPv4' && !nonPublicAddresses.check(address))?.address;
