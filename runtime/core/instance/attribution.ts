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
import { createClock } from '../../clock/clock.ts';

/** An incarnation to which errors can be attributed. */
export interface AttributionTarget {
  readonly id: string;
  /** The incarnation's clock. Default: the real clock. */
  readonly clock?: Pick<Clock, 'now'>;
  /**
   * Terminates the incarnation with an error. Further calls do nothing.
   * @param isRejection true for an unhandled rejection, which another actor may have caused on Node 24 and later
   */
  crash(error: unknown, isRejection?: boolean): void;
}

const attributionStorage = new AsyncLocalStorage<AttributionTarget>();

export const runAttributedTo = <T>(target: AttributionTarget, run: () => T): T => attributionStorage.run(target, run);

/**
 * Runs `run` outside any actor's context. Attribution slows codecs, signature checks and bus loops by a factor of 2 to
 * 3.
 */
export const runUnattributed = <T>(run: () => T): T => attributionStorage.exit(run);

export const currentAttributionTarget = (): AttributionTarget | undefined => attributionStorage.getStore();

const realClock = createClock();

/**
 * Returns the current time in Unix milliseconds, for code that has no World, such as a machine's guards and `delays`:
 * `({ context }) => context.endsMs - now()`. In a virtual World it returns virtual time. For keyed actors on NATS it
 * returns the server's time.
 */
export const now = (): number => (attributionStorage.getStore()?.clock ?? realClock).now();
