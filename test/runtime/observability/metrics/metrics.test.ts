/** Tests the metrics registry, including its cardinality limits. */
import { describe, expect, it } from 'vitest';
import { nodeMetrics } from '../../../../actors/metricsTable.ts';
import { createMetrics } from '../../../../index.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { labelValuesMax, seriesMax } from '../../../../runtime/observability/metrics/metrics.ts';
import {
  actorMeters,
  type ChildMetrics,
  countRestart,
  registerChildGauges,
  topChildrenMax,
} from '../../../../runtime/observability/metrics/metricsActor.ts';
import type { HistogramSeries } from '../../../../runtime/world/world.ts';

describe('metrics', () => {
  it('records counters and gauges by name and labels, regardless of label order', () => {
    const metrics = createMetrics();
    metrics.count('beacons_refused_total', { reason: 'stale', from: 'validator-2' });
    metrics.count('beacons_refused_total', { from: 'validator-2', reason: 'stale' }, 2);
    metrics.count('beacons_refused_total');
    metrics.gauge('offset_ms', 1.5);
    metrics.gauge('offset_ms', -0.5);
    expect(metrics.read()).toEqual(
      [
        { name: 'beacons_refused_total', labels: { reason: 'stale', from: 'validator-2' }, value: 3 },
        { name: 'beacons_refused_total', labels: {}, value: 1 },
        { name: 'offset_ms', labels: {}, value: -0.5 },
      ].map((sample) => expect.objectContaining(sample)),
    );
  });

  it('returns a snapshot that later updates do not change', () => {
    const metrics = createMetrics();
    metrics.count('asks_total');
    const [before] = metrics.read();
    metrics.count('asks_total');
    expect(before?.value).toBe(1);
  });

  it('limits the number of values per label and counts the rest as `other`', () => {
    const metrics = createMetrics();
    for (let i = 0; i < 10_000; i++) metrics.count('frames_total', { from: `n${i}`, reason: 'forged' });
    const samples = metrics.read();
    expect(samples).toHaveLength(labelValuesMax + 1);
    expect(samples.at(-1)).toEqual({
      name: 'frames_total',
      labels: { from: 'other', reason: 'forged' },
      value: 10_000 - labelValuesMax,
    });
    expect(samples.reduce((sum, { value }) => sum + value, 0)).toBe(10_000);
  });

  it('limits the number of label combinations', () => {
    const metrics = createMetrics();
    for (let a = 0; a < 60; a++) for (let b = 0; b < 60; b++) metrics.count('x_total', { a: `${a}`, b: `${b}` });
    const samples = metrics.read();
    expect(samples).toHaveLength(seriesMax + 1);
    expect(samples.at(-1)?.labels).toEqual({ a: 'other', b: 'other' });
    expect(samples.reduce((sum, { value }) => sum + value, 0)).toBe(3_600);
  });

  it('distinguishes labels whose concatenations are equal', () => {
    const metrics = createMetrics();
    metrics.count('x_total', { a: 'b","c' });
    metrics.count('x_total', { a: 'b', c: '' });
    expect(metrics.read()).toHaveLength(2);
  });

  it.each([-1, Number.NaN, Number.POSITIVE_INFINITY])('rejects the increment %s', (by) => {
    expect(() => createMetrics().count('x_total', {}, by)).toThrow(RangeError);
  });

  it('rejects a NaN gauge, an invalid name and a name used with two kinds', () => {
    const metrics = createMetrics();
    expect(() => metrics.gauge('x', Number.NaN)).toThrow(RangeError);
    for (const name of ['', 'Upper', 'with-dash', '1st']) expect(() => metrics.count(name)).toThrow(TypeError);
    metrics.count('x_total');
    expect(() => metrics.gauge('x_total', 1)).toThrow('x_total is a counter, not a gauge');
  });
});

describe('a histogram', () => {
  const table = { wait_seconds: { kind: 'histogram', help: 'Waiting.', labels: {}, buckets: [0, 1, 2] } } as const;
  const only = (metrics: ReturnType<typeof createMetrics>): HistogramSeries => {
    const [family] = metrics.families();
    const [series] = family?.kind === 'histogram' ? family.series : [];
    if (series === undefined) throw new Error('no histogram');
    return series;
  };

  it('counts each value in cumulative buckets', () => {
    const metrics = createMetrics(table);
    const histogram = metrics.histogram('wait_seconds');
    for (const value of [0, 0, 0.5, 1, 1.5, 2, 99]) histogram.observe(value);
    expect(only(metrics)).toEqual({
      labels: {},
      buckets: [
        { le: 0, count: 2 },
        { le: 1, count: 4 },
        { le: 2, count: 6 },
      ],
      sum: 104,
      count: 7,
    });
  });

  it('ignores values that are not finite', () => {
    const metrics = createMetrics(table);
    for (const value of [Number.NaN, Number.POSITIVE_INFINITY]) metrics.histogram('wait_seconds').observe(value);
    expect(only(metrics)).toMatchObject({ sum: 0, count: 0 });
  });

  it('must match the kind declared in the table', () => {
    const metrics = createMetrics();
    expect(() => metrics.count('dispatch_seconds')).toThrow('dispatch_seconds is a histogram, not a counter');
    expect(() => metrics.histogram('restarts_total')).toThrow('restarts_total is a counter, not a histogram');
  });
});

describe('the meters of an actor', () => {
  const spread = (metrics: ReturnType<typeof createMetrics>, name: string) =>
    metrics.families().find((family) => family.name === name)?.series[0] as HistogramSeries | undefined;

  it('count every dispatch and time one in eight', () => {
    const clock = createVirtualClock();
    const metrics = createMetrics();
    const meters = actorMeters(metrics, clock, 'counter');
    for (let i = 0; i < 80; i++) {
      const began = meters.begin();
      if (began >= 0) clock.advanceSync(2);
      meters.end(began);
    }
    expect(metrics.read()).toEqual([{ name: 'dispatches_total', labels: { actor: 'counter' }, value: 80 }]);
    expect(spread(metrics, 'dispatch_seconds')).toMatchObject({ count: 10, sum: expect.closeTo(0.02) });
  });

  it('record the mailbox depth and the waiting time', () => {
    const metrics = createMetrics();
    const meters = actorMeters(metrics, createVirtualClock(), 'counter');
    meters.recordEnqueue(0);
    meters.recordEnqueue(3);
    meters.recordDequeue(0);
    meters.recordDequeue(250);
    expect(spread(metrics, 'mailbox_depth')).toMatchObject({ count: 2, sum: 3 });
    expect(spread(metrics, 'mailbox_age_seconds')).toMatchObject({ count: 2, sum: 0.25 });
  });

  it('are shared by all instances of a definition', () => {
    const metrics = createMetrics();
    const clock = createVirtualClock();
    expect(actorMeters(metrics, clock, 'counter')).toBe(actorMeters(metrics, clock, 'counter'));
    expect(actorMeters(createMetrics(), clock, 'counter')).not.toBe(actorMeters(metrics, clock, 'counter'));
  });

  it('count restarts per child', () => {
    const metrics = createMetrics();
    countRestart(metrics, 'epoch');
    expect(metrics.read()).toEqual([{ name: 'restarts_total', labels: { unit: 'epoch' }, value: 1 }]);
  });
});

it('counters with known labels start at zero, so that Prometheus sees the first increment', () => {
  const known = createMetrics(nodeMetrics)
    .families()
    .flatMap(({ name, series }) => series.map((one) => `${name} ${Object.values(one.labels)}`));
  expect(known).toEqual(expect.arrayContaining(['store_failures_total STORE_FULL', 'delivery_steps_total FAILED']));
  expect(known).toEqual(expect.arrayContaining(['forced_resyncs_total ', 'delivery_duration_seconds ']));
  expect(known.filter((name) => /^(epoch|restarts_total|dead_letters_total) /.test(name))).toEqual([]);
});

describe('per-child gauges', () => {
  const unit = (id: string, more: Partial<ChildMetrics> = {}): ChildMetrics => ({
    id,
    status: 'running',
    restarts: 0,
    mailbox: 0,
    ...more,
  });
  const read = (units: readonly ChildMetrics[], name: string) => {
    const metrics = createMetrics();
    registerChildGauges(metrics, () => units);
    return metrics.read().filter((sample) => sample.name === name);
  };

  it('show the highest values and sum the rest', () => {
    const units = Array.from({ length: 10_000 }, (_, i) => unit(`n/a${i}`, { mailbox: i }));
    const samples = read(units, 'unit_mailbox_depth');
    expect(samples).toHaveLength(topChildrenMax + 1);
    expect(samples[0]).toMatchObject({ labels: { unit: 'n/a9999' }, value: 9_999 });
    expect(samples.at(-1)?.labels).toEqual({ unit: 'other' });
    expect(samples.reduce((sum, { value }) => sum + value, 0)).toBe((9_999 * 10_000) / 2);
  });

  it('aggregate the waiting times of the rest by their maximum', () => {
    const units = Array.from({ length: topChildrenMax + 5 }, (_, i) => unit(`n/a${i}`, { oldestMs: 1_000 + i }));
    expect(read(units, 'unit_mailbox_age_seconds').at(-1)).toMatchObject({ labels: { unit: 'other' }, value: 1.004 });
  });

  it('drop children that are no longer in the top or were removed', () => {
    const metrics = createMetrics();
    let units = [unit('n/a', { restarts: 3 }), unit('n/b')];
    const stop = registerChildGauges(metrics, () => units);
    const restarts = () =>
      metrics
        .read()
        .filter(({ name }) => name === 'unit_restarts')
        .map(({ labels, value }) => [labels.unit, value]);
    expect(restarts()).toEqual([
      ['n/a', 3],
      ['other', 0],
    ]);
    units = [unit('n/b', { restarts: 1 })];
    expect(restarts()).toEqual([
      ['n/b', 1],
      ['other', 0],
    ]);
    stop();
    units = [];
    expect(restarts()).toHaveLength(2);
  });

  it('count children by status', () => {
    const units = [unit('n/a'), unit('n/b', { status: 'restarting' }), unit('n/c')];
    expect(read(units, 'units')).toEqual([
      { name: 'units', labels: { status: 'running' }, value: 2 },
      { name: 'units', labels: { status: 'restarting' }, value: 1 },
    ]);
  });
});
