/**
 * Tracks which actor the running code belongs to. All actor code runs inside `AsyncLocalStorage`, so an unhandled
 * rejection or an exception in a timer restarts only the actor that caused it (runtime/core/instance/strayErrors.ts).
 *
 * Node 20 loses the context of an exception thrown in a bare `queueMicrotask`, so the runtime never uses one.
 *
 * Node 24 and later attribute a rejection to the context that rejects the promise, not the one that created it. The
 * runtime therefore wraps the promises that it returns in an `async` function, which rejects in the caller's context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock } from '../../../timing/clock.ts';
import { runInEmptyContext } from '../../base/asyncContext.ts';
import { createClock } from '../../clock/clock.ts';
import { bindToTrace } from '../../observability/traceCarrier.ts';
import type { Tracing } from '../../world/world.ts';

/** An incarnation to which errors can be attributed. */
export interface AttributionTarget {
  readonly id: string;
  /** The incarnation's clock. Default: the real clock. */
  readonly clock?: Pick<Clock, 'now'>;
  readonly tracing?: Tracing | undefined;
  /** Whether an action of a keyed actor or a singleton is running. */
  readonly isInTransaction?: boolean;
  /**
   * Terminates the incarnation with an error. Further calls do nothing.
   * @param isRejection true for an unhandled rejection, which another actor may have caused on Node 24 and later
   */
  crash(error: unknown, isRejection?: boolean): void;
}

const attributionStorage = new AsyncLocalStorage<AttributionTarget>();

/** Runs the code of a supervised child in an empty context. It stays in the current trace if the target has `tracing`. */
export const runAttributedTo = <T>(target: AttributionTarget, run: () => T): T => {
  const runInTrace = bindToTrace(target.tracing, run);
  return runInEmptyContext(() => attributionStorage.run(target, runInTrace));
};

export const currentAttributionTarget = (): AttributionTarget | undefined => attributionStorage.getStore();

const realClock = createClock();

/**
 * Returns the current time in Unix milliseconds, for code that has no World, such as a machine's guards and `delays`:
 * `({ context }) => context.endsMs - now()`. In a virtual World it returns virtual time. For keyed actors on NATS it
 * returns the server's time.
 */
export const now = (): number => (attributionStorage.getStore()?.clock ?? realClock).now();
