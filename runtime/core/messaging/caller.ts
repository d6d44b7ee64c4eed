/**
 * Attaches the identity of a remote caller to an event. In transit, the identity is an ordinary field of the event, so
 * that it is preserved in stores, histories and dead letters. A machine sees it as a non-enumerable field, which it
 * cannot copy into its state by spreading the event.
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
  if (caller === undefined && callerOf(event) === undefined) return event;
  const { [callerField]: _, ...rest } = event as AnyEventObject;
  return (caller === undefined ? rest : { ...rest, [callerField]: caller }) as Event;
};

/** Returns the form of an event that a machine receives. */
export const hideCaller = (event: AnyEventObject): AnyEventObject =>
  callerOf(event) === undefined
    ? event
    : Object.defineProperty(exposeCaller(event), callerField, { enumerable: false });

/** Returns the form in which an event from a machine is sent or stored. */
export const exposeCaller = (event: AnyEventObject): AnyEventObject => withCaller(event, callerOf(event));
