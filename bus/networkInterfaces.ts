import { networkInterfaces } from 'node:os';

/** Returns this machine's network interfaces, or none if a sandbox forbids listing them, as Android does. */
export const readNetworkInterfaces = (): ReturnType<typeof networkInterfaces> => {
  try {
    return networkInterfaces();
  } catch {
    return {};
  }
};
