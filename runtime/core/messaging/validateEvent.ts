/** Validates incoming events against the schema in a definition's `accepts`. */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import type { Log } from '../../world/world.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { callerOf, hideCaller, withCaller } from './caller.ts';
import { copyEvent } from './copyEvent.ts';
import { validateBySchema } from './userVerbs.ts';

/**
 * Returns the event as the machine receives it: parsed by the schema, and with its caller hidden. The result is undefined
 * if the event is invalid. A mismatch with the schema is also logged.
 */
export const validateEvent = (
  { accepts, durable }: { readonly [Name in 'accepts' | 'durable']?: AnyDefinition[Name] | undefined },
  event: AnyEventObject,
  log?: Log,
  listener?: { invalid(error: unknown): void },
): AnyEventObject | undefined => {
  // XState would stop the machine, which counts as finishing: the stored state would be frozen or discarded.
  if (event.type === 'xstate.stop' && durable !== undefined) {
    listener?.invalid(new TypeError("the event type 'xstate.stop' is reserved"));
    return undefined;
  }
  if (accepts === undefined) return hideCaller(event);
  try {
    // Hide the caller's identity from the schema and restore it afterwards. A schema could otherwise reject or strip
    // that field, or fill it from untrusted input.
    const caller = callerOf(event);
    const parsedEvent = validateBySchema(accepts, withCaller(event, undefined));
    if (isPromiseLike(parsedEvent)) throw new TypeError('the schema in `accepts` must validate synchronously');
    return hideCaller(withCaller(parsedEvent as AnyEventObject, caller));
  } catch (error) {
    log?.warn('event_refused', { event: event.type, error: errorText(error) });
    listener?.invalid(error);
    return undefined;
  }
};

/** Like `validateEvent`, but neither the schema nor a user of the result can change the original event. */
export const validateCopy: typeof validateEvent = (definition, event, log, listener) =>
  validateEvent(definition, copyEvent(event), log, listener);
