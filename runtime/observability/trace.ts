/**
 * OpenTelemetry tracing with W3C Trace Context. If the application registers an SDK, every dispatch and every bus
 * message gets a span. Otherwise there is no `Tracing` object and no overhead.
 */

import type { Context, Span, SpanOptions, Tracer } from '@opentelemetry/api';
import type { TracedMessage } from '../../bus/traced.ts';
import { errorText } from '../../protocol/errors.ts';
import { isError } from '../../protocol/valueTypes.ts';
import type { Clock } from '../../timing/clock.ts';
import { isPromiseLike } from '../../timing/promises.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import type { TraceContext, Tracing } from '../world/world.ts';
import { formatBaggage, formatCarrier, parseBaggage, parseCarrier } from './traceCarrier.ts';

type OpenTelemetryApi = typeof import('@opentelemetry/api');

/** Version 1 of `@opentelemetry/api` registers itself here; all its copies in a process share this entry. */
const otelGlobalKey = Symbol.for('opentelemetry.js.api.1');

const isOtelRegistered = (): boolean =>
  // biome-ignore lint/style/noRestrictedGlobals: this reads OpenTelemetry's registry, not a global clock or timer
  (globalThis as { readonly [otelGlobalKey]?: { readonly trace?: object } })[otelGlobalKey]?.trace !== undefined;

/**
 * Returns tracing for the SDK that is already registered (`node --import ./instrumentation.js`), or undefined if there
 * is none. This is checked once per World. The API takes 30 ms to load, so it is loaded only if needed.
 */
export const openTracing = async (version: string): Promise<Tracing | undefined> => {
  if (!isOtelRegistered()) return undefined;
  const api = await import('@opentelemetry/api');
  const provider = api.trace.getTracerProvider();
  const isProxy = provider instanceof api.ProxyTracerProvider;
  const tracer = isProxy ? provider.getDelegateTracer('isochron', version) : provider.getTracer('isochron', version);
  return tracer === undefined ? undefined : new OpenTelemetryTracing(api, tracer);
};

/**
 * Matches `version-traceid-spanid-flags` (W3C Trace Context §3.2). Later versions start the same way, and `ff` is
 * invalid.
 */
const traceparentPattern = /^(?!ff)[0-9a-f]{2}-(?<traceId>[0-9a-f]{32})-(?<spanId>[0-9a-f]{16})-(?<flags>[0-9a-f]{2})$/;
const hexRadix = 16;

class OpenTelemetryTracing implements Tracing {
  readonly #api: OpenTelemetryApi;
  readonly #tracer: Tracer;
  readonly #spanKinds: Readonly<Record<TracedMessage['kind'], number>>;
  /** The spans of dispatches that have not failed. `fail` marks only these, never a span of the application. */
  readonly #dispatchSpans = new WeakSet<Span>();

  constructor(api: OpenTelemetryApi, tracer: Tracer) {
    const { CLIENT, CONSUMER, PRODUCER, SERVER } = api.SpanKind;
    this.#api = api;
    this.#tracer = tracer;
    this.#spanKinds = { say: PRODUCER, tell: PRODUCER, ask: CLIENT, hear: CONSUMER, receive: CONSUMER, answer: SERVER };
  }

  /** Returns the active trace context. */
  here(): TraceContext {
    return this.#api.context.active();
  }

  resume<T>(trace: TraceContext, run: () => T): T {
    return this.#api.context.with(trace as Context, run);
  }

  /** Runs an actor's handling of one event in a span. */
  dispatch<T>(actor: string, event: string, run: () => T, trace?: TraceContext): T {
    const attributes = { 'isochron.actor': actor, 'isochron.event': event };
    const parent = (trace as Context | undefined) ?? this.#api.context.active();
    return this.#inSpan(`${actor} ${event}`, { attributes }, parent, (span) => {
      this.#dispatchSpans.add(span);
      return run();
    });
  }

  fail(error: unknown): void {
    const span = this.#api.trace.getActiveSpan();
    if (span?.isRecording() && this.#dispatchSpans.delete(span)) this.#markFailed(span, error);
  }

  /** Runs the sending or receiving of one bus message in a span. */
  message<T>({ kind, name, peer, traceparent }: TracedMessage, run: (traceparent: string) => T): T {
    const options: SpanOptions = {
      kind: this.#spanKinds[kind],
      attributes: {
        'messaging.system': 'nats',
        'messaging.operation.name': kind,
        'messaging.destination.name': name,
        ...(peer === undefined ? {} : { 'isochron.peer': peer }),
      },
    };
    const parent = this.#parseParent(traceparent) ?? this.#api.context.active();
    return this.#inSpan(`${kind} ${name}`, options, parent, (span) => run(formatTraceparent(span)));
  }

  traceparent(): string | undefined {
    const span = this.#api.trace.getActiveSpan();
    return span && this.#api.isSpanContextValid(span.spanContext()) ? formatTraceparent(span) : undefined;
  }

  /** Returns the active trace context, including `tracestate` and baggage, as one string for `within`. */
  carrier(): string | undefined {
    const { context, propagation, trace } = this.#api;
    const entries = propagation.getBaggage(context.active())?.getAllEntries() ?? [];
    const carrier = formatCarrier({
      traceparent: this.traceparent() ?? '',
      tracestate: trace.getActiveSpan()?.spanContext().traceState?.serialize() ?? '',
      baggage: formatBaggage(entries.map(([name, { value }]) => [name, value])),
    });
    return carrier || undefined;
  }

  within<T>(carrier: string | undefined, run: () => T): T {
    const { context, propagation } = this.#api;
    const { traceparent, tracestate, baggage } = parseCarrier(carrier ?? '');
    const parent = this.#parseParent(traceparent, tracestate) ?? this.#api.ROOT_CONTEXT;
    if (baggage === '') return context.with(parent, run);
    const entries = Object.fromEntries(parseBaggage(baggage).map(([name, value]) => [name, { value }]));
    return context.with(propagation.setBaggage(parent, propagation.createBaggage(entries)), run);
  }

  /** Calls `run` outside any trace. */
  apart(run: () => void): void {
    this.#api.context.with(this.#api.ROOT_CONTEXT, run);
  }

  #inSpan<T>(name: string, options: SpanOptions, parent: Context, run: (span: Span) => T): T {
    const span = this.#tracer.startSpan(name, options, parent);
    const spanContext = this.#api.trace.setSpan(parent, span);
    try {
      const result = this.#api.context.with(spanContext, () => run(span));
      if (isPromiseLike(result))
        void result.then(
          () => span.end(),
          (error: unknown) => this.#recordError(span, error),
        );
      else span.end();
      return result;
    } catch (error) {
      this.#recordError(span, error);
      throw error;
    }
  }

  #recordError(span: Span, error: unknown): void {
    this.#markFailed(span, error);
    span.end();
  }

  #markFailed(span: Span, error: unknown): void {
    const text = errorText(error);
    span.recordException(isError(error) ? error : text);
    span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message: text });
  }

  /** Parses `traceparent` into a parent context. Nodes send only this header, so the SDK's propagator is not used. */
  #parseParent(traceparent: string | undefined, tracestate = ''): Context | undefined {
    const parts = traceparentPattern.exec(traceparent ?? '')?.groups;
    if (parts === undefined) return undefined;
    const { traceId = '', spanId = '', flags = '' } = parts;
    const remoteContext = {
      traceId,
      spanId,
      traceFlags: Number.parseInt(flags, hexRadix),
      isRemote: true,
      ...(tracestate !== '' && { traceState: this.#api.createTraceState(tracestate) }),
    };
    return this.#api.isSpanContextValid(remoteContext)
      ? this.#api.trace.setSpanContext(this.#api.ROOT_CONTEXT, remoteContext)
      : undefined;
  }
}

const formatTraceparent = (span: Span): string => {
  const { traceId, spanId, traceFlags } = span.spanContext();
  return `00-${traceId}-${spanId}-${traceFlags.toString(hexRadix).padStart(2, '0')}`;
};

/**
 * Wraps a clock so that its timer callbacks run outside any trace. A timer inherits the context in which it was set, so
 * every tick of an interval would otherwise belong to the trace of the message that started it.
 */
export const withUntracedTimers = (clock: Clock, tracing: Tracing | undefined): Clock =>
  tracing === undefined
    ? clock
    : {
        now: () => clock.now(),
        elapsed: () => clock.elapsed(),
        after: (delayMs, run) => clock.after(delayMs, () => tracing.apart(run)),
        cancel: (timer) => clock.cancel(timer),
        soon: (run) => clock.soon(run),
        immediate: (run) => atEndOfTurn(clock, () => tracing.apart(run)),
      };
