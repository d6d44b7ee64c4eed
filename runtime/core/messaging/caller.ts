/**
 * Attaches the identity of a remote caller to an event. In transit, the identity is an ordinary field of the event, so
 * that it is preserved in stores, histories and dead letters. The event that a machine receives has no such field, so
 * the machine cannot copy the identity into its state.
 */
import type { AnyEventObject, EventObject } from 'xstate';

const callerField = 'isochron.caller';

/** An application may load a second copy of this module, for example in a bundle, so all copies share one table. */
const tableKey = Symbol.for('isochron.callers');
const callersByEvent: WeakMap<EventObject, string> = Reflect.get(process, tableKey) ?? new WeakMap();
Reflect.set(process, tableKey, callersByEvent);

/**
 * Returns the authenticated identity of the event's sender, as returned by `authorize`. Clients cannot forge it. It is
 * undefined if `authorize` returned `true`, or if the event did not come through `httpHandler`.
 */
export const callerOf = (event: EventObject): string | undefined =>
  (event as AnyEventObject)[callerField] ?? callersByEvent.get(event);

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
export const hideCaller = (event: AnyEventObject): AnyEventObject => {
  const caller = callerOf(event);
  if (caller === undefined) return event;
  const copy = withCaller(event, undefined);
  callersByEvent.set(copy, caller);
  return copy;
};

/** Returns the form in which an event from a machine is sent or stored. */
export const exposeCaller = (event: AnyEventObject): AnyEventObject => withCaller(event, callerOf(event));
