/**
 * The catalogue of runtime metrics, named according to the Prometheus conventions. It is the source for `/metrics` and
 * docs/metrics.md, and a test checks it against the names used in the code.
 */

/** A counter only increases, a gauge is a current value, and a histogram counts observations in buckets. */
export type MetricKind = 'counter' | 'gauge' | 'histogram';

export interface MetricSpec {
  readonly kind: MetricKind;
  /** One sentence, with the unit if the name does not contain it. */
  readonly help: string;
  /** For each label, a list of its values or a description. Counters with listed values are initialised to 0. */
  readonly labels: Readonly<Record<string, string | readonly string[]>>;
  /** The upper bounds of a histogram's buckets, in ascending order and without `+Inf`. */
  readonly buckets?: readonly number[];
  /** Set if the name has no `metricPrefix` in `/metrics`. */
  readonly isBare?: true;
}

/** The prefix of Isochron's metric names in `/metrics`. */
export const metricPrefix = 'isochron_';

/** Describes metrics by name. Names are in snake_case, with the unit last and without the `isochron_` prefix. */
export type MetricTable = Readonly<Record<string, MetricSpec>>;

export const counter = (help: string, labels: MetricSpec['labels'] = {}): MetricSpec => ({
  kind: 'counter',
  help,
  labels,
});
export const gauge = (help: string, labels: MetricSpec['labels'] = {}): MetricSpec => ({ kind: 'gauge', help, labels });
const histogram = (help: string, labels: MetricSpec['labels'], buckets: readonly number[]): MetricSpec => ({
  kind: 'histogram',
  help,
  labels,
  buckets,
});

/** These buckets range from a small dispatch of a few microseconds to a delay that makes a node miss a beacon. */
export const dispatchBuckets = [1e-5, 3e-5, 1e-4, 3e-4, 1e-3, 3e-3, 0.01, 0.03, 0.1, 0.3, 1] as const;
/** The highest bucket is the default mailbox capacity of 1 024. */
const depthBuckets = [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024] as const;
/** These buckets range from 0, for an idle actor, to the seconds that a message waits during a restart. */
const ageBuckets = [0, 1e-3, 3e-3, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30] as const;

/** These buckets range from one millisecond to 100 seconds. */
const jobBuckets = [1e-3, 3e-3, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100] as const;

const actorLabelHelp = 'name of the actor definition';
const poolLabelHelp = 'name of the job';
const childLabelHelp = 'child name; for a dynamic child, the name of its definition';
const topChildrenLabelHelp = 'child id for the 20 highest values; the rest are aggregated as `other`';

/** The metrics that the runtime records for any application. Extend this table to describe your own. */
export const runtimeMetrics = {
  info: gauge('Always 1; its labels identify the process.', {
    cluster: 'cluster name',
    node: 'node name, or `host`',
    version: 'Isochron version',
  }),
  ready: gauge('1 if this `/readyz` readiness check passes, otherwise 0.', {
    check: 'name of the check (docs/health.md)',
  }),
  dispatches_total: counter('Events delivered to actors.', { actor: actorLabelHelp }),
  dispatch_seconds: histogram(
    'Time an actor took to handle an event (1 in 8 events is sampled).',
    { actor: actorLabelHelp },
    dispatchBuckets,
  ),
  mailbox_depth: histogram(
    'Number of messages already queued when a message arrives.',
    { actor: actorLabelHelp },
    depthBuckets,
  ),
  mailbox_age_seconds: histogram('Time a message spent in the mailbox.', { actor: actorLabelHelp }, ageBuckets),
  unit_mailbox_depth: gauge('Messages currently queued.', { unit: topChildrenLabelHelp }),
  unit_mailbox_age_seconds: gauge(
    'Age of the oldest queued message; `other` is the maximum of the remaining children.',
    { unit: topChildrenLabelHelp },
  ),
  unit_restarts: gauge('Restarts of a child since it was added.', { unit: topChildrenLabelHelp }),
  unit_dead_letters: gauge('Dead letters addressed to a child since it was added.', { unit: topChildrenLabelHelp }),
  units: gauge('Children in the supervision tree.', { status: '`running`, `restarting`, …' }),
  restarts_total: counter('Restarts after a failure.', { unit: childLabelHelp }),
  unit_exits_total: counter('Exits of supervised children.', {
    unit: childLabelHelp,
    reason: '`normal`, `shutdown`, `killed`, `error`, `timeout`, `hung`, `outOfMemory`',
  }),
  dead_letters_total: counter('Messages that could not be delivered or handled.', {
    actor: actorLabelHelp,
    reason: '`stopped`, `crashed`, `overflow`, …',
  }),
  http_streams: gauge('Open event streams of `httpHandler`.'),
  http_subscriptions: gauge('Subscriptions in the open event streams of `httpHandler`.'),
  http_streams_refused_total: counter('Event streams that were refused because of `streamsMax` or `subscriptionsMax`.'),
  storage_errors_total: counter('Failed storage operations of keyed actors, durable jobs and singletons.', {
    actor: actorLabelHelp,
    operation: 'storage operation, such as `write`, `claim`, `scan` or `lease`',
  }),
  commit_log_fill_ratio: gauge(
    "How full a shard's commit log on NATS is. At 1, events wait for a checkpoint. A former owner reports 0.",
    { actor: actorLabelHelp, shard: 'number of the shard' },
  ),
  ownership_changes_total: counter(
    'Times this process gained, lost, paused or resumed ownership of a shard or singleton lease.',
    {
      actor: actorLabelHelp,
      change: '`acquired`, `released`, `lost`, `paused` or `resumed`',
    },
  ),
  events_quarantined_total: counter('Poison messages that were dead-lettered instead of retried.', {
    actor: actorLabelHelp,
    reason: '`hung` or `deadly`',
  }),
  events_dropped_total: counter('Events to keyed actors that were still unacknowledged when this process stopped.', {
    actor: actorLabelHelp,
  }),
  actors_waiting: gauge(
    'Outboxes, dead letters and commits of durable actors that have been waiting for over 10 seconds.',
    {
      actor: actorLabelHelp,
    },
  ),
  actors_resident: gauge('Keyed actors and durable jobs that are in the memory of this process.', {
    actor: actorLabelHelp,
  }),
  actors_evicted_total: counter('Keyed actors and durable jobs that were passivated early to meet the memory budget.', {
    actor: actorLabelHelp,
  }),
  dead_letters_evicted_total: counter('Evictable dead letters that were discarded because their queue was full.', {
    actor: actorLabelHelp,
  }),
  dead_letters_kept: gauge(
    'Stored dead letters of keyed actors, singletons and durable jobs, except for ignored events.',
    {
      actor: actorLabelHelp,
    },
  ),
  events_unhandled_total: counter('Events that no active state handled. They are ignored, which is not an error.', {
    actor: actorLabelHelp,
  }),
  late_messages_total: counter('Messages and results dropped because the actor incarnation had already exited.', {
    actor: actorLabelHelp,
  }),
  late_errors_total: counter('Errors thrown by an actor incarnation after it had exited.', { actor: actorLabelHelp }),
  store_failures_total: counter('Failed writes to the store.', { code: ['STORE_FULL', 'STORE_FAILED'] }),
  restore_failures_total: counter(
    'Times an actor started from its initial state because its saved state could not be restored.',
    { actor: actorLabelHelp },
  ),
  messages_refused_total: counter('Messages that were decoded but rejected.', {
    topic: 'message topic',
    reason: 'rejection reason ([all reasons](log.md#reasons-for-which-messages-are-refused))',
  }),
  bus_refused_total: counter('Messages that the bus could not send, read or deliver.', {
    reason: '`malformed`, `offline`, `slowConsumer`, `handlerFailed`, …',
  }),
  bus_status_changes_total: counter('Status changes of the NATS connection.', {
    status: ['connected', 'reconnecting', 'slowConsumer', 'denied', 'closed'],
  }),
  bus_connected: gauge('1 while the bus is connected to its server, otherwise 0.'),
  loop_lag_seconds: gauge('Event loop lag in the last minute or since the last reading.', {
    stat: '`mean`, `p50`, `p99`, `max`',
  }),
  jobs_stalled_seconds: gauge('Time since a job last started or ended, while others wait for a worker. Otherwise 0.', {
    pool: poolLabelHelp,
  }),
  jobs_waiting: gauge("Jobs waiting for a worker or for their lane's turn, even in a paused lane.", {
    pool: poolLabelHelp,
  }),
  jobs_oldest_waiting_seconds: gauge(
    'Age of the oldest waiting job, or 0. For durable jobs, it can lag by one scrape.',
    { pool: poolLabelHelp },
  ),
  jobs_running: gauge('Jobs currently running.', { pool: poolLabelHelp }),
  jobs_total: counter('Finished jobs, by outcome.', {
    pool: poolLabelHelp,
    outcome: '`done`, `failed`, `died` with their worker, `refused`, `given up`, `stopped`',
  }),
  job_seconds: histogram('Job duration, including time in the queue.', { pool: poolLabelHelp }, jobBuckets),
  job_retries_total: counter('Retries of jobs after an error or a lost worker.', { pool: poolLabelHelp }),
  job_workers_lost_total: counter('Pool workers that were replaced.', {
    pool: poolLabelHelp,
    reason: 'exit reason, as in `unit_exits_total`',
  }),
  health_dropped_total: counter('Health port connections dropped because the connection limit was reached.'),
} satisfies MetricTable;
