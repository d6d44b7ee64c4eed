/**
 * Moves a node away from a nats-server through which no beacons (the leader's periodic broadcasts) arrive. Such a
 * server may have lost its route to the leader's server, or may belong to a machine that is no longer a member. It
 * still answers pings, so the NATS client sees no reason to leave it.
 */
import type { Bus } from '../bus/bus.ts';
import type { Log } from '../runtime/world/world.ts';
import { backoffMs } from '../timing/backoff.ts';
import type { Clock } from '../timing/clock.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';

export interface ServiceWatchContext {
  readonly bus: Pick<Bus, 'status'>;
  readonly clock: Clock;
  readonly log: Log;
  /** The time after which a node without beacons falls back on its own clock. It exceeds the duration of a failover. */
  readonly beaconTimeoutMs: number;
  readonly receivesBeacons: () => boolean;
  /** Whether messages have waited behind other data since this monotonic time, as beacons then do too. */
  readonly wasCongestedSince?: (sinceMs: number) => boolean;
  /** Returns the URLs of all known servers, in a stable order. */
  readonly servers: () => readonly string[];
  readonly isServerUp: (url: string) => Promise<boolean>;
  readonly reconnect: (servers: readonly string[]) => void;
}

/** Each round through all servers without success doubles the time on each server, up to this factor. */
const backoffFactorMax = 8;
/** Number of checks per beacon timeout. */
const checksPerTimeout = 2;

/** Lists the other servers, starting with the one after the current server. */
export const serversAfter = (urls: readonly string[], currentServer: string): readonly string[] => {
  const index = urls.findIndex((url) => url.endsWith(`/${currentServer}`));
  return [...urls.slice(index + 1), ...urls.slice(0, Math.max(0, index))];
};

export const watchService = async (context: ServiceWatchContext, signal: AbortSignal): Promise<void> => {
  const { beaconTimeoutMs, bus, clock, isServerUp, log, receivesBeacons, reconnect, servers } = context;
  const backoff = { minMs: beaconTimeoutMs, maxMs: backoffFactorMax * beaconTimeoutMs };
  let moves = 0;
  let waitingSinceMs = clock.elapsed();
  while (!signal.aborted) {
    const sleptAtMs = clock.elapsed();
    await sleepUnlessAborted(clock, beaconTimeoutMs / checksPerTimeout, signal);
    const status = bus.status();
    if (receivesBeacons()) moves = 0;
    if (receivesBeacons() || status.type !== 'connected' || context.wasCongestedSince?.(sleptAtMs)) {
      waitingSinceMs = clock.elapsed();
      continue;
    }
    const urls = servers();
    if (clock.elapsed() - waitingSinceMs < backoffMs(Math.floor(moves / urls.length), backoff)) continue;
    const candidates = serversAfter(urls, status.server);
    const areUp = await Promise.all(candidates.map(isServerUp));
    const runningServers = candidates.filter((_, index) => areUp[index]);
    if (runningServers.length === 0 || receivesBeacons() || signal.aborted) continue;
    log.warn('server_left', { server: status.server, reason: 'no beacons arrive through it' });
    moves++;
    waitingSinceMs = clock.elapsed();
    reconnect([...new Set([...runningServers, ...urls])]);
  }
};
