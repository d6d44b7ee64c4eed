/**
 * Lets `isochron up` export the counters and histograms of its nodes. Each series gets a `node` label, because a sum
 * would decrease whenever one node restarts. Gauges are left out, because the alerts expect one node per instance.
 */

import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import type { Labels, MetricFamily, Metrics } from '../../runtime/world/world.ts';

const timeoutMs = 1_000;

export const serveCounters = ({ bus, metrics }: { readonly bus: Bus; readonly metrics: Metrics }): void => {
  bus.answer('health.counters', () => ({ families: metrics.families().filter(({ kind }) => kind !== 'gauge') }));
};

const withNodeLabel = <F extends { readonly series: readonly { readonly labels: Labels }[] }>(
  family: F,
  node: string,
): F => ({
  ...family,
  series: family.series.map((series) => ({ ...series, labels: { ...series.labels, node } })),
});

/** Fetches the nodes' metrics. A node that does not reply gets no series, which Prometheus treats as unknown. */
export const fetchNodeCounters = async (
  bus: RequestSender,
  nodes: readonly string[],
): Promise<readonly MetricFamily[]> => {
  const fetchFrom = async (node: string): Promise<readonly MetricFamily[]> => {
    const { families } = await askVerb(bus, node, 'health.counters', {}, { timeoutMs });
    return families.map((family) => withNodeLabel(family, node));
  };
  const outcomes = await Promise.allSettled(nodes.map(fetchFrom));
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : []));
};

/** Merges metrics with the same name, because the Prometheus text format requires their series to be in one group. */
const mergeFamilies = (families: readonly MetricFamily[]): readonly MetricFamily[] => {
  const familiesByName = new Map<string, MetricFamily>();
  for (const family of families) {
    const existingFamily = familiesByName.get(family.name) ?? { ...family, series: [] };
    if (existingFamily.kind === family.kind)
      familiesByName.set(family.name, {
        ...existingFamily,
        series: [...existingFamily.series, ...family.series],
      } as MetricFamily);
  }
  return [...familiesByName.values()];
};

/** Returns a view of a registry that also exports the nodes' metrics. */
export const withNodeCounters = (metrics: Metrics, nodeCounters: () => readonly MetricFamily[]): Metrics => ({
  count: metrics.count.bind(metrics),
  counter: metrics.counter.bind(metrics),
  gauge: metrics.gauge.bind(metrics),
  gauges: metrics.gauges.bind(metrics),
  histogram: metrics.histogram.bind(metrics),
  beforeRead: metrics.beforeRead.bind(metrics),
  read: metrics.read.bind(metrics),
  families: () => mergeFamilies([...metrics.families(), ...nodeCounters()]),
});
