/**
 * An in-memory registry of one node's counters, gauges and histograms.
 *
 * Some label values, such as peer names, come from outside, so cardinality is bounded: values beyond the limit are
 * counted as `other`. That suits counters, which must not decrease. Gauges that show the current top values are rebuilt
 * for each reading (metricsActor.ts).
 */

import type { Counter, Histogram, HistogramSeries, Labels, MetricFamily, Metrics, Sample } from '../../world/world.ts';
import { dispatchBuckets, type MetricKind, type MetricTable, runtimeMetrics } from './metricsTable.ts';

/**
 * Maximum number of values per label. It exceeds both the number of validators in a cluster and the number of codec
 * error reasons.
 */
export const labelValuesMax = 64;

/** Maximum number of series per metric (64 values times 16). Further series are counted as `other`. */
export const seriesMax = 1_024;

/** Replaces label values beyond the limit. */
export const overflowLabel = 'other';

const namePattern = /^[a-z][a-z0-9_]{0,99}$/;

class ScalarSeries implements Counter {
  readonly labels: Labels;
  value = 0;

  constructor(labels: Labels) {
    this.labels = labels;
  }

  add(amount = 1): void {
    this.value += amount;
  }

  read(): Omit<Sample, 'name'> {
    return { labels: this.labels, value: this.value };
  }
}

/** A histogram series. The last bucket counts the values above all bounds. */
class BucketSeries implements Histogram {
  readonly labels: Labels;
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  #sum = 0;

  constructor(labels: Labels, bounds: readonly number[]) {
    this.labels = labels;
    this.#bounds = bounds;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number): void {
    // Ignore invalid values, because instrumentation must not break the code that it measures.
    if (!Number.isFinite(value)) return;
    const bounds = this.#bounds;
    let index = 0;
    while (index < bounds.length && value > (bounds[index] as number)) index++;
    (this.#counts[index] as number)++;
    this.#sum += value;
  }

  read(): HistogramSeries {
    let count = 0;
    const cumulativeCounts = this.#counts.map((bucketCount) => {
      count += bucketCount;
      return count;
    });
    const buckets = this.#bounds.map((upperBound, i) => ({ le: upperBound, count: cumulativeCounts[i] ?? 0 }));
    return { labels: this.labels, buckets, sum: this.#sum, count };
  }
}

/**
 * Returns the map key of a label set. Length prefixes make it unambiguous, and are much faster than `JSON.stringify`.
 */
const labelsKey = (labels: readonly (readonly [string, string])[]): string => {
  let key = '';
  for (const [label, value] of labels) key += `${label}=${String(value).length}:${value}`;
  return key;
};

/** One metric with its series and the known values of each label. */
class Metric<S extends ScalarSeries | BucketSeries> {
  readonly kind: MetricKind;
  readonly #createSeries: (labels: Labels) => S;
  readonly #series = new Map<string, S>();
  readonly #labelValues = new Map<string, Set<string>>();

  constructor(kind: MetricKind, createSeries: (labels: Labels) => S) {
    this.kind = kind;
    this.#createSeries = createSeries;
  }

  /** Returns the series in insertion order. */
  all(): readonly S[] {
    return [...this.#series.values()];
  }

  find(labels: Labels | undefined): S {
    if (labels === undefined) return this.#getOrCreate('', {});
    const pairs = Object.entries(labels);
    if (pairs.length > 1) pairs.sort(([a], [b]) => (a < b ? -1 : 1));
    return this.#series.get(labelsKey(pairs)) ?? this.#getSeriesWithinLimits(pairs);
  }

  /** Removes all series and label values. */
  clear(): void {
    this.#series.clear();
    this.#labelValues.clear();
  }

  #getSeriesWithinLimits(pairs: readonly [string, string][]): S {
    const isFull = this.#series.size >= seriesMax;
    const boundedLabels = pairs.map(
      ([label, value]) => [label, isFull ? overflowLabel : this.#limitLabelValue(label, value)] as const,
    );
    return this.#getOrCreate(labelsKey(boundedLabels), Object.fromEntries(boundedLabels));
  }

  #getOrCreate(key: string, labels: Labels): S {
    const existingSeries = this.#series.get(key);
    if (existingSeries !== undefined) return existingSeries;
    const series = this.#createSeries(labels);
    this.#series.set(key, series);
    return series;
  }

  #limitLabelValue(label: string, value: string): string {
    const values = this.#labelValues.get(label) ?? new Set();
    this.#labelValues.set(label, values);
    if (!values.has(value) && values.size >= labelValuesMax) return overflowLabel;
    values.add(value);
    return value;
  }
}

class MetricRegistry implements Metrics {
  readonly #table: MetricTable;
  readonly #scalars = new Map<string, Metric<ScalarSeries>>();
  readonly #histograms = new Map<string, Metric<BucketSeries>>();
  readonly #refreshers = new Set<() => void>();

  constructor(table: MetricTable) {
    this.#table = table;
  }

  count(name: string, labels?: Labels, amount = 1): void {
    if (!(Number.isFinite(amount) && amount >= 0))
      throw new RangeError(`${name}: a counter must be incremented by 0 or more; got ${amount}`);
    this.#scalarMetric(name, 'counter').find(labels).value += amount;
  }

  counter(name: string, labels?: Labels): Counter {
    return this.#scalarMetric(name, 'counter').find(labels);
  }

  gauge(name: string, value: number, labels?: Labels): void {
    this.#scalarMetric(name, 'gauge').find(labels).value = checkGauge(name, value);
  }

  gauges(name: string, values: readonly Omit<Sample, 'name'>[]): void {
    const metric = this.#scalarMetric(name, 'gauge');
    metric.clear();
    for (const { labels, value } of values) metric.find(labels).value = checkGauge(name, value);
  }

  histogram(name: string, labels?: Labels): Histogram {
    const existingMetric = this.#histograms.get(name);
    if (existingMetric !== undefined) return existingMetric.find(labels);
    this.#checkName(name, 'histogram');
    const bounds = this.#table[name]?.buckets ?? dispatchBuckets;
    const metric = new Metric('histogram', (seriesLabels) => new BucketSeries(seriesLabels, bounds));
    this.#histograms.set(name, metric);
    return metric.find(labels);
  }

  beforeRead(refresh: () => void): () => void {
    this.#refreshers.add(refresh);
    return () => void this.#refreshers.delete(refresh);
  }

  read(): readonly Sample[] {
    this.#refresh();
    return [...this.#scalars].flatMap(([name, metric]) => metric.all().map((series) => ({ name, ...series.read() })));
  }

  families(): readonly MetricFamily[] {
    // Initialise known series to zero. Prometheus cannot detect the first increase of a series that did not exist
    // before.
    for (const [name, { kind, labels }] of Object.entries(this.#table)) {
      if (kind !== 'gauge')
        for (const combination of labelCombinations(Object.entries(labels))) this[kind](name, combination);
    }
    this.#refresh();
    const help = (name: string): string => this.#table[name]?.help ?? 'No description.';
    const scalars = [...this.#scalars].map(
      ([name, metric]): MetricFamily => ({
        name,
        kind: metric.kind === 'gauge' ? 'gauge' : 'counter',
        help: help(name),
        ...(this.#table[name]?.isBare === true ? { isBare: true } : {}),
        series: metric.all().map((series) => series.read()),
      }),
    );
    const histograms = [...this.#histograms].map(
      ([name, metric]): MetricFamily => ({
        name,
        kind: 'histogram',
        help: help(name),
        series: metric.all().map((series) => series.read()),
      }),
    );
    return [...scalars, ...histograms].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  #refresh(): void {
    for (const refresh of this.#refreshers) refresh();
  }

  #scalarMetric(name: string, kind: 'counter' | 'gauge'): Metric<ScalarSeries> {
    const existingMetric = this.#scalars.get(name);
    if (existingMetric?.kind === kind) return existingMetric;
    this.#checkName(name, kind);
    const metric = new Metric(kind, (labels) => new ScalarSeries(labels));
    this.#scalars.set(name, metric);
    return metric;
  }

  /** Throws if a metric name is invalid, or is already registered as another kind of metric. */
  #checkName(name: string, kind: MetricKind): void {
    const registeredKind =
      this.#scalars.get(name)?.kind ?? this.#histograms.get(name)?.kind ?? this.#table[name]?.kind ?? kind;
    if (registeredKind !== kind) throw new TypeError(`${name} is a ${registeredKind}, not a ${kind}`);
    if (!namePattern.test(name))
      throw new TypeError(
        `${JSON.stringify(name)} is not a valid metric name: use snake_case, with the unit as the suffix`,
      );
  }
}

/** Returns all combinations of label values, or none if the table does not enumerate them. */
const labelCombinations = ([firstLabel, ...remainingLabels]: readonly (readonly [
  string,
  string | readonly string[],
])[]): readonly Labels[] => {
  if (firstLabel === undefined) return [{}];
  const [label, values] = firstLabel;
  if (typeof values === 'string') return [];
  return labelCombinations(remainingLabels).flatMap((otherLabels) =>
    values.map((value) => ({ [label]: value, ...otherLabels })),
  );
};

const checkGauge = (name: string, value: number): number => {
  if (!Number.isFinite(value)) throw new RangeError(`${name}: a gauge must be a finite number; got ${value}`);
  return value;
};

/**
 * Creates an empty metrics registry. `table` provides each metric's help text and histogram buckets. Names that are not
 * in the table also work, but have no help text.
 */
export const createMetrics = (table: MetricTable = runtimeMetrics): Metrics => new MetricRegistry(table);
