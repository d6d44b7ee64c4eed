/** An OpenTelemetry SDK that keeps its spans in memory and is registered for a single test. */
import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { onTestFinished } from 'vitest';

export interface TestSpans {
  /** Returns the finished spans, in the order in which they ended. */
  all(): readonly ReadableSpan[];
  /** Returns the span with this name. Throws unless there is exactly one. */
  one(name: string): ReadableSpan;
}

/** Registers the SDK globally, as an application would, and unregisters it when the test ends. */
export const registerSdk = (): TestSpans => {
  const exporter = new InMemorySpanExporter();
  const provider = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  trace.setGlobalTracerProvider(provider);
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  onTestFinished(async () => {
    trace.disable();
    context.disable();
    await provider.shutdown();
  });
  const all = (): readonly ReadableSpan[] => exporter.getFinishedSpans();
  return {
    all,
    one: (name) => {
      const [match, ...duplicates] = all().filter((span) => span.name === name);
      if (match === undefined || duplicates.length > 0)
        throw new Error(`not one span '${name}' among ${all().map((span) => span.name)}`);
      return match;
    },
  };
};
