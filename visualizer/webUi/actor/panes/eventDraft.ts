/** Builds and validates the event entered in the send form, from a type and a JSON payload. */

import { errorText } from '../../../../protocol/errors.ts';
import { checkForRoundedInteger } from '../../../../protocol/exactNumbers.ts';
import type { Transition } from '../../../chart/statechart.ts';
import { guardText } from '../../../chart/wording.ts';
import type { ActorEvent } from '../../source.ts';
import type { Step } from '../timeline/history.ts';

export type EventDraft = { readonly event: ActorEvent } | { readonly errorMessage: string };

type Part = readonly [path: string, value: unknown];

const partsOf = (data: unknown, prefix = ''): readonly Part[] =>
  Object.entries(typeof data === 'object' && data !== null ? data : {}).flatMap(([name, value]): Part[] => [
    [prefix + name, value],
    ...partsOf(value, `${prefix}${name}.`),
  ]);

/** Omits array indexes, so that an item is still recognised after it has moved. */
const identityOf = ([path, value]: Part): string => JSON.stringify([path.replaceAll(/\.\d+/g, '.'), value]);

/**
 * Refuses the marks that `toBoundedPlainData` leaves in place of secrets, truncated parts and getters that threw, and
 * any value that it has converted, such as a `Date`, unless the user has changed it.
 * @param example the text with which the form was filled. If it has no ellipsis, an ellipsis is the user's own text.
 * @param types the original types of the example's converted values, as in a snapshot
 */
export const parseEventDraft = (type: string, fields: string, example = '{}', types: object = {}): EventDraft => {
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
  const pathsWhere = (isMatch: (part: Part) => boolean): string =>
    partsOf(value)
      .flatMap((part) => (isMatch(part) ? part[0] : []))
      .join(', ');
  const marked = pathsWhere((part) => part.some((text) => typeof text === 'string' && marks.test(text)));
  if (marked !== '')
    return { errorMessage: `Enter the real value of ${marked}. The value shown is redacted or truncated.` };
  const converted = partsOf(JSON.parse(example))
    .filter(([path]) => `event.${path}` in types)
    .map(identityOf);
  const unchanged = pathsWhere((part) => converted.includes(identityOf(part)));
  if (unchanged === '') return { event: { ...value, type } };
  return { errorMessage: `Change or remove ${unchanged}. The recorded value has a type that JSON cannot represent.` };
};

/** The form's templates for the results of invoked actors, which the user supplies in a simulation. */
const resultTemplates: Readonly<Record<string, object>> = {
  'xstate.done.actor.': { output: {} },
  'xstate.error.actor.': { error: { message: 'failed' } },
};

/** Returns the most recent payload of this event type, as a starting point for the form. */
export const examplePayloadOf = (type: string, steps: readonly Step[]) => {
  const lastStep = steps.findLast(({ event }) => event?.type === type);
  const template = Object.entries(resultTemplates).find(([prefix]) => type.startsWith(prefix))?.[1];
  const { type: _, ...fields } = lastStep?.event ?? { type, ...template };
  return { text: JSON.stringify(fields, null, 2), types: lastStep?.snapshot.types };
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
