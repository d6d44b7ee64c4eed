/**
 * Applies `accepts` to the edit of an internal dead letter, such as a deferred event. The actor does not validate such a
 * letter, because its event has already been parsed once, or did not come from outside.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import type { AnyDefinition } from '../core/definition/define.ts';
import { exposeCaller } from '../core/messaging/caller.ts';
import { validateEvent } from '../core/messaging/validateEvent.ts';

/** Returns the event to resend, or undefined if the edit is invalid. In that case, `onInvalid` receives the reason. */
export const parseEditedEvent = (
  definition: Pick<AnyDefinition, 'accepts' | 'defers' | 'durable'>,
  original: AnyEventObject,
  edited: AnyEventObject,
  onInvalid: (error: unknown) => void,
): AnyEventObject | undefined => {
  if (isDeepStrictEqual(original, edited)) return edited;
  const parsedOriginal = validateEvent(definition, original);
  // The schema need not describe the events of tasks and timers. It does describe a deferred event, even if it rejects
  // the stored one, which is its own output.
  const mustBeValid = definition.defers?.includes(edited.type) || parsedOriginal !== undefined;
  const parsed = validateEvent(definition, edited, undefined, mustBeValid ? { invalid: onInvalid } : undefined);
  if (parsed === undefined) return mustBeValid ? undefined : edited;
  // A field that the schema derives from an edited one has changed too, although the operator did not touch it.
  const isUnchanged = (name: string): boolean =>
    isDeepStrictEqual(original[name], edited[name]) &&
    (parsedOriginal === undefined || isDeepStrictEqual(parsedOriginal[name], parsed[name]));
  // An unchanged field must not be transformed twice, and a field that the runtime has set must not be stripped.
  const retainedFields = Object.entries(edited).filter(
    ([name]) => name in original && (!(name in parsed) || isUnchanged(name)),
  );
  return { ...exposeCaller(parsed), ...Object.fromEntries(retainedFields) };
};
