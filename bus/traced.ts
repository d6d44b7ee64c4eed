/**
 * A decorator that creates a span for each message that the bus sends or receives. `traceparent` links the spans of
 * different nodes. Without tracing, the decorator is not installed and costs nothing.
 */
import type { Bus, MessageHandler } from './bus.ts';
import { decorateBus } from './decorate.ts';

/** Describes a message for its span. */
export interface TracedMessage {
  /**
   * The bus method: `say` and `hear` for a broadcast, `tell` and `receive` for a unicast, `ask` and `answer` for RPC.
   */
  readonly kind: 'say' | 'tell' | 'ask' | 'hear' | 'receive' | 'answer';
  /** The topic or verb, such as `beacon.beacon` or `epoch.get`. */
  readonly name: string;
  /** The receiver or sender. It is undefined for an outgoing broadcast. */
  readonly peer?: string | undefined;
  /** The trace context of a received message, or the one that the sender supplied. */
  readonly traceparent?: string | undefined;
}

/** Creates spans around messages (runtime/observability/trace.ts). */
export interface BusTracing {
  /**
   * Calls `run` once, synchronously, with the `traceparent` of a new span. If `run` returns a promise, the span lasts
   * until it settles.
   */
  message<T>(message: TracedMessage, run: (traceparent: string) => T): T;
}

/** Returns `bus` with tracing, or unchanged if `tracing` is undefined. */
export const tracedBus = (bus: Bus, tracing: BusTracing | undefined): Bus => {
  if (tracing === undefined) return bus;
  const withSpan =
    (kind: 'hear' | 'receive', handler: MessageHandler): MessageHandler =>
    (message) => {
      const { from, topic, traceparent } = message;
      tracing.message({ kind, name: topic, peer: from, traceparent }, () => handler(message));
    };
  // Inspection messages get no spans, so that inspecting does not show up in the traces.
  return decorateBus(bus, {
    say: (topic, payload, options) =>
      tracing.message({ kind: 'say', name: topic, traceparent: options?.traceparent }, (traceparent) =>
        bus.say(topic, payload, { ...options, traceparent }),
      ),
    tell: (to, topic, payload, options) =>
      tracing.message({ kind: 'tell', name: topic, peer: to, traceparent: options?.traceparent }, (traceparent) =>
        bus.tell(to, topic, payload, { ...options, traceparent }),
      ),
    ask: (to, verb, request, options) =>
      tracing.message({ kind: 'ask', name: verb, peer: to, traceparent: options?.traceparent }, (traceparent) =>
        bus.ask(to, verb, request, { ...options, traceparent }),
      ),
    hear: (topic, handler, customSubject) => bus.hear(topic, withSpan('hear', handler), customSubject),
    receive: (topic, handler) => bus.receive(topic, withSpan('receive', handler)),
    answer: (verb, handler, customSubject) => {
      const answer: typeof handler = (request) => {
        const { from, traceparent } = request;
        return tracing.message({ kind: 'answer', name: verb, peer: from, traceparent }, () => handler(request));
      };
      return bus.answer(verb, answer, customSubject);
    },
  });
};
