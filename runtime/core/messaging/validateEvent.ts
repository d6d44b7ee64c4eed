/** Validates incoming events against the schema in a definition's `accepts`. */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import { validateBySchema } from '../../system/userVerbs.ts';
import type { Log } from '../../world/world.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { callerOf, withCaller } from './caller.ts';

const scheduledEvents = new WeakSet<AnyEventObject>();

/** Marks an event from `every`. It passes through the mailbox, but the schema need not list it. */
export const markScheduled = (event: AnyEventObject): AnyEventObject => {
  scheduledEvents.add(event);
  return event;
};

/** Returns the event as parsed by the schema. An invalid event is logged, and the result is undefined. */
export const validateEvent = (
  { accepts }: AnyDefinition,
  event: AnyEventObject,
  log: Log,
  listener?: { invalid(error: unknown): void },
): AnyEventObject | undefined => {
  if (accepts === undefined) return event;
  try {
    // A schema would reject or remove the caller, and one that moves nested fields up could forge it.
    const caller = callerOf(event);
    const parsed = validateBySchema(accepts, withCaller(event, undefined));
    if (isPromiseLike(parsed)) throw new TypeError('the schema in `accepts` must validate synchronously');
    return withCaller(parsed as AnyEventObject, caller);
  } catch (error) {
    if (scheduledEvents.has(event)) return event;
    log.warn('event_refused', { event: event.type, error: errorText(error) });
    listener?.invalid(error);
    return undefined;
  }
};
