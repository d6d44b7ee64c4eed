/**
 * A carrier is a trace context as one string, for an event that is stored or forwarded. It is a W3C `traceparent`,
 * followed by a query string if there is a `tracestate` or `baggage`.
 */
import type { Tracing } from '../world/world.ts';

/** The values of the W3C headers with these names. A missing header is empty. */
type TraceHeaders = Readonly<Record<'traceparent' | 'tracestate' | 'baggage', string>>;

/** A carrier is stored with each event. A header that would exceed this length is left out. */
const carrierLengthMax = 512;

export const formatCarrier = ({ traceparent, ...otherHeaders }: TraceHeaders): string => {
  let carrier = traceparent;
  for (const [name, value] of Object.entries(otherHeaders)) {
    if (value === '') continue;
    const extendedCarrier = `${carrier}${carrier === traceparent ? '?' : '&'}${new URLSearchParams({ [name]: value })}`;
    if (extendedCarrier.length <= carrierLengthMax) carrier = extendedCarrier;
  }
  return carrier;
};

const toTraceHeaders = (traceparent: string, otherHeaders: Pick<Headers, 'get'>): TraceHeaders => ({
  traceparent,
  tracestate: otherHeaders.get('tracestate') ?? '',
  baggage: otherHeaders.get('baggage') ?? '',
});

export const parseCarrier = (carrier: string): TraceHeaders => {
  const [traceparent = '', query] = carrier.split('?');
  return toTraceHeaders(traceparent, new URLSearchParams(query));
};

export const carrierOfHeaders = (headers: Headers): string =>
  formatCarrier(toTraceHeaders(headers.get('traceparent') ?? '', headers));

/** Returns the carrier of the current trace, if there is one. */
export const currentCarrier = (tracing: Tracing | undefined): string | undefined =>
  tracing?.carrier?.() ?? tracing?.traceparent();

/** Calls `run` in the trace of a carrier that came from another thread or process, if there is one. */
export const runInTrace = <T>(tracing: Tracing | undefined, carrier: string | undefined, run: () => T): T =>
  tracing === undefined || carrier === undefined ? run() : tracing.within(carrier, run);

/** Adds the current trace to a message for another thread or process. */
export const withTrace = <Message extends object>(tracing: Tracing | undefined, message: Message): Message => {
  const trace = currentCarrier(tracing);
  return trace === undefined ? message : { ...message, trace };
};

/** Returns a function that calls `run` in the current trace, from any async context. */
export const bindToTrace = <T>(tracing: Tracing | undefined, run: () => T): (() => T) => {
  if (tracing === undefined) return run;
  const { resume } = tracing;
  if (resume !== undefined) {
    const trace = tracing.here();
    return () => resume.call(tracing, trace, run) as T;
  }
  const carrier = currentCarrier(tracing);
  return () => tracing.within(carrier, run);
};

/** Returns the entries of a `baggage` header, without their properties. */
export const parseBaggage = (header: string): readonly (readonly [name: string, value: string])[] =>
  header.split(',').flatMap((member) => {
    const [pair = ''] = member.split(';');
    // `URLSearchParams` tolerates invalid escapes. It would treat `+` and `&` as syntax, so they are escaped first.
    const query = pair.split('=').map((part) => part.trim().replace(/[+&]/g, encodeURIComponent));
    return [...new URLSearchParams(query.join('='))];
  });

export const formatBaggage = (entries: readonly (readonly [name: string, value: string])[]): string =>
  entries.map(([name, value]) => String(new URLSearchParams([[name, value]])).replaceAll('+', '%20')).join(',');
