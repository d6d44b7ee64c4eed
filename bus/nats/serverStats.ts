/** Queries a cluster's nats-servers through the system account for their clients and routes. */
import type { NatsConnection } from 'nats';
import { z } from 'zod';
import { statsSubject } from './servers.ts';

const statsSchema = z.object({
  server: z.object({ id: z.string(), name: z.string(), ver: z.string() }),
  statsz: z.object({
    start: z.string(),
    connections: z.int(),
    routes: z.array(z.object({ name: z.string().default('') })).default([]),
  }),
});

export interface ServerStats {
  readonly name: string;
  readonly version: string;
  /** The start time in Unix milliseconds, according to the server's own clock. */
  readonly startedMs: number;
  readonly clients: number;
  /** The names of the servers to which it has a route. */
  readonly routes: readonly string[];
}

/** The query ends when no further reply has arrived for this long. */
const stallMs = 500;
const timeoutMs = 2_000;

async function* queryServerStats(systemConnection: NatsConnection, filter: string): AsyncGenerator<ServerStats> {
  const options = { strategy: 'stall', stall: stallMs, maxWait: timeoutMs } as const;
  for await (const message of await systemConnection.requestMany(statsSubject, filter, options)) {
    const { server, statsz } = statsSchema.parse(message.json());
    // This connection itself does not count as a client.
    const ownConnectionCount = server.id === systemConnection.info?.server_id ? 1 : 0;
    yield {
      name: server.name,
      version: server.ver,
      startedMs: Date.parse(statsz.start),
      clients: statsz.connections - ownConnectionCount,
      routes: [...new Set(statsz.routes.map(({ name }) => name))],
    };
  }
}

/**
 * Returns the statistics of all servers. The list is empty if they deny the request, as configurations from versions
 * 0.1 and 0.2 do.
 */
export const fetchServerStats = async (systemConnection: NatsConnection): Promise<readonly ServerStats[]> => {
  const stats: ServerStats[] = [];
  for await (const serverStats of queryServerStats(systemConnection, '')) stats.push(serverStats);
  return stats;
};

/** Returns the statistics of the connected server only, or undefined if it denies the request. */
export const fetchOwnServerStats = async (systemConnection: NatsConnection): Promise<ServerStats | undefined> => {
  const name = systemConnection.info?.server_name;
  // The filter also matches servers whose names merely contain this one.
  for await (const stats of queryServerStats(systemConnection, JSON.stringify({ server_name: name })))
    if (stats.name === name) return stats;
  return undefined;
};
