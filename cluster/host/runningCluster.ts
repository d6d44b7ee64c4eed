/**
 * The interface of a cluster that `isochron up` runs, on NATS or in memory, and the wait for its nodes to agree on a
 * leader. `host` is the supervisor of all its processes.
 */
import { setMaxListeners } from 'node:events';
import { nodeMetrics } from '../../actors/metricsTable.ts';
import type { Bus } from '../../bus/bus.ts';
import { askVerb } from '../../bus/requester.ts';
import { coreComponentNames } from '../../protocol/health.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { EpochReply } from '../../protocol/time/verbs.ts';
import { type Check, checkTree, registerBusMetrics, serveHealth } from '../../runtime/observability/health.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import { runtimeMetrics } from '../../runtime/observability/metrics/metricsTable.ts';
import type { ExitReason } from '../../runtime/supervisor/model.ts';
import { version } from '../../runtime/version.ts';
import type { Log, MetricFamily, Metrics } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import type { Caller } from '../findCluster.ts';
import { Gatherer } from '../status/gather.ts';
import { healthReportOf } from '../status/health.ts';
import { type ClusterView, isNatsServer, type NodeView } from '../status/view.ts';
import { fetchNodeCounters, withNodeCounters } from './nodeCounters.ts';
import { healthAddress, notStartedCheck, setHealthGauges } from './nodeHealth.ts';

export interface RunningCluster {
  readonly dir: string;
  readonly cluster: string;
  /** `nats://host:port`, or null on the in-memory bus. */
  readonly nats: string | null;
  /** The names of the nodes that were started, validators first. */
  readonly nodes: readonly string[];
  /** The names of the nodes that were not started because an operator had stopped them. */
  readonly stopped?: readonly string[];
  /** The connection of `host`. */
  readonly bus: Bus;
  readonly log: Log;
  tree(): TreeNode;
  /** Resolves when every node has been ready once. */
  readonly started: Promise<void>;
  /** Resolves with the exit reason if the first start of a node fails. The other nodes keep running. */
  readonly failed: Promise<ExitReason>;
  /** Resolves with the exit reason when the whole tree has ended. */
  readonly ended: Promise<ExitReason>;
  /** Stops the nodes and then the servers. Resolves when all have exited and the logs are written. */
  stop(): Promise<void>;
}

// ── Readiness: all nodes are synchronised, with the same leader and epoch ───

/** The polling interval while the nodes do not agree. */
const pollMs = 100;
/** Request timeout. It allows for a slow node. A node that is still starting does not reply at all. */
const requestTimeoutMs = 1_000;

export interface Agreement {
  readonly epoch: number;
  readonly term: number;
  /** The leader's name. */
  readonly head: string;
}

/** Returns the leader, term and epoch that all replies agree on, or undefined if one differs or is missing. */
export const findAgreement = (replies: readonly (EpochReply | undefined)[]): Agreement | undefined => {
  const [firstReply] = replies;
  if (firstReply === undefined || firstReply.clusterHead === null) return undefined;
  const agrees = (reply: EpochReply | undefined): boolean =>
    reply?.synchronized === true && reply.clusterHead === firstReply.clusterHead && reply.epoch === firstReply.epoch;
  return replies.every(agrees)
    ? { epoch: firstReply.epoch, term: firstReply.term, head: firstReply.clusterHead }
    : undefined;
};

const queryEpoch = (bus: Bus, node: string, signal: AbortSignal): Promise<EpochReply | undefined> =>
  askVerb(bus, node, 'epoch.get', {}, { timeoutMs: requestTimeoutMs, signal }).catch(() => undefined);

/**
 * Polls the nodes until they agree.
 * @throws the signal's reason if it aborts first
 */
export const waitForAgreement = async (
  bus: Bus,
  nodes: readonly string[],
  clock: Clock,
  signal: AbortSignal,
): Promise<Agreement> => {
  // Lifts the listener limit, because each request adds an abort listener and Node warns about a leak above ten.
  setMaxListeners(0, signal);
  for (;;) {
    signal.throwIfAborted();
    const agreement = findAgreement(await Promise.all(nodes.map((node) => queryEpoch(bus, node, signal))));
    if (agreement !== undefined) return agreement;
    await delay(clock, pollMs, signal);
  }
};

// ── Health ──────────────────────────────────────────────────────────────────

export interface HostHealth {
  readonly url: string;
  readonly metrics: Metrics;
  /** Starts reporting this cluster's health. */
  follow(cluster: RunningCluster): void;
  /**
   * Records that the nodes have reached their first agreement. From then on, readiness depends on the tree and the
   * nodes' checks.
   */
  markAgreed(): void;
}

const noAgreementCheck: Check = {
  name: 'agreement',
  ready: false,
  reason: 'the nodes have not agreed on an epoch yet',
};

/**
 * Serves `/livez`, `/readyz` and `/metrics` before anything else starts, so that a probe can distinguish a starting
 * cluster from one that is down. It uses a free port unless the flag or the file specifies one.
 * @throws HealthPortError
 */
export const serveHostHealth = async (
  { clock, onExit }: Pick<Caller, 'clock' | 'onExit'>,
  { config }: LoadedCluster,
  port: number | undefined,
): Promise<HostHealth> => {
  const metrics = createMetrics({ ...runtimeMetrics, health: nodeMetrics.health });
  let nodeCounters: readonly MetricFamily[] = [];
  let healthSource: { readonly cluster: RunningCluster; readonly gatherer: Gatherer } | undefined;
  let isAgreed = false;
  const reportUnknownHealth = (): void =>
    setHealthGauges(
      metrics,
      coreComponentNames.map((name) => ({ name, status: 'unknown' })),
    );
  reportUnknownHealth();
  const checks = async (): Promise<readonly Check[]> => {
    if (healthSource === undefined) return [notStartedCheck, noAgreementCheck];
    const tree = checkTree(withReadiness(healthSource.cluster.tree()));
    if (!isAgreed) return [tree, noAgreementCheck];
    const { cluster, gatherer } = healthSource;
    const nodes = cluster.tree().children.flatMap(({ id }) => (isNatsServer(id) ? [] : id));
    // The nodes' counters are refreshed here, because the checks run before every Prometheus scrape.
    const refreshCounters = async (): Promise<void> => {
      nodeCounters = await fetchNodeCounters(cluster.bus, nodes);
    };
    const [view] = await Promise.all([gatherer.gather({ trees: true }), refreshCounters()]).catch((error: unknown) => {
      reportUnknownHealth();
      throw error;
    });
    setHealthGauges(metrics, healthReportOf(view).components);
    return [tree, { name: 'agreement', ready: true }, checkNodes(view)];
  };
  const processInfo = { cluster: config.cluster, node: 'host', version };
  const address = healthAddress(config.health, port) ?? { port: 0 };
  const exportedMetrics = withNodeCounters(metrics, () => nodeCounters);
  const { url, close } = await serveHealth({ ...address, clock, metrics: exportedMetrics, checks, about: processInfo });
  onExit(close);
  return {
    url,
    metrics,
    follow: (cluster) => {
      healthSource = { cluster, gatherer: new Gatherer({ bus: cluster.bus, clock, host: () => cluster.tree() }) };
      registerBusMetrics(cluster.bus, metrics);
    },
    markAgreed: () => {
      isAgreed = true;
    },
  };
};

/** Reports the problems of the nodes that are running on this machine. Stopped nodes are ignored. */
const checkNodes = (view: ClusterView): Check => {
  const nodes = view.nodes.filter(({ process }) => process?.status === 'running');
  const findProblems = (subset: ClusterView['nodes']): readonly string[] =>
    subset.length === 0 ? [] : healthReportOf({ ...view, host: undefined, nodes: subset }).problems;
  const problems = findProblems(nodes);
  const isReady = findProblems(nodes.map(withoutWarnings)).length === 0;
  return { name: 'nodes', ready: isReady, ...(problems.length > 0 && { reason: problems.join('; ') }) };
};

/** Keeps only a node's failed checks. A warning is a passing check with a reason, so warnings are removed. */
const withoutWarnings = (node: NodeView): NodeView =>
  node.tree === undefined
    ? node
    : { ...node, tree: { ...node.tree, checks: node.tree.checks?.filter(({ ready }) => !ready) } };

/**
 * Marks nodes that are not ready yet as `starting`. `host` reports a node as running as soon as it is spawned, but
 * probes must wait until it is ready.
 */
const withReadiness = (tree: TreeNode): TreeNode => ({
  ...tree,
  children: tree.children.map((child) =>
    child.status === 'running' && child.state === 'starting' ? { ...child, status: 'starting' } : child,
  ),
});
