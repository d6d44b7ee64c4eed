/**
 * An added context field is *computed* if its initial value differs between calls of the context function, as a random id
 * or a timestamp does. A read stores such values beside the unmigrated state, so that every later match uses them.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyStateMachine } from 'xstate';
import { isStorable } from '../state/values.ts';
import { type Fields, initialContextOf } from './initialContext.ts';

export interface ComputedFields<State> {
  readonly state: State;
  /** The computed fields in `state` whose values are not stored yet. */
  readonly computed?: Fields | undefined;
}

/**
 * Gives the fields that a match has added their stored values, and finds the computed ones that have none.
 * @param before the state before the fields were added
 */
export const withComputedFields = <State extends { readonly context?: unknown }>(
  machine: AnyStateMachine,
  before: { readonly context?: unknown },
  state: State,
  storedValues: unknown = {},
): ComputedFields<State> => {
  if (state.context === before.context) return { state };
  const context = { ...(state.context as Fields) };
  const computed: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(context)) {
    if (Object.hasOwn(before.context ?? {}, name)) continue;
    if (Object.hasOwn(storedValues as Fields, name)) context[name] = (storedValues as Fields)[name];
    else if (!isDeepStrictEqual(value, initialContextOf(machine).values?.[name]) && isStorable(value))
      computed[name] = value;
  }
  return { state: { ...state, context }, ...(Object.keys(computed).length > 0 && { computed }) };
};
