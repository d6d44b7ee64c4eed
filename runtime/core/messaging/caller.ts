/**
 * The identity of a remote caller, as its event carries it. It is a field of the event, so that it stays with the event
 * in a history, in a dead letter, and when the machine forwards it.
 */
import type { AnyEventObject, EventObject } from 'xstate';

const callerField = 'isochron.caller';

/**
 * Returns the `caller` that `authorize` named for this event, which a remote caller cannot forge. It is undefined if
 * `authorize` returned `true`, or if the event did not come through `httpHandler`.
 */
export const callerOf = (event: EventObject): string | undefined => (event as AnyEventObject)[callerField];

/** Returns the event with this caller in place of any other. Use it in your own routes, and to test a machine. */
export const withCaller = <Event extends EventObject>(event: Event, caller: string | undefined): Event => {
  if (callerOf(event) === caller) return event;
  const { [callerField]: _, ...rest } = event as AnyEventObject;
  return (caller === undefined ? rest : { ...rest, [callerField]: caller }) as Event;
};
