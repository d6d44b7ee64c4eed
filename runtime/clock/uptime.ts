import { uptime } from 'node:os';

const msPerSecond = 1_000;

/** Returns the time since boot, or undefined if a sandbox or a restricted account may not read it. */
export const readUptimeMs = (): number | undefined => {
  try {
    return uptime() * msPerSecond;
  } catch {
    return undefined;
  }
};
