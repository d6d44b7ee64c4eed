/**
 * Applies `accepts` to the edit of an internal dead letter, such as a deferred event. The actor does not validate such a
 * letter, because its event has already been parsed once, or did not come from outside.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import { exposeCaller } from '../core/messaging/caller.ts';
import { validateEvent } from '../core/messaging/validateEvent.ts';

/** Returns the event to resend, or undefined if the edit has made a valid event invalid. */
export const parseEditedEvent = (
  definition: Parameters<typeof validateEvent>[0],
  original: AnyEventObject,
  edited: AnyEventObject,
): AnyEventObject | undefined => {
  if (isDeepStrictEqual(original, edited)) return edited;
  const parsed = validateEvent(definition, edited);
  if (parsed === undefined) return validateEvent(definition, original) === undefined ? edited : undefined;
  // An unchanged field must not be transformed twice, and a field that the runtime has set must not be stripped.
  const retainedFields = Object.entries(edited).filter(
    ([name, value]) => name in original && (!(name in parsed) || isDeepStrictEqual(original[name], value)),
  );
  return { ...exposeCaller(parsed), ...Object.fromEntries(retainedFields) };
};
