/** Discovers the applications that run actors on a server, through NATS service discovery (ADR-32). */
import { z } from 'zod';
import { fromUtf8, toHex } from '../protocol/bytes.ts';
import type { Clock } from '../timing/clock.ts';
import { Timeout } from '../timing/timeout.ts';
import type { BusRandom, Transport } from './bus.ts';

const pingSchema = z.object({
  name: z.literal('isochron'),
  metadata: z.object({ cluster: z.string(), node: z.string(), role: z.string().optional() }),
});

/** The roles of clients such as the CLI, which also answer service discovery. */
const clientRoles = new Set<string | undefined>(['client', 'host', 'operator', 'viewer']);

/** The cluster name of applications that belong to no cluster. */
export const standaloneClusterName = 'local';
const pingSubject = '$SRV.PING';
const inboxTokenBytes = 12;
/** Discovery ends when no further reply has arrived for this long. */
const stallMs = 300;
const discoveryOptions = { strategy: 'stall', stall: stallMs, maxWait: 2_000 } as const;

/** The part of a NATS connection that is needed. */
interface RequestConnection {
  requestMany(
    subject: string,
    data: string,
    requestOptions: typeof discoveryOptions,
  ): Promise<AsyncIterable<{ readonly data: Uint8Array }>>;
}

/** Returns the node name in a reply, unless the reply is from a client or from another service. */
const applicationNamesIn = (reply: Uint8Array): readonly string[] => {
  try {
    const { cluster, node, role } = pingSchema.parse(JSON.parse(fromUtf8(reply))).metadata;
    return cluster === standaloneClusterName && !clientRoles.has(role) ? [node] : [];
  } catch {
    // Other services may reply with anything, and the server's "no responders" status has no payload.
    return [];
  }
};

/**
 * Returns the node names of the applications, sorted.
 * @param inboxPrefix the start of a subject on which this connection may receive replies
 */
export const findProcesses = (
  transport: Transport,
  inboxPrefix: string,
  { clock, random }: { readonly clock: Clock; readonly random: BusRandom },
): Promise<readonly string[]> =>
  new Promise((resolve) => {
    const names = new Set<string>();
    const inbox = inboxPrefix + toHex(random.bytes(inboxTokenBytes));
    const timeout = new Timeout(clock);
    const finish = (): void => {
      unsubscribe();
      resolve([...names].sort());
    };
    const unsubscribe = transport.subscribe(inbox, undefined, ({ data }) => {
      for (const name of applicationNamesIn(data)) names.add(name);
      timeout.start(stallMs, finish);
    });
    timeout.start(discoveryOptions.maxWait, finish);
    transport.publish(pingSubject, '', undefined, inbox);
  });

/** Returns one node name for each process, sorted. A name is repeated if several processes use it. */
export const pingProcesses = async (connection: RequestConnection): Promise<readonly string[]> => {
  const names: string[] = [];
  for await (const { data } of await connection.requestMany(pingSubject, '', discoveryOptions))
    names.push(...applicationNamesIn(data));
  return names.sort();
};
