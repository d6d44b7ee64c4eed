/** Generates docs/metrics.md from the tables that the metrics registry uses. */

import { nodeMetrics } from '../../actors/metricsTable.ts';
import { replicationMetrics } from '../../replication/replica/status.ts';
import { topChildrenMax } from '../../runtime/observability/metrics/metricsActor.ts';
import {
  type MetricSpec,
  type MetricTable,
  metricPrefix,
  runtimeMetrics,
} from '../../runtime/observability/metrics/metricsTable.ts';

/** Escapes `|`, which would end the cell. */
const cell = (text: string): string => text.replaceAll('|', '\\|');

const formatAlternatives = (values: readonly string[]): string =>
  values
    .map((value) => `\`${value}\``)
    .join(', ')
    .replace(/, (?=[^,]*$)/, ' or ');

const labelText = ({ labels }: MetricSpec): string =>
  Object.entries(labels)
    .map(([label, values]) => `\`${label}\`: ${typeof values === 'string' ? values : formatAlternatives(values)}`)
    .join('; ');

const bucketText = ({ buckets }: MetricSpec): string =>
  buckets === undefined ? '' : ` Buckets: ${buckets.join(', ')}.`;

const row = ([name, spec]: readonly [string, MetricSpec]): string =>
  `| \`${spec.isBare === true ? '' : metricPrefix}${name}\` | ${spec.kind} | ${cell(spec.help + bucketText(spec))} | ${cell(labelText(spec))} |`;

const rows = (table: MetricTable): readonly string[] => [
  '| Metric | Type | Description | Labels |',
  '|---|---|---|---|',
  ...Object.entries(table)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(row),
];

/** Returns the metrics that are specific to cluster nodes. */
const nodeOnlyMetrics = (): MetricTable =>
  Object.fromEntries(Object.entries(nodeMetrics).filter(([name]) => !Object.hasOwn(runtimeMetrics, name)));

export const metricsPage = (): string =>
  [
    '# Metrics',
    '',
    'Generated from the metric definitions by `npm run docs`. See [Monitoring](health.md#probes) for how to enable the endpoint.',
    '',
    'Durations are in seconds. A counter starts at 0 if its label values are known at startup; otherwise, a series appears with its first increment. The [alert rules](../deploy/alerts.yaml) handle both cases. Cardinality is bounded: a label has at most 64 values and a metric at most 1,024 series, and the rest are counted as `other`. ' +
      `Per-actor gauges report the ${topChildrenMax} highest values at each scrape and combine the rest as \`other\`, so their series can come and go.`,
    '',
    '## Runtime metrics',
    '',
    'Every application that uses the runtime exports these metrics.',
    '',
    ...rows(runtimeMetrics),
    '',
    '## Node metrics',
    '',
    ...rows(nodeOnlyMetrics()),
    '',
    '## Folder sync metrics',
    '',
    '`isochron replicate --health-port` exports these metrics, which have no prefix.',
    '',
    ...rows(replicationMetrics),
    '',
    '## Process metrics',
    '',
    'The default metrics of prom-client are exported under their standard names. They include `process_cpu_seconds_total`, `process_resident_memory_bytes`, `process_open_fds`, `process_start_time_seconds`, `nodejs_heap_size_used_bytes`, `nodejs_gc_duration_seconds` and `nodejs_eventloop_lag_p99_seconds`.',
    '',
    '## Example queries',
    '',
    '| Question | Query |',
    '|---|---|',
    '| What keeps crashing? | `topk(5, increase(isochron_restarts_total[10m]))` |',
    '| Is an actor too slow for its load? | `histogram_quantile(0.99, sum by (le, actor) (rate(isochron_mailbox_age_seconds_bucket[5m])))` |',
    '| Are events being lost? | `(increase(isochron_dead_letters_total[10m]) and count_over_time(isochron_dead_letters_total[1d] offset 10m) or isochron_dead_letters_total) > 0`, then `isochron dead-letters` |',
    '| Is the event loop blocked? | `isochron_loop_lag_seconds{stat="p99"} > 0.1` |',
    '| Is a node disconnected? | `isochron_bus_connected == 0` |',
    '',
  ].join('\n');
