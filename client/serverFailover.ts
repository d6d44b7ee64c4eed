/**
 * Moves a client to another nats-server when no validator can be reached through its current one. A server that has
 * lost its routes still answers pings, so the NATS client sees no reason to leave it.
 */
import type { Bus } from '../bus/bus.ts';
import { decorateBus } from '../bus/decorate.ts';
import { AskTimeoutError, NoRespondersError } from '../bus/errors.ts';
import { splitServerUrls } from '../bus/nats/servers.ts';
import { probeServerInfo } from '../cluster/host/servers/serverInfo.ts';
import { serversAfter } from '../cluster/serviceWatch.ts';
import type { Clock } from '../timing/clock.ts';
import { pollUntil } from '../timing/waiting.ts';

/** Timeout for finding out whether another server is running, and for connecting to it. */
const moveTimeoutMs = 1_000;
const connectedPollMs = 20;
/** Minimum interval between rounds through the servers. While the cluster is down, no server is better than another. */
const roundIntervalMs = 3_000;

type MovableBus = Bus & { reconnect(servers: readonly string[]): void };

export const withServerFailover = (bus: MovableBus, servers: string | readonly string[], clock: Clock): Bus => {
  const urls = splitServerUrls(servers).map((url) => (url.includes('://') ? url : `nats://${url}`));
  let search: Promise<boolean> | undefined;
  let nextSearchMs = 0;

  const reachesValidator = (): Promise<boolean> =>
    bus.ask('any', 'epoch.get', {}, { timeoutMs: moveTimeoutMs }).then(
      () => true,
      () => false,
    );

  /** Tries the other servers in turn, and returns whether it has moved to one that reaches a validator. */
  const findServer = async (): Promise<boolean> => {
    const status = bus.status();
    // The failure may have had another cause, such as a slow request.
    if (status.type !== 'connected' || (await reachesValidator())) return false;
    for (const url of serversAfter(urls, status.server)) {
      if ((await probeServerInfo(url, clock, moveTimeoutMs)) === undefined) continue;
      bus.reconnect([...new Set([url, ...urls])]);
      const isSettled = async () => bus.status().type !== 'reconnecting';
      await pollUntil(clock, isSettled, { intervalMs: connectedPollMs, timeoutMs: moveTimeoutMs });
      if (await reachesValidator()) return true;
    }
    return false;
  };

  /** Concurrent failures share one search. */
  const move = (): Promise<boolean> => {
    if (search === undefined && clock.elapsed() >= nextSearchMs)
      search = findServer().finally(() => {
        search = undefined;
        nextSearchMs = clock.elapsed() + roundIntervalMs;
      });
    return search ?? Promise.resolve(false);
  };

  const ask: Bus['ask'] = async (to, ...request) => {
    try {
      return await bus.ask(to, ...request);
    } catch (error) {
      if (to !== 'any' || urls.length < 2) throw error;
      // A request without responders reached no validator, so it is safe to repeat. One that timed out is not.
      if (error instanceof NoRespondersError && (await move())) return bus.ask(to, ...request);
      if (error instanceof AskTimeoutError) void move();
      throw error;
    }
  };
  return decorateBus(bus, { ask });
};
