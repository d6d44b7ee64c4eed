/** Serves the health endpoints and metrics of `host`, the `isochron up` process, which supervises the local nodes. */

import { nodeMetrics } from '../../actors/metricsTable.ts';
import { coreComponentNames } from '../../protocol/health.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { type Check, checkTree, registerBusMetrics, serveHealth } from '../../runtime/observability/health.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import { runtimeMetrics } from '../../runtime/observability/metrics/metricsTable.ts';
import { version } from '../../runtime/version.ts';
import type { MetricFamily, Metrics } from '../../runtime/world/world.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import type { Caller } from '../findCluster.ts';
import { watchingDevices } from '../status/deviceViews.ts';
import { Gatherer } from '../status/gather.ts';
import { healthReportOf } from '../status/health.ts';
import { type ClusterView, isNatsServer, type NodeView } from '../status/view.ts';
import { fetchNodeCounters, withNodeCounters } from './nodeCounters.ts';
import { healthAddress, notStartedCheck, setHealthGauges, setToleranceGauges } from './nodeHealth.ts';
import type { RunningCluster } from './runningCluster.ts';

export interface HostHealth {
  readonly url: string;
  readonly metrics: Metrics;
  /** Starts reporting this cluster's health. */
  follow(cluster: RunningCluster): void;
  /**
   * Records that all nodes have agreed on a leader and epoch for the first time. From then on, readiness depends on the
   * supervision tree and the nodes' health checks.
   */
  markAgreed(): void;
}

const notConvergedCheck: Check = {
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
  const metrics = createMetrics({
    ...runtimeMetrics,
    health: nodeMetrics.health,
    process_crashes: nodeMetrics.process_crashes,
    failures_tolerated: nodeMetrics.failures_tolerated,
  });
  let nodeCounters: readonly MetricFamily[] = [];
  let healthSource: { readonly cluster: RunningCluster; readonly gatherer: Gatherer } | undefined;
  let isAgreed = false;
  const reportUnknownHealth = (): void => {
    setToleranceGauges(metrics);
    setHealthGauges(
      metrics,
      coreComponentNames.map((name) => ({ name, status: 'unknown' })),
    );
  };
  reportUnknownHealth();
  const checks = async (): Promise<readonly Check[]> => {
    if (healthSource === undefined) return [notStartedCheck, notConvergedCheck];
    const tree = checkTree(withReadiness(healthSource.cluster.tree()));
    if (!isAgreed) return [tree, notConvergedCheck];
    const { cluster, gatherer } = healthSource;
    const nodes = cluster.tree().children.flatMap(({ id }) => (isNatsServer(id) ? [] : id));
    // The nodes' counters are refreshed here, because the checks run before every Prometheus scrape.
    const refreshCounters = async (): Promise<void> => {
      nodeCounters = await fetchNodeCounters(cluster.bus, nodes);
    };
    const [view] = await Promise.all([gatherer.gather({ trees: true, ...watchingDevices }), refreshCounters()]).catch(
      (error: unknown) => {
        reportUnknownHealth();
        throw error;
      },
    );
    const { components, tolerance } = healthReportOf(view);
    setHealthGauges(metrics, components);
    setToleranceGauges(metrics, tolerance);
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
