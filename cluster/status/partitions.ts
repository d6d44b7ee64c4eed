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
import { Gatherer, type PartitionView } from './gather.ts';
import { isResponding, type NodeView, type RemotePartition } from './view.ts';

/** Connection timeout. It is short because a user is waiting, and a reachable server responds well within it. */
const connectTimeoutMs = 2_000;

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
): Promise<PartitionView> => {
  const { servers = [] } = readCurrentServers(readClusterFiles(connection.dir));
  const otherServers = servers.filter((url) => new URL(url).host !== new URL(connection.login.server).host);
  const results = await Promise.all(
    otherServers.map((server) => probeServer(caller, connection, server, missingNodes)),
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
    const bus = await deadline(clock, connectTimeoutMs, () => pendingBus);
    const members = missingNodes.flatMap(({ name, role }) => (role === undefined ? [] : [{ name, role }]));
    const respondingNodes = async (queryBus: Bus): Promise<readonly NodeView[]> => {
      const { nodes } = await new Gatherer({ bus: queryBus, clock, members }).gather({ trees: true });
      return nodes.filter((node) => isResponding(node) && members.some(({ name }) => name === node.name));
    };
    const remoteNodes = await respondingNodes(bus);
    if (remoteNodes.length === 0) return undefined;
    // Excludes nodes that now respond through our own server, because they were slow rather than partitioned.
    const slowNodes = new Set((await respondingNodes(ownBus)).map(({ name }) => name));
    const nodes = remoteNodes.filter(({ name }) => !slowNodes.has(name));
    return nodes.length === 0 ? undefined : { server, nodes };
  } catch (error) {
    // A server that rejects the credentials is still reachable.
    const isUnreachable = error instanceof DeadlineError || unreachablePattern.test(messageOf(error));
    return isUnreachable ? { unreachableUrl: server } : undefined;
  }
};
