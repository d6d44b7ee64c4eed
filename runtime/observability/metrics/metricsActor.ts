/**
 * Actor metrics. Per-definition metrics are updated on every event, and per-child metrics whenever the metrics are
 * read.
 */
import type { Clock } from '../../../timing/clock.ts';
import type { Counter, Histogram, Metrics, Sample } from '../../world/world.ts';
import { labelValuesMax, overflowLabel } from './metrics.ts';

/**
 * One in this many dispatches is timed, because two clock reads add 10 % to a small dispatch. It must be a power of
 * two.
 */
const sampleInterval = 8;
const secondsPerMs = 1e-3;

/**
 * The metrics of one actor definition, shared by all its actors. These methods run for every event, so each takes
 * nanoseconds and allocates nothing.
 */
export class ActorMeters {
  readonly #clock: Clock;
  readonly #dispatches: Counter;
  readonly #dispatchSeconds: Histogram;
  readonly #mailboxDepth: Histogram;
  readonly #messageAge: Histogram;
  #sampleCounter = 0;

  constructor(metrics: Metrics, clock: Clock, actor: string) {
    this.#clock = clock;
    this.#dispatches = metrics.counter('dispatches_total', { actor });
    this.#dispatchSeconds = metrics.histogram('dispatch_seconds', { actor });
    this.#mailboxDepth = metrics.histogram('mailbox_depth', { actor });
    this.#messageAge = metrics.histogram('mailbox_age_seconds', { actor });
  }

  /** Counts a dispatch. Returns its start time, or a negative number if it is not sampled. */
  begin(): number {
    this.#dispatches.add();
    this.#sampleCounter = (this.#sampleCounter + 1) & (sampleInterval - 1);
    return this.#sampleCounter === 1 ? this.#clock.elapsed() : -1;
  }

  /** Records the end of a dispatch, whether or not it succeeded. */
  end(startMs: number): void {
    if (startMs >= 0) this.#dispatchSeconds.observe((this.#clock.elapsed() - startMs) * secondsPerMs);
  }

  /** Records that a message arrived at a mailbox that already held `queueLength` messages. */
  recordEnqueue(queueLength: number): void {
    this.#mailboxDepth.observe(queueLength);
  }

  /** Records that a message was dequeued after `waitedMs`, which is 0 if the actor was idle. */
  recordDequeue(waitedMs: number): void {
    this.#messageAge.observe(waitedMs * secondsPerMs);
  }
}

const metersCache = new WeakMap<Metrics, Map<string, ActorMeters>>();

/** Returns the meters for a definition, creating them on first use. `clock` must be the node's clock. */
export const actorMeters = (metrics: Metrics, clock: Clock, actor: string): ActorMeters => {
  const metersByActor = metersCache.get(metrics) ?? new Map<string, ActorMeters>();
  metersCache.set(metrics, metersByActor);
  // Bound the map for applications that generate names at run time. The label would become `other` anyway.
  const name = metersByActor.has(actor) || metersByActor.size < labelValuesMax ? actor : overflowLabel;
  const meters = metersByActor.get(name) ?? new ActorMeters(metrics, clock, name);
  metersByActor.set(name, meters);
  return meters;
};

/** Counts the restart of a child after a failure. */
export const countRestart = (metrics: Metrics, unit: string): void => metrics.count('restarts_total', { unit });

// ── Per-child gauges ────────────────────────────────────────────────────────

/*
 * There may be too many children for one series each, so each reading shows the top values by id and aggregates the
 * rest as `other`.
 */

/** Maximum number of children that one gauge shows individually. */
export const topChildrenMax = 20;

/** The current metric values of one child. */
export interface ChildMetrics {
  readonly id: string;
  readonly status: string;
  readonly restarts: number;
  /** The number of queued messages. */
  readonly mailbox: number;
  /** The age of the oldest queued message. It is 0 or undefined if the mailbox is empty. */
  readonly oldestMs?: number | undefined;
  /** The number of messages to this child that became dead letters. */
  readonly deadLetters?: number | undefined;
}

type Gauge = Omit<Sample, 'name'>;

/** Updates the per-child gauges from `readings` on every read. Returns a function that unregisters them. */
export const registerChildGauges = (metrics: Metrics, readings: () => Iterable<ChildMetrics>): (() => void) =>
  metrics.beforeRead(() => {
    const children = [...readings()];
    const topValues = (aggregate: Aggregate, value: (child: ChildMetrics) => number) =>
      topGauges(children, aggregate, value);
    metrics.gauges(
      'unit_mailbox_depth',
      topValues(add, ({ mailbox }) => mailbox),
    );
    metrics.gauges(
      'unit_mailbox_age_seconds',
      topValues(Math.max, ({ oldestMs = 0 }) => oldestMs * secondsPerMs),
    );
    metrics.gauges(
      'unit_restarts',
      topValues(add, ({ restarts }) => restarts),
    );
    metrics.gauges(
      'unit_dead_letters',
      topValues(add, ({ deadLetters = 0 }) => deadLetters),
    );
    metrics.gauges('units', countByStatus(children));
  });

/** Aggregates the values of the children that are not shown individually. */
type Aggregate = (a: number, b: number) => number;
const add: Aggregate = (a, b) => a + b;

const topGauges = (
  children: readonly ChildMetrics[],
  aggregate: Aggregate,
  value: (child: ChildMetrics) => number,
): Gauge[] => {
  // Zeros are omitted. Ties are sorted by id, so that the order is stable between readings.
  const ranking = children
    .map((child) => ({ id: child.id, value: value(child) }))
    .filter((entry) => entry.value > 0)
    .sort((a, b) => b.value - a.value || (a.id < b.id ? -1 : 1));
  const individualGauges = ranking
    .slice(0, topChildrenMax)
    .map((entry) => ({ labels: { unit: entry.id }, value: entry.value }));
  const remainder = ranking.slice(topChildrenMax).reduce((sum, entry) => aggregate(sum, entry.value), 0);
  return [...individualGauges, { labels: { unit: overflowLabel }, value: remainder }];
};

const countByStatus = (children: readonly ChildMetrics[]): Gauge[] => {
  const counts = new Map<string, number>();
  for (const { status } of children) counts.set(status, (counts.get(status) ?? 0) + 1);
  return [...counts].map(([status, value]) => ({ labels: { status }, value }));
};
