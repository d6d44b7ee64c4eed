/**
 * Attaches the identity of a remote caller to an event. The identity is a field of the event, so that it is preserved
 * in histories, in dead letters, and when the machine forwards the event.
 */
import type { AnyEventObject, EventObject } from 'xstate';

const callerField = 'isochron.caller';

/**
 * Returns the authenticated identity of the event's sender, as returned by `authorize`. Clients cannot forge it. It is
 * undefined if `authorize` returned `true`, or if the event did not come through `httpHandler`.
 */
export const callerOf = (event: EventObject): string | undefined => (event as AnyEventObject)[callerField];

/**
 * Returns the event with its caller set to `caller`, or removed if that is undefined. Use it in your own routes, and to
 * test a machine.
 */
export const withCaller = <Event extends EventObject>(event: Event, caller: string | undefined): Event => {
  if (callerOf(event) === caller) return event;
  const { [callerField]: _, ...rest } = event as AnyEventObject;
  return (caller === undefined ? rest : { ...rest, [callerField]: caller }) as Event;
};
