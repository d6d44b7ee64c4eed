/**
 * Discovers the applications that run actors on a server, through NATS service discovery (ADR-32). This file also runs
 * in the browser.
 */
import { z } from 'zod';

const pingSchema = z.object({
  name: z.literal('isochron'),
  metadata: z.object({ cluster: z.string(), node: z.string(), role: z.string().optional() }),
});

/** The roles of clients such as the CLI, which also answer service discovery. */
const clientRoles = new Set<string | undefined>(['client', 'host', 'operator', 'viewer']);

/** The cluster name of applications that belong to no cluster. */
export const standaloneClusterName = 'local';
/** Discovery ends when no further reply has arrived for this long. */
const stallMs = 300;
const discoveryOptions = { strategy: 'stall', stall: stallMs, maxWait: 2_000 } as const;

/** The part of a NATS connection that is needed, in Node or in a browser. */
interface RequestConnection {
  requestMany(
    subject: string,
    data: string,
    requestOptions: typeof discoveryOptions,
  ): Promise<AsyncIterable<{ json(): unknown }>>;
}

/** Returns the node names of the applications, sorted. */
export const findProcesses = async (connection: RequestConnection): Promise<readonly string[]> => [
  ...new Set(await pingProcesses(connection)),
];

/** Returns one node name for each process, sorted. A name is repeated if several processes use it. */
export const pingProcesses = async (connection: RequestConnection): Promise<readonly string[]> => {
  const names: string[] = [];
  for await (const message of await connection.requestMany('$SRV.PING', '', discoveryOptions)) {
    const { data } = pingSchema.safeParse(message.json());
    if (data?.metadata.cluster === standaloneClusterName && !clientRoles.has(data.metadata.role))
      names.push(data.metadata.node);
  }
  return names.sort();
};
