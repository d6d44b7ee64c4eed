import { networkInterfaces } from 'node:os';
import { isLoopback } from './nats/servers.ts';

/** Returns this machine's network interfaces, or none if a sandbox forbids listing them, as Android does. */
export const readNetworkInterfaces = (): ReturnType<typeof networkInterfaces> => {
  try {
    return networkInterfaces();
  } catch {
    return {};
  }
};

/** Whether a host is a loopback name or one of this machine's addresses. Other names are not resolved. */
export const isThisMachine = (host: string): boolean =>
  isLoopback(host) ||
  Object.values(readNetworkInterfaces()).some((entries = []) =>
    entries.some(({ address }) => host === address || host === `[${address}]`),
  );
