/**
 * The World is the injected environment: everything outside its own statechart that an actor may use. Production and
 * simulation run the same code and differ only in the World.
 */

import type { Bus } from '../../bus/bus.ts';
import type { BusTracing } from '../../bus/traced.ts';
import type { Broker } from '../../storage/broker.ts';
import type { Service } from '../../storage/distributed/namespaces.ts';
import type { JetStreamAccess } from '../../storage/jetstream/connection.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import type { EventLevel, LogEventTable, LogLineOf } from './logEvent.ts';

/** The source of randomness. It is seeded in simulations. */
export interface Random {
  bytes(length: number): Uint8Array;
  /** Returns a uniform number in [0, 1). Use it for jitter, never for secrets. */
  fraction(): number;
}

/** This node's name and keys. The secret keys are not exposed. */
export interface Identity {
  readonly name: string;
  readonly cluster: string;
  /** The Ed25519 public key as an nkey (`U…`). */
  readonly peerId: string;
  /** Returns the 64-byte Ed25519 signature of `bytes` (RFC 8032). */
  sign(bytes: Uint8Array): Uint8Array;
  /** Returns the 32-byte X25519 shared secret for a peer's public key (RFC 7748). */
  agree(publicKey: Uint8Array): Uint8Array;
  /** The inverse of `agree`: returns the 32-byte peer public key that would produce this shared secret. */
  peerKey(secret: Uint8Array): Uint8Array;
}

export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>>;

/** This repository's type check adds the event table here (test/conventions/logEvents.d.ts). */
// biome-ignore lint/suspicious/noEmptyInterface: it exists for declaration merging
export interface LogChecks {}

/** The arguments of a log call. An application may log any event name with any fields. */
export type LogLine<Level extends EventLevel> = LogChecks extends { readonly events: infer Table extends LogEventTable }
  ? LogLineOf<Table, Level>
  : [action: string, fields?: LogFields];

/**
 * A structured logger. Each method takes an event name, which may be any string, and optional flat fields, as in
 * `log.warn('payment_declined', { order: 7 })`.
 */
export interface Log extends LogMethods {
  /** Returns a logger that adds these fields to every line. */
  child(fields: LogFields): Log;
}

/** The methods of `Log` as applications see them. They accept any event name. */
export interface UncheckedLog {
  debug(action: string, fields?: LogFields): void;
  info(action: string, fields?: LogFields): void;
  warn(action: string, fields?: LogFields): void;
  error(action: string, fields?: LogFields): void;
}

type LogMethods = LogChecks extends { readonly events: unknown }
  ? { readonly [Level in EventLevel]: (...line: LogLine<Level>) => void }
  : UncheckedLog;

export type Labels = Readonly<Record<string, string>>;
/** One value of a metric, with its labels. */
export interface Sample {
  /** The metric's name. */
  readonly name: string;
  /** The labels that identify the series. */
  readonly labels: Labels;
  /** The current value of the counter or gauge. */
  readonly value: number;
}

/**
 * A handle for one counter series. Reuse it on hot paths: `add` takes nanoseconds, but a lookup takes a microsecond.
 */
export interface Counter {
  /** Increments the counter. `by` must not be negative, and defaults to 1. */
  add(by?: number): void;
}

/** A handle for one histogram series. Values that are not finite numbers are ignored. */
export interface Histogram {
  /** Records one measurement. */
  observe(value: number): void;
}

/** One series of a histogram. Bucket counts are cumulative, and `count` equals the `+Inf` bucket. */
export interface HistogramSeries {
  readonly labels: Labels;
  readonly buckets: readonly { readonly le: number; readonly count: number }[];
  readonly sum: number;
  readonly count: number;
}

/** One metric with all its series. */
export type MetricFamily =
  | {
      readonly name: string;
      readonly kind: 'counter' | 'gauge';
      readonly help: string;
      /** Set if the metric's name has no prefix in `/metrics`. */
      readonly isBare?: true;
      readonly series: readonly Omit<Sample, 'name'>[];
    }
  | {
      readonly name: string;
      readonly kind: 'histogram';
      readonly help: string;
      readonly series: readonly HistogramSeries[];
    };

/**
 * A node's registry of counters, gauges and histograms. Names are in snake_case with the unit last, and durations are
 * in seconds.
 */
export interface Metrics {
  /** Increases a counter. `by` defaults to 1. */
  count(name: string, labels?: Labels, by?: number): void;
  /** Returns a handle for the counter with this name and labels. Reuse it if you count often. */
  counter(name: string, labels?: Labels): Counter;
  /** Sets a gauge to a value. */
  gauge(name: string, value: number, labels?: Labels): void;
  /** Replaces all series of a gauge, for labels that come and go. */
  gauges(name: string, values: readonly Omit<Sample, 'name'>[]): void;
  /** Returns a handle for the histogram with this name and labels. */
  histogram(name: string, labels?: Labels): Histogram;
  /**
   * Calls `refresh` before every read, so that gauges are computed only on demand. Returns a function that removes it.
   */
  beforeRead(refresh: () => void): () => void;
  /** Returns all counters and gauges as a flat list. */
  read(): readonly Sample[];
  /** Returns all series, grouped by metric. */
  families(): readonly MetricFamily[];
}

/** An opaque trace context. Only `Tracing` can read it. */
export type TraceContext = object;

/**
 * The tracing hooks of the runtime and the bus. Each wrapper calls `run` once, synchronously, and passes on its result
 * or error.
 */
export interface Tracing extends BusTracing {
  /**
   * Returns the current trace context. It is stored with a queued message, so that the dispatch joins the sender's
   * trace.
   */
  here(): TraceContext;
  /** Calls `run` in a trace context from `here`, without a span of its own. */
  resume?<T>(trace: TraceContext, run: () => T): T;
  /** Wraps the dispatch of an event in a span, whose parent is `parent` or else the current span. */
  dispatch<T>(actor: string, event: string, run: () => T, parent?: TraceContext): T;
  /** Returns the current span as a W3C `traceparent`. */
  traceparent(): string | undefined;
  /** Like `traceparent`, with `tracestate` and baggage appended, for an event that is stored or leaves the process. */
  carrier?(): string | undefined;
  /** Marks the span of the running dispatch as failed. Only the first call for a span counts. */
  fail?(error: unknown): void;
  /**
   * Calls `run` in the trace identified by a string from `traceparent()` or `carrier()`. If the string is missing or
   * malformed, `run` is called outside any trace.
   */
  within<T>(traceparent: string | undefined, run: () => T): T;
  /** Calls `run` outside any trace, so that its spans start new traces. */
  apart(run: () => void): void;
}

/**
 * The World is the environment that is injected into every actor: clock, randomness, bus, store, identity, log and
 * metrics. An actor that reaches the outside only through its World runs unchanged in production and in a deterministic
 * test (`createVirtualWorld`). A cluster node extends it.
 */
export interface World {
  /** The time and timers, which are virtual in a test. */
  readonly clock: Clock;
  /** The source of randomness, which is seeded in a test. */
  readonly random: Random;
  /** The message bus, on NATS or in memory. */
  readonly bus: Bus;
  /** The key-value store of this process. */
  readonly store: Store;
  /** Access to JetStream, or undefined if the system is not connected to a NATS server. */
  readonly jetStream?: JetStreamAccess | undefined;
  /** @internal A broker for durable actors that replaces `jetStream`, as in simulations. */
  readonly broker?: Broker | undefined;
  /** @internal Replaces the memory budget of keyed actors, as in simulations. */
  readonly residentBytesMax?: number | undefined;
  /** @internal Is told about the storage of keyed actors and singletons, on a cluster node. */
  readonly storageHealth?: StorageHealthObserver | undefined;
  /** Identifies the service when several services share a server. Undefined without a `namespace`. */
  readonly service?: Service | undefined;
  /** This process's name, cluster and keys. */
  readonly identity: Identity;
  /** The structured logger. */
  readonly log: Log;
  /** The metrics registry. */
  readonly metrics: Metrics;
  /** Creates spans for actors and messages. Undefined unless an OpenTelemetry SDK is registered. */
  readonly tracing?: Tracing | undefined;
  /**
   * An XState inspector for all actors, as provided by `isochron/inspect`. It makes each dispatch about 50 % slower.
   */
  readonly inspect?: ((event: object) => void) | undefined;
}

/** @internal The latest failure of a durable child's storage. */
export interface StorageFault {
  readonly reason: string;
  /** Whether acknowledged data is missing. */
  readonly isLoss: boolean;
}

/** @internal */
export interface StorageHealthObserver {
  failed(childId: string, fault: StorageFault): void;
  recovered(childId: string): void;
  /** Another process has taken over a partition that this process had not released. */
  fenced(): void;
}

/** Whether durable actors use a broker (JetStream or its simulation) instead of the process's local store. */
export const hasBroker = ({ broker, jetStream }: Pick<World, 'broker' | 'jetStream'>): boolean =>
  broker !== undefined || jetStream !== undefined;
