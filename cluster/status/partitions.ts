/**
 * Detects network partitions. From one server, a node without power looks the same as a node that is cut off, so this
 * looks for the missing nodes through the cluster's other servers.
 */
import type { Bus } from '../../bus/bus.ts';
import { verbs } from '../../protocol/verbs.ts';
import { DeadlineError, deadline } from '../../timing/waiting.ts';
import { messageOf } from '../errors.ts';
import { readClusterFiles, tlsOption } from '../files/clusterFiles.ts';
import { readCurrentServers } from '../files/servers/currentServers.ts';
import type { Caller } from '../findCluster.ts';
import { Gatherer, gatherTimeoutMsDefault, type PartitionView } from './gather.ts';
import { isResponding, type NodeView, type RemotePartition } from './view.ts';

/** Connection timeout. It is short because a user is waiting, and a reachable server responds well within it. */
const connectTimeoutMs = 2_000;

/** TCP, TLS and the login take about five round trips, and more if a packet is lost. */
const roundTripsPerLogin = 8;
/** The second look through our own server waits longer, so that a slow node cannot pass for a partitioned one. */
const secondLookFactor = 3;

const unreachablePattern = /timeout|EHOSTUNREACH|ENETUNREACH/i;

/** The existing operator connection. */
interface OperatorLink {
  readonly bus: Bus;
  readonly dir: string;
  readonly login: { readonly server: string; readonly seed: string };
}

type ProbeResult = RemotePartition | { readonly unreachableUrl: string };

/** Connects to each of the other servers and queries the missing nodes through it. */
export const probeOtherServers = async (
  caller: Caller,
  connection: OperatorLink,
  missingNodes: readonly NodeView[],
  ownRoundTripMs: number,
): Promise<PartitionView> => {
  const { servers = [] } = readCurrentServers(readClusterFiles(connection.dir));
  const otherServers = servers.filter((url) => new URL(url).host !== new URL(connection.login.server).host);
  const results = await Promise.all(
    otherServers.map((server) =>
      probeServer(caller, connection, server, missingNodes, roundTripsPerLogin * ownRoundTripMs),
    ),
  );
  const partitions = results.flatMap((result) => (result !== undefined && 'nodes' in result ? [result] : []));
  const partitionKeys = partitions.map(({ nodes }) => nodes.map(({ name }) => name).join());
  return {
    // Servers on the same side reach the same nodes, so report only one of them.
    remotePartitions: partitions.filter((_, index) => partitionKeys.indexOf(partitionKeys[index] ?? '') === index),
    unreachableServers: results.flatMap((result) =>
      result !== undefined && 'unreachableUrl' in result ? [result.unreachableUrl] : [],
    ),
  };
};

/**
 * Looks for the missing nodes through another server. Returns undefined if it finds none or the connection is refused.
 */
const probeServer = async (
  caller: Caller,
  { bus: ownBus, dir, login }: OperatorLink,
  server: string,
  missingNodes: readonly NodeView[],
  allowanceMs: number,
): Promise<ProbeResult | undefined> => {
  const { clock, random } = caller;
  const { connectNats } = await import('../../bus/nats/transport.ts');
  const { config } = readClusterFiles(dir);
  const pendingBus = connectNats({
    servers: server,
    seed: login.seed,
    ...tlsOption(dir, config.nats.tls),
    cluster: config.cluster,
    node: 'operator',
    role: 'operator',
    verbs,
    clock,
    random,
  });
  // Close the connection even if it is established after the timeout.
  caller.onExit(() => void pendingBus.then((bus) => bus.drain()).catch(() => undefined));
  try {
    const bus = await deadline(clock, connectTimeoutMs + allowanceMs, () => pendingBus);
    const respondingNodes = async (queryBus: Bus, nodes: readonly NodeView[], timeoutMs: number) =>
      (await new Gatherer({ bus: queryBus, clock, timeoutMs }).queryNodes(nodes, { trees: true })).filter(isResponding);
    const timeoutMs = gatherTimeoutMsDefault + allowanceMs;
    const remoteNodes = await respondingNodes(bus, missingNodes, timeoutMs);
    if (remoteNodes.length === 0) return undefined;
    // Excludes nodes that now respond through our own server, because they were slow rather than partitioned.
    const slowNodes = await respondingNodes(ownBus, remoteNodes, secondLookFactor * timeoutMs);
    const nodes = remoteNodes.filter(({ name }) => !slowNodes.some((node) => node.name === name));
    return nodes.length === 0 ? undefined : { server, nodes };
  } catch (error) {
    // A server that rejects the credentials is still reachable.
    const isUnreachable = error instanceof DeadlineError || unreachablePattern.test(messageOf(error));
    return isUnreachable ? { unreachableUrl: server } : undefined;
  }
};
