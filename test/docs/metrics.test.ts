/** Checks that the metric tables, the metrics used in the code and docs/metrics.md all agree. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { nodeMetrics } from '../../actors/metricsTable.ts';
import { replicationMetrics } from '../../replication/replica/status.ts';
import type { MetricSpec } from '../../runtime/observability/metrics/metricsTable.ts';
import { metricsPage } from '../../scripts/reference/metrics.ts';
import { isProduct, readRepository } from '../support/repository.ts';

const kinds: Readonly<Record<string, MetricSpec['kind']>> = {
  count: 'counter',
  counter: 'counter',
  gauge: 'gauge',
  gauges: 'gauge',
  histogram: 'histogram',
};

interface Use {
  readonly place: string;
  readonly name: string;
  readonly kind: MetricSpec['kind'] | undefined;
  /** The labels that are written literally at the call site. */
  readonly labels: readonly string[];
}

const call = /\b(count|counter|gauge|gauges|histogram)\(\s*'([a-z][a-z0-9_]*)'(?:,\s*\{([^}]*)\})?/g;
const named = /\b(gauge)\(\s*'([a-z][a-z0-9_]*)',[^,{)]+,\s*\{([^}]*)\}/g;

const keysOf = (text: string): readonly string[] =>
  text
    .split(',')
    .map((pair) => pair.split(':', 1)[0]?.trim() ?? '')
    .filter((key) => key !== '');

const uses: readonly Use[] = readRepository()
  .filter(isProduct)
  .flatMap(({ path, text }) =>
    [...text.matchAll(call), ...text.matchAll(named)].map(([, method = '', name = '', labels = '']) => ({
      place: `${path}: ${name}`,
      name,
      kind: kinds[method],
      labels: keysOf(labels),
    })),
  );

const table: Readonly<Record<string, MetricSpec>> = { ...nodeMetrics, ...replicationMetrics };

describe('metrics used in the code', () => {
  it('are found by the scanner', () => {
    expect(uses.length).toBeGreaterThan(15);
  });

  it('are declared with the type and labels that they are used with', () => {
    for (const { place, name, kind, labels } of uses) {
      expect([place, table[name]?.kind]).toEqual([place, kind]);
      const unknown = labels.filter((label) => table[name]?.labels[label] === undefined);
      expect([place, unknown]).toEqual([place, []]);
    }
  });

  it('include every declared metric', () => {
    const used = new Set(uses.map(({ name }) => name));
    expect(Object.keys(table).filter((name) => !used.has(name))).toEqual([]);
  });
});

describe('the table', () => {
  it.each(Object.entries(table))('names %s as Prometheus wants it', (name, { kind, help, labels, buckets }) => {
    expect(name).toMatch(/^[a-z][a-z0-9_]*$/);
    expect(name.endsWith('_total')).toBe(kind === 'counter');
    expect(name).not.toMatch(/_(ms|millis|milliseconds|us|kb|mb|count|sum|bucket)(_|$)/);
    expect(help).toMatch(/^[A-Z0-9].*\.$/);
    for (const label of Object.keys(labels)) expect(label).toMatch(/^(?!le$|quantile$)[a-z][a-z0-9_]*$/);
    expect(buckets !== undefined).toBe(kind === 'histogram');
    expect([...(buckets ?? [])]).toEqual([...(buckets ?? [])].sort((a, b) => a - b));
  });

  it('matches docs/metrics.md (npm run docs)', () => {
    expect(readFileSync(new URL('../../docs/metrics.md', import.meta.url), 'utf8')).toBe(metricsPage());
  });
});
