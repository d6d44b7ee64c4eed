/** Breakpoints for the "Pause on" field: an event, a state that is entered, or a condition that becomes true. */
import { errorText } from '../../../../protocol/errors.ts';
import { activePaths } from '../../../chart/activity.ts';
import { parseCondition } from './condition.ts';
import type { Step } from './history.ts';
import { fieldAt } from './readSteps.ts';

export interface Breakpoint {
  /**
   * Whether the view pauses at this step. `previous` is undefined when the breakpoint has just been set, in which case
   * a condition that is already true counts as a hit.
   */
  readonly isHit: (step: Step, previous: Step | undefined) => boolean;
  /** Why the text was rejected. */
  readonly error?: string;
  /** Why the breakpoint may never be hit. */
  readonly warning?: string;
}

const neverHit = (): boolean => false;

/**
 * Parses text such as `PAY`, `waiting` or `cart.total < 0 && items[0].price == 5`.
 * @param names the event types and state paths of the machine
 * @param context the current context, against which field names are checked
 */
export const parseBreakpoint = (text: string, names: readonly string[], context: unknown): Breakpoint => {
  const query = text.trim();
  if (query === '') return { isHit: neverHit };
  const hasOperator = /[<>=!&|()[\]]/.test(query);
  if (hasOperator && !names.includes(query)) return conditionBreakpoint(query, context);
  const matchesName = (path: string): boolean => `.${path}`.endsWith(`.${query}`);
  const isActive = ({ snapshot }: Step): boolean => activePaths(snapshot.value).some(matchesName);
  const isFieldTruthy = ({ snapshot }: Step): boolean => Boolean(fieldAt(snapshot.context, query));
  const isKnown = names.some(matchesName) || fieldAt(context, query) !== undefined;
  return {
    isHit: (step, previous) => {
      if (previous === undefined) return isFieldTruthy(step);
      const entersState = isActive(step) && !isActive(previous);
      const becomesTruthy = isFieldTruthy(step) && !isFieldTruthy(previous);
      return step.event?.type === query || entersState || becomesTruthy;
    },
    ...(!isKnown && { warning: `Unknown event, state or context field: ${query}` }),
  };
};

const conditionBreakpoint = (text: string, context: unknown): Breakpoint => {
  try {
    const { isTrue, usesEvent, missingFields } = parseCondition(text);
    const isTrueAt = ({ event, snapshot }: Step): boolean =>
      isTrue({ event, context: snapshot.context, state: snapshot.value });
    const [missingField] = missingFields(context);
    return {
      // A condition on the event is hit by every matching event. Other conditions are hit only when they become true.
      isHit: (step, previous) =>
        previous === undefined ? !usesEvent && isTrueAt(step) : isTrueAt(step) && (usesEvent || !isTrueAt(previous)),
      ...(missingField !== undefined && { warning: `Unknown context field: ${missingField}` }),
    };
  } catch (error) {
    return { isHit: neverHit, error: `Invalid condition: ${errorText(error)}.` };
  }
};
