/** An event as people write it: its type, and its other fields as JSON. */
import { errorText } from '../../../protocol/errors.ts';
import type { Transition } from '../../chart/statechart.ts';
import type { ActorEvent } from '../source.ts';
import { guardText } from '../text.ts';
import type { Step } from './history.ts';

export type EventDraft = { readonly event: ActorEvent } | { readonly trouble: string };

export const eventDraftOf = (type: string, fields: string): EventDraft => {
  if (fields.trim() === '') return { event: { type } };
  let value: unknown;
  try {
    value = JSON.parse(fields);
  } catch (error) {
    return { trouble: `This is no JSON yet: ${errorText(error)}` };
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return { trouble: 'The fields must be an object, such as {"term": 5}.' };
  }
  const named = (value as { type?: unknown }).type;
  if (named !== undefined && named !== type) return { trouble: 'The type of the event is chosen above.' };
  return { event: { ...value, type } };
};

/** Results of work, which a played machine gets from people. */
const resultFields: Readonly<Record<string, object>> = {
  'xstate.done.actor.': { output: {} },
  'xstate.error.actor.': { error: { message: 'failed' } },
};
const resultOf = (type: string): string | undefined =>
  Object.keys(resultFields).find((begin) => type.startsWith(begin));

/** An event as one click sends it. */
export const eventOf = (type: string): ActorEvent => ({ type, ...resultFields[resultOf(type) ?? ''] });

/** The fields that such an event had last, as an example. */
export const exampleOf = (type: string, steps: readonly Step[]): string => {
  const last = steps.findLast(({ event }) => event?.type === type)?.event;
  const { type: _, ...fields } = last ?? eventOf(type);
  if (Object.keys(fields).length === 0) return '{}';
  return JSON.stringify(fields, null, 2);
};

export interface EventChoice {
  readonly type: string;
  readonly isOperable: boolean;
  /** The present state handles it. */
  readonly isHandled: boolean;
}

/** Events that people may send come first, then those that the state handles now. */
export const choicesOf = (operable: readonly string[], transitions: readonly Transition[]): readonly EventChoice[] => {
  const handled = new Set(transitions.map(({ event }) => event));
  const sent = transitions.filter(({ kind }) => kind === 'event').map(({ event }) => event);
  const types = [...new Set([...operable, ...sent])].filter((type) => !type.includes('*'));
  const choices = types.map((type) => ({ type, isOperable: operable.includes(type), isHandled: handled.has(type) }));
  const rank = ({ isOperable, isHandled }: EventChoice): number => (isOperable ? 0 : 2) + (isHandled ? 0 : 1);
  return choices.toSorted((one, other) => rank(one) - rank(other));
};

/** What the chart alone lets one expect; guards decide when the event comes. */
export const expectationsOf = (type: string, transitions: readonly Transition[]): readonly string[] =>
  transitions
    .filter(({ event }) => event === type)
    .map((one) => {
      const where = one.to.length === 0 ? 'stays in this state' : `leads to ${one.to.join(', ')}`;
      return `${where} ${guardText(one)}`.trim();
    });
