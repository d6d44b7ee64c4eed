/** Finds the addresses at which other machines can reach this one. */
import { isIPv6 } from 'node:net';
import { hostname, type NetworkInterfaceInfo } from 'node:os';
import { readNetworkInterfaces } from '../../bus/networkInterfaces.ts';

/** Matches container and VM interfaces, which other machines cannot reach. */
const virtualInterfacePattern = /^(?:br-|cni|docker|flannel|lxc|lxd|podman|vboxnet|veth|virbr|vmnet|vnet)/;
const linkLocalPattern = /^169\.254\./;

type Interfaces = Readonly<
  Record<string, readonly Pick<NetworkInterfaceInfo, 'address' | 'family' | 'internal'>[] | undefined>
>;

/**
 * Returns this machine's addresses. IP addresses come first, because not every network resolves host names. The host
 * name comes last and stays valid when the addresses change.
 */
export const ownAddresses = (
  interfaces: Interfaces = readNetworkInterfaces(),
  name = hostname(),
): readonly string[] => {
  const physicalAddresses = Object.entries(interfaces).flatMap(([interfaceName, addresses = []]) =>
    virtualInterfacePattern.test(interfaceName) ? [] : addresses,
  );
  const externalAddresses = physicalAddresses.filter(
    ({ address, family, internal }) => family === 'IPv4' && !internal && !linkLocalPattern.test(address),
  );
  // A host without a domain is reachable as `name.local` through mDNS (RFC 6762).
  const qualifiedName = name.includes('.') ? name : `${name}.local`;
  return [
    ...externalAddresses.map(({ address }) => address),
    ...(/^localhost\b/.test(name) || name === '' ? [] : [qualifiedName]),
  ];
};

/** Adds the loopback address if the server is on this machine, so that it stays reachable when its address changes. */
export const withLoopbackIfLocal = (addresses: readonly string[], interfaces: Interfaces = readNetworkInterfaces()) => {
  const localAddresses = new Set(
    Object.values(interfaces).flatMap((entries = []) => entries.map(({ address }) => address)),
  );
  const localServerAddress = addresses.find((address) => localAddresses.has(address.replace(/:\d+$/, '')));
  return localServerAddress === undefined
    ? addresses
    : [...new Set([localServerAddress.replace(/^.*:/, '127.0.0.1:'), ...addresses])];
};

export const withPort = (address: string, port: number): string => {
  if (isIPv6(address)) return `[${address}]:${port}`;
  return /(?:^[^:]+|\]):\d+$/.test(address) ? address : `${address}:${port}`;
};

/**
 * Returns the address to listen on. It includes IPv6 where available, because many home networks are reachable only
 * over IPv6.
 */
export const listeningAddress = (interfaces: Interfaces = readNetworkInterfaces()): string =>
  Object.values(interfaces).some((entries = []) => entries.some(({ family }) => family === 'IPv6')) ? '::' : '0.0.0.0';
