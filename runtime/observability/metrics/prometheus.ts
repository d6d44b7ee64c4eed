/** The content of `/metrics`: the standard process metrics, and the Prometheus text format. */
import type { Registry } from 'prom-client';
import type { Labels, MetricFamily } from '../../world/world.ts';
import { metricPrefix } from './metricsTable.ts';

/**
 * The event loop sampling interval, which matches the runtime's own. prom-client's default of 10 ms would cost more
 * than all other metrics together.
 */
const loopResolutionMs = 20;

let processMetrics: Promise<Registry> | undefined;

/** Registers the `process_…` and `nodejs_…` metrics once per process, because prom-client's hooks cannot be removed. */
export const loadProcessMetrics = (): Promise<Registry> => {
  processMetrics ??= import('prom-client').then((client) => {
    const register = new client.Registry();
    client.collectDefaultMetrics({ register, eventLoopMonitoringPrecision: loopResolutionMs });
    return register;
  });
  return processMetrics;
};

/**
 * Renders the runtime's metrics in Prometheus text format 0.0.4. prom-client's counters are not used, because they hash
 * their labels on every call and cannot limit cardinality.
 */
export const formatMetrics = (families: readonly MetricFamily[]): string =>
  `${families.map(formatFamily).join('\n\n')}\n`;

const formatFamily = (family: MetricFamily): string => {
  const isUnprefixed = family.kind !== 'histogram' && family.isBare === true;
  const name = isUnprefixed ? family.name : metricPrefix + family.name;
  const samples =
    family.kind !== 'histogram'
      ? family.series.map(({ labels, value }) => formatSample(name, labels, value))
      : family.series.flatMap(({ labels, buckets, sum, count }) => [
          ...buckets.map((bucket) => formatSample(`${name}_bucket`, { ...labels, le: `${bucket.le}` }, bucket.count)),
          formatSample(`${name}_bucket`, { ...labels, le: '+Inf' }, count),
          formatSample(`${name}_sum`, labels, sum),
          formatSample(`${name}_count`, labels, count),
        ]);
  return [`# HELP ${name} ${escapeText(family.help)}`, `# TYPE ${name} ${family.kind}`, ...samples].join('\n');
};

const formatSample = (name: string, labels: Labels, value: number): string => {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escapeText(text).replaceAll('"', '\\"')}"`);
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${value}`;
};

const escapeText = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
