/** XState gives a named action or guard the type of all events of its machine; this narrows it. */
import { assertEvent, type EventObject } from 'xstate';

/** The event, narrowed to these types. @throws when the action or guard is used for another event */
export const assertedEvent = <E extends EventObject, T extends E['type']>(
  event: E,
  ...types: readonly T[]
): Extract<E, { readonly type: T }> => {
  assertEvent<EventObject, string>(event, types);
  return event as Extract<E, { readonly type: T }>;
};
