/** Breakpoints for the "Pause on" field: an event, a state that is entered, or a condition that becomes true. */
import { errorText } from '../../../../protocol/errors.ts';
import { activePaths } from '../../../chart/activity.ts';
import { parseCondition } from './condition.ts';
import type { Step } from './history.ts';
import { fieldAt } from './readSteps.ts';

export interface Breakpoint {
  /** Whether the view pauses at this step. Without a previous step, a condition only has to be true. */
  readonly isHit: (step: Step, previous: Step | undefined) => boolean;
  /** Why the text was rejected. */
  readonly error?: string;
  /** Why the breakpoint may never be hit. */
  readonly warning?: string;
}

const never = (): boolean => false;

/**
 * Parses text such as `PAY`, `waiting` or `cart.total < 0 && items[0].price == 5`.
 * @param names the event types and state paths of the machine
 * @param context the current context, against which field names are checked
 */
export const parseBreakpoint = (text: string, names: readonly string[], context: unknown): Breakpoint => {
  const query = text.trim();
  if (query === '') return { isHit: never };
  if (!names.includes(query) && /[<>=!&|()[\]]/.test(query)) return conditionBreakpoint(query, context);
  const matchesName = (path: string): boolean => `.${path}`.endsWith(`.${query}`);
  const isActive = ({ snapshot }: Step): boolean => activePaths(snapshot.value).some(matchesName);
  const isSet = ({ snapshot }: Step): boolean => Boolean(fieldAt(snapshot.context, query));
  const isKnown = names.some(matchesName) || fieldAt(context, query) !== undefined;
  return {
    isHit: (step, previous) =>
      previous === undefined
        ? isSet(step)
        : step.event?.type === query || (isActive(step) && !isActive(previous)) || (isSet(step) && !isSet(previous)),
    ...(!isKnown && { warning: `Unknown event, state or context field: ${query}` }),
  };
};

const conditionBreakpoint = (text: string, context: unknown): Breakpoint => {
  try {
    const { isTrue, usesEvent, missingFields } = parseCondition(text);
    const isTrueAt = ({ event, snapshot }: Step): boolean =>
      isTrue({ event, context: snapshot.context, state: snapshot.value });
    const [missing] = missingFields(context);
    return {
      isHit: (step, previous) =>
        previous === undefined ? !usesEvent && isTrueAt(step) : isTrueAt(step) && (usesEvent || !isTrueAt(previous)),
      ...(missing !== undefined && { warning: `Unknown context field: ${missing}` }),
    };
  } catch (error) {
    return { isHit: never, error: `Invalid condition: ${errorText(error)}.` };
  }
};
