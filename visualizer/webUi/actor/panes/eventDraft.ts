/** Builds and validates the event entered in the send form, from a type and a JSON payload. */

import { errorText } from '../../../../protocol/errors.ts';
import { checkForRoundedInteger } from '../../../../protocol/exactNumbers.ts';
import type { Transition } from '../../../chart/statechart.ts';
import { guardText } from '../../../chart/wording.ts';
import type { ActorEvent } from '../../source.ts';
import type { Step } from '../timeline/history.ts';

export type EventDraft = { readonly event: ActorEvent } | { readonly errorMessage: string };

const matchingPaths = (data: object, pattern: RegExp, prefix = ''): readonly string[] =>
  Object.entries(data).flatMap(([name, value]) => {
    if (pattern.test(name) || (typeof value === 'string' && pattern.test(value))) return prefix + name;
    return typeof value === 'object' && value !== null ? matchingPaths(value, pattern, `${prefix}${name}.`) : [];
  });

/**
 * Refuses the marks that `toBoundedPlainData` leaves in place of secrets, truncated parts and getters that threw.
 * @param example the text with which the form was filled. If it has no ellipsis, an ellipsis is the user's own text.
 */
export const parseEventDraft = (type: string, fields: string, example = ''): EventDraft => {
  if (fields.trim() === '') return { event: { type } };
  let value: unknown;
  try {
    value = JSON.parse(fields);
  } catch (error) {
    return { errorMessage: `Invalid JSON: ${errorText(error)}` };
  }
  const problem = checkForRoundedInteger(fields);
  if (problem !== undefined) return { errorMessage: `Invalid payload: ${problem}.` };
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return { errorMessage: 'The payload must be an object, such as {"term": 5}.' };
  }
  const payloadType = (value as { type?: unknown }).type;
  if (payloadType !== undefined && payloadType !== type)
    return { errorMessage: 'Remove "type" from the payload, and select the event type above.' };
  const marks = example.includes('…') ? /\[redacted\]|^\(unreadable\)$|…$/ : /\[redacted\]|^\(unreadable\)$/;
  const paths = matchingPaths(value, marks);
  if (paths.length === 0) return { event: { ...value, type } };
  return { errorMessage: `Enter the real value of ${paths.join(', ')}. The value shown is redacted or truncated.` };
};

/** Default payloads for the results of invoked actors, which the user supplies in a simulation. */
const defaultResultPayloads: Readonly<Record<string, object>> = {
  'xstate.done.actor.': { output: {} },
  'xstate.error.actor.': { error: { message: 'failed' } },
};
const invokeResultPrefixOf = (type: string): string | undefined =>
  Object.keys(defaultResultPayloads).find((prefix) => type.startsWith(prefix));

/** Builds the event that a quick-send button sends. */
export const buildQuickEvent = (type: string): ActorEvent => ({
  type,
  ...defaultResultPayloads[invokeResultPrefixOf(type) ?? ''],
});

/** Returns the most recent payload of this event type, as a starting point for the form. */
export const examplePayloadOf = (type: string, steps: readonly Step[]): string => {
  const lastEvent = steps.findLast(({ event }) => event?.type === type)?.event;
  const { type: _, ...fields } = lastEvent ?? buildQuickEvent(type);
  if (Object.keys(fields).length === 0) return '{}';
  return JSON.stringify(fields, null, 2);
};

export interface EventChoice {
  readonly type: string;
  readonly isSendable: boolean;
  /** Whether the current state handles the event. */
  readonly isHandled: boolean;
}

/**
 * Lists the events for the form. Sendable events come first. Within each group, the events that the current state
 * handles come first.
 */
export const listEventChoices = (
  sendableTypes: readonly string[],
  transitions: readonly Transition[],
): readonly EventChoice[] => {
  const handledTypes = new Set(transitions.map(({ event }) => event));
  const definedEvents = transitions.filter(({ kind }) => kind === 'event').map(({ event }) => event);
  const types = [...new Set([...sendableTypes, ...definedEvents])].filter((type) => !type.includes('*'));
  const choices = types.map((type) => ({
    type,
    isSendable: sendableTypes.includes(type),
    isHandled: handledTypes.has(type),
  }));
  const rank = ({ isSendable, isHandled }: EventChoice): number => (isSendable ? 0 : 2) + (isHandled ? 0 : 1);
  return choices.toSorted((a, b) => rank(a) - rank(b));
};

/** Describes the possible outcomes according to the statechart, without evaluating guards. */
export const describePossibleOutcomes = (type: string, transitions: readonly Transition[]): readonly string[] =>
  transitions
    .filter(({ event }) => event === type)
    .map((transition) => {
      const outcome = transition.to.length === 0 ? 'does not change the state' : `leads to ${transition.to.join(', ')}`;
      return `${outcome} ${guardText(transition)}`.trim();
    });
