/** An invariant for small statecharts: a reference function predicts the complete result of every step. */
import { isDeepStrictEqual } from 'node:util';
import type { ModelInvariant, Step } from './model.ts';

/** The result of a step. Whatever is omitted must stay unchanged, or must not happen. */
export interface Prediction<C> {
  /** The name of the innermost state. */
  readonly state?: string;
  readonly context?: Partial<C>;
  readonly effects?: readonly string[];
  readonly delayMs?: number;
}

const leafOf = ({ at }: { readonly at: readonly string[] }): string => at.join().split('.').at(-1) ?? '';

/** @param predict receives the innermost state, and the event type or else `after`, `done` or `error` */
export const matchesPrediction = <C>(
  description: string,
  predict: (state: string, trigger: string, step: Step<C>) => Prediction<C>,
): ModelInvariant<C> => ({
  description,
  holds: (step) => {
    const { before, event, after, acts, waits } = step;
    const trigger = /^xstate\.(\w+)/.exec(event.type)?.[1] ?? event.type;
    const { state = leafOf(before), context, effects = [], delayMs } = predict(leafOf(before), trigger, step);
    return isDeepStrictEqual(
      [leafOf(after), after.context, acts.map(({ effect }) => effect), waits.map(({ ms }) => ms)],
      [state, { ...before.context, ...context }, effects, delayMs === undefined ? [] : [delayMs]],
    );
  },
});

/** The outcomes of a task that either fails or returns one of these results. */
export const failsOrReturns = (...done: readonly unknown[]) => ({ done, failed: [new Error('the disk is full')] });
